/** A running backup schedule. It copies the log, makes full backups, sends both elsewhere, and reports to the cluster, all concurrently. */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type CommandFailure, commandFailure, shellWord, systemReason } from "../../base/index.ts";
import { NodeClient } from "../../client/index.ts";
import { findBackupTime, formatBackupName } from "../../store/index.ts";
import { type DownloadSource, downloadBackup } from "../download.ts";
import { publishFile } from "../files/index.ts";
import type { CommandOutput } from "../output.ts";
import { pause } from "../pause.ts";
import { RemoteCopy } from "../queues/remote-copy.ts";
import { recordBackup } from "../records.ts";
import { type CheckedBackup, testReplay, testRestore } from "../verification.ts";
import { markSaved, readSavedAt } from "./completion.ts";
import type { ScheduleDirectory } from "./directory.ts";
import { LogFollower, STRANGER_REASONS, type Stranger } from "./log-follower.ts";
import { LogHistory } from "./log-history.ts";
import { type Connection, LogSources } from "./log-sources.ts";
import type { Retention } from "./pruning.ts";
import { BackupReporter, raiseAlert } from "./reports.ts";
import { checkBackupSpace } from "./space.ts";
import { BackupTimer } from "./timer.ts";
import { BackupVolume } from "./volume.ts";

/** How often the loops check whether their next step is due. */
const CHECK_MS = 250;
/** How often the nodes' metrics are read, for the size of the state and of their disks. */
const INSPECT_MS = 60_000;
/** The self-test waits at most this long for the log's copy to reach the new backup. */
const CATCH_UP_MS = 60_000;

export interface ScheduleOutput extends CommandOutput {
  onSaved(backup: CheckedBackup, file: string): void;
  /** The self-test has passed. */
  onReplayed(durationMs: number): void;
  /** Runs `step`, and prints a `CommandFailure` or an error of the client instead of rejecting. */
  explainFailure(step: () => Promise<void>): Promise<void>;
}

interface ScheduleOptions extends Retention {
  /** This and `downloadSource` are called for each use, because the schedule outlasts a rotation of the secret. */
  readonly connection: () => Connection;
  readonly downloadSource: () => DownloadSource;
  /** `--then` */
  readonly backupCommand: string | undefined;
  readonly backupTimeoutMs: number;
  /** `--then-log` */
  readonly logCommand: string | undefined;
  readonly output: ScheduleOutput;
  readonly stop: AbortController;
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #folder: string;
  readonly #stop: AbortSignal;
  readonly #history: LogHistory;
  readonly #volume: BackupVolume;
  readonly #follower: LogFollower;
  readonly #copy: RemoteCopy;
  readonly #reporter: BackupReporter;
  readonly #timer: BackupTimer;
  /** When the directory's latest backup was saved. */
  #savedAt: number | undefined;

  constructor(options: ScheduleOptions, { folder, writer, backups, stretches }: ScheduleDirectory) {
    const { connection, output, everyMs, keep } = options;
    this.#options = options;
    this.#folder = folder;
    this.#stop = options.stop.signal;
    // A backup that a wrong clock has dated in the future must not delay the next one.
    const past = backups.filter(({ createdAt }) => createdAt <= Date.now());
    const history = new LogHistory(past.length > 0 ? past : backups, stretches.at(-1));
    this.#history = history;
    const { backupCommand, backupTimeoutMs, logCommand } = options;
    const copy = new RemoteCopy({
      ...{ folder, backups, stretches, history, backupCommand, backupTimeoutMs, logCommand, output },
      stop: this.#stop,
    });
    this.#copy = copy;
    const isUnsent = copy.isUnsent.bind(copy);
    this.#volume = new BackupVolume({ folder, history, output, everyMs, keep, isUnsent });
    this.#follower = new LogFollower({
      ...{ folder, output, history, writer },
      sources: new LogSources(connection),
      reserve: (bytes) => this.#volume.reserveFrame(bytes),
      shippedUntil: () => copy.restorableUntil,
      onFinished: () => copy.logQueue?.wake(),
    });
    this.#reporter = new BackupReporter({
      ...{ everyMs, copy, output, connection },
      follower: this.#follower,
      savedAt: () => history.backup && this.#savedAt,
    });
    const last = past.at(-1);
    const lastAt = last?.createdAt;
    this.#savedAt = last && readSavedAt(last);
    if (history.backup !== undefined && lastAt !== undefined) this.#follower.recordBackupTime(lastAt);
    const waitMs = Math.max(0, (lastAt ?? Number.NEGATIVE_INFINITY) + everyMs - Date.now());
    this.#timer = new BackupTimer(everyMs, performance.now() + waitMs);
  }

  async run(): Promise<void> {
    const { backupQueue, logQueue } = this.#copy;
    if (logQueue !== undefined && backupQueue === undefined)
      this.#options.output.warn(
        "Warning: a log cannot be restored without a backup, so the copy of --then-log raises an alert. Add --then.",
      );
    backupQueue?.wake();
    logQueue?.wake();
    // The log is followed first, so that it has no gap after the backup.
    await this.#follower.poll(this.#stop);
    const loops = [
      this.#makeBackups(),
      this.#follower.run(this.#stop),
      this.#reporter.run(this.#stop),
      this.#inspectNodes(),
    ];
    try {
      await Promise.all(loops);
    } finally {
      this.#options.stop.abort();
      await Promise.allSettled(loops);
      await Promise.all([backupQueue?.drain(), logQueue?.drain()]);
    }
    await this.#reporter.finish();
  }

  #nodes(): NodeClient[] {
    const { url, token } = this.#options.connection();
    return url.map((node) => new NodeClient(node, { token }));
  }

  async #inspectNodes(): Promise<void> {
    while (!this.#stop.aborted) {
      await this.#volume.inspectNodes(this.#nodes(), this.#stop);
      await pause(INSPECT_MS, this.#stop);
    }
  }

  async #makeBackups(): Promise<void> {
    const { output } = this.#options;
    const waitMs = (): number => this.#timer.nextMs(this.#history.needsBackup) - performance.now();
    if (waitMs() > 0) {
      const next = new Date(Date.now() + waitMs()).toISOString().slice(0, 19);
      output.warn(`${this.#folder} has a recent backup. The next one is made at ${next}Z.`);
    }
    while (!this.#stop.aborted) {
      if (waitMs() > 0) await pause(Math.min(waitMs(), CHECK_MS), this.#stop);
      else await this.#backUp();
    }
  }

  /** Prints a failure of `step`, and returns undefined. A failing disk must not end the schedule. */
  async #attempt<T>(step: () => Promise<T>): Promise<T | undefined> {
    let result: T | undefined;
    await this.#options.output.explainFailure(async () => {
      result = await step().catch((error: unknown) => {
        if (!(error instanceof Error && ("syscall" in error || error.name === "BackupError"))) throw error;
        throw commandFailure(`${this.#folder} cannot be maintained.`, systemReason(error), "check its disk");
      });
    });
    return result;
  }

  async #backUp(): Promise<void> {
    const beganMs = performance.now();
    const hadGap = this.#history.needsBackup;
    const saved = await this.#attempt(() => this.#saveBackup());
    if (saved === undefined) return this.#timer.failed(beganMs);
    this.#timer.saved(beganMs, hadGap);
    const { backup, file } = saved;
    const hasPassed = await this.#attempt(() => this.#testReplay(backup, file));
    await this.#attempt(() => this.#volume.prune(backup.meta.index, hasPassed === true));
  }

  #refuse(stranger: Stranger): CommandFailure {
    return commandFailure(
      `No backup was added to ${this.#folder}, and none was deleted.`,
      STRANGER_REASONS[stranger],
      `raftally restore ${shellWord(this.#folder)}, or an empty directory for the schedule if the cluster is right`,
    );
  }

  /** Returns undefined if the schedule was stopped before the download was complete. */
  async #saveBackup(): Promise<{ readonly backup: CheckedBackup; readonly file: string } | undefined> {
    const { downloadSource, output } = this.#options;
    const follower = this.#follower;
    if (follower.stranger !== undefined) throw this.#refuse(follower.stranger);
    const file = join(this.#folder, formatBackupName(Date.now()));
    const part = `${file}.part`;
    try {
      await this.#volume.beginBackup(follower.source !== undefined);
      await Promise.all(this.#nodes().map((node) => checkBackupSpace(node, this.#folder, this.#stop)));
      if (this.#stop.aborted) return undefined;
      const time = follower.source?.page.time;
      const source = await downloadBackup(downloadSource(), part, {
        output,
        stop: this.#stop,
      }).catch((error: unknown) => {
        if (!this.#stop.aborted) throw error;
        output.warn("The schedule was stopped during a backup. The unfinished backup is discarded.");
      });
      if (source === undefined) return undefined;
      const backup = await testRestore(part, this.#folder);
      const verdict = follower.stranger ?? this.#history.judgeBackup(backup);
      if (verdict === "foreign" || verdict === "reverted") {
        await raiseAlert(source.node);
        throw this.#refuse(verdict);
      }
      const savedAt = markSaved(part);
      publishFile(part, file);
      this.#savedAt = savedAt;
      this.#history.addBackup(backup);
      // A node that is cut off from the others reports no time, and its backup may lack recent writes.
      follower.recordBackupTime(time || findBackupTime(this.#folder, backup));
      this.#copy.backupQueue?.wake();
      this.#reporter.onBackupSaved();
      output.onSaved(backup, file);
      await recordBackup(source, backup, output);
      return { backup, file };
    } finally {
      this.#volume.endBackup();
      await rm(part, { force: true });
    }
  }

  /** Returns false if the test was interrupted, and true even if there was no log to replay. */
  async #testReplay({ verified, meta }: CheckedBackup, file: string): Promise<boolean> {
    if (!verified) return true;
    const isWaiting = (): boolean =>
      this.#follower.source !== undefined &&
      this.#follower.isCopying &&
      (this.#history.position?.index ?? 0) < meta.index;
    const deadline = AbortSignal.any([this.#stop, AbortSignal.timeout(CATCH_UP_MS)]);
    while (isWaiting() && !deadline.aborted) await pause(CHECK_MS, deadline);
    if (isWaiting() && this.#stop.aborted) return false;
    const beganMs = performance.now();
    try {
      const result = await testReplay(file, this.#folder, this.#stop);
      if (result !== "equal") return result === "uncovered";
      const selfTestMs = Math.ceil(performance.now() - beganMs);
      this.#reporter.onSelfTest({ selfTestMs, selfTestFailed: false });
      this.#options.output.onReplayed(selfTestMs);
      return true;
    } catch (error) {
      this.#reporter.onSelfTest({ selfTestFailed: true });
      throw error;
    }
  }
}
