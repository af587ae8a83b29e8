/** Writes the output of `export` and `usage`, so that a failure leaves nothing that looks complete. */

import { createWriteStream, rmSync } from "node:fs";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { commandFailure, publishFile } from "./shared/index.ts";

/** Reads the first row in advance, so that an unreadable source fails before any output is written. */
export async function prefetchFirst<Row>(rows: AsyncGenerator<Row, void, void>): Promise<AsyncIterable<Row>> {
  const first = await rows.next();
  return (async function* () {
    if (first.done !== true) yield first.value;
    yield* rows;
  })();
}

/** Writes to a temporary file, which gets its final name only when it is complete. */
export async function writeLines(lines: AsyncIterable<string>, file: string, isGzip: boolean): Promise<void> {
  const part = `${file}.${process.pid}.part`;
  const withBreaks = async function* (): AsyncGenerator<string, void, void> {
    for await (const line of lines) yield `${line}\n`;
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
