/**
 * One simulated process: the real reducer on a simulated disk, network and clock. It replaces the driver of `src/node`.
 * It can be killed (even between two effects), paused, stopped and restarted at any moment.
 */

import { defined, type PartReport, type Prng } from "../../../src/base/index.ts";
import {
  type Effects,
  type Forward,
  type NodeEvent,
  NodeReducer,
  type NodeSettings,
  type Response,
} from "../../../src/node/index.ts";
import type { ScriptSubmitter } from "../../../src/node/scripts/submit.ts";
import {
  type AccessVersion,
  type BundleResult,
  resultOf,
  unpackResult,
} from "../../../src/node/service/index.ts";
import type { EntriesToLoad, Message, NodeId, RaftSettings, SnapshotMeta } from "../../../src/raft/index.ts";
import {
  type Bundle,
  Combiner,
  type Command,
  commandVersion,
  encodeBundle,
  type Item,
  isRefusedWithOthers,
  type Limits,
  type Ticket,
} from "../../../src/state-machine/index.ts";
import { CorruptionError } from "../../../src/store/errors.ts";
import type { StateDigest } from "../../../src/store/index.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Fault } from "./faults.ts";
import type { Answer, Attempt, Forwarding, Hooks } from "./hooks.ts";
import { LogBytes } from "./log-bytes.ts";
import { simulatedPeriodAt, withOtherData } from "./periods.ts";
import { SimClock } from "./sim-clock.ts";
import { type Crash, type Recovered, SimDisk } from "./sim-disk.ts";
import { SimMachine, type SimMachineOptions } from "./sim-machine.ts";
import type { StateSettings } from "./sim-state.ts";
import { SimWriter, type Trouble } from "./sim-writer.ts";
import { CLUSTER_ID, type StateFile } from "./state-file.ts";
import { actBy, START_MS } from "./wall-clock.ts";

const TICK: NodeEvent = { kind: "tick" };

/** How often a node tells its clock, ms. */
const CLOCK_MS = 1_000;

interface SimNodeOptions {
  readonly id: NodeId;
  /** The random identity of its data directory. */
  readonly incarnation: string;
  readonly initial: SnapshotMeta;
  readonly raft: RaftSettings;
  readonly node: NodeSettings;
  readonly limits: Limits;
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly observer: Hooks<SimNode>;
  /** The length of a tick, ms of its own clock. */
  readonly tickMs: number;
  /** The minimum duration of a flush, ms. */
  readonly syncMs: number;
  /** The maximum extra duration of a flush, and of an apply, ms. */
  readonly diskMs: number;
  /** Returns the time that an apply takes for each row that it touches, ms. */
  readonly rowMs: () => number;
  readonly batchMs?: SimMachineOptions["batchMs"];
  /** The size of a log segment, bytes. */
  readonly segmentBytes: number;
  /** Whether the state is in SQLite. */
  readonly sqlite: boolean;
  /** Whether snapshots count as large, so that the log grows to a quarter of their size. */
  readonly hasLargeSnapshots?: boolean;
  readonly state: StateSettings;
  /** The speed of its clock; 1 is exact. */
  readonly clockRate: number;
  /** Whether the reducer is notified after a pause, as the driver does after a long one. */
  readonly reportsPauses?: boolean;
  readonly perils: Perils;
  /** Another version of the core to run. */
  readonly core?: typeof NodeReducer | undefined;
  /** Set if clients send scripts. */
  readonly scripts?:
    | { createSubmitter(process: ScriptProcess): ScriptSubmitter; needsOwnBundle(command: Command): boolean }
    | undefined;
  readonly send: (from: SimNode, message: Message) => void;
  readonly forward: (from: SimNode, forward: Forward) => void;
  /** Tells all others what its wall clock shows, ms since 1970. */
  readonly sendClock: (from: SimNode, clockMs: number) => void;
  /** Without this, no node is ever sick. */
  readonly sendHealth?: ((parts: readonly PartReport[]) => void) | undefined;
  readonly sendSlowDown: (from: SimNode, to: NodeId) => void;
  readonly sendDigest: (from: SimNode, digest: StateDigest) => void;
  readonly sendSnapshot: (from: SimNode, to: NodeId, snapshot: StateFile) => void;
}

/** The parts of a running process that scripts use. */
export interface ScriptProcess {
  readonly reducer: NodeReducer;
  readonly nowMs: () => number;
  readonly later: (delayMs: number, happen: () => void) => void;
  readonly step: (event: NodeEvent) => void;
  readonly submit: (createEvent: (id: number) => NodeEvent, callback: (result: never) => void) => void;
}

type Ask = (id: number) => Attempt["event"];

/** The writes of clients that arrive within this time share a bundle, ms. */
const BUNDLE_MS = 1;
/** … up to this many. */
export const BUNDLE_COMMANDS_MAX = 8;
/** Chance that entries that only the disk has cannot be read. */
const CHANCE_OF_UNREADABLE = 0.03;

const BUNDLE_OPTIONS: Readonly<Record<Forwarding, Pick<Bundle, "forward" | "failFast" | "canFailOver">>> = {
  wait: { forward: true },
  failFast: { forward: true, failFast: true },
  failOver: { forward: true, canFailOver: true },
};

interface BundledWrite {
  /** Of the request. */
  readonly id: number;
  readonly ticket: Ticket;
}

export class SimNode {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly disk: SimDisk;
  readonly #options: SimNodeOptions;
  readonly clock: SimClock;
  readonly #machine: SimMachine;
  readonly #writer: SimWriter;
  reducer: NodeReducer | undefined;
  /** Counts the starts of the process. Events of an earlier start are ignored. */
  boot = 0;
  /** All ticks of its processes. */
  ticks = 0;
  #isTurnScheduled = false;
  /** Takes the reducer's effects and carries them out, if the current process is still running. */
  #turnDue: () => void = () => undefined;
  /** Events that wait because the process is paused. */
  #paused: (() => void)[] | undefined;
  #pausedSince = 0;
  #pausedMs = 0;
  #missedTicks = 0;
  readonly #waiting: Map<number, { readonly attempt: Attempt; readonly respond: (result: unknown) => void }> =
    new Map();
  #requests = 0;
  #combiner = new Combiner();
  /** In the bundle that is being gathered. */
  #gathered: BundledWrite[] = [];
  /** The options that all writes in `#gathered` share. */
  #forwarding: Forwarding | undefined;
  #accessVersion: AccessVersion;
  /** Sends the response to each pending bundle that a follower has forwarded, by request id. */
  readonly #responders: Map<number, (result: BundleResult) => void> = new Map();
  #scripts: ScriptSubmitter | undefined;
  /** The callback of each pending request of `#scripts`, by request id. */
  readonly #scriptCallbacks: Map<number, (result: never) => void> = new Map();
  readonly #bundles: Map<
    number,
    { readonly writes: readonly BundledWrite[]; readonly items: readonly Item[] }
  > = new Map();

  constructor(options: SimNodeOptions) {
    this.id = options.id;
    this.incarnation = options.incarnation;
    this.#options = options;
    const { incarnation, initial: base, queue, prng, diskMs, syncMs, segmentBytes } = options;
    const owner = { clusterId: CLUSTER_ID, incarnation };
    this.disk = new SimDisk(base, new LogBytes({ owner, base, segmentBytes }), options.sqlite);
    this.clock = new SimClock(queue, options.clockRate);
    const shared = { disk: this.disk, queue, prng, diskMs };
    const later = (delayMs: number, happen: () => void): void => this.#later(delayMs, happen);
    this.#writer = new SimWriter({
      ...shared,
      syncMs,
      later,
      stall: options.perils.stall,
      met: (trouble) => options.perils.onTrouble(this, trouble),
      persisted: (seqs) => this.#persisted(seqs),
      failed: (trouble) => this.#fail(trouble),
    });
    this.#machine = new SimMachine({
      ...shared,
      later,
      limits: options.limits,
      snapshotScale: options.hasLargeSnapshots === true ? 40 : 1,
      state: options.state,
      rowMs: options.rowMs,
      batchMs: options.batchMs,
      restoreMs: options.perils.restoreMs,
      mayWrite: () => this.#mayWrite(),
      damaged: (reason) => {
        this.#respond(defined(this.reducer, "sim: only a living process fails").abandon());
        this.crash(prng);
        options.perils.onRefusal(this, reason);
      },
      step: (event) => this.#step(event),
      applied: (entry, digest) => options.observer.applied(this, entry, digest),
    });
  }

  get isUp(): boolean {
    return this.reducer !== undefined;
  }

  get isPaused(): boolean {
    return this.#paused !== undefined;
  }

  /** Total pauses of this process, ms of its own clock. */
  get pausedMs(): number {
    const ongoing = this.#paused === undefined ? 0 : this.clock.ms - this.#pausedSince;
    return this.#pausedMs + ongoing;
  }

  /** The current trouble with its disk. */
  get trouble(): Trouble | undefined {
    return this.#writer.trouble;
  }

  suffer(trouble: Trouble | undefined): void {
    this.#writer.suffer(trouble);
  }

  /** Starts the process, unless it dies during recovery or refuses its disk. */
  start(): void {
    this.boot++;
    const { prng, observer, perils } = this.#options;
    this.#isTurnScheduled = false;
    this.#turnDue = this.#turnsOf(this.boot);
    this.#pausedMs = 0;
    this.#missedTicks = 0;
    observer.recovering(this);
    const dies = perils.diesRecovering();
    let recovered: Recovered | undefined;
    try {
      recovered = this.disk.recover(dies?.before, this.#options.raft.cachedBytesMax);
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      return perils.onRefusal(this, error);
    }
    if (recovered === undefined) {
      const { fault } = defined(dies, "sim: only a fault ends a recovery");
      this.disk.crash(fault.prng);
      return perils.onDeathInRecovery(this, fault);
    }
    this.#machine.start();
    const { hardState, base, snapshot, applied } = recovered;
    const { core = NodeReducer } = this.#options;
    const seed = prng.next();
    this.reducer = new core({
      raft: {
        self: this.id,
        seed,
        hardState,
        base,
        snapshot,
        ...this.disk.unload(recovered, this.#options.raft.cachedBytesMax),
        applied,
        settings: this.#options.raft,
      },
      periodAt: this.id.endsWith("2") ? withOtherData : simulatedPeriodAt,
      senderId: seed,
      settings: this.#options.node,
    });
    this.#scripts = this.#options.scripts?.createSubmitter(this.#scriptProcess(this.reducer));
    perils.onRecovery(this, recovered);
    observer.started(this);
    this.#tick(this.boot);
    this.#tellClock(this.boot);
  }

  /**
   * The process dies. Data that was not flushed may be lost. Returns what was lost.
   * @param prng of the fault, so that other faults do not change. It decides what survives.
   */
  crash(prng: Prng): Crash {
    this.#options.observer.crashing(this);
    this.reducer = undefined;
    this.#paused = undefined;
    this.#waiting.clear();
    this.#bundles.clear();
    this.#responders.clear();
    this.#scriptCallbacks.clear();
    this.#gathered = [];
    this.#combiner = new Combiner();
    this.#machine.crash();
    return this.disk.crash(prng);
  }

  pause(): void {
    if (this.#paused !== undefined) return;
    this.#paused = [];
    this.#pausedSince = this.clock.ms;
  }

  resume(): void {
    if (this.#paused === undefined) return;
    const waited = this.#paused;
    this.#paused = undefined;
    const ms = this.clock.ms - this.#pausedSince;
    this.#pausedMs += ms;
    this.reducer?.step({ kind: "delayed", ms }, this.clock.ms);
    const ticks = Math.min(this.#missedTicks, this.reducer?.catchUpTicks ?? 0);
    this.#missedTicks = 0;
    if (this.#options.reportsPauses === true) this.feed({ kind: "resumed" });
    // The driver, too, reads arrived messages before it counts a tick.
    for (const happen of waited) happen();
    for (let tick = 0; tick < ticks; tick++) this.feed(TICK);
  }

  /** Stops as on SIGTERM: hands over, waits for open requests for at most `graceMs`, and exits. */
  stop(graceMs: number, prng: Prng, stopped: (drained: boolean) => void): void {
    const until = this.#options.queue.now + graceMs;
    this.feed({ kind: "stop" });
    const look = (): void => {
      const reducer = defined(this.reducer, "sim: only a living process stops");
      const drained = reducer.isDrained && this.#waiting.size === 0;
      if (!drained && this.#options.queue.now < until) return this.#later(5, look);
      this.#respond(reducer.abandon());
      this.#machine.close();
      // Closing the log flushes it.
      this.disk.close();
      this.#options.observer.synced(this);
      this.crash(prng);
      stopped(drained);
    };
    this.#later(1, look);
  }

  /** Takes a client's request. `respond` is called at most once, and never if the process dies. */
  request(ask: Ask, respond: (result: unknown) => void): void {
    const id = ++this.#requests;
    this.#when(this.boot, () => {
      const event = ask(id);
      // As the upgrade gate does: older nodes would stop at such an entry.
      if (event.kind === "write" && commandVersion(event.command) > this.#clusterVersion)
        return respond({ kind: "failed", code: "UPGRADE_PENDING", detail: "", retryAfterMs: 0 });
      const attempt: Attempt = { event, askedMs: this.clock.ms, pausedMs: this.#pausedMs };
      this.#waiting.set(id, { attempt, respond });
      this.#options.observer.asked(this, attempt);
      if (event.kind === "write") this.#gather(id, event);
      else this.#step(event);
    });
  }

  /** Takes a bundle that a follower has forwarded. `respond` is called at most once, and never if the process dies. */
  serve({ origin, bundle: sent }: Forward, respond: (result: BundleResult) => void): void {
    // The real request does not carry these options.
    const { forward, failFast, canFailOver, ...bundle } = sent;
    const id = ++this.#requests;
    this.#when(this.boot, () => {
      if (bundle.isScript === true) return this.#scripts?.serve({ bundle, origin }, respond);
      this.#responders.set(id, respond);
      this.#step({ kind: "write", id, bundle, origin });
    });
  }

  /** Calls `use` once the process is not paused, and never if it dies first. */
  withScripts(use: (submitter: ScriptSubmitter) => void): void {
    this.#when(this.boot, () => use(defined(this.#scripts, "sim: the process runs scripts")));
  }

  #scriptProcess(reducer: NodeReducer): ScriptProcess {
    return {
      reducer,
      nowMs: () => this.clock.ms,
      later: (delayMs, happen) => this.#later(delayMs, happen),
      step: (event) => this.#step(event),
      submit: (createEvent, callback) => {
        this.#scriptCallbacks.set(++this.#requests, callback);
        this.#step(createEvent(this.#requests));
      },
    };
  }

  get #clusterVersion(): number {
    return this.reducer?.clusterVersion ?? Number.POSITIVE_INFINITY;
  }

  /** Like the bundler of `src/node`. */
  #gather(
    id: number,
    { command, forwarding, accessVersion }: Attempt["event"] & { readonly kind: "write" },
    mayJoin = true,
  ): void {
    const isAlone = this.#options.scripts?.needsOwnBundle(command) === true;
    if (isAlone || forwarding !== this.#forwarding || accessVersion !== this.#accessVersion)
      this.#sendBundle();
    this.#accessVersion = accessVersion;
    this.#forwarding = forwarding;
    this.#gathered.push({ id, ticket: this.#combiner.add(command, mayJoin) });
    if (isAlone || this.#gathered.length === BUNDLE_COMMANDS_MAX) this.#sendBundle();
    else if (this.#gathered.length === 1) {
      this.#later(this.#options.prng.real() * BUNDLE_MS, () => this.#sendBundle());
    }
  }

  #sendBundle(): void {
    const [first] = this.#gathered;
    if (first === undefined) return;
    const combined = this.#combiner.take();
    this.#bundles.set(first.id, { writes: this.#gathered, items: combined.items });
    this.#gathered = [];
    const options = this.#forwarding === undefined ? {} : BUNDLE_OPTIONS[this.#forwarding];
    this.#step({
      kind: "write",
      id: first.id,
      bundle: { ...encodeBundle(combined), ...options, accessVersion: this.#accessVersion },
    });
  }

  feed(event: NodeEvent): void {
    this.#when(this.boot, () => this.#step(event));
  }

  receiveSnapshot(snapshot: StateFile): void {
    this.#when(this.boot, () => {
      const { boot } = this;
      this.disk.addSnapshot(snapshot, "received");
      this.#options.perils.diesReceiving(this);
      if (this.reducer === undefined || this.boot !== boot) return;
      this.#step({ kind: "snapshotReceived", snapshot: snapshot.position });
    });
  }

  /** A peer could not use the latest snapshot: the process checks the file and takes another one. */
  retakeSnapshot(): void {
    this.#when(this.boot, () => this.#machine.takeSnapshot());
  }

  /** Runs `happen` if this process is still alive, or later if it is paused. */
  #when(boot: number, happen: () => void): void {
    if (this.reducer === undefined || boot !== this.boot) return;
    if (this.#paused !== undefined) this.#paused.push(() => this.#when(boot, happen));
    else happen();
  }

  #later(delayMs: number, happen: () => void): void {
    const { boot } = this;
    this.#options.queue.after(delayMs, () => this.#when(boot, happen));
  }

  #tick(boot: number): void {
    const { queue, tickMs } = this.#options;
    const everyMs = this.clock.virtual(tickMs);
    const tick = (): void => {
      if (this.reducer === undefined || boot !== this.boot) return;
      if (this.#paused !== undefined) this.#missedTicks++;
      else if (!this.clock.isFrozen) this.#step(TICK);
      queue.after(everyMs, tick);
    };
    queue.after(everyMs, tick);
  }

  #tellClock(boot: number): void {
    if (this.reducer === undefined || boot !== this.boot) return;
    if (this.#paused === undefined) {
      const clockMs = Math.max(0, Math.floor(START_MS + this.clock.wallMs));
      this.#step({ kind: "clock", from: this.id, clockMs });
      this.#options.sendClock(this, clockMs);
      this.#options.sendHealth?.(this.reducer.health.report(this.clock.ms));
    }
    this.#options.queue.after(this.clock.virtual(CLOCK_MS), () => this.#tellClock(boot));
  }

  #turnsOf(boot: number): () => void {
    const turn = (): void => {
      this.#isTurnScheduled = false;
      this.#act();
    };
    return () => this.#when(boot, turn);
  }

  #step(event: NodeEvent): void {
    actBy(this.clock);
    if (event.kind === "tick") this.ticks++;
    if (event.kind === "clock") this.#options.observer.clockReported(this, event);
    if (event.kind === "receive") this.#options.observer.received(this, event.message);
    if (event.kind === "forwardResult" || (event.kind === "write" && (event.bundle.forward || event.origin)))
      this.#options.observer.forwarding(this, event);
    defined(this.reducer, "sim: only a living process takes events").step(event, this.clock.ms);
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    // Events at about the same time share one turn, as in the event loop.
    this.#options.queue.after(this.#options.prng.real() * 0.3, this.#turnDue);
  }

  #act(): void {
    const { observer, perils } = this.#options;
    actBy(this.clock);
    const effects = defined(this.reducer, "sim: only a living process acts").takeEffects(this.clock.ms);
    this.disk.retain(this.reducer?.retention);
    const count = countOf(effects);
    if (count === 0 && effects.write === undefined && effects.trace.length === 0) observer.idled(this);
    else {
      this.#write(effects);
      observer.acted(this, effects);
    }
    const dies = perils.diesAfter(this, count);
    // If the process dies first, nobody has seen the remaining effects.
    if (count > 0) this.#carryOut(effects, dies?.effects ?? Number.POSITIVE_INFINITY);
    if (dies === undefined) return;
    this.crash(dies.fault.prng);
    perils.onDeath(this, dies.fault);
  }

  /** Carries out the first `most` effects of a turn, without its write, in the order of the driver. */
  #carryOut(effects: Effects, most: number): void {
    const { restore, apply, slowDown } = effects;
    const machine = this.#machine;
    let left = most;
    const each = <T>(list: readonly T[], act: (one: T) => void): void => {
      for (const one of list) if (left-- > 0) act(one);
    };
    each(effects.send, (message) => this.#options.send(this, message));
    each(effects.forward, (forward) => this.#options.forward(this, forward));
    if (restore !== undefined && left-- > 0) machine.restore(restore);
    if (apply !== undefined && left-- > 0) machine.apply(apply.entries, apply.wantOutcomes);
    each(effects.queries, ({ ticket, queries }) => machine.query(ticket, queries));
    each(effects.responses, (response) => this.#respond([response]));
    each(effects.digests, (digest) => this.#options.sendDigest(this, digest));
    if (slowDown !== undefined && left-- > 0) this.#options.sendSlowDown(this, slowDown);
    if (effects.takeSnapshot && left-- > 0) machine.takeSnapshot();
    each(effects.sendSnapshot, ({ to }) => this.#sendSnapshot(to));
    each(effects.loadEntries, (load) => this.#load(load));
  }

  /** The result may arrive after the node has lost its leadership, or has given up the backlog. */
  #load({ to, from, through }: EntriesToLoad): void {
    const { prng, diskMs, observer } = this.#options;
    const isUnloaded = from > this.disk.latest.base.index;
    const entries = isUnloaded && prng.chance(CHANCE_OF_UNREADABLE) ? [] : this.disk.load(from, through);
    observer.loaded(this, entries);
    this.#later(prng.real() * diskMs, () => this.#step({ kind: "entriesLoaded", to, from, entries }));
  }

  #respond(responses: readonly Response[]): void {
    for (const response of responses) {
      const callback = this.#scriptCallbacks.get(response.id);
      if (this.#scriptCallbacks.delete(response.id)) {
        callback?.(response.result as never);
        continue;
      }
      if (response.kind !== "write") {
        this.#answer(response);
        continue;
      }
      const { kind, id: bundle } = response;
      const responder = this.#responders.get(bundle);
      if (responder !== undefined) {
        this.#responders.delete(bundle);
        responder(response.result);
        continue;
      }
      const { writes, items } = defined(this.#bundles.get(bundle), "sim: each bundle ends once");
      this.#bundles.delete(bundle);
      const result = unpackResult(response.result, items);
      for (const { id, ticket } of writes)
        if (result.kind === "applied" && isRefusedWithOthers(result.outcomes, ticket))
          this.#later(0, () => this.#resend(id));
        else this.#answer({ kind, id, result: resultOf(result, ticket) });
    }
  }

  /** The event has a new timeout, as with the bundler. */
  #resend(id: number): void {
    const { attempt } = defined(this.#waiting.get(id), "sim: an event waits for its result");
    Object.assign(attempt, { askedMs: this.clock.ms, pausedMs: this.#pausedMs });
    if (attempt.event.kind === "write") this.#gather(id, attempt.event, false);
  }

  #answer(answer: Answer): void {
    const open = this.#waiting.get(answer.id);
    this.#waiting.delete(answer.id);
    this.#options.observer.answered(this, open?.attempt, answer);
    open?.respond(answer.result);
  }

  #sendSnapshot(to: NodeId): void {
    this.#options.perils.sendsSnapshot(this);
    const { snapshot } = this.disk;
    if (snapshot === undefined) this.feed({ kind: "snapshotSent", to, ok: false });
    else this.#options.sendSnapshot(this, to, snapshot);
  }

  #write({ write }: Effects): void {
    if (write === undefined) return;
    if (write.install !== undefined) this.disk.hold(write.install.index);
    this.#writer.write(write);
  }

  #persisted(seqs: readonly number[]): void {
    this.#options.observer.synced(this);
    for (const seq of seqs) this.#step({ kind: "persisted", seq });
  }

  /** Returns whether the disk has room for a file. The process ends if not. */
  #mayWrite(): boolean {
    const { trouble } = this;
    if (trouble?.kind !== "full") return true;
    this.#fail(trouble);
    return false;
  }

  /** The disk has failed. Like the driver, it answers all open requests as far as possible, and ends (P12). */
  #fail(trouble: Trouble): void {
    const { observer, perils } = this.#options;
    this.#respond(defined(this.reducer, "sim: only a living process fails").abandon());
    observer.failed(this);
    this.crash(trouble.fault.prng);
    perils.onFailure(this, trouble);
  }
}

/** The number of effects of a turn, without its write. */
function countOf({
  send,
  forward,
  restore,
  apply,
  queries,
  responses,
  digests,
  slowDown,
  takeSnapshot,
  sendSnapshot,
  loadEntries,
}: Effects): number {
  const lists = send.length + queries.length + responses.length + digests.length + sendSnapshot.length;
  return (
    lists +
    forward.length +
    loadEntries.length +
    Number(restore !== undefined) +
    Number(apply !== undefined) +
    Number(slowDown !== undefined) +
    Number(takeSnapshot)
  );
}

/** The nemesis, as a process sees it: it decides when the process dies and how slow its disk is. */
export interface Perils {
  /** The duration of this restore, ms. */
  readonly restoreMs: () => number;
  /** The extra duration of this flush, ms. */
  readonly stall: () => number;
  /** After how many of these effects the process dies, and by which fault; undefined to survive. */
  readonly diesAfter: (
    node: SimNode,
    effects: number,
  ) => { readonly effects: number; readonly fault: Fault } | undefined;
  /** The process has died between two effects. */
  readonly onDeath: (node: SimNode, fault: Fault) => void;
  /** Before which step of its recovery the process dies, and by which fault. */
  readonly diesRecovering: () => { readonly before: number; readonly fault: Fault } | undefined;
  readonly onDeathInRecovery: (node: SimNode, fault: Fault) => void;
  /** A process has started. */
  readonly onRecovery: (node: SimNode, recovered: Recovered) => void;
  /** A process does not start, because acknowledged data is damaged. */
  readonly onRefusal: (node: SimNode, reason: CorruptionError) => void;
  /** The disk refused a write, and the process has ended. */
  readonly onFailure: (node: SimNode, trouble: Trouble) => void;
  /** A snapshot has arrived, but the core was not told yet. */
  readonly diesReceiving: (node: SimNode) => void;
  /** A process is about to offer its latest snapshot. */
  readonly sendsSnapshot: (node: SimNode) => void;
  /** A flush had trouble. */
  readonly onTrouble: (node: SimNode, trouble: Trouble) => void;
}
