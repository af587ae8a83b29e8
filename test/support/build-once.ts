/** Folders under `.build` that test runs share. Their paths are fixed, because Node's compile cache is keyed by path. */

import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";

export const ROOT: string = join(import.meta.dirname, "../..");

/** Returns the folder `.build/NAME`, and fills it first if it is missing. Several processes may call this at once. */
export function buildOnce(name: string, fill: (folder: string) => void): string {
  const folder = join(ROOT, ".build", name);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const scratch = mkdtempSync(`${folder}-`);
  try {
    // The temporary folder is private, and some tests run the program as another user.
    const content = join(scratch, "content");
    mkdirSync(content);
    fill(content);
    renameSync(content, folder);
  } catch (error) {
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  return folder;
}
