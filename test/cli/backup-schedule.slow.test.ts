/** A backup schedule that has stopped, on a real node. */

import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { NodeClient } from "../../src/client/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

it("raftally doctor warns of a missed scheduled backup, lowers that to a note after a manual backup, and drops it after backup --end-schedule", {
  timeout: 300_000,
}, async () => {
  const [node, directory] = [await startTestNode(), temporaryDirectory()];
  onTestFinished(() => directory.remove());
  onTestFinished(() => node.stop());
  const client = new NodeClient(node.url, { token: node.token });
  const run = (...args: string[]) =>
    raftally([...args, "--url", node.url, "--token", node.token, "--timeout", "60s"]);
  const readSeverities = async (): Promise<string[]> => {
    const { findings } = JSON.parse((await run("doctor", "--json")).out) as {
      findings: { code: string; severity: string }[];
    };
    return findings.flatMap(({ code, severity }) => (code === "backup-overdue" ? severity : []));
  };
  const hasDueTime = async (): Promise<boolean> =>
    /^raftally_backup_due_timestamp_seconds /m.test(await client.metrics());
  const miss = async (): Promise<void> => {
    await client.announceBackup("1s");
    await expect.poll(readSeverities, { timeout: 60_000 }).toEqual(["warning"]);
  };

  await miss();
  // A schedule whose --then command fails records its backups, but announces no next one.
  await client.recordBackup({ index: 1, counters: 0 });
  expect(await readSeverities()).toEqual(["warning"]);
  expect((await run("backup", join(directory.path, "one-off.backup"))).exitCode).toBe(0);
  expect([await readSeverities(), await hasDueTime()]).toEqual([["note"], true]);

  await miss();
  for (const wrong of [[], ["file", "--end-schedule"], ["--end-schedule", "--every", "1h"]])
    expect((await run("backup", ...wrong)).exitCode).toBe(2);
  expect(await hasDueTime()).toBe(true);
  expect((await run("backup", "--end-schedule")).exitCode).toBe(0);
  expect([await readSeverities(), await hasDueTime()]).toEqual([[], false]);
});
