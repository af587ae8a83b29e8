/**
 * Tracks the batches of entries that the state machine has been given and has not applied yet. The queue limits the
 * number of such batches, and measures how long they wait so that a stall can be detected.
 *
 * If no request is waiting for the state, as on most followers, the entries of several ticks are applied as
 * one batch. Applying each entry separately would cost about as much as writing the log.
 */

import type { Entry } from "../../raft/index.ts";

/**
 * The maximum number of batches in flight: one running, and one queued so that the state machine's worker thread never
 * waits for the main thread.
 */
const IN_FLIGHT_MAX = 2;

export interface ApplyTimes {
  /** From the handover of a batch until it was applied. */
  readonly waitedMs: number;
  /** The same, without the wait for the previous batch. */
  readonly tookMs: number;
}

export class ApplyQueue {
  readonly #inFlight: { readonly commands: readonly number[]; readonly atMs: number }[] = [];
  #handedOut: number;
  #doneMs = 0;
  /** The ticks since the last batch was handed to the state machine. */
  #ticks = Number.POSITIVE_INFINITY;

  constructor(applied: number) {
    this.#handedOut = applied;
  }

  /** The last index that has been handed to the state machine, as an entry or in a snapshot. */
  get handedOut(): number {
    return this.#handedOut;
  }

  tick(): void {
    this.#ticks++;
  }

  /**
   * Whether another batch may be handed to the state machine now.
   * @param afterTicks - how many ticks must have passed since the previous batch.
   */
  hasRoom(afterTicks: number): boolean {
    return this.#inFlight.length < IN_FLIGHT_MAX && this.#ticks >= afterTicks;
  }

  handOut(entries: readonly Entry[], nowMs: number): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    const commands: number[] = [];
    for (const { kind, index } of entries) if (kind === "command") commands.push(index);
    this.#push(last.index, commands, nowMs);
  }

  beginRestore(last: number, nowMs: number): void {
    this.#push(last, [], nowMs);
  }

  /**
   * Records that the oldest batch has been applied.
   * @returns the indexes of its command entries, and its times.
   */
  applyDone(nowMs: number): ApplyTimes & { readonly indexes: readonly number[] } {
    const { commands = [], atMs = nowMs } = this.#inFlight.shift() ?? {};
    const tookMs = nowMs - Math.max(atMs, this.#doneMs);
    this.#doneMs = nowMs;
    return { indexes: commands, tookMs, waitedMs: nowMs - atMs };
  }

  #push(last: number, commands: readonly number[], nowMs: number): void {
    this.#handedOut = last;
    this.#ticks = 0;
    this.#inFlight.push({ commands, atMs: nowMs });
  }

  /** Returns how long the oldest batch has been in flight, in ms. */
  waitingMs(nowMs: number): number {
    const oldest = this.#inFlight[0];
    return oldest === undefined ? 0 : nowMs - oldest.atMs;
  }
}
