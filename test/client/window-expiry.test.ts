/** Plain quotas, which the client sends as increments, whose counter has another TTL than their window, or none. */

import { describe, expect, it } from "vitest";
import { DAY_MS, LIMITS_MAX } from "../../src/base/index.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const HOUR_MS = 3_600_000;
const MONTH_MS = 30 * DAY_MS;
const MONTHLY = { key: "exports:ada", max: 100, window: "30d" };

it.for([12, 13])(
  "a lockout that is prolonged to an hour lasts for the hour in cluster version %i",
  async (version) => {
    const { client, service, sent } = memoryCluster();
    service.logVersion = version;
    const login = { key: "login:ada", max: 1, window: "1m" };
    await client.limit(login);
    await client.expire(login.key, "1h");
    sent.length = 0;
    expect(await client.limit(login)).toMatchObject({ allowed: false, retryAfterMs: HOUR_MS });
    expect(sent).toHaveLength(1);
    service.time += HOUR_MS - 1_000;
    expect(await client.limit(login)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
  },
);

it("a cost above the max of an unused quota is refused by one request", async () => {
  const { client, sent } = memoryCluster();
  expect(await client.limit({ ...MONTHLY, cost: 101 })).toMatchObject({ retryAfterMs: Infinity });
  expect(sent.map(({ line }) => line)).not.toContain("POST /v1/limit");
});

describe("a quota that was used up before it had a window", () => {
  async function useUp(...keys: string[]): Promise<MemoryCluster> {
    const cluster = memoryCluster();
    for (const key of [MONTHLY.key, ...keys]) await cluster.client.limit(key, { max: 100, cost: 100 });
    return cluster;
  }

  it.for([12, 13])(
    "allows calls one window after the first refusal in cluster version %i",
    async (version) => {
      const { client, service, sent } = await useUp();
      service.logVersion = version;
      expect(await client.limit(MONTHLY)).toEqual({
        allowed: false,
        exceeded: false,
        limit: 100n,
        used: 100n,
        remaining: 0n,
        position: 0,
        windowMs: MONTH_MS,
        retryAfterMs: MONTH_MS,
        resetAt: new Date(service.time + MONTH_MS).toISOString(),
      });
      service.time += MONTH_MS - 1_000;
      await client.increment("other");
      sent.length = 0;
      expect(await client.limit(MONTHLY)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
      expect(sent).toHaveLength(1);
      service.time += 1_000;
      expect(await client.limit(MONTHLY)).toMatchObject({ allowed: true, used: 1n });
    },
  );

  it("reports the running window when its remembered refusal is replayed, and does not prolong it", async () => {
    const { client, service } = await useUp();
    const call = () => client.limit({ ...MONTHLY, once: "a" }, { idempotencyKey: "first" });
    const { resetAt } = await call();
    service.time += 1_000;
    expect(await call()).toMatchObject({ allowed: false, resetAt, retryAfterMs: MONTH_MS - 1_000 });
  });

  it("counts nothing if its counter is deleted before the refusal is replayed", async () => {
    const { client } = await useUp();
    await client.limit(MONTHLY, { idempotencyKey: "first" });
    await client.delete(MONTHLY.key);
    expect(await client.limit(MONTHLY, { idempotencyKey: "first" })).toMatchObject({ allowed: false });
    expect(await client.get(MONTHLY.key)).toBeUndefined();
  });

  it("gets its TTL from a cost that never fits", async () => {
    const { client } = await useUp();
    const { retryAfterMs, resetAt } = await client.limit({ ...MONTHLY, cost: 101 });
    expect(retryAfterMs).toBe(Infinity);
    expect((await client.get(MONTHLY.key))?.expiresAt).toEqual(expect.any(String));
    expect(await client.get(MONTHLY.key)).toMatchObject({ value: 100n, expiresAt: resetAt });
  });

  it("starts together with the other windows of its list, which reports the longest wait and counts nothing", async () => {
    const { client, service } = await useUp("daily");
    const list = [{ key: "all", max: 9, window: "1d" }, { key: "daily", max: 100, window: "1d" }, MONTHLY];
    const refusal = { allowed: false, position: 2, used: 100n, windowMs: MONTH_MS, retryAfterMs: MONTH_MS };
    expect(await client.limit(list)).toMatchObject(refusal);
    expect(await client.get("all")).toBeUndefined();
    service.time += MONTH_MS;
    expect(await client.limit(list)).toMatchObject({ allowed: true });
  });

  it("gets its TTL in a list that is too long for a limit check", async () => {
    const { client } = await useUp();
    const others = Array.from({ length: LIMITS_MAX }, (_, at) => ({ key: `other:${at}`, max: 9 }));
    const refusal = { position: LIMITS_MAX, retryAfterMs: MONTH_MS };
    expect(await client.limit([...others, MONTHLY])).toMatchObject(refusal);
  });

  it("is refused even if the check that starts the window fails, and gets its TTL from the next call", async () => {
    const cluster = await useUp();
    cluster.intercept = async (line, send) =>
      line === "POST /v1/limit"
        ? Response.json({ code: "NOT_FOUND", outcome: "not-applied" }, { status: 404 })
        : send();
    expect(await cluster.client.limit(MONTHLY)).toMatchObject({ allowed: false, retryAfterMs: Infinity });
    cluster.intercept = undefined;
    expect(await cluster.client.limit(MONTHLY)).toMatchObject({ allowed: false, retryAfterMs: MONTH_MS });
  });
});
