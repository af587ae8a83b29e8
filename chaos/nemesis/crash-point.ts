/** Kills a node at an exact point: arms the crash point, drives the node there, and checks that it fired. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { type Harness, waitForWrites } from "../scenarios/scenario.ts";

/** An exact point at which a node can be killed, by a failpoint or by the shim. */
export interface CrashPoint {
  /** A description for the report. */
  readonly name: string;
  readonly role: Role;
  readonly trigger: Trigger;
  arm(id: string): void;
  disarm(id: string): void;
  /** Whether this crash point killed the node. */
  hasFired(id: string): boolean;
}

/** The role of the node to kill. */
export type Role = "leader" | "follower";

/**
 * How the node reaches the point. `load`: by its normal work. `election`: the leader is killed first. `lag`: the node
 * was down long enough to need a snapshot. `start`: the node is killed and restarted.
 */
export type Trigger = "load" | "election" | "lag" | "start";

/** Maximum time until the node reaches the point, ms. */
const TIMEOUT_MS = 40_000;
const LAG_MS_MAX = 60_000;

export interface CrashOptions {
  readonly cluster: ProcessCluster;
  readonly harness: Harness;
  /** A node that missed this many entries needs a snapshot. */
  readonly lag: number;
  /** Called with the id of the dead node, to damage it further. Returns a description. */
  readonly whenDead?: (id: string) => string;
}

/** Kills a node at a crash point and restarts it. All nodes run when it resolves. */
export async function crashAt(
  crashPoint: CrashPoint,
  { cluster, harness, lag, whenDead }: CrashOptions,
): Promise<void> {
  const { load, faults, random, log } = harness;
  await waitForWrites(load, 20);
  const leader = await cluster.leader();
  const followers = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
  const id = crashPoint.role === "leader" ? leader : random.pick(followers);
  await driveToCrashPoint(crashPoint, id, { cluster, lag, leader });
  const died = await exitsWithin(cluster, id, TIMEOUT_MS);
  const effective = died && crashPoint.hasFired(id);
  crashPoint.disarm(id);
  if (!died) await cluster.kill(id);
  await cluster.ended(id);
  const after = whenDead?.(id) ?? "";
  const detail = `${crashPoint.name} on ${id}, ${crashPoint.role}, by ${crashPoint.trigger}${after === "" ? "" : `; ${after}`}`;
  faults.recordInstant("kill-point", [id], { effective, detail });
  log(`${effective ? "killed" : "crash point not reached"}: ${detail}`);
  await cluster.startAll();
}

async function driveToCrashPoint(
  crashPoint: CrashPoint,
  id: string,
  { cluster, lag, leader }: Pick<CrashOptions, "cluster" | "lag"> & { readonly leader: string },
): Promise<void> {
  switch (crashPoint.trigger) {
    case "load":
      return crashPoint.arm(id);
    case "election":
      crashPoint.arm(id);
      return await cluster.kill(leader);
    case "lag":
    case "start":
      await cluster.kill(id);
      if (crashPoint.trigger === "lag") await waitForCommits(cluster, lag);
      crashPoint.arm(id);
      return cluster.spawn(id);
  }
}

/** Waits until this many more entries are committed. Several writes may share an entry. */
async function waitForCommits(cluster: ProcessCluster, entries: number): Promise<void> {
  const committed = async (): Promise<number> =>
    Math.max(0, ...(await cluster.views()).map(({ commit }) => commit));
  const goal = (await committed()) + entries;
  const until = performance.now() + LAG_MS_MAX;
  while ((await committed()) < goal) {
    if (performance.now() > until)
      throw new Error(`not even ${entries} entries were committed in ${LAG_MS_MAX} ms`);
    await sleep(50);
  }
}

async function exitsWithin(cluster: ProcessCluster, id: string, ms: number): Promise<boolean> {
  const until = performance.now() + ms;
  while (cluster.isRunning(id) && performance.now() < until) await sleep(5);
  return !cluster.isRunning(id);
}
