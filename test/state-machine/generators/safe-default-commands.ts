/** Adds what cluster version 11 has brought to the operations of the other generators. */

import { defined, Prng } from "../../../src/base/index.ts";
import {
  type Assign,
  applyPayload,
  type CheckLimits,
  type Item,
  type Operation,
  type Outcome,
  type Payload,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { add, batch, item, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { eventHistory } from "./event-commands.ts";
import { check, DAY_MS, HOUR_MS, putPolicy, usageHistory } from "./limiter-commands.ts";
import { assign, planHistory, putGrant } from "./plan-commands.ts";

type Entry = Payload & { items: Item[] };

/** Sets the flags that release 1.1.0 ignores. */
export function withFlags<One extends Operation>(prng: Prng, operation: One): One {
  if (operation.kind === "batch")
    return { ...operation, changes: operation.changes.map((one) => withFlags(prng, one)) };
  if (operation.kind === "list")
    return { ...operation, operations: operation.operations.map((one) => withFlags(prng, one)) };
  if (operation.kind === "add" && operation.event && operation.by === 1n && !operation.expiry?.holds)
    return prng.chance(0.7) ? { ...operation, event: { ...operation.event, lacksAmount: true } } : operation;
  if (operation.kind === "assignment") return { ...operation, ...implyPeriods(prng, operation) };
  if (operation.kind !== "limit" || operation.hold || operation.change || prng.chance(0.3)) return operation;
  const limits = operation.limits.map((limit) =>
    limit.event !== undefined && limit.cost === 1n ? { ...limit, lacksAmount: true } : limit,
  );
  return { ...operation, limits };
}

function implyPeriods(
  prng: Prng,
  { patch: { plan, anchor, next }, newPeriod, anchors }: Assign,
): Partial<Assign> {
  const [start] = anchors?.map((resolved) => resolved.start) ?? [];
  const mayImply = plan && anchor && start !== undefined && newPeriod === undefined;
  return {
    ...(mayImply && prng.chance(0.7) && { impliedPeriod: start }),
    ...(anchors && next?.anchor && !next.newPeriod && prng.chance(0.5) && { impliesNextPeriod: true }),
  };
}

export function flagItems(prng: Prng, items: readonly Item[]): Item[] {
  return items.map((one) =>
    one.kind === "run"
      ? one
      : { ...one, command: { ...one.command, operation: withFlags(prng, one.command.operation) } },
  );
}

function signUp(plan: string, start: number): Assign {
  return {
    ...assign("x", { plan, anchor: new Date(start).toISOString() }),
    anchors: [],
    impliedPeriod: start,
  };
}

/** Draws operations for the policies of plan-commands.ts. */
export class SafeDefaultDrawer {
  readonly #prng: Prng;
  /** The counters of recent checks. */
  #keys: readonly string[] = [];
  #ids = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  observe(outcome: Outcome): void {
    const verdicts = outcome.kind === "done" ? (outcome.verdicts ?? []) : [];
    const keys = verdicts.flatMap(({ counter = "" }) => (counter.startsWith("tokens:") ? counter : []));
    this.#keys = [...new Set([...this.#keys, ...keys])].slice(-4);
  }

  /** @param hasDatedGrants - false for an entry before payload format 10. */
  draw(time: number, hasDatedGrants: boolean): Operation[] {
    const prng = this.#prng;
    const [dice, id] = [prng.real(), `s${++this.#ids}`];
    const limit = { policy: "tokens", subject: "x", event: id };
    const record = (cost: bigint, at?: number): CheckLimits => ({
      ...check({ ...limit, cost, at }),
      isUsage: true,
    });
    if (dice < 0.2) return this.#keys.length === 0 ? [] : [this.#directWrite(prng.pick(this.#keys))];
    if (dice < 0.3) return [record(prng.pick([1n, -1n]), time + DAY_MS + prng.pick([0, 1, HOUR_MS]))];
    if (dice < 0.4)
      return [{ ...check({ ...limit, cost: 2n }), hold: { afterMs: HOUR_MS } }, withFlags(prng, record(1n))];
    if (dice < 0.55) return [record(prng.pick([4n, 12n]))];
    if (dice < 0.6) return [assign("x", { plan: prng.pick(["free", "pro"]) })];
    if (dice < 0.65) return ["free", "pro"].map((plan) => signUp(plan, time - (time % 1_000)));
    const asOf = time - prng.pick([-1_000, 500, 2_000, HOUR_MS, 2 * DAY_MS, 20 * DAY_MS]);
    const expiry = prng.pick([undefined, undefined, { afterMs: DAY_MS }]);
    return hasDatedGrants ? [{ ...putGrant("tokens", "x", id, prng.pick([1n, 3n])), asOf, expiry }] : [];
  }

  /** A month that is stored after this change may last until its `next`. */
  startTrial(time: number): Assign {
    const prng = this.#prng;
    const start = time - (time % 1_000);
    const from = start + prng.pick([30 * DAY_MS, 31 * DAY_MS + HOUR_MS, 31 * DAY_MS + HOUR_MS + 1_000]);
    const anchor = new Date(start).toISOString();
    const nextAnchor = prng.chance(0.8) ? new Date(from).toISOString() : anchor;
    const next = { plan: "pro", from, anchor: nextAnchor, newPeriod: true } as const;
    return { ...assign("x", { plan: "free", anchor, next }), anchors: [], newPeriod: start };
  }

  /** The last change is always refused, so the batch changes no invoice under any rules. Its position shows which change was refused first. */
  #directWrite(key: string): Operation {
    const write = this.#prng.pick([
      add(key),
      add(key),
      add(key, 1n, { expiry: { afterMs: DAY_MS, renews: true } }),
      { kind: "delete", key },
      { kind: "set", key, value: 2n },
      { kind: "expire", key, expiry: { afterMs: DAY_MS } },
    ] as const);
    return batch(write, { kind: "resolveHold", key, id: "unknown", confirms: true });
  }
}

/** Adds the flags to a history, and dates some of its grants in the entries of payload format 10. */
export function* withSafeDefaults<One extends Payload>(history: Iterable<One>, seed: number): Generator<One> {
  const prng = new Prng(seed + 2_000_000);
  for (const entry of history) {
    const items = flagItems(prng, entry.items).map((one) => {
      if (one.kind === "run" || one.command.operation.kind !== "grant" || (entry.format ?? 1) < 10)
        return one;
      const asOf = (entry.time ?? 0) - prng.pick([0, HOUR_MS, 10 * DAY_MS]);
      const operation = { ...one.command.operation, asOf };
      return operation.amount && prng.chance(0.5) ? { ...one, command: { ...one.command, operation } } : one;
    });
    yield { ...entry, items };
  }
}

/** Draws raises of `expires`, and direct holds that outlast the closing of their period, for the policies of limiter-commands.ts. */
class RetentionDrawer {
  readonly #prng: Prng;
  readonly #held: string[] = [];
  #key: string | undefined;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  observe(outcome: Outcome): void {
    if (outcome.kind === "done") this.#key = outcome.verdicts?.[0]?.counter ?? this.#key;
  }

  draw(): Operation[] {
    const prng = this.#prng;
    const [dice, expires] = [prng.real(), prng.pick([null, 5 * DAY_MS, 20 * DAY_MS])];
    if (dice < 0.15) return [{ ...putPolicy("a", undefined), patch: { expires } }];
    if (dice < 0.35 && this.#key !== undefined) {
      this.#held.push(this.#key);
      return [add(this.#key, 2n, { once: "q", expiry: { afterMs: 400 * DAY_MS, holds: true } })];
    }
    const key = dice < 0.5 ? this.#held.shift() : undefined;
    if (key === undefined) return [];
    return [prng.pick([add(key, 2n, { once: "q" }), { kind: "resolveHold", key, id: "q", confirms: true }])];
  }
}

const FEATURES: readonly ((seed: number, entries: number) => readonly Entry[])[] = [
  (seed, entries) => planHistory(seed, entries, 0, 7),
  (seed, entries) => usageHistory(seed, entries, 0, 6),
  (seed, entries) => planHistory(seed, entries, 0, 7),
  (seed, entries) => eventHistory(seed, entries, 6),
];

/** A log of cluster version 10 that continues in version 11. */
export function safeDefaultHistory(seed: number, entries: number): Entry[] {
  const [prng, table] = [new Prng(seed + 2_000_000), new MemoryTable()];
  const drawer = new SafeDefaultDrawer(prng);
  const [feature, upgradeAt] = [seed % FEATURES.length, prng.pick([1, 10, 25])];
  const history = withWorkLimits(defined(FEATURES[feature], "test: a feature")(seed, entries), seed);
  const retention = new RetentionDrawer(prng);
  const draw = (time: number, isUpgraded: boolean): Operation[] => {
    if (feature % 2 === 1) return retention.draw();
    return prng.chance(0.1) ? [drawer.startTrial(time)] : drawer.draw(time, isUpgraded);
  };
  return history.map((entry, at) => {
    const time = entry.time ?? 0;
    const drawn = at === 0 ? [] : draw(time, at >= upgradeAt).map((one) => item(one));
    const items = [...flagItems(prng, entry.items), ...drawn].map((one) => {
      if (one.kind === "run") return one;
      const operation = resolveOperation(table, one.command.operation, time, () => table.subjectKeys());
      return { ...one, command: { ...one.command, operation } };
    });
    const payload = { ...entry, format: at < upgradeAt ? 9 : 10, items } as const;
    for (const one of applyPayload(table, payload, WIDE))
      if (one.kind === "command") for (const observer of [drawer, retention]) observer.observe(one.outcome);
    return payload;
  });
}
