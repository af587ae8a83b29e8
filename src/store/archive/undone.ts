/** Finds the erasures and revocations that a restore to an earlier point undoes. */

import type { Entry } from "../../raft/index.ts";
import {
  decodePayload,
  MalformedBytes,
  mayContainErasure,
  mayRestrictAccess,
  type Operation,
  TOKEN_SETTING,
} from "../../state-machine/index.ts";
import { readFrames } from "./listing.ts";
import { decodeEntries } from "./log-format.ts";
import { relate } from "./origin.ts";
import type { Archive, Point } from "./point.ts";

export interface Undone {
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
export function findUndone(
  archive: Archive,
  point: Point,
  onFile: (done: number, total: number) => void,
): Undone {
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
