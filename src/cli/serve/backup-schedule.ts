/** A running backup schedule. It copies the log, makes full backups, and reports to the cluster, all concurrently. */

import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { formatTimeSpan } from "../../base/index.ts";
import { type LogReport, NodeClient } from "../../client/index.ts";
import { formatBackupName, type LogWriter, type StoredBackup, type Stretch } from "../../node/index.ts";
import {
  type BACKUP_OPTIONS,
  type CheckedBackup,
  type CommandFailure,
  commandFailure,
  copyState,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printManifest,
  publishFile,
  recordBackup,
  shellWord,
  systemReason,
  type Terminal,
} from "../shared/index.ts";
import type { Retention } from "./backup-pruning.ts";
import { announce, raiseAlert, reportLog } from "./backup-reports.ts";
import { checkBackupSpace } from "./backup-space.ts";
import { BackupTimer } from "./backup-timer.ts";
import { testReplay, testRestore } from "./backup-verification.ts";
import { BackupVolume } from "./backup-volume.ts";
import { LogFollower, STRANGER_REASONS, type Stranger } from "./log-follower.ts";
import { LogHistory } from "./log-history.ts";
import { LogShipper } from "./log-shipper.ts";
import { LogSources } from "./log-sources.ts";
import { pause } from "./pause.ts";
import { runPostCommand } from "./post-command.ts";

/** How often the loops check whether their next step is due. */
const CHECK_MS = 250;
const REPORT_MS = 60_000;
const REPORT_RETRY_MS = 5_000;
/** How often the nodes' metrics are read, for the size of the state and of their disks. */
const INSPECT_MS = 60_000;
/** The self-test waits at most this long for the log's copy to reach the new backup. */
const CATCH_UP_MS = 60_000;

type Options = ParsedBy<typeof BACKUP_OPTIONS>;

export interface ScheduleDirectory {
  readonly folder: string;
  readonly writer: LogWriter;
  readonly backups: readonly StoredBackup[];
  readonly lastStretch: Stretch | undefined;
}

interface ScheduleOptions extends Retention {
  /** Returns the command's options, with the current secret. */
  readonly reload: () => Options;
  readonly terminal: Terminal;
  readonly stop: AbortController;
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  readonly #folder: string;
  readonly #stop: AbortSignal;
  readonly #history: LogHistory;
  readonly #volume: BackupVolume;
  readonly #follower: LogFollower;
  readonly #shipper: LogShipper | undefined;
  readonly #timer: BackupTimer;
  #selfTest: Pick<LogReport, "selfTestMs" | "selfTestFailed"> = {};
  #reportDueMs = 0;

  constructor(options: ScheduleOptions, { folder, writer, backups, lastStretch }: ScheduleDirectory) {
    const { reload, terminal, everyMs, keep } = options;
    this.#options = options;
    this.#folder = folder;
    this.#stop = options.stop.signal;
    // A backup that a wrong clock has dated in the future must not delay the next one.
    const past = backups.filter(({ createdAt }) => createdAt <= Date.now());
    const history = new LogHistory(past.length > 0 ? past : backups, lastStretch);
    this.#history = history;
    this.#volume = new BackupVolume({ folder, history, terminal, everyMs, keep });
    const { logCommand: command } = reload().values;
    this.#shipper =
      command === undefined ? undefined : new LogShipper({ folder, command, terminal, stop: this.#stop });
    this.#follower = new LogFollower({
      ...{ folder, terminal, history, writer },
      sources: new LogSources(() => reload().values),
      reserve: (bytes) => this.#volume.reserveFrame(bytes),
      shippedUntil: () => this.#shipper?.shippedUntil,
      onFinished: () => void this.#shipper?.ship(),
    });
    const lastAt = past.at(-1)?.createdAt;
    if (history.backup !== undefined && lastAt !== undefined) this.#follower.recordBackupTime(lastAt);
    const waitMs = Math.max(0, (lastAt ?? Number.NEGATIVE_INFINITY) + everyMs - Date.now());
    this.#timer = new BackupTimer(everyMs, performance.now() + waitMs);
  }

  async run(): Promise<void> {
    void this.#shipper?.ship();
    // The log is followed first, so that it has no gap after the backup.
    await this.#follower.poll(this.#stop);
    const loops = [this.#makeBackups(), this.#follower.run(this.#stop), this.#report(), this.#inspectNodes()];
    try {
      await Promise.all(loops);
    } finally {
      this.#options.stop.abort();
      await Promise.allSettled(loops);
    }
    await this.#shipper?.ship();
  }

  #nodes(): NodeClient[] {
    const { url, token } = this.#options.reload().values;
    return url.map((node) => new NodeClient(node, { token }));
  }

  async #inspectNodes(): Promise<void> {
    while (!this.#stop.aborted) {
      await this.#volume.inspectNodes(this.#nodes(), this.#stop);
      await pause(INSPECT_MS, this.#stop);
    }
  }

  async #report(): Promise<void> {
    for (; !this.#stop.aborted; await pause(CHECK_MS, this.#stop)) {
      if (performance.now() < this.#reportDueMs) continue;
      this.#reportDueMs = performance.now() + REPORT_MS;
      const details = { shippedUntil: this.#shipper?.shippedUntil, ...this.#selfTest };
      if (!(await reportLog(this.#follower, details, this.#stop)))
        this.#reportDueMs = Math.min(this.#reportDueMs, performance.now() + REPORT_RETRY_MS);
    }
  }

  async #makeBackups(): Promise<void> {
    const { terminal } = this.#options;
    const waitMs = (): number => this.#timer.nextMs(this.#history.needsBackup) - performance.now();
    if (waitMs() > 0) {
      const next = new Date(Date.now() + waitMs()).toISOString().slice(0, 19);
      terminal.error(`${this.#folder} has a recent backup. The next one is made at ${next}Z.`);
    }
    while (!this.#stop.aborted) {
      if (waitMs() > 0) await pause(Math.min(waitMs(), CHECK_MS), this.#stop);
      else await this.#backUp();
    }
  }

  /** Prints a failure of `step`, and returns undefined. A failing disk must not end the schedule. */
  async #attempt<T>(step: () => Promise<T>): Promise<T | undefined> {
    const { reload, terminal } = this.#options;
    let result: T | undefined;
    await explainingErrors(reload(), terminal, `back up the cluster to ${this.#folder}`, async () => {
      result = await step().catch((error: unknown) => {
        if (!(error instanceof Error && ("syscall" in error || error.name === "BackupError"))) throw error;
        throw commandFailure(`${this.#folder} cannot be maintained.`, systemReason(error), "check its disk");
      });
      return EXIT.done;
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
    await this.#attempt(() => this.#handOver(file));
    this.#reportDueMs = 0;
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

  /** Returns undefined if the schedule was stopped before the download. */
  async #saveBackup(): Promise<{ readonly backup: CheckedBackup; readonly file: string } | undefined> {
    const { reload, terminal } = this.#options;
    const follower = this.#follower;
    if (follower.stranger !== undefined) throw this.#refuse(follower.stranger);
    const file = join(this.#folder, formatBackupName(Date.now()));
    const part = `${file}.part`;
    try {
      await this.#volume.beginBackup(follower.source !== undefined);
      await Promise.all(this.#nodes().map((node) => checkBackupSpace(node, this.#folder, this.#stop)));
      if (this.#stop.aborted) return undefined;
      const time = follower.source?.page.time || Date.now();
      const source = await copyState(reload(), part, { terminal, stop: this.#stop });
      const backup = await testRestore(part, this.#folder);
      const verdict = follower.stranger ?? this.#history.judgeBackup(backup);
      if (verdict === "foreign" || verdict === "reverted") {
        await raiseAlert(source);
        throw this.#refuse(verdict);
      }
      publishFile(part, file);
      this.#history.addBackup(backup);
      follower.recordBackupTime(time);
      printManifest(backup, file, { json: reload().values.json, terminal });
      await recordBackup(source, backup, terminal);
      return { backup, file };
    } finally {
      this.#volume.endBackup();
      await rm(part, { force: true });
    }
  }

  /** If the --then command fails, the due time stays, so that the alert fires. */
  async #handOver(file: string): Promise<void> {
    const { reload, everyMs, terminal } = this.#options;
    const { postCommand: command } = reload().values;
    if (command !== undefined)
      await runPostCommand(file, { option: "--then", command }, terminal, this.#stop);
    await announce(reload().values, everyMs, terminal);
  }

  /** Returns false if the test was interrupted, and true even if there was no log to replay. */
  async #testReplay({ verified, meta }: CheckedBackup, file: string): Promise<boolean> {
    // The --then command may have moved the file.
    if (!verified || !existsSync(file)) return true;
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
      this.#selfTest = { selfTestMs, selfTestFailed: false };
      if (!this.#options.reload().values.json)
        this.#options.terminal.out(
          `the previous backup and the log replay to the same digest in ${formatTimeSpan(selfTestMs)}`,
        );
      return true;
    } catch (error) {
      this.#selfTest = { selfTestFailed: true };
      throw error;
    } finally {
      this.#reportDueMs = 0;
    }
  }
}
