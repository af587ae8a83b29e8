/** Detects when this follower will never catch up with its leader at the current rate. */

import type { Lag } from "./decide/reducer.ts";

export interface LagSample extends Pick<Lag, "entries" | "isBehind"> {
  readonly term: number;
  /** Whether a snapshot is being received or restored. The lag always grows meanwhile. */
  readonly isLoading: boolean;
}

/** Lag that has grown over this many ms is treated as a trend rather than a burst of writes. */
export const TREND_MS = 30_000;

export class LagTrend {
  #term = 0;
  /**
   * The number of snapshots that this node has begun to load since it fell behind in this term. A resumed transfer does
   * not count again.
   */
  #snapshots = 0;
  #restored = 0;
  /** The lag samples since the last snapshot, oldest first. Only one sample older than {@link TREND_MS} is kept. */
  #points: { readonly atMs: number; readonly entries: number }[] = [];

  restored(): void {
    this.#restored++;
  }

  sample({ entries, isBehind, term, isLoading }: LagSample, nowMs: number): void {
    // Reset the history once the node has caught up, or when the term changes. A new leader has not kept the compacted
    // entries that this node lacks, so one more snapshot after an election does not indicate a problem.
    if (!isBehind || term !== this.#term) {
      this.#term = term;
      this.#snapshots = 0;
      this.#restored = 0;
      this.#points = [];
    }
    if (isLoading) {
      this.#snapshots = this.#restored + 1;
      this.#points = [];
    } else if (isBehind) this.#points.push({ atMs: nowMs, entries });
    while (nowMs - (this.#points[1]?.atMs ?? nowMs) >= TREND_MS) this.#points.shift();
  }

  /** A clause for use in a message; undefined if no problem is apparent. */
  get problem(): string | undefined {
    const oldest = this.#points[0];
    const newest = this.#points.at(-1);
    if (oldest !== undefined && newest !== undefined && newest.atMs - oldest.atMs >= TREND_MS) {
      if (newest.entries <= oldest.entries) return undefined;
      const growth = `its lag grew from ${oldest.entries} to ${newest.entries} entries in ${TREND_MS / 1_000} s`;
      return `${growth}, so its link or disk is slower than the writes`;
    }
    if (this.#snapshots < 2) return undefined;
    return `it needed ${this.#snapshots} snapshots in a row, because the leader could not retain enough log for it`;
  }
}
