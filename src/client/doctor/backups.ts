import { formatTimeSpan } from "../../base/index.ts";
import { backupLogFindings, findLatestBackupLog } from "./backup-log.ts";
import type { Finding } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

export function backupFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  const log = findLatestBackupLog(nodes);
  return [...overdueFindings(nodes), ...(log === undefined ? [] : backupLogFindings(log))];
}

/** The latest due time counts, as in the alert RaftallyBackupMissing, because a node that is behind reports an old one. */
function overdueFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  const dueInMs = nodes.flatMap(({ backupDueInMs }) => backupDueInMs ?? []);
  const overdueMs = -Math.max(...dueInMs);
  if (dueInMs.length === 0 || overdueMs <= 0) return [];
  // A node that is behind may still report a one-off backup from before the latest due time.
  const ageMs = Math.min(...nodes.flatMap(({ oneOffBackupAgeMs }) => oneOffBackupAgeMs ?? []));
  const hasOneOff = ageMs < overdueMs;
  const oneOff = hasOneOff ? ` The last one-off backup is ${formatTimeSpan(Math.max(0, ageMs))} old.` : "";
  return [
    {
      code: "backup-overdue",
      severity: hasOneOff ? "note" : "warning",
      about: "the cluster",
      what: `The scheduled backup is overdue by ${formatTimeSpan(overdueMs)}.${oneOff}`,
      todo: "Check that raftally backup --every is running, and read its output. With --then, a backup counts once it is sent. If you have stopped the schedule permanently, run raftally backup --end-schedule.",
      section: "Back up and restore",
    },
  ];
}
