/** Judges the copy of the log that a backup schedule makes. The thresholds are those of the alerts. */

import { formatTimeSpan, formatTimeSpanUp, type MetricsText } from "../../base/index.ts";
import type { BackupStatus } from "../index.ts";
import type { Finding } from "./finding.ts";

export type BackupLog = NonNullable<BackupStatus["log"]>;

/** A node that the schedule does not poll learns of its progress once a minute, and `--then-log` gets a file once a minute. */
const LAG_MS_MAX = 300_000;
/** The lag of a copy that cannot be restored counts from 1970. No real lag reaches these 31 years. */
const UNRESTORABLE_LAG_MS = 1e12;
const SELF_TEST_MS_MAX = 900_000;

export function parseBackupLog(metrics: MetricsText): BackupLog | undefined {
  const findLag = (copy: string): number | undefined =>
    metrics.samples("raftally_backup_log_lag_seconds").find(({ labels }) => labels["copy"] === copy)?.value;
  const lag = findLag("directory");
  const shippedLag = findLag("then-log");
  const selfTestMs = metrics.value("raftally_backup_self_test_seconds") * 1_000;
  if (lag === undefined) return undefined;
  return {
    lagMs: lag * 1_000,
    ...(shippedLag !== undefined && { shippedLagMs: shippedLag * 1_000 }),
    ...(!Number.isNaN(selfTestMs) && { selfTestMs }),
    selfTestFailed: metrics.value("raftally_backup_self_test_failed") === 1,
  };
}

/** The node that the schedule has polled last knows best. */
export function findLatestBackupLog(
  nodes: readonly { readonly backupLog?: BackupLog }[],
): BackupLog | undefined {
  return nodes.flatMap(({ backupLog }) => backupLog ?? []).sort((a, b) => a.lagMs - b.lagMs)[0];
}

/** Returns how many ms of writes a restore of the copy would lose at most; undefined if there is no copy, or it cannot be restored. */
export function findCopyLoss({ shippedLagMs }: BackupLog): number | undefined {
  return shippedLagMs !== undefined && shippedLagMs <= UNRESTORABLE_LAG_MS ? shippedLagMs : undefined;
}

export function describeBackupLog(log: BackupLog): string {
  const copyLossMs = findCopyLoss(log);
  const shipped =
    copyLossMs === undefined
      ? ""
      : `, or ${formatTimeSpanUp(copyLossMs)} from the copy of --then and --then-log`;
  return `A restore of the schedule's directory would lose at most ${formatTimeSpanUp(log.lagMs)} of writes${shipped}.`;
}

export function backupLogFindings({
  lagMs,
  shippedLagMs = 0,
  selfTestMs = 0,
  selfTestFailed,
}: BackupLog): Finding[] {
  const findings: Finding[] = [];
  const warn = (finding: Pick<Finding, "code" | "what" | "todo">): void =>
    void findings.push({
      ...finding,
      severity: "warning",
      about: "the cluster",
      section: "Back up and restore",
    });
  if (lagMs > LAG_MS_MAX)
    warn({
      code: "backup-log-behind",
      what: `The log is not being copied, so a restore would lose up to ${formatTimeSpanUp(lagMs)} of writes.`,
      todo: "Check that raftally backup --every is running, and read its output. If you have stopped it permanently, run raftally backup --end-schedule.",
    });
  if (shippedLagMs > UNRESTORABLE_LAG_MS)
    warn({
      code: "backup-copy-incomplete",
      what: "The copy of --then-log cannot be restored to its end, because --then has sent no backup that leads to its log.",
      todo: "Unless a backup is being sent right now, read the output of raftally backup --every, and add or fix the --then command.",
    });
  // The copy of a directory that is behind is behind too.
  else if (shippedLagMs > LAG_MS_MAX && lagMs <= LAG_MS_MAX)
    warn({
      code: "backup-log-behind",
      what: `A restore of the copy of --then-log would lose up to ${formatTimeSpanUp(shippedLagMs)} of writes.`,
      todo: "Read the output of raftally backup --every, and fix the --then-log command.",
    });
  if (selfTestFailed === true)
    warn({
      code: "backup-self-test-failed",
      what: "The previous backup and the log could not be replayed into the last backup, so the schedule prunes nothing.",
      todo: "Read the output of raftally backup --every, and check the disk of its directory.",
    });
  if (selfTestMs > SELF_TEST_MS_MAX)
    warn({
      code: "backup-replay-slow",
      what: `Replaying the log between two backups took ${formatTimeSpan(selfTestMs)}. A restore can take as long.`,
      todo: "Shorten --every, and raise --keep to cover the same days.",
    });
  return findings;
}
