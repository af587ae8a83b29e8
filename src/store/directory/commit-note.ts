/**
 * `committed.json` is written when a failing log entry stops the node. The file names the last entry that the node knew
 * to be committed, because an operator may skip only committed entries. The commit index in the log may be too old for
 * this purpose: it is stored only with the next log write, which a stopping node never makes.
 *
 * The file is not synced. If it is lost, the node writes it again the next time that it stops at the failing entry.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Entry } from "../../raft/index.ts";
import type { EntryName } from "../entry-failure.ts";
import { countField, parseJsonText, parseObject } from "../json.ts";

const NOTE_FILE = "committed.json";

/** Writes committed.json. The write is synchronous, because the process is about to exit. Never throws. */
export function writeCommitNote(directory: string, { index, chain }: EntryName): void {
  try {
    writeFileSync(join(directory, NOTE_FILE), `${JSON.stringify({ index, chain })}\n`, { mode: 0o640 });
  } catch {
    // This runs while the node exits because it cannot apply a log entry. A write error must not hide that reason.
  }
}

/**
 * Returns the index stored in committed.json. Returns 0 if the file is unreadable or names an entry that is not in
 * `log`.
 */
export function readCommitNote(directory: string, log: readonly Entry[]): number {
  try {
    const fields = parseObject(parseJsonText(readFileSync(join(directory, NOTE_FILE), "utf8")), NOTE_FILE);
    const index = countField(fields, "index");
    const chain = countField(fields, "chain");
    return log.some((entry) => entry.index === index && entry.chain === chain) ? index : 0;
  } catch {
    return 0;
  }
}
