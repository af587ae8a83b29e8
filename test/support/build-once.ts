/** Folders under `.build` that test runs share. Their paths are fixed, because Node's compile cache is keyed by path. */

import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export const ROOT: string = join(import.meta.dirname, "../..");

/** `git clean -xdf -e node_modules` empties a folder but for its link to the packages, and so removes this file. */
const MARK = ".complete";

/** Returns the folder `.build/NAME`, and fills it first if it is incomplete. Several processes may call this at once. */
export function buildOnce(name: string, fill: (folder: string) => void): string {
  const folder = join(ROOT, ".build", name);
  const isComplete = (): boolean => existsSync(join(folder, MARK));
  if (isComplete()) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const scratch = mkdtempSync(`${folder}-`);
  try {
    // The temporary folder is private, and some tests run the program as another user.
    const content = join(scratch, "content");
    mkdirSync(content);
    fill(content);
    writeFileSync(join(content, MARK), "");
    if (existsSync(folder) && !isComplete()) renameSync(folder, join(scratch, "incomplete"));
    renameSync(content, folder);
  } catch (error) {
    if (!isComplete()) throw error;
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  return folder;
}
