/** The counts, durations and events that a node reports about itself. */

import type { Histogram } from "../base/index.ts";
import type { NodeId } from "../raft/index.ts";
import type { LogWritten } from "../store/index.ts";

/** In seconds. */
export interface Durations {
  /** From handing entries to the log until they are on disk. */
  readonly fsync: Histogram;
  /** From handing committed entries to the state machine until they are applied. */
  readonly apply: Histogram;
  /** From proposing an entry on this leader until it is committed. */
  readonly commit: Histogram;
  /** From missing a leader until this node knows one again. */
  readonly election: Histogram;
  /** How late the timers of this thread are. */
  readonly loopDelay: Histogram;
}

/** How busy the thread is that runs Raft. */
export interface ThreadUse {
  /** Time that its event loop has not waited for events, s. */
  readonly activeSeconds: number;
  /** Undefined where Node.js does not know it. */
  readonly cpuSeconds: number | undefined;
}

export interface StatusViewer {
  close(): void;
}

/** Each method is called synchronously and must be quick. */
export interface TelemetryObserver {
  event(event: ClusterEvent): void;
  /** A role changed or a leader was learnt: worth a picture at once. */
  changed(): void;
}

/** Something that happened to the node or that it noticed. */
export interface ClusterEvent {
  /** Counts up from 1 since the process started. */
  readonly seq: number;
  /** By the node's wall clock, Unix ms. For people only. */
  readonly atMs: number;
  readonly node: NodeId;
  readonly kind: ClusterEventKind;
  readonly term: number;
  /** The other node concerned, if any. */
  readonly peer: NodeId | undefined;
  /** One sentence. */
  readonly text: string;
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

/** One entry at the end of a log. */
export interface TailEntry {
  readonly index: number;
  readonly term: number;
  readonly kind: "command" | "noop" | "configuration";
}

/** Percentiles of one kind of duration since the last picture, ms; undefined if there was none. */
export interface Percentiles {
  readonly count: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Messages of one kind that this node sent to one peer since the last picture. */
export interface MessageCount {
  readonly to: NodeId;
  /** As in the core: append, appendResponse, heartbeat, vote … */
  readonly kind: string;
  readonly count: number;
}

/** Requests since the process started. */
export interface Tally {
  /** Writes that this node answered with "done". */
  readonly acknowledgedWrites: number;
  /**
   * Changes of counters in them, each of which advanced the revision by one: a counter that one command changes several times counts
   * once. Replays do not count again.
   */
  readonly acknowledgedChanges: number;
  /** Retries that were answered from the first attempt, and did not count twice. */
  readonly replays: number;
  readonly reads: number;
  readonly refused: number;
  readonly unknown: number;
  /** The revision of this node's state when it started. */
  readonly revisionAtStart: number;
}

/** What else is counted since the process started. */
export interface TelemetryCounts {
  /** How often this node learnt of another leader, or of another term of the same one. */
  readonly leaderChanges: number;
  /** Elections that this node stood for; a lost pre-vote does not count. */
  readonly elections: number;
  readonly snapshotsTaken: number;
  /** Snapshots of other nodes that replaced this node's state. */
  readonly snapshotsInstalled: number;
  /** Snapshots that a peer has received from this node. */
  readonly snapshotsSent: number;
  /** Snapshots that a peer did not get whole, or could not use. */
  readonly snapshotsFailed: number;
  /** Writes to the log that took longer than {@link SLOW_WRITE_MS}. */
  readonly slowWrites: number;
  /** Writes that this node refused or does not know the outcome of; not those refused by the rules of counters. */
  readonly writesFailed: number;
  readonly readsRefused: number;
  /** To all peers together. */
  readonly messagesSent: number;
  /** Changes of counters in acknowledged writes, each of them, without replays. */
  readonly changesAcknowledged: number;
}

/** A write to the log that takes longer than this is worth an event, ms. */
export const SLOW_WRITE_MS = 500;

/** What went to this node's log and to its peers since the process started. */
export interface Traffic {
  readonly log: LogWritten;
  /** Bytes that left over the link to each peer. */
  readonly peers: ReadonlyMap<NodeId, number>;
}

/** Of the file system that holds the data directory, as of a few seconds ago. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}
