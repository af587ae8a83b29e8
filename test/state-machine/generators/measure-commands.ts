/** Gives measures to the quotas of other generators, so that plans, grants, rebills and erasures meet them. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type CheckLimits,
  type Item,
  type Limit,
  type Operation,
  type Payload,
  type PutPolicy,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import type { Measure } from "../model/naive-measures.ts";
import { clawbackHistory } from "./clawback-commands.ts";
import { item, WIDE } from "./commands.ts";
import { eraseStep, resolveOperation } from "./erasure-commands.ts";
import { usageHistory } from "./limiter-commands.ts";
import { namedPeriodHistory } from "./slip-commands.ts";
import { webhookHistory } from "./webhook-commands.ts";

type Entry = Payload & { items: Item[] };

const USERS = 14;

export class MeasureDrawer {
  readonly #prng: Prng;
  readonly #measures: ReadonlyMap<string, Measure>;
  /** The user that has replaced each event's ID, so that a redelivery stays one. */
  readonly #users = new Map<string, string>();
  #readings = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    const isPeak = prng.chance(0.5);
    this.#measures = new Map([
      ["tokens", isPeak ? "peak" : "distinct"],
      ["brief", isPeak ? "distinct" : "peak"],
      ["a", isPeak ? "peak" : "distinct"],
    ]);
  }

  /** Whether the operation would create a policy that needs a measure. */
  createsPolicy(operation: Operation): boolean {
    return operation.kind === "policy" && this.#measures.has(operation.name);
  }

  /** Adapts most operations to the measures, and leaves some for the policy to refuse. */
  adapt(operation: Operation): Operation {
    if (operation.kind === "policy") return this.#adaptPolicy(operation);
    const isAdapted = operation.kind === "limit" && this.#prng.chance(0.9);
    return isAdapted ? this.#adaptCheck(operation) : operation;
  }

  /** Adapts the commands of an entry. */
  adaptItems(items: readonly Item[]): Item[] {
    return items.map((one) =>
      one.kind === "run"
        ? one
        : { ...one, command: { ...one.command, operation: this.adapt(one.command.operation) } },
    );
  }

  #adaptPolicy(operation: PutPolicy): PutPolicy {
    const prng = this.#prng;
    const { name, settings, patch } = operation;
    const measure = this.#measures.get(name);
    if (measure === undefined) return operation;
    const other = measure === "peak" ? "distinct" : "peak";
    if (patch !== undefined && prng.chance(0.15))
      return { ...operation, patch: { ...patch, measure: prng.pick([measure, other, null]) } };
    if (settings?.unit === undefined) return operation;
    const drawn = prng.chance(0.93) ? measure : other;
    return { ...operation, settings: { ...settings, measure: drawn }, mayCreate: prng.chance(0.93) };
  }

  #adaptCheck(check: CheckLimits): CheckLimits {
    const measured = check.limits.find((limit) => this.#findMeasure(limit) !== undefined);
    if (measured === undefined) return check;
    if (check.isUsage) return { ...check, limits: check.limits.map((limit) => this.#adaptLimit(limit)) };
    const isAlone =
      measured.event !== undefined || measured.cost > 0n || this.#findMeasure(measured) === "distinct";
    return { kind: "limit", limits: isAlone ? [this.#adaptLimit(measured)] : check.limits };
  }

  #findMeasure(limit: Limit): Measure {
    return "policy" in limit ? this.#measures.get(limit.policy) : undefined;
  }

  #adaptLimit(limit: Limit): Limit {
    const measure = this.#findMeasure(limit);
    if (measure === undefined) return limit;
    if (measure === "peak") {
      const event = limit.event ?? (limit.cost > 0n ? `reading-${++this.#readings}` : undefined);
      return { ...limit, event, label: undefined };
    }
    if (limit.cost < 0n) return { ...limit, cost: -1n };
    const drawn = `user-${this.#prng.between(1, USERS)}`;
    const event = limit.event === undefined ? drawn : this.#users.getOrInsert(limit.event, drawn);
    return { ...limit, cost: 1n, event };
  }
}

const HISTORIES: readonly ((seed: number, entries: number) => readonly Entry[])[] = [
  webhookHistory,
  namedPeriodHistory,
  (seed, entries) => withWorkLimits(clawbackHistory(seed, entries), seed),
  (seed, entries) => withWorkLimits(usageHistory(seed, entries, 0, 6), seed),
];

/** A log of cluster version 12 that continues in version 13, where it repeats its first entry to create the policies with measures. */
export function measureHistory(seed: number, entries: number): Entry[] {
  const prng = new Prng(seed + 5_000_000);
  const table = new MemoryTable();
  const drawer = new MeasureDrawer(prng);
  const history = HISTORIES[seed % HISTORIES.length]?.(seed, entries) ?? [];
  const upgradeAt = prng.pick([1, 1, 6]);
  const apply = (entry: Entry, drawn: readonly Item[]): Entry => {
    const items = drawn.map((one) => {
      if (one.kind === "run") return one;
      const operation = resolveOperation(table, one.command.operation, entry.time ?? 0, () =>
        table.subjectKeys(),
      );
      return { ...one, command: { ...one.command, operation } };
    });
    const payload = { ...entry, items };
    applyPayload(table, payload, WIDE);
    return payload;
  };
  return history.flatMap((entry, at) => {
    if (at < upgradeAt) {
      const older = entry.items.filter(
        (one) => one.kind === "run" || !drawer.createsPolicy(one.command.operation),
      );
      return apply({ ...entry, format: 11 }, older);
    }
    const head = { ...entry, format: 12 } as const;
    const setup = at === upgradeAt ? (history[0]?.items ?? []) : [];
    const erased = prng.chance(0.02) ? ["brief", "tokens"] : [];
    return [
      apply(head, drawer.adaptItems([...setup, ...entry.items])),
      ...erased.map((policy) => apply({ ...head, elapsed: 0 }, [item(eraseStep("x", policy))])),
    ];
  });
}

/** The seeds for which the independence tests draw a history with quotas, and with erasures or rebills. */
export const MEASURED_SEEDS: readonly number[] = [37, 40, 42, 46, 49, 51];

/** The checks need {@link resolveOperation}. */
export function* withMeasures<Drawn extends Payload>(
  history: Iterable<Drawn>,
  seed: number,
): Generator<Drawn> {
  const drawer = new MeasureDrawer(new Prng(seed + 5_000_000));
  for (const entry of history) yield { ...entry, items: drawer.adaptItems(entry.items) };
}
