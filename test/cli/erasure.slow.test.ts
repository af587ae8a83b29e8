/** Erases more subjects than `raftally erase` works on at a time. */

import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { memoryCluster } from "../client/memory-cluster.ts";
import { refusal } from "../client/stub-nodes.ts";
import { raftally } from "./terminal.ts";

const ENV = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" };

it("raftally erase starts no other subjects after a failure, and finishes the running ones", async () => {
  const cluster = memoryCluster();
  vi.stubGlobal("fetch", cluster.fetch);
  onTestFinished(() => void vi.unstubAllGlobals());
  const listKeys = async () => (await cluster.client.list()).counters.map(({ key }) => key);
  await cluster.client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  const names = Array.from({ length: 270 }, (_, n) => `s${n}`);
  for (const subject of ["acme", "globex", ...names])
    await cluster.client.usage.record({ policy: "tokens", subject, event: "e" });
  cluster.intercept = async (line, send) => {
    const isErasure = line.startsWith("DELETE") && !line.includes("dryRun");
    if (isErasure && /\/s[35]\?/.test(line)) return refusal("NO_LEADER", { "retry-after": "3600" });
    await setImmediate();
    return send();
  };
  const run = () => raftally(["erase", ...names, "--force", "--yes"], ENV);
  expect(await run()).toMatchObject({
    exitCode: 1,
    error: expect.stringContaining('"s3" and 1 other'),
  });
  const left = (await listKeys()).map((key) => key.split(":")[1]);
  expect(left).toEqual(
    ["acme", "globex", "s3", "s5", ...names.slice(256)].sort((a, b) => (`${a}:` < `${b}:` ? -1 : 1)),
  );
  cluster.intercept = undefined;
  expect((await run()).exitCode).toBe(0);
  expect(await listKeys()).toHaveLength(2);
});
