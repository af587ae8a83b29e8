/** No count, verdict or invoice depends on the budget of background work. billing/DESIGN.md lists what may wait for it. */

import { describe, expect, it } from "vitest";
import { defined, Prng } from "../../../src/base/index.ts";
import { PERIODS } from "../../../src/state-machine/billing/period-rows.ts";
import {
  applyPayload,
  changesOf,
  EMPTY_TOTALS,
  type Operation,
  type Outcome,
  outcomeOf,
  type Payload,
  runQuery,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import { closingTime } from "../../../src/state-machine/limiter/closing.ts";
import { LIMIT_STATES, OFFSET_SUFFIX } from "../../../src/state-machine/limiter/limit-state-rows.ts";
import { RULES } from "../../../src/state-machine/limiter/rule-rows.ts";
import { PLANS } from "../../../src/state-machine/plans/plan-rows.ts";
import { cases } from "../../support/cases.ts";
import { item, ticketAt, WIDE } from "../generators/commands.ts";
import {
  check,
  DAY_MS,
  limiterHistory,
  putOverride,
  putPolicy,
  resetSubject,
  START_MS,
  usageHistory,
  withProposals,
} from "../generators/limiter-commands.ts";
import { assign, planHistory, putGrant, putPlan, withAnchors } from "../generators/plan-commands.ts";
import { firstVerdict } from "../kits/limiter-node.ts";
import { MemoryDisk } from "../kits/memory-disk.ts";
import { readRow } from "../model/plan-audit.ts";

const AMPLE = 1_000_000;

class Replica {
  readonly #disk = new MemoryDisk();
  readonly table = new WorkingSet(this.#disk, EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });

  /** Releases all expired holds whatever the budget, because they count until then. */
  advanceTo(time: number, budget: number): void {
    const { table } = this;
    applyPayload(table, { format: 7, elapsed: 1, time, budget, items: [] }, WIDE);
    const hold = table.totals().heldCounters ? table.expiryRows.firstHold() : undefined;
    if (hold !== undefined && hold.at <= table.totals().time) this.advanceTo(time, 1);
  }

  flush(): void {
    this.#disk.write(this.table.beginFlush());
    this.table.endFlush();
  }

  send(given: Operation): { readonly dryRun: unknown; readonly outcome: Outcome } {
    const [{ table }, { time }] = [this, this.table.totals()];
    const operation =
      given.kind === "limit" ? withProposals(table, given, time, true) : withAnchors(table, given, time);
    const dryRun =
      operation.kind === "limit"
        ? runQuery(table, { kind: "limit", command: { operation } })
        : operation.kind === "assignment" && runQuery(table, { kind: "planChange", operation });
    const outcomes = applyPayload(
      table,
      { format: 7, elapsed: 0, time, budget: 0, items: [item(operation)] },
      WIDE,
    );
    return { dryRun, outcome: outcomeOf(outcomes, ticketAt(0)) };
  }

  /** The visible counters, with the usage rows and grants of those that have a period. */
  rows() {
    const { table } = this;
    return defined(table.list("", undefined, 1_000), "test: few counters have expired").map((counter) => {
      const [policyName = "", subject = "", name = ""] = counter.key.split(":");
      const policy = table.rows(RULES).policy(policyName);
      const period = policy && table.rows(PERIODS).period({ policy, subject }, name);
      if (policy === undefined || period === undefined) return { counter };
      const { from, until, nominalUntil } = period;
      const grants = runQuery(table, { kind: "grants", policy: policyName, subject });
      const isCutAndClosed =
        until < nominalUntil && closingTime(policy.closings, nominalUntil) <= table.totals().time;
      return { counter, from, until, grants, isCutAndClosed, usage: readRow(table, counter.key) };
    });
  }
}

/** Leaves out revisions and serials, which removals and timers take too. They also number slots and repeated names of periods. */
function format(value: unknown): string {
  const replace = (name: string, field: unknown): unknown => {
    if (name === "revision" || name === "serial") return undefined;
    return typeof field === "bigint" ? `${field}` : field;
  };
  return JSON.stringify(value, replace, 1).replace(/~\d+/g, "~");
}

/** Sends the same requests to a replica that has no backlog, and to a starved one. */
class Pair {
  readonly prompt = new Replica();
  readonly starved = new Replica();

  advanceTo(time: number, budget: number = 0): void {
    this.prompt.advanceTo(time, AMPLE);
    this.starved.advanceTo(time, budget);
  }

  send(operation: Operation, where?: string): Outcome {
    const [found, expected] = [this.starved.send(operation), this.prompt.send(operation)];
    // These results have serials, or the numbers of subjects and overrides.
    if (["grant", "plan", "policy", "override"].includes(operation.kind))
      expect(found.outcome.kind, where).toBe(expected.outcome.kind);
    else expect(format(found), where).toBe(format(expected));
    return found.outcome;
  }
}

function mayDependOnBacklog(table: WorkingSet, operation: Operation): boolean {
  if (operation.kind === "policy") return table.rows(RULES).policy(operation.name) === undefined;
  if (operation.kind === "plan")
    return operation.limits?.has("tokens") !== table.rows(PLANS).plan(operation.name)?.limits.has("tokens");
  return changesOf(operation).some(({ key }) => table.rows(LIMIT_STATES).get(key + OFFSET_SUFFIX));
}

/** The comparison ends when a period is forgotten, or when one that a timer has cut closes at another time. */
function compare(seed: number, history: readonly Payload[]): number {
  const [prng, pair] = [new Prng(seed), new Pair()];
  const { prompt, starved } = pair;
  const listClosed = (replica: Replica): string =>
    replica
      .rows()
      .filter((row) => row.isCutAndClosed)
      .map((row) => row.from)
      .join();
  for (const [at, { time = 0, items }] of history.entries()) {
    const where = `seed ${seed}, entry ${at}`;
    pair.advanceTo(time, prng.chance(0.8) ? 0 : prng.pick([1, 100, AMPLE]));
    const rules = prompt.table.rows(RULES);
    const hasForgotten = [...rules.policies(), ...rules.deletedPolicies()].some(
      ({ past }) => past?.removedUntil,
    );
    if (hasForgotten || listClosed(prompt) !== listClosed(starved)) return at;
    for (const { operation } of items.flatMap((one) => (one.kind === "command" ? one.command : []))) {
      if (mayDependOnBacklog(starved.table, operation)) starved.advanceTo(time, AMPLE);
      pair.send(operation, where);
    }
    if (prng.chance(0.2)) starved.flush();
    expect(format(starved.rows()), where).toBe(format(prompt.rows()));
  }
  return history.length;
}

const ENTRIES = 40;

it.for([
  ["plans and grants", (seed: number) => planHistory(seed, ENTRIES, 0, 7)],
  ["limits", (seed: number) => limiterHistory(seed, ENTRIES, 0, 6)],
  ["usage", (seed: number) => usageHistory(seed, ENTRIES, 0, 6)],
] as const)("a starved budget changes no result in random histories of %s", ([, makeHistory]) => {
  const seeds = 5 + cases(25);
  let compared = 0;
  for (let seed = 1; seed <= seeds; seed++) compared += compare(seed, makeHistory(seed));
  expect(compared).toBeGreaterThan((seeds * ENTRIES) / 2);
});

const CALL = check({ policy: "p", subject: "x", cost: 1n });

function pairAfter(...operations: readonly Operation[]): Pair {
  const pair = new Pair();
  pair.advanceTo(START_MS);
  for (const operation of operations) expect(pair.send(operation).kind).toBe("done");
  return pair;
}

it("a reset does not reach the next window", () => {
  const pair = pairAfter(putPolicy("p", { max: 1n, windowMs: 50 }), CALL, resetSubject("p", "x"));
  pair.advanceTo(START_MS + 50);
  pair.send(CALL);
  pair.advanceTo(START_MS + 60, AMPLE);
  expect(firstVerdict(pair.send(CALL)).isExceeded).toBe(true);
});

describe("a scheduled change whose timer waits", () => {
  const from = START_MS + DAY_MS;
  const setup = [
    putPolicy("p", { max: 1n, unit: "month" }),
    putPlan("free", {}),
    putPlan("pro", { p: { max: 9n } }),
  ];

  it.for([
    [{ anchor: "2026-01-05" }, "2026-01-05T00:00Z", "2026-02-05T00:00Z"],
    [{ zone: "Asia/Tokyo" }, "2026-01-11T10:00Z", "2026-01-31T15:00Z"],
  ] as const)("gives a gained quota the calendar %j from its time", ([calendar, start, end]) => {
    const pair = pairAfter(...setup, assign("x", { plan: "free", ...calendar, next: { plan: "pro", from } }));
    pair.advanceTo(from);
    pair.advanceTo(from + 60_000);
    const { capacity, resetAt = 0, windowMs = 0 } = firstVerdict(pair.send(CALL));
    expect([capacity, resetAt - windowMs, resetAt]).toEqual([9n, Date.parse(start), Date.parse(end)]);
  });

  it("dates its calendar at its own time", () => {
    const pair = pairAfter(
      ...setup,
      assign("x", { plan: "free", zone: "Asia/Tokyo", next: { plan: "pro", from } }),
    );
    pair.advanceTo(from);
    pair.advanceTo(from + 60_000, AMPLE);
    expect(firstVerdict(pair.send(CALL)).windowMs).toBe(Date.parse("2026-01-31T15:00Z") - from);
  });

  it("does not replace the anchor of a later override", () => {
    const pair = pairAfter(...setup, assign("x", { next: { plan: "pro", from, anchor: "2026-01-11" } }));
    pair.advanceTo(from);
    pair.send(putOverride("p", "x", { anchor: "2026-01-07" }));
    pair.advanceTo(from + 60_000, AMPLE);
    expect(firstVerdict(pair.send(CALL)).resetAt).toBe(Date.parse("2026-02-07"));
  });

  it("leaves a renewal on the boundary of its calendar", () => {
    const pair = pairAfter(...setup, assign("x", { next: { plan: "pro", from, anchor: "2025-10-31" } }));
    pair.advanceTo(from);
    pair.send({ ...assign("x", { anchor: "2025-11-30" }), anchors: [] });
    expect(firstVerdict(pair.send(CALL)).resetAt).toBe(Date.parse("2026-01-31"));
  });

  it.for([CALL, putGrant("p", "x", "g", 1n)])("ends the earlier period before a $kind", (operation) => {
    const next = { plan: "pro", from, anchor: "2026-01-01", newPeriod: true } as const;
    const usage = { ...check({ policy: "p", subject: "x", cost: 20n, event: "e" }), isUsage: true } as const;
    const pair = pairAfter(...setup, assign("x", { plan: "pro", anchor: next.anchor, next }), usage);
    pair.advanceTo(from);
    const { table } = pair.starved;
    const command = { operation: withProposals(table, CALL, from, true) };
    expect(runQuery(table, { kind: "limit", command, time: from })).toMatchObject({ isCertain: false });
    for (const replica of [pair.prompt, pair.starved]) replica.send(operation);
    expect(format(pair.starved.rows())).toBe(format(pair.prompt.rows()));
    expect(pair.starved.rows()[0]?.until).toBe(from);
  });
});

it.each([
  [1, 10],
  [17, 2],
])("stores changes to a plan of %i limits %i at a time", (count, stored) => {
  const [replica, from] = [new Replica(), START_MS + DAY_MS];
  const names = Array.from({ length: count }, (_, at) => `p${at}`);
  replica.advanceTo(START_MS, 0);
  for (const name of names) replica.send(putPolicy(name, { max: 1n, unit: "month" }));
  const limits = Object.fromEntries(names.map((name) => [name, { max: 9n }]));
  replica.send({ ...putPlan("pro", limits), policies: names });
  for (let at = 0; at < 20; at++)
    replica.send({ ...assign(`s${at}`, { next: { plan: "pro", from } }), policies: names });
  replica.advanceTo(from, 800);
  expect(replica.table.totals().limitStates).toBe(20 - stored);
});
