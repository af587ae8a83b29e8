import { describe, expect, it, type TestContext, vi } from "vitest";
import { NEW_IDS_IN_A_ROW } from "../../../src/node/service/limiter/known-ids.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const MONTHLY = { per: "month", lateEvents: "3d" };
const ACME = { policy: "tokens", subject: "acme" };
const SUBJECT = "/v1/policies/tokens/subjects/acme";
const JANUARY = "tokens:acme:2030-01";
const IN_JANUARY = { at: "2030-01-09T00:00:00Z" };
const MEASURES = ["distinct", "peak"];

/** Dates each usage event now, unless the test gives `at`. */
class DatingBench extends UsageBench {
  override record(event: string, by: number, others: object = {}): Promise<Fields> {
    return super.record(event, by, { at: new Date(this.service.time), ...others });
  }

  override tryRecord(event: string, by: number, others: object = {}): Promise<Fields> {
    return super.tryRecord(event, by, { at: new Date(this.service.time), ...others });
  }
}

async function start({ onTestFinished }: TestContext, measure: string | undefined, settings: object = {}) {
  const api = new DatingBench();
  onTestFinished(() => api.service.telemetry.close());
  await api.put("tokens", { max: 2, ...MONTHLY, measure, ...settings });
  let readings = 0;
  return {
    api,
    visit: (event: string, others: object = {}) => api.limit({ ...ACME, event, ...others }),
    reach: (cost: number) => api.limit({ ...ACME, cost, event: `reading-${++readings}` }),
    rows: (parameters = "") => api.usage(`&since=2029-01-01T00:00:00Z${parameters}`),
  };
}

describe("the field measure", () => {
  it("needs per", async (context) => {
    const { api } = await start(context, undefined);
    const body = { max: 2, window: "1m", measure: "peak" };
    expect(await api.refusal("PUT", "/v1/policies/other", body)).toBe("INVALID_BODY");
  });

  it.for([{}, { measure: null }])("stays after a PUT with %j", async (fields, context) => {
    const { api } = await start(context, "peak");
    const stored = await api.put("tokens", { max: 2, ...MONTHLY, ...fields });
    expect(stored).toMatchObject({ measure: "peak", changed: false });
  });

  it.for([
    ["PUT", "peak", "sum"],
    ["PUT", "peak", "distinct"],
    ["PUT", "sum", "peak"],
    ["PATCH", "peak", "sum"],
    ["PATCH", "peak", null],
    ["PATCH", "distinct", "peak"],
    ["PATCH", "sum", "distinct"],
  ] as const)("cannot change by %s from %s to %s", async ([method, before, measure], context) => {
    const { api } = await start(context, before);
    const body = { max: 2, ...MONTHLY, measure };
    expect(await api.refusal(method, "/v1/policies/tokens", body)).toBe("POLICY_CONFLICT");
  });

  it.for(["PUT", "PATCH"])("takes sum in a %s as the absent field", async (method, context) => {
    const { api } = await start(context, undefined);
    const stored = await api.ok(method, "/v1/policies/tokens", { max: 2, ...MONTHLY, measure: "sum" });
    expect([stored["measure"], stored["changed"]]).toEqual([undefined, false]);
  });

  it.for([
    ["sum", "peak"],
    ["peak", "distinct"],
    ["distinct", undefined],
  ])("cannot change through an adoption from %s to %s", async ([before, measure], context) => {
    const { api, visit } = await start(context, before);
    await visit("ada");
    await api.ok("DELETE", "/v1/policies/tokens");
    const body = { max: 2, ...MONTHLY, adopt: true };
    expect(await api.refusal("PUT", "/v1/policies/tokens", { ...body, measure })).toBe("POLICY_CONFLICT");
    await api.put("tokens", { ...body, measure: before });
    expect(await visit("ada")).toMatchObject({ duplicate: true, used: 1 });
  });

  it.for(MEASURES)(
    "forbids adopting counters that no policy with %s has written",
    async (measure, context) => {
      const { api } = await start(context, undefined);
      await api.increment("old:acme", { per: "month", by: 40 });
      const body = { max: 2, ...MONTHLY, measure, adopt: true };
      expect(await api.refusal("PUT", "/v1/policies/old", body)).toBe("POLICY_CONFLICT");
      expect(await api.put("unused", body)).toMatchObject({ measure });
    },
  );

  it.for([...MEASURES, undefined])("is %s in every response with usage", async (measure, context) => {
    const { api, visit, rows } = await start(context, measure);
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 10 } } });
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro" });
    const retried = () => api.limit({ ...ACME, event: "bob" }, { "Idempotency-Key": "k" });
    const responses = [
      await visit("ada"),
      await retried(),
      await retried(),
      await api.record("cy", 1),
      await api.get(SUBJECT),
      await api.get(`/v1/counters/${JANUARY}/events`),
      ...(await rows()),
      ...((await api.get("/v1/subjects/acme"))["limits"] as Fields[]),
      (await api.changes("?kind=policy"))[0]?.["after"] as Fields,
    ];
    expect(responses.map((response) => response["measure"])).toEqual(Array(9).fill(measure));
  });
});

describe.for(MEASURES)("usage without at, for the measure %s", (measure) => {
  const undated = { ...ACME, event: "ada" };

  it("is refused with its whole list, even as a repeat", async (context) => {
    const { api } = await start(context, measure);
    await api.record("ada", 1);
    for (const body of [undated, { events: [{ ...ACME, ...IN_JANUARY, event: "bob", by: 1 }, undated] }])
      expect(await api.refusal("POST", "/v1/usage", body)).toBe("INVALID_BODY");
    expect(await api.get(`/v1/counters/${JANUARY}/events`)).toMatchObject({ events: [{ event: "ada" }] });
  });

  it("counts now in cluster version 13", async (context) => {
    const { api } = await start(context, measure);
    api.service.logVersion = 13;
    expect(await api.ok("POST", "/v1/usage", undated)).toMatchObject({ status: "counted" });
  });
});

describe("a known ID under an override of 0", () => {
  async function block(context: TestContext, override: object = {}) {
    const started = await start(context, "distinct");
    await started.visit("ada");
    await started.api.ok("PUT", SUBJECT, { max: 0, ...override });
    return started;
  }

  it("is refused until the override is removed, and is not counted again then", async (context) => {
    const { api, visit } = await block(context);
    for (const options of [{}, {}, { dryRun: true }])
      expect(await visit("ada", options)).toMatchObject({ allowed: false, retryAfterMs: null, used: 1 });
    await api.ok("DELETE", SUBJECT);
    expect(await visit("ada")).toMatchObject({ allowed: true, duplicate: true, used: 1 });
  });

  it("is a duplicate as usage", async (context) => {
    const { api } = await block(context);
    expect(await api.record("ada", 1)).toMatchObject({ status: "duplicate" });
  });

  it("is allowed if the override is not enforced", async (context) => {
    const { visit } = await block(context, { enforce: false });
    expect(await visit("ada")).toMatchObject({ allowed: true });
  });

  it("is allowed in cluster version 13", async (context) => {
    const { api, visit } = await block(context);
    api.service.logVersion = 13;
    expect(await visit("ada")).toMatchObject({ allowed: true });
  });
});

describe("the measure distinct", () => {
  it("refuses a new ID at the cap, and allows a known ID with the present count", async (context) => {
    const { visit } = await start(context, "distinct");
    expect([await visit("ada"), await visit("bob"), await visit("cy"), await visit("ada")]).toMatchObject([
      { allowed: true, used: 1, duplicate: false },
      { allowed: true, used: 2, duplicate: false },
      { allowed: false, used: 2 },
      { allowed: true, used: 2, duplicate: true, remaining: 0 },
    ]);
  });

  it("counts an ID again in each period, in either order", async (context) => {
    const { api, visit, rows } = await start(context, "distinct");
    await visit("ada");
    await api.passTo("2030-02-01T00:00:01Z");
    await visit("ada");
    await visit("bob");
    expect(await visit("cy")).toMatchObject({ allowed: false });
    expect(await api.record("bob", 1, IN_JANUARY)).toMatchObject({ status: "counted", key: JANUARY });
    expect(await rows()).toMatchObject([{ used: 2 }, { used: 2 }]);
  });

  it("needs an ID and the amount 1, except for a check that costs nothing", async (context) => {
    const { api } = await start(context, "distinct");
    expect(await api.refusal("POST", "/v1/limit", ACME)).toBe("POLICY_CONFLICT");
    for (const by of [0, 2]) expect(await api.tryRecord("ada", by)).toMatchObject({ code: "EVENT_CONFLICT" });
    expect(await api.limit({ ...ACME, cost: 0 })).toMatchObject({ allowed: true, used: 0 });
  });

  it("bills an ID under its first label, from the allowance, a grant and overage", async (context) => {
    const { api, rows } = await start(context, "distinct", { notifyAt: [100] });
    await api.put("tokens/subjects/acme/grants/g", { amount: 1 });
    for (const id of ["ada", "bob", "cy"]) await api.record(id, 1, { label: "web" });
    for (const id of ["ada", "dee"]) await api.record(id, 1, { label: "ios" });
    const parts = [
      { label: "ios", used: 1 },
      { label: "web", used: 3 },
    ];
    expect(await rows("&groupBy=label")).toMatchObject([{ included: 2, granted: 1, overage: 1, parts }]);
    expect(await api.get("/v1/notices")).toMatchObject({
      notices: [{ kind: "threshold" }, { kind: "exhausted" }],
    });
  });

  it("lowers the count after a refund, and still knows the ID", async (context) => {
    const { api, visit } = await start(context, "distinct");
    await visit("bot");
    await api.record("refund-bot", -1);
    expect(await visit("bot")).toMatchObject({ duplicate: true, used: 0 });
  });

  it("forgets the IDs of an erased subject", async (context) => {
    const { api, visit } = await start(context, "distinct");
    await visit("ada");
    await api.ok("DELETE", "/v1/subjects/acme?force=true");
    expect(await visit("ada")).toMatchObject({ duplicate: false, used: 1 });
  });
});

describe("a check of a known ID", () => {
  const users = Array.from({ length: 3 * NEW_IDS_IN_A_ROW }, (_, at) => `user-${at}`);

  async function startCounting(context: TestContext) {
    const { api, visit } = await start(context, "distinct", { max: 1_000 });
    // The first check needs a second attempt, after it has learned the cluster time.
    await api.get(SUBJECT);
    const read = vi.spyOn(api.service, "read");
    const write = vi.spyOn(api.service, "write");
    const countRequests = async (ids: readonly string[]) => {
      for (const spy of [read, write]) spy.mockClear();
      for (const id of ids) expect(await visit(id)).toMatchObject({ allowed: true });
      const reads = read.mock.calls.filter(([query]) => query.kind === "limit");
      expect(reads.filter(([, consistency]) => consistency !== "linearizable")).toEqual([]);
      return { reads: reads.length, writes: write.mock.calls.length };
    };
    return { api, countRequests };
  }

  it("needs only a linearizable read, even if the front end has never checked the ID", async (context) => {
    const { api, countRequests } = await startCounting(context);
    for (const id of users) await api.record(id, 1);
    expect(await countRequests(users)).toEqual({ reads: users.length, writes: 0 });
  });

  it("needs only a read amid new IDs, which need only a write, even in the next period", async (context) => {
    const { api, countRequests } = await startCounting(context);
    expect(await countRequests(users)).toEqual({ reads: NEW_IDS_IN_A_ROW, writes: users.length });
    expect(await countRequests([...users, "ada"])).toEqual({ reads: users.length, writes: 1 });
    await api.passTo("2030-02-02T00:00:00Z");
    await api.get(SUBJECT);
    expect(await countRequests(users)).toEqual({ reads: 0, writes: users.length });
  });

  it("costs one write if a row of new IDs has made it unexpected", async (context) => {
    const { api, countRequests } = await startCounting(context);
    for (const id of ["ada", "bob"]) await api.record(id, 1);
    await countRequests(users);
    expect(await countRequests(["ada", "bob"])).toEqual({ reads: 1, writes: 1 });
  });

  it("gets the first response if it retries the check that has counted the ID", async (context) => {
    const { api } = await start(context, "distinct");
    const send = () => api.limit({ ...ACME, event: "ada" }, { "Idempotency-Key": "k" });
    expect([await send(), await send()]).toMatchObject([{ duplicate: false }, { duplicate: false }]);
  });
});

describe("the measure peak", () => {
  it("bills the highest reading, and lists each reading with its rise", async (context) => {
    const { api, rows } = await start(context, "peak", { max: 5 });
    await api.put("tokens/subjects/acme/grants/g", { amount: 1 });
    for (const [at, reading] of [4, 3, 8, 8].entries()) await api.record(`r${at}`, reading);
    expect(await rows()).toMatchObject([{ used: 8, included: 5, granted: 1, overage: 2 }]);
    expect(await api.get(`/v1/counters/${JANUARY}/events`)).toMatchObject({
      unexplained: 0,
      events: [{ by: 4 }, { by: 0, requested: 3 }, { by: 4, requested: 8 }, { by: 0, requested: 8 }],
    });
  });

  it("allows readings up to the peak, even above a lowered limit", async (context) => {
    const { api, reach } = await start(context, "peak", { max: 5 });
    expect([await reach(3), await reach(5), await reach(6)]).toMatchObject([
      { allowed: true, used: 3 },
      { allowed: true, used: 5 },
      { allowed: false, used: 5, retryAfterMs: null },
    ]);
    await api.put("tokens/subjects/acme", { max: 3 });
    expect([await reach(5), await reach(6)]).toMatchObject([{ allowed: true, used: 5 }, { allowed: false }]);
  });

  it("corrects a mistaken reading by a refund, which a redelivery does not undo", async (context) => {
    const { api, rows } = await start(context, "peak", { max: 10 });
    await api.record("typo", 800);
    await api.record("r1", 8);
    await api.record("correction", -792);
    expect(await api.record("typo", 800)).toMatchObject({ status: "duplicate" });
    await api.record("r2", 9);
    expect(await rows()).toMatchObject([{ used: 9, overage: 0 }]);
  });

  it("refuses a label, and another reading under a known ID", async (context) => {
    const { api } = await start(context, "peak");
    await api.record("r1", 4);
    const results = [await api.tryRecord("r2", 1, { label: "eu" }), await api.tryRecord("r1", 5)];
    expect(results).toMatchObject([{ code: "EVENT_CONFLICT" }, { code: "EVENT_CONFLICT" }]);
  });

  it("has a usage row only for a period with a reading, which may be 0", async (context) => {
    const { api, rows } = await start(context, "peak");
    await api.record("r1", 4);
    await api.passTo("2030-03-01T00:00:01Z");
    await api.record("r1", 0);
    expect(await rows()).toMatchObject([{ used: 4 }, { key: "tokens:acme:2030-03", used: 0 }]);
  });

  it("needs an ID for a reading, and records nothing without one", async (context) => {
    const { api } = await start(context, "peak");
    const limits = [{ key: "calls", max: 9 }, ACME];
    for (const body of [ACME, { ...ACME, dryRun: true }, { limits }])
      expect(await api.refusal("POST", "/v1/limit", body)).toBe("POLICY_CONFLICT");
    expect(await api.counters()).toEqual({});
  });

  it("needs no ID for a refund, or for a check that costs nothing", async (context) => {
    const { api } = await start(context, "peak");
    await api.record("r1", 2);
    const results = [await api.limit({ ...ACME, cost: 0 }), await api.limit({ ...ACME, cost: -1 })];
    expect(results).toMatchObject([{ used: 2 }, { used: 1 }]);
  });

  it("ignores a hold that the counter got while its policy was deleted", async (context) => {
    const { api } = await start(context, "peak", { max: 10 });
    await api.record("r1", 4);
    await api.ok("DELETE", "/v1/policies/tokens");
    await api.increment(JANUARY, { by: 3, event: "h", hold: "5m" });
    await api.put("tokens", { max: 10, ...MONTHLY, measure: "peak", adopt: true });
    expect([await api.record("r2", 6), await api.record("h", 7)]).toMatchObject([{ used: 6 }, { used: 7 }]);
  });
});

describe.for(MEASURES)("a policy with the measure %s", (measure) => {
  it("refuses holds, resets, and an event beside another limit", async (context) => {
    const { api, rows } = await start(context, measure);
    const codes = [
      await api.refusal("POST", "/v1/limit", { ...ACME, event: "ada", hold: "5m" }),
      await api.refusal("POST", "/v1/limit", { ...ACME, event: "ada", release: true }),
      await api.refusal("POST", `${SUBJECT}/reset`),
      await api.refusal("POST", "/v1/limit", { event: "ada", limits: [{ key: "calls", max: 9 }, ACME] }),
    ];
    expect([codes, await rows()]).toEqual([Array(4).fill("POLICY_CONFLICT"), []]);
  });

  it.for(["acme", "nobody"])("refuses direct writes to a period of %s", async (subject, context) => {
    const { api, visit } = await start(context, measure);
    await visit("ada");
    const key = `tokens:${subject}`;
    const codes = [
      await api.refusal("POST", `/v1/counters/${key}:2030-01/increment`),
      await api.refusal("POST", `/v1/counters/${key}/increment`, { per: "month", event: "x" }),
      await api.refusal("POST", `/v1/counters/${key}/increment`, { per: "month", event: "y", hold: "5m" }),
      await api.refusal("POST", "/v1/limit", { key, per: "month", max: 100 }),
      await api.refusal("PUT", `/v1/counters/${key}:2030-01`, { value: 7 }),
      await api.refusal("DELETE", `/v1/counters/${JANUARY}`),
    ];
    expect([codes, await api.counters()]).toEqual([Array(6).fill("POLICY_CONFLICT"), { [JANUARY]: 1 }]);
    expect(await api.increment(`${key}:logins`, {})).toMatchObject({ value: 1 });
  });

  it("counts nothing for a gateway, whose front end may have cached another policy", async (context) => {
    const { api } = await start(context, undefined);
    const gate = async () => {
      const headers = { "Raftally-Token": "none", "X-Real-IP": "acme" };
      const { status } = await api.send(
        "GET",
        "/v1/policies/tokens/gate?header=X-Real-IP",
        undefined,
        headers,
      );
      return { status, counters: await api.counters() };
    };
    const replace = async (fields: object) => {
      await api.ok("DELETE", "/v1/policies/tokens");
      await api.put("tokens", { max: 2, ...MONTHLY, ...fields });
    };
    await api.get(SUBJECT);
    await replace({ measure });
    expect([await gate(), await gate()]).toEqual(Array(2).fill({ status: 500, counters: {} }));
    await replace({});
    expect(await gate()).toMatchObject({ status: 200, counters: { [JANUARY]: 1 } });
  });

  it("moves no event out of a closed period, and still recognizes its duplicates", async (context) => {
    const { api, rows } = await start(context, measure);
    await api.record("ada", 1, IN_JANUARY);
    await api.passTo("2030-02-10T00:00:00Z");
    const late = { ...IN_JANUARY, ifClosed: "current" };
    const results = [await api.tryRecord("bob", 1, late), await api.tryRecord("ada", 1, late)];
    expect(results).toMatchObject([{ status: "tooLate" }, { status: "duplicate" }]);
    expect(await rows()).toMatchObject([{ used: 1 }]);
  });

  async function use(api: UsageBench, amount: number): Promise<void> {
    if (measure === "peak") await api.record(`r${api.service.time}`, amount);
    else for (let user = 0; user < amount; user++) await api.record(`user-${user}`, 1);
  }

  async function subscribeLate(api: UsageBench, time: string): Promise<void> {
    const paidAt = "2030-01-28T10:00:00Z";
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 10 } } });
    await api.passTo(time);
    await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: paidAt, asOf: paidAt });
  }

  it.for(["2030-01-28T10:05:00Z", "2030-02-02T00:00:00Z"])(
    "gives each usage row its own allowance after a webhook that arrives on %s",
    async (time, context) => {
      const { api, rows } = await start(context, measure);
      await api.passTo("2030-01-28T10:02:00Z");
      await use(api, 9);
      await api.passTo(time);
      await use(api, 9);
      await subscribeLate(api, time);
      await api.passTo("2030-02-02T01:00:00Z");
      await use(api, 9);
      const amounts = (await rows()).map(({ used, overage, carried }) => [used, overage, carried]);
      expect(amounts).toEqual(Array(2).fill([9, 0, undefined]));
      expect(await api.get(SUBJECT)).toMatchObject({ used: 9, remaining: 1 });
    },
  );

  it("returns no credit that another usage row has spent for a refund", async (context) => {
    const { api, rows } = await start(context, measure);
    await api.put("tokens/subjects/acme/grants/g", { amount: 2 });
    await api.passTo("2030-01-28T10:02:00Z");
    await use(api, 12);
    await subscribeLate(api, "2030-01-28T10:05:00Z");
    await api.put("tokens/subjects/acme", { max: 20 });
    await api.passTo("2030-01-28T11:00:00Z");
    await use(api, 1);
    await api.record("refund", -1);
    expect(await rows()).toMatchObject([{ granted: 2 }, { used: 0 }]);
  });

  it("claws a grant back from each usage row into that row's own allowance", async (context) => {
    const { api, rows } = await start(context, measure);
    await api.put("tokens/subjects/acme/grants/g", { amount: 20 });
    await api.passTo("2030-01-28T10:02:00Z");
    await use(api, 12);
    await subscribeLate(api, "2030-01-28T10:05:00Z");
    await api.passTo("2030-01-28T11:00:00Z");
    await use(api, 12);
    await api.put("tokens/subjects/acme", { max: 12 });
    const { rebilled } = await api.ok("DELETE", `${SUBJECT}/grants/g?rebill=true`);
    expect(rebilled).toEqual({ amount: 4, overage: 0 });
    expect(await rows()).toMatchObject(Array(2).fill({ included: 12, granted: 0, overage: 0 }));
  });

  it("bills a period again after a mistaken max, and after a void with rebill", async (context) => {
    const { api, rows } = await start(context, measure, { max: 100 });
    await use(api, 5);
    await api.passTo("2030-01-11T00:00:00Z");
    await api.patch("tokens", { max: 2 });
    await api.passTo("2030-01-12T00:00:00Z");
    await api.put("tokens/subjects/acme/grants/g", { amount: 1 });
    await api.ok("POST", `${SUBJECT}/rebill?force=true`);
    expect(await rows()).toMatchObject([{ included: 2, granted: 1, overage: 2 }]);
    await api.ok("DELETE", `${SUBJECT}/grants/g?rebill=true`);
    expect(await rows()).toMatchObject([{ included: 2, granted: 0, overage: 3 }]);
  });

  it("stores a notice of the first refusal, with the amount that the call would have added", async (context) => {
    const { api, visit } = await start(context, measure, { notifyAt: [200] });
    await use(api, 2);
    await visit("cy", { cost: measure === "peak" ? 3 : 1 });
    const notices = [{ kind: "refused", used: 2, cost: 1, remaining: 0 }];
    expect(await api.get("/v1/notices")).toMatchObject({ notices });
  });

  it("applies a refund once, although a late webhook has given its timestamp to the next period", async (context) => {
    const { api, rows } = await start(context, measure);
    const spilled = { at: "2030-01-28T10:02:00Z" };
    await api.passTo(spilled.at);
    await use(api, 2);
    await api.record("refund", -1, spilled);
    await subscribeLate(api, "2030-01-28T10:05:00Z");
    await use(api, 2);
    expect(await api.record("refund", -1, spilled)).toMatchObject({ status: "duplicate" });
    expect(await rows()).toMatchObject([{ used: 1 }, { used: 2 }]);
  });
});
