/** Creates the directory that `--data` names. */

import { existsSync, mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { StartRefusal, systemReason } from "./output.ts";

/**
 * Creates the data directory and its missing parents.
 * @throws {StartRefusal} if a directory cannot be created.
 */
export function makeDataDirectory(data: string): void {
  try {
    make(resolve(data));
  } catch (error) {
    throw new StartRefusal(`the data directory ${data} cannot be written: ${systemReason(error)}.`);
  }
}

/**
 * Creates `path` and its missing parents. This avoids `mkdirSync` with `recursive: true`, which loops forever if a
 * parent exists but does not allow new entries, as in /proc.
 */
function make(path: string): void {
  if (existsSync(path)) return;
  make(dirname(path));
  mkdirSync(path);
}
