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
import { Cluster } from "../cluster.ts";
import { type Act, type Stage, served } from "../scenario.ts";
import { shimLack } from "../shim/library.ts";
import { Machines } from "./machines.ts";
import { stagedWith } from "./staged.ts";

const MIB = 1_048_576;
const SIZE_MIB = 128;
/** The space that remains on a small file system. It is below the reserve, and lasts until the next poll. */
const LEFT_MIB = 16;
/** Maximum time until a node has noticed the full disk, ms. */
const PATIENCE_MS = 20_000;

type Victims = "a follower" | "the leader" | "all";

const PLAN: readonly Victims[] = ["a follower", "the leader", "all"];

/** The number of faults in a run. */
export const FULL_DISKS: number = PLAN.length;

/** For `Scenario.lacks`. */
export async function needsSmallDisk(): Promise<string | undefined> {
  const lack = shimLack();
  if (mayMount() || lack === undefined) return undefined;
  return `needs root and the right to mount a tmpfs, or ${lack}`;
}

/** Fills up the disks of nodes, and frees space again. */
interface Disks {
  readonly kind: string;
  fill(id: string): void;
  free(id: string): void;
  /** Whether the node reacts to its full disk as it should, in time. */
  reacts(cluster: Cluster, id: string): Promise<boolean>;
}

export async function stageFullDisks(): Promise<Stage> {
  if (mayMount()) return await stageMounted();
  const machines = await Machines.start();
  const disks: Disks = {
    kind: "the shim",
    fill: (id) => machines.disk(id).control.limitRoom(200_000),
    free: (id) => machines.disk(id).control.limitRoom(undefined),
    reacts: endsOfIt,
  };
  return { cluster: machines.staged, run: (act) => fillDisks(machines.cluster, disks, act) };
}

async function stageMounted(): Promise<Stage> {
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
  const balloon = (id: string): string => join(disk(id), "balloon");
  const disks: Disks = {
    kind: "a small file system",
    fill: (id) => {
      const { bavail, bsize } = statfsSync(disk(id));
      writeFileSync(balloon(id), Buffer.alloc(Math.max(0, bavail * bsize - LEFT_MIB * MIB)));
    },
    free: (id) => rmSync(balloon(id), { force: true }),
    reacts: reportsLowSpace,
  };
  try {
    const cluster = await Cluster.start({ launch: (id) => ({ data: join(disk(id), "data") }) });
    return { cluster: stagedWith(cluster, directory, cleanUp), run: (act) => fillDisks(cluster, disks, act) };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

async function fillDisks(cluster: Cluster, disks: Disks, act: Act): Promise<void> {
  const { load, faults, random, say } = act;
  for (const of of PLAN) {
    await served(load, 200);
    const leader = await cluster.leader();
    const ids = cluster.nodes.map(({ id }) => id);
    const followers = ids.filter((id) => id !== leader);
    const full = of === "all" ? ids : [of === "the leader" ? leader : random.pick(followers)];
    const hitsLeader = full.includes(leader);
    const fault = faults.begin("disk-full", full, { detail: `${of}, by ${disks.kind}`, hitsLeader });
    for (const id of full) disks.fill(id);
    const reacted = await Promise.all(full.map((id) => disks.reacts(cluster, id)));
    // The other two nodes must continue.
    if (of !== "all") await served(load, 200);
    for (const id of full) disks.free(id);
    const detail = `${of} (${full.join(" ")}): ${reacted.filter(Boolean).length} reacted`;
    // Without a majority nothing is written, so the remaining nodes never use up their space.
    fault.end({ effective: reacted.filter(Boolean).length > (full.length - 1) / 2, detail });
    say(detail);
    await cluster.startAll();
  }
  await served(load, 200);
}

/** Whether a node reports in time that its disk is below the reserve. */
async function reportsLowSpace(cluster: Cluster, id: string): Promise<boolean> {
  const until = performance.now() + PATIENCE_MS;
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
async function endsOfIt(cluster: Cluster, id: string): Promise<boolean> {
  const until = performance.now() + PATIENCE_MS;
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
