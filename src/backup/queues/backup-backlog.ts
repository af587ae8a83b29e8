/** The backups that `--then` has yet to accept. The newest goes first, because a restore needs it most. */

import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import {
  backupOrigin,
  findBackupTime,
  listStoredBackups,
  type Origin,
  type StoredBackup,
} from "../../store/index.ts";
import { readSavedAt } from "../schedule/completion.ts";
import type { Backlog } from "./shipping-queue.ts";
import { ShippingRecord } from "./shipping-record.ts";

const RECORD_FILE = "shipped-backups";

export interface SentBackup extends Origin {
  readonly createdAt: number;
  readonly index: number;
  /** The backup has every write that was acknowledged before this cluster time; 0 if unknown. */
  readonly time: number;
  /** When the backup would have arrived if the first attempt had succeeded, by the schedule's clock. Retries postpone no alert. */
  readonly completedAt: number;
}

interface SentBackups {
  /** The names of the accepted backups that the directory still has. */
  readonly names: readonly string[];
  readonly latest?: SentBackup | undefined;
  /** True if the last accepted backup was older than `latest`. */
  readonly endsWithOlder?: boolean;
}

export class BackupBacklog implements Backlog<StoredBackup> {
  readonly #folder: string;
  readonly #record: ShippingRecord<SentBackups>;
  #sent: SentBackups;

  /** @param backups - those in the directory. */
  constructor(folder: string, command: string, backups: readonly StoredBackup[]) {
    this.#folder = folder;
    this.#record = new ShippingRecord(join(folder, RECORD_FILE), command);
    const { content = { names: [] }, isSameCommand } = this.#record.read() ?? {};
    const newest = basename(backups.toSorted(compareNewestFirst)[0]?.path ?? "");
    this.#sent = isSameCommand ? content : { names: content.names.filter((name) => name !== newest) };
  }

  /** The newest backup in the copy. */
  get latest(): SentBackup | undefined {
    return this.#sent.latest;
  }

  isUnsent({ path }: StoredBackup): boolean {
    return !this.#sent.names.includes(basename(path));
  }

  /** A command may copy each backup to one fixed name, so the newest is sent again after any older one. */
  async listUnsent(): Promise<readonly StoredBackup[]> {
    const backups = (await listStoredBackups(this.#folder)).toSorted(compareNewestFirst);
    const unsent = backups.filter((backup) => this.isUnsent(backup));
    const last = unsent.at(-1);
    const endsWithOlder = last === undefined ? this.#sent.endsWithOlder : last !== backups[0];
    return endsWithOlder ? [...unsent, ...backups.slice(0, 1)] : unsent;
  }

  async send(backup: StoredBackup, command: () => Promise<void>): Promise<void> {
    const { path, createdAt, manifest } = backup;
    const savedAt = readSavedAt(backup);
    const beganMs = performance.now();
    await command();
    const completedAt = savedAt + Math.ceil(performance.now() - beganMs);
    let { latest } = this.#sent;
    const isOlder = latest !== undefined && compareNewestFirst(backup, latest) > 0;
    if (!isOlder) {
      const time = findBackupTime(this.#folder, manifest);
      latest = { ...backupOrigin(manifest), createdAt, index: manifest.meta.index, time, completedAt };
    }
    const names = this.#sent.names.filter((name) => existsSync(join(this.#folder, name)));
    this.#sent = { names: [...new Set([...names, basename(path)])], latest, endsWithOlder: isOlder };
    this.#record.write(this.#sent);
  }
}

type Dated = Pick<StoredBackup, "createdAt">;

/** A backup that a wrong clock has dated in the future counts as the oldest. */
function compareNewestFirst(a: Dated, b: Dated): number {
  const now = Date.now();
  const rank = ({ createdAt }: Dated): number => (createdAt > now ? 0 : createdAt);
  return rank(b) - rank(a);
}
