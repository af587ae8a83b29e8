/** The copy that `--then` and `--then-log` make. Each command has its own queue, so that neither waits for the other. */

import { type LogFile, relate, type StoredBackup, type Stretch } from "../../store/index.ts";
import type { CommandOutput } from "../output.ts";
import type { LogHistory } from "../schedule/log-history.ts";
import { BackupBacklog, type SentBackup } from "./backup-backlog.ts";
import { LogBacklog } from "./log-backlog.ts";
import { ShippingQueue } from "./shipping-queue.ts";

const LOG_COMMAND_TIMEOUT_MS = 600_000;

interface CopyOptions {
  readonly folder: string;
  readonly backups: readonly StoredBackup[];
  readonly stretches: readonly Stretch[];
  readonly history: LogHistory;
  readonly backupCommand: string | undefined;
  readonly backupTimeoutMs: number;
  readonly logCommand: string | undefined;
  readonly output: CommandOutput;
  readonly stop: AbortSignal;
}

type Queue = Pick<ShippingQueue<LogFile>, "wake" | "drain">;

export class RemoteCopy {
  readonly #history: LogHistory;
  readonly #backups: BackupBacklog | undefined;
  readonly #log: LogBacklog | undefined;
  /** Undefined without `--then`. */
  readonly backupQueue: Queue | undefined;
  /** Undefined without `--then-log`. */
  readonly logQueue: Queue | undefined;

  constructor(options: CopyOptions) {
    const { folder, backups, stretches, history, backupCommand, logCommand, output, stop } = options;
    this.#history = history;
    if (backupCommand !== undefined) {
      this.#backups = new BackupBacklog(folder, backupCommand, backups);
      const command = { command: backupCommand, timeoutMs: options.backupTimeoutMs };
      this.backupQueue = new ShippingQueue(this.#backups, { option: "--then", ...command, output, stop });
    }
    if (logCommand !== undefined) {
      const backupIndex = history.backup?.index ?? 0;
      this.#log = new LogBacklog({ folder, command: logCommand, stretches, backupIndex });
      const command = { command: logCommand, timeoutMs: LOG_COMMAND_TIMEOUT_MS };
      this.logQueue = new ShippingQueue(this.#log, { option: "--then-log", ...command, output, stop });
    }
  }

  /** The newest backup in the copy, unless a restore has replaced its cluster. */
  get latestBackup(): SentBackup | undefined {
    const latest = this.#backups?.latest;
    return latest !== undefined && this.#history.isCurrent(latest) ? latest : undefined;
  }

  /**
   * A restore of the copy alone has every write before this cluster time. It is 0 if no sent backup leads to the copy's last
   * stretch, which `raftally restore` refuses, and undefined without `--then-log`.
   */
  get restorableUntil(): number | undefined {
    if (this.#log === undefined) return undefined;
    const backup = this.latestBackup;
    const { stretch } = this.#log;
    if (backup === undefined) return 0;
    if (stretch === undefined || relate(stretch.start, backup) !== "same") return backup.time;
    // A backup beyond the stretch's end has all writes of the stretch too.
    return backup.index < stretch.start.index ? 0 : Math.max(backup.time, stretch.end.time);
  }

  /** False for a file that no command is meant to get. */
  isUnsent(file: StoredBackup | LogFile): boolean {
    return ("end" in file ? this.#log?.isUnsent(file) : this.#backups?.isUnsent(file)) ?? false;
  }
}
