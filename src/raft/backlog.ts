/**
 * Catching up from the leader's disk (P14). When a leader compacts entries that a peer still lacks, the store retains
 * them. The leader loads them again piece by piece, and holds each piece only until the peer has acknowledged it.
 */

import { Backlog, type Position } from "./backlog-buffer.ts";
import type { Leader, State } from "./state.ts";
import { before, type Index, minIndex, type NodeId, next } from "./types.ts";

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
