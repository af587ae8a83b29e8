/**
 * Tracks the structure of the log, without the entries' contents. The log writer and the log reader both validate every
 * record with this class, so they apply the same rules.
 */

import { assertNever, type Hash52 } from "../../base/index.ts";
import {
  before,
  type Entry,
  type HardState,
  type Index,
  index,
  type SnapshotMeta,
  type Term,
  term,
} from "../../raft/index.ts";
import type { LastEntry, LogRecord } from "./wal-format.ts";

export class LogShape {
  hardState: HardState = { term: term(0), vote: undefined, commit: index(0) };
  base: SnapshotMeta;
  last: LastEntry;
  /**
   * Records the term and the segment of the entries after `base` up to `last`, as ranges in log order. The first range
   * may start below `base`.
   */
  #ranges: EntryRange[] = [];
  /** The ranges of compacted entries whose segments are still on disk, in order. */
  #compacted: EntryRange[] = [];

  constructor(base: SnapshotMeta) {
    this.base = base;
    this.last = { index: base.index, term: base.term };
  }

  /**
   * Updates the shape with a record. If the record is invalid, returns a description of the
   * problem, and the shape must not be used again.
   * @param segment - the segment that contains the record.
   */
  take(record: LogRecord, segment: number): string | undefined {
    switch (record.kind) {
      case "hardState":
        return this.#setHardState(record.hardState);
      case "truncate":
        return this.#truncate(record.from);
      case "entry":
        return this.#append(record.entry, segment);
      case "install":
        return this.#install(record.base);
      case "compact":
        return this.#compact(record.base);
      case "restate":
        return this.#restate(record);
      case "close":
        return undefined;
      default:
        return assertNever(record);
    }
  }

  /** Checks the invariants that must hold after each complete write. Returns a description of the violation, if any. */
  violation(): string | undefined {
    if (this.hardState.commit > this.last.index) {
      return `entries up to ${this.hardState.commit} were committed but the log ends at ${this.last.index}`;
    }
    if (this.last.term !== undefined && this.last.term > this.hardState.term) {
      return `entry ${this.last.index} has term ${this.last.term}, which is after the node's own term ${this.hardState.term}`;
    }
    return undefined;
  }

  /** Returns the range of entries after `base` that are in none of the segments that were read, if there is one. */
  missing(): { readonly from: Index; readonly to: Index } | undefined {
    const hole = this.#ranges[0];
    if (hole === undefined || hole.segment !== 0) return undefined;
    const after = this.#ranges[1]?.first;
    return { from: index(this.base.index + 1), to: after === undefined ? this.last.index : before(after) };
  }

  /** Takes the segments of the missing entries from `whole`, which is the result of reading all segments of this log. */
  complete(whole: LogShape): void {
    const missing = this.missing();
    if (missing === undefined) return;
    this.#ranges = [...whole.#ranges.filter(({ first }) => first <= missing.to), ...this.#ranges.slice(1)];
    this.#compacted = whole.#compacted;
  }

  /**
   * The number of the segment that holds the first entry after `base`. Undefined if the log has no entries, and 0 if that
   * entry is missing, so that no unread segment is deleted.
   */
  firstSegment(): number | undefined {
    return this.#ranges[0]?.segment;
  }

  /**
   * Finds the segment that holds the entry at index `at`, even if that entry is compacted. `through` is the last index
   * to read from the same segment. Returns undefined if the segment has been deleted.
   */
  locate(at: Index): { readonly segment: number; readonly through: Index } | undefined {
    const all = [...this.#compacted, ...this.#ranges];
    const segment = all.findLast(({ first }) => first <= at)?.segment ?? 0;
    if (segment === 0) return undefined;
    const later = all.find((range) => range.first > at && range.segment !== segment);
    return { segment, through: later === undefined ? this.last.index : before(later.first) };
  }

  /** Records that all segments up to and including `segment` were deleted. */
  forget(segment: number): void {
    this.#compacted = this.#compacted.filter((range) => range.segment > segment);
  }

  /** Returns the `restate` record that opens a new segment and summarizes the log so far. */
  restatement(): LogRecord {
    return { kind: "restate", last: this.last, base: this.base, hardState: this.hardState };
  }

  /**
   * Compares a segment's `restate` record, which summarizes the earlier segments, with what those segments contain.
   * Returns a description of the contradiction, if any.
   */
  contradiction({ base, last, hardState }: LogRecord & { readonly kind: "restate" }): string | undefined {
    const own = this.hardState;
    if (last.index !== this.last.index) {
      return `it says that the log before it ends at entry ${last.index}, and that log ends at ${this.last.index}`;
    }
    if (base.index !== this.base.index || base.chain !== this.base.chain) {
      return `it says that the log before it begins after entry ${base.index}, and that log begins after ${this.base.index}`;
    }
    if (hardState.term !== own.term || hardState.vote !== own.vote || hardState.commit !== own.commit) {
      return "its term, vote or commit index differs from that of the previous log";
    }
    return undefined;
  }

  #setHardState(given: HardState): string | undefined {
    const { term: heldTerm, vote, commit } = this.hardState;
    if (given.term < heldTerm) return `the term goes back from ${heldTerm} to ${given.term}`;
    if (given.commit < commit) return `the commit index goes back from ${commit} to ${given.commit}`;
    if (given.term === heldTerm && vote !== undefined && given.vote !== vote) {
      return `the vote of term ${heldTerm} changes from ${vote} to ${given.vote ?? "none"}`;
    }
    this.hardState = given;
    return undefined;
  }

  #truncate(from: Index): string | undefined {
    if (from <= this.hardState.commit || from <= this.base.index) {
      return `entries from ${from} on are dropped, though those up to ${this.hardState.commit} are committed`;
    }
    if (from > this.last.index) return undefined;
    const end = before(from);
    this.last = { index: end, term: this.#termAt(end) };
    while ((this.#ranges.at(-1)?.first ?? 0) >= from) this.#ranges.pop();
    // If the truncation has emptied the log, also drop the first range. The loop above keeps that range if it starts at
    // or below `base`.
    if (end === this.base.index) this.#ranges = [];
    return undefined;
  }

  #append(entry: Entry, segment: number): string | undefined {
    if (entry.index !== this.last.index + 1) return `entry ${entry.index} follows entry ${this.last.index}`;
    if (this.last.term !== undefined && entry.term < this.last.term) {
      return `entry ${entry.index} has term ${entry.term}, before the term ${this.last.term} of the entry before it`;
    }
    const range = this.#ranges.at(-1);
    if (range === undefined || range.term !== entry.term || range.segment !== segment) {
      this.#ranges.push({ first: entry.index, term: entry.term, segment });
    }
    this.last = { index: entry.index, term: entry.term };
    return undefined;
  }

  #install(base: SnapshotMeta): string | undefined {
    if (base.index < this.hardState.commit) {
      return `a snapshot at ${base.index} replaces the log, though entries up to ${this.hardState.commit} are committed`;
    }
    if (base.index < this.last.index && this.#termAt(base.index) === base.term) {
      return `a snapshot at ${base.index} replaces a log that already holds that entry and what follows it`;
    }
    this.base = base;
    this.last = { index: base.index, term: base.term };
    this.#ranges = [];
    this.#compacted = [];
    return undefined;
  }

  #compact(base: SnapshotMeta): string | undefined {
    if (base.index < this.base.index || base.index > this.last.index) {
      return `the log from ${this.base.index} to ${this.last.index} is compacted to ${base.index}`;
    }
    const held = this.#termAt(base.index);
    if (held !== undefined && held !== base.term) {
      return `the log is compacted to entry ${base.index} of term ${base.term}, and holds one of term ${held} there`;
    }
    this.base = base;
    const known = this.#compacted.at(-1)?.first ?? 0;
    this.#compacted.push(...this.#ranges.filter(({ first }) => first > known && first <= base.index));
    if (this.last.index === base.index) {
      this.last = { index: base.index, term: base.term };
      this.#ranges = [];
      return undefined;
    }
    while ((this.#ranges[1]?.first ?? Number.POSITIVE_INFINITY) <= base.index + 1) this.#ranges.shift();
    return undefined;
  }

  #restate(record: LogRecord & { readonly kind: "restate" }): string | undefined {
    const { base, last, hardState } = record;
    if (last.index < base.index)
      return `a segment says that the log ends at ${last.index}, before its base ${base.index}`;
    this.base = base;
    this.last = last;
    this.hardState = hardState;
    this.#ranges =
      last.index > base.index ? [{ first: index(base.index + 1), term: undefined, segment: 0 }] : [];
    return undefined;
  }

  /** Returns the term of the entry at index `at`, or undefined if the term is unknown or `at` is outside the log. */
  #termAt(at: Index): Term | undefined {
    if (at === this.base.index) return this.base.term;
    if (at === this.last.index) return this.last.term;
    if (at < this.base.index || at > this.last.index) return undefined;
    return this.#ranges.findLast((range) => range.first <= at)?.term;
  }
}

/** Consecutive entries with the same term in the same segment. A range ends where the next one starts. */
interface EntryRange {
  readonly first: Index;
  /** Undefined for entries in deleted segments, where only the number of entries is known. */
  readonly term: Term | undefined;
  /** The number of the segment file that holds the entries, or 0 if that file was deleted or is unread. */
  readonly segment: number;
}

/** Returns the chain hash at an index, or undefined if the index is outside the log. */
export function chainAt(base: SnapshotMeta, entries: readonly Entry[], at: Index): Hash52 | undefined {
  if (at === base.index) return base.chain;
  return entries[index(at) - base.index - 1]?.chain;
}
