/** `raftally usage`: writes the usage of a policy's subjects, for invoices and spreadsheets. */

import { existsSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { fileExistsError } from "../../backup/files/index.ts";
import { countOf, PAGE_MAX } from "../../base/index.ts";
import {
  type LeftOutCounter,
  printExact,
  type RaftallyClient,
  type UsagePage,
  type UsageQuery,
  type UsageRow,
  type Warning,
} from "../../client/index.ts";
import { parseExportTarget } from "../counters/export-target.ts";
import type { USAGE_OPTIONS } from "../lazy-options.ts";
import { formatMeasure } from "../limiter/measures.ts";
import {
  commandFailure,
  createClient,
  displayKey,
  EXIT,
  explainingErrors,
  formatRecords,
  omitUndefined,
  type ParsedBy,
  printable,
  type Terminal,
} from "../shared/index.ts";
import { inBatches, prefetchFirst, writeLines } from "../write-lines.ts";

const PERIOD_COLUMNS = ["subject", "key", "start", "end"] as const;
const STATE_COLUMNS = ["closed", "closesAt", "shortened"] as const;
const OVERAGE_COLUMNS = ["included", "granted", "overage"] as const;

/** A period, or one of its parts. */
type Line = Partial<Omit<UsageRow, "parts"> & NonNullable<UsageRow["parts"]>[number]>;

/** Scripts rely on the positions of columns, so a new column goes at the end. */
function selectColumns({
  groupBy,
  overage,
  plans,
}: ParsedBy<typeof USAGE_OPTIONS>["values"]): readonly (keyof Line | `labels.${string}`)[] {
  const amounts = groupBy ? ([groupBy, "used"] as const) : (["used", "held", "limit"] as const);
  return [
    ...PERIOD_COLUMNS,
    ...amounts,
    ...STATE_COLUMNS,
    ...(overage ? OVERAGE_COLUMNS : []),
    ...(plans ? (["plans", "carried"] as const) : []),
    ...(overage || !groupBy ? (["aboveLimit"] as const) : []),
    ...(groupBy === "label" ? (["otherLabels"] as const) : []),
  ];
}

/** Overage belongs to no label or day, so the period gets a line of its own, and each column adds up. */
function toLines(usage: UsageRow, withOverage: boolean): Line[] {
  const { parts, used, held, included, granted, overage, carried, aboveLimit, ...period } = usage;
  if (parts === undefined) return [usage];
  const amounts = { held, included, granted, overage, ...omitUndefined({ carried, aboveLimit }) };
  const total = withOverage ? [{ ...period, ...amounts }] : [];
  return [...parts.map((part) => ({ ...period, ...part })), ...total];
}

function toCells(
  { plans = [], ...line }: Line,
  groupBy: UsageQuery["groupBy"],
): Readonly<Record<string, string | bigint | boolean | undefined>> {
  return {
    ...line,
    ...(groupBy?.startsWith("labels.") && { [groupBy]: line.label }),
    plans: plans.map(({ plan = "no plan", from }) => `${plan} from ${from}`).join("; "),
  };
}

interface Summary {
  rows: number;
  leftOut: number;
  leftOutCounters?: LeftOutCounter[];
  measure?: UsageRow["measure"];
  closedTo?: string | undefined;
  warnings?: readonly Warning[];
}

export async function writeUsage(
  parsed: ParsedBy<typeof USAGE_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [policy = "", file = "-"] = parsed.positionals;
  const { period, at, closedFrom, closedTo, subject, groupBy, overage, json } = parsed.values;
  const columns = selectColumns(parsed.values);
  const { format = json ? "jsonl" : "csv", isGzip } = parseExportTarget(file, "usage");
  return explainingErrors(parsed, terminal, `list the usage of the policy ${policy}`, async () => {
    if (file !== "-" && existsSync(file)) throw fileExistsError(file, "raftally usage");
    const summary: Summary = { rows: 0, leftOut: 0 };
    const query = {
      policy,
      subject,
      groupBy,
      ...omitUndefined({ period }),
      at,
      closedFrom,
      closedTo,
      limit: PAGE_MAX,
    };
    const rows = await prefetchFirst(readRows(createClient(parsed.values), query, overage, summary));
    const cells = (line: Line) => toCells(line, groupBy);
    const lines = formatRecords(rows, format, { columns, cells, json: (line) => line });
    if (file === "-")
      for await (const batch of inBatches(lines))
        terminal.out(batch.map((line) => displayKey(terminal, line)).join("\n"));
    else await writeLines(lines, file, isGzip);
    if (json) terminal.error(formatSummary(summary));
    else printSummary(terminal, summary, file);
    return lacksUsage(summary) ? EXIT.failed : EXIT.done;
  });
}

/** Whether an invoice run has missed usage. Its rows and its checkpoint are valid nevertheless. */
function lacksUsage({ closedTo, leftOutCounters, warnings = [] }: Summary): boolean {
  const hasExpired = warnings.some(({ code }) => code === "PERIODS_EXPIRED");
  return closedTo !== undefined && (hasExpired || leftOutCounters !== undefined);
}

async function* readRows(
  client: RaftallyClient,
  query: UsageQuery,
  withOverage: boolean,
  summary: Summary,
): AsyncGenerator<Line, void, void> {
  for await (const page of readPages(client, query)) {
    summary.leftOut += page.leftOut;
    if (page.leftOutCounters !== undefined) {
      summary.leftOutCounters ??= [];
      summary.leftOutCounters.push(...page.leftOutCounters);
    }
    summary.measure ??= page.usage[0]?.measure;
    summary.closedTo = page.closedTo;
    for (const warning of page.warnings ?? [])
      if (!summary.warnings?.some(({ code }) => code === warning.code))
        summary.warnings = [...(summary.warnings ?? []), warning];
    for (const row of page.usage) {
      const lines = toLines(
        row.nextParts === undefined ? row : await completeParts(client, query, row),
        withOverage,
      );
      summary.rows += lines.length;
      yield* lines;
    }
  }
}

async function completeParts(
  { usage }: RaftallyClient,
  { policy, groupBy }: UsageQuery,
  { nextParts, parts = [], ...row }: UsageRow,
): Promise<UsageRow> {
  const all = [...parts];
  for (let partsAfter = nextParts; partsAfter !== undefined;) {
    const [further] = (await usage.page({ policy, groupBy, partsAfter })).usage;
    if (further === undefined)
      throw commandFailure(
        "The output is incomplete.",
        `The period ${row.key} was removed while its parts were read.`,
        "the same command again",
      );
    all.push(...(further.parts ?? []));
    partsAfter = further.nextParts;
  }
  return { ...row, parts: all };
}

/** Requests each page before it yields the previous one, so that the node and this process work at the same time. */
async function* readPages(client: RaftallyClient, query: UsageQuery): AsyncGenerator<UsagePage, void, void> {
  let page = await client.usage.page(query);
  while (page.cursor !== undefined) {
    const next = client.usage.page({ ...query, cursor: page.cursor });
    // A failure is thrown below, after the rows of this page.
    next.catch(() => undefined);
    // The request needs a turn of the event loop, and formatting the rows leaves none.
    await setImmediate();
    yield page;
    page = await next;
  }
  yield page;
}

function formatSummary(summary: Summary): string {
  return printExact({
    ...summary,
    leftOutCounters: summary.leftOutCounters?.map((one) => ({ ...one })),
    warnings: summary.warnings?.map((one) => ({ ...one })),
  });
}

function printLeftOut(terminal: Terminal, counters: readonly LeftOutCounter[]): void {
  for (const { key, value } of counters)
    terminal.error(`On no invoice: ${printable(key)}, with the value ${value}`);
  terminal.error(
    `The run has left out ${countOf(counters.length, "counter")} with another per or anchor than the subject's. ` +
      "Invoice the rows, and store the checkpoint as usual. " +
      "For the repair, see /docs/how-to/billing#repair-a-counter-that-is-on-no-invoice on any node.",
  );
}

function printSummary(
  terminal: Terminal,
  { rows, leftOut, leftOutCounters, measure, closedTo, warnings }: Summary,
  file: string,
): void {
  if (file !== "-") terminal.error(`Wrote ${countOf(rows, "row")} to ${file}.`);
  if (measure !== undefined) terminal.error(`(${formatMeasure(measure)})`);
  if (leftOutCounters !== undefined) printLeftOut(terminal, leftOutCounters);
  else if (leftOut > 0)
    terminal.error(
      `Warning: left out ${countOf(leftOut, "counter")}. Increments with another per or anchor create ` +
        "counters that fit no period of their subject.",
    );
  for (const { detail } of warnings ?? []) terminal.error(`Warning: ${printable(detail)}`);
  if (closedTo !== undefined) terminal.error(`The next run needs --closed-from ${closedTo}`);
}
