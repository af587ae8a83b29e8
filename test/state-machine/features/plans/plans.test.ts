/** The cases of plans, grants, slots and labels that the random histories of limiter-model.slow.test.ts seldom or never reach. */

import { describe, expect, it, vi } from "vitest";
import { putNotice } from "../../../../src/state-machine/features/books/notices.ts";
import { readNotices } from "../../../../src/state-machine/features/credits/queries.ts";
import {
  availableAmount,
  LIVE_GRANTS_MAX,
  type Limit,
  NOTICES_KEPT,
} from "../../../../src/state-machine/index.ts";
import { remove } from "../../generators/commands.ts";
import { check, DAY_MS, putPolicy, START_MS } from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan, startPeriod } from "../../generators/plan-commands.ts";
import { firstVerdict, LimiterNode, nodeWith } from "../../kits/limiter-node.ts";
import { MAPPED_IPV4 } from "../../model/naive-rules.ts";
import { readRow } from "../../model/plan-audit.ts";

const JANUARY = "p:x:2026-01";
const MONTH_MS = 31 * DAY_MS;

function limit(cost: bigint, fields: Pick<Limit, "at" | "event" | "label"> = {}): Limit {
  return { policy: "p", subject: "x", cost, ...fields };
}

function prepaidNode(amount: bigint): LimiterNode {
  const node = nodeWith({ max: 0n, unit: "month" });
  node.apply(putGrant("p", "x", "g", amount));
  return node;
}

describe("prepaid credit grants", () => {
  it("cannot be spent in two billing periods by one limit check, which is refused with INVALID_BODY", () => {
    const outcome = prepaidNode(5n).run(check(limit(5n), limit(5n, { at: START_MS + MONTH_MS })));
    expect(outcome).toMatchObject({ code: "INVALID_BODY", position: 1 });
  });

  it("are refused with POLICY_CHANGED for an IPv4-mapped IPv6 address, which a per-IP policy counts under another subject name", () => {
    const node = nodeWith({ max: 0n, unit: "month", subjects: "ip" });
    expect(node.apply(putGrant("p", MAPPED_IPV4, "g", 1n))).toMatchObject({ code: "POLICY_CHANGED" });
  });

  it("leave only 1 of 5 credits available in a new billing period while an open hold from the previous period reserves 4", () => {
    const node = prepaidNode(5n);
    node.run({ ...check(limit(4n, { event: "e" })), hold: { afterMs: 2 * MONTH_MS } });
    node.time += MONTH_MS;
    expect(availableAmount(node.preview())).toBe(1n);
  });

  it("are refused beyond the maximum number per subject, until an existing grant is used up", () => {
    const node = prepaidNode(1n);
    for (let id = 1; id < LIVE_GRANTS_MAX; id++)
      expect(node.apply(putGrant("p", "x", `${id}`, 1n)).kind).toBe("done");
    expect(node.apply(putGrant("p", "x", "last", 1n))).toMatchObject({ code: "GRANT_CONFLICT" });
    node.count();
    expect(node.apply(putGrant("p", "x", "last", 1n)).kind).toBe("done");
  });

  it("are not spent on usage that a reset of the subject's quota has cleared, even if that reset predates a cluster upgrade", () => {
    const node = nodeWith({ max: 5n, unit: "month" }, 4);
    node.count(5n);
    node.run({ ...check(limit(0n)), resets: true });
    node.format = 5;
    node.count(2n);
    node.apply(putGrant("p", "x", "g", 10n));
    expect(availableAmount(node.preview())).toBe(13n);
  });
});

describe("usage beyond the quota (overage)", () => {
  it("is recorded separately for each month if one limit check exceeds the quotas of two billing months", () => {
    const node = nodeWith({ max: 1n, unit: "month", enforce: false });
    node.count(2n);
    node.run(check(limit(3n, { at: START_MS - MONTH_MS }), limit(4n)));
    expect(["p:x:2025-12", JANUARY].map((key) => readRow(node.table, key).overage)).toEqual([2n, 5n]);
  });

  it("is not erased if the subject starts a new billing period on a plan with a higher quota in the same millisecond", () => {
    const node = nodeWith({ max: 1n, unit: "month", enforce: false });
    node.apply(putPlan("pro", { p: { max: 100n } }));
    node.count(5n);
    node.apply(startPeriod("x", "pro", node.time));
    node.count();
    expect(readRow(node.table, JANUARY)).toMatchObject({ used: 6n, max: 1n, overage: 4n });
  });
});

describe("a subject's plan that was assigned while the cluster clock was years ahead, before the clock was reset", () => {
  it.each([
    ["stays", "free", 10n],
    ["is replaced", "pro", 20n],
  ])(
    "the report of a past month shows the quota that applied then, not a later edit of the plan, if the plan %s",
    (_, plan, max) => {
      const node = new LimiterNode();
      node.time += 100 * MONTH_MS;
      node.apply(putPolicy("rate", { max: 1n, windowMs: 1 }));
      node.apply(putPlan("free", { rate: { max: 2n } }));
      node.apply(assign("x", { plan: "free" }));
      node.apply({ kind: "resetClock" }, undefined, START_MS);
      node.time = START_MS;
      node.apply(putPolicy("p", { max: 1n, unit: "month" }));
      node.apply(putPlan(plan, { p: { max } }));
      node.apply(assign("x", { plan }));
      node.count();
      node.time += MONTH_MS;
      node.apply(putPlan(plan, { p: { max: 99n } }));
      expect(readRow(node.table, JANUARY).max).toBe(max);
    },
  );
});

describe("a call under a concurrency limit", () => {
  it.each(["released", "settled", "expired"])(
    "leaves no row in the state once its slot has been %s",
    (end) => {
      const node = nodeWith({ max: 1n, algorithm: "concurrent" });
      const before = node.table.digestOfRows();
      const call = check(limit(1n, { event: firstVerdict(node.run(check(limit(1n)))).slot?.id }));
      expect(node.count().isExceeded).toBe(true);
      if (end === "expired") node.time += 60_000;
      node.apply(
        end === "expired" ? remove("other") : end === "released" ? { ...call, change: "release" } : call,
      );
      expect(node.table.digestOfRows()).toBe(before);
    },
  );
});

it("the oldest stored quota alerts (such as 100% used) are deleted once there are more than NOTICES_KEPT", () => {
  const workingSet = new LimiterNode().table;
  const totals = { ...workingSet.totals() };
  const notice = { policy: "p", subject: "x", name: "2026-01", used: 1n, max: 1n, percent: 100 };
  for (let time = 1; time <= NOTICES_KEPT + 2; time++) putNotice({ workingSet, totals }, { ...notice, time });
  vi.spyOn(workingSet, "totals").mockReturnValue(totals);
  expect(readNotices(workingSet, { kind: "notices", after: 0, limit: 1 })).toMatchObject({
    removed: 2,
    notices: [{ serial: 3, time: 3 }],
  });
});
