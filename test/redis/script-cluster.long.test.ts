/** Lua scripts in a cluster of real processes. The tests share the cluster, and run in order. */

import { createHash } from "node:crypto";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { openAccess } from "../support/open-access.ts";
import { until } from "../support/until.ts";
import { findRoles, startWithDeadUrls } from "./cluster.ts";

const LONG = { timeout: 120_000 };
const SECRET = "the secret of the test cluster";
/** Reads and then writes, so an update is lost unless the script is atomic. */
const ADD = "local n = (redis.call('GET', KEYS[1]) or 0) + 1; redis.call('SET', KEYS[1], n); return n";
const SHA = createHash("sha1").update(ADD).digest("hex");

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await startWithDeadUrls(() => ({ env: { RAFTALLY_SECRET: SECRET } }));
}, LONG.timeout);
afterAll(() => cluster.stop());

function connect(id: string): RedisConnection {
  const client = new RedisConnection(cluster.node(id).redisPort);
  onTestFinished(() => void client.socket.destroy());
  return client;
}

/** Sends a request in pipelines of five until `stop` is called, and collects the replies. */
function repeat(clients: readonly RedisConnection[], request: readonly string[]) {
  const replies: string[] = [];
  let isRunning = true;
  const loops = clients.map(async (client) => {
    while (isRunning && !client.socket.destroyed) {
      client.send(...Array.from({ length: 5 }, () => request));
      for (let left = 5; left > 0; left--) replies.push(await client.reply());
    }
  });
  const advance = async (): Promise<void> => {
    const goal = replies.length + 200;
    await until(() => replies.length >= goal, "the load makes progress");
  };
  const stop = async (): Promise<readonly string[]> => {
    isRunning = false;
    await Promise.all(loops);
    return replies;
  };
  return { advance, stop };
}

it("SCRIPT LOAD and SCRIPT FLUSH on one node take effect on every node", LONG, async () => {
  const [first, last] = [connect("n1"), connect("n3")];
  const clients = [first, connect("n2"), last];
  expect(await first.ask("SCRIPT", "LOAD", "return (")).toMatch(/^-ERR Error compiling script/);
  expect(await first.ask("SCRIPT", "LOAD", "while true do end")).toMatch(/^\$40/);
  expect(await first.ask("SCRIPT", "LOAD", ADD)).toBe(`$40\r\n${SHA}\r\n`);
  for (const [at, client] of clients.entries())
    expect(await client.ask("EVALSHA", SHA, "1", "everywhere")).toBe(`:${at + 1}\r\n`);
  expect(await last.ask("EVALSHA_RO", SHA, "1", "everywhere")).toMatch(
    /^-ERR Write commands are not allowed/,
  );
  expect(await last.ask("SCRIPT", "FLUSH")).toBe("+OK\r\n");
  for (const client of clients)
    expect(await client.ask("EVALSHA", SHA, "1", "everywhere")).toMatch(/^-NOSCRIPT/);
});

it(
  "a script that reads and writes a key succeeds every time while other clients flood that key with INCR, and no update is lost",
  LONG,
  async () => {
    const { leader, follower } = await findRoles(cluster);
    const load = repeat([leader, leader, follower, follower].map(connect), ["INCR", "hot"]);
    await load.advance();
    const client = connect(follower);
    for (let left = 20; left > 0; left--) expect(await client.ask("EVAL", ADD, "1", "hot")).toMatch(/^:/);
    const { length } = await load.stop();
    expect(await client.ask("INCRBY", "hot", "0")).toBe(`:${length + 20}\r\n`);
  },
);

it(
  "a script that uses an undeclared key when math.random() < 0.1 takes that branch in about 10% of calls, although the key forces a rerun",
  LONG,
  async () => {
    const { follower } = await findRoles(cluster);
    const sample = "if math.random() < 0.1 then redis.call('INCRBY', KEYS[1]..':n', 10) end";
    const counts = Array.from({ length: 30 }, async () => {
      const client = connect(follower);
      for (let left = 100; left > 0; left--)
        expect(await client.ask("EVAL", sample, "1", "c")).toBe("$-1\r\n");
    });
    await Promise.all(counts);
    // The expected count is 3,000, with a standard deviation of 164.
    const count = Number((await connect(follower).ask("INCRBY", "c:n", "0")).slice(1));
    expect(Math.abs(count - 3_000)).toBeLessThan(1_000);
  },
);

it("aborts a transaction whose watched key two scripts have changed and changed back", LONG, async () => {
  const [watcher, other] = [connect("n1"), connect("n2")];
  await watcher.ask("SET", "watched", "5");
  await watcher.ask("WATCH", "watched");
  other.send(
    ...["INCR", "DECR"].map((name) => ["EVAL", `return redis.call('${name}', KEYS[1])`, "1", "watched"]),
  );
  expect([await other.reply(), await other.reply()]).toEqual([":6\r\n", ":5\r\n"]);
  await watcher.ask("MULTI");
  await watcher.ask("INCR", "watched");
  expect(await watcher.ask("EXEC")).toBe("*-1\r\n");
});

it("adds no log entry for a read-only script, or for a client that may not write", LONG, async () => {
  const { leader, follower } = await findRoles(cluster);
  const operator = cluster.clientOf(leader, { token: operatorToken(SECRET) });
  const { token } = await operator.createToken("reports", { read: [""] });
  await operator.setAccess({ read: [""] });
  onTestFinished(() => openAccess(cluster, operator));
  const [reader, writer] = [connect(follower), connect(follower)];
  await writer.ask("AUTH", operatorToken(SECRET));
  await writer.ask("SET", "report", "7");
  expect(await reader.ask("AUTH", token)).toBe("+OK\r\n");
  const lastIndex = async () => {
    const headers = { authorization: `Bearer ${operatorToken(SECRET)}` };
    const response = await fetch(`${cluster.node(leader).url}/v1/cluster`, { headers });
    return ((await response.json()) as { commit: number }).commit;
  };
  const before = await lastIndex();
  const get = "return redis.call('GET', 'report')";
  for (let left = 10; left > 0; left--) {
    expect(await writer.ask("EVAL_RO", get, "0")).toBe("$1\r\n7\r\n");
    expect(await reader.ask("EVAL", get, "0")).toBe("$1\r\n7\r\n");
    expect(await reader.ask("EVAL", ADD, "1", "report")).toMatch(/^-NOPERM/);
    expect(await reader.ask("SCRIPT", "LOAD", `return ${left}`)).toMatch(/^\$40/);
  }
  // An election would add an entry.
  expect((await lastIndex()) - before).toBeLessThan(5);
});

it(
  "a script with an endless loop fails and leaves no write behind, while other clients' commands succeed",
  LONG,
  async () => {
    const { leader } = await findRoles(cluster);
    const [looping, other] = [connect(leader), connect(leader)];
    const load = repeat([connect(leader)], ["INCR", "served"]);
    const reply = looping.ask("EVAL", "redis.call('INCR', KEYS[1]); while true do end", "1", "endless");
    // On a busy machine, replacing the Lua thread can take longer than a script waits. A refused script must not count.
    const beside = await until(async () => {
      const text = await other.ask("EVAL", ADD, "1", "beside");
      return text.startsWith("-OVERLOADED ") ? undefined : text;
    }, "the other script runs");
    expect(beside).toBe(":1\r\n");
    expect(await reply).toMatch(/^-/);
    expect((await load.stop()).filter((text) => !text.startsWith(":"))).toEqual([]);
    expect(await looping.ask("EXISTS", "endless")).toBe(":0\r\n");
  },
);

it(
  "counts each EVALSHA sent to followers once when the leader, which received the SCRIPT LOAD, is killed",
  LONG,
  async () => {
    const { leader } = await findRoles(cluster);
    await connect(leader).ask("SCRIPT", "FLUSH");
    await connect(leader).ask("SCRIPT", "LOAD", ADD);
    const followers = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
    const load = repeat([...followers, ...followers].map(connect), ["EVALSHA", SHA, "1", "once"]);
    await load.advance();
    await cluster.kill(leader);
    await load.advance();
    const replies = await load.stop();
    expect(replies.toSorted()).toEqual(replies.map((_, at) => `:${at + 1}\r\n`).toSorted());
    // The restarted node has an empty cache, and fetches the script from a peer.
    await cluster.startNode(leader);
    const client = connect(leader);
    await until(
      async () => (await client.ask("SCRIPT", "EXISTS", SHA)) === "*1\r\n:1\r\n",
      "the script is found",
    );
    expect(await client.ask("EVALSHA", SHA, "1", "once")).toBe(`:${replies.length + 1}\r\n`);
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a script may increment a key that the client's token permits, and fails on a key or command that the token does not permit",
  LONG,
  async () => {
    const { leader, follower } = await findRoles(cluster);
    const operator = cluster.clientOf(leader, { token: operatorToken(SECRET) });
    await operator.setAccess({});
    const { token } = await operator.createToken("shop", { count: ["shop:"] });
    const client = connect(follower);
    expect(await client.ask("AUTH", token)).toBe("+OK\r\n");
    const incr = "return redis.call('INCR', ARGV[1])";
    expect(await client.ask("EVAL", incr, "1", "bank:a", "shop:a")).toBe(":1\r\n");
    expect(await client.ask("EVAL", incr, "1", "bank:a", "bank:a")).toMatch(/^-.*the token shop/);
    expect(await client.ask("EVAL", ADD, "1", "shop:a")).toMatch(/^-.*the token shop/);
  },
);
