/** A backup schedule's reports to the cluster, for the alerts, the doctor and the dashboard. */

import { BadResponse, type LogReport, NodeClient } from "../../client/index.ts";
import type { Output } from "../output.ts";
import { pause } from "../pause.ts";
import type { RemoteCopy } from "../queues/remote-copy.ts";
import type { LogFollower } from "./log-follower.ts";
import type { Connection } from "./log-sources.ts";

/** A backup is overdue once it is this many ms late. */
const ALERT_GRACE_MS = 600_000;
const CHECK_MS = 250;
const REPORT_MS = 60_000;
const RETRY_MS = 5_000;
/** How long the reports that are pending may delay a stop. */
const LAST_REPORT_MS = 1_000;
const REQUEST = { timeoutMs: 10_000 } as const;

type SelfTest = Pick<LogReport, "selfTestMs" | "selfTestFailed">;

interface ReporterOptions {
  readonly connection: () => Connection;
  readonly everyMs: number;
  readonly follower: LogFollower;
  readonly copy: RemoteCopy;
  /** When the current cluster's latest backup was saved, by the schedule's clock; undefined if it has none. */
  readonly savedAt: () => number | undefined;
  readonly output: Output;
}

export class BackupReporter {
  readonly #options: ReporterOptions;
  #selfTest: SelfTest = {};
  #hasSaved = false;
  /** The completion of the backup from which the stored due time was derived; 0 for no backup. */
  #announcedFor: number | undefined;
  #announceDueMs = 0;
  #hasWarned = false;
  #reportDueMs = 0;
  #coverage = { copiedUntil: 0, shippedUntil: 0 };

  constructor(options: ReporterOptions) {
    this.#options = options;
  }

  onBackupSaved(): void {
    this.#hasSaved = true;
    this.#hasWarned = false;
    this.#reportDueMs = 0;
  }

  onSelfTest(result: SelfTest): void {
    this.#selfTest = result;
    this.#reportDueMs = 0;
  }

  /** The due time goes first, because storing it removes the report on the log. */
  async run(stop: AbortSignal): Promise<void> {
    for (; !stop.aborted; await pause(CHECK_MS, stop)) {
      await this.#announce(stop);
      await this.#reportLog(stop);
    }
  }

  /** Sends the reports that the stop has interrupted. */
  async finish(): Promise<void> {
    const signal = AbortSignal.timeout(LAST_REPORT_MS);
    await this.#announce(signal);
    await this.#reportLog(signal);
  }

  /** Tells the cluster when the next backup is due, at the start and after each backup. With `--then`, only sent backups count. */
  async #announce(signal: AbortSignal): Promise<void> {
    const { connection, follower, copy, savedAt, output } = this.#options;
    // A cluster that is not known to be the directory's must keep its due time, or its alert would end.
    if (follower.stranger !== undefined || (follower.source === undefined && !this.#hasSaved)) return;
    const completedAt = (copy.backupQueue === undefined ? savedAt() : copy.latestBackup?.completedAt) ?? 0;
    if (completedAt === this.#announcedFor || performance.now() < this.#announceDueMs) return;
    this.#reportDueMs = 0;
    const { url: urls, token } = connection();
    const reasons: string[] = [];
    let isRefused = true;
    for (const url of urls) {
      try {
        await this.#storeDueTime(new NodeClient(url, { token }), completedAt, signal);
        this.#announcedFor = completedAt;
        return;
      } catch (error) {
        if (signal.aborted) return;
        isRefused &&= isForbidden(error);
        reasons.push(
          `${url} ${error instanceof BadResponse ? `answered ${error.status}` : "did not answer"}`,
        );
      }
    }
    if (isRefused) this.#announcedFor = completedAt;
    else this.#announceDueMs = performance.now() + RETRY_MS;
    // Wrong credentials or a cluster that is down fail the backup too, whose message has the remedy.
    if (this.#hasSaved && !this.#hasWarned)
      output.warn(
        "(the backup schedule was not recorded, so no alert will fire if the next backup is missed: " +
          `${reasons.join(", ")})`,
      );
    this.#hasWarned = this.#hasSaved;
  }

  /** The time is sent as a duration, because this machine's clock may differ from the cluster's. */
  async #storeDueTime(node: NodeClient, completedAt: number, signal: AbortSignal): Promise<void> {
    const { everyMs, copy } = this.#options;
    const request = { ...REQUEST, signal };
    let leftMs = completedAt + everyMs + ALERT_GRACE_MS - Date.now();
    if (leftMs <= 0) {
      // A copy without a backup cannot be restored, so it gets no grace period.
      leftMs = completedAt === 0 && copy.backupQueue === undefined ? ALERT_GRACE_MS : 1;
      // Only a backup postpones the due time, or a schedule that keeps restarting would never be overdue.
      const { due } = await node.backupStatus(request);
      if (due !== undefined && Date.parse(due) <= Date.now() + leftMs) return;
    }
    await node.announceBackup(`${Math.ceil(leftMs)}ms`, request);
  }

  async #reportLog(signal: AbortSignal): Promise<void> {
    const { follower, copy } = this.#options;
    const shippedUntil = copy.restorableUntil;
    const before = this.#coverage;
    this.#coverage = { copiedUntil: follower.copiedUntil ?? 0, shippedUntil: shippedUntil ?? 0 };
    // The nodes must not keep promising more than a restore would get.
    if (this.#coverage.copiedUntil < before.copiedUntil || this.#coverage.shippedUntil < before.shippedUntil)
      this.#reportDueMs = 0;
    if (performance.now() < this.#reportDueMs) return;
    this.#reportDueMs = performance.now() + REPORT_MS;
    if (await reportLog(follower, { shippedUntil, ...this.#selfTest }, signal)) return;
    this.#reportDueMs = signal.aborted ? 0 : Math.min(this.#reportDueMs, performance.now() + RETRY_MS);
  }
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
async function reportLog(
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
