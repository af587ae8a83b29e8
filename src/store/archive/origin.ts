/** Decides whether two backups, log files or nodes belong to the same cluster. */

import type { Configuration } from "../../raft/index.ts";
import type { BackupManifest } from "../types.ts";

export interface Origin {
  readonly clusterId: string;
  /** The incarnations of all members, past and present. A cluster that restarted empty keeps its ID, but none of these. */
  readonly incarnations: readonly string[];
}

export function listIncarnations({ members, removed }: Configuration): string[] {
  return [...members, ...removed].map(({ incarnation }) => incarnation);
}

export function backupOrigin({ clusterId, meta }: BackupManifest): Origin {
  return { clusterId, incarnations: listIncarnations(meta.configuration) };
}

/**
 * A restored cluster has a new ID, and lists the nodes of the old one as removed. Two restores may choose the same new ID.
 * Each then has nodes that the other lacks, whereas the list of one cluster only grows.
 */
export function relate(a: Origin, b: Origin): "same" | "restored" | "unrelated" {
  const shared = a.incarnations.filter((incarnation) => b.incarnations.includes(incarnation)).length;
  if (shared === 0) return "unrelated";
  const hasGrown = shared === Math.min(a.incarnations.length, b.incarnations.length);
  return a.clusterId === b.clusterId && hasGrown ? "same" : "restored";
}
