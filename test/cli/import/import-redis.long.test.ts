import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { Redis } from "ioredis";
import { afterEach, describe, expect, it, type TestContext, vi } from "vitest";
import { freePorts } from "../../../chaos/index.ts";
import { createApi, serveApi } from "../../../src/api/index.ts";
import { copyCounters } from "../../../src/cli/import/redis/copy.ts";
import { deleteUnchanged } from "../../../src/cli/import/redis/missing.ts";
import { type RedisCounter, RedisScan } from "../../../src/cli/import/redis/scan.ts";
import { RaftallyClient, Refused } from "../../../src/client/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { startRedis } from "../../redis/redis-server.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { requires } from "../../support/capability.ts";
import { type Ran, raftally } from "../terminal.ts";

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function node(aheadMs = 0): Promise<{ readonly service: MemoryService; readonly url: string }> {
  // Its clock is the one by which counters end.
  const service = Object.defineProperty(new MemoryService(), "time", { get: () => Date.now() + aheadMs });
  const api = createApi(service, { onFatal: (error) => expect.fail(String(error)) });
  const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  ends.push(() => server.close(0));
  const url = `http://127.0.0.1:${server.port}`;
  service.about = { apiUrl: url, leader: { id: service.id, url } };
  return { service, url };
}

it("a Redis import copies the integer keys with their TTLs, and a second run writes only the keys that have changed", async (context) => {
  requires(context, "redis-server");
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const server = await startRedis(directory.path);
  ends.push(() => server.stop());
  const redis = new Redis(server.port);
  ends.push(() => redis.disconnect());
  const many = Array.from({ length: 2_500 }, (_, at) => [`k:${at}`, String(at - 1_000)]).flat();
  await redis.mset(...many, "big", "9223372036854775807", "name", "ada", "padded", "007");
  await redis.hset("hash", "a", 1);
  await redis.set("soon", 5, "EX", 1_000);
  const { service, url } = await node();
  const run = async (
    ...flags: readonly string[]
  ): Promise<{ out: string; error: string; exitCode: number }> =>
    await raftally(["import", `redis://127.0.0.1:${server.port}`, "--yes", "--url", url, ...flags]);

  const first = await run();
  expect(first).toMatchObject({ exitCode: 0, out: "2,502 integers, 2,502 of them written" });
  expect(first.error).not.toContain("Skipped");
  expect(service.status().smallValues).toBe(3);
  expect([service.counter("k:0")?.value, service.counter("big")?.value]).toEqual([-1_000n, 2n ** 63n - 1n]);
  const { answer } = (await service.read({ kind: "getMany", keys: ["soon"] }, "stale")) as unknown as {
    answer: { ends: number[] };
  };
  expect(Math.abs((answer.ends[0] ?? 0) - Date.now() - 1_000_000)).toBeLessThan(20_000);

  expect(await run()).toMatchObject({ out: "2,502 integers, 0 of them written" });
  await redis.incr("k:7");
  await redis.persist("soon");
  expect(await run("--match", "k:*")).toMatchObject({ out: "2,500 integers, 1 of them written" });
  expect(await run()).toMatchObject({ out: "2,502 integers, 1 of them written" });
  expect(service.counter("k:7")?.value).toBe(-992n);
});

it.for([true, false])(
  "a Redis import stops at a period of a policy that differs (dry run: %s)",
  async (dryRun) => {
    const { service, url } = await node();
    const client = new RaftallyClient({ urls: [url] });
    await client.policies.put("tokens", { max: 100, per: "month" });
    async function* scan(): AsyncGenerator<readonly RedisCounter[]> {
      yield ["visits", "tokens:acme:2030-01"].map((key) => ({ key, value: 5n, expiresAt: undefined }));
    }
    const copying = copyCounters(scan(), { client, dryRun, withHolds: false, onBatch: () => undefined });
    await expect(copying).rejects.toThrow("tokens:acme:2030-01");
    expect(service.counter("visits")).toBeUndefined();
  },
);

it("a Redis import exits with 1 if Redis closes every connection, and does not print the password of the URL", async () => {
  const { url } = await node();
  const host = `127.0.0.1:${await closingPort()}`;
  const ran = await raftally(["import", `redis://ada:secret-word@${host}`, "--yes", "--url", url]);
  expect(ran.exitCode).toBe(1);
  expect(ran.error).toContain(`Redis at ${host} cannot be read.`);
  expect(ran.error).not.toContain("secret-word");
});

/** Scans a stub of Redis, for replies that a real server gives only in a race or in a later version. */
async function scanStub(keys: readonly string[], stub: object): Promise<readonly [RedisCounter[], unknown]> {
  const redis = { scanBufferStream: () => [keys.map((key) => Buffer.from(key))], ...stub };
  const scan = new RedisScan(redis as unknown as Redis, {
    match: undefined,
    keyPrefix: "",
    hashFields: true,
  });
  return [(await Array.fromAsync(scan.counters())).flat(), scan.skipped];
}

it("a Redis import deletes the existing counter of a key whose expiry is already past by the cluster's clock, and copies the other keys", async () => {
  const { service, url } = await node(3_600_000);
  const client = new RaftallyClient({ urls: [url], discoverMs: 0 });
  await client.set("soon", 1);
  async function* scan(): AsyncGenerator<RedisCounter[]> {
    yield [
      { key: "later", value: 2n, expiresAt: Date.now() + 7_200_000 },
      { key: "soon", value: 3n, expiresAt: Date.now() + 1_800_000 },
    ];
  }
  await copyCounters(scan(), { client, dryRun: false, withHolds: false, onBatch: () => undefined });
  expect([service.counter("later")?.value, service.counter("soon")]).toEqual([2n, undefined]);
});

it("a Redis import leaves out a key that expires between the reads of its value and of its TTL", async () => {
  const [counters, skipped] = await scanStub(["calls:ann", "calls:bob", "total"], {
    mgetBuffer: async () => ["100", "7", "107"].map((text) => Buffer.from(text)),
    pttl: async (key: string) => ({ "calls:ann": -2, "calls:bob": 60_000 })[key] ?? -1,
  });
  expect(counters).toEqual([
    { key: "calls:bob", value: 7n, expiresAt: expect.any(Number) },
    { key: "total", value: 107n, expiresAt: undefined },
  ]);
  expect(skipped).toEqual([]);
});

it("a Redis import gives a hash field's counter the earlier of the field's expiry (Redis 7.4) and the hash's expiry", async () => {
  const hour = 3_600_000;
  const pairs = ["early", "1", "late", "2", "none", "3", "gone", "4"].map((text) => Buffer.from(text));
  const [counters] = await scanStub(["h"], {
    mgetBuffer: async () => [null],
    pttl: async () => 2 * hour,
    type: async (key: string) => (key === "h" ? "hash" : "none"),
    hscanBuffer: async () => [Buffer.from("0"), pairs],
    call: async () => [hour, 3 * hour, -1, -2],
  });
  const hours = counters.map(({ key, expiresAt = 0 }) => [key, Math.round((expiresAt - Date.now()) / hour)]);
  expect(Object.fromEntries(hours)).toEqual({ "h:early": 1, "h:late": 2, "h:none": 2 });
});

interface Migration {
  readonly redis: Redis;
  readonly client: RaftallyClient;
  /** Imports from `url`, in which HOST stands for the address of Redis. */
  run(url: string, flags?: string, answer?: string): Promise<Ran>;
  /** The values of all counters in the cluster. */
  counters(): Promise<Record<string, number>>;
}

async function migration(context: TestContext): Promise<Migration> {
  requires(context, "redis-server");
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const server = await startRedis(directory.path);
  ends.push(() => server.stop());
  const redis = new Redis(server.port, "127.0.0.1");
  ends.push(() => redis.disconnect());
  const { url } = await node();
  const client = new RaftallyClient({ urls: [url], discoverMs: 0 });
  return {
    redis,
    client,
    run: (from, flags = "--yes", answer = undefined) => {
      const source = from.replace("HOST", `127.0.0.1:${server.port}`);
      const hasUrl = flags.includes("--url");
      const cluster = hasUrl ? [] : ["--url", url];
      return raftally(
        ["import", source, ...cluster, ...flags.split(" ")],
        hasUrl ? { RAFTALLY_TIMEOUT: "2s" } : {},
        answer,
      );
    },
    counters: async () => {
      const all = await Array.fromAsync(client.counters({ limit: 1_000 }));
      return Object.fromEntries(all.map(({ key, value }) => [key, Number(value)]));
    },
  };
}

const REDIS = "redis://HOST";
const READER = "redis://reader:word@HOST";

describe("an import from a Redis database", () => {
  it("exits with 1 and imports nothing if the URL's database number is invalid or forbidden, or its password is wrong", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.set("zero", 1);
    await redis.acl("SETUSER", "reader", "on", ">word", "~*", "+@read");
    for (const [url, message] of [
      [`${REDIS}/99`, /Database 99 of Redis at .* cannot be selected.*out of range/s],
      [`${REDIS}?db=99`, /Database 99 of Redis at .* cannot be selected/],
      [`${READER}/1`, /Database 1 of Redis at .* cannot be selected.*NOPERM.*\+select/s],
      [`${REDIS}/one`, /must be a number/],
      ["redis://reader:wrong@HOST/1", /WRONGPASS.*valid credentials/s],
    ] as const) {
      expect(await run(url), url).toMatchObject({
        exitCode: 1,
        out: "",
        error: expect.stringMatching(message),
      });
    }
    expect(await counters()).toEqual({});
  });

  it("lists the other databases that have keys, and advises --key-prefix __db:3: when it imports database 3", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.multi().set("zero", 1).select(3).mset("a", 2, "b", 3).exec();
    expect((await run(REDIS)).error).toContain("Database 3 has 2 keys.");
    const third = await run(`${REDIS}/3`, "--dry-run --json");
    expect(third.error).toContain("--key-prefix __db:3:");
    expect(JSON.parse(third.out)).toMatchObject({ found: 2, otherDatabases: [{ database: 0, keys: 1 }] });
    expect((await run(`${REDIS}/3`, "--yes --key-prefix __db:3:")).error).not.toContain("--key-prefix");
    expect(await counters()).toEqual({ zero: 1, "__db:3:a": 2, "__db:3:b": 3 });
  });

  it("as a read-only Redis user that is limited to some keys asks for --match, and then copies the matching keys", async (context) => {
    const { redis, client, run, counters } = await migration(context);
    await redis.multi().set("v:a", 1).hset("v:h", "f", 2).set("secret", 3).exec();
    await redis.acl("SETUSER", "reader", "on", ">word", "~v:*", "+@read");
    await client.set("v:gone", 4);
    expect(await run(READER)).toMatchObject({ exitCode: 1, error: expect.stringContaining("--match") });
    expect(await run(READER, "--yes --match v:* --hash-fields --delete-missing")).toMatchObject({
      out: "2 integers, 2 of them written, 1 counter deleted",
      error: expect.toBeMessage("redis: INFO refused"),
    });
    expect(await counters()).toEqual({ "v:a": 1, "v:h:f": 2 });
  });
});

it("a Redis import skips lists, oversized values, and keys that are too long, not UTF-8 or have control characters, and gives the reason for each", async (context) => {
  const { redis, run, counters } = await migration(context);
  await redis.set(Buffer.from([0x61, 0xff]), 1);
  await redis.mset("tab\t", 2, "k".repeat(511), 3, "huge", "9".repeat(4_097), "\ufffd", 4);
  await redis.rpush("list", 1);
  const { skipped } = JSON.parse((await run(REDIS, "--yes --json --key-prefix p:")).out);
  expect(skipped.toSorted()).toEqual([
    expect.toBeMessage("redis: key not UTF-8", "a\\xff"),
    "huge: no integer",
    expect.stringMatching(/^k+: the key .*512/),
    "list: a list",
    expect.stringMatching(/^tab.*control characters/),
  ]);
  expect(await counters()).toEqual({ "p:\ufffd": 4 });
});

it("a Redis import caps an expiry after the year 9999 at the end of 9999, and a second run does not write the key again", async (context) => {
  const { redis, client, run } = await migration(context);
  await redis.set("far", 5, "PXAT", 9e15);
  expect(JSON.parse((await run(REDIS, "--yes --json")).out)).toMatchObject({ written: 1, skipped: [] });
  expect(await client.get("far")).toMatchObject({ value: 5n, expiresAt: "9999-12-31T23:59:59.999Z" });
  expect(JSON.parse((await run(REDIS, "--yes --json")).out)).toMatchObject({ found: 1, written: 0 });
});

it("a Redis import exits with 1 and reports that some counters were already written if the cluster refuses its second batch", async (context) => {
  const { redis, run, counters } = await migration(context);
  await redis.mset(Object.fromEntries(Array.from({ length: 1_001 }, (_, at) => [`k:${at}`, at])));
  const { batch } = RaftallyClient.prototype;
  const spy = vi.spyOn(RaftallyClient.prototype, "batch").mockImplementationOnce(batch);
  spy.mockRejectedValue(new Refused("NOT_ALLOWED", "the token was revoked", []));
  ends.push(() => spy.mockRestore());
  const { exitCode, error } = await run(REDIS);
  expect([exitCode, Object.keys(await counters()).length]).toEqual([1, 1_000]);
  expect(error).toBeMessage("redis: stopped", "the token was revoked");
});

it("a Redis import copies strings and hashes, follows keys that change between text and integer, and with --delete-missing deletes those gone from Redis", async (context) => {
  const { redis, client, run, counters } = await migration(context);
  const json = async (flags = "") =>
    JSON.parse((await run(REDIS, `--yes --json --match * ${flags}`.trim())).out);
  await client.increment("ids", { once: "a" });
  await redis
    .multi()
    .set("s", Buffer.of(0xff, 0), "EX", 1_000)
    .hset("h", "b", "1.5", "a", "")
    .mset("n", 1, "ids", "x")
    .exec();
  expect(await json("--dry-run")).toMatchObject({ smallValues: { found: 2, written: 2 } });
  expect((await client.smallValueKeys("")).keys).toEqual([]);
  expect(await json()).toMatchObject({
    smallValues: { found: 2, written: 2 },
    skipped: [expect.stringMatching(/^ids: /)],
  });
  const copies = [
    { key: "s", value: "\xff\0", expires: new Date(Number(await redis.pexpiretime("s"))) },
    {
      key: "h",
      value: [
        ["b", "1.5"],
        ["a", ""],
      ] as const,
    },
  ];
  expect((await client.copySmallValues(copies, true)).results).toEqual(["unchanged", "unchanged"]);
  expect(await json()).toMatchObject({ smallValues: { found: 2, written: 0 } });
  await redis.multi().mset("s", 5, "n", "text").del("h").exec();
  expect(await json("--delete-missing")).toMatchObject({ written: 1, deleted: 1, missing: ["h"] });
  expect(await counters()).toEqual({ ids: 1, s: 5 });
  expect((await client.smallValueKeys("")).keys).toMatchObject([{ key: "n" }]);
});

describe("an import of Redis hashes", () => {
  it("imports integer fields as counters only with --hash-fields, with the TTL of the hash", async (context) => {
    const { redis, client, run, counters } = await migration(context);
    await redis.hset("user:1", "visits", 5, "name", "ada".repeat(2_000), Buffer.from([0xff]), 6);
    await redis.expire("user:1", 1_000);
    expect((await run(REDIS)).error).toContain("add --hash-fields");
    expect(await counters()).toEqual({});
    const { error } = await run(REDIS, "--yes --hash-fields");
    expect(
      error
        .split("\n")
        .filter((line) => line.includes("(field "))
        .sort(),
    ).toEqual([
      expect.toBeMessage("redis: field not UTF-8", "user:1", "\\xff"),
      expect.toBeMessage("redis: field not an integer", "user:1", "name"),
    ]);
    expect(await counters()).toEqual({ "user:1:visits": 5 });
    const expiresAt = Date.parse((await client.get("user:1:visits"))?.expiresAt ?? "");
    expect(Math.abs(expiresAt - Number(await redis.pexpiretime("user:1")))).toBeLessThan(20_000);
  });

  it("skips and reports a field whose counter name, HASH:FIELD, collides with a string key or with another hash's field", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.multi().hset("a", "s", 1, "b:c", 2, "b", 3).set("a:s", 4).hset("a:b", "c", 5).exec();
    const { skipped } = JSON.parse((await run(REDIS, "--yes --hash-fields --json")).out);
    expect(skipped.toSorted()).toEqual([
      expect.toBeMessage("redis: collision with a field", "a (field b:c)", "a:b"),
      expect.toBeMessage("redis: collision with a key", "a (field s)", "a:s"),
      expect.toBeMessage("redis: collision with a field", "a:b (field c)", /a$/),
    ]);
    expect(await run(REDIS, "--yes --hash-fields --match a")).toMatchObject({
      out: "1 integers, 0 of them written",
    });
    expect(await counters()).toEqual({ "a:s": 4, "a:b": 3 });
  });

  it("imports every field of a hash with 2,500 fields, and of 120 small hashes", async (context) => {
    const { redis, run, counters } = await migration(context);
    const numbers = Array.from({ length: 2_500 }, (_, at) => at);
    await redis.hset("big", Object.fromEntries(numbers.map((at) => [`f${at}`, at])));
    await Promise.all(numbers.slice(0, 120).map((at) => redis.hset(`small${at}`, "n", at)));
    expect((await run(REDIS, "--yes --hash-fields")).out).toBe("2,620 integers, 2,620 of them written");
    expect(await counters()).toEqual(
      Object.fromEntries([
        ...numbers.map((at) => [`big:f${at}`, at]),
        ...numbers.slice(0, 120).map((at) => [`small${at}:n`, at]),
      ]),
    );
  });
});

describe("counters whose keys are missing from Redis in a Redis import", () => {
  it("are reported, and are deleted only with --delete-missing and only if they match --match", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.mset("v:kept", 1, "v:gone", 2, "v:text", 3, "w:gone", 4);
    await run(REDIS);
    await redis.multi().del("v:gone", "w:gone").set("v:text", "three".repeat(1_000)).exec();
    const { error } = await run(REDIS, "--yes --match v:*");
    expect(error.match(/^Not in Redis.*/gm)).toEqual(["Not in Redis: v:gone"]);
    expect(error).toContain("add --delete-missing");
    expect(JSON.parse((await run(REDIS, "--yes --json")).out).missing).toEqual(["v:gone", "w:gone"]);
    expect(await run(REDIS, "--yes --delete-missing")).toMatchObject({ exitCode: 2 });
    expect(await run(REDIS, "--match v:* --delete-missing", "no")).toMatchObject({ exitCode: 2 });
    expect(Object.keys(await counters())).toHaveLength(4);
    expect(await run(REDIS, "--match v:* --delete-missing", "yes")).toMatchObject({ exitCode: 0 });
    expect(await counters()).toEqual({ "v:kept": 1, "v:text": 3, "w:gone": 4 });
  });

  it("are kept by --delete-missing if they are outside --key-prefix, belong to another Redis database, or track the progress of a file import", async (context) => {
    const { redis, client, run, counters } = await migration(context);
    await redis.set("a", 1);
    for (const key of ["p*:gone", "px:own", "__db:1:own", "raftally-import:1:0"]) await client.set(key, 2);
    await run(REDIS, "--yes --key-prefix p*: --delete-missing");
    expect(await counters()).toEqual({ "p*:a": 1, "px:own": 2, "__db:1:own": 2, "raftally-import:1:0": 2 });
    await run(REDIS, "--yes --match * --delete-missing");
    expect(await counters()).toEqual({ a: 1, "__db:1:own": 2, "raftally-import:1:0": 2 });
  });

  it("are deleted by --delete-missing if they came from a deleted hash field, but only if --match matches the counter's own key", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.hset("h", "kept", 1, "gone", 2);
    await run(REDIS, "--yes --hash-fields");
    await redis.hdel("h", "gone");
    const outside = await run(REDIS, "--yes --hash-fields --match h --delete-missing");
    expect(outside.error).toBeMessage("redis: missing outside --match", "h:gone");
    expect(await counters()).toEqual({ "h:kept": 1, "h:gone": 2 });
    await run(REDIS, "--yes --match h* --delete-missing");
    expect(await counters()).toEqual({ "h:kept": 1 });
  });

  it("are not reported as missing if they expire within 2 s anyway", async (context) => {
    const { client, run } = await migration(context);
    await client.set("soon", 1, { expires: "1900ms" });
    await client.set("later", 1, { expires: "1h" });
    expect(JSON.parse((await run(REDIS, "--dry-run --json")).out).missing).toEqual(["later"]);
  });

  it("are kept by --delete-missing, and the import fails, if Redis has no matching key at all", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.set("v:a", 1);
    await run(REDIS);
    expect(await run(`${REDIS}/1`, "--yes --match v:* --delete-missing")).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("redis: empty source"),
    });
    expect(await counters()).toEqual({ "v:a": 1 });
  });

  it("are kept by --delete-missing if they were incremented after the import listed them", async () => {
    const client = new RaftallyClient({ urls: [(await node()).url], discoverMs: 0 });
    for (const key of ["a", "b", "c"]) await client.set(key, 1);
    const { counters } = await client.list();
    await client.increment("b");
    expect(await deleteUnchanged(counters, client)).toMatchObject([{ key: "b" }]);
    expect((await client.list()).counters).toMatchObject([{ key: "b", value: 2n }]);
  });
});

describe("a Redis import with --dry-run", () => {
  it("shows what would change within --match, and changes nothing", async (context) => {
    const { redis, run, counters } = await migration(context);
    await redis.mset("v:same", 1, "v:more", 2, "v:gone", 3, "v:ttl", 4);
    await run(REDIS);
    const before = await counters();
    await redis
      .multi()
      .incr("v:more")
      .del("v:gone")
      .expire("v:ttl", 1_000)
      .mset("v:new", 5, "other", 6)
      .exec();
    const { out, error } = await run(REDIS, "--dry-run --match v:* --delete-missing --yes");
    expect(out).toBe("Dry run: 4 integers, 1 to create, 2 to update, 1 unchanged, 1 to delete");
    expect(error.match(/^(?:Would|Not in).*/gm)?.toSorted()).toEqual([
      "Not in Redis: v:gone",
      "Would create v:new: 5",
      "Would update v:more: 2 -> 3",
      expect.stringMatching(/^Would update v:ttl: 4, expires 2/),
    ]);
    const json = JSON.parse((await run(REDIS, "--dry-run --match v:* --json")).out);
    expect(json).toMatchObject({ found: 4, written: 0, new: 1, changed: 2, missing: ["v:gone"], deleted: 0 });
    expect(await counters()).toEqual(before);
  });

  it("succeeds if the cluster is unreachable, counts the Redis keys, and says that it compared nothing", async (context) => {
    const { redis, run } = await migration(context);
    await redis.mset("v:a", 1, "other", 2);
    const noCluster = `--url http://127.0.0.1:${await closingPort()}`;
    expect(await run(REDIS, `--dry-run --match v:* ${noCluster}`)).toMatchObject({
      exitCode: 0,
      out: expect.toBeMessage("redis: dry run without a cluster", "1 integer"),
    });
    const real = await run(REDIS, `--yes ${noCluster}`);
    expect(real.exitCode).toBe(1);
    expect(real.error).not.toMatch(/Redis at .* cannot be read/);
  });
});

/** A port on which every connection is closed at once. */
async function closingPort(): Promise<number> {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  ends.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

it("a Redis import refuses a node of a Redis Cluster, even if --match selects only its own keys", async (context) => {
  requires(context, "redis-server");
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const [bus] = await freePorts(1);
  const server = await startRedis(directory.path, [
    "--cluster-enabled",
    "yes",
    "--cluster-port",
    String(bus),
  ]);
  ends.push(() => server.stop());
  const { url } = await node();
  const source = `redis://127.0.0.1:${server.port}`;
  expect(await raftally(["import", source, "--match", "{a}*", "--yes", "--url", url])).toMatchObject({
    exitCode: 1,
    error: expect.stringContaining("one node of a Redis Cluster"),
  });
});

it.each([
  ["localhost", ["localhost"]],
  ["127.0.0.1", []],
])("a Redis import from rediss://%s sends the server names %j", async (host, wanted) => {
  const names: string[] = [];
  const server = createTlsServer({
    SNICallback(name, done) {
      names.push(name);
      done(new Error("test: no certificate"));
    },
  }).listen(0, "127.0.0.1");
  ends.push(() => server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await raftally(["import", `rediss://${host}:${port}`, "--dry-run", "--url", (await node()).url]);
  expect([...new Set(names)]).toEqual(wanted);
});
