/** The late webhooks of src/state-machine/features/billing/RARE-CASES.md. Change that page together with these numbers. */

import { describe, expect, it, type TestContext } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const at = (time: string): string => `2030-${time}:00.000Z`;

async function start({ onTestFinished }: TestContext) {
  const api = new UsageBench();
  onTestFinished(() => api.service.telemetry.close());
  await api.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 1_000 } } });
  const rows = () => api.usage("&since=2029-01-01T00:00:00Z");
  return {
    api,
    rows,
    overage: async () => (await rows()).reduce((sum, row) => sum + Number(row["overage"]), 0),
    check: () => api.limit({ policy: "tokens", subject: "acme", cost: 0 }),
    grant: (id: string, amount: number, expires?: string) =>
      api.put(`tokens/subjects/acme/grants/${id}`, { amount, expires }),
    async use(by: number, time: string, dated = time) {
      await api.passTo(at(time));
      await api.record(time, by, { at: at(dated) });
    },
    async webhook(paidAt: string, time: string) {
      await api.passTo(at(time));
      const asOf = at(paidAt);
      await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: asOf, asOf, newPeriod: true });
    },
  };
}

it("a late payment webhook moves the usage since the payment into the paid period's included quota", async (context) => {
  const { api, use, grant, webhook, check, rows } = await start(context);
  await use(100, "01-12T00:00");
  await grant("welcome", 50);
  expect(await check()).toMatchObject({ used: 100, remaining: 50 });
  await use(80, "01-28T10:02");
  expect(await check()).toMatchObject({ used: 180, remaining: 0 });
  expect(await rows()).toMatchObject([{ granted: 50, overage: 30 }]);
  await webhook("01-28T10:00", "01-28T10:05");
  expect(await check()).toMatchObject({ used: 80, remaining: 970 });
  await use(200, "01-28T11:00");
  expect(await check()).toMatchObject({ used: 280, remaining: 770 });
  await api.passTo(at("01-31T10:04"));
  expect(await rows()).toMatchObject([{ closed: false }, { closed: false }]);
  await api.passTo(at("01-31T10:06"));
  expect(await rows()).toMatchObject([
    { used: 180, included: 180, granted: 0, overage: 0, closed: true },
    { used: 200, carried: 80, closed: false },
  ]);
  expect(await check()).toMatchObject({ used: 280, remaining: 770 });
});

describe.for(["prompt", "late"] as const)(
  "the bill of a customer whose subscription is reported by a %s payment webhook",
  (delivery) => {
    async function pay(context: TestContext, paidAt = "01-28T10:00") {
      const customer = await start(context);
      if (delivery === "prompt") await customer.webhook(paidAt, paidAt);
      return { ...customer, deliver: (time: string) => customer.webhook(paidAt, time) };
    }

    it("if usage is reset twice after the payment, the new plan's quota covers it all with a prompt webhook, but 200 stay overage with a late one", async (context) => {
      const { api, use, deliver, overage } = await pay(context);
      for (const time of ["01-28T10:01", "01-28T10:02"]) {
        await use(300, time);
        await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      }
      await deliver("01-28T10:05");
      expect(await overage()).toBe({ prompt: 0, late: 200 }[delivery]);
    });

    it("credit bought on February 1 pays the overage of January 31 with a prompt webhook, but not with a late one, because January had ended", async (context) => {
      const { api, use, grant, deliver, overage } = await pay(context, "01-31T23:00");
      await use(1_200, "01-31T23:30");
      await api.passTo(at("02-01T00:30"));
      await grant("order", 500);
      await deliver("02-01T01:00");
      expect(await overage()).toBe({ prompt: 0, late: 200 }[delivery]);
    });

    it("a refund a week later cancels the overage with a prompt webhook, but not with a late one, whose earlier period has closed", async (context) => {
      const { use, deliver, overage } = await pay(context);
      await use(1_200, "01-28T10:02");
      await deliver("01-28T10:05");
      await use(-200, "02-05T00:00");
      expect(await overage()).toBe({ prompt: 0, late: 200 }[delivery]);
    });

    it("a refund goes to the credit grant that was spent last: a live one with a prompt webhook, and mostly an expired one with a late webhook", async (context) => {
      const { api, use, grant, deliver, check } = await pay(context);
      await grant("promotion", 50, at("01-28T11:00"));
      await grant("order", 50);
      await api.passTo(at("01-28T10:02"));
      await api.reserve("call", 1, { hold: "2h" });
      await deliver("01-28T10:05");
      await use(1_050, "01-28T10:30");
      await api.record("call", 50);
      await use(-50, "01-28T12:00");
      // After the late webhook, the old allowance has paid for the reserved 1.
      expect(await check()).toMatchObject({ remaining: { prompt: 50, late: 1 }[delivery] });
    });
  },
);
