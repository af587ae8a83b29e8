/** Makes the names in a folder durable, for the files that commands write outside the store. */

import { closeSync, fsyncSync, openSync } from "node:fs";

/**
 * Skips a folder that cannot be opened or synced, as on Windows, on some network shares, or without read permission.
 * @throws {Error} only for EIO, which means that the disk has failed.
 */
export function syncFolder(path: string): void {
  let folder: number | undefined;
  try {
    folder = openSync(path, "r");
    fsyncSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EIO") throw error;
  } finally {
    if (folder !== undefined) closeSync(folder);
  }
}
