/**
 * Collects a node's telemetry. The driver reports its activity here, and subscribers get events, counts and status
 * snapshots. Collection costs a few operations per log entry, message and bundle. Percentiles are computed
 * only while there is a subscriber.
 */

import { randomUUID } from "node:crypto";
import { Buckets } from "../base/index.ts";
import type { LogWrite, Message, NodeId, SnapshotMeta } from "../raft/index.ts";
import type { Totals } from "../state-machine/index.ts";
import {
  type NodeStore,
  type PackedApplied,
  readTask,
  type StateDigest,
  type StateLoad,
} from "../store/index.ts";
import type { Packet, Transport } from "../transport/index.ts";
import type { Response } from "./decide/events.ts";
import type { NodeReducer } from "./decide/reducer.ts";
import type { NodeNotice } from "./notices.ts";
import {
  type Check,
  type ClusterEvent,
  type DiskSpace,
  type FollowOptions,
  type NodeMeasures,
  type NodeStatus,
  SLOW_WRITE_MS,
  type StatusSnapshot,
  type TelemetrySource,
  type TelemetryUpdate,
  type Traffic,
  threadUse,
} from "./service/index.ts";
import { ApplyClock } from "./telemetry/apply-clock.ts";
import { Backlog } from "./telemetry/backlog.ts";
import { CommitClock } from "./telemetry/commit-clock.ts";
import { countResponse, toTally, zeroCounts } from "./telemetry/counting.ts";
import {
  type EventContext,
  findReporting,
  type StreamEvent,
  type TelemetryEvent,
} from "./telemetry/events.ts";
import { TelemetryFeed, type TelemetryObserver } from "./telemetry/feed.ts";
import { LogTail } from "./telemetry/log-tail.ts";
import { LoopDelay } from "./telemetry/loop-delay.ts";
import { RedisRefusals } from "./telemetry/redis-refusals.ts";
import { TraceFilter } from "./telemetry/trace-filter.ts";
import { type Measure, Viewer } from "./telemetry/viewer.ts";

const EVENTS_KEPT = 200;
const DIGESTS_SHOWN = 8;
/** Upper bounds in seconds, from a fast disk to one that is about to be treated as failed. */
const DISK_BOUNDS = [
  0.000_1, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024,
  2.048, 4.096,
];
/** Upper bounds in seconds, from one election on fast disks to several elections on slow disks. */
const ELECTION_BOUNDS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 4, 8, 16, 32];
/** After these events, subscribers get a new status snapshot without waiting for their interval. */
const STATUS_CHANGES: ReadonlySet<TelemetryEvent["kind"]> = new Set([
  "role",
  "leader",
  "health",
  "started",
  "stopping",
]);
const NO_TRAFFIC: Traffic = { log: { appends: 0, entries: 0, bytes: 0 }, peers: new Map() };

/** The components of a running node that telemetry reads. */
export interface TelemetryParts {
  readonly reducer: Pick<NodeReducer, "status" | "diskSpace"> & Partial<Pick<NodeReducer, "logCoverage">>;
  readonly store: Pick<NodeStore, "recovered" | "diskBytes" | "logWritten">;
  readonly transport: Pick<Transport, "sentToPeers">;
  readonly tickMs: number;
  /** The revision of the state at startup. */
  readonly totals: Pick<Totals, "revision">;
  /** The state digests that were stored before this start, oldest first. */
  readonly digests: readonly StateDigest[];
}

export interface NodeView {
  status(): NodeStatus;
  checks(): readonly Check[];
}

interface PendingLogWrite {
  readonly beganMs: number;
  isReported: boolean;
}

export class Telemetry implements TelemetrySource {
  readonly run: string = randomUUID();
  readonly #self: NodeId;
  readonly #view: NodeView;
  /** Undefined while the node is starting. */
  #parts: TelemetryParts | undefined;
  #log: ((notice: NodeNotice) => void) | undefined;
  readonly redisRefusals: RedisRefusals = new RedisRefusals((notice) => this.#log?.(notice));
  readonly #filter = new TraceFilter();
  readonly #counts = zeroCounts();
  /** The number of Raft messages sent, by peer and kind. */
  readonly #sent: Map<NodeId, Map<string, number>> = new Map();
  readonly #durations = {
    fsync: new Buckets(DISK_BOUNDS),
    apply: new Buckets(DISK_BOUNDS),
    applyWait: new Buckets(DISK_BOUNDS),
    commit: new Buckets(DISK_BOUNDS),
    election: new Buckets(ELECTION_BOUNDS),
  };
  readonly #loopDelay = new LoopDelay();
  #seq = 0;
  #events: ClusterEvent[] = [];
  readonly #observers: Set<TelemetryObserver> = new Set();
  readonly #viewers: Set<Viewer> = new Set();
  readonly #everLinked: Set<NodeId> = new Set();
  #tail = new LogTail();
  readonly #commits = new CommitClock();
  #applies = new ApplyClock();
  readonly #backlog = new Backlog();
  #digests: readonly StateDigest[] = [];
  #role = "follower";
  #term = 0;
  /** The ID and term of the last known leader, joined by a space. Used to count leader changes. */
  #leadership = "";
  #hasLeader = false;
  /** When this node lost its leader; undefined while it knows one. */
  #leaderLostMs: number | undefined;
  /** The votes that this node received in `term`, including its own. */
  #ballot: { readonly term: number; readonly from: Set<NodeId> } = { term: 0, from: new Set() };
  /** The last term in which this node committed as the leader. */
  #committedTerm = 0;
  #writing: PendingLogWrite[] = [];

  constructor(self: NodeId, view: NodeView) {
    this.#self = self;
    this.#view = view;
  }

  logTo(log: (notice: NodeNotice) => void): void {
    this.#log = log;
  }

  attach(parts: TelemetryParts): void {
    this.#parts = parts;
    const raft = parts.reducer.status();
    this.#tail = new LogTail(parts.store.recovered.entries);
    this.#applies = new ApplyClock(raft.applied);
    this.#role = raft.role;
    this.#term = raft.term;
    this.#digests = parts.digests.slice(-DIGESTS_SHOWN);
    this.report({ kind: "started", last: raft.last, committed: raft.committed });
  }

  close(): void {
    this.#loopDelay.close();
  }

  /** Undefined until the node is running. */
  get roleAndTerm(): { readonly term: number; readonly role: string } | undefined {
    return this.#parts === undefined ? undefined : { term: this.#term, role: this.#role };
  }

  // The following methods serve metrics scrapes and event subscribers.

  async measures(): Promise<NodeMeasures> {
    const diskBytes = (await this.#parts?.store.diskBytes()) ?? 0;
    const { fsync, apply, applyWait, commit, election } = this.#durations;
    return {
      status: this.#view.status(),
      checks: this.#view.checks(),
      counts: { ...this.#counts },
      proposalsPending: this.#commits.pending,
      backlog: this.#backlog.read(performance.now()),
      traffic: this.#traffic(),
      diskSpace: this.diskSpace,
      diskBytes,
      logCoverage: this.#parts?.reducer.logCoverage,
      durations: {
        fsync: fsync.read(),
        apply: apply.read(),
        applyWait: applyWait.read(),
        commit: commit.read(),
        election: election.read(),
        loopDelay: this.#loopDelay.read(),
      },
      thread: threadUse(),
    };
  }

  follow(options: FollowOptions, listener: (update: TelemetryUpdate) => void): () => void {
    const feed = new TelemetryFeed(this, options, listener);
    return () => feed.close();
  }

  #traffic(): Traffic {
    if (this.#parts === undefined) return NO_TRAFFIC;
    const { store, transport } = this.#parts;
    return { log: store.logWritten(), peers: transport.sentToPeers() };
  }

  get diskSpace(): DiskSpace | undefined {
    return this.#parts?.reducer.diskSpace;
  }

  /** How long the oldest pending log write has been waiting for the disk, in ms; 0 if there is none. */
  get writeAgeMs(): number {
    const oldest = this.#writing[0];
    return oldest === undefined ? 0 : performance.now() - oldest.beganMs;
  }

  get watchers(): number {
    return this.#observers.size;
  }

  /** Subscribes to events. @returns a function that unsubscribes. */
  observe(observer: TelemetryObserver): () => void {
    this.#observers.add(observer);
    return () => this.#observers.delete(observer);
  }

  /**
   * Returns the stored events after sequence number `afterSeq`, oldest first. `first` is the sequence number of the
   * oldest event that is still stored.
   */
  events(afterSeq: number): { readonly events: readonly ClusterEvent[]; readonly first: number } {
    const first = this.#events[0]?.seq ?? this.#seq + 1;
    return { events: this.#events.filter(({ seq }) => seq > afterSeq), first };
  }

  /**
   * Creates a `Viewer`, which collects durations and message counts for one subscriber between calls of {@link
   * statusSnapshot}. The caller must close the viewer.
   */
  viewer(): Viewer {
    const viewer = new Viewer(this.#sent, (closed) => {
      this.#viewers.delete(closed);
      if (this.#viewers.size === 0) this.#loopDelay.sample(undefined);
    });
    this.#viewers.add(viewer);
    this.#loopDelay.sample((ms) => {
      for (const each of this.#viewers) each.record("loop", ms);
    });
    return viewer;
  }

  /** Takes a status snapshot. Percentiles and message counts cover the time since the last call with the same `viewer`. */
  statusSnapshot(viewer: Viewer): StatusSnapshot {
    const raft = this.#parts?.reducer.status();
    const election = raft?.election;
    const tickMs = this.#parts?.tickMs ?? 0;
    return {
      status: this.#view.status(),
      atMs: Date.now(),
      checks: this.#view.checks(),
      election:
        election === undefined
          ? undefined
          : { elapsedMs: election.ticks * tickMs, timeoutMs: election.timeout * tickMs },
      tail: this.#tail.entries,
      stable: raft?.durable ?? 0,
      commitLatency: viewer.take("commit"),
      fsync: viewer.take("fsync"),
      apply: viewer.take("apply"),
      eventLoopDelay: viewer.take("loop"),
      messages: viewer.takeMessages(this.#sent),
      digests: this.#digests,
      tally: toTally(this.#counts, this.#parts?.totals.revision ?? 0),
      memoryBytes: process.memoryUsage.rss(),
    };
  }

  // Methods through which the node reports what happens.

  #emit(update: StreamEvent, election: ClusterEvent["election"]): void {
    this.#seq += 1;
    const event: ClusterEvent = {
      seq: this.#seq,
      atMs: Date.now(),
      node: this.#self,
      term: this.#term,
      ...update,
      election,
    };
    this.#events.push(event);
    if (this.#events.length > EVENTS_KEPT) this.#events.shift();
    for (const observer of this.#observers) observer.event(event);
  }

  /** Logs, streams and counts an event, as specified for its kind by `EVENTS` in telemetry/events.ts. */
  report(event: TelemetryEvent): void {
    if (event.kind === "commit") {
      const nowMs = performance.now();
      this.#applies.committed(event.index, nowMs);
      for (const ms of this.#commits.committed(event.index, nowMs)) this.#recordDuration("commit", ms);
      if (event.byLeader && event.term > this.#committedTerm) {
        this.#committedTerm = event.term;
        this.report({ kind: "firstCommit", index: event.index, term: event.term });
      }
      return;
    }
    const reporting = findReporting(event);
    if (reporting === undefined) return;
    const isReportable = this.#filter.accepts(event, performance.now());
    const context = isReportable ? this.#context(event) : undefined;
    const streamed = context && reporting.stream?.(event, context);
    const step = context && reporting.election?.(event, context);
    this.#updateState(event);
    if (reporting.count !== undefined) this.#counts[reporting.count] += 1;
    if (streamed !== undefined) this.#emit(streamed, context && step && { ...step, voters: context.voters });
    if (STATUS_CHANGES.has(event.kind)) this.#notifyChanged();
    const notice = isReportable ? reporting.log?.(event) : undefined;
    if (notice !== undefined) this.#log?.(notice);
  }

  #context(event: TelemetryEvent): EventContext {
    const { voters = [], outgoing = [] } = this.#parts?.reducer.status().configuration ?? {};
    return {
      self: this.#self,
      role: this.#role,
      term: this.#term,
      votes: event.kind === "role" && event.term === this.#ballot.term ? this.#ballot.from.size : 1,
      voters: [...new Set([...voters, ...outgoing])],
      everLinked: this.#everLinked,
    };
  }

  received(from: NodeId, packet: Packet): void {
    if (packet.kind !== "raft") return;
    const { message } = packet;
    if (message.kind === "voteResponse" && message.granted) this.#countVote(from, message.term);
    if (message.kind !== "preVoteResponse" || !message.granted) return;
    if (this.#role === "preCandidate" && message.term === this.#term + 1)
      this.report({ kind: "preVote", peer: from, term: message.term });
  }

  #countVote(from: NodeId, term: number): void {
    if (this.#ballot.term < term) this.#ballot = { term, from: new Set([this.#self]) };
    if (this.#ballot.term !== term || this.#ballot.from.has(from)) return;
    this.#ballot.from.add(from);
    this.report({ kind: "vote", peer: from, term });
  }

  sent({ to, kind }: Message): void {
    this.#counts.messagesSent += 1;
    let kinds = this.#sent.get(to);
    if (kinds === undefined) {
      kinds = new Map();
      this.#sent.set(to, kinds);
    }
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  }

  recordResponse(response: Response): void {
    countResponse(this.#counts, response);
  }

  /** Records the start of a log write. @returns a function to call when the write is durable. */
  writing(write: LogWrite): () => void {
    const beganMs = performance.now();
    this.#tail.write(write);
    if (this.#role === "leader") this.#commits.proposed(write.append, beganMs);
    const open: PendingLogWrite = { beganMs, isReported: false };
    this.#writing.push(open);
    return () => {
      this.#writing.splice(this.#writing.indexOf(open), 1);
      const ms = performance.now() - beganMs;
      this.#recordDuration("fsync", ms);
      if (ms > SLOW_WRITE_MS) this.report({ kind: "slowWrite", ms });
    };
  }

  applied(applied: PackedApplied, ms: number): void {
    const { digests } = applied;
    this.#advance(applied);
    this.#recordDuration("apply", ms);
    if (digests.length > 0) this.#digests = [...this.#digests, ...digests].slice(-DIGESTS_SHOWN);
  }

  /** Records that a snapshot has replaced the state. */
  restored({ index }: SnapshotMeta, applied: PackedApplied): void {
    this.#advance(applied);
    this.#digests = applied.digests.slice(-DIGESTS_SHOWN);
    this.report({ kind: "snapshotRestored", index });
  }

  #advance(applied: PackedApplied): void {
    const nowMs = performance.now();
    this.#backlog.applied(applied, nowMs);
    for (const ms of this.#applies.applied(applied.index, nowMs))
      this.#durations.applyWait.observe(ms / 1_000);
  }

  #updateState(event: TelemetryEvent): void {
    if (event.kind === "linked") {
      this.#everLinked.add(event.peer);
    } else if (event.kind === "role") {
      this.#role = event.role;
      this.#term = event.term;
      if (event.role === "candidate") this.#counts.elections += 1;
      if (event.role !== "leader") this.#commits.forget();
    } else if (event.kind === "leader") {
      this.#term = event.term;
      this.#trackLeader(event.leader);
    } else if (event.kind === "configuration") {
      // Reread the role, because Raft emits no `role` event when a configuration change promotes this node from learner
      // to follower.
      this.#role = this.#parts?.reducer.status().role ?? this.#role;
    }
  }

  /**
   * Counts leader changes, and measures each period without a leader. The wait for the first leader after startup is
   * not measured.
   */
  #trackLeader(leader: NodeId | undefined): void {
    const now = performance.now();
    if (leader === undefined) {
      if (this.#hasLeader) this.#leaderLostMs = now;
      this.#hasLeader = false;
      return;
    }
    const leadership = `${leader} ${this.#term}`;
    if (leadership !== this.#leadership) this.#counts.leaderChanges += 1;
    this.#leadership = leadership;
    this.#hasLeader = true;
    if (this.#leaderLostMs === undefined) return;
    this.#durations.election.observe((now - this.#leaderLostMs) / 1_000);
    this.#leaderLostMs = undefined;
  }

  /** Reports a stalled log write once, while it is still pending. The driver calls this periodically. */
  checkForStalledWrite(): void {
    const [oldest] = this.#writing;
    const ms = this.writeAgeMs;
    if (oldest === undefined || oldest.isReported || ms <= SLOW_WRITE_MS) return;
    oldest.isReported = true;
    this.report({ kind: "writeStalled", ms });
  }

  /** Reports a stall of the state machine while it lasts. The driver calls this periodically. */
  checkForStalledState(load: StateLoad): void {
    const nowMs = performance.now();
    const stall = this.#applies.findStall(readTask(load), nowMs);
    if (stall === undefined) return;
    this.report({
      kind: "stateStalled",
      ...stall,
      backlog: this.#backlog.read(nowMs).map(({ kind }) => kind),
    });
  }

  #recordDuration(measure: Exclude<Measure, "loop">, ms: number): void {
    for (const viewer of this.#viewers) viewer.record(measure, ms);
    this.#durations[measure].observe(ms / 1_000);
  }

  #notifyChanged(): void {
    for (const observer of this.#observers) observer.changed();
  }
}
