/** Converts records to usage events. */

import { hash } from "node:crypto";
import { LABEL_BYTES_MAX, utf8Bytes } from "../counter/index.ts";
import type { Column } from "./columns.ts";
import { FIX, type Invalid, nameProblem, parseValue } from "./entries.ts";
import { parseTime } from "./expiries.ts";
import { quote } from "./findings.ts";
import type { DecimalMark } from "./numbers.ts";
import { findNamed, findRole, NAMES, readCell, requireRole } from "./record-columns.ts";
import type { Item } from "./record-import.ts";
import type { RecordRow } from "./records.ts";
import type { Values } from "./steps.ts";

export interface ImportedEvent extends Item {
  readonly subject: string;
  readonly event: string;
  readonly by: bigint;
  /** Unix ms. */
  readonly at: number;
  readonly hasZone: boolean;
  readonly label: string | undefined;
  /** The type and the label. Their columns are found by name, so that `--label-column` changes no derived ID. */
  readonly traits: string;
}

type EventColumns = Readonly<
  Record<"subject" | "time" | "value" | "ID" | "label" | "type" | "traits", readonly Column[]>
>;

const TYPE = [
  /^(?:event ?(?:name|type)|(?:meter|metric)(?: name| id)?)$/,
  /^type$/,
  /^code$/,
  /^event$/,
  /^name$/,
];

export function findEventColumns(all: readonly Column[], values: Values): EventColumns {
  // The specification of CloudEvents makes an ID unique only within its source.
  const isCloudEvents = ["specversion", "source", "id"].every((own) => all.some(({ name }) => name === own));
  const idColumn = values.idColumn ?? (isCloudEvents ? "source+id" : undefined);
  const ID = findRole(all, "id", { ...values, idColumn });
  const orRows = ", or --value-column none to count each row as 1";
  const subject = requireRole(all, "subject", values);
  const others = all.filter((column) => ![...ID, ...subject].includes(column));
  const type = findNamed(others, TYPE).slice(0, 1);
  return {
    subject,
    time: requireRole(all, "time", values, ". Each event needs the time at which it happened"),
    value: values.valueColumn === "none" ? [] : requireRole(all, "value", values, orRows),
    ID,
    label: findRole(all, "label", values),
    type,
    traits: [...type, ...findNamed(others, NAMES.label)],
  };
}

export function parseEvent(
  row: RecordRow,
  columns: EventColumns,
  zone: string,
  mark: DecimalMark | undefined,
): ImportedEvent | Invalid {
  const subject = readCell(row, columns.subject, ":") ?? "";
  const id = columns.ID.length === 0 ? undefined : (readCell(row, columns.ID) ?? "");
  const label = readCell(row, columns.label);
  const problem = nameProblem("subject", subject) ?? nameProblem("ID", id) ?? nameProblem("label", label);
  if (problem !== undefined) return problem;
  if (label !== undefined && utf8Bytes(label) > LABEL_BYTES_MAX)
    return { why: `the label ${quote(label)} has more than ${LABEL_BYTES_MAX} bytes`, advice: FIX };
  const time = parseTime(readCell(row, columns.time), zone);
  if ("why" in time) return time;
  let by = columns.value.length === 0 ? 1n : 0n;
  for (const column of columns.value) {
    const text = readCell(row, [column]);
    const part = text === undefined ? { why: "the value is missing", advice: FIX } : parseValue(text, mark);
    const sum = typeof part === "bigint" && by !== 0n ? parseValue(String(by + part), mark) : part;
    if (typeof sum !== "bigint") return sum;
    by = sum;
  }
  const traits = columns.traits.flatMap((column) => readCell(row, [column]) ?? []).join("\n");
  // The zone is left out, so that a rerun in another zone can be detected.
  const event = id ?? `${time.local ?? time.at} ${by} ${traits}`;
  const [identity, hasZone] = [`${subject}\n${event}`, time.local === undefined];
  return { line: row.line, identity, subject, event, by, at: time.at, hasZone, label, traits };
}

/**
 * Gives an ID to a row that has none. Equal rows are numbered, so each counts once in any order of the file. Clusters store
 * these IDs: if they changed, a rerun would count everything again.
 */
export function deriveId(item: ImportedEvent, occurrence: number): ImportedEvent {
  return { ...item, event: `import-${hash("sha256", item.identity).slice(0, 24)}-${occurrence}` };
}
