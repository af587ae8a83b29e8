/** The main rows: what real programs do, over 100,000 random keys. */

import { CONNECTIONS, increments, probeRaftally } from "../contenders/raftally.ts";
import { startRaftally } from "../contenders/raftally-cluster.ts";
import { PIPELINE, REDIS_CONNECTIONS } from "../load/resp-load.ts";
import { type Contender, contender, type WorkloadOf } from "../types.ts";
import { RandomKeys } from "./random-keys.ts";

const NODES = 3;
/** A node flushes to SQLite at least this often, so a workload of this length includes a flush. */
export const FLUSH_SECONDS = 10;
/** The load before a restart ends before {@link FLUSH_SECONDS} have passed, so that there is much to replay. */
const RESTART_SECONDS = 7;

/** The restarts come last because they empty every cache. */
function mainWorkloads(keys: number): readonly WorkloadOf<RandomKeys>[] {
  const http = { connections: CONNECTIONS, keys, seconds: FLUSH_SECONDS };
  const redis = { ...http, connections: REDIS_CONNECTIONS };
  const hot = { connections: CONNECTIONS, keys: 1 };
  return [
    {
      ...redis,
      id: "incr-pipelined",
      about: `INCR of random keys, pipelined by ${PIPELINE}, synced by a majority`,
      run: (system, timing) => system.incr({ pipeline: PIPELINE }, timing),
    },
    {
      ...redis,
      id: "incr",
      about: "INCR of random keys, one at a time, synced by a majority",
      run: (system, timing) => system.incr({}, timing),
    },
    {
      ...redis,
      id: "incr-follower",
      about: "INCR of random keys, one at a time, sent to a follower",
      run: (system, timing) => system.incr({ at: "follower" }, timing),
    },
    {
      id: "incr-alone",
      about: "INCR of random keys by one client, synced by a majority",
      connections: 1,
      keys,
      run: (system, timing) => system.incr({ connections: 1 }, timing),
    },
    {
      ...hot,
      id: "hot-key",
      about: "HTTP increments of one hot key",
      run: ({ raftally }, timing) => increments(raftally, hot, timing),
    },
    {
      ...http,
      id: "plain",
      about: "HTTP increments of random keys",
      run: (system, timing) => system.http({ set: "plain" }, timing),
    },
    {
      ...http,
      id: "limit-ttl",
      about: "HTTP increments with a limit and a TTL",
      run: (system, timing) => system.http({ set: "limited" }, timing),
    },
    {
      ...http,
      id: "period-keyed",
      about: "HTTP increments with a period and an idempotency key",
      run: (system, timing) => system.http({ set: "daily", unique: "key" }, timing),
    },
    {
      ...http,
      id: "once",
      about: "HTTP increments with a new `once` ID each",
      run: (system, timing) => system.http({ set: "plain", unique: "once" }, timing),
    },
    {
      ...http,
      id: "restart",
      about: "SIGKILL of all nodes after HTTP increments, until each serves reads",
      seconds: RESTART_SECONDS,
      run: (system, timing) => system.restart(undefined, timing),
    },
    {
      ...redis,
      id: "restart-pipelined",
      about: "SIGKILL of all nodes after pipelined INCR, until each serves reads",
      seconds: RESTART_SECONDS,
      fullOnly: true,
      run: (system, timing) => system.restart(PIPELINE, timing),
    },
  ];
}

/** Three nodes with their defaults. @param keys a multiple of 1,000 */
export function mainRows(keys: number): Contender {
  return contender<RandomKeys>({
    id: "raftally-main",
    name: "Raftally, main rows",
    about: `three nodes with their defaults, ${keys.toLocaleString("en")} random keys; a majority syncs each write before it is acknowledged`,
    packages: ["redis-tools", "gcc"],
    probe: probeRaftally,
    start: async (context) => new RandomKeys(await startRaftally(context, NODES), keys),
    stop: ({ raftally }) => raftally.cluster.stop(),
    workloads: mainWorkloads(keys),
  });
}
