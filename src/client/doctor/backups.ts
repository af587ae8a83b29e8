import { formatTimeSpan } from "../../base/index.ts";
import type { Finding } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

/** The latest due time counts, as in the alert RaftallyBackupMissing, because a node that is behind reports an old one. */
export function backupFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  const dueInMs = nodes.flatMap(({ backupDueInMs }) => backupDueInMs ?? []);
  const overdueMs = -Math.max(...dueInMs);
  if (dueInMs.length === 0 || overdueMs <= 0) return [];
  return [
    {
      code: "backup-overdue",
      severity: "warning",
      about: "the cluster",
      what: `The scheduled backup is overdue by ${formatTimeSpan(overdueMs)}.`,
      todo: "Check that raftally backup --every is running, and read its output.",
      section: "Back up and restore",
    },
  ];
}
