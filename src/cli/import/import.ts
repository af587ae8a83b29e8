/** `raftally import`: counters from the files of other programs. */

import { createHash } from "node:crypto";
import { visible } from "../../base/index.ts";
import { type RaftallyClient, RaftallyError } from "../../client/index.ts";
import { commandFailure } from "../backup.ts";
import type { ParsedBy } from "../command.ts";
import { EXIT, UsageError } from "../command.ts";
import type { IMPORT_OPTIONS } from "../commands/lazy-options.ts";
import { systemReason, table } from "../output.ts";
import { explainingErrors } from "../request.ts";
import { onStopSignal } from "../signals.ts";
import type { Terminal } from "../terminal.ts";
import { agreed, reached } from "./before-writing.ts";
import { type Checked, check, entriesOf } from "./check.ts";
import { Progress } from "./progress.ts";
import { importRedis } from "./redis-import.ts";
import { type Manner, send } from "./send.ts";
import { openSource, type Source } from "./source.ts";
import { ImportError, type Layout, layoutOf } from "./table.ts";

export async function importCounters(
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [file = ""] = parsed.positionals;
  const { add, ifAbsent, match, dryRun, yes, decimalMark } = parsed.values;
  if (add && ifAbsent) throw new UsageError("give either --add or --if-absent, not both", "import");
  if (/^rediss?:/.test(file)) return await importRedis(file, parsed, terminal);
  if (match !== undefined)
    throw new UsageError("--match is for redis://: a file is imported as a whole", "import");
  if (parsed.values.hashFields || parsed.values.deleteMissing)
    throw new UsageError("--hash-fields and --delete-missing are for redis://, not for files", "import");
  const manner: Manner = add ? "add" : ifAbsent ? "absent" : "set";
  return explainingErrors(parsed, terminal, `import ${file}`, async () => {
    const source = await opened(file);
    try {
      const layout = await layoutOf(source, {
        key: parsed.values.keyColumn,
        value: parsed.values.valueColumn,
      });
      const mark = decimalMark === undefined ? undefined : decimalMark === "comma" ? "," : ".";
      const checked = await check(layout, mark);
      for (const line of understood(layout, checked, manner)) terminal.error(line);
      if (dryRun) return EXIT.done;
      const client = await reached(parsed.values);
      if (!yes && !(await agreed(terminal, file))) return EXIT.refused;
      await write({ source, layout, checked, manner, client, json: parsed.values.json }, terminal);
      return EXIT.done;
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      throw commandFailure(`${file} was not imported.`, error.message, error.advice);
    } finally {
      source.close();
    }
  });
}

async function opened(file: string): Promise<Source> {
  try {
    return await openSource(file);
  } catch (error) {
    throw commandFailure(
      `${file} cannot be read.`,
      systemReason(error),
      "another file, or - for standard input",
    );
  }
}

const MANNERS: Readonly<Record<Manner, string>> = {
  add: "adds to the counters",
  set: "sets the counters, whatever they are now",
  absent: "sets those that do not exist yet",
};

/** The summary that the user sees before anything is written. */
function understood(
  { name, columns }: Layout,
  { rows, examples }: Checked,
  manner: Manner,
): readonly string[] {
  const { key, value, expires } = columns;
  const ends = expires === undefined ? "" : `, ends in ${JSON.stringify(expires)}`;
  const cells = examples.map((entry) => [visible(entry.key), String(entry.value), entry.expires ?? ""]);
  const titles = [
    { title: "key", widthMax: 60 },
    { title: "value", align: "right" },
    { title: "ends" },
  ] as const;
  const count = `${rows.toLocaleString("en")} row${rows === 1 ? "" : "s"}`;
  return [
    `${name}: ${count}, keys in ${JSON.stringify(key)}, values in ${JSON.stringify(value)}${ends}. The first:`,
    ...table(expires === undefined ? titles.slice(0, 2) : titles, cells).map((line) => `  ${line}`),
    `This ${MANNERS[manner]}.`,
  ];
}

interface Plan {
  readonly source: Source;
  readonly layout: Layout;
  readonly checked: Checked;
  readonly manner: Manner;
  readonly client: RaftallyClient;
  readonly json: boolean;
}

async function write(
  { source, layout, checked, manner, client, json }: Plan,
  terminal: Terminal,
): Promise<void> {
  const { rows, mark } = checked;
  const { key, value } = layout.columns;
  const identity = JSON.stringify([source.sha256, manner, mark, key, value]);
  const marker = `raftally-import:${createHash("sha256").update(identity).digest("hex").slice(0, 16)}`;
  const progress = new Progress(rows);
  const ignoreSignals = onStopSignal((signal) => {
    ignoreSignals();
    progress.end();
    source.close();
    terminal.error("Stopped. The same command goes on from here.");
    process.kill(process.pid, signal);
  });
  let [existed, written] = [0, 0];
  const earlier = await send(entriesOf(layout, mark), {
    ...{ client, manner, marker },
    onDone: (entries) => {
      written = entries;
      progress.show(entries);
    },
    onLeftOut: (entries) => {
      existed += entries;
    },
  })
    .catch((error: unknown) => {
      if (!(error instanceof RaftallyError) || written === 0) throw error;
      const advice = "the same command with the same file: it goes on from there, and counts nothing twice";
      throw commandFailure("Only a part was imported.", error.message, advice);
    })
    .finally(() => {
      ignoreSignals();
      progress.end();
    });
  if (earlier > 0) terminal.error(`(${earlier.toLocaleString("en")} of them had been written before)`);
  if (json) return terminal.out(JSON.stringify({ rows, imported: rows - existed }));
  const all = rows.toLocaleString("en");
  if (existed === 0) terminal.out(`${all} row${rows === 1 ? "" : "s"} imported`);
  else
    terminal.out(
      `${(rows - existed).toLocaleString("en")} of ${all} rows imported: the other counters existed`,
    );
}
