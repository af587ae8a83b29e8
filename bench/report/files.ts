/** Writes the files of a run. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Result } from "../types.ts";
import { jsonOf } from "./json.ts";
import { reportOf } from "./table.ts";

/**
 * Writes the result of a run, named after its start time.
 * @returns the paths, the JSON file first
 */
export function writeResult(directory: string, result: Result): readonly string[] {
  mkdirSync(directory, { recursive: true });
  const name = result.began.replace(/\.\d+/, "").replaceAll(":", "-") + (result.quick ? "-quick" : "");
  const files: readonly (readonly [string, string])[] = [
    [`${name}.json`, jsonOf(result)],
    [`${name}.md`, reportOf(result)],
  ];
  return files.map(([file, text]) => {
    const path = join(directory, file);
    writeFileSync(path, text);
    return path;
  });
}
