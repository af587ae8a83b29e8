/** `raftally import FILE --subjects`: gives subjects their plans, anchors and time zones. */

import { type RaftallyClient, Refused, type SubjectPatch } from "../../../client/index.ts";
import { isTimeZone, likelyZones } from "../../../node/service/index.ts";
import { omitUndefined, printable } from "../../shared/index.ts";
import { type Column, isSameName } from "../file/columns.ts";
import { Concurrency, GROUP_MAX } from "../records/concurrency.ts";
import { type Item, RecordImport, type RecordKind, type Written } from "../records/import.ts";
import { type RecordRow, readRecords } from "../records/read.ts";
import {
  findDateOrder,
  findNamed,
  findNamedZone,
  findRole,
  fitsRole,
  NAMES,
  readCell,
  requireRole,
} from "../records/roles.ts";
import { formatList, quote } from "../report/findings.ts";
import { reached } from "../run/before-writing.ts";
import type { Run, Values } from "../run/context.ts";
import { FIX, type Invalid, nameProblem } from "../values/entries.ts";
import { type DateOrder, parseTime } from "../values/expiries.ts";
import { refuseSpellings } from "../values/spellings.ts";

/** Its `identity` is the subject. */
interface Subscription extends Item {
  readonly plan: string;
  readonly anchor?: string;
  readonly zone: string | undefined;
  /** The timestamp from which the plan applies. */
  readonly asOf?: string | undefined;
}

const NO_STARTS = "--start-column none to apply the plans from now on";
const NO_PAST_ANCHOR =
  "have a future anchor or only a zone, so their periods start now, and backfilled usage stays out of the running period. To include it, give them a past anchor.";
/** A date has begun in every time zone at noon UTC. An earlier time could give the plan to the period before. */
const NOON_MS = 43_200_000;

/** Each row takes the first of these columns that has a time. Several start dates are no error. */
function findStarts(
  all: readonly Column[],
  anchor: readonly Column[],
  values: Values,
): (readonly Column[])[] {
  if (values.startColumn === "none") return [];
  if (values.startColumn !== undefined) return [findRole(all, "start", values), anchor];
  const named = findNamed(all, NAMES.start);
  return named.length === 1 ? [named, anchor] : [anchor];
}

type Columns = Readonly<Record<"subject" | "plan" | "anchor" | "zone", readonly Column[]>>;

function findColumns(all: readonly Column[], values: Values): Columns {
  return {
    subject: requireRole(all, "subject", values),
    plan: requireRole(all, "plan", values, ", or --plan NAME to give all subjects one plan"),
    anchor: findRole(all, "anchor", values),
    zone: findRole(all, "zone", values),
  };
}

export async function importSubjects(run: Run): Promise<number> {
  const { source, values } = run;
  const records = await readRecords(source, values, (cells) =>
    (["subject", "plan"] as const).every((role) => cells.some((cell) => fitsRole(cell, role, values))),
  );
  const columns = findColumns(records.columns, values);
  const client = await reached(run);
  const plans = (await client.plans.list()).map(({ name }) => name);
  const fileZone = values.zone ?? findNamedZone(columns.anchor);
  const starts = findStarts(records.columns, columns.anchor, values).filter((own) => own.length > 0);
  const order =
    values.dateOrder ??
    (await findDateOrder(records, columns.anchor)) ??
    (await findDateOrder(records, starts[0] ?? []));
  const warnings: string[] = [];
  const start = starts[0]?.[0] === columns.anchor[0] ? undefined : starts[0];
  const subjectOf = (row: RecordRow): string => readCell(row, columns.subject, ":") ?? "";
  /** A row without a valid anchor has the rank NaN, and so is never superseded. */
  const rank = (row: RecordRow): number => {
    if (values.duplicates !== "latest") return values.duplicates === "first" ? -row.line : row.line;
    const time = parseTime(readCell(row, columns.anchor), fileZone ?? "UTC", order);
    return "why" in time ? Number.NaN : time.at;
  };
  const highest = new Map<string, number>();
  const isSuperseded = (row: RecordRow): boolean => rank(row) < (highest.get(subjectOf(row)) ?? Number.NaN);
  const subscriptions = new RecordImport<Subscription>(run, records, {
    columns: { ...columns, ...(start && { start }) },
    category: findNamed(records.columns, [/^(?:subscription )?status$/]),
    parse(row) {
      const parsed = isSuperseded(row) ? undefined : parseSubscription(row, columns, plans, fileZone, order);
      if (parsed === undefined || "why" in parsed) return parsed;
      const dated = withStart(parsed, row, starts, values.zone, order);
      if (!("why" in dated) || values.startColumn !== undefined) return dated;
      const advice = dated.advice.startsWith("--")
        ? `${dated.advice}, or ${NO_STARTS}`
        : `${NO_STARTS}, or ${dated.advice}`;
      return { why: `the start date ${dated.why}`, advice };
    },
    format: ({ identity, plan, anchor = "", zone = "", asOf = "" }) => [
      identity,
      plan,
      anchor,
      zone,
      ...(start ? [asOf] : []),
    ],
    repeats: {
      why: "has the same subject, but another plan, anchor or zone",
      advice: `--duplicates ${columns.anchor.length === 0 || values.duplicates ? "last to take each subject's last row" : "latest to take each subject's row with the latest anchor"}, or --where COLUMN=VALUE to select the current subscriptions`,
    },
    batchRows: GROUP_MAX,
    describe: () => [
      "The import assigns these plans. It selects only rows with a plan, and an empty cell changes nothing.",
      ...warnings,
    ],
    write: createWriter(client, run),
  });
  // Rows without a plan compete too, so that a subscription that has ended does not come back.
  for await (const rows of values.duplicates === undefined ? [] : records.rows())
    for (const row of rows)
      if (
        row.kind === "data" &&
        subscriptions.isSelected(row) &&
        !Number.isNaN(rank(row)) &&
        !isSuperseded(row)
      )
        highest.set(subjectOf(row), rank(row));
  const subjects = new Set<string>();
  await subscriptions.check(({ identity, anchor, zone }) => {
    subjects.add(identity);
    if (anchor === undefined ? zone !== undefined : Date.parse(anchor) > Date.now())
      warnings[0] ??= `Subjects such as ${quote(identity)} ${NO_PAST_ANCHOR}`;
  });
  if (!values.exactNames) refuseSpellings(subjects, "subjects");
  return subscriptions.finish();
}

function parseSubscription(
  row: RecordRow,
  columns: Columns,
  plans: readonly string[],
  fileZone: string | undefined,
  order: DateOrder | undefined,
): Subscription | Invalid | undefined {
  const identity = readCell(row, columns.subject, ":") ?? "";
  const name = readCell(row, columns.plan);
  const anchor = readCell(row, columns.anchor);
  const zone = readCell(row, columns.zone);
  const problem = nameProblem("subject", identity);
  if (name === undefined || problem !== undefined) return problem;
  const plan = plans.includes(name) ? name : plans.find((own) => isSameName(own, name));
  if (plan === undefined)
    return {
      why: `there is no plan ${quote(name)}`,
      advice: `create the plan first (the cluster has ${formatList(plans) || "none"})`,
    };
  if (zone !== undefined && (likelyZones(zone) !== undefined || !isTimeZone(zone)))
    return { why: `${quote(zone)} is not a time zone such as UTC or Europe/Berlin`, advice: FIX };
  const subscription = { line: row.line, identity, plan, zone };
  if (anchor === undefined) return subscription;
  // A date stays a date, which means midnight in the zone of each policy.
  const mayBeDate = !anchor.includes(":");
  const time = parseTime(anchor, mayBeDate ? "UTC" : (fileZone ?? zone), order);
  if ("why" in time) return time;
  const text = new Date(time.at).toISOString();
  return { ...subscription, anchor: mayBeDate && time.local !== undefined ? text.slice(0, 10) : text };
}

function withStart(
  subscription: Subscription,
  row: RecordRow,
  starts: readonly (readonly Column[])[],
  fileZone: string | undefined,
  order: DateOrder | undefined,
): Subscription | Invalid {
  for (const column of starts) {
    const cell = readCell(row, column);
    if (cell === undefined) continue;
    const mayBeDate = !cell.includes(":");
    const time = parseTime(
      cell,
      mayBeDate ? "UTC" : (fileZone ?? findNamedZone(column) ?? subscription.zone),
      order,
    );
    if ("why" in time) return time;
    const asOf = time.at + (mayBeDate && time.local !== undefined ? NOON_MS : 0);
    return { ...subscription, asOf: new Date(asOf).toISOString() };
  }
  return subscription;
}

function createWriter(client: RaftallyClient, run: Run): RecordKind<Subscription>["write"] {
  const concurrency = new Concurrency();
  return (batch, onImported) =>
    concurrency.map(batch, async (subscription) => {
      const result = await assign(client, subscription, run, () => onImported(1));
      if (result === "imported") onImported(1);
      return result;
    });
}

/** @param onPartlyWritten - called before an error is thrown, if the first of two updates has succeeded. */
async function assign(
  client: RaftallyClient,
  { identity, plan, anchor, zone, asOf }: Subscription,
  { terminal, values }: Run,
  onPartlyWritten: () => void,
): Promise<Written> {
  const { reason } = values;
  let hasWritten = false;
  try {
    const before = await client.subjects.get(identity, { limits: false });
    const hasPlan = plan === before.plan;
    const isSame =
      hasPlan && (anchor ?? before.anchor) === before.anchor && (zone ?? before.zone) === before.zone;
    // Even a request that changes nothing would outdate the webhooks that are still on their way.
    if (isSame && asOf === undefined) return "existing";
    // Setting even the same plan would cancel a scheduled change, but only a request with a plan can date it.
    const next = before.next && { newPeriod: false, ...before.next, plan: before.next.plan ?? null };
    const planned = !hasPlan ? { plan } : asOf === undefined ? {} : { plan, next };
    const patch: SubjectPatch = omitUndefined({ ...planned, anchor, zone, asOf, newPeriod: false });
    const dated = await client.subjects.update(identity, patch, { reason });
    // Even with `changed: false`, the update sets the plan for the time before a later plan.
    hasWritten = true;
    // A row replaces another plan, unless `--start-column` is given.
    const replaces =
      dated.plan !== undefined && dated.plan !== plan && asOf !== undefined && !values.startColumn;
    const { changed, warnings = [] } = replaces
      ? await client.subjects.update(identity, omitUndefined({ plan, anchor, zone, newPeriod: false }), {
          reason,
        })
      : dated;
    if (replaces)
      terminal.error(
        printable(
          `${quote(identity)}: The row has replaced the later plan ${dated.plan}. --start-column keeps later changes.`,
        ),
      );
    for (const { detail } of isSame ? [] : warnings)
      terminal.error(printable(`${quote(identity)}: ${detail}`));
    return changed ? "imported" : "existing";
  } catch (error) {
    if (error instanceof Refused && /^(?:PLAN|POLICY|INVALID)_/.test(error.code))
      return { refusal: error.message };
    if (hasWritten) onPartlyWritten();
    throw error;
  }
}
