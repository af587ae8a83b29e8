/** The backups, log files and pages of made-up clusters. */

import type { LogPage } from "../../src/client/index.ts";
import { index, NO_CONFIGURATION, nodeId, term } from "../../src/raft/index.ts";
import type { BackupManifest, LogFile, Origin, StoredBackup } from "../../src/store/index.ts";

export const HOUR_MS = 3_600_000;
export const SHOP: Origin = { clusterId: "shop", incarnations: ["a", "b", "c"] };
export const GROWN: Origin = { clusterId: "shop", incarnations: ["a", "b", "c", "d"] };
export const EMPTIED: Origin = { clusterId: "shop", incarnations: ["x", "y", "z"] };
export const RESTORED: Origin = { clusterId: "shop-2", incarnations: ["a", "b", "c", "r"] };
export const RESTORED_AGAIN: Origin = { clusterId: "shop-2", incarnations: ["a", "b", "c", "s"] };

function chainAt(at: number): number {
  return 1_000 + at;
}

export function manifest(at: number, origin: Origin = SHOP, chain: number = chainAt(at)): BackupManifest {
  const removed = origin.incarnations.map((incarnation) => ({ id: nodeId(incarnation), incarnation }));
  const configuration = { ...NO_CONFIGURATION, removed };
  const meta = { index: index(at), term: term(1), chain, configuration, configurationIndex: index(0) };
  const totals = { bytes: 1, sha256: "", digest: 0, counters: 0, revision: 0 };
  return { format: 1, createdBy: "test", clusterId: origin.clusterId, meta, ...totals };
}

export function backup(at: number, hour: number, origin: Origin = SHOP): StoredBackup {
  return { path: `backup ${at}`, createdAt: hour * HOUR_MS, manifest: manifest(at, origin) };
}

export function logFile(after: number, through: number, hour: number, origin: Origin = SHOP): LogFile {
  return {
    path: `log ${through}`,
    createdAt: hour * HOUR_MS,
    start: { ...origin, skipped: 0, index: after, chain: chainAt(after) },
    end: { index: through, chain: chainAt(through), time: hour * HOUR_MS },
  };
}

export function page(at: number, changes: Partial<LogPage> = {}): LogPage {
  const position = { index: at, applied: at, chain: chainAt(at), digest: 0, time: HOUR_MS };
  return { status: "ok", ...SHOP, skipped: 0, ...position, entries: new Uint8Array(), ...changes };
}
