/** What the middleware does by default while no check gets a result, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  type LimitOptions,
  type LimitResult,
  type RaftallyClient,
  Unavailable,
} from "../../src/client/index.ts";
import { requestLimiter } from "../../src/client/middleware/request-limiter.ts";

/** Raising this moves the clock without running timers, as in a frozen process. */
let frozenMs = 0;
beforeEach(() => {
  vi.useFakeTimers({ now: 0, toFake: ["Date", "setTimeout", "setInterval", "clearInterval"] });
  vi.spyOn(performance, "now").mockImplementation(() => Date.now() + frozenMs);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const FREE = { limit: 5n, remaining: 4n };
const RESULTS: Readonly<Record<string, Partial<LimitResult>>> = {
  pro: { limit: 20n, remaining: 19n },
  blocked: { allowed: false, limit: 0n, remaining: 0n },
  prepaid: { limit: 0n, remaining: 12n },
  reserving: { allowed: false, used: 2n, held: 3n, remaining: 0n, retryAfterMs: 5_000 },
  unlimited: { enforce: false },
  "2001:db8::1": { network: "2001:db8:0:0::/64" },
};

function start(latencyMs: number, options: object = {}) {
  const subjects: string[] = [];
  const cluster = {
    latencyMs,
    async limit({ subject }: { subject: string }, { timeoutMs = 0 }: LimitOptions) {
      subjects.push(subject);
      const [deadline, waitMs] = [performance.now() + timeoutMs, Math.min(cluster.latencyMs, timeoutMs)];
      await new Promise((resolve) => setTimeout(resolve, waitMs));
      if (performance.now() >= deadline) throw new Unavailable("UNREACHABLE", "timeout", []);
      const times = { windowMs: 3_600_000, resetAfterMs: 3_600_000, retryAfterMs: 0 };
      return { allowed: true, used: 1n, position: 0, ...times, ...FREE, ...RESULTS[subject] };
    },
  };
  const settings = { policy: "api", subject: (name: string) => name, onError: () => undefined, ...options };
  const decide = requestLimiter<[string]>(cluster as unknown as RaftallyClient, settings);
  /** Sends requests `gapMs` apart, and returns their statuses. `#` in the subject is the request's number. */
  const send = async (subject: string, count: number, gapMs = 300, freezeMs = 0): Promise<number[]> => {
    const decisions = [];
    for (let at = 0; at < count; at++) {
      decisions.push(decide(subject.replace("#", `${at}`)));
      await vi.advanceTimersByTimeAsync(freezeMs > 0 ? 0 : gapMs);
      frozenMs += freezeMs;
      if (freezeMs > 0) await vi.advanceTimersByTimeAsync(gapMs);
    }
    await vi.advanceTimersByTimeAsync(3_000);
    return (await Promise.all(decisions)).map(({ refusal }) => refusal?.status ?? 200);
  };
  const served = async (...args: Parameters<typeof send>): Promise<number> =>
    (await send(...args)).filter((status) => status === 200).length;
  return { cluster, subjects, send, served };
}

it("a refusal that only estimates have caused ends with its wait, and the subject gets the rest of its limit", async () => {
  const { cluster, send, served } = start(10);
  await send("reserving", 1);
  cluster.latencyMs = Infinity;
  expect([await served("reserving", 1), await served("reserving", 10, 1_000)]).toEqual([0, 3]);
});

describe("a subject that the process has not seen", () => {
  it.for([
    ["the only limit", "free", 5],
    ["the largest limit, not the last", "pro free", 20],
    ["no limit of a blocked subject", "free blocked", 5],
    ["as much as the largest credit", "prepaid free", 12],
    ["no limit after an unlimited subject", "unlimited free", 30],
  ] as const)("gets %s", async ([, seen, expected]) => {
    const { cluster, send, served } = start(10);
    for (const subject of seen.split(" ")) await send(subject, 1);
    cluster.latencyMs = Infinity;
    expect([await served("new", 30, 1_000), await served("other", 30, 1_000)]).toEqual([expected, expected]);
  });

  it.for([
    [9, 20],
    [12, 5],
  ] as const)(
    "gets the larger limit for 10 minutes: after %i minutes of smaller results, %i",
    async ([minutes, expected]) => {
      const { cluster, send, served } = start(10);
      await send("pro", 1);
      await vi.advanceTimersByTimeAsync(3_600_000);
      await send("free#", minutes, 60_000);
      cluster.latencyMs = Infinity;
      expect(await served("new", 30)).toBe(expected);
    },
  );

  it("shares the limit of its IPv6 network, but an ID that only looks like an address is checked by itself", async () => {
    const { cluster, subjects, send, served } = start(10);
    await send("2001:db8::1", 1);
    await send("7::#", 2, 0);
    expect(subjects).toEqual(["2001:db8::1", "7::0", "7::1"]);
    cluster.latencyMs = Infinity;
    expect([await served("2001:db8:1::#", 9), await served("8::#", 9)]).toEqual([5, 9]);
  });
});

describe("a process that has never known a limit", () => {
  it("responds with 503 after 10 s of a silent port, and serves again when the cluster is back", async () => {
    const { cluster, send } = start(Infinity);
    const statuses = await send("a", 200, 100);
    expect(statuses.indexOf(503)).toBeGreaterThanOrEqual(100);
    expect(new Set(statuses.slice(130))).toEqual(new Set([503]));
    cluster.latencyMs = 10;
    expect((await send("b#", 50, 100)).slice(40)).toEqual(new Array(10).fill(200));
  });

  it("responds with 503 on a quiet route too", async () => {
    expect(await start(Infinity).send("a", 6, 60_000)).toEqual([200, 200, 200, 200, 200, 503]);
  });

  it("serves after only a blocked subject has got a result", async () => {
    const { cluster, send, served } = start(10);
    await send("blocked", 1);
    cluster.latencyMs = Infinity;
    expect(await served("a", 9)).toBe(9);
  });

  it("keeps serving with fail: open", async () => {
    expect(await start(Infinity, { fail: "open" }).served("a", 200, 100)).toBe(200);
  });

  it.for([100, 2_000, 60_000])(
    "serves through a failover of 8 s, with a request every %i ms",
    async (gapMs) => {
      const { cluster, served } = start(Infinity);
      setTimeout(() => Object.assign(cluster, { latencyMs: 10 }), 8_000);
      expect(await served("a#", 200, gapMs)).toBe(200);
    },
  );

  it.for([100, 60_000])(
    "serves if the cluster is always slower than the timeout, with a request every %i ms",
    async (gapMs) => {
      expect(await start(2_000).served("a#", 400, gapMs)).toBe(400);
    },
  );

  it.for([700, 3_000, 60_000])("serves if it is frozen for %i ms during every check", async (freezeMs) => {
    expect(await start(10).served("a#", 60, 20, freezeMs)).toBe(60);
  });

  it("does not refuse after a long freeze, in which the outage has ended", async () => {
    const { cluster, send } = start(Infinity);
    expect((await send("a", 150, 100)).at(-1)).toBe(503);
    frozenMs += 60_000;
    cluster.latencyMs = 10;
    expect(await send("a#", 5, 0)).toEqual([200, 200, 200, 200, 200]);
  });
});
