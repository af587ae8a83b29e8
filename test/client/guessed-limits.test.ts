/** What the middleware does when a limit that it has guessed from other subjects would refuse, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  type LimitOptions,
  type LimitResult,
  OutcomeUnknown,
  type RaftallyClient,
  Refused,
  Unavailable,
} from "../../src/client/index.ts";
import { requestLimiter } from "../../src/client/middleware/request-limiter.ts";

const MONTH_MS = 31 * 86_400_000;

beforeEach(() => {
  vi.useFakeTimers({ now: 0, toFake: ["Date", "setTimeout", "setInterval", "clearInterval"] });
  vi.spyOn(performance, "now").mockImplementation(() => Date.now());
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

/** Subjects that start with "pro" have a limit of 40, and the others of 5. A check counts even if it times out. */
class Cluster {
  latencyMs = 10;
  stalledUntilMs = 0;
  isConcurrent = false;
  /** The subjects of the long probes. */
  readonly probed: string[] = [];
  readonly #used = new Map<string, bigint>();
  readonly #results: LimitResult[] = [];

  async limit({ subject, cost }: { subject: string; cost: bigint }, options: LimitOptions): Promise<unknown> {
    const { timeoutMs = 0, dryRun } = options;
    if (cost === 0n) this.probed.push(subject);
    const key = options.idempotencyKey ?? `${this.#results.push(this.#count(subject, cost, dryRun)) - 1}`;
    const neededMs = this.latencyMs + Math.max(0, this.stalledUntilMs - Date.now());
    await new Promise((resolve) => setTimeout(resolve, Math.min(neededMs, timeoutMs)));
    if (neededMs < timeoutMs) return this.#results[Number(key)];
    throw dryRun ? new Unavailable("UNREACHABLE", "timeout", []) : new OutcomeUnknown(key, "timeout", []);
  }

  #count(subject: string, cost: bigint, isDryRun = false): LimitResult {
    const limit = subject.startsWith("pro") ? 40n : 5n;
    const before = this.#used.get(subject) ?? 0n;
    const allowed = before + cost <= limit;
    const used = allowed ? before + cost : before;
    if (!isDryRun) this.#used.set(subject, used);
    const amounts = { limit, used, remaining: limit - used, exceeded: false };
    const window = !this.isConcurrent && { windowMs: MONTH_MS, resetAfterMs: used > 0n ? MONTH_MS : 0 };
    return { allowed, position: 0, ...amounts, ...window, retryAfterMs: allowed ? 0 : MONTH_MS };
  }
}

interface Reply {
  readonly status: number;
  readonly retryAfter: number;
  readonly waitedMs: number;
}

/** Starts a process that has seen only a subject with a limit of 5. */
async function start(options: object = {}, isConcurrent = false) {
  const cluster = Object.assign(new Cluster(), { isConcurrent });
  const onError = vi.fn();
  const settings = { policy: "api", subject: (name: string) => name, onError, ...options };
  const decide = requestLimiter<[string]>(cluster as unknown as RaftallyClient, settings);
  const request = async (subject: string): Promise<Reply> => {
    const startMs = Date.now();
    const { refusal, headers } = await decide(subject);
    const retryAfter = Number(headers["Retry-After"]);
    return { status: refusal?.status ?? 200, retryAfter, waitedMs: Date.now() - startMs };
  };
  /** Sends the subjects' requests in `rounds` that are `gapMs` apart. */
  const send = async (subjects: string, rounds: number, gapMs: number): Promise<Reply[]> => {
    const replies: Promise<Reply>[] = [];
    for (let round = 0; round < rounds; round++) {
      replies.push(...subjects.split(" ").map(request));
      // A rejection is awaited only after the last round.
      replies.at(-1)?.catch(() => undefined);
      await vi.advanceTimersByTimeAsync(gapMs);
    }
    let hasEnded = false;
    const all = Promise.all(replies).finally(() => {
      hasEnded = true;
    });
    all.catch(() => undefined);
    while (!hasEnded) await vi.advanceTimersByTimeAsync(50);
    return all;
  };
  await send("seen", 1, 0);
  return { cluster, onError, send };
}

function countServed(replies: readonly Reply[]): number {
  return replies.filter(({ status }) => status === 200).length;
}

describe("a subject whose limit is larger than the guess", () => {
  it.for([0, 20, 400])(
    "gets its whole limit while the node stalls for 2 s, with gaps of %i ms",
    async (gapMs) => {
      const { cluster, send } = await start();
      cluster.stalledUntilMs = Date.now() + 2_000;
      expect(countServed(await send("pro", 30, gapMs))).toBe(30);
    },
  );

  it.for([0, 20, 400, 60_000])(
    "gets exactly its limit from a cluster that is 300 ms away, with gaps of %i ms",
    async (gapMs) => {
      const { cluster, send } = await start();
      cluster.latencyMs = 300;
      expect(countServed(await send("pro", 30, gapMs))).toBe(30);
      expect(countServed(await send("pro", 30, 400))).toBe(10);
      expect(cluster.probed).toEqual(["pro"]);
    },
  );

  it("is served if one request costs more than the guess", async () => {
    const { cluster, send } = await start({ cost: (name: string) => (name === "pro" ? 30 : 1) });
    cluster.latencyMs = 300;
    expect((await send("pro", 2, 1_000)).map(({ status }) => status)).toEqual([200, 429]);
  });

  it("gets its own limit after the probe of another subject has succeeded", async () => {
    const { cluster, send } = await start();
    cluster.latencyMs = 300;
    expect(countServed(await send("free pro1 pro2", 20, 0))).toBe(5 + 20 + 20);
  });

  it("keeps the slots of its running requests under a concurrency limit", async () => {
    const { cluster, send } = await start({}, true);
    cluster.latencyMs = 300;
    expect(countServed(await send("pro", 60, 100))).toBe(40);
  });

  it.for([100, 60_000])(
    "gets its limit once a slow cluster is back after a failed probe, with gaps of %i ms",
    async (gapMs) => {
      const { cluster, send } = await start();
      cluster.latencyMs = Infinity;
      expect(countServed(await send("pro", 8, 1_000))).toBe(5);
      cluster.latencyMs = 300;
      await send("seen", 50, gapMs);
      expect(countServed(await send("pro", 10, gapMs))).toBe(10);
    },
  );
});

describe("a flood of an unknown subject", () => {
  it("gets only its limit from a slow cluster that has reported a larger one, and then the real wait", async () => {
    const { cluster, send } = await start();
    cluster.latencyMs = 300;
    await send("pro", 10, 300);
    const replies = await send("free", 500, 5);
    expect(countServed(replies)).toBe(5);
    expect(replies.at(-1)?.retryAfter).toBeGreaterThan(86_400);
    expect(cluster.probed).toEqual(["pro", "free"]);
  });

  it.for([1_000, 100])(
    "waits for one probe in a long outage, and is then refused at once for 5 s, with a pause of %i ms",
    async (pauseMs) => {
      const { cluster, send } = await start({ pauseMs });
      cluster.latencyMs = Infinity;
      const replies = await send("a b c", 400, 150);
      expect(countServed(replies)).toBe(15);
      expect(cluster.probed).toEqual(["a"]);
      expect(Math.max(...replies.map(({ waitedMs }) => waitedMs))).toBeLessThanOrEqual(2_750);
      const late = new Set(replies.slice(3 * 30).map((reply) => JSON.stringify(reply)));
      expect(late).toEqual(new Set([JSON.stringify({ status: 429, retryAfter: 5, waitedMs: 0 })]));
    },
  );

  it("waits for another probe in the next outage", async () => {
    const { cluster, send } = await start();
    for (const subject of ["a", "b"]) {
      cluster.latencyMs = Infinity;
      await send(subject, 50, 100);
      cluster.latencyMs = 10;
      await send("seen", 80, 100);
    }
    expect(cluster.probed).toEqual(["a", "b"]);
  });

  it("waits for no further probe in an overload, in which other checks succeed", async () => {
    const { cluster, send } = await start();
    const limit = cluster.limit.bind(cluster);
    cluster.limit = (check, options) => {
      cluster.latencyMs = check.subject === "seen" ? 10 : Infinity;
      return limit(check, options);
    };
    expect(countServed(await send("flood seen", 200, 100))).toBe(5 + 4);
    expect(cluster.probed).toEqual(["flood"]);
  });
});

describe("a long probe that fails", () => {
  it("gives a wait of 5 s to a cost that exceeds the guess, and reports its error once", async () => {
    const { cluster, onError, send } = await start({ cost: (name: string) => (name === "pro" ? 30 : 1) });
    cluster.latencyMs = Infinity;
    expect(await send("pro", 2, 0)).toMatchObject(new Array(2).fill({ status: 429, retryAfter: 5 }));
    expect(onError.mock.calls.filter(([error]) => error instanceof Unavailable)).toHaveLength(1);
  });

  it("passes an error of configuration to the framework", async () => {
    const { cluster, send } = await start();
    const refusal = new Refused("TOKEN_REQUIRED", "", []);
    cluster.limit = (_, { dryRun }) =>
      Promise.reject(dryRun ? refusal : new Unavailable("NO_LEADER", "", []));
    await expect(send("pro", 6, 0)).rejects.toBe(refusal);
  });
});
