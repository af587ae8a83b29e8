/** Explains why a backup cannot be read, for example because it was packed, or copied in text mode. */

import { open } from "node:fs/promises";
import { BackupError } from "../errors.ts";
import { readChunks } from "./backup-content.ts";
import { damaged, END, TRAILER_BYTES, truncated } from "./backup-format.ts";

/** Converts an error from reading a backup to a {@link BackupError} with advice for the operator. */
export async function toBackupError(path: string, error: unknown): Promise<unknown> {
  if (error instanceof BackupError && ["damaged", "truncated"].includes(error.code)) {
    const changed = await detectTextConversion(path, error.code === "truncated");
    if (changed === undefined) return error;
    const message = `${path} was copied in text mode, which changed its ${changed}; copy the original again in binary mode, or take another backup.`;
    return new BackupError("damaged", message, error);
  }
  if (!(error instanceof Error && "code" in error)) return error;
  // These are zlib's error codes: https://nodejs.org/api/zlib.html#error-codes
  if (error.code === "Z_BUF_ERROR") return truncated(path, "it ends within its compressed data");
  if (error.code === "Z_DATA_ERROR") return damaged(path, "its compressed data is invalid", error);
  if (!("syscall" in error)) return error;
  if (error.code === "EISDIR")
    return new BackupError(
      "unreadable",
      `${path} is a directory; specify a backup file in it, such as the latest.`,
      error,
    );
  return new BackupError("unreadable", `${path} cannot be read (${error.message}).`, error);
}

const AS_TEXT = "a backup that was irreversibly converted to text";
const COPY_AGAIN = "copy the original again in binary mode, or take another backup";

/** The magic numbers of formats that may contain a backup but that this reader does not support. */
const UNSUPPORTED_FORMATS: readonly {
  readonly magic: Buffer;
  readonly what: string;
  readonly advice: string;
}[] = [
  { magic: Buffer.from("PK\u0003\u0004", "latin1"), what: "a ZIP archive", advice: "unpack it first: unzip" },
  { magic: Buffer.from("28b52ffd", "hex"), what: "compressed", advice: "unpack it first: zstd -d" },
  { magic: Buffer.from("fd377a585a00", "hex"), what: "compressed", advice: "unpack it first: unxz" },
  { magic: Buffer.from("BZh", "latin1"), what: "compressed", advice: "unpack it first: bunzip2" },
  { magic: Buffer.from("\ufeffRFT", "utf16le"), what: AS_TEXT, advice: COPY_AGAIN },
  { magic: Buffer.from("\ufeffRFTLY", "utf8"), what: AS_TEXT, advice: COPY_AGAIN },
];

/** @param start - the first 8 bytes of the file. */
export function refuseUnsupported(path: string, start: Buffer): void {
  const packing = UNSUPPORTED_FORMATS.find(({ magic }) => start.subarray(0, magic.length).equals(magic));
  if (packing !== undefined) {
    throw new BackupError("foreign", `${path} is ${packing.what}; ${packing.advice}.`);
  }
}

/**
 * A backup counts as copied in text mode only if it has at least this many converted line endings or characters. A
 * smaller number could occur in a database file by chance.
 */
const EVIDENCE_MIN = 4;

/**
 * Detects whether a damaged backup was copied in text mode, in which case the original may still be intact. Returns
 * what the copy changed, or undefined if there is no sign of text mode. Usually reads only the start of the file.
 * @param isShort - whether the file is shorter than expected.
 */
async function detectTextConversion(
  path: string,
  isShort: boolean,
): Promise<"characters" | "line ends" | undefined> {
  const file = await open(path, "r");
  const lines = new LineEndings();
  const decoder = new TextDecoder("utf-8", { fatal: true });
  let beyondAscii = 0;
  let isText = true;
  try {
    for await (const chunk of readChunks(file)) {
      lines.read(chunk);
      try {
        if (isText) beyondAscii += decoder.decode(chunk, { stream: true }).match(/[^\0-\x7f]/g)?.length ?? 0;
      } catch {
        isText = false;
      }
      if (!isText && lines.areMixed) return undefined;
    }
  } finally {
    await file.close();
  }
  if (isText && beyondAscii >= EVIDENCE_MIN) return "characters";
  return lines.areAllCrlf || (isShort && lines.areAllLf) ? "line ends" : undefined;
}

class LineEndings {
  #unix = 0;
  #windows = 0;
  #last: Buffer = Buffer.alloc(0);

  read(chunk: Buffer): void {
    for (let at = chunk.indexOf(0x0a); at >= 0; at = chunk.indexOf(0x0a, at + 1)) {
      const before = at === 0 ? this.#last.at(-1) : chunk[at - 1];
      if (before === 0x0d) this.#windows += 1;
      else this.#unix += 1;
    }
    this.#last = Buffer.concat([this.#last, chunk.subarray(-TRAILER_BYTES)]).subarray(-TRAILER_BYTES);
  }

  get areMixed(): boolean {
    return this.#unix > 0 && this.#windows > 0;
  }

  /** Whether every LF was converted to CRLF. */
  get areAllCrlf(): boolean {
    return this.#windows >= EVIDENCE_MIN && this.#unix === 0;
  }

  /**
   * Whether every CRLF was converted to LF. That conversion shortens the file, just as truncation does. To tell the two
   * apart, the file must still end with the backup's trailer, which starts with `END`.
   */
  get areAllLf(): boolean {
    return this.#unix >= EVIDENCE_MIN && this.#windows === 0 && this.#last.indexOf(END) === 0;
  }
}
