/** `raftally backup --every`: runs a schedule until a stop signal arrives, and prints what it does. */

import { statSync } from "node:fs";
import { resolve } from "node:path";
import {
  BackupSchedule,
  openScheduleDirectory,
  type ScheduleDirectory,
  type ScheduleOutput,
} from "../../backup/index.ts";
import { formatTimeSpan } from "../../base/index.ts";
import { isInUse } from "../../node/index.ts";
import {
  type BACKUP_OPTIONS,
  EXIT,
  explainingErrors,
  onStopSignal,
  type ParsedBy,
  systemReason,
  type Terminal,
  toDownloadSource,
  UsageError,
  withCredentials,
} from "../shared/index.ts";
import { printManifest } from "./backup-output.ts";

const DEFAULT_KEEP = 28;

/** After a restart, the schedule continues from the folder's latest backup and log file. */
export async function runScheduledBackups(
  parsed: ParsedBy<typeof BACKUP_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [given = ""] = parsed.positionals;
  const { every: everyMs, keep = DEFAULT_KEEP } = parsed.values;
  if (everyMs === undefined) throw new UsageError("--keep, --then and --then-log need --every", "backup");
  const folder = resolve(given);
  if (isInUse(folder)) {
    terminal.error(`${given} is in use by another schedule, or by a node.\n  try: a directory of its own`);
    return EXIT.failed;
  }
  let current = parsed;
  const reload = (): typeof parsed => {
    current = reloadSecret(current);
    return current;
  };
  const output = createOutput(reload, folder, terminal);
  const stop = new AbortController();
  const removeListeners = onStopSignal(() => stop.abort());
  let directory: ScheduleDirectory | undefined;
  try {
    try {
      directory = await openScheduleDirectory(folder, output);
    } catch (error) {
      terminal.error(`${given} cannot be used for backups: ${systemReason(error)}\n  try: a directory`);
      return EXIT.failed;
    }
    const { postCommand: backupCommand, timeout: backupTimeoutMs, logCommand } = parsed.values;
    const options = {
      ...{ everyMs, keep, backupCommand, backupTimeoutMs, logCommand, output, stop },
      connection: () => reload().values,
      downloadSource: () => toDownloadSource(reload()),
    };
    await new BackupSchedule(options, directory).run();
    return EXIT.done;
  } finally {
    directory?.lock.release();
    removeListeners();
  }
}

function createOutput(
  reload: () => ParsedBy<typeof BACKUP_OPTIONS>,
  folder: string,
  terminal: Terminal,
): ScheduleOutput {
  const { json } = reload().values;
  return {
    warn: (message) => terminal.error(message),
    isClosed: () => terminal.isClosed?.() ?? false,
    onSaved: (backup, file) => printManifest(backup, file, { json, terminal }),
    onReplayed(durationMs) {
      if (!json)
        terminal.out(
          `the previous backup and the log replay to the same digest in ${formatTimeSpan(durationMs)}`,
        );
    },
    async explainFailure(step) {
      await explainingErrors(reload(), terminal, `back up the cluster to ${folder}`, async () => {
        await step();
        return EXIT.done;
      });
    },
  };
}

/** The schedule outlasts a rotation of the secret. If the secret cannot be read again, the previous token is kept. */
function reloadSecret(parsed: ParsedBy<typeof BACKUP_OPTIONS>): ParsedBy<typeof BACKUP_OPTIONS> {
  const { secretFile } = parsed.values;
  try {
    // Opening a named pipe again would block.
    if (secretFile !== undefined && !statSync(secretFile).isFile()) return parsed;
    return withCredentials(parsed) as typeof parsed;
  } catch {
    return parsed;
  }
}
