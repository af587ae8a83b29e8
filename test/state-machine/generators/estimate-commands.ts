/** Draws calls that reserve estimates, and that settle, cancel, repeat or abandon them as the clients do from a ticket. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type CheckLimits,
  type Item,
  type Limit,
  type Operation,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { item, keyed, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { check, putOverride, putPolicy, resetSubject } from "./limiter-commands.ts";
import type { MixedEntry } from "./mixed-commands.ts";

const ALGORITHMS = ["fixed", "sliding", "bucket"] as const;
/** The rate limits with estimates. */
export const ESTIMATED: readonly string[] = ALGORITHMS.map((algorithm) => `tpm-${algorithm}`);
export const ESTIMATED_RULE = { max: 40n, windowMs: 1_000 } as const;
/** This subject's rules never change, and its calls follow their tickets. */
export const STEADY_SUBJECT = "steady";
const UNSTEADY_SUBJECT = "unsteady";
const QUOTA = "bill";
const SLOTS = "streams";
const REQUESTS = "requests";

export const ESTIMATE_POLICIES: readonly Operation[] = [
  ...ALGORITHMS.map((algorithm) => putPolicy(`tpm-${algorithm}`, { ...ESTIMATED_RULE, algorithm })),
  putPolicy(REQUESTS, { max: 25n, windowMs: 1_000, blockMs: 50 }),
  putPolicy(QUOTA, { max: 1_000_000n, unit: "day" }),
  putPolicy(SLOTS, { max: 6n, algorithm: "concurrent" }),
];

interface Call {
  readonly reservation: CheckLimits;
  /** The limits that the reservation holds. */
  readonly held: readonly Limit[];
  readonly settlement: CheckLimits;
  /** Whether the call fails, and so is cancelled instead of settled. */
  readonly fails: boolean;
}

const policyOf = (limit: Limit): string => ("policy" in limit ? limit.policy : "");
const usage = (limits: readonly Limit[]): CheckLimits => ({ ...check(...limits), isUsage: true });

export class EstimateDrawer {
  readonly #prng: Prng;
  readonly #calls: Call[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Cluster version 13 accepts these operations. */
  drawWithoutEstimates(): Operation {
    const prng = this.#prng;
    const policy = prng.pick(ESTIMATED);
    const dice = prng.real();
    if (dice < 0.5) return check({ policy, subject: this.#subject(), cost: prng.pick([0n, 1n, 6n]) });
    const subject = UNSTEADY_SUBJECT;
    const event = `call${this.#calls.length - prng.between(0, 2)}`;
    const limits = [QUOTA, policy].map((name) => ({ policy: name, subject, cost: 5n, event }));
    const excess = { policy: "tpm-sliding", subject, cost: 9n, event, reserved: 5n };
    return prng.pick<Operation>([
      { ...check(...limits), hold: { afterMs: 700 } },
      check(...limits),
      usage(limits),
      usage([{ policy: "tpm-fixed", subject, cost: 5n, event }, excess]),
      check({ policy, subject, cost: -3n }),
      resetSubject(policy, subject),
      putOverride(policy, subject, prng.pick([undefined, { max: 0n }, { max: 9n }, { enforce: false }])),
    ]);
  }

  draw(): Operation {
    const prng = this.#prng;
    const dice = prng.real();
    if (dice < 0.15) return this.drawWithoutEstimates();
    if (dice < 0.45 || this.#calls.length === 0) return this.#begin();
    const { reservation, held, settlement, fails } = prng.pick(this.#calls.slice(-prng.pick([2, 2, 12])));
    if (dice < 0.52) return reservation;
    const bare = held.map(({ intent: _, ...limit }) => limit);
    if (dice < 0.58) return { ...check(...bare), change: "renew", hold: { afterMs: 900 } };
    const cancellation = held.map((limit) => ({ ...limit, cost: 0n, intent: "cancel" as const }));
    const { limits } = fails ? usage(cancellation) : settlement;
    const isSteady = limits.every((limit) => "subject" in limit && limit.subject === STEADY_SUBJECT);
    // A queue can deliver a job twice in one batch.
    if (dice < 0.66) return usage([...limits, ...limits]);
    return usage(dice < 0.8 && !isSteady ? [prng.pick([...limits, ...cancellation])] : limits);
  }

  #subject(): string {
    return this.#prng.chance(0.6) ? STEADY_SUBJECT : UNSTEADY_SUBJECT;
  }

  #begin(): CheckLimits {
    const prng = this.#prng;
    const call = { subject: this.#subject(), event: `call${this.#calls.length + 1}` };
    const rates = new Set([prng.pick(ESTIMATED), prng.pick(ESTIMATED)]);
    const estimates = [...rates].map(
      (policy): Limit => ({ ...call, policy, cost: prng.pick([0n, 8n, 15n, 15n]), intent: "estimate" }),
    );
    const others = [QUOTA, SLOTS].flatMap((policy) =>
      prng.chance(policy === QUOTA ? 0.7 : 0.4) ? { ...call, policy, cost: 1n } : [],
    );
    const held: Limit[] = prng.chance(0.5) ? [...estimates, ...others] : [...others, ...estimates];
    const costs = prng.chance(0.6) ? [{ ...call, policy: REQUESTS, cost: 1n }] : [];
    const reservation = { ...check(...costs, ...held), hold: { afterMs: prng.pick([30, 400, 2_500]) } };
    const settled = held.map((limit): Limit => {
      if (limit.intent === undefined) return { ...limit, cost: policyOf(limit) === QUOTA ? 3n : 0n };
      return { ...limit, cost: prng.pick([0n, 2n, 2n, 5n, 20n, 70n]), intent: "settle" };
    });
    this.#calls.push({ reservation, held, settlement: usage(settled), fails: prng.chance(0.3) });
    return reservation;
  }
}

/** Adds estimates to a history of mixed-commands.ts. The operations need {@link resolveOperation}. */
export function* withEstimates(
  history: Iterable<MixedEntry>,
  seed: number,
  table: WorkingSet,
): Generator<MixedEntry> {
  const drawer = new EstimateDrawer(new Prng(seed + 15_000_000));
  let isFirst = true;
  for (const entry of history) {
    yield entry;
    if ((entry.format ?? 1) < 13) continue;
    const operations = isFirst ? ESTIMATE_POLICIES : [1, 2, 3, 4].map(() => drawer.draw());
    const head = { ...entry, time: table.totals().time, elapsed: 0, script: undefined, resetTo: undefined };
    for (const operation of operations) yield { ...head, items: [item(operation)] };
    isFirst = false;
  }
}

/** A log of cluster version 13 that continues in version 14. */
export function estimateHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const prng = new Prng(seed);
  const table = new MemoryTable();
  const drawer = new EstimateDrawer(prng);
  const upgradeAt = prng.pick([1, 8]);
  const drawEntry = (at: number): readonly Operation[] => {
    if (at === 0) return ESTIMATE_POLICIES;
    if (at < upgradeAt) return [1, 2, 3].map(() => drawer.drawWithoutEstimates());
    const replaced = prng.between(0, ESTIMATED.length - 1);
    if (prng.chance(0.02))
      return [
        putPolicy(ESTIMATED[replaced] ?? "", undefined),
        ...ESTIMATE_POLICIES.slice(replaced, replaced + 1),
      ];
    return [1, 2, 3, 4].map(() => drawer.draw());
  };
  let time = Date.parse("2027-03-01T23:59:52Z");
  const history = Array.from({ length: entries }, (_, at) => {
    const elapsed = prng.chance(0.02) ? 70_000 : prng.pick([0, 10, 100, 600]);
    time += elapsed;
    const items = drawEntry(at).flatMap((drawn, position) => {
      const operation = resolveOperation(table, drawn, time, () => table.subjectKeys());
      const retried = item(operation, keyed(`e${at} ${position}`));
      return prng.chance(0.1) ? [retried, retried] : item(operation);
    });
    const payload = { time, elapsed, format: at < upgradeAt ? 12 : 13, items } as const;
    applyPayload(table, payload, WIDE);
    return payload;
  });
  return withWorkLimits(history, seed);
}
