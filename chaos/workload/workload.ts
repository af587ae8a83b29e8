/** Chooses the next operation: mostly increments, some reads, and a few others. */

import type { Operation } from "../history/format.ts";
import type { Random } from "../random.ts";

/** The next operation. */
export interface PlannedOperation {
  readonly op: Operation;
  /** Whether the counter only changes by increments of 1. Its sum can then be checked during the run. */
  readonly isUnit: boolean;
}

const UNIT_KEYS = 6;
const DISTINCT_KEYS = 2;
/**
 * After this many operations a bounded or set counter is replaced by a new one, because such counters take long to
 * check.
 */
const MIXED_OPERATIONS = 150;
const BOUND = 12;

/** The kinds of counters, by the operations on them. */
type Kind = "unit" | "distinct" | "bounded" | "set";

export class Workload {
  readonly #prefix: string;
  readonly #random: Random;
  #amount = 0;
  #mixed = 0;

  constructor(prefix: string, random: Random) {
    this.#prefix = prefix;
    this.#random = random;
  }

  /** The counters that only change by increments of 1. */
  get unitKeys(): readonly string[] {
    return Array.from({ length: UNIT_KEYS }, (_, at) => `${this.#prefix}:${at}`);
  }

  /** The next operation of a client that writes and reads. */
  next(): PlannedOperation {
    const roll = this.#random.next();
    const kind: Kind = roll < 0.8 ? "unit" : roll < 0.9 ? "distinct" : roll < 0.95 ? "bounded" : "set";
    const key = this.#key(kind);
    if (this.#random.chance(0.25)) return { op: { f: "read", key }, isUnit: kind === "unit" };
    return { op: this.#write(kind, key), isUnit: kind === "unit" };
  }

  /** The next operation of a client that only reads. */
  nextRead(): PlannedOperation {
    const kind: Kind = this.#random.chance(0.9) ? "unit" : "distinct";
    const stale = this.#random.chance(0.25) ? ({ stale: true } as const) : {};
    return { op: { f: "read", key: this.#key(kind), ...stale }, isUnit: kind === "unit" };
  }

  #key(kind: Kind): string {
    switch (kind) {
      case "unit":
        return this.#random.pick(this.unitKeys);
      case "distinct":
        return `${this.#prefix}:distinct:${this.#random.below(DISTINCT_KEYS)}`;
      case "bounded":
      case "set":
        return `${this.#prefix}:${kind}:${Math.floor(this.#mixed++ / MIXED_OPERATIONS)}`;
    }
  }

  #write(kind: Kind, key: string): Operation {
    switch (kind) {
      case "unit":
        return { f: "add", key, by: "1" };
      case "distinct":
        // All amounts differ, so a gap in the sums shows which add is missing.
        return { f: "add", key, by: String(++this.#amount) };
      case "bounded": {
        const by = this.#random.chance(0.6) ? 1 : -1;
        return { f: "add", key, by: String(by), min: "0", max: String(BOUND) };
      }
      case "set":
        if (this.#random.chance(0.5)) return { f: "add", key, by: "1" };
        return { f: "set", key, value: String(this.#random.below(1_000)) };
    }
  }
}
