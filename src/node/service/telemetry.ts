import type { Histogram } from "../../base/index.ts";
import type { NodeId } from "../../raft/index.ts";
import type { LogWritten } from "../../store/index.ts";
import type { Complete, ResponseBody } from "../schemas/index.ts";

/** The duration histograms of a node, in seconds. */
export interface Durations {
  /** The time from handing entries to the log until they are on disk. */
  readonly fsync: Histogram;
  /** The time from handing committed entries to the state machine until they are applied. */
  readonly apply: Histogram;
  /** The time from learning that entries are committed until they are applied. */
  readonly applyWait: Histogram;
  /** The time from proposing an entry on this leader until it is committed. */
  readonly commit: Histogram;
  /** The time from losing a leader until this node knows a leader again. */
  readonly election: Histogram;
  /** The event loop delay of the main thread. */
  readonly loopDelay: Histogram;
}

/** One kind of background work that has due rows. */
export interface BacklogMeasure {
  readonly kind: string;
  /** How long this node has had due rows of the kind without a break; at least 1. */
  readonly ageMs: number;
  /** The rows in the kind's table, due or not. */
  readonly rows: number;
}

export interface ThreadUse {
  /** The time that the thread's event loop has not been idle. */
  readonly activeSeconds: number;
  readonly cpuSeconds: number;
}

/** An event in the stream of `GET /v1/cluster/events`. */
export interface ClusterEvent extends Complete<ResponseBody<"ClusterEvent">> {
  readonly kind: ClusterEventKind;
}

type ClusterEventKind =
  | "election"
  | "role"
  | "leader"
  | "configuration"
  | "snapshot"
  | "link"
  | "disk"
  | "alarm"
  | "started"
  | "stopping";

export type TailEntry = ResponseBody<"NodePicture">["tail"][number];

/** The percentiles of one kind of duration since the last status snapshot, in ms. */
export type Percentiles = NonNullable<ResponseBody<"NodePicture">["fsync"]>;

/** The number of messages of one kind that this node has sent to one peer since the last status snapshot. */
export type MessageCount = ResponseBody<"NodePicture">["messages"][number];

/** How a count is exported to Prometheus. */
export interface CountMetric {
  /** The name without the prefix `raftally_` and the suffix `_total`. */
  readonly name: string;
  readonly help: string;
  /** The value of the `outcome` label, if several counts share the metric. */
  readonly outcome?: string;
}

const WRITES = {
  name: "writes",
  help: "Writes that this node responded to, by outcome: done, refused (nothing changed) or unknown.",
};
const READS = { name: "reads", help: "Reads that this node responded to, by outcome: done or refused." };

/**
 * Everything that a node counts since its process started. The zero values and the metrics are derived from this table, so
 * a new count needs only a name, a row here and the code that increments it.
 */
export const COUNTS: Readonly<Record<CountName, CountMetric | undefined>> = {
  leaderChanges: {
    name: "leader_changes_seen",
    help: "Leader changes that this node has seen, including re-elections of the same leader.",
  },
  writesFailed: {
    name: "proposals_failed",
    help: "Writes that failed on this node or have an unknown outcome, except refusals by a limit or another condition.",
  },
  /** Counts real elections only. A pre-vote that fails does not start an election. */
  elections: { name: "raft_elections", help: "Elections in which this node was a candidate." },
  messagesSent: { name: "raft_messages_sent", help: "Raft messages that this node sent to its peers." },
  writesDone: { ...WRITES, outcome: "done" },
  writesRefused: { ...WRITES, outcome: "refused" },
  writesUnknown: { ...WRITES, outcome: "unknown" },
  readsDone: { ...READS, outcome: "done" },
  readsRefused: { ...READS, outcome: "refused" },
  changesAcknowledged: {
    name: "changes_acknowledged",
    help: "Changes to counters in the writes that this node acknowledged, without replayed retries.",
  },
  /**
   * Like `changesAcknowledged`, but a counter that one command changes several times counts once. The value is
   * undefined because this count is not exported as a metric.
   */
  revisionsAcknowledged: undefined,
  replays: {
    name: "idempotency_replays",
    help: "Retried writes that got the stored response of an earlier attempt.",
  },
  snapshotsTaken: { name: "snapshots_taken", help: "Snapshots that this node took of its state." },
  snapshotsInstalled: {
    name: "snapshots_installed",
    help: "Snapshots that this node received and installed.",
  },
  snapshotsSent: { name: "snapshots_sent", help: "Snapshots that this node sent to a peer successfully." },
  snapshotsFailed: {
    name: "snapshots_failed",
    help: "Snapshots from this node that the peer did not receive whole, or could not use.",
  },
  slowWrites: {
    name: "slow_disk_writes",
    help: "Disk writes to the write-ahead log that took longer than 0.5 s.",
  },
};

export type CountName =
  | "leaderChanges"
  | "writesFailed"
  | "elections"
  | "messagesSent"
  | "writesDone"
  | "writesRefused"
  | "writesUnknown"
  | "readsDone"
  | "readsRefused"
  | "changesAcknowledged"
  | "revisionsAcknowledged"
  | "replays"
  | "snapshotsTaken"
  | "snapshotsInstalled"
  | "snapshotsSent"
  | "snapshotsFailed"
  | "slowWrites";
export type Counts = Readonly<Record<CountName, number>>;

/** The request counts in a status snapshot. The field names are part of the HTTP API. */
export type Tally = ResponseBody<"Tally">;

/** A log write that takes more than this many ms is reported as an event. */
export const SLOW_WRITE_MS = 500;

/** The disk and network traffic of this node since the process started. */
export interface Traffic {
  readonly log: LogWritten;
  /** The number of bytes sent over the link to each peer. */
  readonly peers: ReadonlyMap<NodeId, number>;
}

/**
 * - `low`: the free space is below the reserve. Writes that add data are refused.
 * - `full`: there is no room for the log to grow. All writes are refused, and a follower stores no more entries.
 */
export type DiskLevel = "ok" | "low" | "full";

/** The space on the file system of the data directory, as of the latest poll. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The free pages of state.db and the temporary copies of the state. They count towards the reserve. */
  readonly reusableBytes: number;
  /** The pages of state.db that are in use. */
  readonly databaseBytes: number;
  readonly freePageBytes: number;
  readonly reserveBytes: number;
  readonly level: DiskLevel;
}
