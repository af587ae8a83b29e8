/** The middleware during floods, stalls and outages, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  type LimitOptions,
  type LimitResult,
  OutcomeUnknown,
  type RaftallyClient,
  type RateLimitOptions,
  Unavailable,
} from "../../src/client/index.ts";
import { Allowance, Allowances } from "../../src/client/middleware/allowance.ts";
import { requestLimiter } from "../../src/client/middleware/request-limiter.ts";

const HOUR_MS = 3_600_000;

/** Raising this moves the clock without running timers, as a blocked event loop does. */
let stalledMs = 0;
beforeEach(() => {
  vi.useFakeTimers({ now: 0, toFake: ["Date", "setTimeout", "setInterval", "clearInterval"] });
  vi.spyOn(performance, "now").mockImplementation(() => Date.now() + stalledMs);
  vi.spyOn(globalThis, "setInterval");
  vi.spyOn(globalThis, "clearInterval");
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

/** `vi.getTimerCount` would also count a timeout that code from an earlier test file has set in this process. */
function countRunningIntervals(): number {
  const cleared = new Set(vi.mocked(clearInterval).mock.calls.flat());
  return vi.mocked(setInterval).mock.results.filter(({ value }) => !cleared.has(value)).length;
}

/** Counts each check on arrival, once for each key, and responds after `latencyMs` unless the check times out. */
class SlowCluster {
  latencyMs = 100;
  isEnforced = true;
  readonly used = new Map<string, bigint>();
  readonly results: LimitResult[] = [];
  readonly #max: bigint;

  constructor(max: bigint) {
    this.#max = max;
  }

  async limit({ subject, cost }: { subject: string; cost: bigint }, options: LimitOptions): Promise<unknown> {
    const { timeoutMs = 0, idempotencyKey = `${this.results.push(this.count(subject, cost)) - 1}` } = options;
    const deadline = performance.now() + timeoutMs;
    await new Promise((resolve) => setTimeout(resolve, Math.min(this.latencyMs, timeoutMs)));
    if (performance.now() >= deadline) throw new OutcomeUnknown(idempotencyKey, "timeout", []);
    return this.results[Number(idempotencyKey)];
  }

  count(subject: string, cost: bigint): LimitResult {
    const [limit, before] = [this.#max, this.used.get(subject) ?? 0n];
    const allowed = !this.isEnforced || before + cost <= limit;
    const used = allowed ? before + cost : before;
    this.used.set(subject, used);
    const amounts = { limit, used, remaining: used > limit ? 0n : limit - used, exceeded: used > limit };
    const times = { windowMs: HOUR_MS, resetAfterMs: HOUR_MS, retryAfterMs: allowed ? 0 : HOUR_MS };
    return { allowed, position: 0, ...amounts, ...times, ...(!this.isEnforced && { enforce: false }) };
  }
}

function start(max: bigint, options: Partial<RateLimitOptions<[string], unknown>> = {}) {
  const cluster = new SlowCluster(max);
  const onError = vi.fn();
  const decide = requestLimiter<[string]>(cluster as unknown as RaftallyClient, {
    policy: "api",
    subject: (name) => name,
    fail: "open",
    onError,
    ...options,
  });
  /** Starts concurrent requests. The returned object counts their statuses as they end. */
  const send = (subject: string, count: number): Record<number, number> => {
    const statuses: Record<number, number> = {};
    for (let left = count; left > 0; left--)
      void decide(subject).then(({ refusal: { status } = { status: 200 } }) => {
        statuses[status] = (statuses[status] ?? 0) + 1;
      });
    return statuses;
  };
  const run = async (subject: string, count: number, ms = 1_000): Promise<Record<number, number>> => {
    const statuses = send(subject, count);
    await vi.advanceTimersByTimeAsync(ms);
    return statuses;
  };
  return { cluster, onError, send, run };
}

describe("in the rate limit middleware, a flood of requests from one subject", () => {
  it("is served up to its rate limit with few checks at the cluster, and does not delay another subject", async () => {
    const { cluster, onError, send, run } = start(100n);
    const flood = send("flood", 2_000);
    expect(await run("other", 1, 100)).toEqual({ 200: 1 });
    await vi.advanceTimersByTimeAsync(200);
    expect(flood).toEqual({ 200: 100, 429: 1_900 });
    expect(cluster.results.length).toBeLessThan(300);
    expect(onError).not.toHaveBeenCalled();
    expect(countRunningIntervals()).toBe(0);
  });

  it.each([
    ["served in full under a limit of 5,000", 5_000n, true, { 200: 2_000 }],
    [
      "served 1,500 times under a limit of 1,500, and gets 429 for the rest",
      1_500n,
      true,
      { 200: 1_500, 429: 500 },
    ],
    ["served in full under a limit of 1,500 that is not enforced", 1_500n, false, { 200: 2_000 }],
  ])("(2,000 requests) is %s", async (_, max, isEnforced, expected) => {
    const { cluster, run } = start(max);
    cluster.isEnforced = isEnforced;
    expect(await run("a", 2_000, 350)).toEqual(expected);
    expect(cluster.used.get("a")).toBe(BigInt(expected[200]));
  });

  it("is refused by the cluster itself at least once, so that a quota stores its notice", async () => {
    const { cluster, run } = start(1_500n);
    expect(await run("a", 2_000, 350)).toEqual({ 200: 1_500, 429: 500 });
    expect(cluster.results.at(-1)).toMatchObject({ allowed: false, remaining: 0n });
  });

  it("is served exactly up to its rate limit although the first checks time out", async () => {
    const { cluster, run, send } = start(10n);
    cluster.latencyMs = Infinity;
    const other = send("b", 11);
    const flood = await run("a", 500, 400);
    cluster.latencyMs = 100;
    await vi.advanceTimersByTimeAsync(60_000);
    expect(flood).toEqual({ 200: 10, 429: 490 });
    expect(other).toEqual({ 200: 10, 429: 1 });
  });

  it.each([
    ["open", 200],
    ["local", 200],
    ["closed", 503],
  ] as const)(
    "whose limit checks all time out, with the option fail: %s, gets status %i for every request once the circuit breaker opens",
    async (fail, status) => {
      const { cluster, run } = start(10n, { fail });
      cluster.latencyMs = Infinity;
      expect(await run("a", 500, 1_500)).toEqual({ [status]: 500 });
    },
  );
});

it("retries a limit check that timed out while the event loop was blocked, and counts it once", async () => {
  const { send, onError } = start(2n);
  const statuses = send("a", 3);
  stalledMs += 1_000;
  await vi.advanceTimersByTimeAsync(60_000);
  expect(statuses).toEqual({ 200: 2, 429: 1 });
  expect(onError).not.toHaveBeenCalled();
});

it("the open circuit breaker sends a new probe after a probe that never completes, and closes once the cluster responds", async () => {
  const { cluster, run } = start(5n, { fail: "closed" });
  cluster.latencyMs = Infinity;
  for (let round = 0; round < 3; round++) await run("a", 1, 2_000);
  vi.spyOn(cluster, "limit").mockReturnValueOnce(new Promise(() => undefined));
  expect(await run("a", 2, 2_000)).toEqual({ 503: 2 });
  cluster.latencyMs = 100;
  await run("a", 1);
  expect(await run("a", 1)).toEqual({ 200: 1 });
});

it("the middleware serves requests again after a long outage, although one limit check never completes, as in a cancelled Cloudflare Worker", async () => {
  const { cluster, run } = start(5n, { fail: "closed" });
  cluster.latencyMs = Infinity;
  for (let round = 0; round < 3; round++) await run("a", 1, 6_000);
  vi.spyOn(cluster, "limit").mockReturnValueOnce(new Promise(() => undefined));
  expect(await run("a", 2, 2_000)).toEqual({ 503: 1 });
  cluster.latencyMs = 100;
  expect(await run("a", 1)).toEqual({ 200: 1 });
});

it("lets no request wait during an outage if a short stall makes each probe repeat", async () => {
  const { cluster, run } = start(100n, { fail: "closed" });
  cluster.latencyMs = Infinity;
  for (let round = 0; round < 3; round++) await run("a", 1, 250);
  const limit = vi.spyOn(cluster, "limit");
  for (let round = 0; round < 40; round++) {
    const served = run("a", 1, 0);
    await vi.advanceTimersByTimeAsync(1);
    stalledMs += 100;
    await vi.advanceTimersByTimeAsync(700);
    await served;
  }
  expect(new Set(limit.mock.calls.map(([, { dryRun }]) => dryRun))).toEqual(new Set([true]));
});

describe("the open circuit breaker, whose probes time out while the event loop stands still,", () => {
  /** Only probes fail afterwards. `serveAfter` lets `ms` pass without running timers, and then sends a request. */
  async function open(options: Partial<RateLimitOptions<[string], unknown>> = {}) {
    const { cluster, run } = start(100n, { fail: "closed", ...options });
    cluster.latencyMs = Infinity;
    for (let round = 0; round < 3; round++) await run("a", 1, options.timeoutMs ?? 250);
    const probes: (() => void)[] = [];
    const checks = vi.fn(() => cluster.count("a", 1n));
    cluster.limit = async (_, { dryRun, timeoutMs = 0 }) => {
      if (!dryRun) return checks();
      const deadline = performance.now() + timeoutMs;
      while (performance.now() < deadline) await new Promise<void>((wake) => probes.push(wake));
      throw new Unavailable("UNREACHABLE", "timeout", []);
    };
    const serveAfter = async (ms: number): Promise<Record<number, number>> => {
      stalledMs += ms;
      for (const wake of probes.splice(0)) wake();
      await vi.advanceTimersByTimeAsync(0);
      return run("a", 1, 0);
    };
    await serveAfter(options.pauseMs ?? 1_000);
    return { checks, serveAfter };
  }

  it.each([
    [300, 1_000],
    [1_300, 1_000],
    [3_000, 1_000],
    [60_000, 1_000],
    [700, 5_000],
    [3_000, 5_000],
    [6_000, 5_000],
  ])(
    "closes within six pauses in a process that is frozen for %i ms between requests, with a pause of %i ms",
    async (frozenMs, pauseMs) => {
      const { serveAfter } = await open({ pauseMs });
      for (let ms = frozenMs; ms < 5 * pauseMs; ms += frozenMs) await serveAfter(frozenMs);
      for (let round = 0; round < 12; round++) expect(await serveAfter(frozenMs)).toEqual({ 200: 1 });
    },
  );

  it.each([{}, { timeoutMs: 2_000, pauseMs: 200 }])(
    "lets no request of a busy route wait for a check, with the options %j",
    async (options) => {
      const { checks, serveAfter } = await open(options);
      for (let round = 0; round < 300; round++) expect(await serveAfter(100)).toEqual({ 503: 1 });
      expect(checks).not.toHaveBeenCalled();
    },
  );
});

it("a circuit breaker that one limiter opened also skips the checks of the client's other limiters, except those with a different timeout", async () => {
  const { cluster, run } = start(0n);
  cluster.latencyMs = 300;
  for (let round = 0; round < 3; round++) await run("a", 1, 300);
  const decide = (timeoutMs: number) =>
    requestLimiter(cluster as unknown as RaftallyClient, {
      policy: "other",
      subject: () => "a",
      timeoutMs,
    })();
  const limit = vi.spyOn(cluster, "limit");
  const [same, patient] = [decide(250), decide(1_000)];
  await vi.advanceTimersByTimeAsync(300);
  expect([(await same).refusal?.status, (await patient).refusal?.status]).toEqual([undefined, 429]);
  expect(limit).toHaveBeenCalledOnce();
});

it("reports a failed probe to onError, and reopens the circuit breaker at the first failure after recovery", async () => {
  const { cluster, onError, run } = start(5n, { fail: "closed" });
  cluster.latencyMs = Infinity;
  for (let round = 0; round < 3; round++) await run("a", 1, 1_300);
  expect(await run("b", 1, 0)).toEqual({ 503: 1 });
  await vi.advanceTimersByTimeAsync(1_300);
  expect(onError).toHaveBeenLastCalledWith(expect.any(OutcomeUnknown), "b");
  cluster.latencyMs = 100;
  await run("a", 1);
  cluster.latencyMs = Infinity;
  expect(await run("a", 1, 0)).toEqual({});
  await vi.advanceTimersByTimeAsync(300);
  expect(await run("a", 1, 0)).toEqual({ 503: 1 });
});

it("in an outage, fail: local serves a known subject its remaining quota, then its limit in each new window, and gives a new subject that limit", async () => {
  const { cluster, run } = start(5n, { fail: "local" });
  await run("a", 2);
  cluster.latencyMs = Infinity;
  expect(await run("a", 10)).toEqual({ 200: 3, 429: 7 });
  expect(await run("b", 10, 3_000)).toEqual({ 200: 5, 429: 5 });
  for (let round = 0; round < 3; round++) expect(await run("a", 10)).toEqual({ 429: 10 });
  for (let window = 0; window < 2; window++) {
    await vi.advanceTimersByTimeAsync(HOUR_MS);
    expect(await run("a", 10)).toEqual({ 200: 5, 429: 5 });
  }
});

describe("requests whose limit checks time out in an overload", () => {
  async function overload(fail: "open" | "closed") {
    const started = start(5n, { fail });
    const { cluster, send, run } = started;
    await run("a", 2);
    /** Returns the statuses of ten requests that time out. */
    const burst = (): Promise<Record<number, number>> => {
      const statuses = send("a", 10);
      return vi.advanceTimersByTimeAsync(300).then(() => statuses);
    };
    const limit = cluster.limit.bind(cluster);
    cluster.limit = async (check, options) =>
      check.subject === "fast" ? cluster.count("fast", 0n) : limit(check, options);
    cluster.latencyMs = Infinity;
    return { ...started, burst };
  }

  it("are limited from the last known quota, even by fail-open middleware, if another subject's check has just succeeded", async () => {
    const { send, burst } = await overload("open");
    const first = burst();
    send("fast", 1);
    expect(await first).toEqual({ 200: 3, 429: 7 });
    for (let round = 0; round < 8; round++) expect(await burst()).toEqual({ 429: 10 });
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await burst()).toEqual({ 200: 10 });
  });

  it("are limited from the last known quota, even by fail-open middleware, if 100 other subjects are waiting for checks too", async () => {
    const { send, burst } = await overload("open");
    for (let at = 0; at < 100; at++) send(`other-${at}`, 1);
    expect(await burst()).toEqual({ 200: 3, 429: 7 });
  });

  it("are served by fail-open middleware if no other check succeeds either", async () => {
    expect(await (await overload("open")).burst()).toEqual({ 200: 10 });
  });

  it("are refused with 503 by fail-closed middleware, even if another check succeeds", async () => {
    const { send, burst } = await overload("closed");
    const first = burst();
    send("fast", 1);
    expect(await first).toEqual({ 503: 10 });
  });
});

it.each([
  ["keeps", 9_999, 8, true],
  ["evicts", 20_000, 8, false],
  ["evicts", 500, 10_240, false],
])(
  "the middleware's size-limited cache of quotas %s its oldest subject after %i more subjects of %i characters",
  (_, count, length, isKept) => {
    const [memory, allowance] = [new Allowances(), new Allowance(new SlowCluster(1n).count("a", 1n))];
    memory.set("a", allowance);
    for (let at = 0; at < count; at++) memory.set(`${at}`.padEnd(length), allowance);
    expect(memory.get("a") !== undefined).toBe(isKept);
  },
);

it("keeps refusing a flooding subject, and serves others, while the cluster responds with TOO_MANY_REQUESTS", async () => {
  const { cluster, send } = start(5n);
  send("flood", 10);
  await vi.advanceTimersByTimeAsync(1_000);
  cluster.limit = () => Promise.reject(new Unavailable("TOO_MANY_REQUESTS", "throttled", []));
  for (let round = 0; round < 6; round++) {
    const statuses = [send("flood", 10), send(`other${round}`, 1)];
    await vi.advanceTimersByTimeAsync(300);
    expect(statuses).toEqual([{ 429: 10 }, { 200: 1 }]);
  }
});

it("500 concurrent requests from one IPv6 /64 that the policy counts as one subject share a queue, so only 32 checks are sent at once", async () => {
  const { cluster, send } = start(5n);
  const count = cluster.count.bind(cluster);
  cluster.count = (_, cost) => ({ ...count("network", cost), network: "2001:db8:0:0::/64" });
  send("2001:db8::1", 1);
  await vi.advanceTimersByTimeAsync(1_000);
  for (let host = 0; host < 500; host++) send(`2001:db8::${host}`, 1);
  await vi.advanceTimersByTimeAsync(1);
  expect(cluster.results).toHaveLength(1 + 32);
});

it.each([
  [
    "shares one local limit among the ports of an IPv4 address",
    "203.0.113.7",
    "203.0.113.7",
    { 200: 4, 429: 6 },
  ],
  ["shares one local limit among the ports of an IPv6 address", "[::1]", "0:0:0:0::/64", { 200: 4, 429: 6 }],
  ["keeps the ports apart if the policy does", "203.0.113.7", undefined, { 200: 5, 429: 5 }],
])("in an outage, the middleware %s", async (_, address, network, expected) => {
  const { cluster, send } = start(5n, { fail: "local" });
  const count = cluster.count.bind(cluster);
  cluster.count = (subject, cost) => ({ ...count(subject, cost), ...(network && { network }) });
  send(`${address}:1`, 1);
  await vi.advanceTimersByTimeAsync(1_000);
  cluster.limit = () => Promise.reject(new Unavailable("NO_LEADER", "down", []));
  const statuses = send(`${address}:2`, 10);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(statuses).toEqual(expected);
});

it("enforces a subject's last known remaining quota locally while the cluster responds with TOO_MANY_REQUESTS", async () => {
  const { cluster, send } = start(5n);
  send("flood", 1);
  await vi.advanceTimersByTimeAsync(1_000);
  cluster.limit = () => Promise.reject(new Unavailable("TOO_MANY_REQUESTS", "throttled", []));
  const statuses = send("flood", 10);
  await vi.advanceTimersByTimeAsync(300);
  expect(statuses).toEqual({ 200: 4, 429: 6 });
});

it.each([
  [
    "it has used up its limit, while checks fail because the client's queue is full",
    new Unavailable("OVERLOADED", "queue", []),
  ],
  [
    "it has used up its limit, while retried checks are shed with OVERLOADED",
    new OutcomeUnknown("key", "lost", [{ url: "http://a", result: "OVERLOADED (shed)" }]),
  ],
])("keeps refusing a subject after %s", async (_, error) => {
  const { cluster, run } = start(5n);
  await run("a", 6);
  cluster.limit = () => Promise.reject(error);
  for (let round = 0; round < 6; round++) expect(await run("a", 1)).toEqual({ 429: 1 });
});

it("does not retry limit checks that the node has shed with OVERLOADED", async () => {
  const { cluster, run } = start(5n);
  const shed = new Unavailable("OVERLOADED", "shed", [{ url: "http://a", result: "OVERLOADED (shed)" }]);
  const limit = vi.spyOn(cluster, "limit").mockRejectedValue(shed);
  await run("a", 33);
  expect(limit).toHaveBeenCalledTimes(33);
});

it("the middleware keeps limiting, instead of failing open, after one check fails because the server has discarded its deduplication record", async () => {
  const { cluster, send } = start(5n);
  const limit = cluster.limit.bind(cluster);
  const forgotten = new OutcomeUnknown(undefined, "forgotten", [], undefined, { session: 1, seq: 1 });
  cluster.limit = (check, options) =>
    check.subject === "lost" ? Promise.reject(forgotten) : limit(check, options);
  send("flood", 100);
  send("lost", 1);
  await vi.advanceTimersByTimeAsync(1);
  const statuses = send("flood", 100);
  await vi.advanceTimersByTimeAsync(5_000);
  expect(statuses).toEqual({ 429: 100 });
});

it("frees a concurrency slot that one limit check took for several HTTP requests only when the last of them ends", async () => {
  const slots = new Map<string, bigint>();
  const limit = async (target: { cost: bigint } | { event: string }[]): Promise<unknown> => {
    if (Array.isArray(target)) return slots.delete(target[0]?.event ?? "");
    const id = `${slots.size}`;
    slots.set(id, target.cost);
    await new Promise((resolve) => setTimeout(resolve, 100));
    return { allowed: true, limit: 9_999n, used: 0n, remaining: 9_999n, retryAfterMs: 0, slot: { id } };
  };
  const decide = requestLimiter<[]>({ limit } as unknown as RaftallyClient, {
    policy: "jobs",
    subject: () => "a",
  });
  const deciding = Promise.all(Array.from({ length: 1_000 }, () => decide()));
  await vi.advanceTimersByTimeAsync(1_000);
  const [last, ...others] = (await deciding).reverse();
  for (const { end } of [...others, ...others]) end?.();
  await vi.advanceTimersByTimeAsync(0);
  expect([...slots.values()].map((cost) => cost > 1n)).toEqual([true]);
  last?.end?.();
  await vi.advanceTimersByTimeAsync(0);
  expect([slots.size, countRunningIntervals()]).toEqual([0, 0]);
});
