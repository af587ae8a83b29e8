/**
 * Keeps the latest change of each counter in memory, for clients that watch counters. The oldest changes are evicted
 * when there are too many, and a client that missed them must reread its counters.
 */

import { assert } from "../../base/index.ts";
import type { CounterChange, QueryAnswer } from "../types.ts";

/** The maximum number of counters whose latest change is kept. */
const CHANGES_MAX = 65_536;

export class ChangeHistory {
  readonly #max: number;
  readonly #latest: Map<string, CounterChange> = new Map();
  /** The changes, sorted by revision. Includes outdated changes, whose counter has changed again since. */
  #log: CounterChange[] = [];
  /** The index of the first item of `#log` that has not been evicted. */
  #head = 0;
  /** The history is complete for all revisions after this one. */
  #since: number;
  #pending: CounterChange[] = [];

  /** @param since - the state's revision when the history starts. */
  constructor(since: number, max: number = CHANGES_MAX) {
    this.#since = since;
    this.#max = max;
  }

  /**
   * Stages a change for the next {@link commit}. Changes may be staged in any order, but at most one per counter
   * between two commits.
   */
  note(change: CounterChange): void {
    this.#pending.push(change);
  }

  /** Appends the staged changes to the history, in revision order. */
  commit(): void {
    const pending = this.#pending;
    if (pending.length === 0) return;
    if (pending.length > 1) pending.sort((a, b) => a.revision - b.revision);
    this.#pending = [];
    for (const change of pending) {
      this.#latest.set(change.key, change);
      this.#log.push(change);
    }
    this.#evict();
  }

  /**
   * Returns the latest change of up to `limit` counters that changed after revision `after`. `revision` is the state's
   * current revision.
   */
  after(after: number, limit: number, revision: number): Extract<QueryAnswer, { readonly kind: "changes" }> {
    assert(Number.isSafeInteger(limit) && limit > 0, "changes: the limit is at least 1");
    const since = this.#since;
    if (after < since) return { kind: "changes", changes: [], upTo: after, revision, since };
    const changes: CounterChange[] = [];
    for (let at = this.#firstAfter(after); at < this.#log.length; at++) {
      const change = this.#log[at];
      if (change === undefined || !this.#isLatest(change)) continue;
      if (changes.length === limit) {
        return { kind: "changes", changes, upTo: changes.at(-1)?.revision ?? after, revision, since };
      }
      changes.push(change);
    }
    return { kind: "changes", changes, upTo: revision, revision, since };
  }

  #isLatest(change: CounterChange): boolean {
    return this.#latest.get(change.key) === change;
  }

  /** Returns the index in `#log` of the first change after `revision`. */
  #firstAfter(revision: number): number {
    let low = this.#head;
    let high = this.#log.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#log[middle]?.revision ?? 0) > revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #evict(): void {
    while (this.#latest.size > this.#max) {
      const oldest = this.#log[this.#head++];
      if (oldest === undefined || !this.#isLatest(oldest)) continue;
      this.#latest.delete(oldest.key);
      this.#since = oldest.revision;
    }
    // Compact `#log` only when at least half of its items are stale, which amortizes the cost of copying.
    if (this.#log.length < 2 * this.#max) return;
    this.#log = this.#log.slice(this.#head).filter((change) => this.#isLatest(change));
    this.#head = 0;
  }
}
