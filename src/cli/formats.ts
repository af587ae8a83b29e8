/** Counters as spreadsheets and programs read them. */

import { TABLE_HEAD, tableRow } from "../base/index.ts";

export interface ExportedCounter {
  readonly key: string;
  readonly value: bigint;
  /** Unix ms; undefined if it does not end. */
  readonly ends?: number;
}

export const FORMATS = ["csv", "tsv", "jsonl", "json"] as const;
export type Format = (typeof FORMATS)[number];

/** By the ending of a file's name; undefined if it has none of these. */
export function formatFromExtension(file: string): Format | undefined {
  const extension = /\.([a-z]+)$/i.exec(file)?.[1]?.toLowerCase();
  return FORMATS.find((format) => format === extension || (format === "jsonl" && extension === "ndjson"));
}

/** The lines of a whole file, without line breaks. */
export async function* formatLines(
  rows: AsyncIterable<ExportedCounter> | Iterable<ExportedCounter>,
  format: Format,
): AsyncGenerator<string, void, void> {
  if (format === "json") {
    // A comma belongs to the row before, as in JSON that people write.
    let before: string | undefined;
    yield "[";
    for await (const row of rows) {
      if (before !== undefined) yield `${before},`;
      before = formatJsonRow(row);
    }
    if (before !== undefined) yield before;
    yield "]";
    return;
  }
  if (format === "jsonl") {
    for await (const row of rows) yield formatJsonRow(row);
    return;
  }
  const separator = format === "csv" ? "," : "\t";
  yield TABLE_HEAD.join(separator);
  for await (const { key, value, ends } of rows)
    yield tableRow({ key, value, expires: formatExpiry(ends) }, separator);
}

function formatExpiry(ends: number | undefined): string | undefined {
  return ends === undefined ? undefined : new Date(ends).toISOString();
}

/** JSON.stringify takes no bigint. */
function formatJsonRow({ key, value, ends }: ExportedCounter): string {
  const expiryField = ends === undefined ? "" : `,"expires":"${formatExpiry(ends)}"`;
  return `{"key":${JSON.stringify(key)},"value":${value}${expiryField}}`;
}
