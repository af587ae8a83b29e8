/** `skipped.json`: the log entries that an operator has told this node to skip. */

import { join } from "node:path";
import { type Disk, replaceFile } from "../disk.ts";
import type { EntryName } from "../entry-failure.ts";
import { CorruptionError, NewerFormatError } from "../errors.ts";
import { countField, MalformedJson, parseJsonText, parseObject, stringField } from "../json.ts";
import { type LoadableLog, loadEntry } from "../log/wal-unloaded.ts";

const SKIP_FILE = "skipped.json";
const FORMAT = 1;

export interface Skip extends EntryName {
  /** The skipped entry's payload in base64, kept for a bug report. A running node never reads it. */
  readonly payload: string;
}

/**
 * Returns the skipped entries listed in skipped.json, in log order. Returns an empty list if the file does not exist.
 * @throws {CorruptionError | NewerFormatError} (rejects) if the file is damaged or has a newer format.
 */
export async function readSkips(disk: Disk, directory: string): Promise<readonly Skip[]> {
  const bytes = await disk.read(join(directory, SKIP_FILE));
  if (bytes === undefined) return [];
  try {
    const fields = parseObject(parseJsonText(Buffer.from(bytes).toString("utf8")), "the file");
    const format = countField(fields, "format");
    if (format > FORMAT) throw new NewerFormatError(SKIP_FILE, `it has format ${format}`);
    const entries = fields.get("entries");
    if (!Array.isArray(entries)) throw new MalformedJson("entries is not a list");
    return entries.map(parseSkip);
  } catch (error) {
    if (!(error instanceof MalformedJson)) throw error;
    const advice = "remove this file, and repeat the last `raftally skip-entry` if it was interrupted";
    throw new CorruptionError({ file: SKIP_FILE, found: error.message, advice });
  }
}

function parseSkip(value: unknown): Skip {
  const fields = parseObject(value, "an entry");
  const index = countField(fields, "index");
  const chain = countField(fields, "chain");
  return { index, chain, payload: stringField(fields, "payload") };
}

/** Replaces skipped.json atomically and durably. */
export async function writeSkips(disk: Disk, directory: string, entries: readonly Skip[]): Promise<void> {
  const text = `${JSON.stringify({ format: FORMAT, entries }, null, 2)}\n`;
  await replaceFile(disk, join(directory, SKIP_FILE), Buffer.from(text));
}

/**
 * Returns the index of the entry that is listed in `skips` but is still in `log`, if any. Completing a skip removes the entry
 * from the log. Only the last skip can be incomplete, because the store completes each skip before it accepts another.
 */
export async function findPendingSkip(skips: readonly Skip[], log: LoadableLog): Promise<number | undefined> {
  const last = skips.at(-1);
  if (last === undefined) return undefined;
  const entry = await loadEntry(log, last.index);
  return entry?.kind === "command" && entry.chain === last.chain ? entry.index : undefined;
}
