/** `limit()` against the real API and state machine, with a clock that the tests set. */

import { describe, expect, it } from "vitest";
import { type KeyedQuota, type Quota, type RaftallyClient, Refused } from "../../src/client/index.ts";
import { fakeNode } from "./fake-node.ts";
import { clientOf, failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

const allowed = (remaining: bigint, position = 0): object => ({
  allowed: true,
  exceeded: false,
  remaining,
  retryAfterMs: 0,
  position,
});
const denied = (remaining: bigint, retryAfterMs: number, position = 0): object => ({
  allowed: false,
  exceeded: false,
  remaining,
  retryAfterMs,
  position,
});

describe("limit() with one quota", () => {
  it("allows calls up to the maximum, and again after the reported wait", async () => {
    const { client, service } = memoryCluster();
    const call = (): Promise<unknown> => client.limit("k", { max: 2, window: "1m" });
    expect(await call()).toMatchObject(allowed(1n));
    service.time += 20_000;
    expect(await call()).toMatchObject(allowed(0n));
    expect(await call()).toMatchObject(denied(0n, 40_000));
    service.time += 40_000;
    expect(await call()).toMatchObject(allowed(1n));
  });

  it("is sent as an increment, or as a batch if given as a list, and an allowed daily quota's result has no reset time", async () => {
    const { client, sent } = memoryCluster();
    const window = { limit: 3n, used: 2n, resetAt: "2030-03-10T12:16:00.000Z", windowMs: MINUTE_MS };
    const call = (): Promise<unknown> => client.limit("k", { max: 3, window: "1m", cost: 2, dryRun: false });
    expect(await call()).toStrictEqual({ ...allowed(1n), ...window });
    expect(await call()).toStrictEqual({ ...denied(1n, MINUTE_MS), ...window });
    const daily = [{ key: "d", max: 1, per: "day", expires: "2d" }] as const;
    expect(await client.limit(daily)).toStrictEqual({ ...allowed(0n), limit: 1n, used: 1n });
    expect(await client.limit(daily)).toStrictEqual({
      ...denied(0n, 11 * HOUR_MS + 45 * MINUTE_MS),
      limit: 1n,
      used: 1n,
      resetAt: "2030-03-11T00:00:00.000Z",
    });
    const [increment, batch] = ["POST /v1/counters/k/increment", "POST /v1/batch"];
    expect(sent.map(({ line }) => line)).toEqual([increment, increment, batch, batch]);
    expect(sent.every(({ headers }) => headers.has("idempotency-key"))).toBe(true);
  });

  it("sees the same count whether the call is plain, a dry run, or sets algorithm: fixed", async () => {
    const { client } = memoryCluster();
    const quota = { max: 2, window: "1m" };
    await client.limit("k", quota);
    expect(await client.limit("k", { ...quota, dryRun: true })).toMatchObject(allowed(0n));
    expect(await client.limit("k", quota, { dryRun: true })).toMatchObject(allowed(0n));
    expect(await client.limit("k", { ...quota, algorithm: "fixed" })).toMatchObject({
      ...allowed(0n),
      key: "k",
    });
    expect(await client.limit("k", quota)).toMatchObject(denied(0n, MINUTE_MS));
  });

  it("allows at most `burst` at once with the token bucket algorithm", async () => {
    const { client } = memoryCluster();
    const call = (cost: number): Promise<unknown> =>
      client.limit("k", { max: 6, window: "1m", algorithm: "bucket", burst: 2, cost });
    expect(await call(2)).toMatchObject({ ...allowed(0n), limit: 2n });
    expect(await call(1)).toMatchObject(denied(0n, 10_000));
    expect(await call(3)).toMatchObject(denied(0n, Infinity));
    expect(await call(-1)).toMatchObject(allowed(1n));
  });

  it("per day in a time zone resets at that zone's midnight, and its counter expires the given TTL after that", async () => {
    const { client } = memoryCluster();
    const quota = { max: 1, per: "day", zone: "Asia/Tokyo", expires: "2d" } as const;
    expect(await client.limit("k", quota)).toMatchObject(allowed(0n));
    expect(await client.limit("k", quota)).toMatchObject(denied(0n, 2 * HOUR_MS + 45 * MINUTE_MS));
    expect(await client.get("k:2030-03-10")).toMatchObject({
      value: 1n,
      expiresAt: "2030-03-12T15:00:00.000Z",
    });
  });

  it("counts nothing for a cost that does not fit, and then allows a smaller cost", async () => {
    const { client } = memoryCluster();
    const call = (cost: number): Promise<unknown> => client.limit("k", { max: 10, window: "1m", cost });
    expect(await call(7)).toMatchObject(allowed(3n));
    expect(await call(4)).toMatchObject(denied(3n, MINUTE_MS));
    expect(await call(3)).toMatchObject(allowed(0n));
    expect(await call(0)).toMatchObject(allowed(0n));
  });

  it("reports an infinite wait if the cost exceeds the maximum or the counter never resets", async () => {
    const { client } = memoryCluster();
    expect(await client.limit("a", { max: 10, per: "hour", cost: 11 })).toMatchObject(denied(10n, Infinity));
    expect(await client.limit("b", { max: 1 })).toMatchObject(allowed(0n));
    expect(await client.limit("b", { max: 1 })).toMatchObject(denied(0n, Infinity));
  });

  it("reports nothing left after the maximum was lowered below the count", async () => {
    const { client } = memoryCluster();
    await client.limit("k", { max: 10, window: "1m", cost: 8, once: "a" });
    expect(await client.limit("k", { max: 5, window: "1m" })).toMatchObject(denied(0n, MINUTE_MS));
    expect(await client.limit("k", { max: 5, window: "1m", once: "a" })).toMatchObject(allowed(0n));
  });

  it("counts a call that is repeated with its idempotency key once", async () => {
    const { client } = memoryCluster();
    const call = (): Promise<unknown> => client.limit("k", { max: 1, window: "1m" }, { idempotencyKey: "a" });
    expect([await call(), await call()]).toMatchObject([allowed(0n), allowed(0n)]);
  });

  it("throws, instead of returning a denial, for an invalid window or a cluster without a leader", async () => {
    const { client } = memoryCluster();
    expect(await failure(client.limit("k", { max: 1, window: "soon" }))).toMatchObject({
      code: "INVALID_BODY",
    });
    const leaderless = memoryCluster();
    leaderless.intercept = async () =>
      Response.json({ code: "NO_LEADER" }, { status: 503, headers: { "retry-after": "600" } });
    expect(await failure(leaderless.client.limit("k", { max: 1 }))).toMatchObject({ name: "Unavailable" });
  });
});

describe("several quotas in one limit() call", () => {
  it("are charged together or not at all, and the result describes the quota with the least remaining", async () => {
    const { client, service } = memoryCluster();
    const call = (cost: number): Promise<unknown> =>
      client.limit([
        { key: "k", max: 3, per: "hour" },
        { key: "k", max: 10, per: "day", cost },
      ]);
    expect(await call(1)).toMatchObject(allowed(2n, 0));
    expect(await call(9)).toMatchObject(allowed(0n, 1));
    expect(await call(1)).toMatchObject(denied(0n, 11 * HOUR_MS + 45 * MINUTE_MS, 1));
    expect(await client.get("k", { per: "hour" })).toMatchObject({ value: 2n });
    service.time += 12 * HOUR_MS;
    expect(await call(1)).toMatchObject(allowed(2n, 0));
  });

  it("report the longest wait if more than one is used up", async () => {
    const { client } = memoryCluster();
    const quotas = [
      { key: "k", max: 1, per: "hour" },
      { key: "k", max: 1, per: "day" },
      { key: "burst", max: 1, window: "1s" },
    ] as const;
    await client.limit(quotas);
    expect(await client.limit(quotas)).toMatchObject(denied(0n, 11 * HOUR_MS + 45 * MINUTE_MS, 1));
  });

  it("report an infinite wait if a used-up quota never resets", async () => {
    const { client } = memoryCluster();
    const quotas = [
      { key: "k", max: 1, per: "hour" },
      { key: "trial", max: 1 },
    ] as const;
    await client.limit(quotas);
    expect(await client.limit(quotas)).toMatchObject(denied(0n, Infinity, 1));
  });

  it("may limit one key both per calendar month and per billing month, and a denial waits for the billing month's anchor day", async () => {
    const { client, service } = memoryCluster();
    // The API resolves billing months with the real clock.
    service.time = Date.now();
    const quotas = [
      { key: "k", max: 5, per: "month" },
      { key: "k", max: 1, per: "month", anchor: new Date("2020-01-15T09:30:00Z") },
    ] as const;
    expect(await client.limit(quotas)).toMatchObject(allowed(0n, 1));
    const { retryAfterMs } = await client.limit(quotas);
    expect(new Date(service.time + retryAfterMs).toISOString()).toMatch(/-15T09:30:00.000Z$/);
  });

  it("count once if the call is repeated with the same idempotency key in its second argument", async () => {
    const { client } = memoryCluster();
    const call = (): Promise<unknown> => client.limit([{ key: "k", max: 1 }], { idempotencyKey: "a" });
    expect([await call(), await call()]).toMatchObject([allowed(0n), allowed(0n)]);
  });
});

describe("limit() with a policy", () => {
  const API = { policy: "api", subject: "a:b/ü" };

  it("allows a call within the limit, denies the next call over it, and reports used, remaining and the reset time for both", async () => {
    const { client, service } = memoryCluster();
    await client.policies.put("api", { max: 3, window: "1m" });
    const usage = { limit: 3n, used: 2n, resetAt: "2030-03-10T12:16:00.000Z", windowMs: MINUTE_MS };
    const fields = { ...usage, key: "api:a%3Ab/ü:window" };
    const call = (): Promise<unknown> => client.limit({ ...API, cost: 2 });
    expect(await call()).toStrictEqual({ ...allowed(1n), ...fields, resetAfterMs: MINUTE_MS });
    service.time += 20_000;
    expect(await call()).toStrictEqual({ ...denied(1n, 40_000), ...fields, resetAfterMs: 40_000 });
  });

  it("allows a call over the limit and reports `exceeded` if the policy is not enforced", async () => {
    const { client } = memoryCluster();
    await client.policies.put("api", { max: 0, window: "1m", enforce: false });
    expect(await client.limit(API)).toMatchObject({ ...allowed(0n), exceeded: true, used: 1n });
  });

  it("counts in a past day's counter if the timestamp `at` lies in that day", async () => {
    const { client } = memoryCluster();
    await client.policies.put("api", { max: 1, per: "day" });
    const event = { policy: "api", subject: "a", at: new Date("2030-03-08T10:00:00Z") };
    expect(await client.limit(event)).toMatchObject({ allowed: true, key: "api:a:2030-03-08" });
    expect(await client.limit(event)).toMatchObject(denied(0n, Infinity));
  });

  it("and a plain quota in one list charges neither if one of them denies the call", async () => {
    const { client } = memoryCluster();
    await client.policies.put("api", { max: 5, window: "1m" });
    const limits = [API, { key: "trial", max: 1 }];
    expect(await client.limit(limits, { dryRun: true })).toMatchObject(allowed(0n, 1));
    expect(await client.limit(limits)).toMatchObject(allowed(0n, 1));
    expect(await client.limit(limits)).toMatchObject({
      ...denied(0n, Infinity, 1),
      limits: [
        { allowed: true, used: 1n, retryAfterMs: 0 },
        { allowed: false, retryAfterMs: Infinity },
      ],
    });
  });

  it("fails with POLICY_NOT_FOUND if the policy does not exist", async () => {
    expect(await failure(memoryCluster().client.limit(API))).toMatchObject({ code: "POLICY_NOT_FOUND" });
  });
});

describe("invalid quotas are refused before anything is sent", () => {
  async function expectRefusal(
    call: (client: RaftallyClient) => Promise<unknown>,
    message: string,
  ): Promise<void> {
    const node = await fakeNode();
    const error = await failure(call(clientOf(node)));
    expect(error).toBeInstanceOf(Refused);
    expect(error).toBeMessage(`limit: ${message}`);
    expect(node.asked).toEqual([]);
  }

  it.each([
    ["a missing quota argument", undefined, "no quota"],
    ["a quota without max", { window: "1m" }, "no max"],
    ["a negative max", { max: -1 }, "negative max"],
    ["a negative cost", { max: 1, cost: -1 }, "negative cost"],
    ["a fractional cost", { max: 1, cost: 0.5 }, "fractional cost"],
    ["a number as the window", { max: 1, window: 60 }, "number as window"],
    [
      "a quota with both a window and a calendar period",
      { max: 1, window: "1m", per: "day" },
      "window and per",
    ],
    ["`expires` without a calendar period", { max: 1, expires: "1m" }, "expires without per"],
    [
      "a deduplication ID (`once`) with the sliding algorithm",
      { max: 1, window: "1m", algorithm: "sliding", once: "a" },
      "once with an algorithm",
    ],
    ["`by` in place of `cost`", { max: 1, by: 2 }, "by for cost"],
    ["`windowMs` in place of `window`", { max: 1, windowMs: 5 }, "windowMs for window"],
  ])("limit() throws for %s", (_, quota, message) =>
    expectRefusal((client) => client.limit("k", quota as Quota), message),
  );

  it.each([
    ["that is empty", [], "empty list"],
    ["that contains null", [null], "null in the list"],
    ["whose entry has no key", [{ max: 1 }], "no key"],
    ["whose entry has a policy but no subject", [{ policy: "api" }], "no subject"],
    [
      "whose entry has both a policy and its own max",
      [{ policy: "api", subject: "a", max: 1 }],
      "a policy and a rule",
    ],
    [
      "in which only one entry is a dry run",
      [
        { policy: "api", subject: "a", dryRun: true },
        { key: "k", max: 1 },
      ],
      "partly a dry run",
    ],
    [
      "that has the same key twice",
      [
        { key: "k", max: 1, window: "1s" },
        { key: "k", max: 9, window: "1m" },
      ],
      "repeated key",
    ],
  ])("limit() throws for a list of quotas %s", (_, quotas, message) =>
    expectRefusal((client) => client.limit(quotas as KeyedQuota[]), message),
  );
});
