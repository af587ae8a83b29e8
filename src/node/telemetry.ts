/**
 * What a node tells of itself while it works (`LiveSource`): the driver reports what it does, and watchers get events,
 * counts and pictures. It costs a few operations for each entry, each message and each bundle of requests; percentiles
 * are kept only while somebody watches.
 */

import { randomUUID } from "node:crypto";
import { statfs } from "node:fs/promises";
import { createHistogram, type RecordableHistogram } from "node:perf_hooks";
import { assert, Buckets } from "../base/index.ts";
import type { ItemOutcome, Outcome, Totals } from "../counter/index.ts";
import type { Entry, LogWrite, Message, NodeId, SnapshotMeta } from "../raft/index.ts";
import {
  type Check,
  type ClusterEvent,
  type DiskSpace,
  type FollowOptions,
  type MessageCount,
  type NodeMeasures,
  type NodeStatus,
  type Percentiles,
  SLOW_WRITE_MS,
  type StatusSnapshot,
  type StatusViewer,
  type TailEntry,
  type Tally,
  type TelemetryCounts,
  type TelemetryObserver,
  type TelemetrySource,
  type TelemetryUpdate,
  type Traffic,
  threadUse,
} from "../service/index.ts";
import type { Applied, NodeStore, SnapshotManifest, StateDigest } from "../store/index.ts";
import type { Packet, Transport } from "../transport/index.ts";
import { clusterEventOf, type NewClusterEvent, sizeText, snapshotEvent } from "./cluster-events.ts";
import type { NodeTrace, Response } from "./decide/events.ts";
import type { NodeReducer } from "./decide/reducer.ts";
import { LoopDelay } from "./loop-delay.ts";
import { TelemetryFeed } from "./telemetry-feed.ts";

/** Events that are remembered for later watchers. */
const EVENTS_KEPT = 200;
/** Digests of this node's state that a picture shows. */
const DIGESTS_SHOWN = 8;
/** How often the delay of the event loop is measured while somebody watches, ms. */
const LOOP_MS = 20;
/** Upper bounds in seconds: from a fast disk to one that is about to be given up. */
const DISK_BOUNDS = [
  0.000_1, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024,
  2.048, 4.096,
];
/** Upper bounds in seconds: from an election on fast disks to one that needs several terms on slow ones. */
const ELECTION_BOUNDS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2, 4, 8, 16, 32];
const NO_TRAFFIC: Traffic = { log: { appends: 0, entries: 0, bytes: 0 }, peers: new Map() };

/** The parts of a running node that a picture shows. */
export interface TelemetryParts {
  readonly reducer: Pick<NodeReducer, "status">;
  readonly store: Pick<NodeStore, "recovered" | "diskBytes" | "logWritten">;
  readonly transport: Pick<Transport, "sentToPeers">;
  /** The data directory. */
  readonly directory: string;
  /** Length of a tick, ms. */
  readonly tickMs: number;
  /** Of the state at the start. */
  readonly totals: Pick<Totals, "revision">;
  /** Of the state before the start, oldest first. */
  readonly digests: readonly StateDigest[];
}

/** What the node is and whether it is ready, at this moment. */
export interface NodeView {
  status(): NodeStatus;
  checks(): readonly Check[];
}

/** A write to the log that is not durable yet. */
interface OpenWrite {
  readonly beganMs: number;
  told: boolean;
}

export class Telemetry implements TelemetrySource {
  readonly run: string = randomUUID();
  readonly #self: NodeId;
  readonly #view: NodeView;
  /** Undefined while the node is starting. */
  #parts: TelemetryParts | undefined;
  readonly #counters = new Counters();
  readonly #durations = {
    fsync: new Buckets(DISK_BOUNDS),
    apply: new Buckets(DISK_BOUNDS),
    commit: new Buckets(DISK_BOUNDS),
    election: new Buckets(ELECTION_BOUNDS),
  };
  readonly #loopDelay = new LoopDelay();
  #seq = 0;
  #events: ClusterEvent[] = [];
  readonly #observers: Set<TelemetryObserver> = new Set();
  readonly #viewers: Set<Viewer> = new Set();
  /** Peers that this node has reached before. */
  readonly #met: Set<NodeId> = new Set();
  #tail = new LogTail();
  readonly #commits = new CommitClock();
  #digests: readonly StateDigest[] = [];
  #role = "follower";
  #term = 0;
  #isLed = false;
  /** When this node lost its leader; undefined while it knows one. */
  #lostMs: number | undefined;
  /** Votes that this node was given, its own included. */
  #ballot: { readonly term: number; readonly from: Set<NodeId> } = { term: 0, from: new Set() };
  #writing: OpenWrite[] = [];
  readonly #space = new DiskSpaceWatch();
  #loopTimer: NodeJS.Timeout | undefined;

  constructor(self: NodeId, view: NodeView) {
    this.#self = self;
    this.#view = view;
  }

  /** The node takes part from now on. */
  attach(parts: TelemetryParts): void {
    this.#parts = parts;
    const raft = parts.reducer.status();
    this.#tail = new LogTail(parts.store.recovered.entries);
    this.#role = raft.role;
    this.#term = raft.term;
    this.#digests = parts.digests.slice(-DIGESTS_SHOWN);
    this.#counters.tally.revisionAtStart = parts.totals.revision;
    this.#space.watch(parts.directory);
    const held = `${raft.last} entries of the log, ${raft.committed} of them known to be committed`;
    this.#tell({
      kind: "started",
      peer: undefined,
      text: `${this.#self} takes part, in term ${raft.term} with ${held}`,
    });
    this.#changed();
  }

  /** Ends all timers. */
  close(): void {
    this.#space.close();
    this.#loopDelay.close();
    clearInterval(this.#loopTimer);
    this.#loopTimer = undefined;
  }

  /** Undefined until the node takes part. */
  get roleAndTerm(): { readonly term: number; readonly role: string } | undefined {
    return this.#parts === undefined ? undefined : { term: this.#term, role: this.#role };
  }

  // What watchers ask.

  async measures(): Promise<NodeMeasures> {
    const diskBytes = (await this.#parts?.store.diskBytes()) ?? 0;
    const { fsync, apply, commit, election } = this.#durations;
    return {
      status: this.#view.status(),
      checks: this.#view.checks(),
      tally: { ...this.tally },
      counts: { ...this.counts },
      proposalsPending: this.#commits.pending,
      traffic: this.#traffic(),
      diskSpace: this.diskSpace,
      diskBytes,
      durations: {
        fsync: fsync.read(),
        apply: apply.read(),
        commit: commit.read(),
        election: election.read(),
        loopDelay: this.#loopDelay.read(),
      },
      thread: threadUse(),
    };
  }

  follow(options: FollowOptions, hear: (news: TelemetryUpdate) => void): () => void {
    const feed = new TelemetryFeed(this, options, hear);
    return () => feed.close();
  }

  get tally(): Tally {
    return this.#counters.tally;
  }

  get counts(): TelemetryCounts {
    return this.#counters.counts;
  }

  #traffic(): Traffic {
    if (this.#parts === undefined) return NO_TRAFFIC;
    const { store, transport } = this.#parts;
    return { log: store.logWritten(), peers: transport.sentToPeers() };
  }

  get diskSpace(): DiskSpace | undefined {
    return this.#space.space;
  }

  /** How long the oldest write to the log has been waiting for the disk, ms; 0 if none is. */
  get writeAgeMs(): number {
    const oldest = this.#writing[0];
    return oldest === undefined ? 0 : performance.now() - oldest.beganMs;
  }

  get watchers(): number {
    return this.#observers.size;
  }

  /** @returns ends the observation. */
  observe(observer: TelemetryObserver): () => void {
    this.#observers.add(observer);
    return () => this.#observers.delete(observer);
  }

  /** The remembered events after `seq`, oldest first, and the lowest number that is remembered. */
  events(afterSeq: number): { readonly events: readonly ClusterEvent[]; readonly first: number } {
    const first = this.#events[0]?.seq ?? this.#seq + 1;
    return { events: this.#events.filter(({ seq }) => seq > afterSeq), first };
  }

  /** For taking pictures again and again; `close` it. */
  viewer(): StatusViewer {
    const viewer = new Viewer(this.#counters.sent, (closed) => {
      this.#viewers.delete(closed);
      if (this.#viewers.size > 0) return;
      clearInterval(this.#loopTimer);
      this.#loopTimer = undefined;
    });
    this.#viewers.add(viewer);
    this.#loopTimer ??= this.#measureLoop();
    return viewer;
  }

  /**
   * The node as it is now. Spreads and messages are those since the last call with the same `viewer`.
   * @throws {InvariantViolation} if `viewer` is not from {@link viewer}.
   */
  picture(viewer: StatusViewer): StatusSnapshot {
    assert(viewer instanceof Viewer, "live: a picture is taken by a viewer of the same source");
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
      messages: viewer.takeMessages(this.#counters.sent),
      digests: this.#digests,
      tally: { ...this.#counters.tally },
      memoryBytes: process.memoryUsage.rss(),
    };
  }

  // What the driver reports.

  #tell(news: NewClusterEvent): void {
    this.#seq += 1;
    const event: ClusterEvent = {
      seq: this.#seq,
      atMs: Date.now(),
      node: this.#self,
      term: this.#term,
      ...news,
    };
    this.#events.push(event);
    if (this.#events.length > EVENTS_KEPT) this.#events.shift();
    for (const observer of this.#observers) observer.event(event);
  }

  /** @param isNews false for a further attempt of the same, which is no event ({@link TraceFilter}). */
  trace(trace: NodeTrace, isNews: boolean = true): void {
    if (trace.kind === "commit") {
      const tookMs = this.#commits.committed(trace.index, performance.now());
      for (const ms of tookMs) this.#measured("commit", ms);
      return;
    }
    const event = clusterEventOf(trace, {
      self: this.#self,
      role: this.#role,
      term: this.#term,
      votes: this.#ballot.term === termOf(trace) ? this.#ballot.from.size : 1,
      voters: this.#voters(),
    });
    this.#follow(trace);
    if (isNews && event !== undefined) this.#tell(event);
    if (trace.kind === "role" || trace.kind === "leader") this.#changed();
  }

  received(from: NodeId, packet: Packet): void {
    if (packet.kind !== "raft" || packet.message.kind !== "voteResponse") return;
    const { granted, term } = packet.message;
    if (!granted) return;
    if (this.#ballot.term < term) this.#ballot = { term, from: new Set([this.#self]) };
    if (this.#ballot.term === term) this.#ballot.from.add(from);
  }

  sent({ to, kind }: Message): void {
    this.#counters.send(to, kind);
  }

  linked(peer: NodeId): void {
    this.#met.add(peer);
    this.#tell({ kind: "link", peer, text: `${this.#self} reaches ${peer}` });
  }

  unlinked(peer: NodeId): void {
    const since = this.#met.has(peer) ? " any more" : "";
    this.#tell({ kind: "link", peer, text: `${this.#self} does not reach ${peer}${since}` });
  }

  /** A peer refuses a link to this node. */
  refused(peer: NodeId, detail: string): void {
    this.#tell({ kind: "alarm", peer, text: `${peer} refuses ${this.#self}: ${detail}` });
  }

  stopping(): void {
    this.#tell({ kind: "stopping", peer: undefined, text: `${this.#self} stops` });
    this.#changed();
  }

  answered(response: Response): void {
    this.#counters.answer(response);
  }

  /** A write to the log has begun. @returns to be called when it is durable. */
  writing(write: LogWrite): () => void {
    const beganMs = performance.now();
    this.#tail.write(write);
    if (this.#role === "leader") this.#commits.proposed(write.append, beganMs);
    const open: OpenWrite = { beganMs, told: false };
    this.#writing.push(open);
    return () => {
      this.#writing.splice(this.#writing.indexOf(open), 1);
      const ms = performance.now() - beganMs;
      this.#measured("fsync", ms);
      if (ms > SLOW_WRITE_MS) this.#slowWrite(ms);
    };
  }

  applied({ digests }: Applied, ms: number): void {
    this.#measured("apply", ms);
    if (digests.length > 0) this.#digests = [...this.#digests, ...digests].slice(-DIGESTS_SHOWN);
  }

  snapshotTaken({ meta, bytes }: SnapshotManifest): void {
    this.#counters.counts.snapshotsTaken += 1;
    this.#tell(
      snapshotEvent(`${this.#self} has taken a snapshot at entry ${meta.index} (${sizeText(bytes)})`),
    );
  }

  /** A snapshot replaced the state. */
  restored({ index }: SnapshotMeta, { digests }: Applied): void {
    this.#counters.counts.snapshotsInstalled += 1;
    this.#digests = digests.slice(-DIGESTS_SHOWN);
    const text = `${this.#self} has replaced its counters by the snapshot at entry ${index}`;
    this.#tell(snapshotEvent(text));
  }

  #follow(trace: NodeTrace): void {
    if (trace.kind === "role") {
      this.#role = trace.role;
      this.#term = trace.term;
      if (trace.role === "candidate") this.#counters.counts.elections += 1;
      if (trace.role !== "leader") this.#commits.forget();
    } else if (trace.kind === "leader") {
      this.#term = trace.term;
      this.#counters.leader(trace.leader, trace.term);
      this.#led(trace.leader);
    } else if (trace.kind === "configuration") {
      // A promoted learner becomes a follower without a trace of its own.
      this.#role = this.#parts?.reducer.status().role ?? this.#role;
    }
  }

  /** Measures how long this node knew no leader. The search for its first leader does not count. */
  #led(leader: NodeId | undefined): void {
    const now = performance.now();
    if (leader === undefined) {
      if (this.#isLed) this.#lostMs = now;
      this.#isLed = false;
      return;
    }
    this.#isLed = true;
    if (this.#lostMs === undefined) return;
    this.#durations.election.observe((now - this.#lostMs) / 1_000);
    this.#lostMs = undefined;
  }

  #voters(): number {
    const { voters = [], outgoing = [] } = this.#parts?.reducer.status().configuration ?? {};
    return new Set([...voters, ...outgoing]).size;
  }

  /** A transfer to a peer has ended. */
  snapshotSent(peer: NodeId, { index }: SnapshotMeta, ok: boolean): void {
    const { counts } = this.#counters;
    if (ok) counts.snapshotsSent += 1;
    else counts.snapshotsFailed += 1;
    const text = ok
      ? `${peer} has received the snapshot at entry ${index} from ${this.#self}`
      : `${peer} could not use the snapshot at entry ${index} of ${this.#self}`;
    this.#tell(snapshotEvent(text, peer));
  }

  #slowWrite(ms: number): void {
    this.#counters.counts.slowWrites += 1;
    const text = `a write to the log of ${this.#self} took ${(ms / 1_000).toFixed(1)} s`;
    this.#tell({ kind: "disk", peer: undefined, text });
  }

  /** Reports a write that hangs while it still does. The driver calls it. */
  lookAtWrites(): void {
    const [oldest] = this.#writing;
    const ms = this.writeAgeMs;
    if (oldest === undefined || oldest.told || ms <= SLOW_WRITE_MS) return;
    oldest.told = true;
    const text = `a write to the log of ${this.#self} has been waiting for the disk for ${(ms / 1_000).toFixed(1)} s`;
    this.#tell({ kind: "disk", peer: undefined, text });
  }

  #measureLoop(): NodeJS.Timeout {
    let dueMs = performance.now() + LOOP_MS;
    const timer = setInterval(() => {
      const now = performance.now();
      for (const viewer of this.#viewers) viewer.record("loop", Math.max(0, now - dueMs));
      dueMs = now + LOOP_MS;
    }, LOOP_MS);
    return timer.unref();
  }

  #measured(measure: Exclude<Measure, "loop">, ms: number): void {
    for (const viewer of this.#viewers) viewer.record(measure, ms);
    this.#durations[measure].observe(ms / 1_000);
  }

  #changed(): void {
    for (const observer of this.#observers) observer.changed();
  }
}

function termOf(trace: NodeTrace): number | undefined {
  return trace.kind === "role" ? trace.term : undefined;
}

/* A viewer: durations and messages since its last picture. */

/** Messages sent so far, by peer and kind. */
type Sent = ReadonlyMap<NodeId, ReadonlyMap<string, number>>;

/** Kinds of durations of which a picture has percentiles. */
type Measure = "commit" | "fsync" | "apply" | "loop";

/** Microseconds: whole numbers, as these histograms count. */
const UNITS_PER_MS = 1_000;
/** Longer durations count as this long: a minute. */
const LONGEST = 60_000 * UNITS_PER_MS;

export class Viewer implements StatusViewer {
  readonly #histograms: Readonly<Record<Measure, RecordableHistogram>> = {
    commit: durations(),
    fsync: durations(),
    apply: durations(),
    loop: durations(),
  };
  readonly #onClose: (viewer: Viewer) => void;
  #told: Map<NodeId, Map<string, number>>;

  /** @param sent messages sent before, which do not count. */
  constructor(sent: Sent, onClose: (viewer: Viewer) => void) {
    this.#told = copyOf(sent);
    this.#onClose = onClose;
  }

  record(measure: Measure, ms: number): void {
    const units = Math.round(ms * UNITS_PER_MS);
    this.#histograms[measure].record(Math.min(Math.max(units, 1), LONGEST));
  }

  /** Percentiles since the last call; undefined if nothing was recorded. */
  take(measure: Measure): Percentiles | undefined {
    const histogram = this.#histograms[measure];
    if (histogram.count === 0) return undefined;
    const spread = {
      count: histogram.count,
      p50: histogram.percentile(50) / UNITS_PER_MS,
      p99: histogram.percentile(99) / UNITS_PER_MS,
      max: histogram.max / UNITS_PER_MS,
    };
    histogram.reset();
    return spread;
  }

  /** Messages since the last call. */
  takeMessages(sent: Sent): readonly MessageCount[] {
    const news: MessageCount[] = [];
    for (const [to, kinds] of sent) {
      for (const [kind, total] of kinds) {
        const count = total - (this.#told.get(to)?.get(kind) ?? 0);
        if (count > 0) news.push({ to, kind, count });
      }
    }
    if (news.length > 0) this.#told = copyOf(sent);
    return news;
  }

  close(): void {
    this.#onClose(this);
  }
}

function durations(): RecordableHistogram {
  return createHistogram({ lowest: 1, highest: LONGEST, figures: 2 });
}

function copyOf(sent: Sent): Map<NodeId, Map<string, number>> {
  return new Map([...sent].map(([to, kinds]) => [to, new Map(kinds)]));
}

/* Counters since the process started. */

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

class Counters {
  readonly tally: Mutable<Tally> = {
    acknowledgedWrites: 0,
    acknowledgedChanges: 0,
    replays: 0,
    reads: 0,
    refused: 0,
    unknown: 0,
    revisionAtStart: 0,
  };
  readonly counts: Mutable<TelemetryCounts> = {
    leaderChanges: 0,
    elections: 0,
    snapshotsTaken: 0,
    snapshotsInstalled: 0,
    snapshotsSent: 0,
    snapshotsFailed: 0,
    slowWrites: 0,
    writesFailed: 0,
    readsRefused: 0,
    messagesSent: 0,
    changesAcknowledged: 0,
  };
  readonly #sent: Map<NodeId, Map<string, number>> = new Map();
  /** The latest leader and its term. */
  #leadership = "";

  /** Messages sent, by peer and kind. */
  get sent(): ReadonlyMap<NodeId, ReadonlyMap<string, number>> {
    return this.#sent;
  }

  send(to: NodeId, kind: string): void {
    this.counts.messagesSent += 1;
    let kinds = this.#sent.get(to);
    if (kinds === undefined) {
      kinds = new Map();
      this.#sent.set(to, kinds);
    }
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  }

  leader(leader: NodeId | undefined, term: number): void {
    if (leader === undefined) return;
    const leadership = `${leader} ${term}`;
    if (leadership !== this.#leadership) this.counts.leaderChanges += 1;
    this.#leadership = leadership;
  }

  answer(response: Response): void {
    switch (response.kind) {
      case "write":
        return this.#write(response);
      case "read":
        if (response.result.kind === "answer") this.tally.reads += response.reads;
        else this.counts.readsRefused += response.reads;
    }
  }

  #write({ commands, result }: Extract<Response, { readonly kind: "write" }>): void {
    if (result.kind === "redirect") return;
    if (result.kind === "failed") {
      this.counts.writesFailed += commands;
      this.tally[result.code === "OUTCOME_UNKNOWN" ? "unknown" : "refused"] += commands;
      return;
    }
    const done = result.outcomes.reduce((sum, outcome) => sum + this.#item(outcome), 0);
    this.tally.acknowledgedWrites += done;
    this.tally.refused += commands - done;
  }

  /** @returns how many commands of the item were done. */
  #item(item: ItemOutcome): number {
    if (item.kind === "command") return this.#command(item.outcome);
    if (item.kind === "series") this.#changed(item.changes, revisionsIn(item.revisions));
    else this.#changed(item.applied, item.applied);
    return item.kind === "run" ? item.applied : 1;
  }

  #command(outcome: Outcome): number {
    if (outcome.replayed) this.tally.replays += 1;
    if (outcome.kind === "refused") return 0;
    if (!outcome.replayed) this.#done(outcome);
    return 1;
  }

  #done(outcome: Outcome): void {
    if (outcome.kind === "refused") return;
    const revisions = outcome.results.flatMap(({ changed, revision }) => (changed ? revision : []));
    this.#changed(revisions.length, revisionsIn(revisions));
    for (const part of outcome.parts ?? []) this.#done(part);
  }

  #changed(changes: number, revisions: number): void {
    this.counts.changesAcknowledged += changes;
    this.tally.acknowledgedChanges += revisions;
  }
}

/**
 * How many revisions one command made.
 * @param ofChanges a new one is higher than those before it; a counter that changes again keeps its own.
 */
function revisionsIn(ofChanges: readonly number[] | Float64Array): number {
  let [count, highest] = [0, 0];
  for (const revision of ofChanges) {
    if (revision <= highest) continue;
    highest = revision;
    count += 1;
  }
  return count;
}

/* The log: its last entries, and how long this leader's entries take to be committed. */

/** Entries of the log that a picture shows. */
const ENTRIES_SHOWN = 40;

export class LogTail {
  #entries: TailEntry[] = [];

  constructor(entries: readonly Entry[] = []) {
    this.#append(entries);
  }

  write({ truncateFrom, install, append }: LogWrite): void {
    if (truncateFrom !== undefined) this.#entries = this.#entries.filter(({ index }) => index < truncateFrom);
    if (install !== undefined) this.#entries = [];
    this.#append(append);
  }

  /** At most the last 40 entries, oldest first. */
  get entries(): readonly TailEntry[] {
    return this.#entries.slice(-ENTRIES_SHOWN);
  }

  #append(entries: readonly Entry[]): void {
    for (const { index, term, kind } of entries.slice(-ENTRIES_SHOWN))
      this.#entries.push({ index, term, kind });
    if (this.#entries.length > 4 * ENTRIES_SHOWN) this.#entries = this.#entries.slice(-ENTRIES_SHOWN);
  }
}

/** When this leader proposed each entry that is not committed yet. */
export class CommitClock {
  #open: { readonly index: number; readonly atMs: number }[] = [];

  get pending(): number {
    return this.#open.length;
  }

  /** This leader has appended these entries. */
  proposed(entries: readonly Entry[], nowMs: number): void {
    for (const { index, kind } of entries) if (kind === "command") this.#open.push({ index, atMs: nowMs });
  }

  /** @returns for each entry up to `index`, how long it took to be committed, ms. */
  committed(index: number, nowMs: number): readonly number[] {
    const open = this.#open.findIndex((entry) => entry.index > index);
    const done = open === -1 ? this.#open.splice(0) : this.#open.splice(0, open);
    return done.map(({ atMs }) => nowMs - atMs);
  }

  /** This node lost its leadership: another leader decides about its entries. */
  forget(): void {
    this.#open = [];
  }
}

/* The free space on the disk of the data directory. */

/** How often it is measured, ms. */
const SPACE_MS = 5_000;

class DiskSpaceWatch {
  #space: DiskSpace | undefined;
  #isAsking = false;
  #timer: NodeJS.Timeout | undefined;

  /** Undefined until it has been measured, or if that fails. */
  get space(): DiskSpace | undefined {
    return this.#space;
  }

  /** Measures at once and every few seconds. Does not keep the process alive. */
  watch(directory: string): void {
    const look = (): void => void this.#look(directory);
    look();
    this.#timer = setInterval(look, SPACE_MS).unref();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #look(directory: string): Promise<void> {
    // A disk that hangs may never answer: further calls would only pile up.
    if (this.#isAsking) return;
    this.#isAsking = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      this.#space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      // Only information: a disk that fails shows at the next write.
      this.#space = undefined;
    } finally {
      this.#isAsking = false;
    }
  }
}
