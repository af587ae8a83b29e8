/** `limit()` against the real API and state machine, with a clock that the tests set. */

import { describe, expect, it } from "vitest";
import { type KeyedQuota, type Quota, RaftallyClient, Refused } from "../../src/client/index.ts";
import { makeBench } from "../api/kit.ts";
import type { MemoryService } from "../api/memory-service.ts";
import { fakeNode, problem } from "./fake-node.ts";
import { clientOf, failure } from "./kit.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

function start(): { readonly client: RaftallyClient; readonly service: MemoryService } {
  const { api, service } = makeBench();
  service.time = Date.parse("2030-03-10T12:15:00Z");
  const client = new RaftallyClient({
    urls: ["http://localhost"],
    discoverMs: 0,
    fetch: async (input, init) => api.request(String(input), init),
  });
  return { client, service };
}

const allowed = (remaining: bigint, position = 0): object => ({
  allowed: true,
  remaining,
  retryAfterMs: 0,
  position,
});
const denied = (remaining: bigint, retryAfterMs: number, position = 0): object => ({
  allowed: false,
  remaining,
  retryAfterMs,
  position,
});

describe("one quota", () => {
  it("allows calls up to the maximum, and again after the reported wait", async () => {
    const { client, service } = start();
    const call = (): Promise<unknown> => client.limit("k", { max: 2, window: "1m" });
    expect(await call()).toEqual(allowed(1n));
    service.time += 20_000;
    expect(await call()).toEqual(allowed(0n));
    expect(await call()).toEqual(denied(0n, 40_000));
    service.time += 40_000;
    expect(await call()).toEqual(allowed(1n));
  });

  it("resets at the end of the period in its time zone, and keeps the counter for longer", async () => {
    const { client } = start();
    const quota = { max: 1, per: "day", zone: "Asia/Tokyo", expires: "2d" } as const;
    expect(await client.limit("k", quota)).toEqual(allowed(0n));
    expect(await client.limit("k", quota)).toEqual(denied(0n, 2 * HOUR_MS + 45 * MINUTE_MS));
    expect(await client.get("k:2030-03-10")).toMatchObject({
      value: 1n,
      expiresAt: "2030-03-12T15:00:00.000Z",
    });
  });

  it("counts nothing for a cost that does not fit, and then allows a smaller cost", async () => {
    const { client } = start();
    const call = (cost: number): Promise<unknown> => client.limit("k", { max: 10, window: "1m", cost });
    expect(await call(7)).toEqual(allowed(3n));
    expect(await call(4)).toEqual(denied(3n, MINUTE_MS));
    expect(await call(3)).toEqual(allowed(0n));
    expect(await call(0)).toEqual(allowed(0n));
  });

  it("reports an infinite wait if the cost exceeds the maximum or the counter never resets", async () => {
    const { client } = start();
    expect(await client.limit("a", { max: 10, per: "hour", cost: 11 })).toEqual(denied(10n, Infinity));
    expect(await client.limit("b", { max: 1 })).toEqual(allowed(0n));
    expect(await client.limit("b", { max: 1 })).toEqual(denied(0n, Infinity));
  });

  it("reports nothing left after the maximum was lowered below the count", async () => {
    const { client } = start();
    await client.limit("k", { max: 10, window: "1m", cost: 8, once: "a" });
    expect(await client.limit("k", { max: 5, window: "1m" })).toEqual(denied(0n, MINUTE_MS));
    expect(await client.limit("k", { max: 5, window: "1m", once: "a" })).toEqual(allowed(0n));
  });

  it("counts a call that is repeated with its idempotency key once", async () => {
    const { client } = start();
    const call = (): Promise<unknown> => client.limit("k", { max: 1, window: "1m" }, { idempotencyKey: "a" });
    expect([await call(), await call()]).toEqual([allowed(0n), allowed(0n)]);
  });

  it("throws for every failure other than a reached limit", async () => {
    const { client } = start();
    expect(await failure(client.limit("k", { max: 1, window: "soon" }))).toMatchObject({
      code: "INVALID_BODY",
    });
    const leaderless = clientOf(await fakeNode(problem("NO_LEADER", {}, { "retry-after": "60" })));
    expect(await failure(leaderless.limit("k", { max: 1 }))).toMatchObject({ name: "Unavailable" });
  });
});

describe("several quotas", () => {
  it("are charged together or not at all, and the result describes the tightest", async () => {
    const { client, service } = start();
    const call = (cost: number): Promise<unknown> =>
      client.limit([
        { key: "k", max: 3, per: "hour" },
        { key: "k", max: 10, per: "day", cost },
      ]);
    expect(await call(1)).toEqual(allowed(2n, 0));
    expect(await call(9)).toEqual(allowed(0n, 1));
    expect(await call(1)).toEqual(denied(0n, 11 * HOUR_MS + 45 * MINUTE_MS, 1));
    expect(await client.get("k", { per: "hour" })).toMatchObject({ value: 2n });
    service.time += 12 * HOUR_MS;
    expect(await call(1)).toEqual(allowed(2n, 0));
  });

  it("report the longest wait if more than one is used up", async () => {
    const { client } = start();
    const quotas = [
      { key: "k", max: 1, per: "hour" },
      { key: "k", max: 1, per: "day" },
      { key: "burst", max: 1, window: "1s" },
    ] as const;
    await client.limit(quotas);
    expect(await client.limit(quotas)).toEqual(denied(0n, 11 * HOUR_MS + 45 * MINUTE_MS, 1));
  });

  it("report an infinite wait if a used-up quota never resets", async () => {
    const { client } = start();
    const quotas = [
      { key: "k", max: 1, per: "hour" },
      { key: "trial", max: 1 },
    ] as const;
    await client.limit(quotas);
    expect(await client.limit(quotas)).toEqual(denied(0n, Infinity, 1));
  });

  it("may limit the calendar month and the billing month of one key", async () => {
    const { client, service } = start();
    // The API resolves billing months with the real clock.
    service.time = Date.now();
    const quotas = [
      { key: "k", max: 5, per: "month" },
      { key: "k", max: 1, per: "month", anchor: new Date("2020-01-15T09:30:00Z") },
    ] as const;
    expect(await client.limit(quotas)).toEqual(allowed(0n, 1));
    const { retryAfterMs } = await client.limit(quotas);
    expect(new Date(service.time + retryAfterMs).toISOString()).toMatch(/-15T09:30:00.000Z$/);
  });

  it("take the options as the second argument", async () => {
    const { client } = start();
    const call = (): Promise<unknown> => client.limit([{ key: "k", max: 1 }], { idempotencyKey: "a" });
    expect([await call(), await call()]).toEqual([allowed(0n), allowed(0n)]);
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
    [undefined, "no quota"],
    [{ window: "1m" }, "no max"],
    [{ max: -1 }, "negative max"],
    [{ max: 1, cost: -1 }, "negative cost"],
    [{ max: 1, cost: 0.5 }, "fractional cost"],
    [{ max: 1, window: 60 }, "number as window"],
    [{ max: 1, window: "1m", per: "day" }, "window and per"],
    [{ max: 1, expires: "1m" }, "expires without per"],
    [{ max: 1, by: 2 }, "by for cost"],
    [{ max: 1, windowMs: 5 }, "windowMs for window"],
  ])("%o", (quota, message) => expectRefusal((client) => client.limit("k", quota as Quota), message));

  it.each([
    [[], "empty list"],
    [[null], "null in the list"],
    [[{ max: 1 }], "no key"],
    [
      [
        { key: "k", max: 1, window: "1s" },
        { key: "k", max: 9, window: "1m" },
      ],
      "repeated key",
    ],
  ])("%j", (quotas, message) => expectRefusal((client) => client.limit(quotas as KeyedQuota[]), message));
});
