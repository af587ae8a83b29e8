/** Ordinary steps of a subscription that 0.5.0 billed wrongly. The policy allows 100 a month, and the time starts on 10 January. */

import { expect, it } from "vitest";
import { syncClock } from "../../client/memory-cluster.ts";
import { CreditBench } from "../kits/credit-kit.ts";

const at = (time: string): string => `2030-${time}:00Z`;

async function start() {
  const bench = await CreditBench.start();
  syncClock(bench);
  const putPlan = (name: string, limits: object) => bench.ok("PUT", `/v1/plans/${name}`, { limits });
  for (const [name, max] of Object.entries({ small: 100, trial: 500, pro: 1_000 }))
    await putPlan(name, { tokens: { max } });
  const subscribe = (asOf: string, plan: string | null, anchor: string, next?: object) =>
    bench.ok("PATCH", "/v1/subjects/acme", {
      asOf: at(asOf),
      plan,
      anchor: at(anchor),
      newPeriod: true,
      next,
    });
  const overage = async () => (await bench.usage(`&since=${at("01-01T00:00")}`)).map((row) => row["overage"]);
  const passing = (policy = "tokens") =>
    bench.admitted({ policy, subject: "acme", cost: 10 }, 12).then((calls) => calls * 10);
  return { bench, putPlan, subscribe, overage, passing };
}

it.for(["event", "settlement"])(
  "bills a late usage %s under the plan that applied when the usage occurred, without overage, although that plan has been cancelled since",
  async (kind) => {
    const { bench, subscribe, overage } = await start();
    await subscribe("01-10T12:00", "pro", "01-10T12:00");
    await bench.record("earlier", 300);
    await bench.passTo(at("01-10T16:00"));
    if (kind === "settlement") await bench.reserve("late", 200, { hold: "2h" });
    await bench.passTo(at("01-10T17:00"));
    await subscribe("01-10T17:00", null, "01-10T12:00");
    await bench.passTo(at("01-10T17:01"));
    await bench.record("late", 200, { at: at("01-10T16:00") });
    expect(await overage()).toEqual([0]);
  },
);

it("bills usage between a payment and its webhook under the paid plan, without overage", async () => {
  const { bench, subscribe, overage } = await start();
  await bench.record("free", 95);
  await bench.passTo(at("01-11T10:05"));
  await subscribe("01-11T10:00", "pro", "01-11T10:00");
  await bench.record("paid", 900, { at: at("01-11T10:02") });
  expect(await overage()).toEqual([0, 0]);
});

it("gives a customer the paid plan's full quota when a trial ends, although the trial's usage exceeded that quota", async () => {
  const { bench, subscribe, passing } = await start();
  const end = at("01-24T12:00");
  await subscribe("01-10T12:00", "trial", "01-10T12:00", {
    plan: "small",
    from: end,
    anchor: end,
    newPeriod: true,
  });
  await bench.record("trial", 400);
  await bench.passTo(end);
  expect(await passing()).toBe(100);
  await bench.passTo(at("01-24T12:05"));
  await subscribe("01-24T12:00", "small", "01-24T12:00");
  expect(await passing()).toBe(0);
});

it("keeps the period's usage and raises the limit when an upgrade is sent with the subscription's unchanged billing anchor (start date)", async () => {
  const { bench, subscribe } = await start();
  await subscribe("01-10T12:00", "small", "01-10T12:00");
  await bench.record("small", 60);
  await bench.passTo(at("01-15T09:00"));
  expect(await subscribe("01-15T09:00", "pro", "01-10T12:00")).toMatchObject({ plan: "pro" });
  expect(await bench.check(0)).toMatchObject({ limit: 1_000, remaining: 940 });
});

it.for([
  ["01-10T12:00", "02-10T12:00", "03-10T12:00"],
  ["01-31T12:00", "02-28T12:00", "03-31T12:00"],
] as const)(
  "a customer who subscribed at %s gets no second quota when a renewal webhook names the running period's start",
  async ([first, renewal, end]) => {
    const { bench, subscribe, passing } = await start();
    await bench.passTo(at(first));
    await subscribe(first, "small", first);
    await bench.passTo(at(renewal));
    expect(await passing()).toBe(100);
    await bench.passTo(at(renewal.replace(":00", ":05")));
    await subscribe(renewal, "small", renewal);
    expect(await passing()).toBe(0);
    expect(await bench.get("/v1/policies/tokens/subjects/acme")).toMatchObject({
      resetAt: new Date(at(end)).toISOString(),
    });
  },
);

it("a monthly quota that is added to an existing subscriber's plan resets on the subscriber's billing day, not on the 1st", async () => {
  const { bench, putPlan, subscribe, passing } = await start();
  await bench.put("images", { max: 0, per: "month" });
  await subscribe("01-09T00:00", "pro", "01-09T00:00");
  await putPlan("pro", { tokens: { max: 1_000 }, images: { max: 50 } });
  const passed = [];
  for (const time of ["01-20T00:00", "02-02T00:00", "02-09T00:00"]) {
    await bench.passTo(at(time));
    passed.push(await passing("images"));
  }
  expect(passed).toEqual([50, 0, 50]);
});

it("bills the past usage of an imported subscriber under its backdated plan", async () => {
  const { bench } = await start();
  const since = "2029-10-05T00:00:00Z";
  await bench.ok("PATCH", "/v1/subjects/acme", { asOf: since, plan: "pro", anchor: since });
  await bench.record("november", 600, { at: "2029-11-20T00:00:00Z" });
  expect(await bench.usage(`&since=${since}`)).toMatchObject([{ limit: 1_000, included: 600, overage: 0 }]);
});

it.for(["event", "settlement"])(
  "bills late trial usage against the whole trial allowance, even if a paid usage %s preceded the webhook that ended the trial",
  async (kind) => {
    const { bench, subscribe, overage } = await start();
    await subscribe("01-10T12:00", "trial", "01-10T12:00");
    await bench.passTo(at("01-12T10:01"));
    await (kind === "event" ? bench.record("paid", 200) : bench.reserve("paid", 200));
    await bench.passTo(at("01-12T10:05"));
    await subscribe("01-12T10:00", "pro", "01-12T10:00");
    await bench.record("paid", 200, { at: at("01-12T10:01") });
    await bench.record("trial", 530, { at: at("01-12T09:00") });
    expect(await overage()).toEqual([30]);
  },
);

it("a late event still gets the allowance of a brief upgrade in its period, even after 40 later webhooks have all assigned the smaller plan", async () => {
  const { bench, subscribe } = await start();
  const plans = ["small", "pro", ...Array<string>(40).fill("small")];
  for (const [minute, plan] of plans.entries()) {
    const time = `01-11T10:${String(minute).padStart(2, "0")}`;
    await bench.passTo(at(time));
    await subscribe(time, plan, "01-11T10:00");
  }
  await bench.record("late", 700, { at: at("01-11T10:00") });
  expect(await bench.usage()).toMatchObject([
    { overage: 0, plans: plans.slice(0, 3).map((plan) => ({ plan })) },
  ]);
});

it("still bills overage from before a subscription's payment, if prepaid credit was added for the usage between the payment and its late webhook", async () => {
  const { bench, subscribe, overage } = await start();
  await bench.record("free", 180);
  await bench.passTo(at("01-12T10:01"));
  await bench.record("paid", 50);
  await bench.grant("order-7", 50);
  await subscribe("01-12T10:00", "pro", "01-12T10:00");
  expect(await overage()).toEqual([80]);
});
