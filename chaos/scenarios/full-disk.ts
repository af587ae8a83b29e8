/**
 * Fills up disks. A node must notice that, and recover completely once there is free space.
 *
 * Where root may mount a file system, each node gets a small one with a file that takes up the free space. Elsewhere
 * the shim refuses writes that would make a file longer. A node must stay up in the first case. It cannot foresee the
 * second, so it must exit and report the full disk.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Machines } from "../cluster/machines.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { missingForShim } from "../shim/library.ts";
import { withExternalData } from "./external-data.ts";
import { type Harness, type PreparedScenario, waitForWrites } from "./scenario.ts";

const MIB = 1_048_576;
const SIZE_MIB = 128;
/** The space that remains on a small file system. It is below the reserve, and lasts until the next poll. */
const LEFT_MIB = 16;
/** Maximum time until a node has noticed the full disk, ms. */
const TIMEOUT_MS = 20_000;

type Victims = "a follower" | "the leader" | "all";

const PLAN: readonly Victims[] = ["a follower", "the leader", "all"];

/** The number of faults in a run. */
export const FULL_DISKS: number = PLAN.length;

/** For `Scenario.skipReason`. */
export async function needsSmallDisk(): Promise<string | undefined> {
  const missing = missingForShim();
  if (mayMount() || missing === undefined) return undefined;
  return `needs root and the right to mount a tmpfs, or ${missing}`;
}

/** Fills up the disks of nodes, and frees space again. */
interface Disks {
  readonly kind: string;
  fill(id: string): void;
  free(id: string): void;
  /** Whether the node reacts to its full disk as it should, in time. */
  reacts(cluster: ProcessCluster, id: string): Promise<boolean>;
}

export async function setUpFullDisks(): Promise<PreparedScenario> {
  if (mayMount()) return await setUpMounted();
  const machines = await Machines.start();
  const disks: Disks = {
    kind: "the shim",
    fill: (id) => machines.disk(id).control.limitSpace(200_000),
    free: (id) => machines.disk(id).control.limitSpace(undefined),
    reacts: exitsWithDiskFull,
  };
  return { cluster: machines.scenarioCluster, run: (harness) => fillDisks(machines.cluster, disks, harness) };
}

async function setUpMounted(): Promise<PreparedScenario> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-small-"));
  const mounted = new Set<string>();
  const cleanUp = (): void => {
    for (const path of mounted) spawnSync("umount", [path]);
    rmSync(directory, { recursive: true, force: true });
  };
  const disk = (id: string): string => {
    const path = join(directory, id);
    if (mounted.has(path)) return path;
    mkdirSync(path);
    if (!mount(path)) throw new Error(`${path} cannot be mounted`);
    mounted.add(path);
    return path;
  };
  const ballast = (id: string): string => join(disk(id), "balloon");
  const disks: Disks = {
    kind: "a small file system",
    fill: (id) => {
      const { bavail, bsize } = statfsSync(disk(id));
      writeFileSync(ballast(id), Buffer.alloc(Math.max(0, bavail * bsize - LEFT_MIB * MIB)));
    },
    free: (id) => rmSync(ballast(id), { force: true }),
    reacts: reportsLowSpace,
  };
  try {
    const cluster = await ProcessCluster.start({ launch: (id) => ({ data: join(disk(id), "data") }) });
    return {
      cluster: withExternalData(cluster, directory, cleanUp),
      run: (harness) => fillDisks(cluster, disks, harness),
    };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

async function fillDisks(cluster: ProcessCluster, disks: Disks, harness: Harness): Promise<void> {
  const { load, faults, random, log } = harness;
  for (const of of PLAN) {
    await waitForWrites(load, 200);
    const leader = await cluster.leader();
    const ids = cluster.nodes.map(({ id }) => id);
    const followers = ids.filter((id) => id !== leader);
    const full = of === "all" ? ids : [of === "the leader" ? leader : random.pick(followers)];
    const hitsLeader = full.includes(leader);
    const fault = faults.begin("disk-full", full, { detail: `${of}, by ${disks.kind}`, hitsLeader });
    for (const id of full) disks.fill(id);
    const reacted = await Promise.all(full.map((id) => disks.reacts(cluster, id)));
    // The other two nodes must continue.
    if (of !== "all") await waitForWrites(load, 200);
    for (const id of full) disks.free(id);
    const detail = `${of} (${full.join(" ")}): ${reacted.filter(Boolean).length} reacted`;
    // Without a majority nothing is written, so the remaining nodes never use up their space.
    fault.end({ effective: reacted.filter(Boolean).length > (full.length - 1) / 2, detail });
    log(detail);
    await cluster.startAll();
  }
  await waitForWrites(load, 200);
}

/** Whether a node reports in time that its disk is below the reserve. */
async function reportsLowSpace(cluster: ProcessCluster, id: string): Promise<boolean> {
  const until = performance.now() + TIMEOUT_MS;
  while (cluster.isRunning(id) && performance.now() < until) {
    const metrics = await fetch(`${cluster.node(id).url}/metrics`).then(
      (response) => response.text(),
      String,
    );
    if (/^raftally_disk_level\S* [12]$/m.test(metrics)) return true;
    await sleep(50);
  }
  return false;
}

/** Whether a node exits with an error in time, and its log names the full disk. */
async function exitsWithDiskFull(cluster: ProcessCluster, id: string): Promise<boolean> {
  const until = performance.now() + TIMEOUT_MS;
  while (cluster.isRunning(id) && performance.now() < until) await sleep(10);
  if (cluster.isRunning(id)) return false;
  const { exitCode } = await cluster.ended(id);
  return exitCode === 1 && /ENOSPC|SQLITE_FULL|disk is full/i.test(readFileSync(cluster.log(id), "utf8"));
}

function mount(path: string): boolean {
  return spawnSync("mount", ["-t", "tmpfs", "-o", `size=${SIZE_MIB * MIB}`, "tmpfs", path]).status === 0;
}

/** Containers often run as root without the right to mount, so try it. */
function mayMount(): boolean {
  if (process.getuid?.() !== 0) return false;
  const path = mkdtempSync(join(tmpdir(), "raftally-mount-"));
  try {
    return mount(path) && spawnSync("umount", [path]).status === 0;
  } finally {
    rmSync(path, { recursive: true, force: true });
  }
}
