/** Short histories with raises, for late-raises.slow.test.ts and the comparison with the releases. The policy allows 100 a month. */

import { expect } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const minute = (count: number): string => new Date(Date.UTC(2030, 0, 20, 10, count)).toISOString();

export type Delivery = "prompt" | "late" | "reversed";

/**
 * Runs one step a minute, and returns the spent part of each grant, the overage and what remains. `plan` and `subscribe` are webhooks,
 * which also arrive at the end, twice. `assign` is never late.
 */
export async function runStory(
  story: string,
  delivery: Delivery,
): Promise<{ spent: unknown[]; overage: number; remaining: unknown }> {
  const api = await CreditBench.start({ lateEvents: "3d" });
  const [steps, webhooks] = [story.split(", "), [] as object[]];
  const send = (body: object) => api.ok("PATCH", "/v1/subjects/acme", body);
  let calendar = {};
  for (const [position, step] of steps.entries()) {
    const [verb = "", number, expires] = step.split(" ");
    const [amount, id, asOf] = [Number(number), `s${position}`, minute(position)];
    await api.passTo(asOf);
    const plan = async (): Promise<void> => {
      await api.ok("PUT", `/v1/plans/${id}`, { limits: { tokens: { max: amount } } });
      const body = { plan: id, asOf, ...calendar };
      webhooks.push(body);
      if (delivery === "prompt" || verb === "assign") await send(body);
    };
    if (verb === "subscribe" || verb === "anchor") calendar = { anchor: asOf, newPeriod: true };
    const actions: Record<string, () => unknown> = {
      plan,
      assign: plan,
      subscribe: plan,
      anchor: () => undefined,
      deliver: () => send(webhooks[amount] ?? {}),
      use: () => api.record(id, amount),
      backfill: () => api.record(id, amount, { at: minute(0) }),
      check: () => api.check(amount),
      hold: () => api.reserve(id, amount, { hold: "2h" }),
      grant: () => api.grant(id, amount, expires),
      void: () => api.ok("DELETE", `${ACME}/grants/s${amount}`),
      reset: () => api.ok("POST", `${ACME}/reset`),
      close: () => api.passTo("2030-02-05T00:00:00Z"),
    };
    await (actions[verb] ?? expect.unreachable(verb))();
  }
  if (steps.at(-1) !== "close") await api.passTo(minute(steps.length));
  for (const body of [...(delivery === "reversed" ? webhooks.toReversed() : webhooks), ...webhooks])
    await send(body);
  const rows = await api.usage("&since=2029-01-01T00:00:00Z");
  const result = {
    spent: (await api.grants()).map(({ used }) => used),
    overage: rows.reduce((sum, { overage }) => sum + Number(overage), 0),
    remaining: (await api.check(0))["remaining"],
  };
  api.service.telemetry.close();
  return result;
}

/** The results are the same with each kind of delivery. */
export const LATE_RAISE_STORIES: readonly [
  label: string,
  story: string,
  spent: number[],
  overage: number,
  remaining: number,
][] = [
  [
    "uses 100, upgrades to 500 and uses 30, which spends none of its 50 credits",
    "grant 50, use 100, plan 500, use 30",
    [0],
    0,
    420,
  ],
  [
    "uses 100, starts a new period with a quota of 500 and uses 30, which spends none of its 50 credits",
    "grant 50, use 100, subscribe 500, use 30",
    [0],
    0,
    520,
  ],
  [
    "uses 120, upgrades to 500 and uses 30, so only the earlier 20 spend credit",
    "grant 50, use 120, plan 500, use 30",
    [20],
    0,
    400,
  ],
  [
    "uses 120, starts a new period with a quota of 500 and uses 30, so only the earlier 20 spend credit",
    "grant 50, use 120, subscribe 500, use 30",
    [20],
    0,
    500,
  ],
  [
    "uses 90, starts a new period with a quota of 500 and uses 30, which spends none of its 50 credits",
    "grant 50, use 90, subscribe 500, use 30",
    [0],
    0,
    520,
  ],
  [
    "uses 100, upgrades to 140 and uses 80, which spends 40 credits",
    "grant 50, use 100, plan 140, use 80",
    [40],
    0,
    10,
  ],
  [
    "uses 100, upgrades to 120 and uses 80, which spends all 50 credits and leaves an overage of 10",
    "grant 50, use 100, plan 120, use 80",
    [50],
    10,
    0,
  ],
  [
    "uses 100, starts a new period with a quota of 40 and uses 80, which spends 40 credits",
    "grant 50, use 100, subscribe 40, use 80",
    [40],
    0,
    10,
  ],
  [
    "has two credit grants, uses 105, upgrades to 500 and uses 30, so only 5 of the first grant are spent",
    "grant 10, grant 40, use 105, plan 500, use 30",
    [5, 0],
    0,
    415,
  ],
  [
    "uses 120 and upgrades twice with usage after each, so only the first 20 spend credit",
    "grant 50, use 120, plan 500, use 10, plan 900, use 15",
    [20],
    0,
    805,
  ],
  [
    "uses 120, starts a new period, upgrades and uses more, so only the first 20 spend credit",
    "grant 50, use 120, subscribe 500, use 10, plan 900, use 15",
    [20],
    0,
    905,
  ],
  [
    "uses 120, is assigned a quota of 110 directly, upgrades to 500 and uses 30, so 20 credits stay spent",
    "grant 50, use 120, assign 110, plan 500, use 30",
    [20],
    0,
    400,
  ],
  [
    "uses 100, upgrades to 110, uses 30 and upgrades to 500, so the 20 between the upgrades spend credit",
    "grant 50, use 100, plan 110, use 30, plan 500, use 5",
    [20],
    0,
    415,
  ],
  [
    "uses 150, is assigned a quota of 200 directly, gets credit, fills the quota, upgrades and uses 30, which spends no credit",
    "use 150, assign 200, grant 50, use 50, plan 500, use 30",
    [0],
    0,
    320,
  ],
  [
    "starts a new period with a quota of 20, uses 25 around its webhook, and upgrades, so 5 credits stay spent",
    "grant 90, use 100, subscribe 20, use 10, deliver 0, use 15, plan 500, use 30",
    [5],
    0,
    535,
  ],
  [
    "uses 100, upgrades to 500, uses 30 and then gets a credit grant, which stays unspent",
    "use 100, plan 500, use 30, grant 50",
    [0],
    0,
    420,
  ],
  [
    "uses 100, upgrades to 500, uses 30 and is refunded 10, which spends no credit",
    "grant 50, use 100, plan 500, use 30, use -10",
    [0],
    0,
    430,
  ],
  [
    "uses 100, upgrades to 500 and reports 30 dated before the upgrade, which spends no credit",
    "grant 50, use 100, plan 500, backfill 30",
    [0],
    0,
    420,
  ],
  [
    "uses 120 in a limit check, upgrades to 500 and uses 30, so only the earlier 20 spend credit",
    "grant 50, check 120, plan 500, use 30",
    [20],
    0,
    400,
  ],
  [
    "uses 100, upgrades to 130, uses 30 and reserves 20, which spends no credit",
    "grant 50, use 100, plan 130, use 30, hold 20",
    [0],
    0,
    30,
  ],
  [
    "uses 120, has its usage reset, upgrades to 500 and uses 30, so only the earlier 20 spend credit",
    "grant 50, use 120, reset, plan 500, use 30",
    [20],
    0,
    500,
  ],
  [
    "uses 120, has its usage reset, uses 100, upgrades to 500 and uses 30, so only the first 20 spend credit",
    "grant 50, use 120, reset, use 100, plan 500, use 30",
    [20],
    0,
    400,
  ],
  [
    "uses 120, upgrades to 500, uses 30 and has its usage reset, so only the earlier 20 spend credit",
    "grant 50, use 120, plan 500, use 30, reset, use 5",
    [20],
    0,
    525,
  ],
  [
    "uses 100, starts a new period with a quota of 500, uses 80 and has its usage reset, which spends no credit",
    "grant 50, use 100, subscribe 500, use 80, reset",
    [0],
    0,
    550,
  ],
  [
    "uses 100, upgrades to 500 and uses 30 before its credit grant is voided, which leaves the grant unspent",
    "grant 50, use 100, plan 500, use 30, void 0",
    [0],
    0,
    370,
  ],
  [
    "uses 100, upgrades to 500 and uses 30 before its credit grant expires, which leaves the grant unspent",
    "grant 50 200s, use 100, plan 500, use 30",
    [0],
    0,
    370,
  ],
];
