/** The sliding window of limits for Python. Debian's version does not have it yet, so its scripts are called by their hashes. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { serveMemory } from "./service.ts";

const READ = "e7a0a27d4101baabb124af209bb0245197a359a1";
const ACQUIRE = "e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7";

let server: RedisServer;
let client: RedisConnection;

beforeAll(async () => {
  server = await serveMemory();
  client = new RedisConnection(server.port);
});

afterAll(async () => {
  client.socket.destroy();
  await server.close(0);
});

/** Within 6 in 1,000 seconds. */
const acquire = (key: string, amount = 1) =>
  client.ask("EVALSHA", ACQUIRE, "2", `${key}/-1`, key, "6", "1000", String(amount));
const [YES, NO] = [":1\r\n", "$-1\r\n"];

it("the sliding-window script of Python's 'limits' library admits calls up to the limit, refuses the next, and sets a TTL of two windows", async () => {
  expect([await acquire("a", 5), await acquire("a"), await acquire("a")]).toEqual([YES, YES, NO]);
  expect(await client.ask("GET", "a")).toBe("$1\r\n6\r\n");
  expect(await client.ask("TTL", "a")).toMatch(/^:(?:2000|199\d)\r\n/);
  expect(await acquire("new", 7)).toBe(NO);
  expect(await client.ask("EXISTS", "new")).toBe(":0\r\n");
});

it("the sliding-window script of Python's 'limits' library counts the previous window's hits in proportion to their overlap with the window", async () => {
  // Its own window is over since 450 s: 8 × 0.55 weigh 4.
  await client.ask("SET", "b", "8", "EX", "550");
  const read = ["EVALSHA", READ, "2", "b/-1", "b", "1000"];
  const seen = /^\*4\r\n\$1\r\n8\r\n:5[45]\d{4}\r\n\$1\r\n0\r\n:15[45]\d{4}\r\n$/;
  expect(await client.ask(...read)).toMatch(seen);
  expect([await acquire("b", 3), await acquire("b"), await acquire("b"), await acquire("b")]).toEqual([
    ...[NO, YES, YES, NO],
  ]);
  expect(await client.ask("MGET", "b/-1", "b")).toBe("*2\r\n$1\r\n8\r\n$1\r\n2\r\n");
  expect(await client.ask("TTL", "b")).toMatch(/^:15[45]\d\r\n/);
});

it("admits no more than the limit when 20 clients call concurrently at a window boundary", async () => {
  await client.ask("SET", "c", "8", "EX", "550");
  const clients = Array.from({ length: 20 }, () => new RedisConnection(server.port));
  const line = ["EVALSHA", ACQUIRE, "2", "c/-1", "c", "6", "1000", "1"];
  const replies = await Promise.all(clients.map((one) => one.ask(...line)));
  for (const one of clients) one.socket.destroy();
  expect(replies.filter((reply) => reply === YES)).toHaveLength(2);
});
