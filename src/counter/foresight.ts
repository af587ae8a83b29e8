/**
 * Predicts the outcomes of runs exactly, before they are applied. They only depend on the values of their counters and
 * the latest revision, which the leader knows from the outcomes of earlier entries, and from the state.
 *
 * All other commands need the table. So do runs on unknown counters, or after an entry with unknown outcomes, and entries that
 * remove ended counters, because that takes revisions.
 */

import { assert, defined } from "../base/index.ts";
import { applyRun } from "./apply.ts";
import { changesOf, unpackItem } from "./codec.ts";
import { CounterCache } from "./counter-cache.ts";
import type { OpenCounter, WriteSet } from "./transaction.ts";
import type { Bundle, Changed, ItemOutcome, Outcome, Totals } from "./types.ts";

/** For the values of counters that were used recently: 600,000 with keys of usual length. */
const BYTES_MAX = 67_108_864;
/** A larger batch updates values that are known, and adds none: an import would leave nothing else. */
const LEARNT_MAX = 16;
/** Values that are worth more than the time to read a large batch that has changed some of them. */
const WORTH_READING = 16_384;

export class Foresight {
  readonly #values: CounterCache;
  #revision: number | undefined;
  #holdsEnded = 0;
  /** The cluster's, after the latest entry that was applied. */
  #time = 0;
  /** When the next counter or member ends; infinity if none does. */
  #nextEnd = Number.POSITIVE_INFINITY;

  /** @param bytesMax smaller in tests. */
  constructor(bytesMax: number = BYTES_MAX) {
    this.#values = new CounterCache(bytesMax);
  }

  /** The latest revision, predicted entries included; undefined before the first entry was applied. */
  get revision(): number | undefined {
    return this.#revision;
  }

  /** Grows whenever a counter may have changed that is not known since. */
  get losses(): number {
    return this.#values.losses;
  }

  /** The counters that keep an entry from being predicted. None, if it cannot be predicted anyway. */
  missing(items: Bundle["items"]): readonly string[] {
    if (this.#revision === undefined) return [];
    const keys = new Set<string>();
    for (const item of items) {
      if (item.kind !== "run") return [];
      if (!this.#values.has(item.key)) keys.add(item.key);
    }
    return [...keys];
  }

  /** What the state says of a counter without an end: 0 if it does not exist. A value that is known is newer. */
  look(key: string, value: bigint): void {
    if (!this.#values.has(key)) this.#values.set(key, value);
  }

  /**
   * Returns the outcomes of the next entry, or undefined if they cannot be predicted. Then try again once more is known, or call
   * {@link learn} or {@link forget} before the prediction of the one after it.
   * @param time of the entry. A new leader's clock may be behind.
   */
  foretell(items: Bundle["items"], time = 0): readonly ItemOutcome[] | undefined {
    if (this.#revision === undefined || Math.max(time, this.#time) >= this.#nextEnd) return undefined;
    const writeSet = new KnownCells();
    for (const item of items) {
      if (item.kind !== "run") return undefined;
      if (writeSet.has(item.key)) continue;
      const value = this.#values.value(item.key);
      if (value === undefined) return undefined;
      writeSet.add(item.key, value);
    }
    const totals = { revision: this.#revision };
    const outcomes = items.map((item) => {
      assert(item.kind === "run", "foresight: all items are runs");
      return applyRun({ writeSet, totals }, item.key, item.by, item.count);
    });
    for (const { key, value } of writeSet.all()) this.#values.set(key, value);
    this.#revision = totals.revision;
    return outcomes;
  }

  /**
   * The next entry was applied, with these outcomes.
   * @param items of the entry; undefined if they are not known.
   */
  learn(items: Bundle["items"] | undefined, outcomes: readonly ItemOutcome[]): void {
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome.kind === "run") {
        const { first, by, applied } = outcome;
        if (applied > 0) this.#know(first, first.value + by * BigInt(applied - 1));
      } else if (outcome.kind === "command") this.#learnCommand(outcome.outcome);
      else this.#learnSeries(items?.[at]);
    }
  }

  /** Entries were applied whose outcomes are unknown. */
  forget(): void {
    this.#values.clear();
  }

  /** @param totals after all entries so far. */
  reached({
    revision,
    time,
    ends,
    nextEnd,
    holdsEnded,
  }: Pick<Totals, "revision" | "time" | "ends" | "nextEnd" | "holdsEnded">): void {
    // Some counter has changed without a command.
    if (holdsEnded !== this.#holdsEnded) this.#values.clear();
    this.#holdsEnded = holdsEnded;
    this.#revision = revision;
    this.#time = time;
    this.#nextEnd = ends === 0 ? Number.POSITIVE_INFINITY : nextEnd;
  }

  #learnCommand(outcome: Outcome): void {
    if (outcome.kind === "refused" || outcome.replayed) return;
    for (const part of outcome.parts ?? []) this.#learnCommand(part);
    const { results } = outcome;
    const isLarge = results.length > LEARNT_MAX;
    // A new session changes no counter. A deleted counter continues at 0.
    for (const result of results) {
      if (isLarge && !this.#values.has(result.key)) this.#values.missed();
      else this.#know(result, result.value);
    }
  }

  /** All adds of the batch have succeeded. */
  #learnSeries(item: Bundle["items"][number] | undefined): void {
    if (item === undefined || this.#values.size < WORTH_READING) return this.#values.clear();
    const read = unpackItem(item);
    assert(
      read.kind === "command" && read.command.operation.kind === "batch",
      "foresight: a series is the outcome of a batch",
    );
    for (const change of changesOf(read.command.operation)) {
      assert(change.kind === "add", "foresight: a series has adds alone");
      const value = this.#values.value(change.key);
      if (value === undefined) this.#values.missed();
      else this.#values.set(change.key, value + change.by);
    }
  }

  /** A counter with an end is never known: it may have ended by the next entry. */
  #know({ key, expiresAt: ends }: Changed, value: bigint): void {
    if (ends === undefined) this.#values.set(key, value);
    else this.#values.delete(key);
  }
}

/** The counters of one predicted entry. */
class KnownCells implements Pick<WriteSet, "at" | "write"> {
  readonly #cells: Map<string, OpenCounter> = new Map();

  all(): Iterable<OpenCounter> {
    return this.#cells.values();
  }

  has(key: string): boolean {
    return this.#cells.has(key);
  }

  add(key: string, value: bigint): void {
    const nothing = {
      stored: undefined,
      storedExpiry: undefined,
      expiry: undefined,
      ids: undefined,
      set: undefined,
    };
    this.#cells.set(key, {
      key,
      value,
      exists: true,
      revision: 0,
      cleared: false,
      expired: false,
      ...nothing,
    });
  }

  at(key: string): OpenCounter {
    return defined(this.#cells.get(key), "foresight: the value is known");
  }

  write(counter: OpenCounter, value: bigint, revision: number): void {
    counter.value = value;
    counter.revision = revision;
  }
}
