/** Usage events that would give a wrong invoice, or none. */

import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../src/base/index.ts";
import { type Fields, START } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const ACME = { policy: "tokens", subject: "acme" };
const EVENT = { ...ACME, event: "e" };
const JANUARY = "tokens:acme:2030-01";
const NOW = { at: new Date(START) };
const FUTURE = { at: "2030-06-10T00:00:00Z" };
const CONFLICT = { status: "conflict", code: "EVENT_CONFLICT" };
const COUNTED = { status: "counted" };

async function start(): Promise<UsageBench> {
  const api = new UsageBench();
  await api.put("tokens", { max: 10_000, per: "month", lateEvents: "3d" });
  return api;
}

describe("a single event that is not billed", () => {
  it.each([
    [{ by: 6 }, 409, "EVENT_CONFLICT"],
    [{ event: "late", at: "2029-12-05T00:00:00Z" }, 422, "EVENT_TOO_LATE"],
  ])("%j gets the status %i, also in /v1/calls", async (fields, status, code) => {
    const api = await start();
    await api.record("e", 5);
    const body = { ...EVENT, ...fields };
    const response = await api.send("POST", "/v1/usage", body);
    expect([response.status, await response.json()]).toMatchObject([status, { code }]);
    const calls = [body, { ...EVENT, event: "other" }, { events: [body] }].map((one) => ({
      path: "/v1/usage",
      body: one,
    }));
    const results = (await api.ok("POST", "/v1/calls", { calls }))["results"] as Fields[];
    expect(results.toSorted((a, b) => Number(a["call"]) - Number(b["call"]))).toMatchObject([
      { status, body: { code } },
      { status: 200, body: COUNTED },
      { status: 200, body: { results: [{ code }] } },
    ]);
    expect(await api.counters()).toEqual({ [JANUARY]: 6 });
  });

  it("says in its error that the period has expired", async () => {
    const api = await start();
    await api.patch("tokens", { expires: "40d" });
    const response = await api.send("POST", "/v1/usage", { ...EVENT, at: "2029-01-05T00:00:00Z" });
    expect(await response.json()).toMatchObject({ code: "EVENT_TOO_LATE", expired: true });
  });
});

describe("a missing amount", () => {
  it.each([
    ["/v1/usage", { ...EVENT, by: null }],
    ["/v1/usage", { events: [{ ...EVENT, by: null }] }],
    ["/v1/limit", { ...ACME, cost: null }],
    ["/v1/limit", { cost: 3, limits: [{ ...ACME, cost: null }] }],
  ])("is refused by %s if it is null in %j", async (path, body) => {
    const api = await start();
    expect(await api.refusal("POST", path, body)).toBe("INVALID_BODY");
    expect(await api.counters()).toEqual({});
  });

  describe.each([
    ["/v1/usage", EVENT, { by: 1 }],
    ["/v1/usage", { event: "e", ...ACME, ...NOW }, { by: 1 }],
    ["/v1/limit", EVENT, { cost: 1 }],
    ["/v1/limit", { event: "e", limits: [ACME] }, { cost: 1 }],
  ])("in %s with %j", (path, body, one) => {
    it("does not settle a hold of 4,000, but an explicit 1 does", async () => {
      const api = await start();
      await api.reserve("e", 4_000);
      expect(await api.refusal("POST", path, body)).toBe("EVENT_CONFLICT");
      expect(await api.usage()).toMatchObject([{ used: 0, held: 4_000 }]);
      expect(await api.ok("POST", path, { ...body, ...one })).toMatchObject({ used: 1 });
      expect(await api.ok("POST", path, body)).toMatchObject({ used: 1 });
    });

    it.each([
      [1, 11],
      [4_000, 10],
    ])("settles a hold of %i at cluster version %i", async (cost, version) => {
      const api = await start();
      api.service.logVersion = version;
      await api.reserve("e", cost);
      await api.ok("POST", path, body);
      expect(await api.usage()).toMatchObject([{ used: 1, held: 0 }]);
    });
  });

  it("does not settle the hold of a rule in the request", async () => {
    const api = await start();
    const body = { key: "k", max: 100, per: "month", event: "e" };
    await api.limit({ ...body, cost: 40, hold: "5m" });
    expect(await api.refusal("POST", "/v1/limit", body)).toBe("EVENT_CONFLICT");
  });

  it("frees a slot of any size", async () => {
    const api = await start();
    await api.put("jobs", { max: 5, algorithm: "concurrent" });
    await api.reserve("e", 3, { policy: "jobs" });
    const result = await api.ok("POST", "/v1/usage", { ...EVENT, policy: "jobs" });
    expect(result).toMatchObject({ status: "released", used: 0 });
  });

  it("is the same request as a cost of 1 for an idempotency key", async () => {
    const api = await start();
    const headers = { "Idempotency-Key": "k" };
    await api.limit(EVENT, headers);
    const retry = await api.send("POST", "/v1/limit", { ...EVENT, cost: 1 }, headers);
    expect([retry.status, retry.headers.get("Idempotency-Replayed")]).toEqual([200, "true"]);
  });
});

describe("a refund", () => {
  it("needs a timestamp, or no event of its request counts", async () => {
    const api = await start();
    const events = [
      { ...EVENT, by: 5 },
      { ...ACME, event: "refund", by: -5 },
    ];
    expect(await api.refusal("POST", "/v1/usage", { events })).toBe("INVALID_BODY");
    expect(await api.counters()).toEqual({});
  });

  it("cannot exceed the recorded usage, whatever is held, and counts when it is repeated after its event", async () => {
    const api = await start();
    await api.record("first", 499);
    await api.reserve("open", 4_000);
    expect(await api.tryRecord("refund", -500, NOW)).toMatchObject(CONFLICT);
    await api.record("second", 1);
    expect(await api.record("refund", -500, NOW)).toMatchObject({ ...COUNTED, used: 0, held: 4_000 });
    expect(await api.record("refund", -500, NOW)).toMatchObject({ status: "duplicate" });
  });

  it.for([false, true])(
    "takes usage that a late webhook has left in the period before (reset: %s)",
    async (isReset) => {
      const api = await start();
      await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 1_000 } } });
      await api.record("early", 80);
      await api.passTo("2030-01-10T12:05:00Z");
      const paid = "2030-01-10T11:58:00Z";
      await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: paid, asOf: paid, newPeriod: true });
      await api.passTo("2030-01-10T13:00:00Z");
      const at = "2030-01-10T13:00:00Z";
      if (isReset) await api.ok("POST", "/v1/policies/tokens/subjects/acme/reset");
      else expect(await api.tryRecord("refund", -81, { at })).toMatchObject(CONFLICT);
      expect(await api.record("refund", -80, { at })).toMatchObject(COUNTED);
      expect(Object.values(await api.counters())).toEqual([80, -80]);
    },
  );
});

describe("an event in the future", () => {
  it("is refused if it is more than a day ahead, and the rest of its list counts", async () => {
    const api = await start();
    const events = [1, 0].map((ms) => ({ ...ACME, event: `e${ms}`, at: new Date(START + DAY_MS + ms) }));
    expect(await api.ok("POST", "/v1/usage", { events })).toMatchObject({ results: [CONFLICT, COUNTED] });
    expect(await api.counters()).toEqual({ [JANUARY]: 1 });
  });

  it("can be booked by a check, and then settled, repeated and refunded", async () => {
    const api = await start();
    await api.reserve("e", 40, FUTURE);
    expect(await api.record("e", 30, FUTURE)).toMatchObject(COUNTED);
    expect(await api.record("e", 30, FUTURE)).toMatchObject({ status: "duplicate" });
    expect(await api.record("refund", -10, FUTURE)).toMatchObject({ ...COUNTED, used: 20 });
  });
});

describe("a subject that no URL can name", () => {
  it.each(["", ".", ".."])(
    "gets no new event if it is %j, but settlements of earlier checks, and duplicates",
    async (subject) => {
      const api = await start();
      expect(await api.tryRecord("e", 5, { subject })).toMatchObject(CONFLICT);
      expect(await api.counters()).toEqual({});
      api.service.logVersion = 11;
      expect(await api.reserve("e", 9, { subject })).toMatchObject({ allowed: true });
      api.service.logVersion = 12;
      expect(await api.record("e", 5, { subject })).toMatchObject(COUNTED);
      expect(await api.record("e", 5, { subject })).toMatchObject({ status: "duplicate" });
      expect(await api.record("e", 5, { subject: `${subject}...` })).toMatchObject(COUNTED);
    },
  );
});

it("cluster version 10 counts a refund without usage, an event in the future and an empty subject", async () => {
  const api = await start();
  api.service.logVersion = 10;
  await api.record("refund", -5);
  await api.record("ahead", 6, FUTURE);
  await api.record("empty", 7, { subject: "" });
  expect(await api.counters()).toEqual({ [JANUARY]: -5, "tokens:acme:2030-06": 6, "tokens::2030-01": 7 });
});
