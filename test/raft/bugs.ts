/**
 * Bugs of other Raft implementations (etcd, hashicorp, raft-rs, openraft, dragonboat, braft and others), and the test
 * for each. `bugs.test.ts` checks the list.
 */

/** A file under test/, and the beginning of a test title in it. */
interface Elsewhere {
  readonly elsewhere: string;
  readonly title: string;
}

type Verdict =
  /** A test in this folder whose title begins with the number, and perhaps one of another layer. */
  { readonly tested: string; readonly also?: Elsewhere } | Elsewhere | { readonly absent: string };

export interface Bug {
  readonly number: string;
  readonly what: string;
  readonly verdict: Verdict;
}

function bug(number: string, what: string, verdict: Verdict): Bug {
  return { number, what, verdict };
}

const ELECTIONS: Verdict = { tested: "bugs-elections.test.ts" };
const REPLICATION: Verdict = { tested: "bugs-replication.test.ts" };
const READS: Verdict = { tested: "bugs-reads.test.ts" };
const SNAPSHOTS: Verdict = { tested: "bugs-snapshots.test.ts" };
const MEMBERSHIP: Verdict = { tested: "bugs-membership.test.ts" };
const NO_LEASE: Verdict = {
  absent: "There are no lease reads: every linearizable read is confirmed by a round.",
};

export const BUGS: readonly Bug[] = [
  bug(
    "T01",
    "a node leads one term twice because it requested votes before its own vote was durable",
    ELECTIONS,
  ),
  bug("T02", "a crash between separate writes of term and vote", ELECTIONS),
  bug("T03", "vote and log writes are reordered", ELECTIONS),
  bug("T04", "seeing a higher term is recorded as having voted in it", ELECTIONS),
  bug("T05", "stepping down within a term clears the vote", ELECTIONS),
  bug("T06", "voting although a leader of this term is known", ELECTIONS),
  bug("T07", "pre-vote and check-quorum lock up with a node of a higher term and a shorter log", ELECTIONS),
  bug("T08", "pre-vote never spreads the higher term", ELECTIONS),
  bug("T09", "a pre-vote is refused to the leader, resets an election timer, or counts as a vote", ELECTIONS),
  bug("T10", "a transport error counted as a granted pre-vote", ELECTIONS),
  bug("T11", "the old leader's heartbeat makes its successor step down during a transfer", ELECTIONS),
  bug("T12", "transfer to a learner, to a stale target, or while writes go on", ELECTIONS),
  bug("T13", "a fixed election jitter splits votes for ever", ELECTIONS),
  bug("T14", "votes refused to candidates outside one's own configuration, or by learners", ELECTIONS),
  bug("T15", "an entry of an earlier term is committed by counting replicas", {
    elsewhere: "raft/paper/safety.test.ts",
    title: "§5.4.2: Raft never commits log entries from previous terms",
  }),
  bug("T16", "a follower commits a suffix that the message does not cover", REPLICATION),
  bug("T17", "a commit beyond the log of a follower that lost data", REPLICATION),
  bug("T18", "a new leader marks its unsynced entries as durable", REPLICATION),
  bug("T19", "out-of-order write completions lower the durable index", {
    elsewhere: "raft/durability.test.ts",
    title: "does not lower the durable index when an earlier write is acknowledged late",
  }),
  bug("T20", "an old acknowledgement marks new entries at the same index as durable", REPLICATION),
  bug("T21", "a flush skipped after truncating and appending to the same index", REPLICATION),
  bug("T22", "a truncation that is not atomic leaves a hole", REPLICATION),
  bug("T23", "lost messages block the in-flight window permanently", REPLICATION),
  bug("T24", "a heartbeat is mistaken for a log truncation", REPLICATION),
  bug("T25", "an append whose entries do not follow its previous one", REPLICATION),
  bug("T26", "the count of uncommitted bytes drifts", REPLICATION),
  bug("T27", "a follower that stays in probe after a snapshot", REPLICATION),
  bug("T28", "a read answered before an entry of the term is committed", READS),
  bug("T29", "a restarted single node serves a read before committing an entry of its term", READS),
  bug("T30", "an old heartbeat round confirms a new read", READS),
  bug("T31", "lease reads during or after a transfer", NO_LEASE),
  bug("T32", "a lease not honoured by a follower that restarted", NO_LEASE),
  bug("T33", "a learner's read is never answered; reads stay pending after the leader steps down", READS),
  bug("T34", "a change of the configuration before an entry of the term is committed", MEMBERSHIP),
  bug("T35", "an election uses the applied configuration although a later one is committed", MEMBERSHIP),
  bug("T36", "a joint configuration that is never left, or left twice, after a change of leader", MEMBERSHIP),
  bug("T37", "a joint configuration left before both halves have committed it", MEMBERSHIP),
  bug("T38", "the node with the newest log may not campaign, because that log removes it", MEMBERSHIP),
  bug("T39", "a removed leader keeps sending heartbeats", MEMBERSHIP),
  bug("T40", "a snapshot with a configuration that is not committed", MEMBERSHIP),
  bug("T41", "an uncommitted configuration that survives a snapshot", MEMBERSHIP),
  bug(
    "T42",
    "a configuration known by the index of a snapshot; a snapshot that lacks the last change",
    MEMBERSHIP,
  ),
  bug("T43", "a learner promoted before it has caught up, or unable to start from a snapshot", MEMBERSHIP),
  bug("T44", "a node that comes back under its id with an empty disk", {
    tested: "bugs-membership.test.ts",
    also: {
      elsewhere: "transport/handshake.test.ts",
      title: "refuses a second incarnation with the same node ID, and still accepts the first",
    },
  }),
  bug("T45", "a conflicting log survives a snapshot, which is then sent for ever", SNAPSHOTS),
  bug("T46", "a second snapshot while the first is on its way to the disk", SNAPSHOTS),
  bug("T47", "a node campaigns during a snapshot install; a snapshot transfer never times out", SNAPSHOTS),
  bug("T48", "the log is compacted although the snapshot failed", {
    elsewhere: "store/open.slow.test.ts",
    title: "refuses to compact beyond the snapshot",
  }),
  bug("T49", "a snapshot of another incarnation of the cluster", SNAPSHOTS),
  bug("T50", "a snapshot acknowledged to a leader that has gone", SNAPSHOTS),
  bug("T51", "a failed fsync is retried and then trusted", {
    elsewhere: "store/fsync.slow.test.ts",
    title: "ends the process with an error, and nothing is acknowledged after it",
  }),
  bug("T52", "the applied index is not stored atomically with the state", {
    elsewhere: "store/state-crash.slow.test.ts",
    title: "reopens at an apply boundary at or after the last flush, and replaying the log restores the rest",
  }),
  bug("T53", "a gap between the state and the log's first entry is silently skipped", {
    elsewhere: "store/open.slow.test.ts",
    title:
      "retakes a lost snapshot from state.db, and refuses to open a compacted log if state.db is lost too",
  }),
  bug("T54", "a damaged log record is silently dropped", {
    elsewhere: "store/wal-damage.slow.test.ts",
    title:
      "fails for a flipped bit before the last append, and drops the last append as torn for a flip inside it",
  }),
  bug("T55", "a proposal never gets an outcome", SNAPSHOTS),
  bug("T56", "a retried command applied twice", {
    elsewhere: "state-machine/entries/retries/idempotency.test.ts",
    title: "makes a retry get the first outcome, and changes nothing a second time",
  }),
];
