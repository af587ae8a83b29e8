/** How a follower handles the leader's appends, heartbeats and snapshots (§5.3, §7), and forwards reads. */

import { assert } from "../base/index.ts";
import { becomeFollower, type Follower, leaderOf, type State, send } from "./state.ts";
import {
  type Entry,
  type Index,
  index,
  type MessageOf,
  minIndex,
  type NodeId,
  type SnapshotMeta,
} from "./types.ts";

/** Records the sender of an append or heartbeat as the leader, and restarts the election timer. */
export function recordLeaderContact(state: State, leader: NodeId): void {
  assert(state.role.kind === "follower", "follower: only a follower hears from a leader");
  assert(
    state.role.leader === undefined || state.role.leader === leader,
    "follower: two leaders in one term (election safety, §5.2)",
  );
  if (state.role.leader === undefined) {
    state.role.leader = leader;
    state.trace.push({ kind: "leader", leader, term: state.term });
  }
  state.role.ticks = 0;
}

export function handleAppend(state: State, message: MessageOf<"append">): void {
  const { log } = state;
  const { previous, entries } = message;
  assertContiguous(previous.index, entries);
  if (previous.index < log.committed) {
    // This append is a delayed message that starts before this node's commit index. Committed entries always match the
    // leader's log (Raft's leader completeness property), so report a match up to the commit index.
    return send(state, message.from, { kind: "appendResponse", ok: true, match: log.committed });
  }
  if (!log.matches(previous)) {
    const hint = log.findConflictByTerm(previous.index, previous.term);
    return send(state, message.from, { kind: "appendResponse", ok: false, rejected: previous.index, hint });
  }
  assert(
    log.chainAt(previous.index) === message.previousChain,
    "follower: same index and term as the leader's, but another log behind it",
  );
  appendNew(state, entries);
  // Commit and acknowledge no further than the end of this message. Any later entries in this node's log are not known
  // to match the leader's log (known bug T16 in test/raft/bugs.ts).
  const covered = index(previous.index + entries.length);
  followerCommitTo(state, minIndex(message.commit, covered));
  send(state, message.from, { kind: "appendResponse", ok: true, match: covered });
}

/**
 * Asserts that the entries of an append have consecutive indexes. A gap would otherwise be stored unnoticed (known bug
 * T25 in test/raft/bugs.ts).
 */
function assertContiguous(previous: Index, entries: readonly Entry[]): void {
  for (const [at, entry] of entries.entries()) {
    assert(entry.index === previous + 1 + at, "follower: the entries of an append follow its previous one");
  }
}

/** Skips entries that are already here, drops a conflicting tail, and appends the rest (§5.3). */
function appendNew(state: State, entries: readonly Entry[]): void {
  const { log, durability } = state;
  const fresh = entries.findIndex((entry) => !log.matches(entry));
  if (fresh === -1) return;
  const first = entries[fresh] as Entry;
  if (first.index <= log.last.index) {
    log.truncateFrom(first.index);
    durability.truncated(first.index);
    state.trace.push({ kind: "truncate", from: first.index });
  }
  log.append(entries.slice(fresh));
}

export function handleHeartbeat(state: State, message: MessageOf<"heartbeat">): void {
  followerCommitTo(state, message.commit);
  send(state, message.from, { kind: "heartbeatResponse", round: message.round });
}

function followerCommitTo(state: State, to: Index): void {
  const { log } = state;
  if (to <= log.committed) return;
  log.commitTo(to);
  state.trace.push({ kind: "commit", index: to, term: state.term, byLeader: false });
}

/**
 * Installs a snapshot whose file is already durable (§7). A log that contains the snapshot's last entry is kept, and
 * only the commit index advances. Any other log is replaced by the snapshot, even if the log is longer (known bug T45
 * in test/raft/bugs.ts). The response goes to the current leader, whichever node sent the snapshot (known bug T50).
 */
export function handleSnapshotReceived(state: State, snapshot: SnapshotMeta): void {
  const { log, durability } = state;
  if (state.role.kind === "leader" || snapshot.index <= log.committed) return acknowledgeSnapshot(state);
  if (log.matches(snapshot)) {
    assert(log.chainAt(snapshot.index) === snapshot.chain, "follower: the snapshot comes from another log");
    followerCommitTo(state, snapshot.index);
    return acknowledgeSnapshot(state);
  }
  if (snapshot.term > state.term) {
    // Enter the snapshot's term first, because a node's log must never be in a later term than the node itself.
    becomeFollower(state, { term: snapshot.term, leader: undefined, why: "a snapshot is of a higher term" });
  } else if (state.role.kind !== "follower") {
    // Stop campaigning, because the log that this node campaigned with is about to be replaced.
    becomeFollower(state, { term: state.term, leader: undefined, why: "a snapshot replaced its log" });
  }
  log.install(snapshot);
  durability.installed(snapshot);
  state.snapshot = snapshot;
  state.trace.push({ kind: "install", index: snapshot.index });
  state.trace.push({ kind: "commit", index: snapshot.index, term: state.term, byLeader: false });
  acknowledgeSnapshot(state);
}

function acknowledgeSnapshot(state: State): void {
  const leader = leaderOf(state);
  if (leader === undefined || leader === state.self) return;
  send(state, leader, { kind: "appendResponse", ok: true, match: state.log.committed });
}

export function forwardRead(state: State, role: Follower, id: number): void {
  if (role.leader === undefined) {
    state.readsFailed.push(id);
    return;
  }
  role.forwarded.add(id);
  send(state, role.leader, { kind: "readIndex", id: state.forwardedBase + id });
}

export function handleReadIndexResponse(state: State, message: MessageOf<"readIndexResponse">): void {
  const id = message.id - state.forwardedBase;
  if (state.role.kind !== "follower" || !state.role.forwarded.take(id, state.settings.electionTicks)) return;
  if (!message.ok) return void state.readsFailed.push(id);
  const { index, time } = message;
  state.reads.push(time === undefined ? { id, index } : { id, index, time });
}
