/** Measures the memory of idle nodes. */

import { setTimeout as sleep } from "node:timers/promises";
import { patientClient, type Raftally, startRaftally, sumCheck } from "../contenders/raftally-cluster.ts";
import { type Contender, contender, type Sample, type Timing } from "../types.ts";
import { memory, scrapeAll } from "./costs.ts";
import { fastOnly } from "./nodes.ts";

const IDLE_SECONDS = { full: 20, quick: 3 } as const;

async function idle(raftally: Raftally, timing: Timing): Promise<Sample> {
  const seconds = timing.quick ? IDLE_SECONDS.quick : IDLE_SECONDS.full;
  timing.progress(`${seconds} s of doing nothing`);
  // One increment shows that the cluster works.
  await patientClient(raftally).increment("idle:one", {}, { signal: timing.signal });
  await sleep(seconds * 1_000, undefined, { signal: timing.signal });
  return {
    figures: { memoryIdle: memory(await scrapeAll(raftally, timing.signal)) },
    check: await sumCheck(raftally, "idle:", { acknowledged: 1, underway: 0 }),
  };
}

export const ENDURANCE: Contender = contender<Raftally>({
  id: "raftally-endurance",
  name: "Raftally, what it occupies",
  about: "three nodes",
  packages: [],
  rounds: 1,
  probe: fastOnly,
  start: (context) => startRaftally(context, 3),
  stop: ({ cluster }) => cluster.stop(),
  workloads: [{ id: "idle", about: "nothing is asked of it", connections: 0, keys: 0, run: idle }],
});
