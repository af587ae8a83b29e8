/** Creates the directory that `--data` names. */

import { existsSync, mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { systemReason } from "../../base/index.ts";
import { StartRefusal } from "./output.ts";

/** @throws {StartRefusal} if the directory or one of its parents cannot be created. */
export function makeDataDirectory(data: string): void {
  try {
    make(resolve(data));
  } catch (error) {
    throw new StartRefusal(`the data directory ${data} cannot be written: ${systemReason(error)}.`);
  }
}

/** `mkdirSync` with `recursive: true` loops forever if a parent allows no new entries, as in /proc. */
function make(path: string): void {
  if (existsSync(path)) return;
  make(dirname(path));
  mkdirSync(path);
}
