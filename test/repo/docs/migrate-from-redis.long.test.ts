/** Plays docs/how-to/migrate-from-redis.md against a real Redis and a real cluster. */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { expect, it, onTestFinished } from "vitest";
import { EXECUTABLE, ProcessCluster } from "../../../chaos/index.ts";
import { startRedis } from "../../redis/redis-server.ts";
import { requires } from "../../support/capability.ts";
import { LONG_TIMEOUTS } from "../../support/timeouts.ts";
import { blocksOf } from "./blocks.ts";

const BLOCKS = blocksOf("docs/how-to/migrate-from-redis.md");

it("the guide's commands migrate counters from a real Redis, verify them and roll back", {
  timeout: 120_000,
}, async (context) => {
  requires(context, "redis-server");
  const cluster = await ProcessCluster.start({ flags: LONG_TIMEOUTS });
  onTestFinished(() => cluster.stop());
  const server = await startRedis(cluster.directory);
  onTestFinished(() => server.stop());
  const { url, redisPort } = cluster.node("n1");
  const [redis, migrated] = [new Redis(server.port, "127.0.0.1"), new Redis(redisPort, "127.0.0.1")];
  onTestFinished(() => {
    for (const connection of [redis, migrated]) connection.disconnect();
  });
  const unplayed = [...BLOCKS];
  /** Runs the page's next block, and returns its output. The order of keys varies, so the lines are compared sorted. */
  const playNext = async (): Promise<string> => {
    const { text = "false", answer } = unplayed.shift() ?? {};
    const commands = text.replace(/6379|4300/g, (port) => String(port === "6379" ? server.port : redisPort));
    const script = `exec 2>&1; set -eo pipefail; raftally() { node "${EXECUTABLE}" "$@"; }\n${commands}`;
    const { PATH } = process.env;
    const env = { PATH, RAFTALLY_URL: url };
    const { stdout } = await promisify(execFile)("bash", ["-c", script], { env, cwd: cluster.directory });
    const output = stdout.trim().replaceAll(`:${server.port}`, ":6379");
    if (answer !== undefined) expect(output.split("\n").sort()).toEqual(answer.split("\n").sort());
    return output;
  };
  await redis.mset(
    "visits:home",
    1_200,
    "visits:about",
    35,
    "visits:old",
    7,
    "visits:last",
    "ada",
    "other",
    1,
  );

  expect(await playNext()).toContain("cmdstat_mset");
  expect(await playNext()).toBe("PONG");
  expect(await playNext()).toContain("3 to create");
  expect(await playNext()).toContain("3 of them written");
  await redis.multi().incr("visits:home").del("visits:old").expire("visits:about", 1_000).exec();
  expect(await playNext()).toContain("2 of them written, 1 counter deleted");
  expect(await playNext()).toMatch(/0 to create, 0 to update, 2 unchanged, 0 strings .*, 0 to delete/);

  expect(await migrated.incr("visits:home")).toBe(1_202);
  const odd = 'visits:"é\\ ,"value":1';
  await migrated.set(odd, "9223372036854775807", "EX", 1_000);
  expect(await playNext()).toContain("errors: 0, replies: 3");
  expect(await redis.mget("visits:home", odd)).toEqual(["1202", "9223372036854775807"]);
  for (const key of [odd, "visits:about"]) expect(await redis.ttl(key)).toBeGreaterThan(800);

  expect(await playNext()).toBe("OK");
  await redis.multi().select(1).set("visits:home", 5).exec();
  expect(await playNext()).toContain("1 of them written");
  await migrated.select(1);
  expect(await migrated.get("visits:home")).toBe("5");
  expect(unplayed).toEqual([]);
});
