import { afterEach, expect, it, vi } from "vitest";
import { OutcomeUnknown } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const API = { policy: "api", subject: "acme" };
const JOBS = { policy: "jobs", subject: "acme" };
const TOKENS = { policy: "tokens", subject: "acme" };

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

/** Uses up three policies. The clocks then move only through `pass`. */
async function start() {
  const cluster = memoryCluster();
  const { client, service } = cluster;
  await client.policies.put("api", { max: 1, window: "10s" });
  await client.policies.put("jobs", { max: 1, algorithm: "concurrent" });
  await client.policies.put("tokens", { max: 1, per: "month" });
  await client.limit(API);
  const holder = await client.reserve([JOBS, TOKENS], { hold: "10m" });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  const random = vi.spyOn(Math, "random").mockReturnValue(0);
  const startedAt = service.time;
  /** The time of each request, in ms since the start. */
  const times: number[] = [];
  cluster.intercept = (_, send) => {
    times.push(service.time - startedAt);
    return send();
  };
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 100) {
      // A request takes several turns of the event loop.
      for (let turn = 0; turn < 10; turn++) await vi.advanceTimersByTimeAsync(0);
      service.time += 100;
      await vi.advanceTimersByTimeAsync(100);
    }
  };
  return { cluster, client, holder, random, times, pass };
}

it("waitForLimit sleeps for the refusal's retry time plus jitter, checks again, and counts the call once", async () => {
  const { client, random, times, pass } = await start();
  random.mockReturnValue(0.5);
  const result = client.waitForLimit(API);
  await pass(12_000);
  expect(times).toEqual([0, 10_500]);
  expect(await result).toMatchObject({ allowed: true, used: 1n });
});

it("waitForLimit uses a new idempotency key when it checks again after a denial, for a quota that is given inline instead of as a policy", async () => {
  const { cluster, client, pass } = await start();
  const quota = { max: 1, window: "2s" };
  await client.limit("mails", quota);
  const before = cluster.sent.length;
  const result = client.waitForLimit("mails", quota, { waitMs: 5_000 });
  await pass(6_000);
  expect(await result).toMatchObject({ allowed: true, used: 1n });
  expect(new Set(cluster.sent.slice(before).map(({ headers }) => headers.get("idempotency-key"))).size).toBe(
    2,
  );
});

it.each([
  ["the cost exceeds the policy's maximum", { ...API, cost: 2 }, Infinity],
  ["the cost would exceed the maximum even if all holds were released", { ...TOKENS, cost: 2 }, 60_000],
  ["the cost exceeds the number of concurrency slots", { ...JOBS, cost: 2 }, 60_000],
  ["the limit resets after the deadline", API, 5_000],
  ["one limit of a list resets after the deadline", [TOKENS, API], 5_000],
  ["waitMs is 0", JOBS, 0],
])("waitForLimit returns the refusal without waiting if %s", async (_, limits, waitMs) => {
  const { client, times } = await start();
  expect(await client.waitForLimit(limits, { waitMs })).toMatchObject({ allowed: false });
  expect(times).toEqual([0]);
});

it.each([
  ["a concurrency slot", JOBS],
  ["a hold", TOKENS],
  ["a concurrency slot and a hold", [JOBS, TOKENS]],
])(
  "waitForLimit stops waiting after the early release of %s by another caller, and returns an allowed result",
  async (_, limits) => {
    const { client, holder, pass } = await start();
    const result = client.waitForLimit(limits, { waitMs: 5_000, event: "next", hold: "1m" });
    await pass(1_500);
    await holder.settle({ tokens: 0 });
    await pass(1_000);
    expect(await result).toMatchObject({ allowed: true, remaining: 0n });
  },
);

it("waitForLimit checks a last time at its deadline, and returns the refusal if the limit is still used up", async () => {
  const { client, times, pass } = await start();
  const result = client.waitForLimit(JOBS, { waitMs: 1_500 });
  await pass(3_000);
  expect(times).toEqual([0, 1_000, 1_500]);
  expect(await result).toMatchObject({ allowed: false });
});

it("waitForLimit awaits the result of a limit check that is still in flight at its deadline", async () => {
  const { cluster, client, pass } = await start();
  cluster.intercept = (_, send) => pass(500).then(send);
  const result = await client.waitForLimit({ ...API, subject: "initech" }, { waitMs: 100 });
  expect(result).toMatchObject({ allowed: true, used: 1n });
});

it("waitForLimit throws OutcomeUnknown, and does not count a second time, if all responses to its check are lost", async () => {
  const { cluster, client, pass } = await start();
  cluster.intercept = (_, send) => send().then(() => Promise.reject(new TypeError("lost")));
  const error = failure(client.waitForLimit("mails", { max: 9 }, { timeoutMs: 200 }));
  await pass(2_000);
  cluster.intercept = undefined;
  expect(await error).toBeInstanceOf(OutcomeUnknown);
  expect(await client.get("mails")).toMatchObject({ value: 1n });
});

it("waitForLimit rejects with the signal's reason when it is aborted during a wait of a month", async () => {
  const { client, times, pass } = await start();
  const controller = new AbortController();
  const limit = { key: "mails", max: 1, window: "30d" };
  await client.limit(limit);
  const error = failure(client.waitForLimit(limit, { waitMs: Infinity, signal: controller.signal }));
  await pass(500);
  controller.abort();
  expect(await error).toBe(controller.signal.reason);
  expect(times).toEqual([0, 0]);
});

it("waitForLimit throws before it sends anything if it is given an idempotency key, or a waitMs that is negative or not a number", async () => {
  const { client, times } = await start();
  await expect(client.waitForLimit(API, { idempotencyKey: "a" } as never)).rejects.toMatchObject({
    code: "INVALID_BODY",
  });
  for (const waitMs of [-1, Number.NaN, "5" as never])
    await expect(client.waitForLimit(API, { waitMs })).rejects.toBeInstanceOf(RangeError);
  expect(times).toEqual([]);
});
