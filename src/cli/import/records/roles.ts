/** Finds the columns of usage events and subjects by the names that billing systems and databases give them. */

import {
  type Column,
  findParts,
  isChosen,
  listNames,
  nameOrPosition,
  suggest,
  UNITS,
  words,
} from "../file/columns.ts";
import { ImportError } from "../report/findings.ts";
import type { Values } from "../run/context.ts";
import { type DateOrder, SHORT_DATE } from "../values/expiries.ts";
import type { RecordRow, Records } from "./read.ts";

const START = /^(?:subscription )?(?:start|started|subscribed) ?(?:at|on|date)?(?: utc)?$/;
export const MODEL: RegExp = /^model(?: name| id)?$/;

/** The first pattern that matches a column decides. Each role has the option `--ROLE-column`. */
export const NAMES = {
  subject: [
    /^subject$/,
    /^(?:external |stripe )?(?:subject|customer|tenant|account|org|organi[sz]ation|team|workspace|client|user) ?(?:id|ref|key)?$/,
    /^external subscription id$/,
  ],
  time: [
    /^(?:(?:event|usage) ?)?(?:time ?stamp|time|date|date ?time|day|ts|at|occurred at)(?: utc| ms)?$/,
    /^(?:created(?: ?at)?|start ?(?:time|date))(?: utc)?$/,
  ],
  value: [new RegExp(`^(?:by|value|amount|quantity|qty|count|usage|used)$|(?:^| )(?:${UNITS.join("|")})$`)],
  id: [/^(?:event ?id|identifier|idempotency ?key|transaction ?id)$/, /^(?:id|uuid|request ?id|event)$/],
  label: [/^label$/, MODEL],
  plan: [/^(?:plan|tier)(?: ?(?:name|code|id))?$/],
  anchor: [/^(?:billing (?:cycle )?)?anchor(?: date)?(?: utc)?$/, START],
  start: [START],
  zone: [/^(?:(?:time ?)?zone|tz)$/],
} as const;
type Role = keyof typeof NAMES;

/** Tried only if no column fits `NAMES`, even a nested one: a rerun must choose the columns that 0.5.0 chose. */
const FALLBACK_NAMES: Partial<Record<Role, RegExp>> = { subject: /^user ?name$/, id: /^usage ?id$/ };

/** Matches the object in which an event has its own fields, as in `data.tokens`. */
const ENVELOPE = /^(?:data|payload|properties|metadata|event(?=\.))[._]/i;

/** Prefers the top level, so that `data.id` does not compete with `id`. */
export function findNamed<Named extends Pick<Column, "name">>(
  columns: readonly Named[],
  patterns: readonly RegExp[],
): readonly Named[] {
  const matches = (envelope: RegExp | "") =>
    patterns.map((pattern) => columns.filter(({ name }) => pattern.test(words(name.replace(envelope, "")))));
  return [...matches(""), ...matches(ENVELOPE)].find((found) => found.length > 0) ?? [];
}

function findConstant(role: Role, values: Values): string | undefined {
  return role === "subject" || role === "plan" ? values[role] : undefined;
}

export function fitsRole(name: string, role: Role, values: Values): boolean {
  if (findConstant(role, values) !== undefined) return true;
  const choice = values[`${role}Column`];
  return (choice !== undefined && isChosen(name, choice)) || findUsual([{ name }], role).length > 0;
}

function findUsual<Named extends Pick<Column, "name">>(columns: readonly Named[], role: Role) {
  const found = findNamed(columns, NAMES[role]);
  const fallback = FALLBACK_NAMES[role];
  return found.length > 0 || fallback === undefined ? found : findNamed(columns, [fallback]);
}

/** @throws {ImportError} if several columns fit. */
export function findRole(columns: readonly Column[], role: Role, values: Values): readonly Column[] {
  const constant = findConstant(role, values);
  if (constant !== undefined) return [{ index: -1, name: `--${role}`, constant }];
  const choice = values[`${role}Column`];
  const option = `--${role}-column`;
  if (choice !== undefined) return choice === "none" ? [] : findParts(columns, choice, option);
  const found = findUsual(columns, role);
  if (found.length < 2) return found;
  throw new ImportError(
    `Several columns could be the ${role}: ${listNames(found)}.`,
    `${suggest(option, found)}. Combine columns with +`,
  ).assuming({ [`${role}Column`]: nameOrPosition(found[0]) });
}

/** @throws {ImportError} if no column or several columns fit. */
export function requireRole(
  columns: readonly Column[],
  role: Role,
  values: Values,
  alternative = "",
): readonly Column[] {
  const found = findRole(columns, role, values);
  if (found.length > 0) return found;
  throw new ImportError(
    `The names do not show where to find the ${role}. The columns are ${listNames(columns) || "missing"}.`,
    `--${role}-column with a name or a position${alternative}`,
  ).assuming({ [`${role}Column`]: role === "value" ? "none" : nameOrPosition(columns[0]) });
}

/** Joins the cells of a role. Returns undefined if one of them is empty or SQL's NULL. */
export function readCell(
  { cells }: RecordRow,
  columns: readonly Column[],
  separator = " ",
): string | undefined {
  const parts = columns.map(({ index, constant }) => constant ?? cells[index] ?? "");
  return parts.some((part) => /^(?:|NULL|null|\\N)$/.test(part))
    ? undefined
    : parts.join(separator) || undefined;
}

/** A date such as 25/02/2030 decides the order for the whole column, unless another date contradicts it. */
export async function findDateOrder(
  records: Records,
  columns: readonly Column[],
): Promise<DateOrder | undefined> {
  const orders = new Set<DateOrder>();
  for await (const rows of records.rows()) {
    const cells = rows.flatMap((row) => (row.kind === "data" && readCell(row, columns)) || []);
    const dates = cells.map((cell) => SHORT_DATE.exec(cell)).filter((date) => date !== null);
    // Most files have no such dates, and need no extra pass.
    if (cells.length > 0 && dates.length === 0 && orders.size === 0) break;
    // 25/02/26 could also start with the year.
    for (const [, first, second] of dates.filter((date) => date[3]?.length === 4))
      if (Math.max(Number(first), Number(second)) > 12) orders.add(Number(first) > 12 ? "dmy" : "mdy");
  }
  return orders.size === 1 ? [...orders][0] : undefined;
}

/** Returns the zone in a name such as `Start Date (UTC)`. */
export function findNamedZone(columns: readonly Column[]): string | undefined {
  return columns.some(({ name }) => words(name).endsWith(" utc")) ? "UTC" : undefined;
}
