/** examples/sharding with the real HAProxy and twemproxy, in front of a cluster that is split in two. */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster, startProgram } from "../../../chaos/index.ts";
import { httpSlot, redisSlot } from "../../../examples/sharding/slots.ts";
import { type PeriodOptions, RaftallyClient, Refused } from "../../../src/client/index.ts";
import { PERIOD_UNITS } from "../../../src/state-machine/index.ts";
import { counted, fakeNode, hangUp, inTurn, json, redirect, routes } from "../../client/fake-node.ts";
import { failure } from "../../client/kit.ts";
import { requires } from "../../support/capability.ts";
import { LONG_TIMEOUTS } from "../../support/timeouts.ts";
import { type ShardProxies, startProxies } from "./shard-proxies.ts";

const run = promisify(execFile);
const PATIENT = { timeout: 180_000 };
const PRUNE = join(import.meta.dirname, "../../../examples/sharding/prune.ts");

const KEYS: readonly string[] = [
  ...["plain", "a/b", "a b", "a+b", "a?b+c", "100%", "%41", "a&key=b;c", "a#b", "x.svg", 'q"q', "b\\s"],
  ...["größe", "访问", "🙂", "{user:7}:views", "x{user:7}{y}", "{}x{y}", "{open", "{größe}:2026-12-24"],
  ...["order:2026", "sku:1234", "sku:4711", "yearly:1234", "yearlyish:2026", "a:2026-W5", "a:2026-12@31"],
];
/** Enough keys that both clusters own some. */
const OLD_KEYS: readonly string[] = Array.from({ length: 8 }, (_, at) => `old:${at}:${"x".repeat(at)}`);
/** HAProxy sends this key to one cluster, and twemproxy to the other. */
const AMBIGUOUS =
  OLD_KEYS.map((key) => `${key}:2026-12`).find((key) => httpSlot(key) < 32 !== redisSlot(key) < 32) ?? "";

/** Every kind of period, and the hour and the minute that are repeated when daylight saving time ends. */
const PERIODS: readonly PeriodOptions[] = [
  ...PERIOD_UNITS.map((per) => ({ per, at: "2026-12-24T15:04:00Z" })),
  { per: "week", anchor: "2026-01-31T09:30:00Z", at: "2026-12-24T15:04:00Z" },
  { per: "month", anchor: "2026-01-31T09:30:00Z", at: "2026-12-24T15:04:00Z" },
  { per: "year", anchor: "2026-01-31T09:30:00Z", at: "2026-12-24T15:04:00Z" },
  { per: "hour", zone: "Europe/Berlin", at: "2026-10-25T01:30:00Z" },
  { per: "minute", zone: "Europe/Berlin", at: "2026-10-25T01:30:00Z" },
];

interface Shards extends ShardProxies {
  /** Returns a client for the cluster that owns `slot`. */
  owner(slot: number): RaftallyClient;
  readonly urls: readonly [string, string];
  readonly cluster: ProcessCluster;
}

const cleanups: (() => Promise<void>)[] = [];
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
}, PATIENT.timeout);
beforeEach((context) => requires(context, "haproxy", "nutcracker"));

/** Fills one cluster, and splits it as docs/how-to/sharding.md describes, except for the pruning. */
async function split(): Promise<Shards> {
  const cluster = await ProcessCluster.start({
    flags: LONG_TIMEOUTS,
    launch: () => ({ env: { RAFTALLY_BADGES: "1" } }),
  });
  cleanups.push(() => cluster.stop());
  const [a, [first]] = [cluster.nodes, cluster.urls];
  const client = cluster.client(0, { timeoutMs: 60_000 });
  for (const key of OLD_KEYS) {
    await client.increment(key, { once: "alice" });
    await client.increment(key, { by: 10, once: "cart", hold: "1h" });
    await client.increment(key, 100, { idempotencyKey: `order ${key}` });
  }
  await client.increment(AMBIGUOUS);
  const [file, data] = [join(cluster.directory, "a.backup"), join(cluster.directory, "b")];
  await cluster.run("backup", file, "--url", cluster.urls.join(","));
  await cluster.run("restore", file, "--resume", "--data", data, "--id", "b1", "--cluster-id", "b");
  await cluster.startForeignNode("b1", "b", data);
  const proxies = await startProxies(a, [cluster.node("b1")]);
  cleanups.push(proxies.stop);
  const b = cluster.clientOf("b1");
  return {
    ...proxies,
    cluster,
    owner: (slot) => (slot < 32 ? client : b),
    urls: [first ?? "", cluster.node("b1").url],
  };
}

let started: Promise<Shards> | undefined;
function shards(): Promise<Shards> {
  started ??= split();
  return started;
}

function connectRedis(port: number): Redis {
  const options = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
  const redis = new Redis({ host: "127.0.0.1", port, retryStrategy: () => null, ...options });
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** Sends `METHOD /path`, and returns the status and the slot. */
async function send(url: string, request: string, body?: unknown): Promise<readonly [number, number]> {
  const [method = "", path] = request.split(" ");
  const headers = { "content-type": "application/json" };
  const response = await fetch(url + path, {
    method,
    ...(body !== undefined && { headers, body: JSON.stringify(body) }),
  });
  await response.body?.cancel();
  return [response.status, Number(response.headers.get("shard-slot") ?? Number.NaN)];
}

/** Runs prune.ts on cluster a (0) or b (1), and returns its output. */
async function prune(at: 0 | 1, ...flags: string[]): Promise<string> {
  const options = ["--url", (await shards()).urls[at], "--keep", at === 0 ? "0-31" : "32-63"];
  return (await run(process.execPath, [PRUNE, ...options, ...flags])).stdout;
}

describe("the sharding proxies HAProxy and twemproxy", PATIENT, () => {
  it.each(KEYS)(
    "send the key '%s' to one and the same shard for every HTTP route and for Redis INCR",
    async (key) => {
      const { url, redisPort, owner } = await shards();
      const [slot, encoded] = [httpSlot(key), encodeURIComponent(key)];
      const counter = `/v1/counters/${encoded}`;
      // The proxy refuses a key that needs an escape in JSON.
      const inBody = /["\\]/.test(key) ? [] : ["POST /increment", "POST /api/v1/increment"];
      const requests: (readonly [string, unknown?])[] = [
        [`PUT ${counter}`, { value: 1 }],
        [`DELETE ${counter}`],
        [`POST ${counter}/increment`, { once: "a", hold: "1h" }],
        [`POST ${counter}/resize`, { once: "a", by: 1 }],
        [`GET ${counter}/holds`],
        [`GET ${counter}/history?per=day`],
        [`POST ${counter}/confirm`, { once: "a" }],
        [`POST ${counter}/increment`, { once: "b", hold: "1h" }],
        [`POST ${counter}/release`, { once: "b" }],
        [`POST ${counter}/allocate`, { count: 1 }],
        [`PUT ${counter}/expiry`, { expires: "1h" }],
        [`GET ${counter}`],
        [`GET /hit/${encoded}.svg`],
        [`GET /api/v1/increment/${encoded}`],
        [`GET /v1/watch?${new URLSearchParams({ consistency: "stale", key })}`],
        ...inBody.map((request) => [request, { key, value: 0 }] as const),
      ];
      for (const [request, body] of requests)
        expect(await send(url, request, body), request).toEqual([200, slot]);
      expect(await send(url, `GET /items/${encoded}/count`)).toEqual([200, httpSlot(`items:${key}`)]);
      expect(await connectRedis(redisPort).incr(key)).toBe(4);
      expect((await owner(slot).get(key))?.value).toBe(4n);
      expect(await owner(63 - slot).get(key)).toBeUndefined();
    },
  );

  it("agree on the shard of all 64 hash slots, so that a value set through twemproxy can be read through HAProxy", async () => {
    const { url, redisPort } = await shards();
    const keys = new Map(Array.from({ length: 1_000 }, (_, at) => [httpSlot(`slot:${at}`), `slot:${at}`]));
    expect(keys.size).toBe(64);
    const [redis, client] = [connectRedis(redisPort), new RaftallyClient({ urls: [url] })];
    await Promise.all([...keys].map(([slot, key]) => redis.set(key, slot)));
    for (const [slot, key] of keys) expect((await client.get(key))?.value, key).toBe(BigInt(slot));
  });

  it("route a per-period key (such as visits:2026-12) to the shard of its base key: HAProxy always, twemproxy if it has a hash tag", async () => {
    const { url, redisPort } = await shards();
    const [redis, client] = [connectRedis(redisPort), new RaftallyClient({ urls: [url] })];
    const withoutYears = ["visits", "größe:day", "signups:2025-01", "signups:2025-W01", "shop:2026"];
    for (const base of [...withoutYears, "yearly", "yearly:acme", "{visits}:eu", "{b}", "{c}"]) {
      for (const period of PERIODS) {
        if (period.per === "year" && withoutYears.includes(base)) continue;
        const { key } = await client.increment(base, { ...period, once: "a", hold: "1h" });
        for (const spelling of [encodeURI(key), encodeURIComponent(key)]) {
          const counter = `/v1/counters/${spelling}`;
          const requests: (readonly [string, unknown?])[] = [
            [`GET ${counter}`],
            [`GET ${counter}/holds`],
            [`POST ${counter}/resize`, { once: "a", by: 1 }],
          ];
          for (const [request, body] of requests)
            expect(await send(url, request, body), request).toEqual([200, httpSlot(base)]);
        }
        if (base.startsWith("{")) expect(await redis.get(key)).toBe("1");
      }
    }
  });
});

describe("HAProxy as a sharding proxy", PATIENT, () => {
  it("refuses requests that are not for a single key, and changes no counter", async () => {
    const { url, owner } = await shards();
    const client = new RaftallyClient({ urls: [url] });
    const calls = [
      () => client.batch([{ key: "refused" }]),
      () => client.combining().increment("refused"),
      () => new RaftallyClient({ urls: [url], exactlyOnce: "sessions" }).increment("refused"),
      () => client.sum(),
      () => client.top({ prefix: "refused", per: "day" }),
      () => client.list(),
      () => client.query(["refused"]),
      () => client.watch({ prefix: "refused" }).next(),
      () => client.status(),
      () => client.members(),
      () => client.backup(),
      () => client.tokens(),
    ];
    for (const call of calls) {
      const error = await failure(call());
      expect(error, String(call)).toBeInstanceOf(Refused);
      expect(String(error)).toContain("the sharding proxy routes only requests for one key");
    }
    const refused = [404, Number.NaN];
    expect(await send(url, "POST /items", [{ id: "1", tenant: "refused" }])).toEqual(refused);
    expect(await send(url, "POST /metrics", { refused: 1 })).toEqual(refused);
    expect(await send(url, "POST /increment", { key: "refused\\", value: 1 })).toEqual(refused);
    const headers = { "raftally-session": "id=1, seq=1, first=1" };
    const inSession = await fetch(`${url}/v1/counters/refused/increment`, { method: "POST", headers });
    expect(await inSession.text()).toContain("the sharding proxy");
    for (const slot of [0, 63]) expect((await owner(slot).list({ match: "*refused*" })).counters).toEqual([]);
  });

  it("refuses a write to a yearly counter whose key has no hash tag and is not configured as yearly, and suggests a hash tag", async () => {
    const { url, owner } = await shards();
    const client = new RaftallyClient({ urls: [url] });
    const calls = [
      () => client.increment("unlisted", { per: "year" }),
      () => client.increment("unlisted:{}", { per: "year" }),
      () => client.allocate("unlisted", 1, { per: "year" }),
    ];
    for (const call of calls) {
      const error = await failure(call());
      expect(error, String(call)).toBeInstanceOf(Refused);
      expect(String(error)).toContain("add a hash tag");
    }
    for (const slot of [0, 63]) expect((await owner(slot).list({ prefix: "unlisted" })).counters).toEqual([]);
  });

  it("keeps a client from contacting nodes directly, even if a node redirects", async () => {
    const leader = await fakeNode(counted("1"));
    const writes = inTurn(
      redirect(() => leader.url),
      counted("1"),
    );
    const node = await fakeNode(routes({ "GET /readyz": json(200, "{}"), "": writes }));
    const proxies = await startProxies([{ ...node, redisPort: 1 }], [{ ...node, redisPort: 1 }]);
    onTestFinished(proxies.stop);
    const client = new RaftallyClient({ urls: [proxies.url], discoverMs: 1 });
    for (const key of "abc") await client.increment(key);
    const paths = node.asked.map(({ path }) => path).filter((path) => path !== "/readyz");
    expect(paths).toEqual([..."aabc"].map((key) => `/v1/counters/${key}/increment`));
    expect(leader.asked).toEqual([]);
  });

  it("responds with 502 if a node fails during a write without an idempotency key, and does not repeat it", async (context) => {
    requires(context, "curl");
    const node = await fakeNode(routes({ GET: json(200, "{}"), POST: hangUp }));
    const proxies = await startProxies([{ ...node, redisPort: 1 }], [{ ...node, redisPort: 1 }]);
    onTestFinished(proxies.stop);
    // curl sends both requests on one connection, and repeats the second if that connection closes without a response.
    const counter = `${proxies.url}/v1/counters/k`;
    const write = ["-s", "-w", "%{http_code}", "-X", "POST", `${counter}/increment`];
    expect((await run("curl", ["-s", counter, "--next", ...write])).stdout).toMatch(/502$/);
    expect(node.asked.filter(({ method }) => method === "POST")).toHaveLength(1);
  });
});

describe("twemproxy", PATIENT, () => {
  it.each([
    ...["MULTI", "WATCH k", "INCREX k", "HELLO 2", "SCRIPT EXISTS a", "INFO", "CLIENT ID", "SELECT 0"],
    ...["SCAN 0", "KEYS k", "DBSIZE", "MSETNX k 1", "EXPIRETIME k", "EXPIRE k 10 NX"],
  ])("closes the connection on the unsupported command %s", async (command) => {
    const [name = "", ...args] = command.split(" ");
    await expect(connectRedis((await shards()).redisPort).call(name, ...args)).rejects.toThrow(
      "Connection is closed",
    );
  });

  it("splits MSET, MGET and DEL by key, but sends all of EXISTS to the first key's cluster", async () => {
    const redis = connectRedis((await shards()).redisPort);
    const keys = OLD_KEYS.map((key) => `{${key}}:multi`);
    await redis.mset(keys.flatMap((key) => [key, "1"]));
    expect(await redis.mget(keys)).toEqual(keys.map(() => "1"));
    expect(await redis.exists(keys)).toBeLessThan(keys.length);
    expect(await redis.del(keys)).toBe(keys.length);
  });

  it("serves INCR to node-redis and redis-py clients that use the documented connection options", async (context) => {
    requires(context, "redis-py");
    const { redisPort: port } = await shards();
    const client = createClient({ socket: { host: "127.0.0.1", port }, RESP: 2, disableClientInfo: true });
    await client.connect();
    onTestFinished(() => client.destroy());
    expect(await client.incr("clients")).toBe(1);
    const program = `import redis
print(redis.Redis(host="127.0.0.1", port=${port}).pipeline(transaction=False).incr("clients").execute())`;
    expect((await run("/usr/bin/python3", ["-c", program])).stdout).toBe("[2]\n");
  });
});

describe("splitting a cluster into two shards through backup and restore", PATIENT, () => {
  it("leaves each counter on its own shard after pruning, where its holds, deduplication IDs and idempotency keys still apply", async () => {
    const { url, owner } = await shards();
    expect(new Set(OLD_KEYS.map((key) => httpSlot(key) < 32)).size).toBe(2);
    expect(await prune(0)).toMatch(/^[1-9]\d* counters would be deleted/);
    for (const key of OLD_KEYS) expect((await owner(0).get(key))?.value).toBe(111n);
    for (const at of [0, 1] as const) expect(await prune(at, "--yes")).toContain("may be stale copies");
    const client = new RaftallyClient({ urls: [url] });
    for (const key of OLD_KEYS) {
      expect(await owner(63 - httpSlot(key)).get(key)).toBeUndefined();
      expect(await client.increment(key, { once: "alice" })).toMatchObject({ value: 111n, changed: false });
      expect(await client.increment(key, 100, { idempotencyKey: `order ${key}` })).toMatchObject({
        replayed: true,
      });
      expect(await client.release(key, "cart")).toMatchObject({ value: 101n });
    }
    for (const slot of [0, 63]) expect((await owner(slot).get(AMBIGUOUS))?.value).toBe(1n);
  });

  it("does not prune a per-period counter from the shard that owns its key without the period suffix", async () => {
    const { owner } = await shards();
    const live: (readonly [RaftallyClient, string])[] = [];
    for (const base of OLD_KEYS.flatMap((key) => [`live:${key}`, `live:${key}:2025`])) {
      const client = owner(httpSlot(base));
      const { results } = await client.batch(PERIODS.map((period) => ({ key: base, ...period })));
      live.push(...results.map(({ key }) => [client, key] as const));
    }
    for (const at of [0, 1] as const) await prune(at, "--yes");
    for (const [client, key] of live) expect((await client.get(key))?.value, key).toBe(1n);
  });

  it("prunes a key with a date-like suffix only from the shards that neither proxy could route it to", async () => {
    const { owner } = await shards();
    const inA = (key: string): boolean => redisSlot(key) < 32;
    const copies = OLD_KEYS.flatMap((old) => {
      const base = `copy:${old}`;
      // Each key is followed by the texts that a proxy may have hashed for it.
      return [
        [`${base}:1234`, `${base}:1234`],
        [`${base}:2026`, `${base}:2026`, base],
        [`${base}:2026-W52:2026-12`, `${base}:2026-W52:2026-12`, `${base}:2026-W52`, base],
      ];
    });
    for (const slot of [0, 63]) await owner(slot).batch(copies.map(([key = ""]) => ({ key })));
    for (const at of [0, 1] as const) {
      const listed = (await prune(at, "--yes", "--list")).split("\n");
      for (const [key = "", ...hashed] of copies) {
        const here = hashed.map((text) => inA(text) === (at === 0));
        expect((await owner(at * 63).get(key)) !== undefined, key).toBe(here.includes(true));
        expect(listed.includes(key), key).toBe(here.includes(true) && here.includes(false));
      }
    }
  });
});

describe("resharding after the proxy has begun to ignore week suffixes when it hashes keys", PATIENT, () => {
  it("export, import and delete move a weekly counter off the wrong shard, so that the proxy finds it again", async () => {
    const { url, urls, owner, cluster } = await shards();
    const [, slot] = await send(url, "GET /v1/counters/signups");
    const [to, from] = slot < 32 ? urls : ([urls[1], urls[0]] as const);
    const client = new RaftallyClient({ urls: [url] });
    await owner(63 - slot).increment("signups:2020-W52", 7);
    expect(await client.get("signups:2020-W52")).toBeUndefined();
    const [file, match] = [join(cluster.directory, "weeks.csv"), "signups:????-W??*"];
    const commands = [
      ["export", file, "--match", match, "--url", from],
      ["import", file, "--if-absent", "--yes", "--url", to],
      ["delete", "--match", match, "--yes", "--url", from],
    ];
    for (const command of commands) {
      const { exitCode, error } = await startProgram(command).ended;
      expect(exitCode, error).toBe(0);
    }
    expect((await client.get("signups:2020-W52"))?.value).toBe(7n);
    expect(await owner(63 - slot).get("signups:2020-W52")).toBeUndefined();
  });
});
