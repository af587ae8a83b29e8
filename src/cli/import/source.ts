/** The file to import. It is read several times, so standard input is copied to a file first. */

import { createHash } from "node:crypto";
import { createReadStream, createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { encodingOf } from "../../base/index.ts";

export interface Source {
  readonly path: string;
  readonly bytes: number;
  /** The hash of the whole file. */
  readonly sha256: string;
  /** The encoding's label for `TextDecoder`. */
  readonly encoding: string;
  readonly hasQuotes: boolean;
  close(): void;
}

/**
 * Opens the file to import, and detects its encoding.
 * @param file - a path, or `-` for standard input.
 */
export async function openSource(file: string): Promise<Source> {
  if (file !== "-") return { ...(await examine(file)), close: () => undefined };
  const folder = mkdtempSync(join(tmpdir(), "raftally-import-"));
  const close = (): void => rmSync(folder, { recursive: true, force: true });
  try {
    const copy = join(folder, "stdin");
    await pipeline(process.stdin, createWriteStream(copy));
    return { ...(await examine(copy)), close };
  } catch (error) {
    close();
    throw error;
  }
}

/** The encoding that is assumed if a file is not valid UTF-8. Many Windows programs still write Windows-1252. */
const OLD_ENCODING = "windows-1252";

async function examine(path: string): Promise<Omit<Source, "close">> {
  const hash = createHash("sha256");
  const utf8 = new TextDecoder("utf-8", { fatal: true });
  let [bytes, isUtf8, hasQuotes] = [0, true, false];
  let first: Uint8Array | undefined;
  const check = (decode: () => void): void => {
    try {
      if (isUtf8) decode();
    } catch {
      isUtf8 = false;
    }
  };
  for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) {
    first ??= chunk.subarray(0, 2);
    hash.update(chunk);
    bytes += chunk.length;
    hasQuotes ||= chunk.includes('"');
    check(() => utf8.decode(chunk, { stream: true }));
  }
  check(() => utf8.decode());
  const wide = encodingOf(first ?? new Uint8Array());
  const encoding = wide !== "utf-8" ? wide : isUtf8 ? "utf-8" : OLD_ENCODING;
  return { path, bytes, sha256: hash.digest("hex"), encoding, hasQuotes };
}

/**
 * Yields the file's text without a byte order mark, and with CRLF and CR converted to LF. Concatenated files may mix
 * line endings, and a parser that expects only the first kind it sees would join lines.
 */
export async function* textOf({ path, encoding }: Source): AsyncGenerator<string, void, void> {
  const decoder = new TextDecoder(encoding);
  let held = "";
  const unbroken = (text: string, isLast: boolean): string => {
    const whole = held + text;
    // Hold back a trailing CR, because its LF may come in the next chunk.
    held = !isLast && whole.endsWith("\r") ? "\r" : "";
    return whole.slice(0, whole.length - held.length).replace(/\r\n?/g, "\n");
  };
  for await (const chunk of createReadStream(path, { highWaterMark: 262_144 }) as AsyncIterable<Buffer>) {
    yield unbroken(decoder.decode(chunk, { stream: true }), false);
  }
  yield unbroken(decoder.decode(), true);
}
