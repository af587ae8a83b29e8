/** Reads a range of entries from a log that has already been validated. */

import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { type Entry, type Index, minIndex } from "../../raft/index.ts";
import type { Disk } from "../disk.ts";
import { StorageFailure } from "../errors.ts";
import { LOG_FOLDER, retainedName, segmentName } from "./wal-format.ts";
import { freeSegment, type LogOnDisk } from "./wal-read.ts";
import { readEntries } from "./wal-retained.ts";

interface LogFiles extends Pick<LogOnDisk, "shape" | "segments"> {
  readonly disk: Disk;
  readonly directory: string;
}

/** Works like `Wal.read`, but the log need not be open for writing. */
export async function readRange(log: LogFiles, from: Index, through: Index): Promise<readonly Entry[]> {
  const found = log.shape.locate(from);
  const bytes = log.segments.find(({ segment }) => segment === found?.segment)?.bytes;
  if (found === undefined || bytes === undefined) return [];
  const content = await readSegment(log, found.segment);
  if (content === undefined || content.length < bytes) return [];
  const range = { from, through: minIndex(through, found.through) };
  const reading = readEntries(content.subarray(0, bytes), range);
  let step = reading.next();
  for (; step.done !== true; step = reading.next()) await nextTurn();
  freeSegment(content);
  return step.value;
}

async function readSegment({ disk, directory }: LogFiles, segment: number): Promise<Uint8Array | undefined> {
  const read = (name: string): Promise<Uint8Array | undefined> =>
    disk.read(join(directory, LOG_FOLDER, name));
  try {
    // A segment is renamed when it is kept only for followers. Trying the original name first finds the file even if
    // it is renamed between the two reads.
    return (await read(segmentName(segment))) ?? (await read(retainedName(segment)));
  } catch (cause) {
    throw new StorageFailure(`read ${LOG_FOLDER}/${segmentName(segment)}`, cause);
  }
}
