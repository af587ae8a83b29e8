/** A late webhook must leave the same totals as a prompt one. The policy allows 5 a month, and the time starts on 10 January. */

import { describe, expect, it } from "vitest";
import { UsageBench } from "./usage-kit.ts";

const at = (time: string): string => `2030-${time}:00.000Z`;
const PLANS = { small: { max: 100 }, trial: { max: 500, maxOverage: 50 }, pro: { max: 1_000 } };

async function start(onTestFinished: (close: () => void) => void) {
  const api = new UsageBench();
  onTestFinished(() => api.service.telemetry.close());
  await api.put("tokens", { max: 5, per: "month", lateEvents: "3d" });
  for (const [name, tokens] of Object.entries(PLANS))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens } });
  let events = 0;
  return {
    api,
    pass: (time: string) => api.passTo(at(time)),
    use: (by: number, time: string) => api.record(`e${++events}`, by, { at: at(time) }),
    check: (cost: number, others = {}) => api.limit({ policy: "tokens", subject: "acme", cost, ...others }),
    webhook: (plan: string, anchor: string, asOf: string, trialEnd?: string) =>
      api.ok("PATCH", "/v1/subjects/acme", {
        plan,
        anchor: at(anchor),
        asOf: at(asOf),
        newPeriod: true,
        next: trialEnd && { plan: "small", from: at(trialEnd), anchor: at(trialEnd), newPeriod: true },
      }),
    /** Sums all invoices, which must not change when they close. */
    async billed() {
      const sum = async () => {
        const rows = await api.usage("&since=2029-01-01T00:00:00Z");
        const total = (name: string) => rows.reduce((all, row) => all + Number(row[name]), 0);
        return { granted: total("granted"), overage: total("overage") };
      };
      const open = await sum();
      await api.passTo(at("08-01T00:00"));
      expect(await sum()).toEqual(open);
      return open;
    },
  };
}

describe.for(["prompt", "late"])("a %s webhook", (delivery) => {
  /** The customer pays at 10:00, and calls at 10:01. */
  async function pay(finished: Parameters<typeof start>[0], plan: string, cost: number, isReserved = false) {
    const customer = await start(finished);
    const { api, pass, use, webhook } = customer;
    await pass("01-28T10:00");
    if (delivery === "prompt") await webhook(plan, "01-28T10:00", "01-28T10:00");
    await pass("01-28T10:01");
    await (isReserved ? api.reserve("call", cost, { hold: "2h" }) : use(cost, "01-28T10:01"));
    await pass("01-28T10:03");
    await webhook(plan, "01-28T10:00", "01-28T10:00");
    return customer;
  }

  /** A subscriber of the 10th calls on 2 May. */
  async function migrate(finished: Parameters<typeof start>[0], plan: string) {
    const customer = await start(finished);
    const { pass, use, webhook } = customer;
    await pass("04-01T00:00");
    if (delivery === "prompt") await webhook(plan, "01-10T12:00", "04-01T00:00");
    await pass("05-02T00:00");
    await use(3, "05-02T00:00");
    await webhook(plan, "01-10T12:00", "04-01T00:00");
    return customer;
  }

  it("lets a refund undo the overage since the payment", async ({ onTestFinished }) => {
    const { use, check, billed } = await pay(onTestFinished, "small", 300);
    await use(-300, "01-28T10:01");
    expect(await check(0)).toMatchObject({ used: 0, remaining: 100 });
    expect(await billed()).toEqual({ granted: 0, overage: 0 });
  });

  it("lets an upgrade cover the overage since the payment", async ({ onTestFinished }) => {
    const { pass, webhook, check, billed } = await pay(onTestFinished, "small", 300);
    await pass("01-28T12:00");
    await webhook("pro", "01-28T10:00", "01-28T12:00");
    expect(await check(0)).toMatchObject({ used: 300, remaining: 700 });
    expect(await billed()).toEqual({ granted: 0, overage: 0 });
  });

  it("lets no later subscription cover the overage since the payment", async ({ onTestFinished }) => {
    const { pass, webhook, billed } = await pay(onTestFinished, "small", 300);
    await pass("01-28T12:00");
    await webhook("pro", "01-28T12:00", "01-28T12:00");
    expect(await billed()).toEqual({ granted: 0, overage: 200 });
  });

  it("lets a top-up pay the overage since the payment", async ({ onTestFinished }) => {
    const { api, check, billed } = await pay(onTestFinished, "small", 300);
    await api.put("tokens/subjects/acme/grants/order", { amount: 500 });
    expect(await check(0)).toMatchObject({ remaining: 300 });
    expect(await billed()).toEqual({ granted: 200, overage: 0 });
  });

  it("checks a settlement against the paid period's usage", async ({ onTestFinished }) => {
    const { api, check, billed } = await pay(onTestFinished, "pro", 1, true);
    await check(999);
    expect(await check(900, { event: "call" })).toMatchObject({ allowed: false });
    await api.record("call", 900);
    // The earlier period still has its unused allowance of 5, of which the hold had 1.
    expect(await billed()).toEqual({ granted: 0, overage: delivery === "late" ? 895 : 899 });
  });

  it("remembers the usage since the payment while the customer is idle", async ({ onTestFinished }) => {
    const { api, pass, check } = await pay(onTestFinished, "pro", 1, true);
    await api.patch("tokens", { expires: "4d" });
    await api.record("call", 900);
    await pass("02-06T00:00");
    expect(await check(0)).toMatchObject({ remaining: 100 });
  });

  it("lets an upgrade cover the overage of a late event", async ({ onTestFinished }) => {
    const { pass, use, webhook, billed } = await migrate(onTestFinished, "small");
    await use(400, "04-30T00:00");
    await pass("05-03T00:00");
    await webhook("pro", "01-10T12:00", "05-03T00:00");
    expect(await billed()).toEqual({ granted: 0, overage: 0 });
  });

  it("leaves overage due after a reset", async ({ onTestFinished }) => {
    const { api, use, check, webhook, billed } = await migrate(onTestFinished, "pro");
    await check(997);
    await use(400, "04-20T00:00");
    await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
    await webhook("pro", "01-10T12:00", "05-02T00:00");
    expect(await check(0)).toMatchObject({ remaining: 1_000 });
    expect(await billed()).toEqual({ granted: 0, overage: 400 });
  });

  it("allows maxOverage once in an extended trial", async ({ onTestFinished }) => {
    const { pass, check, webhook } = await start(onTestFinished);
    const extend = () => webhook("trial", "01-10T12:00", "01-24T09:00", "01-31T10:00");
    await webhook("trial", "01-10T12:00", "01-10T12:00", "01-24T10:00");
    await check(540);
    await pass("01-24T09:00");
    if (delivery === "prompt") await extend();
    await pass("01-24T10:30");
    await check(0, { event: "first" });
    await extend();
    expect(await check(11)).toMatchObject({ allowed: false, remaining: 10 });
  });
});
