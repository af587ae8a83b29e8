/**
 * One member of the cluster.
 *
 *     const node = await startNode({ id, clusterId, members, directory, listenPeer, secret, … })
 *     await node.service.write({ operation: { kind: "add", key: "visits", by: 1n } })
 *     await node.service.read({ kind: "get", key: "visits" }, "linearizable")
 *     await node.drain(2_500); await node.close()
 *
 * The reducer makes the decisions, and the driver carries them out. `decide/` is pure: it uses no clock and no I/O, so
 * the simulator runs it unchanged.
 *
 * | file | contents |
 * |---|---|
 * | service.ts | handles the API's requests, even while the node is starting |
 * | driver.ts | feeds events to the reducer, and runs its effects on disk and network |
 * | decide/reducer.ts | Raft and the requests that wait for it: events in, effects out |
 * | decide/events.ts | the reducer's events, effects and settings |
 * | decide/write-queue.ts, read-queue.ts | track each request until its response; group commit |
 * | decide/apply-queue.ts | batches entries for the state machine |
 * | decide/cluster-changes.ts, membership-plan.ts | membership changes and their validation; leadership transfers |
 * | decide/divergence.ts | compares the digests of the replicas |
 * | decide/refusals.ts | the messages with which a node refuses requests |
 * | scripts/ | submits, schedules and caches Lua scripts |
 * | options.ts, start.ts, join.ts | starting a node, bootstrapping a cluster, joining one |
 * | peers.ts | keeps the transport's peers in step with the configuration |
 * | peer-client.ts, peer-requests.ts, peer-messages.ts | sending, serving and validating requests between nodes |
 * | snapshots.ts, catch-up.ts | taking and sending snapshots; the progress of learners |
 * | telemetry.ts, telemetry/ | counts, durations, events and status snapshots, for the log, the dashboard and the metrics |
 * | notices.ts, errors.ts | rate-limited log lines; the fatal errors of a node |
 */
/** The store's functions for backups and for the data directory of a stopped node. */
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
  type Forward,
  NODE_SETTINGS,
  type NodeEvent,
  type NodeSettings,
  type NodeTrace,
  type Response,
} from "./decide/events.ts";
export { NodeReducer } from "./decide/reducer.ts";
export type { MemberAddress } from "./node-info.ts";
export type { NodeNotice } from "./notices.ts";
export { type NodeOptions, REAL_PARTS } from "./options.ts";
export { LocalService } from "./service.ts";
export { RAFT_SETTINGS, type RunningNode, startNode, TICK_MS } from "./start.ts";
export { Telemetry } from "./telemetry.ts";
