import { beforeEach, describe, expect, it } from "vitest";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const ACME = "/v1/subjects/acme";
const PLANS = { trial: 500, small: 100, pro: 1_000 };

/** Such as "01-10T10:00", in 2030. */
const at = (time: string): string => `2030-${time}:00.000Z`;

let api: UsageBench;
let events = 0;
const assign = (body: object): Promise<Fields> => api.ok("PATCH", ACME, body);
const use = (by: number, time: string): Promise<Fields> => api.record(`e${++events}`, by, { at: at(time) });
const check = (cost: number, others: object = {}): Promise<Fields> =>
  api.limit({ policy: "tokens", subject: "acme", cost, ...others });
const rows = (): Promise<Fields[]> => api.usage("&since=2029-01-01T00:00:00Z");
const overages = async (): Promise<unknown[]> => (await rows()).map((row) => row["overage"]);

function webhook(plan: string | null, anchor: string, asOf: string, next: object | null = null) {
  return assign({ plan, anchor: at(anchor), newPeriod: true, next, asOf: at(asOf) });
}

function trialUntil(end: string) {
  return { plan: "small", from: at(end), anchor: at(end), newPeriod: true };
}

beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 5, per: "month", lateEvents: "3d" });
  for (const [name, max] of Object.entries(PLANS))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  return () => api.service.telemetry.close();
});

describe("usage that is reported after a plan's cancellation", () => {
  beforeEach(async () => {
    await assign({ plan: "pro" });
    await api.passTo(at("01-11T16:00"));
    await api.reserve("call", 100, { hold: "2h" });
    await api.passTo(at("01-11T17:00"));
    await assign({ plan: null });
    await api.passTo(at("01-11T17:30"));
  });

  it("is billed against the plan's allowance if it is dated before the cancellation", async () => {
    await api.put("tokens/subjects/acme/grants/order", { amount: 3 });
    await use(200, "01-11T16:00");
    await api.record("call", 150);
    expect(await rows()).toMatchObject([{ granted: 0, overage: 0 }]);
    await use(7, "01-11T17:00");
    expect(await rows()).toMatchObject([{ granted: 3, overage: 4 }]);
  });

  it("may confirm a reservation from before the cancellation with any amount up to the cancelled plan's allowance", async () => {
    expect(await check(1_001, { event: "call" })).toMatchObject({ allowed: false });
    expect(await check(1_000, { event: "call" })).toMatchObject({ allowed: true });
    expect(await check(1)).toMatchObject({ allowed: false });
    expect(await overages()).toEqual([0]);
  });
});

describe("a subscription webhook that arrives after the subscription began", () => {
  it("bills no overage for usage since the payment, whether it is recorded before or after the webhook", async () => {
    await api.passTo(at("01-11T10:03"));
    await use(8, "01-11T09:00");
    await use(60, "01-11T10:01");
    await api.passTo(at("01-11T10:05"));
    await webhook("pro", "01-11T10:00", "01-11T10:00");
    await use(900, "01-11T10:02");
    expect(await rows()).toMatchObject([
      { end: at("01-11T10:00"), used: 68, overage: 3 },
      { start: at("01-11T10:00"), used: 900, overage: 0, plans: [{ plan: "pro", from: at("01-11T10:00") }] },
    ]);
  });

  it("leaves as overage only the usage from before the subscription's start, for a customer with an event every minute", async () => {
    const first = Date.parse(at("01-11T09:00"));
    for (let minute = 0; minute < 65; minute++) {
      api.service.time = first + minute * 60_000;
      await api.record(`m${minute}`, 2);
    }
    await webhook("pro", "01-11T09:37", "01-11T09:37");
    expect(await overages()).toEqual([2 * 37 - 5]);
  });

  it("starts a new period, and an event that was counted before the webhook is still a duplicate when it is resent", async () => {
    await api.passTo(at("01-11T10:03"));
    await api.record("early", 4, { at: at("01-11T10:01") });
    await webhook("pro", "01-11T10:00", "01-11T10:00");
    expect(await api.record("early", 4, { at: at("01-11T10:01") })).toMatchObject({ status: "duplicate" });
  });

  it("leaves the invoice of a closed month unchanged, and leaves the current month open although the subscription ends it early", async () => {
    await use(50, "01-10T12:00");
    await api.passTo(at("02-10T00:00"));
    await use(50, "02-02T00:00");
    const [january] = await rows();
    await webhook("pro", "02-03T00:00", "02-03T00:00");
    expect((await rows())[1]).toMatchObject({ end: at("02-03T00:00"), closed: false });
    await assign({ plan: "pro", asOf: at("01-01T00:00") });
    expect(await rows()).toEqual([january, expect.objectContaining({ overage: 0 })]);
    expect(january).toMatchObject({ closed: true, overage: 45 });
  });

  it("can be backdated to before its plan was created, so that imported old usage is billed under that plan", async () => {
    await api.put("words", { max: 100, per: "month" });
    await api.ok("PUT", "/v1/plans/writer", { limits: { words: { max: 1_000 } } });
    await assign({ plan: "writer", asOf: "2029-10-01T00:00:00Z" });
    await api.record("old", 600, { policy: "words", at: "2029-11-15T00:00:00Z" });
    const { usage } = await api.get("/v1/usage?policy=words&at=2029-11-15T00:00:00Z");
    expect(usage).toMatchObject([{ used: 600, limit: 1_000, overage: 0 }]);
  });
});

describe("subscription webhooks in any order", () => {
  const steps = {
    subscribe: () => webhook("small", "01-11T00:00", "01-11T00:00"),
    upgrade: () => webhook("pro", "01-11T00:00", "01-12T00:00"),
    cancel: () => webhook(null, "01-11T00:00", "01-13T00:00"),
  };

  it.for([
    "subscribe upgrade cancel",
    "subscribe cancel upgrade",
    "upgrade subscribe cancel subscribe",
    "upgrade cancel subscribe",
    "cancel subscribe upgrade",
    "cancel upgrade subscribe upgrade cancel",
  ])("leave the same invoice if they arrive as: %s", async (order) => {
    await api.passTo(at("01-14T00:00"));
    for (const name of order.split(" ")) await steps[name as keyof typeof steps]();
    await use(800, "01-12T12:00");
    await use(3, "01-13T12:00");
    const plans = [
      ["small", "11"],
      ["pro", "12"],
      [null, "13"],
    ].map(([plan, day]) => ({ plan, from: at(`01-${day}T00:00`) }));
    expect(await rows()).toMatchObject([{ start: at("01-11T00:00"), limit: 5, overage: 3, plans }]);
    expect(await api.get(ACME)).not.toHaveProperty("plan");
  });

  it.for(["0 1 2", "0 2 1", "1 0 2", "1 2 0", "2 0 1", "2 1 0"])(
    "keep the billing day on the 31st although two of them name February 28 as the period's start, in the arrival order %s",
    async (order) => {
      await api.passTo(at("01-31T10:00"));
      await webhook("small", "01-31T10:00", "01-31T10:00");
      await api.passTo(at("03-02T00:00"));
      const requests = [
        () => webhook("pro", "01-31T10:00", "02-27T00:00"),
        () => webhook("pro", "02-28T10:00", "02-28T10:00"),
        () => webhook("trial", "02-28T10:00", "03-01T00:00"),
      ];
      for (const position of order.split(" ")) await requests[Number(position)]?.();
      expect(await check(1)).toMatchObject({ limit: 500, resetAt: at("03-31T10:00") });
    },
  );

  it("still apply a backdated upgrade that arrives after a later change of the subject's time zone", async () => {
    await api.passTo(at("01-11T00:01"));
    await steps.subscribe();
    await api.passTo(at("01-14T00:00"));
    await assign({ zone: "Europe/Berlin" });
    expect(await steps.upgrade()).toMatchObject({ plan: "pro", zone: "Europe/Berlin" });
  });

  it("keep the newer plan and warn if an older webhook arrives last, and let the later arrival win if two have the same timestamp", async () => {
    await api.passTo(at("01-14T00:00"));
    await steps.upgrade();
    expect(await steps.subscribe()).toMatchObject({
      plan: "pro",
      changed: false,
      warnings: [{ code: "OUTDATED_CHANGE" }],
    });
    expect(await webhook("small", "01-11T00:00", "01-12T00:00")).toMatchObject({
      plan: "small",
      changed: true,
    });
    expect(await webhook("pro", "01-11T00:00", "12-01T00:00")).toMatchObject({ plan: "pro" });
    expect(await webhook("trial", "01-11T00:00", "01-14T00:00")).toMatchObject({ plan: "trial" });
  });
});

describe("a subscriber's quota for a billing period", () => {
  const renewals = {
    "with asOf": (anchor: string) => webhook("small", anchor, anchor),
    "without asOf": (anchor: string) => assign({ plan: "small", anchor: at(anchor), newPeriod: true }),
    "in an override": (anchor: string) =>
      api.patch("tokens/subjects/acme", { max: 100, anchor: at(anchor), newPeriod: true }),
  };

  it.for(Object.entries(renewals))(
    "stays used up if a renewal resends the running period's start as the billing anchor, and is sent %s (asOf backdates a change)",
    async ([, renew]) => {
      await api.passTo(at("01-31T09:00"));
      await renew("01-31T09:00");
      await api.passTo(at("02-28T09:01"));
      expect(await check(100)).toMatchObject({ allowed: true });
      await api.passTo(at("02-28T09:02"));
      await renew("02-28T09:00");
      await api.passTo(at("02-28T09:03"));
      expect(await check(1)).toMatchObject({ allowed: false, resetAt: at("03-31T09:00") });
      await api.passTo(at("04-01T00:00"));
      expect(await check(1)).toMatchObject({ allowed: true, resetAt: at("04-30T09:00") });
    },
  );

  it.for(Object.entries(renewals))(
    "stays used up if daylight saving time puts a renewal an hour after the local period's start, and the renewal is sent %s (asOf backdates a change)",
    async ([, renew]) => {
      await api.put("tokens", { max: 5, per: "month", lateEvents: "3d", zone: "Europe/Berlin" });
      await renew("01-10T12:00");
      await api.passTo(at("04-10T11:30"));
      expect(await check(100)).toMatchObject({ allowed: true });
      await api.passTo(at("04-10T12:01"));
      await renew("04-10T12:00");
      await api.passTo(at("04-10T12:02"));
      expect(await check(1)).toMatchObject({ allowed: false, resetAt: at("05-10T11:00") });
    },
  );

  it.for(["with asOf", "without asOf"] as const)(
    "is not refilled by a monthly renewal if the quota is yearly, and the renewal is sent %s (asOf backdates a change)",
    async (form) => {
      await api.put("audits", { max: 0, per: "year" });
      await api.ok("PUT", "/v1/plans/small", { limits: { tokens: { max: 100 }, audits: { max: 2 } } });
      await renewals[form]("01-10T12:00");
      expect(await check(2, { policy: "audits" })).toMatchObject({ allowed: true });
      await api.passTo(at("02-10T12:01"));
      await renewals[form]("02-10T12:00");
      await api.passTo(at("02-15T00:00"));
      expect(await check(1, { policy: "audits" })).toMatchObject({
        allowed: false,
        resetAt: "2031-01-10T12:00:00.000Z",
      });
      await renewals[form]("02-15T00:00");
      await api.passTo(at("02-15T00:01"));
      expect(await check(2, { policy: "audits" })).toMatchObject({ allowed: true });
    },
  );

  it.for(["11-10T12:05", "11-10T13:05"])(
    "is granted once, not twice, if the end of daylight saving time puts an upgrade an hour before the local period's start (it arrives at %s)",
    async (time) => {
      await api.put("tokens", { max: 5, per: "month", zone: "Europe/Berlin" });
      await api.passTo(at("09-10T12:00"));
      await webhook("small", "09-10T12:00", "09-10T12:00");
      await api.passTo(at(time));
      await use(600, "11-05T00:00");
      await webhook("pro", "11-10T12:00", "11-10T12:00");
      expect(await check(1_000)).toMatchObject({ allowed: true });
      await api.passTo(at("11-10T14:00"));
      expect(await check(1)).toMatchObject({ allowed: false });
      expect(await overages()).toEqual([500, 0]);
    },
  );

  it("starts a new year, if it is yearly, when the plan changes on the subscriber's monthly billing day", async () => {
    await api.put("audits", { max: 0, per: "year" });
    for (const name of ["small", "pro"])
      await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max: 100 }, audits: { max: 2 } } });
    await webhook("small", "01-10T12:00", "01-10T12:00");
    await api.passTo(at("12-10T12:01"));
    await webhook("pro", "12-10T12:00", "12-10T12:00");
    expect(await check(1, { policy: "audits" })).toMatchObject({ resetAt: "2031-12-10T12:00:00.000Z" });
  });

  it("is reduced by the usage since the latest billing day if the first webhook has a billing anchor that is months old", async () => {
    await api.passTo(at("04-14T00:00"));
    await use(8, "04-02T00:00");
    await use(30, "04-12T00:00");
    await webhook("pro", "01-10T12:00", "04-11T00:00");
    expect(await check(970)).toMatchObject({ allowed: true, remaining: 0, resetAt: at("05-10T12:00") });
    await api.passTo(at("05-02T00:00"));
    expect(await check(1)).toMatchObject({ allowed: false });
    expect(await overages()).toEqual([3, 0]);
  });

  it("is shared by two calendar months' usage if a late first webhook moves the period's start back into the earlier month", async () => {
    await api.passTo(at("05-05T00:00"));
    await use(300, "05-02T00:00");
    await webhook("pro", "01-10T12:00", "04-01T00:00");
    await use(500, "04-20T00:00");
    expect(await check(0)).toMatchObject({ used: 800, remaining: 200 });
    await check(150);
    await use(80, "04-21T00:00");
    expect(await rows()).toMatchObject([
      { end: at("05-01T00:00"), used: 580, carried: 450, overage: 30 },
      { end: at("05-10T12:00"), used: 450, carried: 550, overage: 0 },
    ]);
  });

  it("is raised by an upgrade even for late events that are dated before the upgrade in the same period, so they add no overage", async () => {
    await api.passTo(at("05-05T00:00"));
    await use(3, "05-02T00:00");
    await webhook("small", "01-10T12:00", "04-01T00:00");
    await webhook("pro", "01-10T12:00", "05-05T00:00");
    await check(600);
    await use(400, "04-20T00:00");
    expect(await overages()).toEqual([3, 0]);
  });

  describe("with usage between a payment and its late webhook", () => {
    beforeEach(async () => {
      await api.storeShortExpiry(4);
      await api.patch("tokens", { notifyAt: [100] });
      await api.passTo(at("01-11T10:03"));
      await use(60, "01-11T10:01");
      await webhook("pro", "01-11T10:00", "01-11T10:00");
    });

    it("stays reduced by that usage even after the counter that recorded it has expired", async () => {
      await api.put("tokens/subjects/acme/grants/order", { amount: 1 });
      expect(await check(900)).toMatchObject({ used: 960, remaining: 41 });
      await api.passTo(at("02-06T00:00"));
      expect(await rows()).toMatchObject([{ used: 900, carried: 60 }]);
      expect(await check(42)).toMatchObject({ allowed: false, remaining: 41 });
    });

    it("triggers the 100% usage alert when the usage before and after the webhook together exhausts it", async () => {
      await check(940);
      const { notices } = await api.get("/v1/notices");
      expect(notices).toMatchObject([{ limit: 5 }, { percent: 100, used: 1_000, limit: 1_000 }]);
    });

    it("is fully available again after a usage reset", async () => {
      await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      expect(await check(1_000)).toMatchObject({ allowed: true, remaining: 0 });
    });
  });

  describe("when a trial's extension arrives after calls were made past the trial's old end", () => {
    const extend = () => webhook("trial", "01-10T12:00", "01-24T09:00", trialUntil("01-31T10:00"));
    beforeEach(async () => {
      await webhook("trial", "01-10T12:00", "01-10T12:00", trialUntil("01-24T10:00"));
      await check(400);
      await api.passTo(at("01-24T10:30"));
    });

    it("is the rest of the trial's quota until the new end, and then the paid plan's full quota", async () => {
      await check(1);
      await extend();
      expect(await check(0)).toMatchObject({ used: 401, remaining: 99, resetAt: at("01-31T10:00") });
      await api.passTo(at("01-31T10:00"));
      expect(await check(0)).toMatchObject({ used: 0, remaining: 100 });
    });

    it("is included once across the two closed invoices, and the excess is billed as overage", async () => {
      await use(300, "01-24T10:10");
      await extend();
      await api.passTo(at("02-20T00:00"));
      expect(await rows()).toMatchObject([
        { closed: true, included: 400, overage: 0 },
        { closed: true, included: 100, overage: 200 },
      ]);
    });

    it("is freed by a refund of usage from before the old end, which reduces the later overage", async () => {
      await use(300, "01-24T10:10");
      await extend();
      await use(-150, "01-20T00:00");
      await api.passTo(at("02-20T00:00"));
      expect(await overages()).toEqual([0, 50]);
    });

    it("is the paid plan's fresh quota, starting at the old end, if a later webhook restores that end", async () => {
      await check(1);
      await extend();
      await webhook("small", "01-24T10:00", "01-24T10:20");
      expect(await check(0)).toMatchObject({ used: 1, remaining: 99, resetAt: at("02-24T10:00") });
    });
  });

  it("is not refilled if a trial's extension arrives after the old end, and the period continues until the new end", async () => {
    await webhook("trial", "01-10T12:00", "01-10T12:00", trialUntil("01-24T10:00"));
    await check(400);
    await api.passTo(at("01-24T10:30"));
    await webhook("trial", "01-10T12:00", "01-24T09:00", trialUntil("01-31T10:00"));
    expect(await check(0)).toMatchObject({ remaining: 100, resetAt: at("01-31T10:00") });
    await api.passTo(at("01-31T10:00"));
    await api.passTo(at("02-03T10:01"));
    expect(await rows()).toMatchObject([{ end: at("01-31T10:00"), used: 400, closed: true }]);
  });

  it("stays used up if a trial's scheduled conversion to a paid plan is followed by a webhook for the same conversion", async () => {
    await webhook("trial", "01-10T12:00", "01-10T12:00", trialUntil("01-24T12:00"));
    expect(await check(400)).toMatchObject({ allowed: true, resetAt: at("01-24T12:00") });
    api.goTo(at("01-24T12:00"));
    expect(await check(100)).toMatchObject({ allowed: true, resetAt: at("02-24T12:00") });
    await api.passTo(at("01-24T12:05"));
    await webhook("small", "01-24T12:00", "01-24T12:00");
    expect(await check(1)).toMatchObject({ allowed: false });
    await api.passTo(at("01-27T12:01"));
    expect(await rows()).toMatchObject([{ limit: 500, overage: 0, closed: true }, { used: 100 }]);
  });

  it.for([0, 1])(
    "lasts the whole month, and is not refilled at the trial's end, if that scheduled end is cancelled after %i calls",
    async (calls) => {
      await webhook("trial", "01-10T12:00", "01-10T12:00", trialUntil("01-24T12:00"));
      await check(1, { dryRun: calls === 0 });
      await api.passTo(at("01-20T00:00"));
      await webhook("trial", "01-10T12:00", "01-20T00:00");
      expect(await check(500 - calls)).toMatchObject({ allowed: true, resetAt: at("02-10T12:00") });
      await api.passTo(at("01-25T00:00"));
      expect(await check(1)).toMatchObject({ allowed: false });
    },
  );

  it("resets on the subscriber's billing day if it was added to the plan later, even after the subscriber has left that plan", async () => {
    await api.put("images", { max: 50, per: "month" });
    await assign({ plan: "pro", anchor: at("01-09T00:00") });
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 1_000 }, images: { max: 50 } } });
    expect(await check(50, { policy: "images" })).toMatchObject({
      allowed: true,
      resetAt: at("02-09T00:00"),
    });
    await api.passTo(at("02-02T00:00"));
    expect(await check(1, { policy: "images" })).toMatchObject({ allowed: false });
    await assign({ plan: "small" });
    await api.passTo(at("02-10T00:00"));
    expect(await check(1, { policy: "images" })).toMatchObject({ resetAt: at("03-09T00:00") });
  });

  it("resets on the existing billing day if the subscriber moves to a plan that adds this quota", async () => {
    await api.put("images", { max: 0, per: "month" });
    await api.ok("PUT", "/v1/plans/large", { limits: { images: { max: 50 } } });
    await assign({ plan: "pro", anchor: at("01-09T00:00") });
    await assign({ plan: "large" });
    expect(await check(1, { policy: "images" })).toMatchObject({ resetAt: at("02-09T00:00") });
  });
});

it("refuses a scheduled plan change with newPeriod but no anchor", async () => {
  const next = { plan: "pro", from: at("02-01T00:00"), newPeriod: true };
  expect(await api.refusal("PATCH", ACME, { next })).toBe("INVALID_BODY");
});
