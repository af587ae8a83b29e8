/** Finds the erasures and the revocations of tokens that follow a point in the past. */

import { rmSync } from "node:fs";
import type { Entry } from "../../raft/index.ts";
import {
  decodePayload,
  MalformedBytes,
  mayContainErasure,
  mayRestrictAccess,
  type Operation,
  TOKEN_SETTING,
} from "../../state-machine/index.ts";
import type { Disk } from "../disk.ts";
import { BackupError } from "../errors.ts";
import { extractBackup } from "../snapshots/backup-read.ts";
import { openToRead, readSettings } from "../state/sqlite-schema.ts";
import { readFrames } from "./listing.ts";
import { decodeEntries } from "./log-format.ts";
import { backupOrigin, relate } from "./origin.ts";
import type { Archive, Point } from "./point.ts";

export interface LaterChanges {
  /** The erased subjects, escaped. */
  readonly subjects: readonly string[];
  /** The names of the revoked tokens. */
  readonly tokens: readonly string[];
}

/** Also yields the entries after a gap, and those of a cluster that was restored from this one. Omits damaged frames. */
function* readLaterEntries(
  { stretches }: Archive,
  { stretch: own, index }: Point,
  onFile: (done: number, total: number) => void,
): Generator<Entry, void, void> {
  if (own === undefined) return;
  const later = stretches.slice(stretches.indexOf(own) + 1);
  const rest = own.files.filter(({ end }) => end.index > index);
  const files = [
    ...rest,
    ...later.flatMap((one) => (relate(one.start, own.start) === "unrelated" ? [] : one.files)),
  ];
  for (const [at, file] of files.entries()) {
    for (const frame of readFrames(file, file.start.index))
      for (const entry of decodeEntries(frame)) if (at >= rest.length || entry.index > index) yield entry;
    onFile(at + 1, files.length);
  }
}

function readOperations(payload: Uint8Array): Operation[] {
  try {
    return decodePayload(payload).items.flatMap((item) =>
      item.kind === "command" ? item.command.operation : [],
    );
  } catch (error) {
    // An operator may go back to this version, and to the point before an upgrade.
    if (error instanceof MalformedBytes) return [];
    throw error;
  }
}

/** @param onFile - called after each of the `total` log files. */
export function searchLaterLog(
  archive: Archive,
  point: Point,
  onFile: (done: number, total: number) => void,
): LaterChanges {
  const subjects = new Set<string>();
  const tokens = new Set<string>();
  for (const entry of readLaterEntries(archive, point, onFile)) {
    if (entry.kind !== "command" || !(mayContainErasure(entry.data) || mayRestrictAccess(entry.data)))
      continue;
    for (const operation of readOperations(entry.data)) {
      if (operation.kind === "erase") subjects.add(operation.subject);
      if (
        operation.kind === "setting" &&
        operation.name.startsWith(TOKEN_SETTING) &&
        operation.value === undefined
      )
        tokens.add(operation.name.slice(TOKEN_SETTING.length));
    }
  }
  return { subjects: [...subjects], tokens: [...tokens] };
}

function readTokens(state: string): Map<string, string> {
  using database = openToRead(state);
  const rows = readSettings(database).filter(({ name }) => name.startsWith(TOKEN_SETTING));
  return new Map(rows.map(({ name, value }) => [name.slice(TOKEN_SETTING.length), value]));
}

/**
 * No log file has a revocation from a gap, or from after the log's end, but a later backup of the cluster lacks the token.
 * Unpacks the newest such backup beside `state`, the point's state.db.
 * @returns the names of the revoked tokens.
 */
export async function searchLaterBackup(
  { backups }: Archive,
  { stretch }: Point,
  state: string,
  { disk, onDamaged }: { readonly disk: Disk; readonly onDamaged: (error: BackupError) => void },
): Promise<string[]> {
  const tokens = readTokens(state);
  if (stretch === undefined || tokens.size === 0) return [];
  const later = backups.filter(
    ({ manifest }) =>
      manifest.meta.index > stretch.end.index && relate(backupOrigin(manifest), stretch.start) === "same",
  );
  // The next restore removes a file of this name after a crash.
  const scratch = `${state}.new`;
  for (const { path } of later.toReversed()) {
    try {
      await extractBackup(path, scratch, disk);
      const remaining = readTokens(scratch);
      // A token never changes, so another value is a new token with the old name.
      return [...tokens].flatMap(([name, value]) => (remaining.get(name) === value ? [] : name));
    } catch (error) {
      if (!(error instanceof BackupError) || error.code === "noRoom") throw error;
      onDamaged(error);
    } finally {
      rmSync(scratch, { force: true });
    }
  }
  return [];
}
