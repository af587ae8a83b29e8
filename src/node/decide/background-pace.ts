/**
 * Decides how much background work (state-machine/entries/apply/background.ts) each entry carries. A caller waits for all entries before its
 * own, so only one entry at a time should reach the state machine with a *slice*: a work limit that takes this leader a few ms. Between slices
 * the leader rests, which leaves CPU time for callers and flushes, and lets a slower follower catch up.
 *
 * If a commit takes longer than a slice and its rest, as between distant nodes, the leader pipelines slices: it proposes them at the
 * interval at which it can apply them.
 */

import type { Background } from "../../state-machine/index.ts";
import type { PackedApplied } from "../../store/index.ts";
import type { ApplyTimes } from "./apply-queue.ts";

/** How long the apply of a slice should take. */
const SLICE_MS = 8;
/** On a starved machine every apply is slow, and a slice without a minimum would shrink to nothing. */
const SLICE_MIN = 2_500;
const SLICE_MAX = 10_000;
const SLICE_FIRST = 4_000;
/** The work limit of an entry without a slice. A hold that expires alone is thus released before the next command. */
const WORK_LIMIT_MIN = 100;

/** The size of a slice as a factor, and the rest after it: usually, and while a member or its flush is behind. */
const USUAL = { size: 1, restMs: 5, slowRestMs: 90 } as const;
/** Expired holds block stock and quotas, whereas other rows only take space. */
const URGENT = { size: 2, restMs: 0, slowRestMs: 20 } as const;

/** A follower with an older apply asks the leader to slow down, and repeats that at this interval. */
const BEHIND_MS = 40;
/**
 * A follower stops asking once its apply is older than both of these limits, because waiting does not help a state machine that hangs.
 * The factor multiplies the wait of the backlog's previous apply, since a follower that is catching up has long batches.
 */
const HUNG = { ms: 200, factor: 8 } as const;

/** The commit latency is the minimum of this many samples, so that a stall does not deepen the pipeline. */
const LATENCY_SAMPLES = 4;

interface Slice {
  readonly index: number;
  readonly workLimit: number;
  readonly proposedMs: number;
  isCommitted: boolean;
}

export class BackgroundPace {
  #backlog: Background["backlog"];
  #isFlushBehind = false;
  #slice = SLICE_FIRST;
  /** The slices that are proposed and not applied yet, oldest first. */
  #unapplied: Slice[] = [];
  #msPerUnit = 0;
  #latenciesMs: readonly number[] = [];
  #lastApplyWaitMs = 0;
  #sliceEndedMs = Number.NEGATIVE_INFINITY;
  #slowUntilMs = 0;
  #nextRequestMs = 0;

  get hasBacklog(): boolean {
    return this.#backlog !== undefined;
  }

  get #mode(): typeof USUAL | typeof URGENT {
    return this.#backlog?.holds === undefined ? USUAL : URGENT;
  }

  get #workLimit(): number {
    return this.#slice * this.#mode.size;
  }

  #restMs(nowMs: number): number {
    return this.#isFlushBehind || nowMs < this.#slowUntilMs ? this.#mode.slowRestMs : this.#mode.restMs;
  }

  /** The expected duration of a slice and the rest after it. */
  #intervalMs(nowMs: number): number {
    return Math.max(SLICE_MS, this.#workLimit * this.#msPerUnit) + this.#restMs(nowMs);
  }

  /** How long before its apply a slice is proposed: the commit latency, or 0 if that is too short for a pipeline. */
  leadMs(nowMs: number): number {
    const latencyMs = this.#latenciesMs.length === 0 ? 0 : Math.min(...this.#latenciesMs);
    return latencyMs < this.#intervalMs(nowMs) ? 0 : latencyMs;
  }

  committed(index: number, nowMs: number): void {
    for (const slice of this.#unapplied) {
      if (slice.isCommitted || slice.index > index) continue;
      slice.isCommitted = true;
      this.#latenciesMs = [...this.#latenciesMs, nowMs - slice.proposedMs].slice(-LATENCY_SAMPLES);
    }
  }

  applied(applied: PackedApplied, { tookMs, waitedMs }: ApplyTimes, nowMs: number): void {
    this.#backlog = applied.background.backlog;
    this.#isFlushBehind = applied.isFlushBehind ?? false;
    this.#lastApplyWaitMs = this.hasBacklog ? waitedMs : 0;
    let spent = 0;
    while (this.#unapplied[0] !== undefined && this.#unapplied[0].index <= applied.index)
      spent += this.#unapplied.shift()?.workLimit ?? 0;
    // Without a backlog, the slices were not used up, and their time says nothing.
    if (spent === 0 || !this.hasBacklog) return;
    this.#sliceEndedMs = nowMs;
    this.#msPerUnit = tookMs / spent;
    const factor = Math.min(1.25, Math.max(0.75, SLICE_MS / (this.#slice * this.#msPerUnit)));
    this.#slice = Math.min(SLICE_MAX, Math.max(SLICE_MIN, Math.round(this.#slice * factor)));
  }

  /** The next leader may overwrite the entries with slices, and has other distances to its followers. */
  leaderChanged(): void {
    this.#unapplied = [];
    this.#latenciesMs = [];
  }

  /** Whether the backlog needs an entry now, even without a write. */
  wantsEntry(nowMs: number): boolean {
    return this.hasBacklog && this.#hasSlice(nowMs);
  }

  /** Returns the work limit for the new entry at `index`. */
  takeWorkLimit(index: number, nowMs: number): number {
    if (!this.#hasSlice(nowMs)) return WORK_LIMIT_MIN;
    this.#unapplied.push({ index, workLimit: this.#workLimit, proposedMs: nowMs, isCommitted: false });
    return this.#workLimit;
  }

  #hasSlice(nowMs: number): boolean {
    const last = this.#unapplied.at(-1);
    if (last === undefined) return nowMs - this.#sliceEndedMs >= this.#restMs(nowMs);
    if (!this.hasBacklog) return false;
    const intervalMs = this.#intervalMs(nowMs);
    // After a stall, all unapplied slices commit at once, and callers wait behind them.
    const hasRoom = this.#unapplied.length * intervalMs <= this.leadMs(nowMs);
    return hasRoom && nowMs - last.proposedMs >= intervalMs;
  }

  /** Returns whether this follower should ask the leader to slow down now. */
  takeSlowDown(applyWaitMs: number, nowMs: number): boolean {
    // A follower learns of a backlog only when its first apply ends, and the leader can be far ahead by then.
    const isBehind = applyWaitMs > BEHIND_MS || (this.hasBacklog && this.#isFlushBehind);
    const isHung = applyWaitMs > Math.max(HUNG.ms, HUNG.factor * this.#lastApplyWaitMs);
    if (!isBehind || isHung || nowMs < this.#nextRequestMs) return false;
    this.#nextRequestMs = nowMs + BEHIND_MS;
    return true;
  }

  /** The work only slows down, so that a slow member cannot stop it. */
  slowDown(nowMs: number): void {
    this.#slowUntilMs = nowMs + 2 * BEHIND_MS;
  }
}
