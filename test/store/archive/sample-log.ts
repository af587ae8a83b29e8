/** Builds log entries and archives of them, without a cluster. */

import { crc32c } from "../../../src/base/index.ts";
import { chainHash, type Entry, type EntryBody, index, term } from "../../../src/raft/index.ts";
import {
  encodeEntries,
  encodeFrame,
  type LogPosition,
  type LogStart,
} from "../../../src/store/archive/log-format.ts";
import type { LogWriter } from "../../../src/store/archive/log-writer.ts";

export const START: LogStart = {
  clusterId: "shop",
  incarnations: ["a".repeat(32)],
  skipped: 0,
  index: 7,
  chain: 1234,
};

export function command(content: string | Uint8Array): EntryBody {
  const data = new Uint8Array(Buffer.from(content));
  return { kind: "command", data, crc: crc32c(data) };
}

export function chainEntries(after: LogPosition, bodies: readonly EntryBody[], inTerm = 3): Entry[] {
  let last = after;
  return bodies.map((body) => {
    const id = { index: index(last.index + 1), term: term(inTerm) };
    const entry = { ...id, ...body, chain: chainHash(last.chain, id, body) };
    last = entry;
    return entry;
  });
}

/** Appends one frame with a command for each text, and returns the position after it. */
export async function appendFrame(
  writer: LogWriter,
  after: LogStart,
  texts: readonly string[],
  time: number,
): Promise<LogStart> {
  const entries = chainEntries(after, texts.map(command));
  const last = entries.at(-1) ?? after;
  const mark = { index: last.index, chain: last.chain, digest: 99, time };
  await writer.append(after, encodeFrame(mark, encodeEntries(entries)), mark);
  return { ...after, index: last.index, chain: last.chain };
}
