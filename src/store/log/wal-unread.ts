/**
 * A start reads only the latest segments of the log, as long as state.db contains all earlier entries. The other segments
 * are *unread* until a slow pass has checked them. `LogShape.missing` returns their entries.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { chainHash, type Index, type SnapshotMeta } from "../../raft/index.ts";
import type { Disk } from "../disk.ts";
import { CorruptionError, toStoreError } from "../errors.ts";
import type { WalOwner } from "./wal-format.ts";
import { readRange } from "./wal-range.ts";
import { freeSegment, type LogOnDisk, LogReader, readSegmentFile } from "./wal-read.ts";
import {
  type LoadableLog,
  type LoadedEntries,
  loadEntry,
  OFFLINE_LIMIT,
  unloadThrough,
  withLaterConfiguration,
} from "./wal-unloaded.ts";

/** A start reads at least this many segments, because the last one may be almost empty. */
export const START_SEGMENTS = 2;
/** The slow pass rests for this long after each step of the reader, so it reads at most 6.5 MB a second. */
const PAUSE_MS = 10;

export interface LogLocation {
  readonly disk: Disk;
  readonly directory: string;
  readonly owner: WalOwner;
}

type ReadLog = Pick<LogOnDisk, "shape" | "segments" | "unloaded" | "entries">;

/**
 * Returns the entries with which a node starts, or undefined if more segments must be read.
 * @param state - the position of state.db.
 */
export function resumeFrom(log: ReadLog, state: SnapshotMeta): LoadedEntries | undefined {
  const { shape } = log;
  const unread = shape.missing();
  if (unread === undefined) return log;
  if (Math.min(state.index, shape.last.index) <= unread.to) return undefined;
  // Raft needs the chain hash and the configuration before its first entry. The first entry that was read has a chain
  // hash, and state.db has the configuration, which is valid from its own entry on.
  const through = Math.max(unread.to + 1, state.configurationIndex);
  const { unloaded = shape.base, entries } = unloadThrough(shape.base, log, through);
  return { unloaded: withLaterConfiguration(unloaded, state), entries };
}

/** Gives access to the entries of a log that need not be open for writing. */
export function toLoadable(location: Omit<LogLocation, "owner">, log: ReadLog): LoadableLog {
  const { shape, segments, unloaded, entries } = log;
  const files = { ...location, shape, segments };
  return { base: shape.base, unloaded, entries, load: (from, through) => readRange(files, from, through) };
}

export function otherHistory(file: string, at: Index): CorruptionError {
  const found = `up to entry ${at} it holds a different history than the log (the chain hashes differ)`;
  return new CorruptionError({ file, found });
}

/**
 * Checks the positions of snapshots and of state.db that lie among the unloaded entries, unless these are unread.
 * @throws {CorruptionError} if the log's next entry does not continue a position.
 */
export async function checkUnloaded(
  location: Omit<LogLocation, "owner">,
  log: ReadLog,
  { snapshots, state }: { readonly snapshots: readonly SnapshotMeta[]; readonly state?: SnapshotMeta },
): Promise<void> {
  const first = log.shape.missing()?.to ?? log.shape.base.index;
  for (const position of state === undefined ? snapshots : [state, ...snapshots]) {
    if (position.index < first || position.index >= (log.unloaded?.index ?? 0)) continue;
    const next = await loadEntry(toLoadable(location, log), position.index + 1);
    if (next === undefined || next.chain !== chainHash(position.chain, next, next))
      throw otherHistory(position === state ? "state.db" : "snapshots", position.index);
  }
}

/** The slow pass. It reads the log as it was at the start, and writes nothing. */
export class UnreadSegments {
  readonly #location: LogLocation;
  readonly #log: Pick<LogOnDisk, "shape" | "segments">;
  readonly #snapshots: readonly SnapshotMeta[];
  #checking: Promise<string | undefined> | undefined;
  #isUrgent = false;
  #isClosed = false;

  constructor(location: LogLocation, { shape, segments }: ReadLog, snapshots: readonly SnapshotMeta[]) {
    this.#location = location;
    this.#log = { shape, segments };
    this.#snapshots = snapshots;
  }

  /** Like `NodeStore.checkLog`. All calls share one pass. */
  check(): Promise<string | undefined> {
    this.#checking ??= this.#check().catch((error: unknown) => {
      // A compaction deletes the segments, even while they are being read.
      if (!this.#isNeeded) return undefined;
      if (error instanceof CorruptionError) return `${error.file}: ${error.found}`;
      // A bad sector would otherwise stop the node after each start.
      if ((error as NodeJS.ErrnoException).code === "EIO")
        return `a segment is unreadable: ${(error as Error).message}`;
      throw toStoreError("check the log", error);
    });
    return this.#checking;
  }

  /** If the entry is unread, finishes the pass at full speed. Only the pass finds out which segment has the entry. */
  async locate(at: Index): Promise<void> {
    if (at > (this.#log.shape.missing()?.to ?? 0)) return;
    this.#isUrgent = true;
    await this.check();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#checking?.catch(() => undefined);
  }

  get #isNeeded(): boolean {
    return !this.#isClosed && this.#log.shape.missing() !== undefined;
  }

  async #check(): Promise<undefined> {
    if (!this.#isNeeded) return;
    const { disk, directory, owner } = this.#location;
    const { shape, segments } = this.#log;
    const numbers = segments.map(({ segment }) => segment);
    const reader = new LogReader(owner, numbers, OFFLINE_LIMIT);
    for (const { segment, bytes } of segments) {
      const content = await readSegmentFile(disk, directory, segment);
      for (const _ of reader.takeInSteps(segment, content.subarray(0, bytes))) {
        await (this.#isUrgent ? nextTurn() : sleep(PAUSE_MS));
        if (!this.#isNeeded) return;
      }
      freeSegment(content);
    }
    const whole = reader.end();
    await checkUnloaded(this.#location, whole, { snapshots: this.#snapshots });
    shape.complete(whole.shape);
  }
}
