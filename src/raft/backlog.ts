/**
 * Catching up from the leader's disk (P14). When a leader compacts entries that a peer still lacks, the store retains
 * them. The leader loads them again piece by piece, and holds each piece only until the peer has acknowledged it.
 */

import { assert } from "../base/index.ts";
import { sliceByBytes } from "./log.ts";
import type { Leader, State } from "./state.ts";
import {
  before,
  chainHash,
  type Entry,
  type Index,
  minIndex,
  type NodeId,
  next,
  type SnapshotMeta,
} from "./types.ts";

/**
 * An entry's position without its contents, which is all that an append carries about the previous
 * entry.
 */
type Position = Pick<SnapshotMeta, "index" | "term" | "chain">;

/** The part of the compacted log that is loaded for one peer. All of its entries are committed. */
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

/** Retains the entries after `position` for a peer, unless retention is turned off. */
export function retainAfter(state: State, role: Leader, peer: NodeId, position: Position): void {
  if (state.settings.retainedBytesMax > 0) role.backlogs.set(peer, new Backlog(position));
}

/** Called before the log is compacted up to `at`: retains the entries that responsive peers would lose. */
export function retainForPeers(state: State, role: Leader, at: Index): void {
  const { log } = state;
  for (const [peer, progress] of role.progress) {
    if (role.backlogs.has(peer) || progress.state === "snapshot") continue;
    if (progress.state === "probe" && !progress.active) continue;
    const held = progress.state === "probe" ? before(progress.next) : progress.match;
    if (held >= log.base.index && held < at) retainAfter(state, role, peer, log.metaAt(held));
  }
}

/** The first entry that the store has to retain; undefined if no peer has a backlog. */
export function firstRetained({ backlogs }: Leader): Index | undefined {
  let first: Index | undefined;
  for (const { last } of backlogs.values()) first = minIndex(first ?? next(last.index), next(last.index));
  return first;
}

/** Asks the store for the next piece of a backlog, unless a load is already in progress. */
export function loadMore(state: State, peer: NodeId, backlog: Backlog): void {
  if (backlog.isLoading) return;
  backlog.isLoading = true;
  state.loadEntries.push({ to: peer, from: next(backlog.last.index), through: state.log.base.index });
}

/**
 * Drops the backlogs of peers that have caught up with the in-memory log, have left the cluster, or
 * have been silent for too long.
 */
export function tickBacklogs(state: State, role: Leader): void {
  for (const [peer, backlog] of role.backlogs) {
    const progress = role.progress.get(peer);
    backlog.silentTicks = progress?.active === true ? 0 : backlog.silentTicks + 1;
    const isNeeded = progress !== undefined && progress.match < state.log.base.index;
    if (!isNeeded || backlog.silentTicks >= state.settings.snapshotTicks) role.backlogs.delete(peer);
  }
}
