/** Shared by the commands that change the data directory of a stopped node: `restore`, `recover`, `skip-entry` and `shrink`. */

import { existsSync, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join, relative } from "node:path";
import { type Parsed, StartRefusal, UsageError } from "../shared/index.ts";

/** The names of errors whose message is written for the operator, and is printed without a stack trace. */
const OPERATOR_ERRORS: ReadonlySet<string> = new Set([
  "BackupError",
  "CorruptionError",
  "IdentityError",
  "NewerFormatError",
  "NoRoom",
  "ShrinkRefused",
  "SkipRefused",
  "StorageFailure",
]);

async function explained<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Error && OPERATOR_ERRORS.has(error.name)) throw new StartRefusal(error.message);
    throw error;
  }
}

/** The files that a node opens. A command that was killed may have left them to root. */
const NODE_FILE =
  /^(?:state\.db(?:-wal|-shm|-journal)?|log\/\d{20}\.wal|snapshots\/\d{20}-\d+\.(?:db|json))$/;

/**
 * Runs `work`, which may create files in a data directory. If this process runs as root, the new files are then given
 * to the directory's owner, so that the node's user can access them.
 */
export async function preservingOwner<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const before = new Set(
    listRootOwned(directory).filter((path) => !NODE_FILE.test(relative(directory, path))),
  );
  try {
    return await explained(work());
  } finally {
    const made = listRootOwned(directory).filter((path) => !before.has(path));
    const { uid, gid } = made.length === 0 ? { uid: 0, gid: 0 } : statSync(directory);
    for (const path of made) lchownSync(path, uid, gid);
  }
}

/** Empty unless this process runs as root in another user's data directory. */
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

/** A forgotten --data must not cause an irreversible change to the default directory. */
export function requireDataOption(parsed: Parsed<{ readonly data: string }>, command: string): string {
  if (parsed.source("data") !== "default") return parsed.values.data;
  throw new UsageError("--data (or RAFTALLY_DATA) is required: specify the node's data directory", command);
}
