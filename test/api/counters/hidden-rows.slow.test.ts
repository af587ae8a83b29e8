/** Lists on a real node, with more hidden rows than the apply thread may skip. */

import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, it } from "vitest";
import { RaftallyClient } from "../../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../../src/testing/index.ts";

let node: TestNode;
let redis: Redis;

beforeAll(async () => {
  node = await startTestNode();
  redis = new Redis(node.redisUrl);
}, 120_000);

afterAll(() => {
  redis.disconnect();
  return node.stop();
});

it("returns full pages of counters from behind thousands of small values", async () => {
  await Promise.all(Array.from({ length: 2_000 }, (_, at) => redis.set(`a:m${at}`, "text")));
  for (const key of ["a:a", "a:b", "a:c", "a:x", "a:y"]) await redis.set(key, 1, "EX", 86_400);
  const client = new RaftallyClient({ urls: [node.url], discoverMs: 0 });
  const pages: string[][] = [];
  let cursor: string | undefined;
  do {
    const page = await client.list({ prefix: "a:", limit: 2, ...(cursor && { cursor }) });
    pages.push(page.counters.flatMap(({ key, expiresAt }) => (expiresAt ? key : [])));
    cursor = page.cursor;
  } while (cursor !== undefined);
  expect(pages).toEqual([["a:a", "a:b"], ["a:c", "a:x"], ["a:y"]]);
});

it("finds the Redis keys behind thousands that have just expired", async () => {
  await Promise.all(Array.from({ length: 4_000 }, (_, at) => redis.set(`b:m${at}`, 1, "EX", 3_600)));
  await Promise.all([redis.set("b:x", 1), redis.set("b:y", "text")]);
  // A sum flushes the keys to state.db.
  await new RaftallyClient({ urls: [node.url], discoverMs: 0 }).sum({ prefix: "b:" });
  const other = redis.duplicate();
  await node.advance("2h");
  const found = await Promise.all([redis.keys("b:*"), other.scan(0, "MATCH", "b:?")]).finally(() =>
    other.disconnect(),
  );
  expect(found).toEqual([
    ["b:x", "b:y"],
    ["0", ["b:x", "b:y"]],
  ]);
});
