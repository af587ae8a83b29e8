/** Measures how long the entries of this leader take from proposal to commit. */

import type { Entry } from "../../raft/index.ts";

export class CommitClock {
  #open: { readonly index: number; readonly atMs: number }[] = [];

  get pending(): number {
    return this.#open.length;
  }

  proposed(entries: readonly Entry[], nowMs: number): void {
    for (const { index, kind } of entries) if (kind === "command") this.#open.push({ index, atMs: nowMs });
  }

  /** Returns the commit latency, in ms, of each pending entry up to `index`. */
  committed(index: number, nowMs: number): readonly number[] {
    const latencies: number[] = [];
    for (let first = this.#open[0]; first !== undefined && first.index <= index; first = this.#open[0]) {
      latencies.push(nowMs - first.atMs);
      this.#open.shift();
    }
    return latencies;
  }

  /** Drops the pending entries after a loss of leadership, because another leader decides whether they commit. */
  forget(): void {
    this.#open = [];
  }
}
