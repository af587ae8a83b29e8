/**
 * Decides how much background work (state-machine/apply/background.ts) each entry carries. A caller waits for all entries before its
 * own, so only one unapplied entry at a time has a *slice*: a budget that takes this leader a few ms. Between slices the leader rests,
 * which leaves CPU time for callers and flushes, and lets a slower follower catch up.
 */

import type { Background } from "../../state-machine/index.ts";
import type { PackedApplied } from "../../store/index.ts";

/** How long the apply of a slice should take. */
const SLICE_MS = 8;
/** On a starved machine every apply is slow, and a slice without a minimum would shrink to nothing. */
const SLICE_MIN = 2_500;
const SLICE_MAX = 10_000;
const SLICE_FIRST = 4_000;
/** The budget of an entry without a slice. A hold that expires alone is thus released before the next command. */
const BUDGET_MIN = 100;

/** The size of a slice as a factor, and the rest after it: usually, and while a member or its flush is behind. */
const USUAL = { size: 1, restMs: 5, slowRestMs: 90 } as const;
/** Expired holds block stock and quotas, whereas other rows only take space. */
const URGENT = { size: 2, restMs: 0, slowRestMs: 20 } as const;

/** A follower with an older apply asks the leader to slow down, and repeats that at this interval. */
const BEHIND_MS = 40;

export class BackgroundPace {
  #backlog: Background["backlog"];
  #isFlushBehind = false;
  #slice = SLICE_FIRST;
  /** The index of the unapplied entry that has a slice. */
  #sliceIndex: number | undefined;
  #sliceEndedMs = Number.NEGATIVE_INFINITY;
  #slowUntilMs = 0;
  #nextRequestMs = 0;

  get hasBacklog(): boolean {
    return this.#backlog !== undefined;
  }

  get #mode(): typeof USUAL | typeof URGENT {
    return this.#backlog?.holds === undefined ? USUAL : URGENT;
  }

  /** @param tookMs - how long the state machine has worked on the batch. */
  applied({ index, background, isFlushBehind = false }: PackedApplied, tookMs: number, nowMs: number): void {
    const targetMs = SLICE_MS * this.#mode.size;
    this.#backlog = background.backlog;
    this.#isFlushBehind = isFlushBehind;
    if (this.#sliceIndex === undefined || index < this.#sliceIndex) return;
    this.#sliceIndex = undefined;
    // Without a backlog, the slice was not used up, and its time says nothing.
    if (!this.hasBacklog) return;
    this.#sliceEndedMs = nowMs;
    const factor = Math.min(1.25, Math.max(0.75, targetMs / tookMs));
    this.#slice = Math.min(SLICE_MAX, Math.max(SLICE_MIN, Math.round(this.#slice * factor)));
  }

  /** The next leader may overwrite the entry with the slice. */
  leaderChanged(): void {
    this.#sliceIndex = undefined;
  }

  /** Whether the backlog needs an entry now, even without a write. */
  wantsEntry(nowMs: number): boolean {
    return this.hasBacklog && this.#hasSlice(nowMs);
  }

  /** Returns the budget for the new entry at `index`. */
  takeBudget(index: number, nowMs: number): number {
    if (!this.#hasSlice(nowMs)) return BUDGET_MIN;
    this.#sliceIndex = index;
    return this.#slice * this.#mode.size;
  }

  #hasSlice(nowMs: number): boolean {
    const { restMs, slowRestMs } = this.#mode;
    const isSlow = this.#isFlushBehind || nowMs < this.#slowUntilMs;
    return this.#sliceIndex === undefined && nowMs - this.#sliceEndedMs >= (isSlow ? slowRestMs : restMs);
  }

  /** Returns whether this follower should ask the leader to slow down now. */
  takeSlowDown(applyWaitMs: number, nowMs: number): boolean {
    // A follower learns of a backlog only when its first apply ends, and the leader can be far ahead by then.
    const isBehind = applyWaitMs > BEHIND_MS || (this.hasBacklog && this.#isFlushBehind);
    if (!isBehind || nowMs < this.#nextRequestMs) return false;
    this.#nextRequestMs = nowMs + BEHIND_MS;
    return true;
  }

  /** The work only slows down, so that a member that hangs cannot stop it. */
  slowDown(nowMs: number): void {
    this.#slowUntilMs = nowMs + 2 * BEHIND_MS;
  }
}
