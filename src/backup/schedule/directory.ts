/** Prepares the directory of a schedule. */

import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { systemReason } from "../../base/index.ts";
import {
  LogWriter,
  listStoredBackups,
  listStretches,
  lockDirectory,
  type StoredBackup,
  type Stretch,
} from "../../store/index.ts";
import type { Output } from "../output.ts";

const LEFTOVER = /^(?:raftally-.+Z\.backup\.part|\.raftally-trial-.+)$/;

export interface ScheduleDirectory {
  readonly folder: string;
  readonly writer: LogWriter;
  readonly backups: readonly StoredBackup[];
  readonly stretches: readonly Stretch[];
  readonly lock: ReturnType<typeof lockDirectory>;
}

/** Creates and locks the folder, and lists its files. The caller releases the lock. */
export async function openScheduleDirectory(folder: string, output: Output): Promise<ScheduleDirectory> {
  mkdirSync(folder, { recursive: true });
  const lock = lockDirectory(folder);
  try {
    removeLeftovers(folder, output);
    const writer = await LogWriter.open(folder);
    return {
      folder,
      writer,
      backups: await listStoredBackups(folder),
      stretches: listStretches(folder),
      lock,
    };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** A killed backup can leave temporary files three times as large as the cluster's whole state. */
function removeLeftovers(folder: string, output: Output): void {
  for (const name of readdirSync(folder).filter((one) => LEFTOVER.test(one))) {
    const path = join(folder, name);
    try {
      rmSync(path, { recursive: true, force: true });
    } catch (error) {
      output.warn(`(the unusable file ${path} could not be deleted: ${systemReason(error)})`);
    }
  }
}
