/** Slows down the syncs of a follower, of the leader, or of all nodes. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Machines } from "../cluster/machines.ts";
import { type Harness, waitForWrites } from "./scenario.ts";

/** How long a disk stays slow, ms. */
const SLOW_MS = 4_000;

interface Slowness {
  readonly of: "a follower" | "the leader" | "all";
  /** Added to each sync. A leader whose disk is slower than an election timeout must be replaced. */
  readonly delayMs: number;
}

const PLAN: readonly Slowness[] = [
  { of: "a follower", delayMs: 300 },
  { of: "the leader", delayMs: 100 },
  { of: "the leader", delayMs: 2_000 },
  { of: "all", delayMs: 30 },
];

/** The number of faults in a run. */
export const SLOW_DISKS: number = PLAN.length;

export async function slowDisks(machines: Machines, { load, faults, random, log }: Harness): Promise<void> {
  const { cluster } = machines;
  for (const { of, delayMs } of PLAN) {
    await waitForWrites(load, 200);
    const leader = await cluster.leader();
    const followers = machines.ids.filter((id) => id !== leader);
    const slow = of === "all" ? machines.ids : [of === "the leader" ? leader : random.pick(followers)];
    const syncs = (): number => slow.reduce((sum, id) => sum + machines.disk(id).control.counts().syncs, 0);
    load.lap();
    const fault = faults.begin("slow-disk", slow, {
      detail: `${of}: ${delayMs} ms`,
      hitsLeader: slow.includes(leader),
    });
    for (const id of slow) machines.disk(id).control.delaySyncs(delayMs);
    const before = syncs();
    await sleep(SLOW_MS);
    const slowed = syncs() - before;
    for (const id of slow) machines.disk(id).control.delaySyncs(0);
    const stallMs = Math.round(load.lap());
    const detail = `${of}: ${slowed} syncs took ${delayMs} ms longer, longest stall ${stallMs} ms`;
    fault.end({ effective: slowed > 0, detail });
    log(detail);
    // Even a hanging disk must not stop the cluster, because its node hands over leadership.
    if (of !== "all" && stallMs > SLOW_MS)
      throw new Error(`one slow disk stopped the cluster for ${stallMs} ms`);
  }
  await waitForWrites(load, 200);
}
