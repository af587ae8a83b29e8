/** Simulates slow disks and networks for the nodes of Raftally, so that every machine can measure them. */

import type { ClusterOptions } from "../../chaos/index.ts";
import { compiledProgram, compilerLack } from "../programs.ts";
import type { World } from "../types.ts";
import { FarNetwork } from "./far-network.ts";

/** Nothing is slowed down. */
export const FAST_WORLD: World = { fsyncMs: 0, rttMs: 0 };

/**
 * The options that start a cluster with slow disks and networks.
 *
 * Each sync of the log, the state and the snapshots takes `fsyncMs` longer. Messages between nodes take half of `rttMs`
 * longer in each direction; those of clients do not. Bandwidth and parallel syncs do not change.
 * @throws {Error} if this machine cannot simulate it (see {@link slowWorldLacks})
 */
export async function slowed(world: World): Promise<ClusterOptions> {
  const { fsyncMs, rttMs } = world;
  const env = fsyncMs === 0 ? undefined : await slowDisk(fsyncMs);
  const network = rttMs === 0 ? undefined : await FarNetwork.open(rttMs);
  return {
    ...(network === undefined ? {} : { network }),
    ...(env === undefined ? {} : { launch: () => ({ env }) }),
  };
}

/** The environment that makes each sync of a process take `ms` longer. */
export async function slowDisk(ms: number): Promise<Readonly<Record<string, string>>> {
  return {
    LD_PRELOAD: await compiledProgram("slow/slow-sync"),
    RAFTALLY_SLOW_SYNC_US: String(Math.round(ms * 1_000)),
    // io_uring would sync without a call that can be slowed down.
    UV_USE_IO_URING: "0",
  };
}

/** Why this machine cannot simulate it, or undefined. */
export async function slowWorldLacks({ fsyncMs, rttMs }: World): Promise<string | undefined> {
  if (fsyncMs === 0 && rttMs === 0) return undefined;
  const lack = compilerLack();
  return lack === undefined ? undefined : `slow disks and networks need ${lack}`;
}
