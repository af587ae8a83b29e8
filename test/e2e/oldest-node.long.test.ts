/** Uses each thread and each port of a cluster that runs on the oldest supported Node.js. */

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { Agent, request } from "undici";
import { expect, it, onTestFinished } from "vitest";
import { type Launch, ProcessCluster, SOURCE_EXECUTABLE } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { OLDEST_NODE, requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";

const ROOT = join(import.meta.dirname, "../..");
const AUTHORITY = new Authority();
const SLOW_SCRIPT = "string.find(string.rep('a', 300), string.rep('a-', 30) .. 'b')";

function launch(id: string, directory: string): Launch {
  const pair = AUTHORITY.issue();
  const files = (["cert", "key"] as const).flatMap((part) => {
    const path = join(directory, `${id}.${part}`);
    writeFileSync(path, pair[part], { mode: 0o600 });
    return [`--tls-${part}`, path];
  });
  const threads = process.platform === "linux" ? "2" : "1";
  return {
    runtime: OLDEST_NODE,
    program: SOURCE_EXECUTABLE,
    flags: [...files, "--tls-only=false", "--http-threads", threads],
  };
}

function oldest(...args: readonly string[]): string {
  return execFileSync(OLDEST_NODE, args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" }).trim();
}

it("the oldest tested Node.js is the minimum version in package.json", (context) => {
  requires(context, "oldest-node");
  const { engines } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  expect(oldest("--version")).toBe(`v${engines.node.replace(">=", "")}.0`);
});

it("a cluster on the oldest supported Node.js serves HTTP, Redis, TLS, scripts, scans, backups and the CLI", async (context) => {
  requires(context, "oldest-node");
  const cluster = await ProcessCluster.start({ launch, flags: LONG_TIMEOUTS });
  onTestFinished(() => cluster.stop());
  const dispatcher = new Agent({ connect: { ca: AUTHORITY.cert } });
  onTestFinished(() => dispatcher.close());
  let count = 0;
  for (const { id, url, redisPort } of cluster.nodes) {
    const read = async (path: string): Promise<string> => {
      const { statusCode, body } = await request(url.replace("http:", "https:") + path, { dispatcher });
      expect(statusCode, path).toBe(200);
      return await body.text();
    };
    await expect
      .poll(async () => JSON.parse(await read("/v1/cluster")).configuration.version)
      .toBe(NEWEST_VERSION);
    expect(Number((await cluster.clientOf(id).increment("a")).value)).toBe(++count);
    for (const options of [{}, { tls: { ca: AUTHORITY.cert } }]) {
      const redis = new Redis(redisPort, "127.0.0.1", options);
      onTestFinished(() => redis.disconnect());
      expect(await redis.eval("return redis.call('INCR', KEYS[1])", 1, "a")).toBe(++count);
      if (count === 2) await expect(redis.eval(SLOW_SCRIPT, 0)).rejects.toThrow(/budget of 250 ms/);
      await redis.quit();
    }
    // A sum needs the flush thread and the scan thread.
    expect(JSON.parse(await read("/v1/sum"))).toMatchObject({ sum: count });
    expect(await read("/metrics")).toContain("raftally_");
  }
  const raftally = (...args: readonly string[]): string =>
    oldest("bin/raftally.js", ...args, "--url", cluster.node("n1").url);
  expect(raftally("get", "a")).toBe(`${count}`);
  // A backup needs the snapshot thread.
  raftally("backup", join(cluster.directory, "a.backup"));
  expect(await cluster.terminate("n1")).toBe(0);
  await cluster.startNode("n1");
  expect(raftally("get", "a")).toBe(`${count}`);
});
