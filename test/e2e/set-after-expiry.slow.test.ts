/** Each way to replace a value, on both ports of a real node, while the holds of that counter expire together. */

import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../src/testing/index.ts";

let node: TestNode;
let client: RaftallyClient;
let redis: Redis;

beforeAll(async () => {
  node = await startTestNode();
  client = new RaftallyClient({ urls: [node.url], timeoutMs: 60_000 });
  redis = new Redis(node.redisUrl);
});
afterAll(async () => {
  redis.disconnect();
  await node.stop();
});

/** A script is refused while expired holds keep changing its counter. */
async function evaluate(script: string, key: string): Promise<void> {
  await expect.poll(() => redis.eval(`${script} return 1`, 1, key).catch(String)).toBe(1);
}

const WRITES: [string, (key: string) => Promise<unknown>, bigint][] = [
  ["PUT", (key) => client.set(key, 50), 50n],
  ["a batch", (key) => client.batch([{ op: "set", key, value: 50 }]), 50n],
  ["SET", (key) => redis.set(key, 50), 50n],
  ["GETSET", (key) => redis.getset(key, 50), 50n],
  ["MSET", (key) => redis.mset(key, 50, "other", 1), 50n],
  ["MULTI", (key) => redis.multi().set(key, 50).decr(key).exec(), 49n],
  ["a script that sets", (key) => evaluate("redis.call('SET', KEYS[1], 50)", key), 50n],
  ["a script that decrements", (key) => evaluate("redis.call('DECR', KEYS[1])", key), 9_999n],
];

describe.each([900, 3_000])("while %i holds on one counter expire together", (holds) => {
  it.each(WRITES)(
    "a write through %s that arrives midway leaves the expected value, which the remaining expiries do not change",
    async (name, write, value) => {
      const key = `${name}:${holds}`;
      await client.set(key, 10_000);
      for (let done = 0; done < holds; done += 300) {
        const ids = Array.from({ length: 300 }, (_, at) => `${done + at}`);
        await client.batch(ids.map((once) => ({ op: "increment", key, by: -1, once, hold: "1h" })));
      }
      const released = node.advance("2h");
      while ((await client.get(key))?.value === BigInt(10_000 - holds));
      await write(key);
      await released;
      expect((await client.get(key))?.value).toBe(value);
    },
  );
});
