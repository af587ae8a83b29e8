/**
 * A backlog holds the entries that a leader has loaded from its disk for one peer. backlog.ts decides when
 * backlogs are created, filled and dropped.
 */

import { assert } from "../base/index.ts";
import { sliceByBytes } from "./log.ts";
import { chainHash, type Entry, type Index, type SnapshotMeta } from "./types.ts";

/**
 * An entry's index, term and chain hash, without its contents. These fields are all that an append message needs in
 * order to identify the preceding entry.
 */
export type Position = Pick<SnapshotMeta, "index" | "term" | "chain">;

/** The part of the log on disk that is loaded for one peer. All of its entries are committed. */
export class Backlog {
  /** Whether the store has been asked for the entries after {@link last}. */
  isLoading = false;
  /** Ticks since the peer last responded. */
  silentTicks = 0;
  #base: Position;
  readonly #entries: Entry[] = [];

  constructor({ index, term, chain }: Position) {
    this.#base = { index, term, chain };
  }

  /** The position before the first loaded entry. */
  get base(): Position {
    return this.#base;
  }

  get last(): Position {
    return this.#entries.at(-1) ?? this.#base;
  }

  termAt(at: Index): Position["term"] | undefined {
    return this.#positionAt(at)?.term;
  }

  chainAt(at: Index): Position["chain"] | undefined {
    return this.#positionAt(at)?.chain;
  }

  #positionAt(at: Index): Position | undefined {
    return at === this.#base.index ? this.#base : this.#entries[at - this.#base.index - 1];
  }

  /** Returns as many entries from `from` on as fit in `bytesMax`, but at least one. */
  slice(from: Index, bytesMax: number): readonly Entry[] {
    return sliceByBytes(this.#entries, from - this.#base.index - 1, bytesMax);
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const chain = chainHash(this.last.chain, entry, entry);
      assert(entry.chain === chain, "backlog: an entry from the disk does not continue the hash chain");
      this.#entries.push(entry);
    }
  }

  /** Frees the entries that the peer has acknowledged. */
  dropThrough(match: Index): void {
    const dropped = this.#entries.splice(0, Math.max(0, match - this.#base.index));
    this.#base = dropped.at(-1) ?? this.#base;
  }
}
