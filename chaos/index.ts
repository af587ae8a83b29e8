/**
 * Fault injection with real processes. `npm run chaos` runs the scenarios. This entry point gives examples and tests
 * their local cluster. The folder knows only the command line and the client of the product.
 */
export { SICKNESSES, SickMachines, type Sickness } from "./broken/sick-machines.ts";
export { clocksIn } from "./clock.ts";
export { Cluster, type ClusterOptions } from "./cluster.ts";
export type { Operation as HistoryOperation } from "./history.ts";
export type { Call } from "./history-reader.ts";
export { HistoryRecorder } from "./history-recorder.ts";
export { Load } from "./load.ts";
export { LocalCluster } from "./local-cluster.ts";
export { NamespaceNetwork } from "./network/namespaces.ts";
export type { Network, Place } from "./network/types.ts";
export type { Launch } from "./node-process.ts";
export { mergedLaunch } from "./node-process.ts";
export type { Played } from "./play.ts";
export { freePortRange, freePorts, PEER_PORT_OFFSET, REDIS_PORT_OFFSET } from "./ports.ts";
export {
  type Ended,
  EXECUTABLE,
  isAlive,
  type Running,
  runProgram,
  SOURCE_EXECUTABLE,
  type StartOptions,
  startProgram,
} from "./program.ts";
export { RedisConnection } from "./redis-connection.ts";
export type { Target } from "./target.ts";
