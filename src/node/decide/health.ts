/**
 * The node's one judgement of its health. A part is *slow* by its own measure (slowness.ts). The node is *sick* if a part is slow,
 * and another voter reports that the same part is clearly faster there. If most disks are slow, no node is sick.
 *
 * Members of older releases send no reports, so a node beside them is never sick.
 */

import { HEALTH_PARTS, type HealthPart, type PartReport, type SlowPart } from "../../base/index.ts";
import { type Entry, entryBytes, type LogWrite, type NodeId, OUTPACED_TIMES } from "../../raft/index.ts";
import type { NodeEvent, PolledTask } from "./events.ts";
import { Slowness } from "./slowness.ts";

/** The time that a task may take for its size: a disk of 20 MB/s, and applies at a quarter of their usual speed. */
const ALLOWANCE = { logMsPerByte: 5e-5, applyMsPerByte: 5e-4, sliceMs: 20, snapshotMs: 500 } as const;
/** Peers report every second. */
const REPORT_MS_MAX = 2_500;
/** A peer's hiccup must not make the node's readiness flap, so a slow part stays sick for this long after the last comparison. */
const STAY_SICK_MS = 3_000;
/**
 * A part may be slow because its node leads. A former leader therefore keeps reporting its delay, and cannot get the leadership back
 * for that part. The time doubles with each repetition.
 */
const REMEMBER_MS = { first: 60_000, max: 3_600_000 } as const;

export interface Verdict {
  readonly slowParts: readonly SlowPart[];
  /** The slow parts that make the node sick. */
  readonly sickParts: readonly SlowPart[];
  /** The voters that should lead instead of this node. */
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
  /** The time in which the main thread could not run. A node that lacks CPU time is overloaded, and its clients would follow the leadership. */
  #lostMs = 0;
  #snapshotMs = 0;

  /** @param slowMs - how long a part must be slow. */
  constructor(slowMs: number) {
    const create = (): Slowness => new Slowness(slowMs);
    this.#parts = { log: create(), flush: create(), apply: create(), frontEnd: create() };
  }

  step(event: Extract<NodeEvent, { kind: "health" | "delayed" | "threads" }>, nowMs: number): void {
    if (event.kind === "health") this.#peers.set(event.from, { parts: event.parts, atMs: nowMs });
    else if (event.kind === "delayed") this.#lostMs += event.ms;
    else {
      // A snapshot's copy competes for the disk, and a backup causes one on a single node.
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

  /** Only a node with clients runs queries, so an apply's wait behind them must not count. @param index - of the state that they read. */
  queried(index: number, nowMs: number): void {
    if (index < (this.#parts.apply.running ?? 0)) this.#parts.apply.resume(nowMs - this.#lostMs);
  }

  /** A task lasts from the first to the last poll that saw it running. */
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
      // If all disks were slow, the last one to recover still has its score when its peers report that they are fast again.
      const wasSick = this.verdict.sickParts.some((sick) => sick.part === part);
      if (!wasSick && !this.#parts[part].isDelayed(nowMs - this.#lostMs)) return false;
      const at = HEALTH_PARTS.indexOf(part);
      const fit = peers.filter(([, { parts }]) => parts[at]?.level === "ok");
      // The disks of a slow majority are needed for every write, but one front end can serve all clients.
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
