/** Reads a table or JSON as *records*: rows with any number of columns, such as usage events. */

import { isObject } from "../../../base/index.ts";
import type { Json } from "../../../client/index.ts";
import { type Cells, readCells } from "../file/cells.ts";
import { COLUMNS_MAX, type Column, tooWide } from "../file/columns.ts";
import { describeContent } from "../file/content.ts";
import { countFilled, findStart } from "../file/header.ts";
import { splitItems, valueText } from "../file/json.ts";
import { parseMember } from "../file/json-text.ts";
import type { Layout, LayoutOptions, OtherRow } from "../file/layout.ts";
import { readBeginning } from "../file/read.ts";
import type { Source } from "../file/source.ts";
import { FENCE, isFence } from "../file/stray-lines.ts";
import {
  describeColumns,
  describeTable,
  findExtraCells,
  findRemark,
  findUnitsLine,
  sampleTable,
} from "../file/table.ts";

export interface RecordRow extends Pick<Cells, "zeroDashes"> {
  readonly kind: "data";
  readonly line: number;
  /** By the index of the column. */
  readonly cells: readonly (string | undefined)[];
}

export interface Records extends Pick<Layout, "name" | "unit" | "unlikelyMark" | "notes"> {
  readonly columns: readonly Column[];
  /** The line of a table that looks like a row of units. */
  readonly unitsLine?: number | undefined;
  readonly rows: () => AsyncGenerator<readonly (RecordRow | OtherRow)[], void, void>;
}

export async function readRecords(
  source: Source,
  options: LayoutOptions & { readonly plan: string | undefined },
  isHeader: (cells: readonly string[]) => boolean,
): Promise<Records> {
  const { beginning, isJson } = await readBeginning(source, options);
  if (isJson) return jsonRecords(source, beginning, options);
  // With `--plan`, a list of subjects needs no second column.
  const isList = options.plan !== undefined && !/[,;\t|]/.test(beginning);
  const { separator, sample, findsDashes } = await sampleTable(
    beginning,
    isList ? { format: "tsv" } : options,
  );
  const { noHeader, headerLine = sample.find(({ cells }) => isHeader(cells))?.line } = options;
  const start = findStart(sample, { noHeader, headerLine });
  const all = describeColumns(sample, start);
  const columns = all.filter(({ isUsed }) => isUsed);
  async function* rows(): ReturnType<Records["rows"]> {
    for await (const some of readCells(source, separator, findsDashes))
      yield some.flatMap((row): RecordRow | OtherRow | [] => {
        const { line, zeroDashes } = row;
        const filled = countFilled(row);
        if (line === start.header?.line || filled === 0) return [];
        if (
          line < start.dataLine &&
          options.headerLine === undefined &&
          filled >= Math.max(3, columns.length)
        ) {
          const advice = `--header-line ${start.header?.line} to skip all lines above the header`;
          return { kind: "invalid", line, why: "the line is above the header, but looks like data", advice };
        }
        const cells = row.cells.map((cell) => cell.trim());
        return (
          findRemark(row, start, separator) ??
          findExtraCells(row, all.length) ?? { kind: "data", line, cells, zeroDashes }
        );
      });
  }
  return { ...describeTable(start, separator), columns, unitsLine: findUnitsLine(sample, start), rows };
}

const SAMPLE_CELLS = 100;

/** Looks for fields in the whole file, because the first objects may lack an ID or a label. */
async function jsonRecords(source: Source, beginning: string, options: LayoutOptions): Promise<Records> {
  const { chunks, name, unit, notes } = await splitItems(source, beginning, options);
  const fields = new Map<string, { readonly index: number; readonly sample: string[] }>();
  const flatten = (value: Json | undefined, path: string, cells: string[]): string[] => {
    if (isObject(value)) {
      for (const [own, inner] of Object.entries(value))
        flatten(inner, path === "" ? own : `${path}.${own}`, cells);
      return cells;
    }
    const text = valueText(value);
    if (text === undefined) return cells;
    const field = fields.get(path) ?? { index: fields.size, sample: [] };
    if (fields.set(path, field).size > COLUMNS_MAX) throw tooWide("The file", "field");
    if (field.sample.length < SAMPLE_CELLS) field.sample.push(text);
    cells[field.index] = text;
    return cells;
  };
  async function* rows(): ReturnType<Records["rows"]> {
    let line = 0;
    for await (const texts of chunks())
      yield texts.flatMap((text): RecordRow | OtherRow | [] => {
        line += 1;
        if (text.trim() === "") return [];
        const item = parseMember(text);
        if (isObject(item)) return { kind: "data", line, cells: flatten(item, "", []) };
        if (isFence(text)) return { kind: "invalid", line, ...FENCE };
        return { kind: "invalid", line, why: "this is not a JSON object", advice: "one object for each row" };
      });
  }
  for await (const _ of rows());
  const columns = [...fields].map(([path, { index, sample }]) => ({
    index,
    name: path,
    ...describeContent(sample),
  }));
  return { name, unit, notes, columns, rows };
}
