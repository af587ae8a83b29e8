// Counts through Sentinel with the settings of docs/reference/redis.md, and prints a line for each reply.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { createSentinel } from "redis";

const [library, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));

const CLIENTS = {
  ioredis: async () =>
    new Redis({
      sentinels: nodes,
      name: "raftally",
      failoverDetector: true,
      sentinelCommandTimeout: 2_000,
      socketTimeout: 10_000,
    }).on("error", () => undefined),
  "node-redis": () => {
    const socket = { socketTimeout: 5_000 };
    return createSentinel({
      name: "raftally",
      sentinelRootNodes: nodes,
      sentinelClientOptions: { socket, pingInterval: 1_000 },
      nodeClientOptions: { socket, pingInterval: 1_000 },
    })
      .on("error", () => undefined)
      .connect();
  },
};

const client = await CLIENTS[library]();
process.stdin.on("end", () => process.exit()).resume();
for (;;) {
  console.log(await client.incr(library).catch((error) => `failed: ${error.message}`));
  await sleep(20);
}
