/**
 * What a node does for its callers, as seen from any thread: the interface, and what both sides of it share. Loads neither the
 * store nor the transport, so that the thread of HTTP is there soon.
 *
 * | file | contents |
 * |---|---|
 * | types.ts | `NodeService`: what the HTTP API asks of a node |
 * | bundler.ts, batching-delay.ts | gathers the writes of a moment into bundles; when the next one leaves |
 * | cluster-view.ts | the leader, members, version and settings revision, pushed to every thread |
 * | limits.ts | limits that hold for a node, whichever of its threads a request meets |
 * | probes.ts | what `/livez` and `/readyz` answer |
 * | secure-port.ts, trust.ts | TLS for clients, and whose certificates are trusted |
 * | telemetry.ts | the counts, durations and events that a node reports |
 * | thread-use.ts | how busy a thread is |
 * | upgrade-gate.ts | which commands wait until every member understands them |
 * | time-zones.ts | which hour, day or month it is somewhere |
 */
/** The types in which requests name members. */
export { isNodeId, type Member, type NodeId, nodeId } from "../raft/index.ts";
export { BatchingDelay } from "./batching-delay.ts";
export { Bundler, resultOf, type SubmitBundle } from "./bundler.ts";
export { type ClusterView, ClusterWatch } from "./cluster-view.ts";
export {
  type Charge,
  type NodeLimits,
  networkOf,
  OwnLimits,
  type RateLimit,
  type StreamKind,
} from "./limits.ts";
export { leadsCheck, type ProbeResult, probeAnswer } from "./probes.ts";
export { type Certificate, SecurePort, type SecurePortOptions } from "./secure-port.ts";
export {
  type ClusterEvent,
  COUNTS,
  type CountMetric,
  type CountName,
  type Counts,
  type DiskSpace,
  type MessageCount,
  type Percentiles,
  SLOW_WRITE_MS,
  type TailEntry,
  type Tally,
  type ThreadUse,
  type Traffic,
} from "./telemetry.ts";
export { threadUse } from "./thread-use.ts";
export { isTimeZone, type PeriodAt, periodAt } from "./time-zones.ts";
export { trustOnly } from "./trust.ts";
export type {
  Backup,
  BackupResult,
  BundleResult,
  Check,
  Consistency,
  FaultTolerance,
  FollowOptions,
  ForwardedMethods,
  MemberStatus,
  MembershipPlan,
  MembershipRefusal,
  MembershipRequest,
  MembershipResult,
  NodeMeasures,
  NodeRefusal,
  NodeService,
  NodeStatus,
  PeerStatus,
  PlanResult,
  ReadResult,
  StatusSnapshot,
  TelemetrySource,
  TelemetryUpdate,
  TransferResult,
  WriteResult,
} from "./types.ts";
export { FORWARDED_METHODS } from "./types.ts";
export { withUpgradeGate } from "./upgrade-gate.ts";
