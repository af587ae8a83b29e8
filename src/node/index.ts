/**
 * One member of the cluster.
 *
 *     const node = await startNode({ id, clusterId, members, directory, listenPeer, secret, … })
 *     await node.service.write({ operation: { kind: "add", key: "visits", by: 1n } })
 *     await node.service.read({ kind: "get", key: "visits" }, "linearizable")
 *     await node.drain(2_500); await node.close()
 *
 * The reducer decides, and the driver acts. `decide/` is pure: no clock, no I/O, and the simulator runs it as it is.
 *
 * | file | contents |
 * |---|---|
 * | service.ts | answers the API, also before the node takes part |
 * | driver.ts | feeds events to the reducer and carries out its effects on disk and network |
 * | decide/reducer.ts | Raft and the requests that wait for it: events in, effects out |
 * | decide/events.ts | the contract of the reducer, and its settings |
 * | decide/write-queue.ts, read-queue.ts | each request from its arrival to its response; group commit |
 * | decide/apply-queue.ts | what the state machine has to apply; answers plain adds ahead of it |
 * | decide/cluster-changes.ts, membership-plan.ts | changes of the membership, transfers of leadership; why one is refused |
 * | decide/divergence.ts | compares the digests of the replicas |
 * | decide/refusals.ts | the sentences with which a node refuses requests |
 * | options.ts, start.ts, join.ts | starting a node, founding a cluster, joining one |
 * | peers.ts | keeps the transport to the configuration of the log |
 * | snapshots.ts, catch-up.ts | sending and taking snapshots; the progress of learners |
 * | telemetry.ts, telemetry/ | counts, durations, events and status snapshots, for the log, the dashboard and the metrics |
 * | notices.ts, errors.ts | lines for the log of the process; why a node has to end |
 */
/** Backups, and the commands on the data directory of a stopped node. */
export {
  type BackupManifest,
  type BackupStream,
  countersIn,
  type DirectoryReport,
  describeFailure,
  type EntryContent,
  EntryFailure,
  type EntryName,
  holdsNothing,
  inspectDirectory,
  isInUse,
  LOST_ADVICE,
  loadIdentity,
  type Recovery,
  type RecoveryOutlook,
  type Restored,
  readBackup,
  recoverDirectory,
  recoveryOutlook,
  restoreBackup,
  skipEntry,
  writeBackup,
} from "../store/index.ts";
export {
  type Effects,
  NODE_SETTINGS,
  type NodeEvent,
  type NodeSettings,
  type NodeTrace,
  type Response,
} from "./decide/events.ts";
export { NodeReducer, type ReducerOptions } from "./decide/reducer.ts";
export { RemovedFromCluster } from "./errors.ts";
export type { NodeNotice } from "./notices.ts";
export {
  type MemberAddress,
  type NodeOptions,
  REAL_PARTS,
} from "./options.ts";
export { LocalService } from "./service.ts";
export { RAFT_SETTINGS, type RunningNode, startNode, TICK_MS } from "./start.ts";
export { LOOP_WATCHED_MS } from "./telemetry/loop-delay.ts";
export { Telemetry, type TelemetryParts } from "./telemetry.ts";
