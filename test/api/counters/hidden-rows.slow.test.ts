/** Lists on a real node, with thousands of hidden rows. */

import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { reservePort } from "../../../src/cli/shared/index.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../../src/testing/index.ts";
import { start } from "../../cli/processes.ts";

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

it("lists full pages of counters although thousands of Redis strings lie between them", async () => {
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

it("64 concurrent counter lists or /metrics scrapes all find the counter that sorts after 2,000 Redis strings, during writes", async () => {
  const [port, redisPort] = [await reservePort(), await reservePort()];
  const addresses = ["--listen", `127.0.0.1:${port}`, "--listen-redis", `127.0.0.1:${redisPort}`];
  const served = start(["serve", "--dev", "--export-counters", ...addresses]);
  await served.until(/raftally_operator_/);
  const [url, writer] = [`http://127.0.0.1:${port}`, new Redis(redisPort, "127.0.0.1")];
  onTestFinished(async () => {
    writer.disconnect();
    served.child.kill("SIGTERM");
    await served.ended;
  });
  await Promise.all(Array.from({ length: 2_000 }, (_, at) => writer.set(`m${at}`, "text")));
  await writer.set("z", 7);
  // A sum flushes the keys to state.db.
  await new RaftallyClient({ urls: [url], discoverMs: 0 }).sum({ prefix: "m" });
  for (const path of ["/v1/counters", "/metrics"]) {
    const read = async (): Promise<boolean> => {
      await writer.incr("writes");
      return (await (await fetch(url + path)).text()).includes('"z"');
    };
    expect(await Promise.all(Array.from({ length: 64 }, read))).toEqual(new Array(64).fill(true));
  }
}, 120_000);

it("KEYS and SCAN find the live keys after thousands that have just expired", async () => {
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
