/**
 * Joins the reducer to the world: the clock, the disk and the network. Every event goes through `feed`, every effect
 * through `#carryOut`. What happens within one turn of the event loop is drained together, so that it shares an entry,
 * a write to the disk and a round of heartbeats.
 */

import { FIRST_VERSION } from "../base/index.ts";
import type { Totals } from "../counter/index.ts";
import {
  type EntriesToLoad,
  index,
  type LogRetention,
  type Member,
  type NodeId,
  type SnapshotMeta,
} from "../raft/index.ts";
import type { BackupResult } from "../service/index.ts";
import {
  type Applied,
  blameEntry,
  type NodeStore,
  NoRoom,
  type SnapshotManifest,
  type StateDigest,
  withEntries,
} from "../store/index.ts";
import type { Packet, SnapshotOffer, Transport } from "../transport/index.ts";
import { CatchUp, type CatchUpProgress, learnersBehind } from "./catch-up.ts";
import type { Effects, NodeEvent, NodeTrace, Response } from "./decide/events.ts";
import type { NodeReducer } from "./decide/reducer.ts";
import { diverged, NOTHING_YET, noRoom, STOPPED } from "./decide/refusals.ts";
import { asError, RemovedFromCluster, removedMessage } from "./errors.ts";
import { LagTrend } from "./lag-trend.ts";
import { Peers } from "./peers.ts";
import { SnapshotKeeper, SnapshotTransfers } from "./snapshots.ts";
import type { Telemetry } from "./telemetry.ts";

export interface DriverOptions {
  readonly clusterId: string;
  /** This node as it should stand in the configuration. */
  readonly own: Member;
  /** Whether it wants a vote while it is a learner. */
  readonly wantsVote: boolean;
  /** Other addresses to try for members, host:port. */
  readonly hints: ReadonlyMap<NodeId, string>;
  readonly reducer: NodeReducer;
  readonly store: NodeStore;
  readonly transport: Transport;
  readonly totals: Totals;
  /** Digests of this node's state from before the start, oldest first. */
  readonly digests: readonly StateDigest[];
  /** Length of a tick, ms. */
  readonly tickMs: number;
  /** The cluster has a later version than the first; resolves when the data directory says so. */
  readonly onLaterVersion: (version: number) => Promise<void>;
  /** Hears what the driver does. */
  readonly telemetry: Telemetry;
  readonly onTrace: (trace: NodeTrace) => void;
  /** Called after each batch of events and before its responses, so that callers see the cluster view that goes with a response. */
  readonly onBatch: () => void;
  readonly onResponse: (response: Response) => void;
  /** The node has ended: the disk failed, an invariant broke, or the node was removed. Called at most once. */
  readonly onFatal: (error: Error) => void;
}

/** How often a node tells the leader what the configuration should say of it, ms. */
const ANNOUNCE_MS = 1_000;
/** How often a node tells the others what its clock shows, ms. */
const CLOCK_MS = 1_000;
/** How often an unreachable peer is tried at another address, ms. */
const SEEK_MS = 2_000;
/** How often the progress of learners and this node's own lag are measured, ms. */
const SAMPLE_MS = 250;
/** How often it is looked for a write to the log that hangs, ms. */
const STALL_CHECK_MS = 100;
/** How long a removed node still answers the requests that wait, ms. */
const LEAVE_MS_MAX = 2_000;
/** A node is at rest when only heartbeats have come for so long, ms. What work leaves to later ticks is done by then. */
const IDLE_AFTER_MS = 100;
/** After a rest this much later than planned, a node does not take itself for paused, ticks. */
const LATE_TICKS = 2;
/** A timer counts whole ms from a clock that is rounded down. */
const EARLY_MS = 1;

export class NodeDriver {
  readonly #options: DriverOptions;
  readonly #reducer: NodeReducer;
  readonly #store: NodeStore;
  readonly #transport: Transport;
  readonly #telemetry: Telemetry;
  readonly #transfers: SnapshotTransfers;
  readonly #keeper: SnapshotKeeper;
  readonly #peers: Peers;
  readonly #catchUp = new CatchUp();
  readonly #lagTrend = new LagTrend();
  readonly #periodic: readonly ((nowMs: number) => void)[];
  /** The version that is spoken with each peer whose link is up. */
  readonly #reachable: Map<NodeId, number> = new Map();
  /** Peers that have told their clock since their link is up. */
  readonly #clockReplied: Set<NodeId> = new Set();
  /** What the store was last told to retain. */
  #retention: LogRetention | undefined;
  #totals: Totals;
  /** The latest digest of this node's own state. */
  #latestDigest: StateDigest | undefined;
  #timer: NodeJS.Timeout | undefined;
  #tickedMs = performance.now();
  /** When something other than a heartbeat happened last. */
  #workedMs = performance.now();
  /** Whether several ticks are counted at once. */
  #isIdle = false;
  /** When the next ticks are to be counted. */
  #untilMs = 0;
  #firesMs = 0;
  #drainScheduled = false;
  #closed = false;
  /** When this node learnt that it was removed. */
  #removedMs: number | undefined;
  /** Set while the node drains; resolves {@link drain}. */
  #endDrain: (() => void) | undefined;

  constructor(options: DriverOptions) {
    this.#options = options;
    const { own, store, transport, reducer, clusterId, wantsVote, hints } = options;
    this.#reducer = reducer;
    this.#store = store;
    this.#transport = transport;
    this.#telemetry = options.telemetry;
    this.#totals = options.totals;
    const taken = (manifest: SnapshotManifest): void => {
      this.#telemetry.report({ kind: "snapshotTaken", index: manifest.meta.index, bytes: manifest.bytes });
      this.feed({ kind: "snapshotTaken", snapshot: manifest.meta, bytes: manifest.bytes });
    };
    this.#keeper = new SnapshotKeeper({
      store,
      onTaken: taken,
      onAlarm: (text) => this.#options.onTrace({ kind: "alarm", text }),
      mayTake: () => !this.#closed && reducer.mayTakeSnapshot,
    });
    this.#peers = new Peers({
      transport,
      own,
      wantsVote,
      hints,
      onLaterVersion: (version) => this.#await(options.onLaterVersion(version), () => undefined),
      onOwnAnnouncement: (member) => this.feed({ kind: "announce", from: own.id, member, wantsVote: false }),
    });
    this.#transfers = new SnapshotTransfers({
      clusterId,
      store,
      transport,
      onReceived: (snapshot) => this.feed({ kind: "snapshotReceived", snapshot }),
      onSent: (to, ok) => this.feed({ kind: "snapshotSent", to, ok }),
      onProgress: (to) => this.feed({ kind: "snapshotProgress", to }),
      onSuspect: (snapshot, peer) => this.#retake(snapshot, peer),
      onFatal: (error) => this.fail(error),
    });
    const sendingTo = (id: NodeId): ReturnType<SnapshotTransfers["sendingTo"]> =>
      this.#transfers.sendingTo(id);
    this.#periodic = [
      every(STALL_CHECK_MS, () => this.#telemetry.checkForStalledWrite()),
      every(ANNOUNCE_MS, () => this.#peers.announce(reducer.status().leader)),
      every(CLOCK_MS, () => this.#broadcastClock()),
      every(SEEK_MS, () => this.#peers.alternateAddresses(this.#reachable)),
      every(SAMPLE_MS, (nowMs) => this.#catchUp.sample(learnersBehind(reducer.status(), sendingTo), nowMs)),
      every(SAMPLE_MS, (nowMs) => this.#sampleLag(nowMs)),
    ];
  }

  /** Starts the clock. */
  start(): void {
    // A state that was found wrong before the start must not be served until the next comparison.
    const { digests } = this.#options;
    for (const digest of digests) this.feed({ kind: "digest", from: this.#reducer.self, digest });
    this.#latestDigest = digests.at(-1);
    this.#peers.follow(this.#reducer);
    this.#broadcastClock();
    this.#tickedMs = performance.now();
    this.#wait(this.#tickedMs);
    this.#schedule();
  }

  /** Waits for the next tick, or at rest for the next one that matters: each time costs an idle node most of its CPU. */
  #wait(nowMs: number): void {
    const { tickMs } = this.#options;
    this.#isIdle = nowMs - this.#workedMs >= IDLE_AFTER_MS;
    const most = this.#isIdle ? Math.min(this.#reducer.nextTick, this.#reducer.catchUpTicks - LATE_TICKS) : 1;
    this.#untilMs = this.#tickedMs + Math.max(1, most) * tickMs;
    // One that fires earlier waits on. Clearing it would not: Node wakes for cleared timers too.
    if (this.#timer !== undefined && this.#firesMs <= this.#untilMs) return;
    clearTimeout(this.#timer);
    this.#firesMs = this.#untilMs;
    this.#timer = setTimeout(() => this.#awake(), Math.max(0, Math.ceil(this.#untilMs - nowMs)) + EARLY_MS);
  }

  /**
   * Node runs timers before it reads from sockets, and immediates after (nodejs.org, "The Node.js Event Loop"). A late loop
   * therefore reads the waiting heartbeats before it counts how long the leader was silent.
   */
  #awake(): void {
    this.#timer = undefined;
    const nowMs = performance.now();
    if (nowMs < this.#untilMs) this.#wait(nowMs);
    else setImmediate(() => this.#tick());
  }

  /** Takes in one event. Its effects are carried out at the end of this turn of the event loop. */
  feed(event: NodeEvent): void {
    try {
      this.#step(event);
    } catch (error) {
      this.fail(asError(error));
    }
  }

  #step(event: NodeEvent): void {
    if (this.#closed) return;
    const nowMs = performance.now();
    this.#reducer.step(event, nowMs);
    if (!isRoutine(event)) {
      this.#workedMs = nowMs;
      if (this.#isIdle) this.#wait(nowMs);
    }
    this.#schedule();
  }

  #schedule(): void {
    if (this.#drainScheduled) return;
    this.#drainScheduled = true;
    setImmediate(() => {
      this.#drainScheduled = false;
      this.#drainNow();
    });
  }

  #drainNow(): void {
    if (this.#closed) return;
    try {
      const effects = this.#reducer.drain(performance.now());
      this.#options.onBatch();
      this.#runEffects(effects);
      this.#peers.follow(this.#reducer);
    } catch (error) {
      const entry = this.#reducer.failedPrediction;
      return this.fail(entry === undefined ? asError(error) : blameEntry(error, entry));
    }
    if (this.#endDrain !== undefined && this.#reducer.isDrained) this.#endDrain();
  }

  #runEffects(effects: Effects): void {
    const { write, restore, apply } = effects;
    this.#retain();
    if (write !== undefined) {
      const { seq, install } = write;
      if (install !== undefined) this.#keeper.holdUntilRestored(install);
      const durable = this.#telemetry.writing(write);
      this.#await(this.#store.write(write), () => {
        durable();
        this.feed({ kind: "persisted", seq });
      });
    }
    for (const message of effects.send) {
      this.#telemetry.sent(message);
      this.#transport.send(message.to, { kind: "raft", message });
    }
    // Before what the worker gets: callers are waiting.
    this.#respond(effects.responses);
    if (restore !== undefined) this.#restore(restore);
    if (apply !== undefined) this.#apply(apply);
    for (const { ticket, queries } of effects.queries) {
      this.#await(this.#store.query(queries), (answers) => this.feed({ kind: "queried", ticket, answers }));
    }
    for (const digest of effects.digests) this.#broadcastDigest(digest);
    if (effects.takeSnapshot) this.#await(this.#keeper.takeWithRoom(), () => undefined);
    for (const { to, snapshot } of effects.sendSnapshot) this.#transfers.send(to, snapshot);
    for (const load of effects.loadEntries) this.#load(load);
    for (const trace of effects.trace) {
      if (trace.kind === "role" && trace.role !== "leader") this.#transfers.endSending();
      this.#options.onTrace(trace);
    }
  }

  /** Tells the store which compacted entries to keep. They never take more space than is still free on the disk. */
  #retain(): void {
    const wanted = this.#reducer.retention;
    const freeBytes = this.#telemetry.diskSpace?.freeBytes ?? Number.POSITIVE_INFINITY;
    const retention = wanted && { from: wanted.from, bytesMax: Math.min(wanted.bytesMax, freeBytes) };
    if (retention?.from === this.#retention?.from && retention?.bytesMax === this.#retention?.bytesMax)
      return;
    this.#retention = retention;
    this.#store.retainLog(retention);
  }

  #load({ to, from, through }: EntriesToLoad): void {
    this.#await(this.#store.loadEntries(from, through), (entries) => {
      if (entries.length === 0 && this.#retention !== undefined) {
        const text =
          `${to} needs a snapshot, because the log from entry ${from} on is no longer on this leader's disk. ` +
          `If this repeats, raise --catch-up-log-mb, free disk space here, or give ${to} a faster link.`;
        this.#options.onTrace({ kind: "alarm", text });
      }
      this.feed({ kind: "entriesLoaded", to, from, entries });
    });
  }

  #apply({ entries, wantOutcomes }: NonNullable<Effects["apply"]>): void {
    const beganMs = performance.now();
    this.#await(this.#store.apply(entries, wantOutcomes), (applied) => {
      withEntries(entries, () => {
        this.#telemetry.applied(applied, performance.now() - beganMs);
        this.#applied(applied);
      });
    });
  }

  #restore(meta: SnapshotMeta): void {
    this.#await(this.#store.restore(meta), (applied) => {
      this.#keeper.restored(meta);
      this.#lagTrend.restored();
      this.#telemetry.restored(meta, applied);
      this.#applied(applied);
    });
  }

  #applied(applied: Applied): void {
    this.#totals = applied.totals;
    this.#step({ kind: "applied", applied });
  }

  /** Tells this node's clock to the core, and to all peers that understand it. */
  #broadcastClock(): void {
    const clockMs = Date.now();
    this.feed({ kind: "clock", from: this.#reducer.self, clockMs });
    for (const [peer, version] of this.#reachable)
      if (version > FIRST_VERSION) this.#transport.send(peer, { kind: "clock", clockMs });
  }

  /**
   * Answers the first clock that a peer tells over a link with this node's own: the one of the beginning is lost if the peer was
   * still starting, and writes wait for a majority of the clocks.
   */
  #replyWithClock(peer: NodeId): void {
    if (this.#clockReplied.has(peer)) return;
    this.#clockReplied.add(peer);
    this.#transport.send(peer, { kind: "clock", clockMs: Date.now() });
  }

  #broadcastDigest(digest: StateDigest): void {
    // An older one is an answer to a peer that lags.
    if (digest.index >= (this.#latestDigest?.index ?? 0)) this.#latestDigest = digest;
    const packet: Packet = { kind: "digest", ...digest };
    for (const { id } of this.#reducer.configuration.members) {
      if (id !== this.#reducer.self) this.#transport.send(id, packet);
    }
  }

  /** If a promise of the store rejects, the node ends (P12). That a disk has no room for a snapshot is dealt with before. */
  #await<T>(promise: Promise<T>, then: (value: T) => void): void {
    promise.then(then).catch((error: unknown) => this.fail(asError(error)));
  }

  #respond(responses: readonly Response[]): void {
    for (const response of responses) {
      try {
        this.#options.onResponse(response);
      } catch (error) {
        const isApplied = response.kind === "write" && response.result.kind === "applied";
        const entry = isApplied ? this.#reducer.entry(response.result.index) : undefined;
        throw entry === undefined ? error : blameEntry(error, entry);
      }
    }
  }

  /**
   * Counts time in whole ticks. Late ticks are made up for, as on a busy machine, but not those of a pause: after it,
   * nobody may conclude that a peer was silent for long.
   */
  #tick(): void {
    if (this.#closed) return;
    const now = performance.now();
    const most = this.#reducer.catchUpTicks;
    const due = Math.floor((now - this.#tickedMs) / this.#options.tickMs);
    if (due >= 1) {
      this.#tickedMs = due > most ? now : this.#tickedMs + due * this.#options.tickMs;
      for (let tick = 0; tick < Math.min(due, most); tick++) this.feed({ kind: "tick" });
      for (const run of this.#periodic) run(now);
      if (this.#peers.isRemoved) this.#leave(now);
    }
    if (!this.#closed) this.#wait(now);
  }

  /** At rest, the time before an event counts before it, unless the loop is late: then more may wait to be read. */
  #tickIfIdle(): void {
    if (this.#isIdle && performance.now() < this.#untilMs) this.#tick();
  }

  /** A removed node ends once it has answered the requests that wait. */
  #leave(nowMs: number): void {
    this.#removedMs ??= nowMs;
    const waits = !this.#reducer.isIdle || this.#reducer.status().role === "leader";
    if (waits && nowMs - this.#removedMs < LEAVE_MS_MAX) return;
    this.fail(new RemovedFromCluster(removedMessage(this.#options.own.id)));
  }

  /** A packet from an authenticated peer. */
  receive(from: NodeId, packet: Packet): void {
    this.#telemetry.received(from, packet);
    this.#tickIfIdle();
    switch (packet.kind) {
      case "raft":
        return this.feed({ kind: "receive", message: packet.message });
      case "digest": {
        const digest = { index: index(packet.index), digest: packet.digest };
        return this.feed({ kind: "digest", from, digest });
      }
      case "clock":
        this.feed({ kind: "clock", from, clockMs: packet.clockMs });
        return this.#replyWithClock(from);
      case "snapshotOffer":
        return this.#offered(from, packet.offer);
      case "snapshotProgress":
        return this.#transfers.progress(from);
      case "snapshotResult":
        if (this.#transfers.result(from, packet.meta, packet.ok)) {
          const kind = packet.ok ? "snapshotSent" : "snapshotFailed";
          this.#telemetry.report({ kind, peer: from, index: packet.meta.index });
        }
        return;
      case "announce": {
        const { member, wantsVote } = packet;
        return this.feed({ kind: "announce", from, member, wantsVote });
      }
    }
  }

  /** Accepts only new snapshots of the leader that this node follows: a late offer must not end a wanted transfer. */
  #offered(from: NodeId, offer: SnapshotOffer): void {
    const { leader, committed } = this.#reducer.status();
    if (leader === from && offer.meta.index > committed) return this.#transfers.offered(from, offer);
    this.#transfers.refuse(from, offer);
  }

  /** A peer failed repeatedly to use this snapshot. Its file may be damaged, so another is taken. */
  #retake(suspect: SnapshotMeta, peer: NodeId): void {
    this.#await(this.#keeper.retake(suspect, peer), () => undefined);
  }

  /** @param version of the protocol on the link. */
  linked(peer: NodeId, version: number): void {
    this.#tickIfIdle();
    this.#reachable.set(peer, version);
    this.feed({ kind: "linked", peer, version });
    if (version > FIRST_VERSION) this.#transport.send(peer, { kind: "clock", clockMs: Date.now() });
    const digest = this.#latestDigest;
    // The peer may have been down when this digest was sent to all.
    if (digest !== undefined) this.#transport.send(peer, { kind: "digest", ...digest });
    this.#transfers.reachable(peer);
  }

  unlinked(peer: NodeId): void {
    this.#tickIfIdle();
    this.#reachable.delete(peer);
    this.#clockReplied.delete(peer);
    this.#transfers.unreachable(peer);
    this.feed({ kind: "unreachable", peer });
  }

  get reachable(): ReadonlyMap<NodeId, number> {
    return this.#reachable;
  }

  /** Of the state as of the last apply. */
  get totals(): Totals {
    return this.#totals;
  }

  #sampleLag(nowMs: number): void {
    const { term, first, applied } = this.#reducer.status();
    const isLoading = this.#transfers.isFetching || applied < first - 1;
    this.#lagTrend.sample({ ...this.#reducer.lag(nowMs), term, isLoading }, nowMs);
  }

  /** Why this node cannot catch up with its leader, as a clause; undefined if nothing suggests that. */
  get catchUpProblem(): string | undefined {
    return this.#lagTrend.problem;
  }

  /** The progress of a learner that has not caught up; known on the leader only. */
  catchUp(learner: NodeId): CatchUpProgress | undefined {
    return this.#catchUp.progress(learner);
  }

  /**
   * A snapshot of the state with everything that was acknowledged, held until it is released.
   * @throws {StorageFailure} (rejects)
   */
  async backup(): Promise<BackupResult> {
    if (this.#closed) return STOPPED;
    if (this.#reducer.diverged) return diverged(this.#reducer.alarm);
    if (!this.#reducer.mayTakeSnapshot) return NOTHING_YET;
    this.feed({ kind: "stateLookedAt" });
    this.#drainNow();
    if (this.#closed) return STOPPED;
    try {
      return await this.#keeper.backup();
    } catch (error) {
      if (error instanceof NoRoom) return noRoom(error);
      this.fail(asError(error));
      throw error;
    }
  }

  /**
   * Hands leadership over, takes no more writes, and waits until no request is left, at most `graceMs`. Requests that
   * are left then end as refused or unknown.
   */
  async drain(graceMs: number): Promise<void> {
    this.feed({ kind: "stop" });
    if (this.#closed) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, graceMs);
      this.#endDrain = () => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#respond(this.#reducer.abandon());
  }

  /** Stops all work and ends every request that still waits. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#transfers.close();
    this.#respond(this.#reducer.abandon());
  }

  /** Closed: no request is answered any more. */
  get isClosed(): boolean {
    return this.#closed;
  }

  /** Ends the node at once, because the disk or an invariant broke. Pending writes end as unknown. */
  fail(error: Error): void {
    if (this.#closed) return;
    this.close();
    this.#options.onFatal(error);
    this.#endDrain?.();
  }
}

/** Whether it happens all the time, also where nobody asks for anything. */
function isRoutine(event: NodeEvent): boolean {
  if (event.kind === "receive")
    return event.message.kind === "heartbeat" || event.message.kind === "heartbeatResponse";
  return event.kind === "tick" || event.kind === "clock" || event.kind === "announce";
}

/** Calls `run` every `everyMs`, when told the time. Missed calls are not made up for. */
function every(everyMs: number, run: (nowMs: number) => void): (nowMs: number) => void {
  let ranMs = performance.now();
  return (nowMs) => {
    if (nowMs - ranMs < everyMs) return;
    ranMs = nowMs;
    run(nowMs);
  };
}
