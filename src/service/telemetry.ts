/** The counts, durations and events that a node reports about itself. */

import type { Histogram } from "../base/index.ts";
import type { NodeId } from "../raft/index.ts";
import type { Complete, ResponseBody } from "../schemas/index.ts";
import type { LogWritten } from "../store/index.ts";

/** The duration histograms of a node, in seconds. */
export interface Durations {
  /** The time from handing entries to the log until they are on disk. */
  readonly fsync: Histogram;
  /** The time from handing committed entries to the state machine until they are applied. */
  readonly apply: Histogram;
  /** The time from proposing an entry on this leader until it is committed. */
  readonly commit: Histogram;
  /** The time from losing a leader until this node knows a leader again. */
  readonly election: Histogram;
  /** The event loop delay of the main thread. */
  readonly loopDelay: Histogram;
}

/** How busy a thread is. */
export interface ThreadUse {
  /** The time that the thread's event loop has not been idle. */
  readonly activeSeconds: number;
  /** The CPU time of the thread; undefined if Node.js cannot report it. */
  readonly cpuSeconds: number | undefined;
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

/** One of the last entries of a node's log. */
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
  help: "Writes that this node answered: done, refused (nothing changed), or of unknown outcome.",
};
const READS = { name: "reads", help: "Reads that this node answered: done or refused." };

/**
 * Everything that a node counts since its process started. The type {@link Counts}, the zero values and the metrics
 * are derived from this table, so a new count needs only a row here and the code that increments it.
 */
export const COUNTS = {
  leaderChanges: {
    name: "leader_changes_seen",
    help: "How often this node learnt of another leader or of a new term of the same.",
  },
  writesFailed: {
    name: "proposals_failed",
    help: "Writes that this node refused or could not tell the outcome of, other than by the rules of counters.",
  },
  /** Counts real elections only. A pre-vote that fails does not start an election. */
  elections: { name: "raft_elections", help: "Elections that this node stood for." },
  messagesSent: { name: "raft_messages_sent", help: "Messages that this node sent to its peers." },
  writesDone: { ...WRITES, outcome: "done" },
  writesRefused: { ...WRITES, outcome: "refused" },
  writesUnknown: { ...WRITES, outcome: "unknown" },
  readsDone: { ...READS, outcome: "done" },
  readsRefused: { ...READS, outcome: "refused" },
  changesAcknowledged: {
    name: "changes_acknowledged",
    help: "Changes of counters in the writes that this node acknowledged, without replays.",
  },
  /**
   * Like `changesAcknowledged`, but a counter that one command changes several times counts once. The value is
   * undefined because this count is not exported as a metric.
   */
  revisionsAcknowledged: undefined,
  replays: {
    name: "idempotency_replays",
    help: "Writes that were answered from an earlier attempt: duplicates that did not count twice.",
  },
  snapshotsTaken: { name: "snapshots_taken", help: "Snapshots that this node took of its state." },
  snapshotsInstalled: {
    name: "snapshots_installed",
    help: "Snapshots of other nodes that replaced this node's state.",
  },
  snapshotsSent: { name: "snapshots_sent", help: "Snapshots that a peer has received from this node." },
  snapshotsFailed: {
    name: "snapshots_failed",
    help: "Snapshots of this node that a peer did not get whole or could not use.",
  },
  /** Counts the log writes that took longer than {@link SLOW_WRITE_MS}. */
  slowWrites: { name: "slow_disk_writes", help: "Writes to the log that took longer than half a second." },
} satisfies Record<string, CountMetric | undefined>;

export type CountName = keyof typeof COUNTS;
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

/** The space on the file system of the data directory, as of a few seconds ago. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}
