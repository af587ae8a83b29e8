/** Formats counters as CSV, TSV, JSON Lines or JSON. */

import { TABLE_HEAD, TIMESTAMP_MS_MAX, tableRow } from "../base/index.ts";

export interface ExportedCounter {
  readonly key: string;
  readonly value: bigint;
  /** The expiry in Unix ms, or undefined if the counter has no TTL. */
  readonly expiresAt?: number;
}

export const FORMATS = ["csv", "tsv", "jsonl", "json"] as const;
export type Format = (typeof FORMATS)[number];

/** Returns undefined if the file extension is not that of a supported format. */
export function formatFromExtension(file: string): Format | undefined {
  const extension = /\.([a-z]+)$/i.exec(file)?.[1]?.toLowerCase();
  return FORMATS.find((format) => format === extension || (format === "jsonl" && extension === "ndjson"));
}

/** Yields the lines of the whole file, without line breaks. */
export async function* formatLines(
  rows: AsyncIterable<ExportedCounter> | Iterable<ExportedCounter>,
  format: Format,
): AsyncGenerator<string, void, void> {
  if (format === "json") {
    // Each row is held back until the next one arrives, because every row but the last ends with a comma.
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
  for await (const { key, value, expiresAt } of rows)
    yield tableRow({ key, value, expires: formatExpiry(expiresAt) }, separator);
}

function formatExpiry(expiresAt: number | undefined): string | undefined {
  return expiresAt === undefined ? undefined : new Date(Math.min(expiresAt, TIMESTAMP_MS_MAX)).toISOString();
}

/** Builds the JSON by hand, because JSON.stringify does not support bigint. */
function formatJsonRow({ key, value, expiresAt }: ExportedCounter): string {
  const expiryField = expiresAt === undefined ? "" : `,"expires":"${formatExpiry(expiresAt)}"`;
  return `{"key":${JSON.stringify(key)},"value":${value}${expiryField}}`;
}
