/** Keeps the log short: on disk by compacting it behind a snapshot, and in memory by unloading applied entries. */

import { assert } from "../base/index.ts";
import { retainForPeers } from "./backlog.ts";
import { isNoConfiguration } from "./configuration.ts";
import type { State } from "./state.ts";
import type { SnapshotMeta } from "./types.ts";

/** Unloading leaves this share of the limits in memory, so that it does not run again for every entry. */
const KEPT_SHARE = 3 / 4;
/** Unapplied entries displace applied ones, down to this share of `cachedBytesMax`. */
const APPLIED_SHARE_MIN = 1 / 8;

/**
 * Drops the entries that a durable snapshot covers, except for the last few, which slow followers may need (§7; rule
 * P11 in DESIGN.md).
 */
export function compact(state: State, snapshot: SnapshotMeta): void {
  const { log, role } = state;
  if (state.snapshot !== undefined && snapshot.index <= state.snapshot.index) return;
  assert(snapshot.index <= log.applied, "raft: a snapshot holds applied entries only");
  state.snapshot = snapshot;
  const position = snapshot.index <= log.base.index ? snapshot : beforeTrailingEntries(state, snapshot);
  if (position.index <= log.diskBase.index) return;
  // The log of a node that joined the cluster starts without a configuration. Do not compact to a position before the
  // first configuration entry, or the node would have no configuration after a restart.
  if (isNoConfiguration(position.configuration)) return;
  if (role.kind === "leader") retainForPeers(state, role, position.index);
  log.compactTo(position);
  state.durability.compacted(position);
  state.trace.push({ kind: "compact", index: position.index });
}

function beforeTrailingEntries({ log, settings }: State, snapshot: SnapshotMeta): SnapshotMeta {
  assert(log.chainAt(snapshot.index) === snapshot.chain, "raft: the snapshot is of this log");
  assert(
    log.metaAt(snapshot.index).configurationIndex === snapshot.configurationIndex,
    "raft: a snapshot holds the configuration in force at its index, committed with it (R8)",
  );
  const trailing = { entries: settings.trailingEntriesMax, bytes: settings.trailingBytesMax };
  return log.metaAt(log.compactionPoint(snapshot.index, trailing));
}

/**
 * Drops the oldest applied entries from memory once they exceed their limits (rule P15 in DESIGN.md). The next snapshot
 * may take minutes, or wait for disk space.
 */
export function unloadExcess(state: State): void {
  const { log, role, settings } = state;
  const { cachedEntriesMax: entries, cachedBytesMax } = settings;
  const bytes = Math.max(cachedBytesMax - log.unappliedBytes, cachedBytesMax * APPLIED_SHARE_MIN);
  const isExcessive = log.applied - log.base.index > entries || log.bytes - log.unappliedBytes > bytes;
  if (!isExcessive) return;
  const at = log.compactionPoint(log.applied, { entries: entries * KEPT_SHARE, bytes: bytes * KEPT_SHARE });
  if (role.kind === "leader") retainForPeers(state, role, at);
  log.unloadTo(at);
}
