/**
 * Lets a lagging peer catch up from the leader's disk (rules P14 and P15 in DESIGN.md). When a leader compacts entries
 * that a peer still lacks, the store keeps them on disk. The leader loads those entries and unloaded ones in batches,
 * and holds each batch in memory only until the peer has acknowledged it.
 */

import { Backlog, type Position } from "./backlog-buffer.ts";
import type { Leader, State } from "./state.ts";
import { before, type Index, minIndex, type NodeId, next } from "./types.ts";

/**
 * Keeps the entries after `position` on disk for a peer, even after the log is compacted. Does nothing if
 * `retainedBytesMax` is 0.
 */
export function retainAfter(state: State, role: Leader, peer: NodeId, position: Position): void {
  if (state.settings.retainedBytesMax > 0) role.backlogs.set(peer, new Backlog(position));
}

/** Called before the entries up to `at` leave memory. Keeps on disk the entries that responsive peers still need. */
export function retainForPeers(state: State, role: Leader, at: Index): void {
  const { log } = state;
  for (const [peer, progress] of role.progress) {
    if (role.backlogs.has(peer) || progress.state === "snapshot") continue;
    if (progress.state === "probe" && !progress.active) continue;
    const held = progress.state === "probe" ? before(progress.next) : progress.match;
    if (held >= log.base.index && held < at) retainAfter(state, role, peer, log.metaAt(held));
  }
}

/**
 * Returns the latest position up to `previous` at which a backlog of unloaded entries can begin: its chain hash is known,
 * and the disk has all later entries. Returns undefined if only a snapshot can help a peer at `previous`.
 */
export function backlogStart({ log, snapshot }: State, role: Leader, previous: Index): Position | undefined {
  const known =
    snapshot === undefined ? log.marks : [...log.marks, snapshot].sort((a, b) => a.index - b.index);
  return known.findLast(({ index }) => index <= previous && index >= role.unreadable);
}

/** Whether the latest snapshot is too old to replace an entry that the disk could not return. */
export function needsSnapshot({ snapshot }: State, role: Leader): boolean {
  return role.unreadable > (snapshot?.index ?? 0);
}

/** The first compacted entry that the store must keep on disk; undefined if no peer needs compacted entries. */
export function firstRetained({ backlogs }: Leader): Index | undefined {
  let first: Index | undefined;
  for (const { last } of backlogs.values()) first = minIndex(first ?? next(last.index), next(last.index));
  return first;
}

/** Asks the store for the next batch of entries that a peer lacks, unless a load is already in progress. */
export function loadMore(state: State, peer: NodeId, backlog: Backlog): void {
  if (backlog.isLoading) return;
  backlog.isLoading = true;
  state.loadEntries.push({ to: peer, from: next(backlog.last.index), through: state.log.base.index });
}

/**
 * Drops the backlogs of peers that have caught up with the in-memory log, have left the cluster, or have
 * been silent for `snapshotTicks`.
 */
export function tickBacklogs(state: State, role: Leader): void {
  for (const [peer, backlog] of role.backlogs) {
    const progress = role.progress.get(peer);
    backlog.silentTicks = progress?.active === true ? 0 : backlog.silentTicks + 1;
    const isNeeded = progress !== undefined && progress.match < state.log.base.index;
    if (!isNeeded || backlog.silentTicks >= state.settings.snapshotTicks) role.backlogs.delete(peer);
  }
}
