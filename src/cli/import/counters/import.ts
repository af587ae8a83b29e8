/** `raftally import FILE`: checks the whole file, shows what it will do, and then writes the counters. */

import { countOf, visible } from "../../../base/index.ts";
import type { RaftallyClient } from "../../../client/index.ts";
import { createClient, EXIT, printable, type Terminal, table } from "../../shared/index.ts";
import { refuseBadBytes } from "../file/bad-bytes.ts";
import { detectLayout } from "../file/read.ts";
import { Findings, formatList, quote } from "../report/findings.ts";
import { agreed, reached } from "../run/before-writing.ts";
import type { Run } from "../run/context.ts";
import { withProgress } from "../run/steps.ts";
import { chosenMark, suggestScale } from "../values/decimal-mark.ts";
import { formatExpiry, hasExpired } from "../values/entries.ts";
import { check, readValue } from "./check.ts";
import { checkAgainstCluster } from "./cluster-checks.ts";
import { findMarker, type Plan } from "./markers.ts";
import { send, type WriteMode } from "./send.ts";
import { refuseRequestIds, suggestUsage } from "./usage-log.ts";

/** A dry run also works without a cluster, so it does not wait long for one, and never until its deadline. */
const DRY_RUN_TIMEOUT_MS = 1_000;

export async function importFile(run: Run): Promise<number> {
  const { source, values, terminal } = run;
  const setMode = values.withoutHolds ? "shelf" : values.withHolds ? "held" : "set";
  const mode = values.add ? "add" : values.ifAbsent ? "absent" : setMode;
  const { layout, checked } = await readAndCheck(run).catch((error) => suggestUsage(error, run));
  const plan: Plan = { ...run, layout, checked, mode };
  const client = values.dryRun
    ? createClient({ ...values, timeout: Math.min(Math.ceil(values.timeout / 4), DRY_RUN_TIMEOUT_MS) })
    : await reached(run);
  await checkAgainstCluster(plan, client);
  for (const line of summarize(plan)) terminal.error(line);
  if (values.dryRun) return EXIT.done;
  if (!values.yes && !(await agreed(terminal, source.name))) return EXIT.refused;
  printResult(plan, await write(plan, client), terminal);
  return EXIT.done;
}

async function readAndCheck({ source, values, terminal }: Run): Promise<Pick<Plan, "layout" | "checked">> {
  const layout = await detectLayout(source, values);
  await refuseBadBytes(source, layout, (row) =>
    row.kind === "data" ? [row.key, row.value, row.expires?.text] : [],
  );
  const report = (sentence: string): void => terminal.error(printable(sentence));
  const onBadRow = values.skipBadRows ? report : undefined;
  const options = { ...values, mark: chosenMark(values), onBadRow };
  const checked = await check(layout, options).catch((error) =>
    suggestScale(error, values, layout, readValue),
  );
  refuseRequestIds(layout, values);
  return { layout, checked };
}

const MODE_DESCRIPTIONS: Readonly<Record<WriteMode, string>> = {
  add: "The import adds these values to the counters.",
  set: "The import sets the counters to these values, and overwrites existing counters.",
  held: "The import sets the counters to these values, which include their open holds.",
  shelf: "The import sets the counters to these values, and then applies their open holds.",
  absent: "The import creates the counters that do not exist, and leaves existing counters unchanged.",
};

/** The summary that the user sees before anything is written. */
function summarize({ layout, checked, mode, values }: Plan): readonly string[] {
  const { key, value, expires, ignored } = layout.columns();
  const expiries = expires.length === 0 ? "" : `, expiries from ${formatList(expires.map(quote))}`;
  const cells = checked.examples.map((entry) => [
    visible(entry.key),
    String(entry.value),
    formatExpiry(entry) ?? "",
  ]);
  const titles = [
    { title: "key", widthMax: 60 },
    { title: "value", align: "right" },
    { title: "expires" },
  ] as const;
  const preview = cells.length === 0 ? [] : table(expires.length === 0 ? titles.slice(0, 2) : titles, cells);
  const noun = layout.origin === "json" ? "fields" : "columns";
  const notes = [
    ...(ignored.length === 0 ? [] : [`Ignored ${noun}: ${formatList(ignored.map(quote))}.`]),
    ...layout.notes,
    ...checked.notes,
    ...(checked.rounding === undefined ? [] : [checked.rounding.describe(values.scale)]),
  ];
  return [
    printable(
      `${layout.name}: ${countOf(checked.rows, "row")}, keys from ${quote(key)}, values from ${quote(value)}${expiries}.`,
    ),
    ...preview.map((line) => `  ${line}`),
    ...notes.map(printable),
    MODE_DESCRIPTIONS[mode],
  ];
}

/** The numbers of rows that turned out not to be needed while writing. */
interface Unwritten {
  readonly existing: number;
  readonly expired: number;
}

async function write(plan: Plan, client: RaftallyClient): Promise<Unwritten> {
  const { terminal, layout, checked, mode } = plan;
  const { totals, duplicates, bad } = checked.skipped;
  const markers = await findMarker(plan, client);
  const expired = new Findings();
  let existing = 0;
  const earlier = await withProgress(plan, checked.rows - totals - duplicates - bad, (onDone) =>
    send(checked.entries(), {
      ...{ client, mode, markers, unit: layout.unit, onDone },
      onExisting: (entries) => {
        existing += entries;
      },
      onExpired: (entry) => {
        if (hasExpired(entry, checked.checkedAt)) return;
        expired.add(
          `${layout.unit} ${entry.line} was skipped: ${quote(entry.key)} expired before it could be written.`,
        );
      },
    }),
  ).finally(() => {
    for (const line of expired.lines()) terminal.error(printable(line));
  });
  if (earlier > 0) terminal.error(`An earlier run had already processed ${countOf(earlier, "row")}.`);
  return { existing, expired: expired.count };
}

function printResult({ checked, values }: Plan, { existing, expired }: Unwritten, terminal: Terminal): void {
  const { rows, rounding } = checked;
  const skipped = { existing, ...checked.skipped, expired: checked.skipped.expired + expired };
  const imported = Object.values(skipped).reduce((rest, count) => rest - count, rows);
  if (values.json) terminal.out(JSON.stringify({ rows, imported, skipped, rounding }));
  else if (imported === rows) terminal.out(`${countOf(rows, "row")} imported`);
  else {
    const reasons = [
      `${existing.toLocaleString("en")} existing`,
      `${skipped.expired.toLocaleString("en")} expired`,
      countOf(skipped.totals, "total"),
      countOf(skipped.duplicates, "duplicate"),
      countOf(skipped.bad, "bad row"),
    ].filter((reason) => !reason.startsWith("0"));
    const why = imported + existing === rows ? "the other counters existed" : `skipped ${reasons.join(", ")}`;
    terminal.out(`${imported.toLocaleString("en")} of ${countOf(rows, "row")} imported: ${why}`);
  }
}
