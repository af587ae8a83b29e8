/**
 * Decides whether this node is so much slower than the others that leadership and clients should leave it.
 *
 * A leader whose disk takes 300 ms for each write still sends heartbeats, so Raft never replaces it. But if all disks are that slow,
 * another leader would be no faster. So there are two levels. A part of the node, such as its log, is *slow* by its own measurements
 * (slowness.ts). The node is *sick* only if another voter also reports that the same part is `OUTPACED_TIMES` as fast there.
 */

import { HEALTH_PARTS, type HealthPart, type PartReport, type SlowPart } from "../../base/index.ts";
import { type Entry, entryBytes, type LogWrite, type NodeId, OUTPACED_TIMES } from "../../raft/index.ts";
import type { NodeEvent, PolledTask } from "./events.ts";
import { Slowness } from "./slowness.ts";

/**
 * A large task takes long even on a healthy node, so each task has an *allowance* of time that does not count as delay. These values
 * assume a disk of 20 MB/s, and applies at a quarter of their usual speed. `sliceMs` is added for each entry during a backlog of
 * background work, and `snapshotMs` for each disk write while a snapshot is copied.
 */
const ALLOWANCE = { logMsPerByte: 5e-5, applyMsPerByte: 5e-4, sliceMs: 20, snapshotMs: 500 } as const;
/** Peers report every second. A peer whose report is older than this may be down, so the node does not compare itself with that peer. */
const REPORT_MS_MAX = 2_500;
/**
 * If the faster peer is briefly slow too, this node would turn ready and then unready again. So a slow part stays sick for this long
 * after a peer was last faster.
 */
const STAY_SICK_MS = 3_000;
/**
 * A part may be slow only under a leader's load. It then looks fast after a handover, and the next leader, now slow itself, would hand
 * the leadership back. So a former leader keeps reporting the delay that it had as leader for this long. The time doubles whenever the
 * part makes this node a sick leader again.
 */
const REMEMBER_MS = { first: 60_000, max: 3_600_000 } as const;

export interface Verdict {
  readonly slowParts: readonly SlowPart[];
  /** The slow parts that make the node sick. */
  readonly sickParts: readonly SlowPart[];
  /** The voters that should lead instead: each is clearly faster in a sick part, and has no trouble in a part that is fine here. */
  readonly healthier: readonly NodeId[];
}

const HEALTHY: Verdict = { slowParts: [], sickParts: [], healthier: [] };

export class Health {
  verdict: Verdict = HEALTHY;
  readonly #parts: Readonly<Record<HealthPart, Slowness>>;
  readonly #peers = new Map<NodeId, { readonly parts: readonly PartReport[]; readonly atMs: number }>();
  readonly #polled = new Map<HealthPart, { readonly id: number; readonly atMs: number }>();
  readonly #whileLeading = new Map<HealthPart, Readonly<Record<"delayMs" | "atMs" | "forMs", number>>>();
  /** When a voter was last clearly faster in each part. */
  readonly #outpacedMs = new Map<HealthPart, number>();
  /**
   * On a node that lacks CPU time, every task looks slow. A handover would only move the clients, and thus the overload, to another node.
   * So the parts are timed by a clock that omits this total time in which the main thread could not run.
   */
  #lostMs = 0;
  #snapshotMs = 0;

  /** @param slowMs - the sum of delays at which a part counts as slow. */
  constructor(slowMs: number) {
    const create = (): Slowness => new Slowness(slowMs);
    this.#parts = { log: create(), flush: create(), apply: create(), frontEnd: create() };
  }

  step(event: Extract<NodeEvent, { kind: "health" | "delayed" | "threads" }>, nowMs: number): void {
    if (event.kind === "health") this.#peers.set(event.from, { parts: event.parts, atMs: nowMs });
    else if (event.kind === "delayed") this.#lostMs += event.ms;
    else {
      // A backup makes one node copy a snapshot, which slows only that node's disk. Its disk writes get more time meanwhile.
      this.#snapshotMs = event.isCopying ? ALLOWANCE.snapshotMs : 0;
      this.#poll("flush", event.flush, nowMs);
      this.#poll("frontEnd", event.frontEnd, nowMs);
    }
  }

  writing({ seq, append, install }: LogWrite, nowMs: number): void {
    const allowanceMs = install ? Number.POSITIVE_INFINITY : ALLOWANCE.logMsPerByte * sumBytes(append);
    this.#parts.log.begin(seq, allowanceMs + this.#snapshotMs, nowMs - this.#lostMs);
  }

  applying(entries: readonly Entry[], hasBacklog: boolean, nowMs: number): void {
    const slicesMs = hasBacklog ? ALLOWANCE.sliceMs * entries.length : 0;
    const allowanceMs = ALLOWANCE.applyMsPerByte * sumBytes(entries) + slicesMs;
    this.#parts.apply.begin(entries.at(-1)?.index ?? 0, allowanceMs, nowMs - this.#lostMs);
  }

  restoring(index: number, nowMs: number): void {
    this.#parts.apply.begin(index, Number.POSITIVE_INFINITY, nowMs - this.#lostMs);
  }

  ended(part: "log" | "apply", id: number, nowMs: number): void {
    this.#parts[part].end(id, nowMs - this.#lostMs);
  }

  /**
   * Queries and applies share a thread, so a node that serves many reads would look slower than its idle peers. An apply is therefore
   * timed from the end of the queries that ran before it.
   * @param index - the log index of the state that the queries have read.
   */
  queried(index: number, nowMs: number): void {
    if (index < (this.#parts.apply.running ?? 0)) this.#parts.apply.resume(nowMs - this.#lostMs);
  }

  /** Flushes and front ends run in other threads, and are only polled. So a task lasts from the first to the last poll that saw it running. */
  #poll(part: "flush" | "frontEnd", { id, allowanceMs, isDone }: PolledTask, nowMs: number): void {
    const slowness = this.#parts[part];
    const atMs = nowMs - this.#lostMs;
    const before = this.#polled.get(part);
    if (before !== undefined && (before.id !== id || isDone)) slowness.end(before.id, before.atMs);
    if (before?.id !== id) slowness.begin(id, allowanceMs + (part === "flush" ? this.#snapshotMs : 0), atMs);
    if (isDone) slowness.end(id, atMs);
    this.#polled.set(part, { id, atMs });
  }

  unlinked(peer: NodeId): void {
    this.#peers.delete(peer);
  }

  slowPartsOf(peer: NodeId): readonly SlowPart[] {
    return findSlowParts(this.#peers.get(peer)?.parts ?? []);
  }

  pendingMs(part: HealthPart, nowMs: number): number {
    return this.#parts[part].pendingMs(nowMs - this.#lostMs);
  }

  report(nowMs: number): readonly PartReport[] {
    return HEALTH_PARTS.map((part) => {
      const own = this.#parts[part].judge(nowMs - this.#lostMs);
      const { delayMs = 0, atMs = nowMs, forMs = 0 } = this.#whileLeading.get(part) ?? {};
      return nowMs - atMs < forMs ? { ...own, delayMs: Math.max(own.delayMs, delayMs) } : own;
    });
  }

  /** Updates {@link verdict}. */
  judge(voters: readonly NodeId[], isLeader: boolean, nowMs: number): void {
    const own = HEALTH_PARTS.map((part) => this.#parts[part].judge(nowMs - this.#lostMs));
    const slowParts = findSlowParts(own);
    if (slowParts.length === 0) {
      this.verdict = HEALTHY;
      return;
    }
    const peers = [...this.#peers].filter(
      ([id, { atMs }]) => voters.includes(id) && nowMs - atMs <= REPORT_MS_MAX,
    );
    const healthier = new Set<NodeId>();
    const sickParts = slowParts.filter(({ part, delayMs }) => {
      // After all disks were slow, the last one to recover still counts as slow for some seconds, while its peers are fast again.
      // So a part becomes sick only while its running or latest task is slow.
      const wasSick = this.verdict.sickParts.some((sick) => sick.part === part);
      if (!wasSick && !this.#parts[part].isDelayed(nowMs - this.#lostMs)) return false;
      const at = HEALTH_PARTS.indexOf(part);
      const fit = peers.filter(([, { parts }]) => parts[at]?.level === "ok");
      // If most voters have a slow disk, every commit waits for one of them, whichever node leads. So only a minority can be sick.
      // Front ends are the exception, because a single healthy one can serve all clients.
      const isMinority = 2 * (1 + peers.length - fit.length) <= voters.length || part === "frontEnd";
      for (const [id, { parts }] of isMinority ? fit : []) {
        if (OUTPACED_TIMES * (parts[at]?.delayMs ?? delayMs) > delayMs) continue;
        this.#outpacedMs.set(part, nowMs);
        if (parts.every(({ level }, other) => level === "ok" || own[other]?.level !== "ok"))
          healthier.add(id);
      }
      const isSick = nowMs - (this.#outpacedMs.get(part) ?? Number.NEGATIVE_INFINITY) < STAY_SICK_MS;
      if (isSick && isLeader) this.#remember(part, delayMs, nowMs);
      return isSick;
    });
    this.verdict = { slowParts, sickParts, healthier: [...healthier] };
  }

  #remember(part: HealthPart, delayMs: number, nowMs: number): void {
    const { atMs = nowMs, forMs = REMEMBER_MS.first } = this.#whileLeading.get(part) ?? {};
    const factor = nowMs - atMs < REMEMBER_MS.first ? 1 : 2;
    this.#whileLeading.set(part, { delayMs, atMs: nowMs, forMs: Math.min(REMEMBER_MS.max, factor * forMs) });
  }
}

function findSlowParts(parts: readonly PartReport[]): readonly SlowPart[] {
  return HEALTH_PARTS.flatMap((part, at) => {
    const report = parts[at];
    return report?.level === "slow" ? { part, delayMs: report.delayMs } : [];
  });
}

function sumBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  return bytes;
}
