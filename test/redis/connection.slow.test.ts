/** A Redis connection without a leader, under overload, during shutdown and with malformed input. */

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import type { NodeRefusal } from "../../src/node/service/index.ts";
import { Session } from "../../src/redis/session.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { IS_QUICK } from "../support/cases.ts";
import { atFileEnd } from "../support/file-end.ts";
import { until } from "../support/until.ts";
import { serveMemory } from "./service.ts";

const NO_LEADER: NodeRefusal = {
  kind: "failed",
  code: "NO_LEADER",
  detail: "no leader",
  retryAfterMs: 1_000,
};

/** Refuses writes as it is told, and takes its time. */
class MoodyService extends MemoryService {
  refusal: NodeRefusal | undefined;
  /** If set, only the first write is refused. */
  refusesOnce = false;
  attempts = 0;
  /** The largest number of commands that were in flight at once. */
  together = 0;
  #underWay = 0;

  override async writeNow(
    ...args: Parameters<MemoryService["writeNow"]>
  ): ReturnType<MemoryService["writeNow"]> {
    this.attempts++;
    this.#underWay += args[0].length;
    this.together = Math.max(this.together, this.#underWay);
    const { refusal } = this;
    if (this.refusesOnce) this.refusal = undefined;
    const result = refusal ?? (await super.writeNow(...args));
    await new Promise((resolve) => setImmediate(resolve));
    this.#underWay -= args[0].length;
    return result;
  }
}

async function start(options = {}) {
  const service = new MoodyService();
  const server = await serveMemory({ service, ...options });
  atFileEnd(() => server.close(0));
  const connect = () => {
    const client = new RedisConnection(server.port);
    atFileEnd(() => client.socket.destroy());
    return client;
  };
  return { service, server, connect, client: connect() };
}

const INCR = ["INCR", "a"];
const request = (...words: readonly string[]) =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;

describe.concurrent("without a leader", () => {
  it("a write waits, and succeeds once a leader is elected", async () => {
    const { service, client } = await start();
    service.refusal = NO_LEADER;
    client.send(INCR, INCR);
    await until(() => service.attempts > 1, "it tried again");
    service.refusal = undefined;
    expect([await client.reply(), await client.reply()]).toEqual([":1\r\n", ":2\r\n"]);
  });

  it("a write fails with CLUSTERDOWN after 3 s, and changes nothing", async () => {
    const { service, client } = await start();
    service.refusal = NO_LEADER;
    expect(await client.ask(...INCR)).toBeMessage("no leader", "-CLUSTERDOWN");
    service.refusal = undefined;
    expect(await client.ask(...INCR)).toBe(":1\r\n");
  });

  it("the waiting writes of a client that disconnects are never applied", async () => {
    const { service, client, connect } = await start();
    service.refusal = NO_LEADER;
    client.send(INCR, INCR);
    await until(() => service.attempts > 1, "it tried again");
    client.socket.destroy();
    await new Promise((resolve) => client.socket.once("close", resolve));
    const other = connect();
    // Longer than it takes to look again.
    await other.ask("PING");
    await sleep(100);
    service.refusal = undefined;
    // Whatever still waited would be carried out by then.
    await sleep(100);
    expect(await other.ask(...INCR)).toBe(":1\r\n");
  });
});

it.concurrent("retries writes that an overloaded node has refused until the node accepts them", async () => {
  const { service, client } = await start();
  service.refusal = { kind: "failed", code: "OVERLOADED", detail: "too many", retryAfterMs: 100 };
  client.send(INCR, ["INCRBY", "b", "2"]);
  await until(() => service.attempts > 2, "it tried again");
  service.refusal = undefined;
  expect([await client.reply(), await client.reply()]).toEqual([":1\r\n", ":2\r\n"]);
});

describe.concurrent.each(["NO_LEADER", "OVERLOADED"] as const)(
  "when the node refuses a write once with %s, and the Redis port retries it",
  (code) => {
    it.each<[string, (by: string) => readonly string[]]>([
      ["increments", (by) => ["INCRBY", "a", by]],
      ["commands with idempotency keys", (by) => ["INCREX", "a", "BYINT", by, "IDMP", "shop", by]],
    ])("the retry keeps the order of pipelined %s", async (_, command) => {
      const { service, client } = await start();
      service.refusal = { ...NO_LEADER, code };
      service.refusesOnce = true;
      const amounts = Array.from({ length: 600 }, (__, at) => at + 1);
      client.send(...amounts.map((by) => command(String(by))));
      const values: number[] = [];
      for (const __ of amounts) values.push(Number(/:(\d+)/.exec(await client.reply())?.[1]));
      expect(values).toEqual(amounts.map((by) => (by * (by + 1)) / 2));
    });
  },
);

it.concurrent("runs pipelined commands with idempotency keys concurrently, and replies in order", async () => {
  const { service, client } = await start();
  const ids = Array.from({ length: 40 }, (_, at) => String(at));
  client.send(...ids.map((id) => ["INCREX", "sold", "IDMP", "shop", id]), ["GET", "sold"]);
  const replies: string[] = [];
  for (const _ of ids) replies.push(await client.reply());
  expect(replies.map((reply) => /:(\d+)/.exec(reply)?.[1])).toEqual(ids.map((id) => String(Number(id) + 1)));
  expect(await client.reply()).toBe("$2\r\n40\r\n");
  expect(service.together).toBeGreaterThan(20);
});

it.concurrent("shuts down without waiting for an idle client that keeps its socket half-open", async () => {
  const { server } = await start();
  const idle = connect({ port: server.port, host: "127.0.0.1", allowHalfOpen: true });
  atFileEnd(() => idle.destroy());
  await new Promise((resolve) => idle.write("PING\r\n", () => idle.once("data", resolve)));
  await server.close(3_600_000);
});

it.concurrent("applies pipelined INCRs up to the 64-bit maximum, and refuses the rest as overflows", async () => {
  const { client } = await start();
  await client.ask("SET", "a", "9223372036854775805");
  // Nothing else may be with them: then they are one run.
  client.write(request(...INCR).repeat(4));
  const replies = [await client.reply(), await client.reply(), await client.reply(), await client.reply()];
  const refused = "-ERR increment or decrement would overflow\r\n";
  expect(replies).toEqual([":9223372036854775806\r\n", ":9223372036854775807\r\n", refused, refused]);
});

it.concurrent("replies UNKNOWNOUTCOME to a write that may have been applied", async () => {
  const { service, client } = await start();
  service.refusal = { kind: "failed", code: "OUTCOME_UNKNOWN", detail: "lost", retryAfterMs: 0 };
  expect(await client.ask(...INCR)).toBeMessage("unknown outcome", "-UNKNOWNOUTCOME");
});

it.concurrent("aborts a transaction if another client has changed a watched counter", async () => {
  const { client, connect } = await start();
  await client.ask("WATCH", "a", "b");
  await connect().ask("INCR", "b");
  client.send(["MULTI"], INCR, ["EXEC"], ["GET", "a"], ["MULTI"], INCR, ["EXEC"]);
  for (const reply of ["+OK", "+QUEUED", "*-1", "$-1", "+OK", "+QUEUED", "*1\r\n:1"])
    expect(await client.reply()).toBe(`${reply}\r\n`);
});

it.concurrent.each([
  ["runs", "created and deleted", ["SET absent 1", "DEL absent"]],
  ["runs", "set to the same value", ["SET a 1", "INCRBY a 0"]],
  ["aborts", "changed and changed back", ["INCR a", "DECR a"]],
  ["aborts", "deleted and created again", ["DEL a", "SET a 1"]],
])("%s a transaction if a watched key was %s, as documented", async (result, _, writes) => {
  const { client } = await start();
  for (const line of ["SET a 1", "WATCH a absent", ...writes, "MULTI", "INCR b"])
    await client.ask(...line.split(" "));
  expect(await client.ask("EXEC")).toBe(result === "runs" ? "*1\r\n:1\r\n" : "*-1\r\n");
});

it.concurrent("a command that is pending when shutdown begins still gets its reply, and then the connection closes", async () => {
  const { service, server, client } = await start();
  service.refusal = NO_LEADER;
  client.send(INCR);
  await until(() => service.attempts > 0, "it tried");
  const closed = server.close(60_000);
  service.refusal = undefined;
  expect(await client.reply()).toBe(":1\r\n");
  expect(await client.reply()).toBe("");
  await closed;
});

it.concurrent("replies to the pending commands of a client that has half-closed its connection", async () => {
  const { client } = await start();
  client.socket.end(request(...INCR).repeat(2));
  expect([await client.reply(), await client.reply(), await client.reply()]).toEqual([
    ":1\r\n",
    ":2\r\n",
    "",
  ]);
});

it.concurrent("clears the watched keys after EXECABORT, even within one pipeline", async () => {
  const { client } = await start();
  client.send(["WATCH", "a"], ["MULTI"], ["FOO"], ["EXEC"], INCR, ["MULTI"], INCR, ["EXEC"]);
  const replies = [];
  for (let at = 0; at < 8; at++) replies.push(await client.reply());
  expect(replies.slice(3)).toEqual([
    "-EXECABORT Transaction discarded because of previous errors.\r\n",
    ...[":1\r\n", "+OK\r\n", "+QUEUED\r\n", "*1\r\n:2\r\n"],
  ]);
});

it.concurrent("SCAN misses no key when the keys of each page are deleted before the next page is read", async () => {
  const { server, client, connect } = await start();
  await client.ask("MSET", ...Array.from({ length: 30 }, (_, at) => [`k${at}`, "1"]).flat());
  const deleted = new Set<string>();
  // Each node remembers its own cursors.
  const other = await serveMemory({ service: (await start()).service });
  atFileEnd(() => other.close(0));
  expect(await new RedisConnection(other.port).ask("SCAN", "123")).toBe("*2\r\n$1\r\n0\r\n*0\r\n");
  for (let cursor = "0", at = 0; at < 10; at++) {
    const page = await connect().ask("SCAN", cursor);
    const [next = "0", ...keys] = page.split("\r\n").filter((line) => /^(?:k?\d+)$/.test(line));
    for (const key of keys) deleted.add(key);
    if (keys.length > 0) await client.ask("DEL", ...keys);
    cursor = next;
    if (cursor === "0") break;
  }
  expect(deleted.size).toBe(30);
  expect(server.use().connections).toBeGreaterThan(0);
});

describe.concurrent("a transaction that hits the rate limit", () => {
  const limited = (allowed: readonly boolean[]) => {
    let at = 0;
    const throttling = { charge: async () => ({ isRefused: allowed[at++] === false }) };
    return start({ rateLimit: { throttling, limit: { requests: 2, seconds: 60 } } });
  };
  const sent = [["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"], ["GET", "a"], ["GET", "b"], INCR];
  it.each([
    ["its MULTI", [false]],
    ["one of its INCRs", [true, true, false]],
    ["its EXEC", [true, true, true, false]],
  ])("applies nothing if %s is refused", async (_, allowed) => {
    const { client } = await limited(allowed);
    client.send(...sent);
    const replies = [];
    for (const __ of sent) replies.push(await client.reply());
    expect(replies[3]).toMatch(/^-(?:EXECABORT|TOOMANYREQUESTS) /);
    expect(replies.slice(4)).toEqual(["$-1\r\n", "$-1\r\n", ":1\r\n"]);
  });
});

it.concurrent("applies nothing of a transaction whose MULTI was rate-limited, even if its commands arrive later", async () => {
  let charged = 0;
  const throttling = { charge: async () => ({ isRefused: charged++ === 0 }) };
  const { client } = await start({ rateLimit: { throttling, limit: { requests: 2, seconds: 60 } } });
  await client.ask("MULTI");
  expect(await client.ask(...INCR)).toBe("+QUEUED\r\n");
  expect(await client.ask("EXEC")).toMatch(/^-EXECABORT /);
  expect(await client.ask(...INCR)).toBe(":1\r\n");
});

it.concurrent("aborts a transaction of 1.2 MB with EXECABORT", async () => {
  const { client } = await start();
  const word = "x".repeat(60_000);
  client.send(["MULTI"], ...Array.from({ length: 20 }, () => ["PING", word]), ["EXEC"]);
  for (let at = 0; at < 21; at++) await client.reply();
  expect(await client.reply()).toMatch(/^-EXECABORT /);
});

it.concurrent("refuses an MSETNX with too many keys, and runs the other commands of its pipeline", async () => {
  const { client } = await start();
  const pairs = Array.from({ length: 1_001 }, (_, at) => [`k${at}`, "5"]).flat();
  client.send(INCR, ["MSETNX", ...pairs], INCR);
  expect(await client.reply()).toBe(":1\r\n");
  expect(await client.reply()).toMatch("at most 1000 counters");
  expect(await client.reply()).toBe(":2\r\n");
});

it.concurrent("refuses commands beyond the rate limit with TOOMANYREQUESTS", async () => {
  const throttling = { charge: async () => ({ isRefused: charged++ >= 2 }) };
  let charged = 0;
  const { client } = await start({ rateLimit: { throttling, limit: { requests: 2, seconds: 60 } } });
  client.send(INCR, INCR, INCR);
  expect([await client.reply(), await client.reply(), await client.reply()]).toEqual([
    ...[":1\r\n", ":2\r\n"],
    "-TOOMANYREQUESTS more than 2 commands in 60 s\r\n",
  ]);
});

describe.concurrent("the RESP parser", () => {
  const wrong = (text: string) => `-ERR Protocol error: ${text}\r\n`;
  it.each([
    ["ignores empty requests", "\r\n*0\r\n*-1\r\nPING\r\n", "+PONG\r\n"],
    ["accepts inline commands", "SET a 5\nincr a\r\n", "+OK\r\n:6\r\n"],
    ["accepts an inline key with the byte 0xA0", "INCR voil\xc3\xa0\r\n", ":1\r\n"],
    [
      "unescapes quoted inline arguments",
      `ECHO "a\\x41\\n\\"" \r\nECHO 'it\\'s'\r\n`,
      "$4\r\naA\n\"\r\n$4\r\nit's\r\n",
    ],
    [
      "continues after an unknown command",
      "PING\r\nFOO a\r\nPING\r\n",
      "+PONG\r\n-ERR unknown command 'FOO', with args beginning with: 'a' \r\n+PONG\r\n",
    ],
    [
      "gives each identical INCR of a transaction its own reply",
      `MULTI\r\n${"INCR a\r\n".repeat(3)}EXEC\r\n`,
      `+OK\r\n${"+QUEUED\r\n".repeat(3)}*3\r\n:1\r\n:2\r\n:3\r\n`,
    ],
    ["rejects a non-numeric array length", "PING\r\n*x\r\n", `+PONG\r\n${wrong("invalid multibulk length")}`],
    ["rejects too many arguments", "*20001\r\n", wrong("invalid multibulk length")],
    ["rejects an argument that is not a bulk string", "*1\r\nfoo\r\n", wrong("expected '$', got 'f'")],
    ["rejects a negative bulk length", "*1\r\n$-1\r\n", wrong("invalid bulk length")],
    ["rejects an argument over 64 KiB", "*1\r\n$65537\r\n", wrong("invalid bulk length")],
    ["rejects an unbalanced quote", 'ECHO "a\r\n', wrong("unbalanced quotes in request")],
    ["rejects an inline command over 64 KiB", "a".repeat(65_537), wrong("too big inline request")],
    ["closes the connection on an HTTP request", "POST / HTTP/1.1\r\nHost: x\r\n\r\nINCR a\r\n", ""],
  ])("%s", async (_, bytes, expected) => {
    const { client } = await start();
    client.write(bytes);
    let said = "";
    while (said.length < expected.length) said += await client.reply();
    expect(said).toBe(expected);
    if (expected === "" || said.includes("Protocol error")) expect(await client.reply()).toBe("");
    else expect(await client.ask("PING")).toBe("+PONG\r\n");
  });
});

/** One after the other: each keeps the process busy. */
describe("a connection under heavy load", () => {
  it("refuses commands with OVERLOADED once 20,000 are queued, and applies the accepted commands in order", async () => {
    const { service, server, client } = await start();
    const refuse = vi.spyOn(Session.prototype, "refuse");
    onTestFinished(() => refuse.mockRestore());
    service.refusal = NO_LEADER;
    client.write(request(...INCR).repeat(40_000));
    await until(() => client.socket.writableLength === 0, "all was sent");
    const taken = () => [...server.use().commands.values()].reduce((sum, times) => sum + times, 0);
    await until(() => taken() >= 20_000, "it takes no more");
    await until(() => refuse.mock.calls.length > 0, "it has read past its limit");
    service.refusal = undefined;
    const replies: string[] = [];
    for (let at = 0; at < 40_000; at++) replies.push(await client.reply());
    const counted = replies.filter((reply) => reply.startsWith(":"));
    expect(counted).toEqual(Array.from({ length: counted.length }, (_, at) => `:${at + 1}\r\n`));
    const refused = replies.filter((reply) => !reply.startsWith(":"));
    expect(replies.indexOf(refused[0] ?? "")).toBeGreaterThanOrEqual(20_000);
    expect([...new Set(refused)]).toEqual([expect.toBeMessage("queue is full", "-OVERLOADED")]);
  });

  it("accepts DEL with 10,000 keys and MSETNX with 1,000, and refuses one key more, or a transaction with over 700 KB of keys", async () => {
    const { client } = await start();
    const keys = (count: number) => Array.from({ length: count }, (_, at) => `k${at}`);
    const pairs = (count: number) => keys(count).flatMap((key) => [key, "5"]);
    expect(await client.ask("MSET", ...pairs(9_999))).toBe("+OK\r\n");
    expect(await client.ask("DEL", ...keys(10_001))).toBeMessage("too many operations", "-ERR", 10_000);
    expect(await client.ask("DEL", ...keys(10_000))).toBe(":9999\r\n");
    expect(await client.ask("MSETNX", ...pairs(1_001))).toBeMessage("too many keys", "-ERR", 1_000);
    expect(await client.ask("MSETNX", ...pairs(1_000))).toBe(":1\r\n");
    expect(await client.ask("MGET", ...keys(15_000))).toMatch(/^\*15000\r\n\$1\r\n5/);
    // Together they are more than an entry may hold.
    const long = keys(4_000).map((key) => ["DEL", key.padEnd(400, "x")]);
    client.send(...long);
    const replies = new Set<string>();
    for (const _ of long) replies.add(await client.reply());
    expect(replies).toEqual(new Set([":0\r\n"]));
    client.send(["MULTI"], ...long, ["EXEC"]);
    for (let at = 0; at <= long.length; at++) await client.reply();
    expect(await client.reply()).toMatch("at most 700 KB of keys");
  });

  it("stops reading from a client that does not read its replies, and later delivers all replies", async () => {
    const { client } = await start();
    const word = "x".repeat(60_000);
    client.socket.pause();
    for (let at = 0; at < 400; at++) client.send(["ECHO", word]);
    let taken = -1;
    await until(async () => {
      const before = taken;
      taken = client.socket.bytesWritten - client.socket.writableLength;
      await sleep(200);
      return taken === before;
    }, "the server read no more");
    expect(client.socket.writableLength).toBeGreaterThan(0);
    client.socket.resume();
    const lengths = new Set<number>();
    for (let at = 0; at < 400; at++) lengths.add((await client.reply()).length);
    expect(lengths).toEqual(new Set([word.length + 10]));
  });

  it("applies every command of a client that pipelines faster than the node can apply", async () => {
    const { client } = await start();
    const count = IS_QUICK ? 30_000 : 120_000;
    for (let at = 0; at < count; at++) client.write(request("INCRBY", "a", String(at)));
    let last = "";
    for (let at = 0; at < count; at++) last = await client.reply();
    expect(last).toBe(`:${(count * (count - 1)) / 2}\r\n`);
  });
});
