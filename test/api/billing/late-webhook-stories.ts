/** A late webhook must leave the same totals as a prompt one. The policy allows 5 a month, and the time starts on 10 January. */

import { expect, onTestFinished, vi } from "vitest";
import { Delivery, WEBHOOK_SETTING } from "../../../src/node/service/index.ts";
import { LEDGER } from "../../../src/state-machine/features/books/codec.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const at = (time: string): string => `2030-${time}:00.000Z`;
const PLANS = {
  small: { max: 100 },
  capped: { max: 100, maxOverage: 50 },
  trial: { max: 500, maxOverage: 50 },
  pro: { max: 1_000 },
};

/** By title. The comparison with the releases replays the entries of these tests too. */
export const LATE_WEBHOOK_STORIES: Map<string, () => Promise<void>> = new Map();

function addStory(title: string, run: (bench: UsageBench) => Promise<void>): void {
  LATE_WEBHOOK_STORIES.set(title, async () => {
    const bench = new UsageBench();
    await run(bench).finally(() => bench.service.telemetry.close());
  });
}

async function start(api: UsageBench, policy = {}) {
  await api.put("tokens", { max: 5, per: "month", lateEvents: "3d", ...policy });
  for (const [name, tokens] of Object.entries(PLANS))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens } });
  let events = 0;
  return {
    api,
    pass: (time: string) => api.passTo(at(time)),
    use: (by: number, time: string) => api.record(`e${++events}`, by, { at: at(time) }),
    check: (cost: number, others = {}) => api.limit({ policy: "tokens", subject: "acme", cost, ...others }),
    grant: (amount: number) => api.put("tokens/subjects/acme/grants/order", { amount }),
    notices: async () =>
      ((await api.get("/v1/notices"))["notices"] as Fields[]).map(
        ({ kind, percent, limit }) => `${percent ?? kind} of ${limit}`,
      ),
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

for (const delivery of ["prompt", "late"]) {
  const story: typeof addStory = (title, run) => addStory(`${title} (${delivery} webhook)`, run);

  /** The customer pays at 10:00, and `call` runs at 10:01. */
  async function payAndCall(
    { pass, webhook }: Awaited<ReturnType<typeof start>>,
    plan: string,
    call: () => Promise<unknown>,
    anchor = "01-28T10:00",
  ) {
    await pass("01-28T10:00");
    if (delivery === "prompt") await webhook(plan, anchor, "01-28T10:00");
    await pass("01-28T10:01");
    await call();
    await pass("01-28T10:03");
    await webhook(plan, anchor, "01-28T10:00");
  }

  async function pay(bench: UsageBench, plan: string, cost: number, isReserved = false) {
    const customer = await start(bench);
    const { api, use } = customer;
    await payAndCall(customer, plan, () =>
      isReserved ? api.reserve("call", cost, { hold: "2h" }) : use(cost, "01-28T10:01"),
    );
    return customer;
  }

  /** A subscriber of the 10th calls on 2 May. */
  async function migrate(bench: UsageBench, plan: string) {
    const customer = await start(bench);
    const { pass, use, webhook } = customer;
    await pass("04-01T00:00");
    if (delivery === "prompt") await webhook(plan, "01-10T12:00", "04-01T00:00");
    await pass("05-02T00:00");
    await use(3, "05-02T00:00");
    await webhook(plan, "01-10T12:00", "04-01T00:00");
    return customer;
  }

  story("refunding all usage since the payment cancels its overage and restores the quota", async (bench) => {
    const { use, check, billed } = await pay(bench, "small", 300);
    await use(-300, "01-28T10:01");
    expect(await check(0)).toMatchObject({ used: 0, remaining: 100 });
    expect(await billed()).toEqual({ granted: 0, overage: 0 });
  });

  story(
    "an upgrade within the same billing period absorbs the overage since the payment into the larger quota",
    async (bench) => {
      const { pass, webhook, check, billed } = await pay(bench, "small", 300);
      await pass("01-28T12:00");
      await webhook("pro", "01-28T10:00", "01-28T12:00");
      expect(await check(0)).toMatchObject({ used: 300, remaining: 700 });
      expect(await billed()).toEqual({ granted: 0, overage: 0 });
    },
  );

  story(
    "a later subscription that starts a new billing period leaves the earlier overage on the bill",
    async (bench) => {
      const { pass, webhook, billed } = await pay(bench, "small", 300);
      await pass("01-28T12:00");
      await webhook("pro", "01-28T12:00", "01-28T12:00");
      expect(await billed()).toEqual({ granted: 0, overage: 200 });
    },
  );

  story("a credit grant that is added afterwards pays the overage since the payment", async (bench) => {
    const { grant, check, billed } = await pay(bench, "small", 300);
    await grant(500);
    expect(await check(0)).toMatchObject({ remaining: 300 });
    expect(await billed()).toEqual({ granted: 200, overage: 0 });
  });

  story(
    "a limit check that turns a reservation of 1 into 900 is refused once other usage has filled the plan's quota",
    async (bench) => {
      const { api, check, billed } = await pay(bench, "pro", 1, true);
      await check(999);
      expect(await check(900, { event: "call" })).toMatchObject({ allowed: false });
      await api.record("call", 900);
      expect(await billed()).toEqual({ granted: 0, overage: 899 });
    },
  );

  story(
    "still counts the usage since the payment after the customer has been idle beyond the counter's TTL",
    async (bench) => {
      const { api, pass, check } = await pay(bench, "pro", 1, true);
      await api.storeShortExpiry(4);
      await api.record("call", 900);
      await pass("02-06T00:00");
      expect(await check(0)).toMatchObject({ remaining: 100 });
    },
  );

  story(
    "two reservations that together fill the plan's quota cause no overage when their usage is recorded",
    async (bench) => {
      const { api, check, billed } = await pay(bench, "pro", 5, true);
      const rest = Number((await check(0))["remaining"]);
      expect(await api.reserve("second", rest)).toMatchObject({ allowed: true });
      await api.record("call", 5);
      await api.record("second", rest);
      expect(await billed()).toEqual({ granted: 0, overage: 0 });
    },
  );

  story(
    "with 900 of 1,000 reserved by another call, a reservation can be turned into a usage of 100, but not of 101",
    async (bench) => {
      const { api, check } = await pay(bench, "pro", 1, true);
      await api.reserve("second", 900);
      expect(await check(101, { event: "call" })).toMatchObject({ allowed: false });
      expect(await check(100, { event: "call" })).toMatchObject({ allowed: true });
    },
  );

  for (const amount of [0, 300])
    story(
      `backdated and current reservations together get no more than one quota plus ${amount} credits`,
      async (bench) => {
        const { api, grant, check, billed } = await migrate(bench, "pro");
        if (amount > 0) await grant(amount);
        const earlier = { at: at("04-30T00:00") };
        expect(await api.reserve("first", 900 + amount / 2, earlier)).toMatchObject({ allowed: true });
        const rest = 97 + amount / 2;
        expect(await check(rest + 1)).toMatchObject({ allowed: false, remaining: rest });
        expect(await api.reserve("second", rest)).toMatchObject({ allowed: true });
        expect(await api.reserve("third", 1, earlier)).toMatchObject({ allowed: false });
        await api.record("first", 900 + amount / 2, earlier);
        await api.record("second", rest);
        expect(await billed()).toEqual({ granted: amount, overage: 0 });
      },
    );

  story(
    "300 units used after the payment are deducted from the quota or the credit, but not from both",
    async (bench) => {
      const customer = await start(bench, { max: 300 });
      const { use, grant, check } = customer;
      await use(300, "01-10T12:00");
      await grant(500);
      await payAndCall(customer, "pro", () => use(300, "01-28T10:01"));
      expect(await check(0)).toMatchObject({ remaining: 1_200 });
    },
  );

  for (const anchor of ["01-28T10:00", "01-10T12:00"])
    story(
      `if usage is reset just after the payment, only what exceeded the new quota stays overage, for periods that start on ${anchor}`,
      async (bench) => {
        const customer = await start(bench);
        const { api, use, webhook, check, billed } = customer;
        await webhook("small", "01-10T12:00", "01-10T12:00");
        await use(100, "01-10T12:00");
        const callAndReset = async () => {
          await use(1_300, "01-28T10:01");
          await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
        };
        await payAndCall(customer, "pro", callAndReset, anchor);
        expect(await check(0)).toMatchObject({ remaining: 1_000 });
        expect(await billed()).toEqual({ granted: 0, overage: anchor === "01-28T10:00" ? 300 : 400 });
      },
    );

  story(
    "GET /v1/subjects splits only the usage since the last reset into credit and overage",
    async (bench) => {
      const { api, use, grant } = await pay(bench, "small", 0);
      const read = async () => {
        const [{ used, granted, overage } = {}] = (await api.get("/v1/subjects/acme"))["limits"] as Fields[];
        return [used, granted, overage];
      };
      await grant(50);
      await use(170, "01-28T10:03");
      expect(await read()).toEqual([170, 50, 20]);
      await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      expect((await api.get("/v1/subjects/acme"))["limits"]).toMatchObject([{ used: 0, earlierOverage: 20 }]);
      await use(5, "01-28T10:03");
      expect(await read()).toEqual([5, undefined, undefined]);
      await use(102, "01-28T10:03");
      expect(await read()).toEqual([107, undefined, 7]);
      await api.put("tokens/subjects/acme/grants/second", { amount: 100 });
      await use(10, "01-28T10:03");
      expect(await read()).toEqual([117, 17, undefined]);
    },
  );

  story(
    "a negative usage event that refunds a call returns the credit that paid for it, which lasts into the next period",
    async (bench) => {
      const customer = await start(bench, { max: 0 });
      const { pass, use, grant, check } = customer;
      await grant(500);
      await payAndCall(customer, "small", () => use(400, "01-28T10:01"));
      await use(-400, "01-28T10:01");
      expect(await check(0)).toMatchObject({ remaining: 600 });
      await pass("03-01T00:00");
      expect(await check(0)).toMatchObject({ remaining: 600 });
    },
  );

  story(
    "returns credit to its grant after a limit check with a negative cost refunds the usage",
    async (bench) => {
      const customer = await start(bench, { max: 0 });
      const { grant, check } = customer;
      await grant(500);
      await payAndCall(customer, "small", () => check(400, { event: "call" }));
      await check(-400);
      expect(await check(0)).toMatchObject({ used: 0, remaining: 600 });
    },
  );

  story(
    "refunding usage from after the payment does not return the credit that paid for usage before the payment",
    async (bench) => {
      const customer = await start(bench, { max: 0 });
      const { api, use, grant, billed } = customer;
      await grant(500);
      await use(400, "01-10T12:00");
      await payAndCall(customer, "pro", () => api.reserve("call", 1, { hold: "2h" }));
      await api.record("call", 400);
      await use(-400, "01-28T10:01");
      expect(await billed()).toEqual({ granted: 400, overage: 0 });
    },
  );

  story(
    "refunding usage of the earlier trial does not return the credit that was spent in the paid period",
    async (bench) => {
      const customer = await start(bench);
      const { use, webhook, grant, check } = customer;
      await webhook("trial", "01-10T12:00", "01-10T12:00");
      await use(500, "01-10T12:00");
      await grant(300);
      await payAndCall(customer, "small", () => use(300, "01-28T10:01"));
      await use(-500, "01-10T12:00");
      expect(await check(0)).toMatchObject({ remaining: 100 });
    },
  );

  story(
    "after a refund and a usage reset, the remaining amount is exactly the plan's quota",
    async (bench) => {
      const { api, check } = await pay(bench, "pro", 400);
      await check(-400);
      await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      expect(await check(0)).toMatchObject({ used: 0, remaining: 1_000 });
    },
  );

  story(
    "a reservation can be turned into as much usage as other reservations leave of the quota and credit, and no more",
    async (bench) => {
      const customer = await start(bench);
      const { api, pass, webhook, grant, check } = customer;
      await webhook("trial", "01-10T12:00", "01-10T12:00");
      await pass("01-28T09:59");
      await api.reserve("trial", 400, { hold: "2h" });
      await grant(300);
      await payAndCall(customer, "small", () => api.reserve("call", 10, { hold: "2h" }));
      await api.reserve("paid", 300);
      expect(await check(101, { event: "call" })).toMatchObject({ allowed: false });
      expect(await check(100, { event: "call" })).toMatchObject({ allowed: true });
    },
  );

  story(
    "a limit check with a negative cost refunds the usage since the payment, down to 0",
    async (bench) => {
      const { check } = await pay(bench, "pro", 400);
      expect(await check(-500)).toMatchObject({ used: 0, remaining: 1_000 });
    },
  );

  story(
    "a reservation made after a trial has ended is checked and billed against the paid quota, not the trial's unused quota",
    async (bench) => {
      const customer = await start(bench);
      const { api, webhook, check, billed } = customer;
      await webhook("trial", "01-10T12:00", "01-10T12:00");
      await payAndCall(customer, "small", () => api.reserve("call", 10, { hold: "2h" }));
      expect(await check(101, { event: "call" })).toMatchObject({ allowed: false, remaining: 90 });
      await api.record("call", 450);
      expect(await billed()).toEqual({ granted: 0, overage: 350 });
    },
  );

  story("refunding usage of the earlier trial does not reduce the paid period's overage", async (bench) => {
    const customer = await start(bench);
    const { use, webhook, billed } = customer;
    await webhook("trial", "01-10T12:00", "01-10T12:00");
    await use(520, "01-10T12:00");
    await payAndCall(customer, "small", () => use(300, "01-28T10:01"));
    await use(-500, "01-10T12:00");
    expect(await billed()).toEqual({ granted: 0, overage: 200 });
  });

  story(
    "a limit check that turns a reservation into more usage is refused once other usage has taken the allowed overage (maxOverage)",
    async (bench) => {
      const { check } = await pay(bench, "capped", 1, true);
      await check(149);
      expect(await check(2, { event: "call" })).toMatchObject({ allowed: false });
    },
  );

  story(
    "a raised per-customer limit covers the overage since the payment only up to the new limit",
    async (bench) => {
      const { api, pass, use, billed } = await pay(bench, "small", 300);
      await use(300, "01-28T10:03");
      await pass("01-28T11:00");
      await api.put("tokens/subjects/acme", { max: 400 });
      expect(await billed()).toEqual({ granted: 0, overage: 200 });
    },
  );

  story(
    "usage since the payment that passes 80% of the new quota triggers one threshold alert",
    async (bench) => {
      const customer = await start(bench, { max: 0, notifyAt: [80] });
      const { use, notices } = customer;
      await payAndCall(customer, "pro", () => use(850, "01-28T10:01"));
      await use(100, "01-28T10:03");
      expect(await notices()).toEqual(["80 of 1000"]);
    },
  );

  story(
    "recording 950 for a reservation triggers the 80% and low-credit alerts against the new quota of 1,000, and the 80% alert only once",
    async (bench) => {
      const customer = await start(bench, { notifyAt: [80, 100], notifyBelow: 100 });
      const { api, use, notices } = customer;
      await payAndCall(customer, "pro", () => api.reserve("call", 1, { hold: "2h" }));
      await api.record("call", 950);
      expect(await notices()).toEqual(["80 of 1000", "low of 1000"]);
      await use(1, "01-28T10:03");
      expect((await notices()).filter((notice) => notice.startsWith("80"))).toHaveLength(1);
    },
  );

  story(
    "an upgrade absorbs the overage of a backdated usage event in the same billing period",
    async (bench) => {
      const { pass, use, webhook, billed } = await migrate(bench, "small");
      await use(400, "04-30T00:00");
      await pass("05-03T00:00");
      await webhook("pro", "01-10T12:00", "05-03T00:00");
      expect(await billed()).toEqual({ granted: 0, overage: 0 });
    },
  );

  story(
    "the overage of a backdated usage event stays on the bill after a usage reset and a repeated webhook",
    async (bench) => {
      const { api, use, check, webhook, billed } = await migrate(bench, "pro");
      await check(997);
      await use(400, "04-20T00:00");
      await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      await webhook("pro", "01-10T12:00", "05-02T00:00");
      expect(await check(0)).toMatchObject({ remaining: 1_000 });
      expect(await billed()).toEqual({ granted: 0, overage: 400 });
    },
  );

  story(
    "extending a trial does not renew its allowed overage (maxOverage), so only the unused 10 of 50 remain",
    async (bench) => {
      const { pass, check, webhook } = await start(bench);
      const extend = () => webhook("trial", "01-10T12:00", "01-24T09:00", "01-31T10:00");
      await webhook("trial", "01-10T12:00", "01-10T12:00", "01-24T10:00");
      await check(540);
      await pass("01-24T09:00");
      if (delivery === "prompt") await extend();
      await pass("01-24T10:30");
      await check(0, { event: "first" });
      await extend();
      expect(await check(11)).toMatchObject({ allowed: false, remaining: 10 });
    },
  );

  /** The plan pays 100 of a call of 300. A direct decrement of 150 then leaves less usage than credit or overage has paid for. */
  async function callAndDecrement(bench: UsageBench, credit: number) {
    const customer = await start(bench, { max: 0 });
    await bench.storeShortExpiry(4);
    const { api, pass, use, grant } = customer;
    if (credit > 0) await grant(credit);
    let call: Fields = {};
    await payAndCall(customer, "small", async () => {
      call = await use(300, "01-28T10:01");
    });
    // Later cluster versions refuse the decrement.
    const { logVersion } = api.service;
    api.service.logVersion = 11;
    await api.increment(String(call["key"]), { by: -150 });
    api.service.logVersion = logVersion;
    await pass("01-28T10:05");
    return customer;
  }

  story(
    "if a counter with overage is decremented from 300 to 150 and the quota is then raised to 1,000, 850 remain",
    async (bench) => {
      const { api, check } = await callAndDecrement(bench, 0);
      await api.ok("PUT", "/v1/plans/small", { limits: { tokens: { max: 1_000 } } });
      expect(await check(0)).toMatchObject({ used: 150, remaining: 850 });
    },
  );

  story(
    "if a counter that spent credit is decremented from 300 to 150, a backdated upgrade returns the credit and deducts only 150",
    async (bench) => {
      const { pass, webhook, check } = await callAndDecrement(bench, 500);
      await webhook("pro", "01-28T10:00", "01-28T10:01");
      // Once the earlier counter has expired, only its stored ledger has the spilled usage.
      await pass("02-06T00:00");
      expect(await check(0)).toMatchObject({ remaining: 1_350 });
    },
  );
}

addStory(
  "stores at most 64 overage records for a period that 89 dated plan changes divide, and still bills all overage",
  async (bench) => {
    const { api, billed } = await start(bench);
    const minutes = Array.from({ length: 90 }, (_, minute) =>
      new Date(Date.parse(at("01-11T00:00")) + minute * 60_000).toISOString(),
    );
    for (const time of minutes) {
      await api.passTo(time);
      await api.record(time, 1_000, { at: time });
    }
    const encode = vi.spyOn(LEDGER, "encode");
    onTestFinished(() => encode.mockRestore());
    for (const [position, from] of minutes.slice(1).entries())
      await api.ok("PATCH", "/v1/subjects/acme", {
        plan: "capped",
        asOf: minutes[position],
        next: { plan: "small", from },
      });
    expect(Math.max(...encode.mock.calls.map(([{ overages = [] }]) => overages.length))).toBe(64);
    expect(await billed()).toEqual({ granted: 0, overage: 89_900 });
  },
);

addStory(
  "a shortened billing period that a webhook extends again is invoiced with its overage when it closes at the later date",
  async (bench) => {
    const { api, pass, use, webhook } = await start(bench);
    await pass("01-20T00:00");
    await webhook("small", "01-20T00:00", "01-20T00:00");
    await use(1, "01-20T00:00");
    await pass("02-05T00:00");
    await api.ok("PATCH", "/v1/subjects/acme", { anchor: at("01-28T00:00") });
    await pass("02-21T00:00");
    await use(400, "02-21T00:00");
    await webhook("small", "01-20T00:00", "02-21T00:00");
    await pass("03-15T00:00");
    expect(await api.usage()).toMatchObject([{ overage: 300 }]);
    await pass("03-24T00:00");
    expect(await api.usage(`&closedFrom=${at("03-22T12:00")}`)).toMatchObject([{ overage: 300 }]);
  },
);

addStory(
  "an outgoing webhook gets a period's overage even if a backdated subscription ends that period before the webhook was registered",
  async (bench) => {
    const { api, pass, use, webhook, billed } = await start(bench);
    const { service } = api;
    await pass("01-15T00:00");
    const hook = { id: "1", name: "billing", url: "", from: Date.parse(at("01-15T00:00")), secret: "" };
    await service.write({
      operation: { kind: "setting", name: WEBHOOK_SETTING + hook.name, value: JSON.stringify(hook) },
    });
    await pass("01-16T00:00");
    await use(400, "01-16T00:00");
    await webhook("small", "01-12T00:00", "01-12T00:00");
    expect(await billed()).toMatchObject({ overage: 300 });
    const overages: bigint[] = [];
    const steps = new Delivery(hook, { tickMs: 1, monotonic: () => 0, wallClock: () => 0 }).run();
    for (let step = steps.next().value; step && step.kind !== "wait";) {
      for (const { message, onEnd } of step.kind === "post" ? step.posts : []) {
        if (message.kind === "period") overages.push(message.row.overage);
        onEnd(undefined);
      }
      const result =
        step.kind === "post"
          ? undefined
          : await (step.kind === "write"
              ? service.write(step.command)
              : service.read(step.query, step.consistency));
      step = steps.next(result as never).value;
    }
    expect(overages).toEqual([300n]);
  },
);

const time = (ms: number): string => `2030-01-28T10:00:00.${ms}Z`;
const subscribe = (plan: string, ms: number, asOf = true) => ({
  plan,
  anchor: time(ms),
  newPeriod: true,
  asOf: asOf ? time(ms) : undefined,
});

for (const [name, requests] of [
  ["if the request has that time as its effective time (asOf)", [subscribe("pro", 822)]],
  ["if the request has no effective time (asOf)", [subscribe("pro", 822, false)]],
  ["if another plan was assigned earlier in that second", [subscribe("small", 100), subscribe("pro", 822)]],
  [
    "if an older request of the same second arrives afterwards",
    [subscribe("pro", 822), subscribe("small", 100)],
  ],
] as const)
  addStory(
    `a subscription at a time with milliseconds starts its plan and its billing period at the same instant, ${name}`,
    async (bench) => {
      const { api, pass, use } = await start(bench);
      await api.passTo(time(850));
      for (const request of requests) await api.ok("PATCH", "/v1/subjects/acme", request);
      await pass("01-28T10:01");
      await use(900, "01-28T10:01");
      const rows = await api.usage();
      expect(rows).toMatchObject([{ overage: 0, plans: [{ plan: "pro", from: rows[0]?.["start"] }] }]);
    },
  );
