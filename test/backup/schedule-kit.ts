/** Runs `raftally backup --every` against real nodes, and reads its directory. */

import { mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { type ClusterOptions, ProcessCluster, type Running, startProgram } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { listStretches } from "../../src/store/archive/listing.ts";
import { replayLog } from "../../src/store/archive/replay.ts";
import { listStoredBackups } from "../../src/store/index.ts";
import { extractBackup } from "../../src/store/snapshots/backup-read.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { until } from "../support/until.ts";

export const SAVED: RegExp = /digest \d+, verified/;
export const REPLAYED: RegExp = /replay to the same digest/;

const SECRET = "the secret of a cluster with a schedule";
export const OPERATOR: string = operatorToken(SECRET);

export async function startCluster({ size = 3, launch }: ClusterOptions = {}): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({
    size,
    flags: size === 1 ? ["--new-cluster"] : [],
    launch: (id, directory) => ({
      ...launch?.(id, directory),
      env: { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "loopback" },
    }),
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

export function makeFolder(): string {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  return directory.path;
}

export function startSchedule(folder: string, urls: readonly string[], ...flags: string[]): Running {
  const every = flags.includes("--every") ? [] : ["--every", "6h"];
  const token = flags.includes("--token") ? [] : ["--token", OPERATOR];
  const schedule = startProgram(["backup", folder, "--url", urls.join(","), ...every, ...token, ...flags]);
  onTestFinished(() => void schedule.child.kill("SIGKILL"));
  return schedule;
}

export async function stopSchedule({ child, ended }: Running): Promise<number | undefined> {
  child.kill("SIGTERM");
  return (await ended).exitCode;
}

export function countMatches(schedule: Running, pattern: RegExp): number {
  return schedule.text().split(pattern).length - 1;
}

export function listFiles(folder: string, extension: ".backup" | ".log"): string[] {
  return readdirSync(folder)
    .filter((name) => name.endsWith(extension))
    .sort();
}

/** Writes once more, and waits until the directory has that write. Returns its index. */
export async function awaitCopy(cluster: ProcessCluster, folder: string): Promise<number> {
  const client = cluster.client();
  const { index } = await client.increment("last write");
  await until(() => (listStretches(folder).at(-1)?.end.index ?? 0) >= index, "the log's copy");
  return index;
}

/** Replays the last stretch from its first backup. The replay compares each frame's digest with that of the node. */
export async function replayAll(
  folder: string,
): Promise<{ readonly index: number; readonly counters: number }> {
  const stretch = listStretches(folder).at(-1);
  const backups = await listStoredBackups(folder);
  const backup = backups.find(
    ({ manifest }) =>
      manifest.clusterId === stretch?.start.clusterId && manifest.meta.index >= stretch.start.index,
  );
  if (stretch === undefined || backup === undefined) throw new Error(`${folder} has no backup with a log`);
  const target = join(mkdtempSync(join(makeFolder(), "replay-")), "state.db");
  await extractBackup(backup.path, target);
  const { meta, counters } = await replayLog(
    { backup, stretch, index: stretch.end.index, time: undefined },
    target,
  );
  return { index: meta.index, counters };
}
