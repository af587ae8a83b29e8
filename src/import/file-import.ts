/** `raftally import FILE`: checks the whole file, shows what it will do, and then writes the counters. */

import { createHash } from "node:crypto";
import { countOf, visible } from "../base/index.ts";
import {
  commandFailure,
  EXIT,
  explainingErrors,
  type IMPORT_OPTIONS,
  onStopSignal,
  type ParsedBy,
  printable,
  systemReason,
  type Terminal,
  table,
} from "../cli-shared/index.ts";
import { type RaftallyClient, RaftallyError } from "../client/index.ts";
import { agreed, reached } from "./before-writing.ts";
import { type Checked, check } from "./check.ts";
import { formatExpiry, hasExpired } from "./entries.ts";
import { Findings, formatList, ImportError, quote } from "./findings.ts";
import type { Layout } from "./layout.ts";
import { Progress } from "./progress.ts";
import { detectLayout } from "./read.ts";
import { send, type WriteMode } from "./send.ts";
import { openSource, type Source } from "./source.ts";

type Parsed = ParsedBy<typeof IMPORT_OPTIONS>;

interface Plan {
  readonly source: Source;
  readonly layout: Layout;
  readonly checked: Checked;
  readonly mode: WriteMode;
  readonly values: Parsed["values"];
}

export async function importFile(file: string, parsed: Parsed, terminal: Terminal): Promise<number> {
  const { values } = parsed;
  const mode: WriteMode = values.add ? "add" : values.ifAbsent ? "absent" : "set";
  const mark = values.decimalMark === undefined ? undefined : values.decimalMark === "comma" ? "," : ".";
  const name = file === "-" ? "Standard input" : file;
  return explainingErrors(parsed, terminal, `import ${file}`, async () => {
    let source: Source | undefined;
    try {
      source = await openSource(file, values.encoding).catch((error: unknown) => {
        if (error instanceof ImportError) throw error;
        throw commandFailure(
          `${name} cannot be read.`,
          systemReason(error),
          "another file, or - for standard input",
        );
      });
      // A wrong encoding may be the cause of the errors that follow, so its warning comes first.
      for (const note of source.notes) terminal.error(printable(note));
      const layout = await detectLayout(source, values);
      const onBadRow = values.skipBadRows
        ? (sentence: string) => terminal.error(printable(sentence))
        : undefined;
      const plan: Plan = {
        source,
        layout,
        checked: await check(layout, { ...values, mark, onBadRow }),
        mode,
        values,
      };
      for (const line of summarize(plan)) terminal.error(line);
      if (values.dryRun) return EXIT.done;
      const client = await reached(values);
      if (!values.yes && !(await agreed(terminal, file))) return EXIT.refused;
      printResult(plan, await write(plan, client, terminal), terminal);
      return EXIT.done;
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      for (const line of error.details) terminal.error(printable(line));
      throw commandFailure(`${name} was not imported.`, error.message, error.advice);
    } finally {
      source?.close();
    }
  });
}

const MODE_DESCRIPTIONS: Readonly<Record<WriteMode, string>> = {
  add: "The import adds these values to the counters.",
  set: "The import sets the counters to these values, and overwrites existing counters.",
  absent: "The import creates the counters that do not exist, and leaves existing counters unchanged.",
};

/** The summary that the user sees before anything is written. */
function summarize({ layout, checked, mode }: Plan): readonly string[] {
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

/** The prefix of the counters that record the progress. Two runs share it only if they form the same batches. */
function markerPrefix({ source, layout, checked, mode, values }: Plan): string {
  // Release 0.2.0 identified the fields of a JSON file by the options, not by the names in the file.
  const { key, value } =
    layout.origin === "json"
      ? { key: values.keyColumn ?? "key", value: values.valueColumn ?? "value" }
      : layout.columns();
  const { keyPrefix, encoding, headerLine, duplicates } = values;
  // Options that are not given add nothing, so an import that an earlier release began can be resumed.
  const options = Object.entries({
    keyPrefix,
    encoding,
    headerLine,
    duplicates,
    totals: checked.skipped.totals,
    badRows: checked.badRowsHash,
  });
  const identity = [source.sha256, mode, checked.mark, key, value, ...options.filter(([, given]) => given)];
  return `raftally-import:${createHash("sha256").update(JSON.stringify(identity)).digest("hex").slice(0, 16)}`;
}

/** The numbers of rows that turned out not to be needed while writing. */
interface Unwritten {
  readonly existing: number;
  readonly expired: number;
}

async function write(plan: Plan, client: RaftallyClient, terminal: Terminal): Promise<Unwritten> {
  const { source, layout, checked, mode } = plan;
  const { totals, duplicates, bad } = checked.skipped;
  const progress = new Progress(checked.rows - totals - duplicates - bad);
  const ignoreSignals = onStopSignal((signal) => {
    ignoreSignals();
    progress.end();
    source.close();
    terminal.error("Stopped. Run the same command again to resume the import.");
    process.kill(process.pid, signal);
  });
  const expired = new Findings();
  let [existing, sent] = [0, 0];
  const earlier = await send(checked.entries(), {
    ...{ client, mode, marker: markerPrefix(plan), unit: layout.unit },
    onDone: (entries) => {
      sent = entries;
      progress.show(entries);
    },
    onExisting: (entries) => {
      existing += entries;
    },
    onExpired: (entry) => {
      if (hasExpired(entry, checked.checkedAt)) return;
      expired.add(
        `${layout.unit} ${entry.line} was skipped: ${quote(entry.key)} expired before it could be written.`,
      );
    },
  })
    .catch((error: unknown) => {
      if (error instanceof ImportError)
        throw commandFailure("The import is incomplete.", error.message, error.advice);
      if (!(error instanceof RaftallyError) || sent === 0) throw error;
      const advice = "the same command with the same file, which resumes the import and counts no row twice";
      throw commandFailure("The import is incomplete.", error.message, advice);
    })
    .finally(() => {
      ignoreSignals();
      progress.end();
      for (const line of expired.lines()) terminal.error(printable(line));
    });
  if (earlier > 0) terminal.error(`An earlier run had already processed ${countOf(earlier, "row")}.`);
  return { existing, expired: expired.count };
}

function printResult({ checked, values }: Plan, { existing, expired }: Unwritten, terminal: Terminal): void {
  const { rows } = checked;
  const skipped = { existing, ...checked.skipped, expired: checked.skipped.expired + expired };
  const imported = Object.values(skipped).reduce((rest, count) => rest - count, rows);
  if (values.json) terminal.out(JSON.stringify({ rows, imported, skipped }));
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
