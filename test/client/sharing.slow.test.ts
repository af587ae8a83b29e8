import { expect, it, onTestFinished, vi } from "vitest";
import { serveApi } from "../../src/api/index.ts";
import { type ClientOptions, OutcomeUnknown, RaftallyClient } from "../../src/client/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import { makeBench } from "../api/kits/kit.ts";
import { type MemoryService, OWN } from "../api/kits/memory-service.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const [CALLS, LIMIT] = ["POST /v1/calls", "POST /v1/limit"];

function check(client: RaftallyClient, count: number, subject = "acme") {
  return Promise.all(Array.from({ length: count }, () => client.limit({ policy: "api", subject })));
}

async function start(options: Partial<ClientOptions> = {}) {
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max: 1_000, per: "day" });
  const client = cluster.connect(options);
  const takeLines = () => cluster.sent.splice(0).map(({ line }) => line);
  const used = () => cluster.service.counter("api:acme:2030-03-10")?.value;
  return { cluster, client, takeLines, used };
}

async function startSharing(options: Partial<ClientOptions> = {}) {
  const started = await start(options);
  const { client, takeLines } = started;
  await expect.poll(() => check(client, 2, "warm-up").then(takeLines), { interval: 1 }).toEqual([CALLS]);
  return started;
}

/** Delays the writes whose command contains "slow", until the returned function is called. */
function delaySlowWrites(service: MemoryService): () => void {
  const write = service.write.bind(service);
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  service.write = async (command) => {
    if (JSON.stringify(command, ["operation", "key", "limits", "subject"]).includes("slow")) await released;
    return write(command);
  };
  return release;
}

it("counts distinct IDs and a peak in a shared request, whose results name their measure", async () => {
  const { client, takeLines } = await startSharing();
  await client.policies.put("mau", { max: 1, per: "day", measure: "distinct" });
  await client.policies.put("seats", { max: 9, per: "day", measure: "peak" });
  takeLines();
  const results = await Promise.all([
    ...["ada", "bob", "ada"].map((event) => client.limit({ policy: "mau", subject: "acme", event })),
    ...[8, 3].map((cost) => client.limit({ policy: "seats", subject: "acme", cost, event: `r${cost}` })),
  ]);
  expect(takeLines()).toEqual([CALLS]);
  expect(results.map(({ measure, allowed, used }) => `${measure} ${allowed} ${used}`)).toEqual([
    "distinct true 1",
    "distinct false 1",
    "distinct true 1",
    "peak true 8",
    "peak true 8",
  ]);
});

it("sends the calls of one event loop turn in one request to /v1/calls, and a lone call to its own route", async () => {
  const { client, takeLines } = await startSharing();
  await client.usage.record({ policy: "api", subject: "warm-up", event: "first" });
  expect(takeLines()).toEqual(["POST /v1/usage"]);
  const [checks, usage, refusal] = await Promise.all([
    check(client, 3),
    client.usage.record({ policy: "api", subject: "b", event: "e", by: 2n ** 60n }),
    failure(client.limit({ policy: "none", subject: "acme" })),
  ]);
  expect(checks.map(({ used }) => used).sort()).toEqual([1n, 2n, 3n]);
  expect([usage, refusal]).toMatchObject([{ used: 2n ** 60n }, { code: "POLICY_NOT_FOUND" }]);
  await check(client, 1);
  expect(takeLines()).toEqual([CALLS, LIMIT]);
});

it("sends concurrent confirm, release and resize calls for holds in one request to /v1/calls, and only the call for a missing hold fails", async () => {
  const { cluster, client, takeLines } = await startSharing({ shareRequests: true });
  await Promise.all(["a", "b", "c"].map((once) => client.increment("seats", { by: 4, once, hold: "1m" })));
  const [missing] = await Promise.all([
    failure(client.confirm("seats", "d")),
    client.confirm("seats", "a", { by: 1 }),
    client.release("seats", "b"),
    client.resize("seats", "c", { by: 20 }),
  ]);
  expect(missing).toMatchObject({ code: "HOLD_NOT_FOUND" });
  expect([takeLines(), cluster.service.counter("seats")?.value]).toEqual([[CALLS, CALLS], 21n]);
});

it("splits 600 calls into three requests to /v1/calls, and sends oversized calls singly", async () => {
  const { client, takeLines, used } = await startSharing({ exactlyOnce: "keys" });
  await check(client, 600);
  expect([takeLines(), used()]).toEqual([[CALLS, CALLS, CALLS], 600n]);
  await check(client, 2, "x".repeat(5_000));
  expect(takeLines()).toEqual([LIMIT, LIMIT]);
});

it("never requests the multi-call route /v1/calls if calls are sequential, or with shareRequests: false", async () => {
  const { cluster, client, takeLines } = await start({ shareRequests: false });
  for (let round = 0; round < 3; round++) await Promise.all([check(client, 5), check(cluster.client, 1)]);
  expect(takeLines()).not.toContain(CALLS);
});

it("sends no extra request to test for the multi-call route /v1/calls if fetch is a mock, so the mock sees one request per call", async () => {
  const mock = vi.fn(async () => Response.json({ status: "counted" }));
  const client = new RaftallyClient({ urls: ["http://localhost"], fetch: mock, discoverMs: 0 });
  for (let round = 0; round < 3; round++)
    await Promise.all(["a", "b"].map((event) => client.usage.record({ policy: "p", subject: "s", event })));
  expect(mock).toHaveBeenCalledTimes(6);
});

it.each([200, 404])(
  "tries the multi-call route /v1/calls only once, and sends calls singly, if a proxy responds to it with HTML and status %d",
  async (status) => {
    const { cluster, client, takeLines, used } = await start();
    cluster.intercept = async (line, send) => (line === CALLS ? new Response("<html>", { status }) : send());
    for (let round = 0; round < 5; round++) await check(client, 3);
    expect([takeLines().filter((line) => line === CALLS), used()]).toEqual([[CALLS], 15n]);
  },
);

it.each([200, 302, 403, 404, 413, 502])(
  "resends each call in its own request, and counts it once, if the multi-call route /v1/calls starts to return HTML with status %d",
  async (status) => {
    const { cluster, client, takeLines, used } = await startSharing();
    cluster.intercept = async (line, send) => (line === CALLS ? new Response("<html>", { status }) : send());
    await check(client, 2);
    expect([takeLines().slice(0, 3), used()]).toEqual([[CALLS, LIMIT, LIMIT], 2n]);
  },
);

it("parses a response of the multi-call route /v1/calls without a retry, although a proxy has pretty-printed its JSON", async () => {
  const { cluster, client, takeLines } = await startSharing();
  cluster.intercept = async (_, send) => new Response(JSON.stringify(await (await send()).json(), null, 2));
  await check(client, 2);
  expect(takeLines()).toEqual([CALLS]);
});

it("if the response to a multi-call request is truncated, retries only the unanswered calls, with Raftally-Retry, and counts each once", async () => {
  const { cluster, client, used } = await startSharing();
  cluster.intercept = async (line, send) =>
    line === CALLS ? new Response((await (await send()).text()).slice(0, -20)) : send();
  await check(client, 3);
  expect(cluster.sent.map(({ headers }) => headers.get("raftally-retry"))).toEqual([null, "true"]);
  expect(used()).toBe(3n);
});

it("sets Raftally-Retry when the program reuses the idempotency key of a call with an unknown outcome", async () => {
  const { cluster, client, takeLines } = await start();
  cluster.intercept = async () => Response.json({ code: "INTERNAL" }, { status: 500 });
  expect(await failure(client.increment("k", 1, { idempotencyKey: "a" }))).toBeInstanceOf(OutcomeUnknown);
  cluster.intercept = undefined;
  takeLines();
  for (const idempotencyKey of ["a", "b"]) await client.increment("k", 1, { idempotencyKey });
  expect(cluster.sent.map(({ headers }) => headers.get("raftally-retry"))).toEqual(["true", null]);
});

it("follows a redirect to the leader for calls that share a request, and counts each call once", async () => {
  const { cluster, client, used } = await startSharing({ urls: ["http://localhost", "http://leader"] });
  cluster.service.instead = { kind: "redirect", leader: nodeId("n2"), url: "http://leader" };
  cluster.intercept = async (_, send) => {
    const response = await send();
    cluster.service.instead = undefined;
    return response;
  };
  await check(client, 2);
  expect([used(), cluster.sent.some(({ headers }) => headers.has("raftally-retry"))]).toEqual([2n, false]);
});

it("by default sends concurrent increments in one request only if the configured URL is a cluster member's, not a proxy's", async () => {
  const increment = (client: RaftallyClient) => Promise.all([client.increment("a"), client.increment("b")]);
  const [proxied, direct] = [
    await start({ discoverMs: 1 }),
    await start({ discoverMs: 1, urls: ["http://localhost:4000"] }),
  ];
  const { id, incarnation, peer, api } = OWN;
  for (const { service } of [proxied.cluster, direct.cluster])
    service.about = {
      configuration: { ...service.status().configuration, members: [{ id, incarnation, peer, api }] },
    };
  const round = async () => {
    for (const { client } of [proxied, direct]) await increment(client);
    return direct.takeLines().filter((line) => line.startsWith("POST"));
  };
  await expect.poll(round, { interval: 2 }).toEqual([CALLS]);
  expect(proxied.takeLines()).not.toContain(CALLS);
});

it.each([
  ["limit checks", /limit|sessions/, [50n, undefined], "POST /v1/usage"],
  ["usage events", /usage/, [undefined, 50n], LIMIT],
])(
  "sends %s to their own route, not the multi-call route /v1/calls, if a proxy routes them to a different cluster than other calls",
  async (_, routes, counts, shared) => {
    const [chosen, other] = [await start(), await start()];
    const proxy: typeof fetch = async (url, init) => {
      if (routes.test(`${url}`)) return chosen.cluster.fetch(url, init);
      const response = await other.cluster.fetch(url, init);
      // Both clusters run in this thread, so they generate the same prefix.
      response.headers.set("x-request-id", "00000000-1");
      return response;
    };
    const client = chosen.cluster.connect({ fetch: proxy });
    const record = (event: string) => client.usage.record({ policy: "api", subject: "b", event });
    for (let round = 0; round < 5; round++) {
      other.takeLines();
      await Promise.all([
        check(client, 10),
        ...Array.from({ length: 10 }, (_, at) => record(`${round}-${at}`)),
      ]);
    }
    expect([chosen.used(), chosen.cluster.service.counter("api:b:2030-03-10")?.value]).toEqual(counts);
    expect(other.takeLines()).not.toContain(shared);
  },
);

it("leaves a call out of a multi-call request if it is aborted before that request is sent", async () => {
  const { client, used } = await startSharing({ exactlyOnce: "keys" });
  const controller = new AbortController();
  const aborted = failure(client.limit({ policy: "api", subject: "acme" }, { signal: controller.signal }));
  controller.abort("gone");
  await check(client, 2);
  expect([await aborted, used()]).toEqual(["gone", 2n]);
});

it("completes 300 later limit checks while one slow check in the same deduplication session is pending", async () => {
  const { cluster, client, used } = await startSharing({ attemptTimeoutMs: 60_000 });
  const release = delaySlowWrites(cluster.service);
  const slow = check(client, 1, "slow");
  await check(client, 290);
  await check(client, 10);
  release();
  expect([used(), await slow]).toMatchObject([300n, [{ used: 1n }]]);
});

it("sends a new call without waiting for ten slow calls in flight", async () => {
  const { cluster, client } = await startSharing({ attemptTimeoutMs: 60_000 });
  const release = delaySlowWrites(cluster.service);
  const slow = [];
  for (let count = 1; count <= 10; count++) {
    slow.push(check(client, 1, "slow"));
    await expect.poll(() => cluster.sent.length, { interval: 1 }).toBe(count);
  }
  expect(await check(client, 1)).toMatchObject([{ used: 1n }]);
  release();
  await Promise.all(slow);
});

it("resolves a call while other calls in the same request are slow, time out or are aborted", async () => {
  const { api, service } = makeBench();
  const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const spy = vi.fn(fetch);
  const patient = { attemptTimeoutMs: 60_000, timeoutMs: 60_000, discoverMs: 0 };
  const client = new RaftallyClient({
    urls: [`http://127.0.0.1:${server.port}`],
    fetch: spy,
    shareRequests: true,
    ...patient,
  });
  const countRequests = async () => {
    spy.mockClear();
    await Promise.all([client.increment("a"), client.increment("b")]);
    return spy.mock.calls.length;
  };
  await expect.poll(countRequests, { interval: 1 }).toBe(1);
  spy.mockClear();
  const [release, controller] = [delaySlowWrites(service), new AbortController()];
  const slow = client.increment("slow");
  const aborted = failure(client.increment("slow-2", 1, { signal: controller.signal }));
  const late = failure(client.increment("slow-3", 1, { timeoutMs: 300 }));
  expect(await client.increment("fast")).toMatchObject({ value: 1n });
  controller.abort();
  for (const error of [await aborted, await late]) expect(error).toBeInstanceOf(OutcomeUnknown);
  release();
  expect(await slow).toMatchObject({ value: 1n, replayed: false });
  expect(spy).toHaveBeenCalledTimes(1);
});

it("gives up a slow call at its timeout with OutcomeUnknown, although another call in the same request with the same timeout has finished", async () => {
  const { cluster, client } = await startSharing();
  onTestFinished(delaySlowWrites(cluster.service));
  const errors: unknown[] = [];
  const call = (subject: string, timeoutMs: number) =>
    client
      .limit({ policy: "api", subject }, { timeoutMs })
      .catch((error) => errors.push([subject, error.name]));
  void Promise.all([call("fast", 500), call("slow", 500)]);
  await call("slower", 1_000);
  expect(errors).toContainEqual(["slow", "OutcomeUnknown"]);
});
