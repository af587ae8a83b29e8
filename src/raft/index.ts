/**
 * The Raft algorithm as a pure state machine: it has no clock, sockets, files or callbacks, and its
 * randomness is seeded.
 *
 *     raft.step({ kind: "tick" })                  // report what happened: time, messages, proposals, reads,
 *     raft.step({ kind: "receive", message })      // and what the disk and the state machine have done
 *     const ready = raft.ready()                   // collect the work, after one event or several
 *
 * For each Ready the driver does the following, in this order:
 *
 * 1. Start `write`, which is one atomic batch. Batches become durable in order. Report
 *    `persisted(seq)` when it is durable.
 * 2. Send the messages in `send` immediately, in parallel with the write. The core holds back any
 *    message that depends on data that is not durable yet.
 * 3. `restore` the state machine, then `apply` the entries in order. Report `applied(index)` after
 *    each of the two.
 * 4. Serve `reads` once the state machine has applied their index. Retry `readsFailed` with fresh
 *    ids. Process the `outcomes`: respond to a committed proposal once its result is known.
 * 5. Transfer `sendSnapshot`, and report `snapshotSent` at the end of each transfer.
 * 6. Read `loadEntries` from the log on disk, and report `entriesLoaded`. For this the store has to
 *    keep compacted entries from `raft.retention` on, so pass that value to the store before step
 *    1.
 * 7. Pass `trace` on to observers.
 *
 * DESIGN.md explains where and why this departs from the paper. It also defines the rules (P1, R1,
 * …) that comments refer to. Numbers such as T05 are known bugs of other Raft implementations, which
 * test/raft/bugs.ts lists.
 */

export { Backoff } from "./backoff.ts";
export {
  changeProblem,
  changesVoters,
  configurationAfter,
  configurationProblem,
  isNoConfiguration,
  isQuorum,
  isVoter,
  leaveJoint,
  majority,
  memberOf,
  NO_CONFIGURATION,
  peersOf,
  quorumIndex,
  tally,
  versionOf,
} from "./configuration.ts";
export type {
  EntriesToLoad,
  Event,
  LogRetention,
  LogWrite,
  ProposalOutcome,
  RaftOptions,
  RaftSettings,
  Ready,
  TraceEvent,
} from "./events.ts";
export { OUTPACED_TIMES } from "./leader.ts";
export { isUpToDate, LostEntries } from "./log.ts";
export { Raft, type RaftStatus } from "./raft.ts";
export {
  before,
  type Configuration,
  type ConfigurationChange,
  chainHash,
  type Entry,
  type EntryBody,
  type EntryId,
  entryBytes,
  type HardState,
  type Index,
  index,
  isNodeId,
  type Member,
  type Message,
  type MessageKind,
  type MessageOf,
  minIndex,
  type NodeId,
  nodeId,
  type ProposalId,
  type ReadId,
  type RemovedMember,
  type SnapshotMeta,
  type Term,
  term,
} from "./types.ts";
