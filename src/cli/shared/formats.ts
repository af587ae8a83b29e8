/** Formats counters and other records as CSV, TSV, JSON Lines or JSON. */

import { TABLE_HEAD, TIMESTAMP_MS_MAX, textCell } from "../../base/index.ts";
import { printExact } from "../../client/index.ts";

export interface ExportedCounter {
  readonly key: string;
  readonly value: bigint;
  readonly held?: bigint;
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

type Rows<Row> = AsyncIterable<Row> | Iterable<Row>;

interface RecordLayout<Row> {
  readonly columns: readonly string[];
  /** The values of a table's line, by column. An undefined value is an empty cell. */
  readonly cells: (row: Row) => Readonly<Record<string, string | bigint | boolean | undefined>>;
  /** The row's object in JSON. The default is its cells. */
  readonly json?: (row: Row) => object;
}

/** Yields the lines of an export, without line breaks. */
export function formatLines(
  rows: Rows<ExportedCounter>,
  format: Format,
  withHeld = false,
): AsyncGenerator<string, void, void> {
  return formatRecords(rows, format, {
    columns: withHeld ? [...TABLE_HEAD, "held"] : TABLE_HEAD,
    cells: ({ key, value, expiresAt, held = 0n }) => ({
      key,
      value,
      expires: formatExpiry(expiresAt),
      held: withHeld ? held : undefined,
    }),
  });
}

/** Yields the lines of the whole file, without line breaks. */
export async function* formatRecords<Row>(
  rows: Rows<Row>,
  format: Format,
  { columns, cells, json = cells }: RecordLayout<Row>,
): AsyncGenerator<string, void, void> {
  if (format === "json") {
    // Each row is held back until the next one arrives, because every row but the last ends with a comma.
    let before: string | undefined;
    yield "[";
    for await (const row of rows) {
      if (before !== undefined) yield `${before},`;
      before = printExact(json(row));
    }
    if (before !== undefined) yield before;
    yield "]";
    return;
  }
  if (format === "jsonl") {
    for await (const row of rows) yield printExact(json(row));
    return;
  }
  const separator = format === "csv" ? "," : "\t";
  const cell = (field: unknown): string =>
    typeof field === "string" ? textCell(field, separator) : `${field ?? ""}`;
  yield columns.join(separator);
  for await (const row of rows) {
    const record = cells(row);
    yield columns.map((name) => cell(record[name])).join(separator);
  }
}

function formatExpiry(expiresAt: number | undefined): string | undefined {
  return expiresAt === undefined ? undefined : new Date(Math.min(expiresAt, TIMESTAMP_MS_MAX)).toISOString();
}
