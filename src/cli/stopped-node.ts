/** Shared by the commands that change the data directory of a stopped node: `restore`, `recover` and `skip-entry`. */

import { existsSync, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { type Parsed, UsageError } from "./command.ts";
import { StartRefusal } from "./output.ts";

/** Errors whose message is a sentence for the operator. */
const OPERATOR_ERRORS: ReadonlySet<string> = new Set([
  "BackupError",
  "CorruptionError",
  "IdentityError",
  "NewerFormatError",
  "NoRoom",
  "SkipRefused",
  "StorageFailure",
]);

/** Turns the errors of the store that explain themselves into refusals. */
async function explained<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Error && OPERATOR_ERRORS.has(error.name)) throw new StartRefusal(error.message);
    throw error;
  }
}

/** Does what may leave files in a node's directory. If root does it, they belong to the owner of the directory: to the node's user. */
export async function preservingOwner<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const before = new Set(listRootOwned(directory));
  try {
    return await explained(work());
  } finally {
    const made = listRootOwned(directory).filter((path) => !before.has(path));
    const { uid, gid } = made.length === 0 ? { uid: 0, gid: 0 } : statSync(directory);
    for (const path of made) lchownSync(path, uid, gid);
  }
}

/** What belongs to root in the data directory of another user. */
function listRootOwned(directory: string): readonly string[] {
  const isOwn =
    process.getuid?.() !== 0 ||
    !existsSync(join(directory, "identity.json")) ||
    statSync(directory).uid === 0;
  if (isOwn) return [];
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((name) => join(directory, name))
    .filter((path) => lstatSync(path, { throwIfNoEntry: false })?.uid === 0);
}

/** Requires --data: leaving it out must not change the default directory for good. */
export function requireDataOption(parsed: Parsed<{ readonly data: string }>, command: string): string {
  if (parsed.source("data") !== "default") return parsed.values.data;
  throw new UsageError("--data (or RAFTALLY_DATA) is needed: the data directory", command);
}
