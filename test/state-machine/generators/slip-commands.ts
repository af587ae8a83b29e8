/** Draws edits of `max`, rebills and direct increments for the quotas of plan-commands.ts. */

import { Prng } from "../../../src/base/index.ts";
import { periodAt } from "../../../src/node/service/calendar.ts";
import {
  applyPayload,
  type Item,
  type NamedPeriod,
  type Operation,
  type Outcome,
  type Payload,
  perOf,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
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
  /** The anchors in the names of the periods of `tokens`. */
  #anchors: readonly string[] = [];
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
    const anchors = verdicts.flatMap(({ counter = "" }) => /^tokens:.*@(\w+)/.exec(counter)?.[1] ?? []);
    this.#anchors = [...new Set([...this.#anchors, ...anchors])];
  }

  /** Writes to periods that may have no row, or belong to another calendar. Each TTL outlasts the history. */
  drawNamed(time: number): Operation {
    const prng = this.#prng;
    const per = perOf("month", "UTC", prng.pick([undefined, ...this.#anchors, ...this.#anchors]));
    const month = `tokens:x:${periodAt(per, time - prng.pick([60, 30, 0, 0, 0]) * DAY_MS).name}`;
    // A new subject has no counter yet, even in a run that lasts seconds.
    const day = `brief:z${this.#ids % 50}:${new Date(time).toISOString().slice(0, 10)}`;
    const key = prng.chance(0.7) ? month : day;
    const expiry = { afterMs: 4_000 * DAY_MS };
    const once = `named${++this.#ids}`;
    // Before cluster version 13, an overwrite would break the audit, so its batch fails at the next change.
    const failing = { kind: "resolveHold", key, id: "unknown", confirms: true } as const;
    const overwrite = prng.pick([
      { kind: "set", key, value: -50n },
      { kind: "expire", key, expiry },
      { kind: "delete", key },
    ] as const);
    return prng.pick([
      add(key, 3n),
      add(key, 3n, { expiry }),
      // The model lets every hold claim credit, although only a check makes a claim.
      batch(add(key, 3n, { once, expiry: { afterMs: 1_000, holds: true }, counterExpiry: expiry }), {
        ...failing,
        id: once,
        confirms: false,
      }),
      check({ key, rule: { algorithm: "fixed", max: 50n, windowMs: expiry.afterMs }, cost: 3n }),
      batch(overwrite, failing),
      batch(add(key, 3n), failing),
    ]);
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
  return drawHistory(seed, entries, false);
}

/** A log of cluster version 12 that continues in version 13, with {@link SlipDrawer.drawNamed}. */
export function namedPeriodHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  return drawHistory(seed, entries, true);
}

function drawHistory(seed: number, entries: number, hasNamed: boolean): (Payload & { items: Item[] })[] {
  const [before, after] = hasNamed ? ([11, 12] as const) : ([10, 11] as const);
  const prng = new Prng(seed + 4_000_000);
  const table = new MemoryTable();
  const drawer = new SlipDrawer(prng);
  const upgradeAt = prng.pick([1, 10, 25]);
  return withWorkLimits(planHistory(seed, entries, 0, 7), seed).map((entry, at) => {
    const time = entry.time ?? 0;
    const drawn = at === 0 ? [] : [...drawer.draw(time), ...drawer.draw(time)];
    if (hasNamed && at > 0) drawn.push(drawer.drawNamed(time));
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
    const payload = { ...entry, format: at < upgradeAt ? before : after, items } as const;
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
