/**
 * Tracks the batches of entries that the state machine has been given and has not applied yet. It limits their number
 * and measures how long they wait, so that a stall can be detected.
 *
 * If no request is waiting for the state, as on most followers, all entries committed within one tick are applied as
 * one batch. Applying each entry separately would cost about as much as writing the log. A leader batches in the same
 * way for entries whose outcomes it has predicted.
 */

import type { Bundle, Foresight } from "../../counter/index.ts";
import type { Entry } from "../../raft/index.ts";
import type { Applied, QueryAnswers } from "../../store/index.ts";
import type { Effects } from "./events.ts";
import { Foretelling, type WaitingWrites } from "./foretelling.ts";

/**
 * The maximum number of batches in flight: one running, and one queued so that the worker never waits for this thread.
 */
const IN_FLIGHT_MAX = 2;

interface HandOut {
  readonly nowMs: number;
  /** False if this node's state is known to have diverged. */
  readonly isStateValid: boolean;
  /** Whether entries with predicted outcomes may be deferred to a later batch, because no request needs the state. */
  readonly mayDefer: boolean;
}

export class ApplyQueue {
  /** The batches in flight, oldest first, each with the indexes of its command entries. */
  readonly #inFlight: { readonly commands: readonly number[]; readonly atMs: number }[] = [];
  #handedOut: number;
  /** Whether a tick has passed since the last batch was handed out. */
  #due = true;
  /** Entries with predicted outcomes that will be applied with the next batch. */
  #deferred: readonly Entry[] = [];
  #isBackupPending = false;
  readonly #writes: WaitingWrites;
  readonly #foretelling: Foretelling;

  /**
   * @param applied the state machine's applied index at startup.
   * @param foresight lets tests pass a prediction cache with less memory.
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

  /** Flushes deferred entries with the next batch, because a backup must contain every acknowledged write. */
  prepareBackup(): void {
    this.#isBackupPending = true;
  }

  /** Starts to look up the counters of a proposed entry, so that its outcomes can be predicted at commit. */
  proposed(items: Bundle["items"]): void {
    this.#foretelling.proposed(items);
  }

  /** Responds to committed writes whose outcomes can be predicted, even while the state machine is busy. */
  committed(): void {
    this.#foretelling.committed(this.#handedOut);
  }

  /** The last index whose writes were acknowledged before it was handed to the state machine; 0 if there is none. */
  get answeredAhead(): number {
    const { upTo } = this.#foretelling;
    return upTo > this.#handedOut ? upTo : 0;
  }

  /** See {@link Foretelling.predicting}. */
  get predicting(): number | undefined {
    return this.#foretelling.predicting;
  }

  /** Returns the queries for counter values that the next predictions need. Pass the results to {@link lookupDone}. */
  takeLookups(): Effects["queries"] {
    return this.#foretelling.takeLooks();
  }

  lookupDone(answers: QueryAnswers): void {
    this.#foretelling.looked(answers);
  }

  /**
   * Whether another batch may be handed out now.
   * @param awaited whether any request is waiting for the state.
   */
  hasRoom(awaited: boolean): boolean {
    return this.#inFlight.length < IN_FLIGHT_MAX && (awaited || this.#due);
  }

  /**
   * Takes committed entries, and responds to the writes whose outcomes can be predicted.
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

  /** Records that the state machine is to restore a snapshot at index `last`, which covers all deferred entries. */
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
