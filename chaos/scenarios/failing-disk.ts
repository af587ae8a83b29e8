/** Makes a sync fail (EIO). The node must exit at once and not retry, because the kernel may have dropped the data. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Machines } from "../cluster/machines.ts";
import { type Harness, waitForWrites } from "./scenario.ts";

/** Maximum time until the node reaches the failing sync and exits, ms. */
const TIMEOUT_MS = 20_000;

interface Failure {
  /** Part of the path whose sync fails. */
  readonly pattern: string;
  readonly of: "leader" | "follower";
  /** Whether the node must take a snapshot to reach this sync. */
  readonly snapshot: boolean;
}

const PLAN: readonly Failure[] = [
  { pattern: ".wal", of: "leader", snapshot: false },
  { pattern: ".wal", of: "follower", snapshot: false },
  // This matches the copy and its journal, but not their folder. SQLite ignores a failed sync of a journal's folder.
  // That is safe here, because the copy gets its name later and with another sync.
  { pattern: "/snapshots/taking", of: "leader", snapshot: true },
  { pattern: "/snapshots/taking", of: "follower", snapshot: true },
];

/** The number of faults in a run. */
export const FAILING_DISKS: number = PLAN.length;

export async function failingDisks(machines: Machines, harness: Harness): Promise<void> {
  for (const failure of PLAN) await failOnce(machines, harness, failure);
  await waitForWrites(harness.load, 200);
  machines.checkModel();
}

async function failOnce(
  machines: Machines,
  harness: Harness,
  { pattern, of, snapshot }: Failure,
): Promise<void> {
  const { cluster } = machines;
  const { load, faults, random, log } = harness;
  await waitForWrites(load, 200);
  const leader = await cluster.leader();
  const id = of === "leader" ? leader : random.pick(machines.ids.filter((other) => other !== leader));
  const { control } = machines.disk(id);
  const before = control.counts().syncsFailed;
  control.failSync(1 + random.below(snapshot ? 2 : 30), pattern);
  const backup = snapshot ? takeBackup(machines, id) : Promise.resolve();
  const ended = await exitsWithin(machines, id, TIMEOUT_MS);
  await backup;
  const failed = control.counts().syncsFailed - before;
  if (failed > 0 && !ended) throw new Error(`${id} goes on although a sync of ${pattern} has failed`);
  if (!ended) await cluster.kill(id);
  const { exitCode } = await cluster.ended(id);
  if (failed > 0 && exitCode !== 1)
    throw new Error(`${id} ended with exit code ${exitCode} after a sync had failed`);
  // After a failed sync the kernel marks the pages clean and may drop them at any time.
  const { undoneWrites } = machines.disk(id).losePower(random, "all");
  const detail = `a sync of ${pattern} on ${id}, ${of}; exit code ${exitCode}, then ${undoneWrites} writes lost`;
  faults.recordInstant("failing-disk", [id], { effective: failed === 1 && exitCode === 1, detail });
  log(detail);
  await cluster.startAll();
}

/** Makes a node take a snapshot. The node may exit during it. */
async function takeBackup({ cluster }: Machines, id: string): Promise<void> {
  const file = join(cluster.directory, `${id}.backup`);
  await cluster.run("backup", file, "--url", cluster.node(id).url, "--timeout", "2s").catch(() => undefined);
  rmSync(file, { force: true });
}

async function exitsWithin({ cluster }: Machines, id: string, ms: number): Promise<boolean> {
  const until = performance.now() + ms;
  while (cluster.isRunning(id) && performance.now() < until) await sleep(10);
  return !cluster.isRunning(id);
}
