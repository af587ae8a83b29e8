/** The limits of strings and hashes, and their differences from Redis. like-redis.long.test.ts compares everything else. */

import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { createApi } from "../../src/api/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { serveMemory } from "./service.ts";

const FULL = "x".repeat(4_096);
const TOO_LARGE = /^-ERR value too large/;
const WRONG_TYPE = /^-WRONGTYPE /;

async function start() {
  const service = new MemoryService();
  const server = await serveMemory({ service });
  const client = new RedisConnection(server.port);
  onTestFinished(() => server.close(0));
  const api = createApi(service, { onFatal: (error) => expect.fail(String(error)) });
  const http = async (method: string, path: string, body?: object) => {
    const sent = body && { body: JSON.stringify(body), headers: { "content-type": "application/json" } };
    const response = await api.fetch(new Request(`http://127.0.0.1${path}`, { method, ...sent }));
    return { status: response.status, ...((await response.json()) as object) };
  };
  const ask = (line: string): Promise<string> => client.ask(...line.split(" "));
  return { service, client, ask, http };
}

it("INCRBYFLOAT adds in exact decimals, and stores an integer result as a counter", async () => {
  const { ask, service } = await start();
  await ask("INCRBYFLOAT f 0.1");
  expect(await ask("INCRBYFLOAT f 0.2")).toBe("$3\r\n0.3\r\n");
  expect(await ask("INCRBYFLOAT f 1.7")).toBe("$1\r\n2\r\n");
  expect(service.counter("f")).toEqual({ key: "f", value: 2n, revision: 3 });
  expect(await ask("INCR f")).toBe(":3\r\n");
});

it("stores a string or hash of 4 KiB, and refuses a write that would make it larger", async () => {
  const { ask } = await start();
  expect(await ask(`SET s ${FULL}`)).toBe("+OK\r\n");
  expect(await ask(`SET s ${FULL}x`)).toMatch(TOO_LARGE);
  expect(await ask("STRLEN s")).toBe(":4096\r\n");
  expect(await ask(`HSET h f ${FULL.slice(5)}`)).toBe(":1\r\n");
  expect(await ask("HINCRBY h g 1")).toMatch(TOO_LARGE);
  expect(await ask("HLEN h")).toBe(":1\r\n");
});

it("refuses with WRONGTYPE to turn a counter that has deduplication IDs into a string, even in a script", async () => {
  const { ask, client, http } = await start();
  await http("POST", "/v1/counters/n/increment", { once: "a" });
  for (const line of ["SET n text", "GETSET n text", "MSET n text", "INCRBYFLOAT n 0.5"])
    expect(await ask(line), line).toMatch(WRONG_TYPE);
  expect(await client.ask("EVAL", "return redis.call('SET', 'n', 'text')", "0")).toMatch(WRONG_TYPE);
  expect(await ask("INCRBYFLOAT n 2")).toBe("$1\r\n3\r\n");
  expect(await client.ask("EVAL", "redis.call('DEL', 'n') return redis.call('SET', 'n', 'text')", "0")).toBe(
    "+OK\r\n",
  );
  expect(await ask("GET n")).toBe("$4\r\ntext\r\n");
});

it("the HTTP API answers WRONG_TYPE for a Redis string or hash, omits it from lists and sums, but can delete it", async () => {
  const { ask, http } = await start();
  for (const line of ["SET k:n 5", "SET k:s text", "HSET k:h f 1"]) await ask(line);
  const requests = [
    ["GET", "/v1/counters/k:s"],
    ["GET", "/v1/counters/k:h/holds"],
    ["GET", "/v1/counters/k:h/events"],
    ["PUT", "/v1/counters/k:s", { value: 1 }],
    ["POST", "/v1/counters/k:h/increment"],
    ["POST", "/v1/counters/k:h/release", { once: "a" }],
    ["POST", "/v1/limit", { key: "k:h", max: 5, window: "1m" }],
    ["POST", "/v1/batch", { operations: [{ op: "expire", key: "k:s", expires: "1h" }] }],
  ] as const;
  for (const [method, path, body] of requests)
    expect(await http(method, path, body), path).toMatchObject({ status: 409, code: "WRONG_TYPE" });
  expect(await http("GET", "/v1/counters")).toMatchObject({ counters: [{ key: "k:n" }] });
  expect(await http("GET", "/v1/sum?prefix=k:")).toMatchObject({ sum: 5, counters: 1, skipped: 2 });
  expect(await ask("DBSIZE")).toBe(":3\r\n");
  expect(await ask("SCAN 0 TYPE hash")).toBe("*2\r\n$1\r\n0\r\n*1\r\n$3\r\nk:h\r\n");
  expect(await ask("KEYS *s")).toBe("*1\r\n$3\r\nk:s\r\n");
  expect(await http("DELETE", "/v1/counters/k:h")).toMatchObject({ status: 200, changed: true });
  expect(await ask("EXISTS k:h")).toBe(":0\r\n");
});

it("refuses one command that writes over 400 KB or reads over 1,000 values, but accepts a pipeline that exceeds these limits in total", async () => {
  const { ask, client } = await start();
  const keys = Array.from({ length: 1_001 }, (_, at) => `k${at}`);
  const pairs = (count: number) => keys.slice(0, count).flatMap((key) => [key, FULL]);
  expect(await client.ask("MSET", ...pairs(98))).toMatch(/^-ERR .* 400 KB/);
  expect(await client.ask("MSETNX", ...pairs(98))).toMatch(/^-ERR .* 400 KB/);
  expect(await client.ask("HDEL", "h", ...pairs(98))).toMatch(/^-ERR .* 400 KB/);
  await ask("MULTI");
  expect(await client.ask("HDEL", "h", ...pairs(200))).toBe("+QUEUED\r\n");
  expect(await client.ask("HDEL", "h", ...pairs(200))).toMatch(/^-ERR a transaction /);
  await ask("DISCARD");
  expect(await ask("DBSIZE")).toBe(":0\r\n");
  client.send(...keys.map((key) => ["SET", key, FULL]), ...keys.map((key) => ["STRLEN", key]));
  for (const expected of ["+OK\r\n", ":4096\r\n"])
    for (const _ of keys) expect(await client.reply()).toBe(expected);
  expect(await client.ask("MGET", ...keys)).toMatch(/^-ERR .* 1000 reads/);
  expect(await client.ask("EXISTS", ...keys.slice(1))).toBe(":1000\r\n");
  await ask("HSET h f 1");
  expect(await client.ask("HMGET", "h", ...keys.map(() => "f"))).toMatch(/^-ERR too many fields/);
});

const FILL = "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. i, ('x'):rep(4096)) end return 1";

it("lets each script write 200 KB, and refuses the command that would write more", async () => {
  const { ask, client } = await start();
  client.send(...["a", "b", "c", "d"].map((prefix) => ["EVAL", FILL, "0", prefix, "48"]));
  for (const _ of "abcd") expect(await client.reply()).toBe(":1\r\n");
  expect(await client.ask("EVAL", FILL, "0", "e", "500")).toMatch(/^-ERR .* 200 KB/);
  expect(await ask("DBSIZE")).toBe(`:${5 * 48}\r\n`);
});

it("aborts a transaction whose watched hash a script has changed and changed back", async () => {
  const { ask, client } = await start();
  for (const line of ["HSET h f 1", "WATCH h"]) await ask(line);
  await client.ask("EVAL", "redis.call('HINCRBY', 'h', 'f', 1) redis.call('HINCRBY', 'h', 'f', -1)", "0");
  for (const line of ["MULTI", "INCR n"]) await ask(line);
  expect([await ask("EXEC"), await ask("HGET h f")]).toEqual(["*-1\r\n", "$1\r\n1\r\n"]);
});
