import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";

/** Returns the relative paths of the files at any depth of `directory` that contain `text`. No process may be changing them. */
export function findInFiles(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => readFileSync(path).includes(text))
    .map((path) => relative(directory, path));
}
