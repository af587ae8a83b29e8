/**
 * `committed.json`: the last entry that the node knew to be committed when an entry stopped it. The log stores the commit
 * index only with the next write, which a stopping node never makes, and only a committed entry may be skipped.
 *
 * The note is not synced. If it is lost, the node writes it again the next time that it stops at the entry.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Entry } from "../../raft/index.ts";
import type { EntryName } from "../entry-failure.ts";
import { countField, parseJsonText, parseObject } from "../json.ts";

const NOTE_FILE = "committed.json";

/** Synchronous, because the process is about to exit. Never throws. */
export function writeCommitNote(directory: string, { index, chain }: EntryName): void {
  try {
    writeFileSync(join(directory, NOTE_FILE), `${JSON.stringify({ index, chain })}\n`, { mode: 0o640 });
  } catch {
    // Ignore this error, so that the entry's failure is the one reported.
  }
}

/** Returns the noted index, or 0 unless the note is readable and names an entry of `log`. */
export function readCommitNote(directory: string, log: readonly Entry[]): number {
  try {
    const fields = parseObject(parseJsonText(readFileSync(join(directory, NOTE_FILE), "utf8")), NOTE_FILE);
    const [index, chain] = [countField(fields, "index"), countField(fields, "chain")];
    return log.some((entry) => entry.index === index && entry.chain === chain) ? index : 0;
  } catch {
    return 0;
  }
}
