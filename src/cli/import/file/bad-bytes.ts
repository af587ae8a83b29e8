/**
 * Refuses the bytes that are not valid in a file's encoding, but only in the cells that the import uses. They are decoded as
 * U+FFFD, which a valid file may contain too.
 */

import { Findings, ImportError, quote } from "../report/findings.ts";
import type { Source } from "./source.ts";

const REPLACEMENT = "\ufffd";
const WHICH_ENCODING = `--encoding with the file's encoding, such as --encoding windows-1252, or save the file as "CSV UTF-8"`;

/** @throws {ImportError} with the lines whose used cells have a bad byte. */
export async function refuseBadBytes<Row extends { readonly line: number }>(
  source: Source,
  layout: { readonly unit: string; readonly rows: () => AsyncIterable<readonly Row[]> },
  usedCells: (row: Row) => readonly (string | undefined)[],
): Promise<void> {
  if (!(await source.hasBadBytes())) return;
  const errors = new Findings();
  for await (const rows of layout.rows())
    for (const row of rows) {
      const cell = usedCells(row).find((text) => text?.includes(REPLACEMENT));
      if (cell !== undefined)
        errors.add(
          `${layout.unit} ${row.line}: ${quote(cell)} contains bytes from another encoding.`,
          WHICH_ENCODING,
        );
    }
  errors.throwIfAny();
}

/** Adds the encoding as a possible cause to an error that quotes a bad byte, such as one that lists the names of the columns. */
export async function suggestEncoding(error: ImportError, source: Source): Promise<ImportError> {
  const { message, advice, details } = error;
  if (advice.includes("--encoding") || !message.includes(REPLACEMENT) || !(await source.hasBadBytes()))
    return error;
  return new ImportError(
    message,
    `${advice}; if ${REPLACEMENT} stands for a letter, ${WHICH_ENCODING}`,
    details,
  );
}
