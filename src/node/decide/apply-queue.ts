/**
 * What the state machine was asked to apply and has not done yet: bounded, and watched for a stall.
 *
 * Where no request waits for the state, as on most followers, everything that is committed within one tick is applied
 * together. One apply for each entry would cost a node about as much as its log does. A leader does the same with
 * entries whose outcomes it has predicted.
 */

import type { Bundle, Foresight } from "../../counter/index.ts";
import type { Entry } from "../../raft/index.ts";
import type { Applied, QueryAnswers } from "../../store/index.ts";
import type { Effects } from "./events.ts";
import { Foretelling, type WaitingWrites } from "./foretelling.ts";

/** Applies that may be under way: one at work, and one so that the worker need not wait for the event loop. */
const IN_FLIGHT_MAX = 2;

interface HandOut {
  readonly nowMs: number;
  /** False if the state is known to be wrong. */
  readonly isStateValid: boolean;
  /** Whether entries with known outcomes may wait for the next ones, because no request waits for the state. */
  readonly mayDefer: boolean;
}

export class ApplyQueue {
  /** Open applies, oldest first, with the indexes of their commands. */
  readonly #inFlight: { readonly commands: readonly number[]; readonly atMs: number }[] = [];
  #handedOut: number;
  /** Whether a tick has passed since something was handed out. */
  #due = true;
  /** Entries with known outcomes, which are applied with the next ones. */
  #deferred: readonly Entry[] = [];
  #isBackupPending = false;
  readonly #writes: WaitingWrites;
  readonly #foretelling: Foretelling;

  /**
   * @param applied how far the state machine had applied at the start.
   * @param foresight one with less memory in tests.
   */
  constructor(applied: number, writes: WaitingWrites, foresight?: Foresight) {
    this.#handedOut = applied;
    this.#writes = writes;
    this.#foretelling = new Foretelling(applied, writes, foresight);
  }

  /** Entries and snapshots up to here have been handed to the state machine. */
  get handedOut(): number {
    return this.#handedOut;
  }

  tick(): void {
    this.#due = true;
  }

  /** A backup is about to read the state: it must have everything that was acknowledged. */
  prepareBackup(): void {
    this.#isBackupPending = true;
  }

  /** An entry with these items will be committed. */
  proposed(items: Bundle["items"]): void {
    this.#foretelling.proposed(items);
  }

  /** Answers the writes that were committed, as far as their outcomes can be predicted. The state machine may be busy. */
  committed(): void {
    this.#foretelling.committed(this.#handedOut);
  }

  /** The last entry that has been answered and not handed out; 0 if there is none. */
  get answeredAhead(): number {
    const { upTo } = this.#foretelling;
    return upTo > this.#handedOut ? upTo : 0;
  }

  /** See {@link Foretelling.predicting}. */
  get predicting(): number | undefined {
    return this.#foretelling.predicting;
  }

  /** What has to be asked of the state for the next predictions. Answer with {@link lookupDone}. */
  takeLookups(): Effects["queries"] {
    return this.#foretelling.takeLooks();
  }

  lookupDone(answers: QueryAnswers): void {
    this.#foretelling.looked(answers);
  }

  /** Whether more may be handed out now. @param awaited whether any request waits for the state. */
  hasRoom(awaited: boolean): boolean {
    return this.#inFlight.length < IN_FLIGHT_MAX && (awaited || this.#due);
  }

  /**
   * Takes committed entries, and answers the writes whose outcomes can be predicted.
   * @returns what the state machine has to apply now, if anything.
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

  /** The state machine has to load a snapshot up to `last`, which covers all entries that are kept here. */
  beginRestore(last: number, nowMs: number): void {
    this.#deferred = [];
    this.#push(last, [], nowMs);
    this.#foretelling.askedToRestore();
  }

  /** The oldest apply is done. @returns the indexes of its commands. */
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

  /** How long the oldest apply has been waiting, ms. */
  waitingMs(nowMs: number): number {
    const oldest = this.#inFlight[0];
    return oldest === undefined ? 0 : nowMs - oldest.atMs;
  }
}
