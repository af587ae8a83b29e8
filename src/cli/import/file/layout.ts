/** The options and row types that the table reader and the JSON reader share. */

import type { Format } from "../../shared/index.ts";
import type { DecimalMark } from "../numbers/parse.ts";

/** The options that say how a file is laid out. A column is given by its name, or by its position from 1. */
export interface LayoutOptions {
  readonly format?: Format | undefined;
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
  readonly expiresColumn?: string | undefined;
  readonly exactNames?: boolean | undefined;
  readonly noExpiry?: boolean | undefined;
  readonly headerLine?: number | undefined;
  readonly noHeader?: boolean | undefined;
  /** With a scale, a column of fractions can be the value. */
  readonly scale?: number | undefined;
  /** Rounding needs all digits of a JSON number. */
  readonly round?: boolean | undefined;
}

/** A line with data. A missing or empty cell is undefined. */
export interface DataRow {
  readonly kind: "data";
  /** The line number, from 1. If the file is a single JSON document, this is the item's position in the document. */
  readonly line: number;
  readonly key: string | undefined;
  readonly value: string | undefined;
  readonly expires: { readonly text: string; readonly column: string } | undefined;
}

/** A line that is not empty and has no counter. `why` completes a sentence that starts with the line number. */
export type OtherRow =
  | { readonly kind: "skipped"; readonly line: number; readonly why: string }
  | { readonly kind: "invalid"; readonly line: number; readonly why: string; readonly advice: string };

export type Row = DataRow | OtherRow;

/** Some columns of a table, and its rows in chunks. */
export interface ColumnCells {
  readonly columns: readonly { readonly index: number; readonly name: string }[];
  readonly rows: AsyncIterable<
    readonly { readonly line: number; readonly cells?: readonly (string | undefined)[] }[]
  >;
}

export interface Layout {
  /** The name of the format for messages, such as `CSV with semicolons`. */
  readonly name: string;
  /** The unit of {@link DataRow.line}. */
  readonly unit: "Line" | "Item";
  /** Who wrote the file. `export` is a table with the header of an export. */
  readonly origin: "table" | "export" | "json";
  /** The line of the first row, if the importer has concluded by itself that the table has no header. */
  readonly assumedDataLine?: number | undefined;
  /** The decimal mark that files with this separator rarely use. */
  readonly unlikelyMark?: DecimalMark | undefined;
  /** Reads the columns of a table that are not imported, whose numbers may show the file's decimal mark. */
  readonly ignoredCells?: () => ColumnCells;
  /** The names of the columns, or their positions if the file has no header. Complete once all rows have been read. */
  readonly columns: () => {
    readonly key: string;
    /** The options for keys of two columns, which may resolve duplicates. */
    readonly longerKeys?: string;
    /** The options for the columns whose content could be keys, those without repeats first. */
    readonly likelyKeys?: string;
    /** Whether the key has several columns. */
    readonly isCombined?: boolean;
    readonly value: string;
    readonly expires: readonly string[];
    readonly ignored: readonly string[];
  };
  /** Warnings about the layout, as sentences. Complete once all rows have been read. */
  readonly notes: readonly string[];
  /** Yields the rows in chunks, because an async step for each row would take longer than parsing it. */
  readonly rows: () => AsyncGenerator<readonly Row[], void, void>;
}
