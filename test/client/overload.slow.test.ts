/** The requests that a client sends to nodes that are silent, distant or overloaded, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type ClientOptions, RaftallyClient } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { refusal, StubNodes } from "./stub-nodes.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["performance", "setTimeout", "clearTimeout", "setInterval", "clearInterval"] });
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

function start(options: Partial<ClientOptions> = {}) {
  const nodes = new StubNodes();
  const client = new RaftallyClient({ urls: ["http://a"], discoverMs: 0, fetch: nodes.fetch, ...options });
  const outcomes: Record<string, number> = {};
  const note = (name: string): void => {
    outcomes[name] = (outcomes[name] ?? 0) + 1;
  };
  const send = (count: number, timeoutMs?: number): void => {
    for (let left = count; left > 0; left--)
      client.increment("k", 1, timeoutMs === undefined ? {} : { timeoutMs }).then(
        () => note("done"),
        (error) => note(`${error.name} ${error.code}`),
      );
  };
  /** Starts `count` calls every 10 ms. */
  const offer = async (count: number, ms: number, timeoutMs?: number): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      send(count, timeoutMs);
      await vi.advanceTimersByTimeAsync(10);
    }
  };
  return { nodes, client, outcomes, send, offer };
}

describe("the client's requests in flight", () => {
  it("stay limited while the only node pauses for 4 s (at most 256 are open), and every call succeeds afterwards", async () => {
    const { nodes, outcomes, offer } = start();
    nodes.latencyMs = () => Math.max(1, 4_000 - performance.now());
    await offer(2, 1_500);
    await offer(0, 2_490);
    expect(nodes.openMax).toBe(256);
    expect(nodes.requests.length).toBeLessThan(400);
    await offer(0, 6_000);
    expect(outcomes).toEqual({ done: 300 });
  });

  it("may exceed 256 for a node with high latency, so that 600 calls finish within two round trips", async () => {
    const { nodes, outcomes, send } = start();
    nodes.latencyMs = () => 800;
    send(600);
    await vi.advanceTimersByTimeAsync(1_600);
    expect([outcomes, nodes.requests.length]).toEqual([{ done: 600 }, 600]);
  });

  it("do not delay an increment, even with 300 slow sum queries and 300 watches pending", async () => {
    const { nodes, client, outcomes, send } = start();
    const controller = new AbortController();
    const { signal } = controller;
    nodes.latencyMs = ({ path }) => (path.endsWith("/increment") ? 1 : 60_000);
    for (let left = 300; left > 0; left--) {
      void failure(client.sum({ prefix: "a", signal }));
      void client.watch({ signal }).next();
    }
    send(1);
    await vi.advanceTimersByTimeAsync(1);
    expect([outcomes, nodes.requests.length]).toEqual([{ done: 1 }, 256 + 300 + 1]);
    controller.abort();
  });

  it("do not delay a failover: 400 calls to a frozen node all succeed at the next node after one attempt timeout", async () => {
    const { nodes, outcomes, send } = start({ urls: ["http://a", "http://b"] });
    nodes.latencyMs = ({ host }) => (host === "a" ? 60_000 : 1);
    send(400);
    await vi.advanceTimersByTimeAsync(1_550);
    expect(outcomes).toEqual({ done: 400 });
  });

  it("stay at a slow node that still responds, and calls that time out in the client's queue fail with Unavailable, not OutcomeUnknown", async () => {
    const { nodes, outcomes, send } = start({ urls: ["http://a", "http://b"] });
    nodes.latencyMs = () => (nodes.requests.length === 1 ? 1 : 1_400);
    send(1);
    await vi.advanceTimersByTimeAsync(1);
    send(600, 3_200);
    await vi.advanceTimersByTimeAsync(3_200);
    const done = nodes.requests.length;
    expect(outcomes).toEqual({ done, "Unavailable OVERLOADED": 601 - done });
    expect(done).toBeGreaterThan(512);
  });
});

describe("a call that is queued behind 256 requests in flight", () => {
  it("is sent if it has time for one round trip, so 500 reads with a timeout of 500 ms succeed at a round trip of 200 ms", async () => {
    const { nodes, client } = start();
    nodes.latencyMs = () => 200;
    const reads = Promise.allSettled(Array.from({ length: 500 }, () => client.get("k", { timeoutMs: 500 })));
    await vi.advanceTimersByTimeAsync(500);
    expect((await reads).filter(({ status }) => status === "rejected")).toHaveLength(0);
    expect([nodes.requests.length, nodes.openMax < 500]).toEqual([500, true]);
  });

  it("is not sent if a slightly slower response would come too late, so its outcome is known", async () => {
    const { nodes, outcomes, send } = start();
    const prng = new Prng(1);
    nodes.latencyMs = () => prng.between(180, 220);
    send(1_500, 590);
    await vi.advanceTimersByTimeAsync(600);
    const done = nodes.requests.length;
    expect(outcomes).toEqual({ done, "Unavailable OVERLOADED": 1_500 - done });
  });

  it("fails with Unavailable if it times out, or with the abort reason if it is aborted, and is never sent", async () => {
    const { nodes, client, outcomes, send } = start();
    nodes.latencyMs = () => 60_000;
    send(256);
    send(1, 500);
    const controller = new AbortController();
    const aborted = failure(client.increment("k", 1, { signal: controller.signal }));
    controller.abort("gone");
    await vi.advanceTimersByTimeAsync(500);
    expect([outcomes, await aborted]).toEqual([{ "Unavailable OVERLOADED": 1 }, "gone"]);
    expect(nodes.requests).toHaveLength(256);
  });

  it("has an unknown outcome if an earlier attempt was sent and the retry times out in the queue", async () => {
    const { nodes, outcomes, offer, send } = start();
    nodes.latencyMs = () => 60_000;
    send(1, 2_000);
    await offer(0, 1_490);
    send(256);
    await offer(0, 510);
    expect([outcomes, nodes.requests.length]).toEqual([{ "OutcomeUnknown OUTCOME_UNKNOWN": 1 }, 256]);
  });
});

describe("sending several concurrent calls in one HTTP request", () => {
  async function startSharing() {
    const started = start({ shareRequests: true });
    await started.offer(2, 100);
    expect(started.nodes.requests.at(-1)?.path).toBe("/v1/calls");
    return started;
  }
  const reset = (): Response => {
    throw new TypeError("fetch failed", { cause: { code: "ECONNRESET" } });
  };

  it.each([
    ["a period in which the node does not respond", { latencyMs: () => 60_000 }],
    ["a period of TOO_MANY_REQUESTS errors", { respond: () => refusal("TOO_MANY_REQUESTS") }],
    ["a period of connection resets", { respond: reset }],
  ])("continues through %s, so ten later calls still share one request", async (_, fault) => {
    const { nodes, offer, send } = await startSharing();
    const { latencyMs, respond } = nodes;
    Object.assign(nodes, fault);
    await offer(2, 20, 500);
    await offer(0, 2_000);
    await offer(2, 20, 500);
    await offer(0, 500);
    Object.assign(nodes, { latencyMs, respond }).requests.length = 0;
    send(10);
    await offer(0, 50);
    expect(nodes.requests.map(({ calls }) => calls)).toEqual([10]);
  });

  it("falls back to single requests if a firewall resets every request with several calls", async () => {
    const { nodes, offer, outcomes, send } = await startSharing();
    nodes.respond = ({ calls }) => (calls > 1 ? reset() : undefined);
    // Without jitter, no retry is alone in its turn.
    vi.spyOn(Math, "random").mockReturnValue(0);
    send(200);
    await offer(0, 1_000);
    expect(outcomes).toEqual({ done: 220 });
  });

  it("keeps fewer than 80 requests open for 300 calls when a node with 100 ms of latency stops responding", async () => {
    const { nodes, send } = start({ shareRequests: true, attemptTimeoutMs: 10_000 });
    nodes.latencyMs = () => 100;
    send(2);
    await vi.advanceTimersByTimeAsync(500);
    nodes.latencyMs = () => 60_000;
    for (let left = 300; left > 0; left--) {
      send(1);
      await vi.advanceTimersByTimeAsync(20);
    }
    expect(nodes.openMax).toBeLessThan(80);
  });

  it("packs 1,000 calls per second into fewer than 20 requests when a fast node's response time rises to 400 ms", async () => {
    const { nodes, offer } = await startSharing();
    nodes.latencyMs = () => 400;
    await offer(10, 1_000);
    nodes.requests.length = 0;
    await offer(10, 1_000);
    expect(nodes.requests.length).toBeLessThan(20);
  });

  it("holds a call back for at most a quarter of the node's response time when a fast node slows down to 160 ms", async () => {
    const { nodes, outcomes, offer } = await startSharing();
    nodes.latencyMs = () => 160;
    for (let steps = 1; steps <= 100; steps++) {
      await offer(10, 10);
      expect(outcomes["done"]).toBeGreaterThanOrEqual(20 + 10 * (steps - 21));
    }
  });
});

describe("the client's retry budget, which all its calls share,", () => {
  const urls = ["http://a", "http://b", "http://c"];

  it.each(["OVERLOADED", "TOO_MANY_REQUESTS"] as const)(
    "limits the retries after %s from every node, so 50 calls send about 250 requests at most in 10 s",
    async (code) => {
      const { nodes, outcomes, offer } = start({ urls });
      nodes.respond = () => refusal(code);
      await offer(1, 500);
      await offer(0, 10_000);
      expect(outcomes).toEqual({ [`Unavailable ${code}`]: 50 });
      expect(nodes.requests.length).toBeLessThanOrEqual(50 + 100 + 10.5 * 10);
    },
  );

  it.each([
    [
      "limits the retries of calls in a multi-call request that an overloaded node rejects with 429",
      {},
      true,
    ],
    [
      "limits the retries of calls in a multi-call request that get 429 while the API token's rate limit has room left",
      { ratelimit: '"default";r=5;t=1' },
      true,
    ],
    [
      "does not limit the retries of calls in a multi-call request that get 429 because the API token's rate limit is used up",
      { ratelimit: "r=0" },
      false,
    ],
  ])("%s", async (_, headers, isLimited) => {
    const { nodes, offer } = start({ shareRequests: true });
    await offer(2, 100);
    const body = { code: "TOO_MANY_REQUESTS", outcome: "not-applied", retryAfterMs: 1_000 };
    nodes.respond = ({ path, calls }) => {
      if (path !== "/v1/calls") return refusal("TOO_MANY_REQUESTS", headers);
      const results = Array.from({ length: calls }, (_, call) => ({ call, status: 429, body }));
      return Response.json({ results }, { headers });
    };
    nodes.requests.length = 0;
    await offer(10, 100);
    await offer(0, 10_000);
    expect(nodes.requests.reduce((sum, { calls }) => sum + calls, 0) < 400).toBe(isLimited);
  });

  it("still lets all 300 calls of a burst succeed after an overload of 900 ms", async () => {
    const { nodes, outcomes, offer, send } = start({ urls });
    nodes.respond = () => (performance.now() < 900 ? refusal("OVERLOADED") : undefined);
    send(300);
    await offer(0, 4_000);
    expect(outcomes).toEqual({ done: 300 });
  });

  it("lets a call fail over from an overloaded node to the next node", async () => {
    const { nodes, outcomes, offer } = start({ urls });
    nodes.respond = ({ host }) => (host === "a" ? refusal("OVERLOADED") : undefined);
    await offer(1, 30);
    expect([outcomes, nodes.requests.map(({ host }) => host)]).toEqual([{ done: 3 }, ["a", "b", "b", "b"]]);
  });

  it.each([
    ["an election", () => refusal("NO_LEADER")],
    ["a token's rate limit", () => refusal("TOO_MANY_REQUESTS", { ratelimit: '"default";r=0;t=1' })],
  ])("does not delay the retries of calls that were refused because of %s", async (_, refuse) => {
    const { nodes, outcomes, offer, send } = start({ urls });
    nodes.respond = () => (performance.now() < 900 ? refuse() : undefined);
    send(150);
    await offer(0, 1_020);
    expect(outcomes).toEqual({ done: 150 });
  });
});
