/** Finds the erasures, the revocations of tokens and the changes of anonymous access that follow a point in the past. */

import type { Entry } from "../../raft/index.ts";
import {
  ACCESS_SETTING,
  decodePayload,
  MalformedBytes,
  mayContainErasure,
  mayRestrictAccess,
  type Operation,
  settingTooLong,
  TOKEN_SETTING,
} from "../../state-machine/index.ts";
import {
  BackupError,
  backupOrigin,
  decodeEntries,
  type Origin,
  readFrames,
  relate,
  type SourceListener,
  type StoredBackup,
  type StoredSettings,
  type Stretch,
  type UnpackedPoint,
} from "../../store/index.ts";

export interface LaterChanges {
  /** The erased subjects, escaped. */
  readonly subjects: readonly string[];
  /** The names of the revoked tokens. */
  readonly tokens: readonly string[];
  /**
   * The last known value of `ACCESS_SETTING` in the point's cluster, and in each cluster that was restored from it.
   * A cluster is omitted if neither a later entry nor a later backup has its value.
   */
  readonly access: readonly (string | undefined)[];
}

/** The value that `ACCESS_SETTING` had in a cluster after the entry at `index`. */
interface KnownAccess {
  readonly origin: Origin;
  readonly index: number;
  readonly value: string | undefined;
}

interface Findings {
  readonly subjects: Set<string>;
  readonly tokens: Set<string>;
  readonly access: KnownAccess[];
}

/** Reads the whole log after the point, and unpacks at most one undamaged backup for each cluster. */
export async function findLaterChanges(
  unpacked: UnpackedPoint,
  listener: SourceListener | undefined,
): Promise<LaterChanges> {
  const { archive } = unpacked;
  const { stretch, index } = unpacked.point;
  if (stretch === undefined) return { subjects: [], tokens: [], access: [] };
  const later = archive.stretches
    .slice(archive.stretches.indexOf(stretch) + 1)
    .filter(({ start }) => relate(start, stretch.start) !== "unrelated");
  const found: Findings = { subjects: new Set(), tokens: new Set(), access: [] };
  for (const [entry, origin] of readLaterEntries(stretch, index, later, listener))
    searchEntry(entry, origin, found);
  // No log file has a change from a gap, or from after the log's end, but a later backup shows its effect.
  for (const origin of listClusters([stretch, ...later])) {
    const isOwn = relate(origin, stretch.start) === "same";
    const backups = archive.backups.filter(
      ({ manifest }) =>
        relate(backupOrigin(manifest), origin) === "same" &&
        !(isOwn && manifest.meta.index <= stretch.end.index),
    );
    const newest = await readNewestBackup(backups, unpacked, listener);
    if (newest === undefined) continue;
    found.access.push({ origin, index: newest.index, value: newest.settings.get(ACCESS_SETTING) });
    // A cluster that was restored to an earlier point lacks tokens that nobody has revoked.
    if (isOwn)
      for (const name of listMissingTokens(unpacked.settings, newest.settings)) found.tokens.add(name);
  }
  return { subjects: [...found.subjects], tokens: [...found.tokens], access: listLastValues(found.access) };
}

function listClusters(stretches: readonly Stretch[]): Origin[] {
  const origins = stretches.map(({ start }) => start);
  return origins.filter((origin, at) => origins.findIndex((one) => relate(one, origin) === "same") === at);
}

function listLastValues(known: readonly KnownAccess[]): (string | undefined)[] {
  const sorted = known.toSorted((a, b) => a.index - b.index);
  return sorted
    .filter(({ origin }, at) => sorted.findLastIndex((one) => relate(one.origin, origin) === "same") === at)
    .map(({ value }) => value);
}

/** Yields the entries of `own` after `index`, and all those of `later`, each with its cluster. Omits damaged frames. */
function* readLaterEntries(
  own: Stretch,
  index: number,
  later: readonly Stretch[],
  listener: SourceListener | undefined,
): Generator<readonly [Entry, Origin], void, void> {
  const rest = own.files.filter(({ end }) => end.index > index);
  const files = [...rest, ...later.flatMap((stretch) => stretch.files)];
  for (const [at, file] of files.entries()) {
    for (const frame of readFrames(file, file.start.index))
      for (const entry of decodeEntries(frame))
        if (at >= rest.length || entry.index > index) yield [entry, file.start];
    listener?.onProgress("search", at + 1, files.length);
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

function searchEntry(entry: Entry, origin: Origin, found: Findings): void {
  if (entry.kind !== "command" || !(mayContainErasure(entry.data) || mayRestrictAccess(entry.data))) return;
  for (const operation of readOperations(entry.data)) {
    if (operation.kind === "erase") found.subjects.add(operation.subject);
    if (operation.kind !== "setting") continue;
    const { name, value } = operation;
    if (name.startsWith(TOKEN_SETTING) && value === undefined)
      found.tokens.add(name.slice(TOKEN_SETTING.length));
    // The log also has the changes that the state machine has refused.
    if (name === ACCESS_SETTING && settingTooLong(name, value ?? "") === undefined)
      found.access.push({ origin, index: entry.index, value });
  }
}

/** A token never changes, so another value is a new token with the old name. */
function listMissingTokens(own: ReadonlyMap<string, string>, later: ReadonlyMap<string, string>): string[] {
  return [...own]
    .filter(([name, value]) => name.startsWith(TOKEN_SETTING) && later.get(name) !== value)
    .map(([name]) => name.slice(TOKEN_SETTING.length));
}

/** Returns undefined if all of the backups are damaged. */
async function readNewestBackup(
  backups: readonly StoredBackup[],
  unpacked: UnpackedPoint,
  listener: SourceListener | undefined,
): Promise<StoredSettings | undefined> {
  for (const { path } of backups.toReversed()) {
    try {
      return await unpacked.readBackupSettings(path);
    } catch (error) {
      if (!(error instanceof BackupError) || error.code === "noRoom") throw error;
      listener?.onDamaged(error);
    }
  }
  return undefined;
}
