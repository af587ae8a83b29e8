/** Measures how long the entries of this leader take from proposal to commit. */

import type { Entry } from "../../raft/index.ts";

export class CommitClock {
  #open: { readonly index: number; readonly atMs: number }[] = [];

  get pending(): number {
    return this.#open.length;
  }

  /** This leader has appended these entries. */
  proposed(entries: readonly Entry[], nowMs: number): void {
    for (const { index, kind } of entries) if (kind === "command") this.#open.push({ index, atMs: nowMs });
  }

  /** @returns for each entry up to `index`, how long it took to be committed, ms. */
  committed(index: number, nowMs: number): readonly number[] {
    const open = this.#open.findIndex((entry) => entry.index > index);
    const done = open === -1 ? this.#open.splice(0) : this.#open.splice(0, open);
    return done.map(({ atMs }) => nowMs - atMs);
  }

  /** This node lost its leadership: another leader decides about its entries. */
  forget(): void {
    this.#open = [];
  }
}
