/**
 * Fault injection with real processes. `npm run chaos` runs the scenarios. Tests, benchmarks and examples import their
 * clusters from here. README.md describes the folders.
 */
export { Balancer } from "./cluster/balancer.ts";
export { DEGRADATIONS, DegradableMachines, type Degradation } from "./cluster/degradable-machines.ts";
export { LocalCluster } from "./cluster/local-cluster.ts";
export type { Launch } from "./cluster/node-process.ts";
export { mergedLaunch } from "./cluster/node-process.ts";
export { freePortRange, freePorts, PEER_PORT_OFFSET, REDIS_PORT_OFFSET } from "./cluster/ports.ts";
export { type ClusterOptions, ProcessCluster } from "./cluster/process-cluster.ts";
export {
  type Ended,
  EXECUTABLE,
  isAlive,
  type Running,
  runProgram,
  SOURCE_EXECUTABLE,
  type StartOptions,
  startProgram,
} from "./cluster/program.ts";
export type { Target } from "./cluster/target.ts";
export type { Operation as HistoryOperation } from "./history/format.ts";
export type { Call } from "./history/reader.ts";
export { HistoryRecorder } from "./history/recorder.ts";
export { NamespaceNetwork } from "./network/namespaces.ts";
export type { Network, NodeAddresses } from "./network/types.ts";
export type { ScenarioRun } from "./runner.ts";
export { clocksIn } from "./scenarios/clock-jump.ts";
export { Load } from "./workload/load.ts";
export { type HttpCall, HttpSender } from "./workload/plain-requests.ts";
export { RedisConnection } from "./workload/redis-connection.ts";
