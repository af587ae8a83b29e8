/** Draws edits of `max`, rebills and direct increments for the quotas of plan-commands.ts. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type Item,
  type NamedPeriod,
  type Operation,
  type Outcome,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withBudgets } from "../model/expiry-trace.ts";
import { findUtcPeriod } from "../model/naive-calendars.ts";
import { add, batch, item, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { check, DAY_MS, putPolicy } from "./limiter-commands.ts";
import type { MixedEntry } from "./mixed-commands.ts";
import { DIRECT_SUBJECT, planHistory, putGrant } from "./plan-commands.ts";

export class SlipDrawer {
  readonly #prng: Prng;
  /** The counters of recent checks. */
  #keys: readonly string[] = [];
  #ids = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  observe(outcome: Outcome): void {
    const verdicts = outcome.kind === "done" ? (outcome.verdicts ?? []) : [];
    const keys = verdicts.flatMap(({ counter = "", used }) =>
      used > 0n && /^(?:tokens|brief):x:/.test(counter) ? counter : [],
    );
    this.#keys = [...new Set([...this.#keys, ...keys])].slice(-3);
  }

  /** @param hasDirectSubject - whether to include the subject that begins with increments. */
  draw(time: number, hasDirectSubject = true): Operation[] {
    const prng = this.#prng;
    const dice = prng.real();
    const id = `slip${++this.#ids}`;
    const today = `brief:${DIRECT_SUBJECT}:${new Date(time).toISOString().slice(0, 10)}`;
    // The audit cannot follow a counter that an increment has created again after its expiry.
    const isRecent = (key: string): boolean =>
      !key.startsWith("brief:") || Date.parse(key.slice(-10)) > time - 3 * DAY_MS;
    const keys = [...(hasDirectSubject ? [today] : []), ...this.#keys.filter(isRecent)];
    if (keys.length === 0) return [];
    const key = prng.pick(keys);
    const [policy = "", subject = "", name = ""] = key.split(":");
    const by = prng.pick([1n, 2n, 5n, 9n]);
    if (dice < 0.2)
      return [{ ...putPolicy(policy, undefined), patch: { max: prng.pick([1n, 4n, 4n, 50n]) } }];
    if (dice < 0.3) return [putGrant(policy, subject, id, by)];
    if (dice < 0.35) return [check({ policy, subject, cost: prng.pick([0n, 1n]) })];
    if (dice < 0.4) return [check({ policy, subject: "x", cost: -by, event: id })];
    if (dice < 0.7) return [this.#increment(key, by, id)];
    const bounds = key === today ? findUtcPeriod("day", name) : undefined;
    const inferred = bounds && { from: bounds.from, until: bounds.until, searchFrom: bounds.from };
    const period: NamedPeriod = { subject, name, inferred };
    return [
      {
        kind: "rebill",
        policy,
        periods: prng.chance(0.2) ? [period, period] : [period],
        isForced: prng.chance(0.5),
      },
    ];
  }

  #increment(key: string, by: bigint, once: string): Operation {
    // Before cluster version 12, a decrement would break the audit, so its batch fails at the next change.
    const failing = { kind: "resolveHold", key, id: "unknown", confirms: true } as const;
    return this.#prng.pick([
      add(key, by),
      add(key, by, { once }),
      add(key, by, { once, event: {} }),
      add(key, by, { max: 12n, saturate: true }),
      batch(add(key, by), add(key, 1n)),
      batch(add(key, by), failing),
      batch(add(key, -by), failing),
      batch(add(key, -by, { once, event: {} }), failing),
    ]);
  }
}

/** A log of cluster version 11 that continues in version 12. */
export function slipHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const prng = new Prng(seed + 4_000_000);
  const table = new MemoryTable();
  const drawer = new SlipDrawer(prng);
  const upgradeAt = prng.pick([1, 10, 25]);
  return withBudgets(planHistory(seed, entries, 0, 7), seed).map((entry, at) => {
    const time = entry.time ?? 0;
    const drawn = at === 0 ? [] : [...drawer.draw(time), ...drawer.draw(time)];
    const own = drawn.flatMap((operation): Item | [] => {
      if (operation.kind === "rebill" && at < upgradeAt) return [];
      const isRun = operation.kind === "add" && Object.keys(operation).length === 3;
      return isRun
        ? { kind: "run", key: operation.key, by: operation.by, count: prng.between(1, 3) }
        : item(operation);
    });
    const items = [...entry.items, ...own].map((one) => {
      if (one.kind === "run") return one;
      const operation = resolveOperation(table, one.command.operation, time, () => table.subjectKeys());
      return { ...one, command: { ...one.command, operation } };
    });
    const payload = { ...entry, format: at < upgradeAt ? 10 : 11, items } as const;
    for (const one of applyPayload(table, payload, WIDE))
      if (one.kind === "command") drawer.observe(one.outcome);
    return payload;
  });
}

/** Adds edits of `max`, and rebills of the subject `x`. They need {@link resolveOperation}. */
export function* withRebills(
  history: Iterable<MixedEntry>,
  seed: number,
  table: WorkingSet,
): Generator<MixedEntry> {
  const prng = new Prng(seed + 4_000_000);
  for (const entry of history) {
    yield entry;
    if (prng.chance(0.7)) continue;
    const policy = prng.pick(["tokens", "brief"]);
    const edits = [50n, prng.pick([1n, 4n])].map((max) => ({
      ...putPolicy(policy, undefined),
      patch: { max },
    }));
    const head = { ...entry, time: table.totals().time, elapsed: 0, script: undefined, resetTo: undefined };
    for (const operation of [
      ...edits,
      { kind: "rebill", policy, periods: [], isForced: prng.chance(0.5) } as const,
    ])
      yield { ...head, items: [item(operation)] };
  }
}
