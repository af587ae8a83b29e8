/** `raftally import FILE --usage POLICY`: records past events, each in the period of its timestamp. */

import { countOf } from "../../../base/index.ts";
import { type RaftallyClient, Refused } from "../../../client/index.ts";
import { formatLabels, printable } from "../../shared/index.ts";
import { type Column, hasSameUnit, listNames, suggest } from "../file/columns.ts";
import { RecordImport, type RecordKind } from "../records/import.ts";
import { type RecordRow, readRecords } from "../records/read.ts";
import { findDateOrder, findNamedZone, fitsRole, readCell } from "../records/roles.ts";
import { ImportError, quote } from "../report/findings.ts";
import { reached } from "../run/before-writing.ts";
import type { Run } from "../run/context.ts";
import { chosenMark, describeAssumption, findMark, suggestScale } from "../values/decimal-mark.ts";
import { FIX } from "../values/entries.ts";
import { refuseSpellings } from "../values/spellings.ts";
import { ChangedRows, type UsageFile } from "./changed-rows.ts";
import {
  deriveId,
  type EventColumns,
  findEventColumns,
  findPossibleIds,
  findTotal,
  type ImportedEvent,
  parseEvent,
  withIgnoredCells,
} from "./events.ts";
import { findLabelSources, requireListedLabels } from "./labels.ts";
import type { Measure } from "./measures.ts";
import { type FileRange, PeriodCounters } from "./period-counters.ts";
import { findEarliestPeriods } from "./periods.ts";
import { createProbe, isRecorded, type Probe } from "./probe.ts";
import { recordBatch } from "./send.ts";
import { findSharedId, mayShareIds } from "./shared-ids.ts";

const BATCH_ROWS = 500;
/** Time zones differ by multiples of this. */
const ZONE_STEP_MS = 900_000;
const SAME_ID = {
  why: "has the same subject and ID, but another time, value, type or label",
  advice: `${FIX}, or use --id-column with another column or with none`,
};
const DERIVED_IDS =
  "and equal rows are numbered. A row that equals one of an earlier import is skipped. If the file has IDs, use --id-column.";
const NO_IDS = "--id-column none if the IDs only number the rows";
const CHANGED_ROW =
  "--id-column none if both values count. To replace a recorded value, add a row that refunds it";
const LOWERED_PEAK =
  "--id-column none to import the row anyway. Then lower the peak to the highest correct reading with a refund";
const RELABELED =
  "the --labels of the earlier import, with NAME=none for each label that it lacked, because a recorded event keeps its labels";
const TOO_LATE = "a new policy, because periods never reopen. Import before you set lateEvents or expires";

const formatTime = (at: number): string => new Date(at).toISOString();

export async function importUsage(run: Run): Promise<number> {
  const { source, values } = run;
  const records = await readRecords(source, values, (cells) =>
    (["subject", "time"] as const).every((role) => cells.some((cell) => fitsRole(cell, role, values))),
  );
  const client = await reached(run);
  const { usage: policy = "" } = values;
  const { measure, listedLabels, ...settings } = await readQuota(client, policy);
  requireListedLabels(listedLabels, records.columns, values);
  const all = findEventColumns(records.columns, values, measure);
  const { type, traits, activity, labels, ...columns } = all;
  const labelSources = findLabelSources(records.columns, values);
  if (values.valueColumn === undefined) refuseRivals(all, records.columns);
  const readValues = (row: RecordRow | { readonly kind: "skipped" | "invalid" }): readonly string[] =>
    columns.value.flatMap((column) => (row.kind === "data" && readCell(row, [column])) || []);
  const { mark = chosenMark(values), assumed } =
    values.decimalMark === undefined
      ? await findMark(withIgnoredCells(records, all), readValues, values)
      : {};
  const zone = values.zone ?? findNamedZone(columns.time) ?? settings.zone ?? "UTC";
  const order = values.dateOrder ?? (await findDateOrder(records, columns.time));
  const possibleIds = values.idColumn === undefined ? await findPossibleIds(records, all) : [];
  const options = {
    measure,
    zone,
    mark,
    scaling: values,
    order,
    labelSources,
    unusedIds: columns.ID.length === 0 ? possibleIds : [],
  };
  const earliest = new Map<string, number>();
  const times = { first: Number.POSITIVE_INFINITY, last: 0, hasZones: true };
  const events = new RecordImport<ImportedEvent>(run, records, {
    columns: labels.length === 0 ? columns : { ...columns, "named label": labels },
    hiddenColumns: [...traits, ...activity, ...options.unusedIds],
    category: type.filter((column) => ![...columns.label, ...labels].includes(column)),
    parse: (row) => findTotal(row, all, values) ?? parseEvent(row, all, options),
    format: formatEvent,
    repeats: chooseRepeats(all, measure),
    batchRows: BATCH_ROWS,
    // A node then reads and stores the periods and the counter of a subject once for all its events.
    toGroup: ({ subject }) => subject,
    isDeferred: ({ by }) => by < 0n,
    describe: () => [
      ...(assumed === undefined ? [] : [describeAssumption(assumed, mark)]),
      ...describeIds(all, possibleIds),
      ...(times.hasZones
        ? []
        : [`Dates and times without a zone are read in ${zone}. If that is wrong, use --zone.`]),
      `The file has events of ${countOf(earliest.size, "subject")}, from ${formatTime(times.first)} to ${formatTime(times.last)}.`,
      describeTarget(policy, measure),
    ],
    write: (batch, onImported) => recordBatch(client, { policy, listedLabels }, batch, onImported),
  });
  const checking = events.check(({ subject, at, hasZone }) => {
    // The copy keeps the map from retaining the chunk of the file that the subject is a slice of.
    if (at < (earliest.get(subject) ?? Number.POSITIVE_INFINITY))
      earliest.set(Buffer.from(subject).toString(), at);
    times.first = Math.min(times.first, at);
    times.last = Math.max(times.last, at);
    times.hasZones &&= hasZone;
  });
  const readSelected: typeof readValues = (row) =>
    row.kind === "data" && events.isSelected(row) ? readValues(row) : [];
  await checking.catch((error) => suggestScale(error, values, records, readSelected));
  if (!values.exactNames) await compareSpellings(earliest.keys(), events, measure);
  if (!values.exactNames && labels.length > 0) await compareLabelSpellings(events);
  const range = { policy, measure, listedLabels, per: settings.per, earliest, ...times };
  await compareWithCluster(run, client, events, { columns: all, possibleIds, range });
  return events.finish();
}

function formatEvent({
  subject,
  at,
  by,
  event,
  label = "",
  labels,
  traits,
}: ImportedEvent): readonly string[] {
  return [subject, formatTime(at), String(by), event, label, formatLabels(labels).normalize(), traits];
}

/** Only the cluster knows each subject's periods, so it gets every row of a distinct ID, and skips those that it has counted. */
function chooseRepeats({ ID }: EventColumns, measure: Measure): RecordKind<ImportedEvent>["repeats"] {
  if (measure === "distinct") return (item) => item;
  return ID.length === 0 ? deriveId : SAME_ID;
}

function describeTarget(policy: string, measure: Measure): string {
  if (measure === "distinct")
    return `The policy ${policy} counts each ID once in each period. The ID's other rows are skipped as already in the cluster.`;
  if (measure === "peak")
    return `The import records them as readings of the policy ${policy}, which counts each period's highest.`;
  return `The import records them as usage of the policy ${policy}.`;
}

/** A login log has addresses as they were typed, and each spelling would be billed as a user. */
async function compareSpellings(
  subjects: Iterable<string>,
  events: RecordImport<ImportedEvent>,
  measure: Measure,
): Promise<void> {
  refuseSpellings(subjects, "subjects");
  if (measure !== "distinct") return;
  const names = new Set<string>();
  for await (const batch of events.batches())
    for (const { subject, event } of batch) names.add([subject, event].join(": "));
  refuseSpellings(names, "IDs");
}

/** Each spelling of a project would get its own part of the invoice, and only one would count in its budget. */
async function compareLabelSpellings(events: RecordImport<ImportedEvent>): Promise<void> {
  const names = new Set<string>();
  for await (const batch of events.batches())
    for (const { subject, labels = {} } of batch)
      for (const label of Object.entries(labels)) names.add([subject, label.join("=")].join(": "));
  refuseSpellings(names, "labels");
}

interface CheckedFile {
  readonly columns: EventColumns;
  readonly possibleIds: readonly Column[];
  readonly range: FileRange & Pick<UsageFile, "measure" | "listedLabels"> & { readonly hasZones: boolean };
}

/** Stops, or rejects rows, where the recorded events would make the import count too much or too little. */
async function compareWithCluster(
  run: Run,
  client: RaftallyClient,
  events: RecordImport<ImportedEvent>,
  { columns, possibleIds, range }: CheckedFile,
): Promise<void> {
  const { policy, earliest } = range;
  const { idColumn, round } = run.values;
  const probe = createProbe(client, range);
  if (possibleIds.length > 0) await refuseUnclearIds(probe, events, possibleIds);
  const hasRowNumbers = idColumn === undefined && columns.ID[0]?.isRowNumber === true;
  // A distinct ID has many times, and the cluster keeps only one of each period.
  const hasFixedTimes = range.measure !== "distinct";
  if (hasFixedTimes && (!range.hasZones || hasRowNumbers))
    await refuseOtherTime(probe, events, hasRowNumbers);
  const earliestPeriods = await findEarliestPeriods(client, policy, earliest);
  const file = { ...range, earliestPeriods, hasTypes: columns.type.length > 0, isRounded: round };
  const hasDerivedIds = columns.ID.length === 0 && earliest.size > 0;
  if (hasDerivedIds && mayShareIds(events, columns)) await refuseSharedId(run, client, events, file);
  const openFrom = await rejectLate(client, events, file);
  if (hasDerivedIds)
    await rejectChanged(client, events, file, { openFrom, allowsChanges: idColumn !== undefined });
}

async function readQuota(client: RaftallyClient, policy: string) {
  const settings = await client.policies.get(policy);
  if (settings?.per !== undefined) {
    const { per, zone, measure, labels: listedLabels = [] } = settings;
    return { per, zone, listedLabels, measure: measure === "sum" ? undefined : measure };
  }
  throw new ImportError(
    settings === undefined ? `There is no policy ${quote(policy)}.` : `The policy ${policy} has no periods.`,
    "a policy that was created with --per, as in raftally policy set NAME --max 100000 --per month",
  );
}

function describeIds(columns: EventColumns, possibleIds: readonly Column[]): readonly string[] {
  const { subject, time, value, traits, labels, ID } = columns;
  if (ID.length > 0) return [];
  const source = `IDs are made from ${listNames([...new Set([subject, time, value, traits, labels].flat())])}`;
  if (possibleIds.length === 0) return [`${source}, ${DERIVED_IDS}`];
  return [
    `${source}, and equal rows are numbered.`,
    `The events' IDs could be in ${listNames(possibleIds)}. Use ${suggest("--id-column", possibleIds)} only for rows that are not imported yet, or they count twice. To rerun this import, add --id-column none.`,
  ];
}

function refuseRivals(columns: EventColumns, all: readonly Column[]): void {
  const [value] = columns.value;
  const used = Object.values(columns).flat();
  const rivals = all.filter((column) => value && !used.includes(column) && hasSameUnit(value, column));
  if (value === undefined || rivals.length === 0) return;
  const sum = { index: -1, name: [value, ...rivals].map(({ name }) => name).join("+") };
  throw new ImportError(
    `Several columns could be the value: ${listNames([value, ...rivals])}.`,
    `${suggest("--value-column", [value, sum])}. Use the sum only for rows that are not imported yet`,
  ).assuming({ valueColumn: value.name });
}

/** `--id-column none` continues a rerun, but scripts also pass it for other reasons, so they get a warning. */
async function refuseSharedId(
  { values, terminal }: Run,
  client: RaftallyClient,
  events: RecordImport<ImportedEvent>,
  file: UsageFile,
): Promise<void> {
  if (await new PeriodCounters(client, file).isEmpty()) return;
  const probe = createProbe(client, file);
  const refusal = await findSharedId(events, (event) => isRecorded(probe, event));
  if (refusal === undefined) return;
  if (values.idColumn === undefined) throw refusal;
  terminal.error(
    printable(`Warning: ${refusal.message} Unless this is a rerun, select both rows in one import.`),
  );
}

/** Stops at a row that is recorded under a derived or an ignored ID, because only the user knows whether it is the same event. */
async function refuseUnclearIds(
  probe: Probe,
  events: RecordImport<ImportedEvent>,
  possibleIds: readonly Column[],
): Promise<void> {
  const compare = async (item: ImportedEvent): Promise<void> => {
    for (const { column, event } of item.otherIds)
      if (await isRecorded(probe, { ...item, event }))
        throw new ImportError(
          `The cluster already has the event ${quote(event)} of ${quote(item.subject)}, and this file has that ID in ${listNames([column])}.`,
          `${suggest("--id-column", [column])} to skip the recorded events, or --id-column none if that column has no event IDs`,
        );
    const derived = deriveId(item, 1);
    // The earlier import may have had no `--labels`.
    const hasTwin =
      (await isRecorded(probe, derived)) ||
      (item.labels !== undefined && (await isRecorded(probe, deriveId({ ...item, labels: undefined }, 1))));
    if (!hasTwin || (item.event !== derived.event && (await isRecorded(probe, item)))) return;
    throw new ImportError(
      `An earlier import that ignored ${listNames(possibleIds)} has recorded ${item.by} for ${quote(item.subject)} at ${formatTime(item.at)}, which this file has too.`,
      `--id-column none if that import had rows of this file, or ${suggest("--id-column", possibleIds)} if all rows are new events`,
    );
  };
  for await (const batch of events.batches()) await Promise.all(batch.map(compare));
}

/**
 * Stops if an earlier import has read the first batch in another zone, because the rest would not fit the recorded events. IDs
 * that number the rows may belong to another file's events, so all of them are compared.
 */
async function refuseOtherTime(
  probe: Probe,
  events: RecordImport<ImportedEvent>,
  hasRowNumbers: boolean,
): Promise<void> {
  const compare = async ({ subject, at, by, event }: ImportedEvent): Promise<void> => {
    const found = await probe(subject, at, { cost: by, event });
    if (hasRowNumbers && found instanceof Refused && found.code === "EVENT_CONFLICT")
      throw new ImportError(
        `The cluster has the event ${quote(event)} of ${quote(subject)} with another value.`,
        NO_IDS,
      );
    const stored = found instanceof Refused || !found.duplicate ? at : new Date(found.at ?? at).getTime();
    if (stored === at || (!hasRowNumbers && (stored - at) % ZONE_STEP_MS !== 0)) return;
    const why = `The cluster has the event ${quote(event)} at ${formatTime(stored)}, not at ${formatTime(at)}.`;
    throw new ImportError(
      why,
      `${hasRowNumbers ? `${NO_IDS}, or ` : ""}the --zone of the earlier import, because recorded events cannot move`,
    );
  };
  for await (const batch of events.batches()) {
    await Promise.all(batch.map(compare));
    if (!hasRowNumbers) break;
  }
}

/**
 * Rejects the events that a closed or expired period does not have yet. Only the cluster knows each subject's periods, so dry runs
 * ask it. Periods close in order, so a subject whose earliest event is in an open period needs only one dry run.
 * @returns for each subject with a closed period, the earliest time from which the file has new events.
 */
async function rejectLate(
  client: RaftallyClient,
  events: RecordImport<ImportedEvent>,
  file: UsageFile,
): Promise<ReadonlyMap<string, number>> {
  const { earliest, earliestPeriods } = file;
  const late = [...earliest.keys()].filter((subject) => !earliestPeriods.has(subject));
  const openFrom = new Map(late.map((subject) => [subject, Number.POSITIVE_INFINITY]));
  if (openFrom.size === 0) return openFrom;
  const probe = createProbe(client, file);
  for await (const batch of events.batches()) {
    const doubtful = batch.filter(({ subject, at }) => at < (openFrom.get(subject) ?? 0));
    const results = await Promise.all(
      doubtful.map(({ subject, at, by, event }) => probe(subject, at, { cost: by, event })),
    );
    for (const [index, item] of doubtful.entries()) {
      const result = results[index];
      if (result instanceof Refused)
        events.reject(item, {
          why: result.message.replace(/\.$/, ""),
          advice: result.code === "EVENT_TOO_LATE" ? TOO_LATE : FIX,
        });
      else if (result?.duplicate !== true)
        openFrom.set(item.subject, Math.min(item.at, openFrom.get(item.subject) ?? 0));
    }
  }
  return openFrom;
}

/** Rejects the rows that have other labels than in an earlier import, or another value unless the user lets both values count. */
async function rejectChanged(
  client: RaftallyClient,
  events: RecordImport<ImportedEvent>,
  file: UsageFile,
  {
    openFrom,
    allowsChanges,
  }: { readonly openFrom: ReadonlyMap<string, number>; readonly allowsChanges: boolean },
): Promise<void> {
  const missing =
    events.conditions.length > 0
      ? "No row that --where selects has that value"
      : "This file lacks that value";
  const batches = events.batches(({ subject, at }) => at >= (openFrom.get(subject) ?? 0));
  const isPeak = file.measure === "peak";
  for (const { row, stored, isRelabeled } of await new ChangedRows(client, file).find(batches))
    if (isRelabeled)
      events.reject(row, {
        why: `an earlier import has recorded this row of ${quote(row.subject)} with other labels, so it would count twice`,
        advice: RELABELED,
      });
    else if (!allowsChanges)
      events.reject(row, {
        why: `an earlier import has recorded ${stored} for ${quote(row.subject)} at ${formatTime(row.at)}. ${missing}, so ${isPeak ? `it would stay the peak despite ${row.by}` : `${row.by} would count in addition`}`,
        advice: isPeak ? LOWERED_PEAK : CHANGED_ROW,
      });
}
