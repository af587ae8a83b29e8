import { copyFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, it } from "vitest";
import { BackupBacklog } from "../../../src/backup/queues/backup-backlog.ts";
import { formatBackupName, listStoredBackups } from "../../../src/store/index.ts";
import { oldBackup } from "../../store/backup-source.ts";
import { makeFolder } from "../schedule-kit.ts";

const NAMES = [3, 2, 1].map((day) => formatBackupName(Date.UTC(2026, 0, day)));

it.each([0, 1, 2, 3])(
  "the queue of backups starts and ends with the newest, if the schedule restarts after %i files",
  async (restartAfter) => {
    const { file } = await oldBackup(makeFolder(), 40);
    const folder = makeFolder();
    for (const name of NAMES) copyFileSync(file, join(folder, name));
    const sent: string[] = [];
    const run = async (limit: number): Promise<void> => {
      const backlog = new BackupBacklog(folder, "cp", await listStoredBackups(folder));
      for (const backup of (await backlog.listUnsent()).slice(0, limit))
        await backlog.send(backup, async () => void sent.push(basename(backup.path)));
    };
    for (const limit of [restartAfter, 9, 9]) await run(limit);
    expect(sent).toEqual([...NAMES, NAMES[0]]);
  },
);
