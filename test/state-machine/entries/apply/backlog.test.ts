/** Examples of late timers and cleanups. independence/work-limits.slow.test.ts has random histories. */

import { describe, expect, it } from "vitest";
import { defined } from "../../../../src/base/index.ts";
import {
  applyPayload,
  EMPTY_TOTALS,
  type Operation,
  type Outcome,
  outcomeOf,
  runQuery,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { RULES } from "../../../../src/state-machine/storage/rules/rule-rows.ts";
import { item, ticketAt, WIDE } from "../../generators/commands.ts";
import {
  check,
  DAY_MS,
  putOverride,
  putPolicy,
  resetSubject,
  START_MS,
  withProposals,
} from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan, withAnchors } from "../../generators/plan-commands.ts";
import { firstVerdict } from "../../kits/limiter-node.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { readRow } from "../../model/plan-audit.ts";

const AMPLE = 1_000_000;

class Replica {
  readonly table = new WorkingSet(new MemoryDisk(), EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });

  advanceTo(time: number, workLimit: number): void {
    applyPayload(this.table, { format: 7, elapsed: 1, time, workLimit, items: [] }, WIDE);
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
      { format: 7, elapsed: 0, time, workLimit: 0, items: [item(operation)] },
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
      const { from, until } = period;
      const grants = runQuery(table, { kind: "grants", policy: policyName, subject });
      return { counter, from, until, grants, usage: readRow(table, counter.key) };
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

  advanceTo(time: number, workLimit: number = 0): void {
    this.prompt.advanceTo(time, AMPLE);
    this.starved.advanceTo(time, workLimit);
  }

  send(operation: Operation): Outcome {
    const [found, expected] = [this.starved.send(operation), this.prompt.send(operation)];
    // These results have serials, or the numbers of subjects and overrides.
    if (["grant", "plan", "policy", "override"].includes(operation.kind))
      expect(found.outcome.kind).toBe(expected.outcome.kind);
    else expect(format(found)).toBe(format(expected));
    return found.outcome;
  }
}

const CALL = check({ policy: "p", subject: "x", cost: 1n });

function pairAfter(...operations: readonly Operation[]): Pair {
  const pair = new Pair();
  pair.advanceTo(START_MS);
  for (const operation of operations) expect(pair.send(operation).kind).toBe("done");
  return pair;
}

it("resetting a subject's usage allows no extra call in the next window, even if the removal of expired rows lags", () => {
  const pair = pairAfter(putPolicy("p", { max: 1n, windowMs: 50 }), CALL, resetSubject("p", "x"));
  pair.advanceTo(START_MS + 50);
  pair.send(CALL);
  pair.advanceTo(START_MS + 60, AMPLE);
  expect(firstVerdict(pair.send(CALL)).isExceeded).toBe(true);
});

describe("a subject's scheduled plan change that is due, but not yet processed because background work lags", () => {
  const from = START_MS + DAY_MS;
  const setup = [
    putPolicy("p", { max: 1n, unit: "month" }),
    putPlan("free", {}),
    putPlan("pro", { p: { max: 9n } }),
  ];

  it.for([
    ["billing anchor", { anchor: "2026-01-05" }, "2026-01-05T00:00Z", "2026-02-05T00:00Z"],
    ["time zone", { zone: "Asia/Tokyo" }, "2026-01-11T10:00Z", "2026-01-31T15:00Z"],
  ] as const)(
    "already applies the subject's %s to the period of a quota that only the new plan has",
    ([, calendar, start, end]) => {
      const pair = pairAfter(
        ...setup,
        assign("x", { plan: "free", ...calendar, next: { plan: "pro", from } }),
      );
      pair.advanceTo(from);
      pair.advanceTo(from + 60_000);
      const { capacity, resetAt = 0, windowMs = 0 } = firstVerdict(pair.send(CALL));
      expect([capacity, resetAt - windowMs, resetAt]).toEqual([9n, Date.parse(start), Date.parse(end)]);
    },
  );

  it("starts the new plan's period at the scheduled time, not at the later time when it is processed", () => {
    const pair = pairAfter(
      ...setup,
      assign("x", { plan: "free", zone: "Asia/Tokyo", next: { plan: "pro", from } }),
    );
    pair.advanceTo(from);
    pair.advanceTo(from + 60_000, AMPLE);
    expect(firstVerdict(pair.send(CALL)).windowMs).toBe(Date.parse("2026-01-31T15:00Z") - from);
  });

  it("does not overwrite a billing anchor (period start date) that was set for the subject after the scheduled time", () => {
    const pair = pairAfter(...setup, assign("x", { next: { plan: "pro", from, anchor: "2026-01-11" } }));
    pair.advanceTo(from);
    pair.send(putOverride("p", "x", { anchor: "2026-01-07" }));
    pair.advanceTo(from + 60_000, AMPLE);
    expect(firstVerdict(pair.send(CALL)).resetAt).toBe(Date.parse("2026-02-07"));
  });

  it("keeps its billing day, the 31st, if a renewal dated 30 November (that month's last day) arrives in the meantime", () => {
    const pair = pairAfter(...setup, assign("x", { next: { plan: "pro", from, anchor: "2025-10-31" } }));
    pair.advanceTo(from);
    pair.send({ ...assign("x", { anchor: "2025-11-30" }), anchors: [] });
    expect(firstVerdict(pair.send(CALL)).resetAt).toBe(Date.parse("2026-01-31"));
  });

  it.for([CALL, putGrant("p", "x", "g", 1n)])(
    "ends the previous billing period at the scheduled time, as without the lag, when a $kind operation arrives",
    (operation) => {
      const next = { plan: "pro", from, anchor: "2026-01-01", newPeriod: true } as const;
      const usage = {
        ...check({ policy: "p", subject: "x", cost: 20n, event: "e" }),
        isUsage: true,
      } as const;
      const pair = pairAfter(...setup, assign("x", { plan: "pro", anchor: next.anchor, next }), usage);
      pair.advanceTo(from);
      const { table } = pair.starved;
      const command = { operation: withProposals(table, CALL, from, true) };
      expect(runQuery(table, { kind: "limit", command, time: from })).toMatchObject({ isCertain: false });
      for (const replica of [pair.prompt, pair.starved]) replica.send(operation);
      expect(format(pair.starved.rows())).toBe(format(pair.prompt.rows()));
      expect(pair.starved.rows()[0]?.until).toBe(from);
    },
  );
});

it.each([
  [1, 10],
  [17, 2],
])(
  "when 20 subjects are due to move to a plan with %i limit(s), the work limit of one log entry moves only %i of them",
  (count, stored) => {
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
  },
);
