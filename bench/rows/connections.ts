/**
 * Measures the same work with more and more callers. Writes that wait while an entry is written share the next one. So
 * more callers make an increment cheaper, and on slow disks or networks the rate grows with them.
 */

import { increments, openSessions, probeRaftally } from "../contenders/raftally.ts";
import { type Raftally, startRaftally } from "../contenders/raftally-cluster.ts";
import { type Availability, type Contender, contender, type WorkloadOf, type World } from "../types.ts";
import { withCosts } from "./costs.ts";

const CALLERS: readonly number[] = [1, 8, 64, 256, 1_024];

async function slowOnly(world: World): Promise<Availability> {
  const isSlow = world.fsyncMs > 0 || world.rttMs > 0;
  return isSlow
    ? await probeRaftally(world)
    : { available: false, reason: "measured with --fsync-ms or --rtt-ms only" };
}

function hotKey(connections: number): WorkloadOf<Raftally> {
  return {
    id: `hot-key-${connections}`,
    about: "increments of one key, to the leader",
    connections,
    keys: 1,
    run: (raftally, timing) =>
      withCosts(raftally, timing, () => increments(raftally, { connections, keys: 1 }, timing)),
  };
}

function sessions(connections: number): WorkloadOf<Raftally> {
  return {
    id: `sessions-${connections}`,
    about: "increments of one key, in client sessions",
    connections,
    keys: 1,
    run: async (raftally, timing) => {
      const numbered = { kind: "session", sessions: await openSessions(raftally, connections) } as const;
      const work = { connections, keys: 1, numbered };
      return await withCosts(raftally, timing, () => increments(raftally, work, timing));
    },
  };
}

export const SLOW_WORLD: Contender = contender<Raftally>({
  id: "raftally-slow",
  name: "Raftally where disks or networks are slow",
  about: "three nodes; how batching makes up for it",
  packages: [],
  probe: slowOnly,
  start: (context) => startRaftally(context, 3),
  stop: ({ cluster }) => cluster.stop(),
  workloads: [...CALLERS.map(hotKey), ...CALLERS.map(sessions)],
});
