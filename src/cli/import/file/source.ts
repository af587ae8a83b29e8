/** Opens the file to import. It is read several times, so standard input and pipes are copied to a file first. */

import { createHash } from "node:crypto";
import { createReadStream, createWriteStream, mkdtempSync, rmSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { getBOMEncoding, TextDecoder } from "@exodus/bytes/encoding.js";
import { ImportError } from "../report/findings.ts";

export interface Source {
  /** The path as the user gave it. */
  readonly name: string;
  /** The size after decompression. */
  readonly bytes: number;
  /** The hash of the whole file after decompression. */
  readonly sha256: string;
  readonly hasQuotes: boolean;
  /** Yields the text without a byte order mark, with CRLF and CR converted to LF, and with U+FFFD for each invalid byte. */
  text(): AsyncGenerator<string, void, void>;
  /** Reads the whole file, and tells whether it has bytes that are not valid in its encoding. */
  hasBadBytes(): Promise<boolean>;
  /** The same file in another encoding. */
  as(encoding: string | undefined): Source;
  close(): void;
}

const CHUNK_BYTES = 262_144;
/** The size limit for a line or a single JSON document, each of which must fit into memory. */
export const TEXT_BYTES_MAX = 67_108_864;

/**
 * Opens the file to import, and detects its compression.
 * @param name - a path, or `-` for standard input.
 * @param encoding - the encoding, if the user has specified it.
 */
export async function openSource(name: string, encoding?: string): Promise<Source> {
  if (name !== "-" && statSync(name).isFile())
    return (await examine(name, { name, close: () => undefined })).as(encoding);
  const folder = mkdtempSync(join(tmpdir(), "raftally-import-"));
  const close = (): void => {
    process.off("exit", close);
    rmSync(folder, { recursive: true, force: true });
  };
  // --timeout can end the process at any point.
  process.on("exit", close);
  try {
    const copy = join(folder, "stdin");
    await pipeline(name === "-" ? process.stdin : createReadStream(name), createWriteStream(copy));
    return (await examine(copy, { name, close })).as(encoding);
  } catch (error) {
    close();
    throw error;
  }
}

async function examine(path: string, opened: Pick<Source, "name" | "close">): Promise<Pick<Source, "as">> {
  const hash = createHash("sha256");
  let bytes = 0;
  let lineBytes = 0;
  let hasQuotes = false;
  for await (const chunk of readBytes(path)) {
    hash.update(chunk);
    bytes += chunk.length;
    lineBytes = chunk.includes("\n") || chunk.includes("\r") ? 0 : lineBytes + chunk.length;
    if (lineBytes > TEXT_BYTES_MAX)
      throw new ImportError(
        `The file has a line of more than ${TEXT_BYTES_MAX / 1_048_576} MB.`,
        "CSV or JSON Lines, with one counter on each line",
      );
    hasQuotes ||= chunk.includes('"');
  }
  const file = { ...opened, bytes, sha256: hash.digest("hex"), hasQuotes };
  const as = (encoding: string | undefined): Source => ({
    ...file,
    as,
    text: () => readText(path, encoding),
    hasBadBytes: () => hasBadBytes(path, encoding),
  });
  return { as };
}

/** @throws {ImportError} if the text has a NUL character. @throws {TypeError} at an invalid byte, if `fatal` is set. */
async function* decode(
  path: string,
  given: string | undefined,
  options: { readonly fatal: boolean },
): AsyncGenerator<string, void, void> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const read = (chunk?: Buffer): string => {
    decoder ??= new TextDecoder(getBOMEncoding(chunk ?? Buffer.alloc(0)) ?? given, options);
    const text = decoder.decode(chunk, { stream: chunk !== undefined });
    if (!text.includes("\0")) return text;
    throw new ImportError(
      `The file is not ${decoder.encoding} text: it has NUL characters.`,
      `--encoding with the file's encoding, such as --encoding utf-16le. Save a workbook as "CSV UTF-8", and unpack an archive`,
    );
  };
  for await (const chunk of readBytes(path)) yield read(chunk);
  yield read();
}

async function hasBadBytes(path: string, given: string | undefined): Promise<boolean> {
  try {
    for await (const _ of decode(path, given, { fatal: true }));
    return false;
  } catch (error) {
    if (error instanceof TypeError) return true;
    throw error;
  }
}

/** Yields the file's bytes. A gzip file is decompressed on each pass, so that it needs no room on the disk. */
async function* readBytes(path: string): AsyncGenerator<Buffer, void, void> {
  const file = await open(path);
  const { buffer: magic } = await file.read(Buffer.alloc(2), 0, 2, 0);
  const raw = file.createReadStream({ start: 0, highWaterMark: CHUNK_BYTES });
  if (magic[0] !== 0x1f || magic[1] !== 0x8b) return yield* raw as AsyncIterable<Buffer>;
  const unpacked = createGunzip({ chunkSize: CHUNK_BYTES });
  // The pipeline passes any error on to `unpacked`, where the loop below receives it.
  pipeline(raw, unpacked).catch(() => undefined);
  try {
    yield* unpacked as AsyncIterable<Buffer>;
  } catch (error) {
    if (!(error instanceof Error && "code" in error && String(error.code).startsWith("Z_"))) throw error;
    throw new ImportError(
      `The gzip file is damaged or incomplete (${error.message}).`,
      "copy or compress the file again",
    );
  }
}

/** Concatenated files may mix line endings, and a parser that expects only the first kind it sees would join lines. */
async function* readText(path: string, given: string | undefined): AsyncGenerator<string, void, void> {
  let held = "";
  for await (const part of decode(path, given, { fatal: false })) {
    const whole = held + part;
    // Hold back a trailing CR, because its LF may come in the next chunk.
    held = whole.endsWith("\r") ? "\r" : "";
    yield whole.slice(0, whole.length - held.length).replace(/\r\n?/g, "\n");
  }
  if (held !== "") yield "\n";
}

/** Splits text into lines in linear time, even if one line is as long as the file. */
export async function* splitLines(
  text: AsyncIterable<string>,
): AsyncGenerator<readonly string[], void, void> {
  let begun: string[] = [];
  for await (const part of text) {
    const end = part.lastIndexOf("\n");
    if (end === -1) {
      begun.push(part);
      continue;
    }
    yield (begun.join("") + part.slice(0, end)).split("\n");
    begun = [part.slice(end + 1)];
  }
  yield [begun.join("")];
}
