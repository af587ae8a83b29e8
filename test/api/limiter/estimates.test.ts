import { describe, expect, it, type TestContext } from "vitest";
import { Metrics } from "../../../src/api/index.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { MemoryService } from "../kits/memory-service.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const MINUTE_MS = 60_000;
const ALGORITHMS = ["fixed", "sliding", "bucket"];
const ACME = { subject: "acme" };
const TPM = { policy: "tpm", ...ACME };

/** `tpm` allows 100 tokens a minute, and `rpm` three requests. `spend` is a quota, and `jobs` has two slots. */
async function start({ onTestFinished }: TestContext, algorithm: string, settings: object = {}) {
  const metrics = new Metrics(new MemoryService(), {});
  const api = new UsageBench({ metrics });
  api.service.memberRefusalLogs = async () => ({
    kind: "refusalLogs",
    threads: [metrics.limits.refusals.find({ prefixes: [""], wanted: ["acme"] })],
  });
  onTestFinished(() => api.service.telemetry.close());
  await api.put("tpm", { max: 100, window: "1m", algorithm, ...settings });
  await api.put("rpm", { max: 3, window: "1m", algorithm });
  await api.put("spend", { max: 1_000, per: "month" });
  await api.put("jobs", { max: 2, algorithm: "concurrent" });
  const end = async (event: string, ...events: object[]): Promise<unknown[]> => {
    const body = { events: events.map((one) => ({ ...ACME, event, ...one })) };
    const { results } = await api.ok("POST", "/v1/usage", body);
    return (results as Fields[]).map(({ status }) => status);
  };
  return {
    api,
    end,
    reserve: (event: string, estimate: number, ...others: object[]) =>
      api.limit({ ...ACME, event, hold: "5m", limits: [{ policy: "tpm", estimate }, ...others] }),
    /** Returns `used` and `held`. */
    async usage(policy: string = "tpm") {
      const { used, held = 0 } = await api.get(`/v1/policies/${policy}/subjects/acme`);
      return [used, held];
    },
  };
}

const settle = (by: number) => ({ policy: "tpm", by, settle: true });
const cancel = (policy: string = "tpm") => ({ policy, cancel: true });
const SPEND = { policy: "spend", estimate: 50 };
const SPENT = { policy: "spend", by: 9 };

describe.for(ALGORITHMS)("an estimate with the algorithm %s", (algorithm) => {
  it("occupies the limit until its settlement replaces it with the actual amount", async (context) => {
    const { api, reserve, end, usage } = await start(context, algorithm);
    for (const event of ["a", "b", "c"]) await reserve(event, 32);
    const refusal = { allowed: false, used: 0, held: 96, remaining: 4, retryAfterMs: 1_000 };
    expect(await reserve("d", 32)).toMatchObject(refusal);
    expect(await api.limit({ ...TPM, cost: 5 })).toMatchObject(refusal);
    expect(await end("a", settle(1))).toEqual(["counted"]);
    expect(await reserve("d", 32)).toMatchObject({ allowed: true, state: "held", by: 32 });
    expect(await usage()).toEqual([1, 96]);
  });

  it("starts a block only if the call would not fit without it", async (context) => {
    const { reserve, end } = await start(context, algorithm, { blockFor: "15m" });
    await reserve("a", 60);
    expect(await reserve("b", 60)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
    await end("a", cancel());
    expect(await reserve("b", 60)).toMatchObject({ allowed: true });
    await end("b", settle(60));
    expect(await reserve("c", 60)).toMatchObject({ allowed: false, retryAfterMs: 15 * MINUTE_MS });
  });

  it("is named as the cause of a refusal", async (context) => {
    const { api, reserve } = await start(context, algorithm);
    await reserve("a", 90);
    await reserve("b", 20);
    expect(await api.get("/v1/subjects/acme/refusals")).toMatchObject({ refusals: [{ cause: "holds" }] });
  });

  it("returns after a cancellation with the quota's hold and the slot, while a cost stays counted", async (context) => {
    const { reserve, end, usage } = await start(context, algorithm);
    const others = [{ policy: "rpm" }, SPEND, { policy: "jobs" }];
    const all = ["tpm", "rpm", "spend", "jobs"];
    for (const attempt of [1, 2, 3]) {
      expect(await reserve("job", 100, ...others)).toMatchObject({ allowed: true, duplicate: false });
      expect(await end("job", ...all.map(cancel))).toEqual(["released", "ignored", "released", "released"]);
      expect(await usage("rpm")).toEqual([attempt, 0]);
    }
    for (const policy of ["tpm", "spend", "jobs"]) expect(await usage(policy)).toEqual([0, 0]);
    expect(await end("job", ...all.map(cancel))).toEqual(all.map(() => "ignored"));
  });

  it("leaves the cost of another rate limit counted when its hold expires", async (context) => {
    const { api, usage } = await start(context, algorithm);
    const limits = [
      { policy: "tpm", estimate: 10 },
      { policy: "rpm", cost: 3 },
    ];
    await api.limit({ ...ACME, event: "a", hold: "1s", limits });
    await api.passTo(new Date(api.service.time + 2_000).toISOString());
    expect([await usage(), await usage("rpm")]).toEqual([
      [0, 0],
      [3, 0],
    ]);
  });

  it("outlasts its window, and an excess counts in the running one", async (context) => {
    const { api, reserve, end, usage } = await start(context, algorithm);
    await reserve("stream", 32);
    api.service.time += 3 * MINUTE_MS;
    expect(await usage()).toEqual([0, 32]);
    await end("stream", settle(150));
    expect(await usage()).toEqual([150, 0]);
    expect(await api.limit({ ...TPM, cost: 1 })).toMatchObject({ allowed: false });
  });

  it("counts once if its reservation and its settlement are repeated", async (context) => {
    const { reserve, end, usage } = await start(context, algorithm);
    const first = await reserve("a", 32, SPEND);
    expect(await reserve("a", 32, SPEND)).toMatchObject({ duplicate: true, held: 32, at: first["at"] });
    expect(await end("a", SPENT, settle(7), SPENT, settle(7))).toEqual([
      "counted",
      "counted",
      "duplicate",
      "ignored",
    ]);
    expect(await end("a", settle(7), SPENT)).toEqual(["ignored", "duplicate"]);
    expect(await usage()).toEqual([7, 0]);
  });

  it("is settled once after its expiry, if a quota newly records the ID in that request", async (context) => {
    const { api, reserve, end, usage } = await start(context, algorithm);
    await reserve("a", 32, SPEND);
    api.service.time += 6 * MINUTE_MS;
    expect(await end("a", settle(7))).toEqual(["ignored"]);
    const twice = [settle(7), SPENT, settle(7), SPENT];
    expect(await end("a", ...twice)).toEqual(["counted", "counted", "ignored", "duplicate"]);
    expect(await end("a", settle(7), SPENT)).toEqual(["ignored", "duplicate"]);
    expect(await usage()).toEqual([7, 0]);
  });

  it("is not settled again beside another subject's new event with the same ID", async (context) => {
    const { reserve, end, usage } = await start(context, algorithm);
    await reserve("1", 32, SPEND);
    await end("1", settle(7), SPENT);
    const other = { ...SPENT, subject: "globex" };
    expect(await end("1", settle(7), SPENT, other)).toEqual(["ignored", "duplicate", "counted"]);
    expect(await usage()).toEqual([7, 0]);
  });

  it("is extended by a renewal, which fails after the expiry", async (context) => {
    const { api, reserve, usage } = await start(context, algorithm);
    const renewal = { ...TPM, event: "a", hold: "5m", renew: true };
    await reserve("a", 32);
    for (const _ of [1, 2]) {
      api.service.time += 4 * MINUTE_MS;
      await api.limit(renewal);
    }
    expect(await usage()).toEqual([0, 32]);
    api.service.time += 5 * MINUTE_MS;
    expect(await api.refusal("POST", "/v1/limit", renewal)).toBe("HOLD_NOT_FOUND");
  });

  it("of 0 can be settled after the subject's other estimates have ended", async (context) => {
    const { reserve, end, usage } = await start(context, algorithm);
    await reserve("a", 0);
    await reserve("b", 5);
    await end("b", cancel());
    await end("a", settle(7));
    expect(await usage()).toEqual([7, 0]);
  });

  it("stays in force after a reset", async (context) => {
    const { api, reserve, usage } = await start(context, algorithm);
    await api.limit({ ...TPM, cost: 10 });
    await reserve("a", 32);
    await api.ok("POST", "/v1/policies/tpm/subjects/acme/reset");
    expect(await usage()).toEqual([0, 32]);
  });

  it("cannot be ended, or reserved again, by a request without the new fields", async (context) => {
    const { api, reserve, usage } = await start(context, algorithm);
    await reserve("a", 32, SPEND);
    const limits = [
      { policy: "tpm", cost: 7 },
      { policy: "spend", cost: 9 },
    ];
    for (const hold of [undefined, "5m"])
      expect(await api.refusal("POST", "/v1/limit", { ...ACME, event: "a", limits, hold })).toBe(
        "EVENT_CONFLICT",
      );
    const code = algorithm === "fixed" ? "EVENT_CONFLICT" : "INVALID_BODY";
    expect(await api.refusal("POST", "/v1/usage", { ...TPM, event: "a", by: 7 })).toBe(code);
    expect(await usage()).toEqual([0, 32]);
  });

  it("is removed by an erasure", async (context) => {
    const { api, reserve } = await start(context, algorithm);
    await reserve("a", 32);
    await api.ok("DELETE", "/v1/subjects/acme");
    expect(await api.counters()).toEqual({});
  });
});

it("a bucket that is not enforced overflows instead of owing an excess", async (context) => {
  const { reserve, end, usage } = await start(context, "bucket", { enforce: false });
  await reserve("a", 32);
  await end("a", settle(5_000));
  expect(await usage()).toEqual([100, 0]);
});

it("a fixed window ignores new usage without settle, even beside a quota", async (context) => {
  const { reserve, end, usage } = await start(context, "fixed");
  await reserve("other", 1);
  expect(await end("a", SPENT, { policy: "tpm", by: 7 })).toEqual(["counted", "ignored"]);
  expect(await usage()).toEqual([0, 1]);
});

it("a cancellation does not refund a cost that a fixed window holds", async (context) => {
  const { api, end, usage } = await start(context, "fixed");
  await api.limit({
    ...ACME,
    event: "a",
    hold: "5m",
    limits: [{ policy: "tpm", cost: 32 }, { policy: "spend" }],
  });
  expect(await end("a", cancel(), cancel("spend"))).toEqual(["ignored", "released"]);
  expect(await usage()).toEqual([0, 32]);
});

it("a cancellation frees the budgets of a quota's hold, and changes nothing after the settlement", async (context) => {
  const { api, reserve, end, usage } = await start(context, "fixed");
  await api.put("spend/subjects/acme/budgets/total", { max: 50 });
  await reserve("a", 1, SPEND);
  await end("a", cancel("spend"));
  expect(await reserve("b", 1, SPEND)).toMatchObject({ allowed: true });
  expect(await end("b", SPENT, cancel("spend"))).toEqual(["counted", "ignored"]);
  expect(await usage("spend")).toEqual([9, 0]);
});

describe("a request with the new fields", () => {
  const reservation = { event: "a", hold: "5m" };

  it.for([
    ["/v1/limit", { ...TPM, estimate: 5 }],
    ["/v1/limit", { ...TPM, estimate: 5, event: "a" }],
    ["/v1/limit", { ...TPM, ...reservation, estimate: -1 }],
    ["/v1/limit", { ...TPM, ...reservation, estimate: null }],
    ["/v1/limit", { ...TPM, ...reservation, estimate: 5, cost: 5 }],
    ["/v1/limit", { ...TPM, ...reservation, estimate: 5, renew: true }],
    ["/v1/limit", { ...TPM, event: "a", hold: "forever", estimate: 5 }],
    ["/v1/limit", { ...reservation, key: "k", max: 9, window: "1m", estimate: 5 }],
    ["/v1/limit", { ...reservation, estimate: 5, limits: [TPM] }],
    ["/v1/usage", { ...TPM, event: "a", settle: true }],
    ["/v1/usage", { ...TPM, event: "a", settle: true, by: -1, at: "2030-01-01T00:00:00Z" }],
    ["/v1/usage", { ...TPM, event: "a", settle: true, by: 1, reserved: 1 }],
    ["/v1/usage", { ...TPM, event: "a", cancel: true, by: 1 }],
    ["/v1/usage", { ...TPM, event: "a", cancel: true, settle: true }],
  ] as const)("gets INVALID_BODY from %s for %j", async ([path, body], context) => {
    const { api } = await start(context, "sliding");
    expect(await api.refusal("POST", path, body)).toBe("INVALID_BODY");
  });

  it("has the same result in the fast parsers as in the general one", async (context) => {
    const [fast, general] = [await start(context, "sliding"), await start(context, "sliding")];
    const reply = async (api: UsageBench, path: string, body: object) => ({
      ...((await (await api.send("POST", path, body)).json()) as Fields),
      instance: "",
    });
    const reversed = (body: object) => Object.fromEntries(Object.entries(body).reverse());
    const endings = [{ settle: true }, { cancel: true }, {}].flatMap((intent) =>
      [undefined, 0, 3].map((by) => ({ by, intent })),
    );
    for (const [number, { by, intent }] of endings.entries()) {
      const event = `e${number}`;
      const [estimate, ending] = [
        { ...TPM, estimate: number },
        { ...TPM, by, event, ...intent },
      ];
      const limits = [{ policy: "rpm", subject: event }, estimate];
      for (const [path, body, other] of [
        ["/v1/limit", estimate, reversed(estimate)],
        ["/v1/limit", { ...estimate, event, hold: "5m" }, { event, hold: "5m", ...estimate }],
        ["/v1/usage", ending, reversed(ending)],
        ["/v1/limit", { limits, event, hold: "5m" }, { event, hold: "5m", limits }],
        ["/v1/usage", { events: [ending] }, { events: [reversed(ending)] }],
      ] as const)
        expect(await reply(fast.api, path, body)).toEqual(await reply(general.api, path, other));
    }
    expect(await fast.usage()).toEqual([6, 30]);
  });

  it("is told to write estimate if it reserves only the cost of a sliding window", async (context) => {
    const { api } = await start(context, "sliding");
    const response = await api.send("POST", "/v1/limit", { ...TPM, ...reservation, cost: 5 });
    expect(await response.json()).toMatchObject({ detail: expect.stringContaining("estimate") });
  });
});
