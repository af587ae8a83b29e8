/**
 * The mark of a data directory that lacks entries which its node has acknowledged. The mark is an empty file, so it needs
 * no disk space and cannot be torn. Its name contains the incarnation, so a recovery by any release makes it void.
 */

import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncNow } from "../disk.ts";
import { LOST_ADVICE } from "../errors.ts";
import type { Identity } from "../types.ts";

/** The node must never vote again, because it could elect a leader that lacks acknowledged writes. */
export class RevertedDirectory extends Error {
  override readonly name: string = "RevertedDirectory";

  constructor(directory: string, id: string, note = "") {
    super(
      `${directory} lacks log entries that ${id} has acknowledged: it is an older copy, its disk lost writes, or a clone ` +
        `has run under the same ID. This node cannot run again, so ${LOST_ADVICE}. If no newer data directory or backup ` +
        `survives, run \`raftally recover\` on this directory.${note}`,
    );
  }
}

export function revertedMarkPath(directory: string, incarnation: string): string {
  return join(directory, `reverted-${incarnation}`);
}

/** Writes the mark durably, and returns the error to exit with. Synchronous, because the process is about to exit. */
export function markReverted(directory: string, { id, incarnation }: Identity): RevertedDirectory {
  try {
    writeFileSync(revertedMarkPath(directory, incarnation), "", { mode: 0o640, flush: true });
    syncNow(directory);
    return new RevertedDirectory(directory, id);
  } catch (error) {
    return new RevertedDirectory(
      directory,
      id,
      ` The directory could not be marked (${error}), so do not restart the node.`,
    );
  }
}

/** @throws {RevertedDirectory} if the directory has the mark. */
export function refuseReverted(directory: string, { id, incarnation }: Identity): void {
  if (existsSync(revertedMarkPath(directory, incarnation))) throw new RevertedDirectory(directory, id);
}
