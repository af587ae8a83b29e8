/** Kills a node at an exact point: arms a trap, brings the node there, and checks that the trap killed it. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "../cluster.ts";
import { type Act, served } from "../scenario.ts";

/** A way to kill one node at an exact point. */
export interface Trap {
  /** A description for the report. */
  readonly name: string;
  readonly role: Role;
  readonly way: Way;
  arm(id: string): void;
  disarm(id: string): void;
  /** Whether this trap killed the node. */
  isSprung(id: string): boolean;
}

/** The role of the node to kill. */
export type Role = "leader" | "follower";

/**
 * How the node reaches the point. `load`: by its normal work. `election`: the leader is killed first. `lag`: the node
 * was down long enough to need a snapshot. `start`: the node is killed and restarted.
 */
export type Way = "load" | "election" | "lag" | "start";

/** Maximum time until the node reaches the point, ms. */
const PATIENCE_MS = 40_000;
const LAG_MS_MAX = 60_000;

export interface TrapOptions {
  readonly cluster: Cluster;
  readonly act: Act;
  /** A node that missed this many entries needs a snapshot. */
  readonly lag: number;
  /** Called with the id of the dead node, to damage it further. Returns a description. */
  readonly whenDead?: (id: string) => string;
}

/** Kills a node with a trap and restarts it. All nodes run when it resolves. */
export async function spring(trap: Trap, { cluster, act, lag, whenDead }: TrapOptions): Promise<void> {
  const { load, faults, random, say } = act;
  await served(load, 20);
  const leader = await cluster.leader();
  const followers = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
  const id = trap.role === "leader" ? leader : random.pick(followers);
  await lure(trap, id, { cluster, lag, leader });
  const died = await diesWithin(cluster, id, PATIENCE_MS);
  const effective = died && trap.isSprung(id);
  trap.disarm(id);
  if (!died) await cluster.kill(id);
  await cluster.ended(id);
  const after = whenDead?.(id) ?? "";
  const detail = `${trap.name} on ${id}, ${trap.role}, by ${trap.way}${after === "" ? "" : `; ${after}`}`;
  faults.once("kill-point", [id], { effective, detail });
  say(`${effective ? "killed" : "crash point not reached"}: ${detail}`);
  await cluster.startAll();
}

async function lure(
  trap: Trap,
  id: string,
  { cluster, lag, leader }: Pick<TrapOptions, "cluster" | "lag"> & { readonly leader: string },
): Promise<void> {
  switch (trap.way) {
    case "load":
      return trap.arm(id);
    case "election":
      trap.arm(id);
      return await cluster.kill(leader);
    case "lag":
    case "start":
      await cluster.kill(id);
      if (trap.way === "lag") await goesOn(cluster, lag);
      trap.arm(id);
      return cluster.spawn(id);
  }
}

/** Waits until this many more entries are committed. Several writes may share an entry. */
async function goesOn(cluster: Cluster, entries: number): Promise<void> {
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

async function diesWithin(cluster: Cluster, id: string, ms: number): Promise<boolean> {
  const until = performance.now() + ms;
  while (cluster.isRunning(id) && performance.now() < until) await sleep(5);
  return !cluster.isRunning(id);
}
