/** Starts nodes, and measures how long that takes. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../../chaos/index.ts";
import { probeRaftally } from "../contenders/raftally.ts";
import type { Availability, World } from "../types.ts";

/** The longest time until a node is ready, ms. */
const READY_MS = 120_000;
/** Time between two checks, ms. */
const ASK_MS = 5;

/** For the `probe` of rows that say nothing new with slow disks or networks. */
export async function fastOnly(world: World): Promise<Availability> {
  if (world.fsyncMs === 0 && world.rttMs === 0) return await probeRaftally(world);
  return { available: false, reason: "measured with the real disk and network only" };
}

/**
 * Starts all stopped nodes at once.
 * @returns the time of each from the start of its process until it was ready, ms, in the order of the nodes
 * @throws {Error} if one ends or takes too long; the signal's reason
 */
export async function timedStart(cluster: ProcessCluster, signal: AbortSignal): Promise<readonly number[]> {
  signal.throwIfAborted();
  const starting = cluster.nodes.filter(({ id }) => !cluster.isRunning(id));
  const began = starting.map(({ id }) => {
    const beganMs = performance.now();
    cluster.spawn(id);
    return { id, beganMs };
  });
  return await Promise.all(
    began.map(async ({ id, beganMs }) => (await readyAtMs(cluster, id, signal)) - beganMs),
  );
}

async function readyAtMs(cluster: ProcessCluster, id: string, signal: AbortSignal): Promise<number> {
  const { url } = cluster.node(id);
  const until = performance.now() + READY_MS;
  while (performance.now() < until) {
    signal.throwIfAborted();
    const answer = await fetch(`${url}/readyz`, { signal }).catch(() => undefined);
    await answer?.body?.cancel();
    if (answer?.status === 200) return performance.now();
    if (!cluster.isRunning(id)) throw new Error(`${id} ended while starting: see its log`);
    await sleep(ASK_MS);
  }
  throw new Error(`${id} was not ready within ${READY_MS} ms`);
}
