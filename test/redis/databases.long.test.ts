/** Numbered databases in a new cluster of real nodes. */

import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { Authenticator, operatorToken } from "../../src/node/access/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { openAccess } from "../support/open-access.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { findRoles } from "./cluster.ts";
import { serveMemory } from "./service.ts";

const SECRET = "the secret of the cluster";
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    flags: LONG_TIMEOUTS,
    launch: () => ({ env: { RAFTALLY_SECRET: SECRET } }),
  });
}, 120_000);
afterAll(() => cluster.stop());

function open(db: number, id: string = "n1", password?: string): Redis {
  const redis = new Redis({ port: cluster.node(id).redisPort, db, ...(password && { password }) });
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** Sends the commands as one pipeline. Returns the replies with spaces in place of line breaks. */
async function pipeline(connection: RedisConnection, ...lines: readonly string[]): Promise<string> {
  connection.send(...lines.map((line) => line.split(" ")));
  const replies: string[] = [];
  while (replies.length < lines.length) replies.push(await connection.reply());
  return replies.join("").replaceAll("\r\n", " ").trim();
}

function connect(): RedisConnection {
  const connection = new RedisConnection(cluster.node("n2").redisPort);
  onTestFinished(() => void connection.socket.destroy());
  return connection;
}

it("the same key holds independent values in databases 0, 1 and 2, through different nodes of a new cluster", async () => {
  const [zero, one, two] = [open(0, "n1"), open(1, "n2"), open(2, "n3")];
  expect(await Promise.all([zero.incrby("a", 5), one.incr("a"), two.incrby("a", 2)])).toEqual([5, 1, 2]);
  expect(await zero.incrby("__db:1:a", 7)).toBe(7);
  expect(await two.del("a")).toBe(1);
  expect([await zero.get("a"), await one.get("a"), await two.get("a")]).toEqual(["5", "1", null]);
  expect(await (await fetch(`${cluster.node("n1").url}/v1/counters/__db:1:a`)).json()).toMatchObject({
    value: 1,
  });
  expect(await zero.keys("__db:*")).toEqual([]);
  await zero.del("__db:1:a");
  await expect(one.flushdb()).rejects.toThrow("flushdb");
});

it("lists and counts only the keys of the selected database", async () => {
  const [zero, ten] = [open(0), open(10)];
  await ten.mset(Array.from({ length: 500 }, (_, at) => [`k${at}`, 1]).flat());
  await ten.expire("k1", 1_000);
  await zero.mset("A", 1, "B", 1);
  expect([await zero.dbsize(), await ten.dbsize(), await open(1).dbsize()]).toEqual([3, 500, 1]);
  expect(await ten.keys("k49?")).toHaveLength(10);
  const pages: string[][] = [];
  let cursor = "0";
  do {
    // A different node gets each cursor.
    const [next, keys] = await open(0, `n${1 + (pages.length % 3)}`).scan(cursor, "COUNT", 2);
    pages.push(keys);
    cursor = next;
  } while (cursor !== "0");
  expect(pages).toEqual([["A", "B"], [], ["a"]]);
  await expect.poll(() => zero.info("keyspace")).toMatch(/db0:keys=3,.*db1:keys=1,.*db10:keys=500,/s);
});

it("finds an empty, binary or overlong key under the escaped name that SCAN returns", async () => {
  const redis = open(15);
  for (const key of ["", "a\tb", "x".repeat(510), "y".repeat(5_000), Buffer.from([255, 0])]) {
    await redis.set(key, 3, "EX", 100);
    const [, [name = "missing"]] = await redis.scan(0);
    expect([await redis.get(name), await redis.del(name), await redis.get(key)]).toEqual(["3", 1, null]);
  }
});

it("SELECT affects the later commands of a pipeline or transaction, but not if it is out of range or its transaction is discarded or aborted", async () => {
  const [client, other] = [connect(), connect()];
  expect(await pipeline(client, "SELECT 3", "INCR t", "SELECT 16", "INCR t", "RESET", "EXISTS t")).toBe(
    "+OK :1 -ERR DB index is out of range :2 +RESET :0",
  );
  expect(await pipeline(client, "MULTI", "SELECT 3", "DISCARD", "EXISTS t")).toBe("+OK +QUEUED +OK :0");
  expect(await pipeline(client, "MULTI", "EXISTS t", "SELECT 3", "INCR t", "EXEC", "INCR t")).toBe(
    "+OK +QUEUED +QUEUED +QUEUED *3 :0 +OK :3 :4",
  );
  await pipeline(client, "WATCH t", "SELECT 4");
  await pipeline(other, "SELECT 3", "INCR t");
  expect(await pipeline(client, "MULTI", "SELECT 3", "EXEC", "EXISTS t")).toBe("+OK +QUEUED *-1 :0");
  expect(await pipeline(client, "MULTI", "SELECT 3", "EXEC", "EXISTS t")).toBe("+OK +QUEUED *1 +OK :1");
});

// This runs before any test changes the access rules, because a restarted node briefly enforces the rules that it is replaying.
it("keeps a key in its numbered database after all nodes restart", { timeout: 120_000 }, async () => {
  await cluster.kill("n1", "n2", "n3");
  await cluster.startAll();
  expect(await pipeline(connect(), "SELECT 1", "GET a")).toBe("+OK $1 1");
});

it("a token for the prefix __db:5:rl: may increment rl: keys in database 5, and gets NOPERM in database 0", async () => {
  const { leader } = await findRoles(cluster);
  const operator = cluster.clientOf(leader, { token: operatorToken(SECRET) });
  const { token } = await operator.createToken("app", { count: ["__db:5:rl:"] });
  await operator.setAccess({});
  const [five, zero] = [open(5, leader, token), open(0, leader, token)];
  expect([await five.incr("rl:a"), await five.incr(`rl:\t${"x".repeat(600)}`)]).toEqual([1, 1]);
  await expect(five.incr("other")).rejects.toThrow("NOPERM");
  await expect(zero.incr("rl:a")).rejects.toThrow("NOPERM");
  await expect(zero.incr("__db:5:rl:a")).rejects.toThrow("NOPERM");
  await openAccess(cluster, operator);
});

it.each([
  [["EVAL", "return 1", "0"], ":1\r\n"],
  [["DBSIZE"], ":0\r\n"],
])(
  "at a starting node, the command %j waits through NO_LEADER errors, and succeeds once there is a leader",
  async (request, reply) => {
    const service = new MemoryService();
    const read = service.read.bind(service);
    let refusals = 3;
    service.read = async (...query) =>
      refusals-- > 0
        ? { kind: "failed", code: "NO_LEADER", detail: "starting", retryAfterMs: 1 }
        : read(...query);
    const server = await serveMemory({ service, access: new Authenticator(new MemoryService(), []) });
    onTestFinished(() => server.close(0));
    expect(await new RedisConnection(server.port).ask(...request)).toBe(reply);
  },
);

it("replies CLUSTERDOWN and closes the connection if SELECT cannot be validated without a leader", async () => {
  const service = new MemoryService();
  service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "no leader", retryAfterMs: 1 };
  const server = await serveMemory({ service, access: new Authenticator(new MemoryService(), []) });
  onTestFinished(() => server.close(0));
  expect(await pipeline(new RedisConnection(server.port), "SELECT 1", "INCR a", "PING")).toBeMessage(
    "databases are unknown",
    "-CLUSTERDOWN",
  );
});
