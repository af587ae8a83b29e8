import { existsSync, linkSync, renameSync } from "node:fs";
import { dirname } from "node:path";
import { type CommandFailure, commandFailure, systemReason } from "../../base/index.ts";
import { syncFolder } from "./sync-folder.ts";

/** Durably names the synced file `part`. Uses a hard link, which never overwrites a file, or else a rename. */
export function publishFile(part: string, file: string): void {
  try {
    linkSync(part, file);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code === "EEXIST" || existsSync(file)) throw fileExistsError(file);
    renameSync(part, file);
  }
  try {
    syncFolder(dirname(file));
  } catch (error) {
    throw commandFailure(`${file} may not survive a power failure.`, systemReason(error), "another disk");
  }
}

export function fileExistsError(file: string, by = "a backup"): CommandFailure {
  return commandFailure(`${file} already exists.`, `${by} never overwrites a file`, "another file name");
}
