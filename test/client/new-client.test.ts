/** The requests of a client at a node that it has not probed yet, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { failure } from "./kit.ts";
import {
  CHECK,
  PROBE,
  ROUND_TRIP_MS,
  runBursts,
  type Server,
  STATUS,
  startClient,
  UNSHARED,
} from "./new-client.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["performance", "setTimeout", "clearTimeout"] });
});
afterEach(() => {
  vi.useRealTimers();
});

const INCREMENT = "/v1/counters/k/increment";
const NEVER_MS = 1_000_000;
const EVENT = { policy: "p", subject: "s", event: "e" };
const HEADERS = { "x-request-id": "00000000-1" };

/** Takes small steps, because the client sends shared requests from a real `setImmediate`. */
async function pass(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 5) await vi.advanceTimersByTimeAsync(5);
}

/** Node a redirects all calls while `isFollower` holds. */
function startWithFollower(isFollower: () => boolean) {
  return startClient({
    respond: ({ host, path, calls }) => {
      if (host !== "a" || path === STATUS || !isFollower()) return undefined;
      const body = { code: "NOT_LEADER", leader: { id: "b", url: "http://b" } };
      if (path !== PROBE)
        return Response.json(body, { status: 307, headers: { location: `http://b${path}` } });
      return Response.json({
        results: Array.from({ length: calls }, (_, call) => ({ call, status: 307, body })),
      });
    },
  });
}

describe("a large burst at a node that the client has not probed", () => {
  it("sends 16 increments at a time, until the probe and an early discovery let the others share requests", async () => {
    const { send, doneMs, countRequests } = startClient();
    send(1_000);
    await pass(5 * ROUND_TRIP_MS);
    expect([doneMs.length, countRequests(INCREMENT), countRequests(STATUS)]).toEqual([1_000, 32, 1]);
  });

  it("keeps its increments waiting if the discovery ends after the probe", async () => {
    const { nodes, send, doneMs } = startClient();
    nodes.latencyMs = ({ path }) => (path === STATUS ? 5 : 1) * ROUND_TRIP_MS;
    send(1_000);
    await pass(10 * ROUND_TRIP_MS);
    expect(doneMs).toHaveLength(1_000);
    expect(nodes.openMax).toBeLessThan(25);
  });

  it("waits only for the probe with shareRequests: true", async () => {
    const { send, doneMs, countRequests } = startClient({ options: { shareRequests: true } });
    send(1_000);
    await pass(5 * ROUND_TRIP_MS);
    expect([doneMs.length, countRequests(INCREMENT), countRequests(STATUS)]).toEqual([1_000, 32, 0]);
  });

  it("opens few connections to a follower that redirects it", async () => {
    const { nodes, send, doneMs } = startWithFollower(() => true);
    send(1_000);
    await pass(10 * ROUND_TRIP_MS);
    expect(doneMs).toHaveLength(1_000);
    expect(nodes.openMax).toBeLessThan(50);
  });

  it("probes a new leader before its first response, and sends it few single requests", async () => {
    let hasMoved = false;
    const { nodes, send, doneMs } = startWithFollower(() => hasMoved);
    send(500);
    await pass(5 * ROUND_TRIP_MS);
    hasMoved = true;
    send(500);
    await pass(5 * ROUND_TRIP_MS);
    const paths = nodes.requests.filter(({ host }) => host === "b").map(({ path }) => path);
    expect([doneMs.length, paths.indexOf(PROBE)]).toEqual([1_000, 16]);
    expect(paths.length).toBeLessThan(40);
  });

  it("never sends a call that is aborted while it waits", async () => {
    const { nodes, client, send } = startClient();
    send(16);
    const controller = new AbortController();
    const aborted = failure(client.increment("other", 1, { signal: controller.signal }));
    controller.abort(new Error("stop"));
    expect(await aborted).toBe(controller.signal.reason);
    await pass(5 * ROUND_TRIP_MS);
    expect(nodes.requests.filter(({ calls }) => calls > 0)).toHaveLength(16);
  });
});

describe("a new client sends at once", () => {
  it.each([1, 16])("a burst of %d, and no further request", async (count) => {
    const { nodes, send, doneMs } = startClient();
    send(count);
    await pass(5 * ROUND_TRIP_MS);
    expect([nodes.requests.length, doneMs]).toEqual([count, Array(count).fill(ROUND_TRIP_MS)]);
  });

  it("its reads, even while increments wait", async () => {
    const { client, send, countRequests } = startClient();
    send(100);
    send(200, () => client.get("k"));
    await pass(5);
    expect([countRequests(INCREMENT), countRequests("/v1/counters/k")]).toEqual([16, 200]);
  });

  it.each([{ shareRequests: false }, { discoverMs: 0 }])(
    "increments that it never shares, with %o",
    async (options) => {
      expect((await runBursts(startClient({ options })))[0]).toEqual({ open: 200, trips: 1 });
    },
  );
});

describe("a client that cannot share its requests", () => {
  it.each(Object.entries(UNSHARED))("stops waiting after the first responses of %s", async (_, server) => {
    const [first, second] = await runBursts(startClient(server));
    expect(first?.trips).toBeLessThanOrEqual(3);
    expect(second).toEqual({ open: 200, trips: 1 });
  });

  it.each(["a mocked fetch", "a proxy that strips request IDs"])(
    "sends %s one request for each call",
    async (name) => {
      const started = startClient(UNSHARED[name]);
      await runBursts(started);
      expect(started.nodes.requests).toHaveLength(400);
    },
  );
});

describe("a hanging probe", () => {
  function startHanging(latencyMs: number) {
    const started = startClient({
      respond: ({ path }) =>
        path === CHECK ? Response.json({ status: "counted" }, { headers: HEADERS }) : undefined,
    });
    started.nodes.latencyMs = ({ path }) => (path === PROBE ? NEVER_MS : latencyMs);
    return { ...started, call: () => started.client.usage.record(EVENT, { timeoutMs: 250 }) };
  }

  it("fails no call with the middleware's timeout", async () => {
    const { send, call, doneMs, countRequests } = startHanging(100);
    send(200, call);
    await pass(250);
    expect([doneMs.length, countRequests(PROBE)]).toEqual([200, 1]);
  });

  it.each([150, 240])("fails no such call at a node that is known to take %d ms", async (latencyMs) => {
    const { send, call, doneMs, countRequests } = startHanging(latencyMs);
    send(2, call);
    await pass(250);
    send(200, call);
    await pass(250);
    expect([doneMs.length, countRequests(PROBE)]).toEqual([202, 1]);
  });
});

describe("a first burst of calls that have no time for a retry", () => {
  const respond: Server["respond"] = ({ path }) =>
    path === "/v1/sessions" ? Response.json({ session: 1 }, { headers: HEADERS }) : undefined;

  it.each([
    { timeoutMs: 250, latencyMs: 30 },
    { timeoutMs: 250, latencyMs: 150 },
    { timeoutMs: 250, latencyMs: 220 },
    { timeoutMs: 1_000, latencyMs: 600 },
  ])("succeeds within $timeoutMs ms at a node that takes $latencyMs ms", async ({ timeoutMs, latencyMs }) => {
    const { nodes, send, doneMs } = startClient({ options: { timeoutMs } });
    nodes.latencyMs = () => latencyMs;
    send(200);
    await pass(timeoutMs);
    expect(doneMs).toHaveLength(200);
  });

  it.each([30, 60, 80, 100, 120])("succeeds after a session that took %d ms to open", async (latencyMs) => {
    const { nodes, send, doneMs } = startClient({
      options: { timeoutMs: 250, exactlyOnce: "sessions" },
      respond,
    });
    nodes.latencyMs = () => latencyMs;
    send(200);
    await pass(250);
    expect(doneMs).toHaveLength(200);
  });

  it.each([20, 40, 60, 80])("keeps time for handshakes with round trips of %d ms", async (tripMs) => {
    const { nodes, send, doneMs } = startClient({ options: { timeoutMs: 250 } });
    let connections = 1;
    nodes.latencyMs = () => {
      const isNew = nodes.openMax > connections;
      connections = nodes.openMax;
      return (isNew ? 3 : 1) * tripMs;
    };
    send(1);
    await pass(250);
    send(200);
    await pass(250);
    expect(doneMs).toHaveLength(201);
  });

  it("waits longer once a response has shown that the node is nearby", async () => {
    const { nodes, send, doneMs } = startClient({ options: { timeoutMs: 250 } });
    send(1_000);
    await pass(250);
    expect(doneMs).toHaveLength(1_000);
    expect(nodes.openMax).toBeLessThan(25);
  });

  it("waits for a slow first response if the session has shown that the node is nearby", async () => {
    const { nodes, send, doneMs } = startClient({
      options: { timeoutMs: 250, exactlyOnce: "sessions" },
      respond,
    });
    nodes.latencyMs = ({ path }) => (path === "/v1/sessions" ? 5 : 50);
    send(200);
    await pass(250);
    expect(doneMs).toHaveLength(200);
    expect(nodes.openMax).toBeLessThan(25);
  });
});

describe("the wait does not delay the failover", () => {
  it("from a silent node", async () => {
    const { nodes, send, doneMs } = startClient({ options: { attemptTimeoutMs: 200 } });
    nodes.latencyMs = ({ host }) => (host === "a" ? NEVER_MS : ROUND_TRIP_MS);
    send(200);
    await pass(200 + 5 * ROUND_TRIP_MS);
    expect(doneMs).toHaveLength(200);
  });

  it("from a node that falls silent while its probe hangs", async () => {
    const { nodes, send, doneMs } = startClient({ options: { attemptTimeoutMs: 200 } });
    nodes.latencyMs = ({ host }) => (host === "a" && nodes.requests.length > 16 ? NEVER_MS : ROUND_TRIP_MS);
    send(200);
    await pass(200 + 5 * ROUND_TRIP_MS);
    expect(doneMs).toHaveLength(200);
  });

  it("from a node whose connections break, beyond its first failure", async () => {
    const { nodes, send, doneMs } = startClient({
      respond: ({ host }) => {
        if (host === "a") throw new TypeError("fetch failed");
        return undefined;
      },
    });
    nodes.latencyMs = () => ROUND_TRIP_MS - (nodes.requests.length === 1 ? 1 : 0);
    send(200);
    await pass(7 * ROUND_TRIP_MS);
    expect(doneMs).toHaveLength(200);
  });
});
