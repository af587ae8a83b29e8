/** A backup schedule's reports to the cluster, for the alerts, the doctor and the dashboard. */

import { BadResponse, type LogReport, NodeClient } from "../../client/index.ts";
import type { Terminal } from "../shared/index.ts";
import type { LogFollower } from "./log-follower.ts";
import type { Connection } from "./log-sources.ts";

/** The cluster's alert for a missed backup fires if the next backup is overdue by more than this many ms. */
const ALERT_GRACE_MS = 600_000;
const REQUEST = { timeoutMs: 10_000 } as const;

/** Tells the cluster when the next backup is due, so that an alert fires if that backup is missed. */
export async function announce(
  { url, token }: Connection,
  everyMs: number,
  terminal: Terminal,
): Promise<void> {
  const next = `${Math.ceil((everyMs + ALERT_GRACE_MS) / 1_000)}s`;
  const reasons: string[] = [];
  for (const node of url) {
    try {
      return await new NodeClient(node, { token }).announceBackup(next, REQUEST);
    } catch (error) {
      reasons.push(`${node} ${error instanceof BadResponse ? `answered ${error.status}` : "did not answer"}`);
    }
  }
  terminal.error(
    "(the backup schedule was not recorded, so no alert will fire if the next backup is missed: " +
      `${reasons.join(", ")})`,
  );
}

/** A node without a cluster secret accepts no reports, so an early retry is useless. */
function isForbidden(error: unknown): boolean {
  return error instanceof BadResponse && (error.status === 401 || error.status === 403);
}

/** A cluster that has lost its data may expect no backup, so its alert would never fire. Never rejects. */
export async function raiseAlert(node: NodeClient): Promise<boolean> {
  try {
    if ((await node.backupStatus(REQUEST)).due === undefined) await node.announceBackup("1s", REQUEST);
    return true;
  } catch (error) {
    return isForbidden(error);
  }
}

/** Returns false if the report should be retried soon. A failure needs no message, because the follower reports its cause. */
export async function reportLog(
  { source, stranger, strangerNode, copiedUntil }: LogFollower,
  details: Omit<LogReport, "copiedUntil">,
  signal: AbortSignal,
): Promise<boolean> {
  if (strangerNode !== undefined && !(await raiseAlert(strangerNode))) return false;
  // A foreign cluster may have a schedule of its own, whose report must stay.
  if (stranger === "foreign") return true;
  const node = source?.node ?? strangerNode;
  if (node === undefined || copiedUntil === undefined) return false;
  return await node
    .reportBackupLog({ copiedUntil, ...details }, { ...REQUEST, signal })
    .then(() => true, isForbidden);
}
