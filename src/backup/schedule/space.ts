/**
 * Scheduled backups beside a node's data would fill its disk until the node refuses writes, so they stop at its reserve.
 * Paths and devices differ between containers, so a shared disk is recognized by its size and its free space.
 */

import { statfs } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { commandFailure, formatBytes, MetricsText } from "../../base/index.ts";
import type { NodeClient } from "../../client/index.ts";
import { diskBytes } from "../../store/index.ts";

export type NodeDisk = Readonly<Record<"stateBytes" | "neededBytes" | "totalBytes" | "freeBytes", number>>;

/** The backup, and the database and the snapshot of its test restore. */
export const COPIES = 3;
const METRICS_TIMEOUT_MS = 3_000;
/** A node measures its disk every second, so its latest result lies within the range of 2 s of samples. */
const SAMPLING = { count: 40, intervalMs: 50, toleranceBytes: 1_048_576 } as const;

/**
 * An unknown figure is NaN, which fails every comparison and thus allows the backup.
 * @throws {CommandFailure} if `folder` is on the disk of `node`, and a backup would use that node's reserve.
 */
export async function checkBackupSpace(node: NodeClient, folder: string, stop: AbortSignal): Promise<void> {
  const nodeDisk = await fetchDisk(node, stop);
  const { neededBytes } = nodeDisk;
  const { totalBytes, freeBytes } = await measureDisk(folder);
  const isAtRisk = totalBytes === nodeDisk.totalBytes && freeBytes < neededBytes;
  if (!isAtRisk || !(await hasSameFreeSpace(node, folder, stop))) return;
  throw commandFailure(
    `No backup was made, because ${folder} is on the disk of ${node.url}, which would refuse writes.`,
    `the backup, its test and the node's reserve need ${formatBytes(neededBytes)}, and ${formatBytes(freeBytes)} are free`,
    "move the backups to another volume, or delete some and lower --keep",
  );
}

export async function hasSameFreeSpace(
  node: NodeClient,
  folder: string,
  stop: AbortSignal,
): Promise<boolean> {
  const { count, intervalMs, toleranceBytes } = SAMPLING;
  const samples: number[] = [];
  while (samples.length < count && !stop.aborted) {
    await sleep(intervalMs);
    samples.push((await measureDisk(folder)).freeBytes);
  }
  const reported = (await fetchDisk(node, stop)).freeBytes;
  return Math.max(Math.min(...samples) - reported, reported - Math.max(...samples)) <= toleranceBytes;
}

export async function fetchDisk(node: NodeClient, signal: AbortSignal): Promise<NodeDisk> {
  const text = await node.metrics({ signal, timeoutMs: METRICS_TIMEOUT_MS }).catch(() => "");
  const metrics = new MetricsText(text);
  const bytes = (name: string): number => metrics.value(`raftally_${name}_bytes`);
  const stateBytes = bytes("state_used");
  const neededBytes = COPIES * stateBytes + bytes("disk_reserve");
  return { stateBytes, neededBytes, totalBytes: bytes("disk_size"), freeBytes: bytes("disk_free") };
}

export function measureDisk(folder: string): Promise<ReturnType<typeof diskBytes>> {
  return statfs(folder).then(diskBytes, () => ({ freeBytes: Number.NaN, totalBytes: Number.NaN }));
}
