import { rmSync } from "node:fs";
import type { Disk } from "../disk.ts";
import { openToRead, readSettings } from "../state/sqlite-schema.ts";
import { extractBackup } from "./backup-read.ts";

export interface StoredSettings {
  /** The last log entry that the state has applied. */
  readonly index: number;
  readonly settings: ReadonlyMap<string, string>;
}

export function readStateSettings(state: string): ReadonlyMap<string, string> {
  using database = openToRead(state);
  return new Map(readSettings(database).map(({ name, value }) => [name, value]));
}

/**
 * Unpacks the whole backup to the file `scratch`, and removes that file again.
 * @throws {BackupError} (rejects) like `extractBackup`.
 */
export async function readBackupSettings(file: string, scratch: string, disk: Disk): Promise<StoredSettings> {
  try {
    const { meta } = await extractBackup(file, scratch, disk);
    return { index: meta.index, settings: readStateSettings(scratch) };
  } finally {
    rmSync(scratch, { force: true });
  }
}
