/** How the retries of limit checks are deduplicated. */

import { expect, it, onTestFinished, vi } from "vitest";
import { ERRORS, type ErrorCode } from "../../src/base/index.ts";
import { OutcomeUnknown } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const API = { policy: "api", subject: "acme" };
const OPEN = "POST /v1/sessions";

async function start(max = 100): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max, window: "1m" });
  cluster.sent.length = 0;
  return cluster;
}

/** For each request that is not shared: `open`, or how it can be recognized as a retry. */
function tokens({ sent }: MemoryCluster): readonly string[] {
  return sent
    .filter(({ line }) => line !== "POST /v1/calls")
    .map(({ line, headers }) => {
      if (line === OPEN) return "open";
      return headers.has("raftally-session") ? "session" : headers.has("idempotency-key") ? "key" : "none";
    });
}

function problem(code: ErrorCode, retryAfterMs?: number): Response {
  return Response.json({ code, retryAfterMs }, { status: ERRORS[code].status });
}

it("by default limit checks carry a session's sequence number for deduplication, other writes an idempotency key, and dry runs neither", async () => {
  const cluster = await start();
  const { client } = cluster;
  await client.limit({ ...API, dryRun: true });
  await Promise.all([client.limit(API), client.limit("k", { max: 1, window: "1s", algorithm: "sliding" })]);
  await client.increment("other");
  await client.limit(API, { idempotencyKey: "mine" });
  await cluster.connect({ exactlyOnce: "keys" }).limit(API);
  expect(tokens(cluster)).toEqual(["none", "open", "session", "session", "key", "key", "key"]);
});

it("a token that may only check limits can open a deduplication session", async () => {
  const cluster = await start();
  const { token } = await cluster.client.createToken("web", { limit: ["api:"] });
  await cluster.client.setAccess({});
  cluster.sent.length = 0;
  const web = cluster.connect({ token });
  expect(await web.limit(API)).toMatchObject({ allowed: true });
  expect(tokens(cluster)).toEqual(["open", "session"]);
  expect(await failure(web.limit({ ...API, cost: -1 }))).toMatchObject({ code: "NOT_ALLOWED" });
});

it("counts a limit check once if it is retried after a lost response", async () => {
  const cluster = await start(1);
  cluster.intercept = async (line, send) => {
    const response = await send();
    if (line === OPEN) return response;
    cluster.intercept = undefined;
    throw new TypeError("lost");
  };
  expect(await cluster.client.limit(API)).toMatchObject({ allowed: true, used: 1n });
  expect(tokens(cluster)).toEqual(["open", "session", "session"]);
});

it("counts a limit check once when the caller repeats it with the session ID and sequence number from its OutcomeUnknown error", async () => {
  const cluster = await start();
  cluster.intercept = async (line, send) => {
    const response = await send();
    return line === OPEN ? response : problem("INTERNAL");
  };
  const error = await failure(cluster.client.limit(API));
  if (!(error instanceof OutcomeUnknown) || error.place === undefined) throw error;
  cluster.intercept = undefined;
  expect(await cluster.client.limit(API, { place: error.place })).toMatchObject({ used: 1n });
});

it("opens no second deduplication session after 300 denied checks, although that exceeds the session's window of sequence numbers", async () => {
  const cluster = await start(1);
  const client = cluster.connect({ shareRequests: false });
  await client.limit(API);
  await client.limit(API);
  const { index } = cluster.service;
  const results = await Promise.all(Array.from({ length: 300 }, () => client.limit(API)));
  expect(results.some(({ allowed }) => allowed)).toBe(false);
  expect(cluster.service.index).toBe(index);
  cluster.service.time += 60_000;
  expect(await client.limit(API)).toMatchObject({ allowed: true });
  expect(tokens(cluster).filter((token) => token !== "session")).toEqual(["open"]);
});

it.each(["NOT_ALLOWED", "IDEMPOTENCY_CAPACITY"] as const)(
  "deduplicates limit checks with idempotency keys for a while, and then tries again, if opening a deduplication session fails with %s",
  async (code) => {
    const cluster = await start();
    cluster.intercept = async (line, send) => (line === OPEN ? problem(code, 120_000) : send());
    // The clock of the client stands still, so that a busy machine does not end the pause.
    const clock = vi.spyOn(performance, "now").mockReturnValue(1_000);
    onTestFinished(() => clock.mockRestore());
    await cluster.client.limit(API);
    await cluster.client.limit(API);
    cluster.intercept = undefined;
    clock.mockReturnValue(11_000);
    expect(await cluster.client.limit(API)).toMatchObject({ used: 3n });
    expect(tokens(cluster)).toEqual(["open", "key", "key", "open", "session"]);
  },
);

it('a limit check fails with NOT_ALLOWED, instead of using an idempotency key, if exactlyOnce is "sessions" and no session may be opened', async () => {
  const cluster = await start();
  cluster.intercept = async (line, send) => (line === OPEN ? problem("NOT_ALLOWED") : send());
  const client = cluster.connect({ exactlyOnce: "sessions" });
  expect(await failure(client.limit(API))).toMatchObject({ code: "NOT_ALLOWED" });
});

it("opens a deduplication session without an idempotency key, because the cluster's store of such keys may be full", async () => {
  const cluster = await start();
  await cluster.client.limit(API);
  expect(cluster.sent.map(({ headers }) => headers.has("idempotency-key"))).toEqual([false, false]);
});

it("retries a limit check at a second node after NO_LEADER, even with a timeout of only 50 ms", async () => {
  const cluster = await start();
  vi.useFakeTimers({ toFake: ["performance", "setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const client = cluster.connect({
    urls: ["http://127.0.0.1:4000", "http://127.0.0.1:4001"],
    exactlyOnce: "keys",
    timeoutMs: 50,
  });
  cluster.intercept = async (_, send) => (cluster.sent.length === 1 ? problem("NO_LEADER") : send());
  expect(await client.limit(API)).toMatchObject({ used: 1n });
});

it("refuses a negative cost in the dry run of a quota, as in the real call", async () => {
  const { client, sent } = await start();
  const refund = { max: 5, window: "1m", cost: -1, dryRun: true };
  expect(await failure(client.limit("k", refund))).toMatchObject({ code: "INVALID_BODY" });
  expect(sent).toEqual([]);
  expect(await client.limit("k", { ...refund, algorithm: "fixed" })).toMatchObject({ allowed: true });
});
