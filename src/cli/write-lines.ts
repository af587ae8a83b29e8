/** Writes the output of `export` and `usage`, so that a failure leaves nothing that looks complete. */

import { createWriteStream, rmSync } from "node:fs";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { publishFile } from "../backup/files/index.ts";
import { commandFailure } from "./shared/index.ts";

const BATCH_LINES = 500;

/** Reads the first row in advance, so that an unreadable source fails before any output is written. */
export async function prefetchFirst<Row>(rows: AsyncGenerator<Row, void, void>): Promise<AsyncIterable<Row>> {
  const first = await rows.next();
  return (async function* () {
    if (first.done !== true) yield first.value;
    yield* rows;
  })();
}

/** Groups lines, because a write for each costs more than formatting it. The lines before a failure are yielded first. */
export async function* inBatches(lines: AsyncIterable<string>): AsyncGenerator<string[], void, void> {
  const batch: string[] = [];
  try {
    for await (const line of lines) if (batch.push(line) === BATCH_LINES) yield batch.splice(0);
  } finally {
    if (batch.length > 0) yield batch;
  }
}

/** Writes to a temporary file, which gets its final name only when it is complete. */
export async function writeLines(lines: AsyncIterable<string>, file: string, isGzip: boolean): Promise<void> {
  const part = `${file}.${process.pid}.part`;
  const withBreaks = async function* (): AsyncGenerator<string, void, void> {
    for await (const batch of inBatches(lines)) yield `${batch.join("\n")}\n`;
  };
  try {
    const compression = isGzip ? [createGzip()] : [];
    const output = createWriteStream(part, { flags: "wx", flush: true });
    await pipeline([Readable.from(withBreaks()), ...compression, output]);
    publishFile(part, file);
  } catch (error) {
    if (!(error instanceof Error) || !("syscall" in error)) throw error;
    throw commandFailure(`${file} could not be written.`, error.message, "another file name");
  } finally {
    rmSync(part, { force: true });
  }
}
