/** Plain quotas, which the client sends as increments, after a deploy has shortened their window. */

import { expect, it } from "vitest";
import { DAY_MS } from "../../src/base/index.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const HOUR_MS = 3_600_000;
const HOURLY = { key: "searches:ada", max: 100, window: "1h" };

async function useDailyWindow(cost: number): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  await cluster.client.limit(HOURLY.key, { max: 2_000, window: "1d", cost });
  return cluster;
}

it.for([100, 500])(
  "a caller who has used %i waits an hour, which its retries do not prolong",
  async (used) => {
    const { client, service, sent } = await useDailyWindow(used);
    expect(await client.limit(HOURLY, { idempotencyKey: "first" })).toMatchObject({
      allowed: false,
      used: BigInt(used),
      retryAfterMs: HOUR_MS,
      resetAt: new Date(service.time + HOUR_MS).toISOString(),
    });
    service.time += HOUR_MS - 1_000;
    sent.length = 0;
    expect(await client.limit(HOURLY)).toMatchObject({ allowed: false, retryAfterMs: 1_000 });
    expect(sent).toHaveLength(1);
    service.time += 1_000;
    expect(await client.limit(HOURLY)).toMatchObject({ allowed: true, used: 1n });
  },
);

it("a list caps the window that has refused it, and counts nothing", async () => {
  const { client } = await useDailyWindow(500);
  const result = await client.limit([{ key: "all", max: 1_000, window: "1d" }, HOURLY]);
  expect(result).toMatchObject({ allowed: false, position: 1, retryAfterMs: HOUR_MS });
  expect(await client.get("all")).toBeUndefined();
});

it("the refusal keeps the old wait before cluster version 12", async () => {
  const { client, service } = await useDailyWindow(500);
  service.logVersion = 11;
  expect(await client.limit(HOURLY)).toMatchObject({ allowed: false, retryAfterMs: DAY_MS });
});

it("the refusal is returned even if the check that caps the window fails", async () => {
  const cluster = await useDailyWindow(500);
  cluster.intercept = async (line, send) =>
    line === "POST /v1/limit"
      ? Response.json({ code: "NOT_FOUND", outcome: "not-applied" }, { status: 404 })
      : send();
  expect(await cluster.client.limit(HOURLY)).toMatchObject({ allowed: false, retryAfterMs: DAY_MS });
});
