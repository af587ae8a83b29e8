/** The same scripts run in the engine and in Redis, and every reply has the same bytes. */

import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { Prng } from "../../src/base/index.ts";
import { decodeJob, encodeJob, type ScriptResponse } from "../../src/resp/scripting/job.ts";
import { MemoryService } from "../api/memory-service.ts";
import { CAPABILITIES, requires } from "../support/capability.ts";
import { randomScript, VALUES } from "./random-scripts.ts";
import { startRedis } from "./redis-server.ts";

const directory = mkdtempSync(join(tmpdir(), "raftally-"));
let redis: Awaited<ReturnType<typeof startRedis>>;

beforeAll(async () => {
  if (CAPABILITIES["redis-server"].probe() === "present") redis = await startRedis(directory);
});

beforeEach((context) => requires(context, "redis-server"));

afterAll(() => {
  redis?.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function expectSameReplies(scripts: readonly string[], protocol: 2 | 3): Promise<void> {
  const service = new MemoryService();
  service.time = Date.now();
  const client = new RedisConnection(redis.port);
  onTestFinished(() => void client.socket.destroy());
  await client.ask("HELLO", `${protocol}`);
  await client.ask("FLUSHALL");
  const [keys, args] = [
    ["a", "b"],
    ["12", "x y"],
  ] as const;
  for (const source of scripts) {
    const sha = createHash("sha1").update(source).digest("hex");
    const request = encodeJob({
      sources: { [sha]: source },
      calls: [{ sha, keys, args }],
      protocol,
      database: 0,
    });
    const result = await service.runScripts({ keys, request });
    const ours = result.kind === "ran" ? decodeJob<ScriptResponse>(result.response).replies[0] : result;
    expect.soft(ours, source).toBe(await client.ask("EVAL", source, "2", ...keys, ...args));
  }
}

it.each([2, 3] as const)(
  "converts values and reports errors as Redis does, with protocol %i",
  async (protocol) => {
    const values = VALUES.flatMap((value) => [`return ${value}`, `redis.setresp(3)\nreturn {${value}}`]);
    await expectSameReplies(
      [...values, "", "return (", "x = 1", "redis.call()", "redis.call = 1", "return 1 -- end"],
      protocol,
    );
  },
);

it.each([1, 2])("runs random scripts as Redis does, with seed %i", async (seed) => {
  const prng = new Prng(seed);
  await expectSameReplies(
    Array.from({ length: 300 }, () => randomScript(prng)),
    seed % 2 === 0 ? 2 : 3,
  );
});
