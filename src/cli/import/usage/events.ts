/** Converts records to usage events. */

import { hash } from "node:crypto";
import { LABEL_BYTES_MAX, utf8Bytes } from "../../../state-machine/index.ts";
import { type Column, words } from "../file/columns.ts";
import type { Layout } from "../file/layout.ts";
import { isTotalLabel } from "../file/totals.ts";
import type { DecimalMark, Scaling } from "../numbers/parse.ts";
import { type Amount, addAmounts, formatFine, toExact } from "../numbers/rounding.ts";
import type { Item } from "../records/import.ts";
import type { RecordRow, Records } from "../records/read.ts";
import { findNamed, findRole, NAMES, readCell, requireRole } from "../records/roles.ts";
import { quote } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { checkRange, FIX, type Invalid, nameProblem, parseValue } from "../values/entries.ts";
import { type DateOrder, parseTime } from "../values/expiries.ts";
import { encodeLabels, findLabelSources, type LabelSource, parseLabels, type RowLabels } from "./labels.ts";
import { findActivity, findIdleRow, type Measure, NEGATIVE_READING, refuseOptions } from "./measures.ts";

export interface ImportedEvent extends Item {
  readonly subject: string;
  readonly event: string;
  readonly by: bigint;
  /** Unix ms. */
  readonly at: number;
  readonly hasZone: boolean;
  readonly label: string | undefined;
  readonly labels: RowLabels | undefined;
  /** The type and the label. Their columns are found by name, so that `--label-column` changes no derived ID. */
  readonly traits: string;
  /** The time as the file has it, which is `at` unless the time has no zone. */
  readonly writtenAt: number;
  readonly scale: bigint;
  /** The valid IDs in the columns of `unusedIds`. */
  readonly otherIds: readonly { readonly column: Column; readonly event: string }[];
}

export type EventColumns = Readonly<
  Record<
    "subject" | "time" | "value" | "ID" | "label" | "labels" | "type" | "traits" | "activity",
    readonly Column[]
  >
>;

const SAMPLE_ROWS = 1_000;
const TYPE = [
  /^(?:event ?(?:name|type)|(?:meter|metric)(?: name| id)?)$/,
  /^type$/,
  /^code$/,
  /^event$/,
  /^name$/,
];

export function findEventColumns(all: readonly Column[], values: Values, measure: Measure): EventColumns {
  refuseOptions(measure, all, values);
  const countsIds = measure === "distinct";
  // The specification of CloudEvents makes an ID unique only within its source.
  const isCloudEvents = ["specversion", "source", "id"].every((own) => all.some(({ name }) => name === own));
  const idColumn = values.idColumn ?? (isCloudEvents ? "source+id" : undefined);
  const ID = findRole(all, "id", { ...values, idColumn });
  const orRows = measure === "peak" ? "" : ", or --value-column none to count each row as 1";
  // The name of the counted column, such as `user_id`, could also be that of a subject.
  const candidates = all.filter(
    (column) => !countsIds || values.subjectColumn !== undefined || !ID.includes(column),
  );
  const subject = requireRole(
    candidates,
    "subject",
    values,
    ", or --subject NAME if all rows have one subject",
  );
  const others = all.filter((column) => ![...ID, ...subject].includes(column));
  const type = findNamed(others, TYPE).slice(0, 1);
  return {
    subject,
    time: requireRole(all, "time", values, ". Each event needs the time at which it happened"),
    value: countsIds || values.valueColumn === "none" ? [] : requireRole(all, "value", values, orRows),
    ID,
    label: measure === "peak" ? [] : findRole(all, "label", values),
    labels: findLabelSources(all, values).flatMap(({ columns }) => columns),
    type,
    traits: [...type, ...findNamed(others, NAMES.label)],
    activity: countsIds ? findActivity(all, values) : [],
  };
}

export function withIgnoredCells(
  records: Records,
  columns: EventColumns,
): Records & Pick<Layout, "ignoredCells"> {
  const used = Object.values(columns).flat();
  const ignored = records.columns.filter((column) => !used.includes(column));
  return { ...records, ignoredCells: () => ({ columns: ignored, rows: records.rows() }) };
}

const ID_NAME = /(?:^| )(?:id|uuid|guid|identifier|key|ref|reference|number|no|nr)$/;
/** Matches a UUID, a hash or a token such as `evt_1NG8Du2eZvKYlo2C`. */
const ID_CELL = /^(?=.*[0-9])(?=.*[a-z])[\w-]{16,}$/i;

/** Finds the columns that may be IDs, but that 0.5.0 ignored. A column whose cells mostly repeat, such as a project, is no ID. */
export async function findPossibleIds(records: Records, columns: EventColumns): Promise<readonly Column[]> {
  if (findNamed(records.columns, NAMES.id).length > 0) return [];
  if (columns.ID.length > 0) return columns.ID;
  const sample: RecordRow[] = [];
  for await (const rows of records.rows())
    if (sample.push(...rows.filter((row) => row.kind === "data").slice(0, SAMPLE_ROWS)) >= SAMPLE_ROWS) break;
  const distinctRows = new Set(sample.map(({ cells }) => cells.join("\n"))).size;
  const used = Object.values(columns).flat();
  return records.columns.filter((column) => {
    const cells = [...new Set(sample.flatMap((row) => readCell(row, [column]) ?? []))];
    if (used.includes(column) || cells.length * 2 <= distinctRows) return false;
    return ID_NAME.test(words(column.name)) || cells.every((cell) => ID_CELL.test(cell));
  });
}

interface EventOptions {
  readonly measure: Measure;
  readonly zone: string;
  readonly order: DateOrder | undefined;
  readonly mark: DecimalMark | undefined;
  readonly scaling: Scaling;
  readonly labelSources: readonly LabelSource[];
  /** The ignored columns that an earlier import may have used as IDs. */
  readonly unusedIds: readonly Column[];
}

/** A total row has a label in place of its subject or time, or has neither. */
export function findTotal(
  row: RecordRow,
  columns: EventColumns,
  { exactNames }: Values,
): Invalid | undefined {
  const subject = readCell(row, columns.subject, ":");
  const time = readCell(row, columns.time);
  const cells = subject === undefined || time === undefined ? row.cells : [exactNames ? "" : subject, time];
  const label = cells.find((cell = "") => isTotalLabel(cell) && !/^(?:null|\\N)$/i.test(cell));
  if (label !== undefined)
    return {
      why: `${quote(label)} looks like a total row`,
      advice: label === subject && time ? `${FIX}, or use --exact-names` : FIX,
    };
  const isSum = (subject ?? time) === undefined && readCell(row, columns.value) !== undefined;
  return isSum
    ? { why: "a value without a subject and a time looks like a total row", advice: FIX }
    : undefined;
}

export function parseEvent(
  row: RecordRow,
  columns: EventColumns,
  { measure, zone, order, mark, scaling, labelSources, unusedIds }: EventOptions,
): ImportedEvent | Invalid {
  const subject = readCell(row, columns.subject, ":") ?? "";
  const id = columns.ID.length === 0 ? undefined : (readCell(row, columns.ID) ?? "");
  const label = readCell(row, columns.label);
  const problem =
    nameProblem("subject", subject) ??
    nameProblem("ID", id) ??
    nameProblem("label", label) ??
    findIdleRow(row, columns.activity);
  if (problem !== undefined) return problem;
  if (label !== undefined && utf8Bytes(label) > LABEL_BYTES_MAX)
    return { why: `the label ${quote(label)} has more than ${LABEL_BYTES_MAX} bytes`, advice: FIX };
  const named = parseLabels(row, labelSources);
  if ("why" in named) return named;
  const { labels } = named;
  const time = parseTime(readCell(row, columns.time), zone, order);
  if ("why" in time) return time;
  const factor = BigInt(scaling.scale ?? 1);
  let amount: Amount = { value: columns.value.length === 0 ? factor : 0n };
  for (const column of columns.value) {
    const text = row.zeroDashes?.includes(column.index) ? "0" : readCell(row, [column]);
    if (text === undefined) return { why: "the value is missing", advice: FIX };
    const part = parseValue(text, mark, scaling);
    const sum: Amount | Invalid = "why" in part ? part : checkRange(addAmounts(amount, part));
    if ("why" in sum) return sum;
    amount = sum;
  }
  const { value: by, rounding } = amount;
  if (measure === "peak" && by < 0n) return NEGATIVE_READING;
  const traits = columns.traits.flatMap((column) => readCell(row, [column]) ?? []).join("\n");
  const writtenAt = time.local ?? time.at;
  return {
    line: row.line,
    identity:
      id === undefined
        ? formatContent({ subject, writtenAt, by, rounding, scale: factor, traits }) + encodeLabels(labels)
        : `${subject}\n${id}`,
    writtenAt,
    scale: factor,
    subject,
    event: id ?? "",
    by,
    rounding,
    at: time.at,
    hasZone: time.local === undefined,
    label,
    labels,
    traits,
    otherIds: unusedIds.flatMap((column) => {
      const event = readCell(row, [column]);
      return event === undefined || nameProblem("ID", event) !== undefined ? [] : { column, event };
    }),
  };
}

type Content = Pick<ImportedEvent, "subject" | "writtenAt" | "by" | "rounding" | "scale" | "traits">;

/**
 * The identity of a row without an ID. The zone, the scale and the rounding are left out, so that a rerun that changes them can be
 * detected.
 */
function formatContent(content: Content): string {
  return `${content.subject}\n${content.writtenAt} ${unscale(content)} ${content.traits}`;
}

function unscale({ by, rounding, scale }: Content): bigint | number {
  if (rounding?.isNoise === false) return Number(formatFine(toExact({ value: by, rounding }) / scale));
  return by % scale === 0n ? by / scale : Number(by) / Number(scale);
}

/** The start of the derived IDs of all rows with this content, whatever their named labels. */
export function derivePrefix(content: Content): string {
  return `import-${hash("sha256", formatContent(content)).slice(0, 24)}-`;
}

export function isDerivedId(event: string): boolean {
  return /^import-[0-9a-f]{24}-(?:[0-9a-f]{16}-)?[0-9]+$/.test(event);
}

/**
 * Gives an ID to a row that has none. Equal rows are numbered, so each counts once in any order of the file. Clusters store
 * these IDs: if they changed, a rerun would count everything again. Rows with other named labels are not equal, or a file in
 * another order would count a row under the labels of its twin.
 */
export function deriveId(item: ImportedEvent, occurrence: number): ImportedEvent {
  const labels =
    item.labels === undefined ? "" : `${hash("sha256", encodeLabels(item.labels)).slice(0, 16)}-`;
  return { ...item, event: derivePrefix(item) + labels + occurrence };
}
