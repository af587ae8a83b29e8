/**
 * Tracks the batches of entries that the state machine has been given and has not applied yet. The queue limits the
 * number of such batches, and measures how long they wait so that a stall can be detected.
 *
 * If no request is waiting for the state, as on most followers, all entries committed within one tick are applied as
 * one batch. Applying each entry separately would cost about as much as writing the log.
 *
 * A leader predicts the outcomes of plain adds: it computes them from cached counter values, and responds before the
 * state machine has applied the entry (foretelling.ts). Such entries are also applied once per tick.
 */

import type { Bundle, Foresight } from "../../counter/index.ts";
import type { Entry } from "../../raft/index.ts";
import type { Applied, QueryAnswers } from "../../store/index.ts";
import type { Effects } from "./events.ts";
import { Foretelling, type WaitingWrites } from "./foretelling.ts";

/**
 * The maximum number of batches in flight: one running, and one queued so that the state machine's worker thread never
 * waits for the main thread.
 */
const IN_FLIGHT_MAX = 2;

interface HandOut {
  readonly nowMs: number;
  /** False if this node's state is known to differ from the majority's. */
  readonly isStateValid: boolean;
  /**
   * Whether an entry may be applied later if its writes have already been answered from cached counter values. True
   * when no request needs to read the state machine.
   */
  readonly mayDefer: boolean;
}

export class ApplyQueue {
  /** The batches in flight, oldest first, each with the indexes of its command entries. */
  readonly #inFlight: { readonly commands: readonly number[]; readonly atMs: number }[] = [];
  #handedOut: number;
  /** Whether a tick has passed since the last batch was handed to the state machine. */
  #due = true;
  /** Entries whose writes were already answered from cached counter values. They are applied with the next batch. */
  #deferred: readonly Entry[] = [];
  #isBackupPending = false;
  readonly #writes: WaitingWrites;
  readonly #foretelling: Foretelling;

  /**
   * @param applied - the state machine's applied index at startup.
   * @param foresight - the cache of counter values from which write results are predicted. Tests pass a smaller cache.
   */
  constructor(applied: number, writes: WaitingWrites, foresight?: Foresight) {
    this.#handedOut = applied;
    this.#writes = writes;
    this.#foretelling = new Foretelling(applied, writes, foresight);
  }

  /** The last index that has been handed to the state machine, as an entry or in a snapshot. */
  get handedOut(): number {
    return this.#handedOut;
  }

  tick(): void {
    this.#due = true;
  }

  /** Makes the next batch include all postponed entries, because a backup must contain every acknowledged write. */
  prepareBackup(): void {
    this.#isBackupPending = true;
  }

  /**
   * Starts to look up the counters that a proposed entry changes, so that its writes can be answered as soon as the
   * entry commits, before it is applied.
   */
  proposed(items: Bundle["items"]): void {
    this.#foretelling.proposed(items);
  }

  /**
   * Responds to the committed writes whose results can be computed from cached counter values, without waiting for the
   * state machine.
   */
  committed(): void {
    this.#foretelling.committed(this.#handedOut);
  }

  /**
   * The index of the last entry that has been acknowledged to clients but not yet handed to the state machine; 0 if
   * there is no such entry.
   */
  get answeredAhead(): number {
    const { upTo } = this.#foretelling;
    return upTo > this.#handedOut ? upTo : 0;
  }

  /** See {@link Foretelling.predicting}. */
  get predicting(): number | undefined {
    return this.#foretelling.predicting;
  }

  /**
   * Returns the queries for the counter values that are needed to answer writes before they are applied. Pass the
   * results to {@link lookupDone}.
   */
  takeLookups(): Effects["queries"] {
    return this.#foretelling.takeLooks();
  }

  lookupDone(answers: QueryAnswers): void {
    this.#foretelling.looked(answers);
  }

  /**
   * Whether another batch may be handed to the state machine now.
   * @param awaited - whether any request is waiting for the state.
   */
  hasRoom(awaited: boolean): boolean {
    return this.#inFlight.length < IN_FLIGHT_MAX && (awaited || this.#due);
  }

  /**
   * Takes committed entries, and responds at once to the writes whose results can be computed from cached counter
   * values.
   * @returns the batch that the state machine has to apply now, if any.
   */
  handOut(entries: readonly Entry[], { nowMs, isStateValid, mayDefer }: HandOut): Effects["apply"] {
    if (isStateValid) this.#foretelling.foretell(entries);
    else this.#foretelling.forget();
    const all = this.#deferred.length === 0 ? entries : [...this.#deferred, ...entries];
    const last = all.at(-1)?.index;
    if (last === undefined) return undefined;
    if (mayDefer && this.#foretelling.isKnownUpTo(last) && !this.#isBackupPending && !this.#due) {
      this.#deferred = all;
      return undefined;
    }
    this.#deferred = [];
    const commands = all.filter(({ kind }) => kind === "command").map(({ index }) => index);
    const wantOutcomes =
      this.#foretelling.asked(all.length) || commands.some((index) => this.#writes.awaits(index));
    this.#push(last, commands, nowMs);
    return { entries: all, wantOutcomes };
  }

  /**
   * Records that the state machine will restore a snapshot at index `last`. The snapshot covers all postponed entries,
   * so they are dropped.
   */
  beginRestore(last: number, nowMs: number): void {
    this.#deferred = [];
    this.#push(last, [], nowMs);
    this.#foretelling.askedToRestore();
  }

  /** Records that the oldest batch has been applied. @returns the indexes of its command entries. */
  applyDone(applied: Applied): readonly number[] {
    const commands = this.#inFlight.shift()?.commands ?? [];
    this.#foretelling.answered(applied, commands);
    return commands;
  }

  #push(last: number, commands: readonly number[], nowMs: number): void {
    this.#handedOut = last;
    this.#due = false;
    this.#isBackupPending = false;
    this.#inFlight.push({ commands, atMs: nowMs });
  }

  /** Returns how long the oldest batch has been in flight, in ms. */
  waitingMs(nowMs: number): number {
    const oldest = this.#inFlight[0];
    return oldest === undefined ? 0 : nowMs - oldest.atMs;
  }
}
