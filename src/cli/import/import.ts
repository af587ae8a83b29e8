/** `raftally import`: counters from the files of other programs. */

import { createHash } from "node:crypto";
import { visible } from "../../base/index.ts";
import { printExact, type RaftallyClient, RaftallyError, Unavailable } from "../../client/index.ts";
import { commandFailure } from "../backup.ts";
import type { ParsedBy } from "../command.ts";
import { EXIT, UsageError } from "../command.ts";
import type { IMPORT_OPTIONS } from "../commands/lazy-options.ts";
import type { ClientValues } from "../options.ts";
import { systemReason, table } from "../output.ts";
import { createClient, explainingErrors } from "../request.ts";
import { onStopSignal } from "../signals.ts";
import type { Terminal } from "../terminal.ts";
import { type Checked, check, entriesOf } from "./check.ts";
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

/**
 * Imports the integer keys of a Redis server. Users repeat this import until all their programs have migrated, so it
 * sets counters and never adds to them.
 */
async function importRedis(
  url: string,
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { add, ifAbsent, match, dryRun, yes, timeout, json } = parsed.values;
  if (add || ifAbsent)
    throw new UsageError("--add and --if-absent are for files: a Redis is copied as it is", "import");
  const { copyIntegers, withRedis } = await import("./redis.ts");
  return explainingErrors(parsed, terminal, "import the integers of Redis", () =>
    withRedis(url, timeout, async (redis) => {
      const size = await redis.dbsize();
      terminal.error(
        `Redis at ${new URL(url).host} has ${size.toLocaleString("en")} keys. This sets the counters that differ.`,
      );
      if (dryRun) return EXIT.done;
      const client = await reached(parsed.values);
      if (!yes && !(await agreed(terminal, url))) return EXIT.refused;
      const progress = new Progress(size);
      const { found, written, skipped } = await copyIntegers(redis, client, { match }, (done) =>
        progress.show(done),
      ).finally(() => progress.end());
      if (json) terminal.out(printExact({ found, written, skipped }));
      else {
        for (const line of skipped.slice(0, SKIPPED_SHOWN)) terminal.error(`left out ${line}`);
        const more = skipped.length - SKIPPED_SHOWN;
        if (more > 0) terminal.error(`left out ${more.toLocaleString("en")} more; --json lists all`);
        terminal.out(
          `${found.toLocaleString("en")} integers, ${written.toLocaleString("en")} of them written`,
        );
      }
      return EXIT.done;
    }),
  );
}

const FIRST_ANSWER_MS = 5_000;

/**
 * Checks with a short timeout that the cluster responds, so that a wrong URL fails quickly. Returns a client with the
 * full timeout, so that the import can wait out later outages.
 */
async function reached(values: ClientValues): Promise<RaftallyClient> {
  const first = createClient({ ...values, timeout: Math.min(values.timeout, FIRST_ANSWER_MS) });
  try {
    await first.get("raftally-import");
  } catch (error) {
    if (error instanceof Unavailable) throw error;
  }
  return createClient(values);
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

const SKIPPED_SHOWN = 20;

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

async function agreed(terminal: Terminal, file: string): Promise<boolean> {
  // If the file is "-", standard input was used for the data and cannot be used for a prompt.
  const answer = file === "-" ? undefined : await terminal.ask?.('Type "yes" to write them: ');
  if (answer?.trim() === "yes") return true;
  terminal.error(answer === undefined ? "Nothing was written: say --yes." : "Nothing was written.");
  return false;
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

const BAR = 30;
const SHOWN_MS = 100;

/** A progress bar that is redrawn in place on standard error. Prints nothing unless standard error is a terminal. */
class Progress {
  readonly #rows: number;
  #shownMs = 0;

  constructor(rows: number) {
    this.#rows = rows;
  }

  show(done: number): void {
    const now = performance.now();
    if (process.stderr.isTTY !== true || now - this.#shownMs < SHOWN_MS) return;
    this.#shownMs = now;
    const part = done / this.#rows;
    const bar = "=".repeat(Math.round(part * BAR)).padEnd(BAR);
    process.stderr.write(`\r[${bar}] ${Math.floor(part * 100)} % of ${this.#rows.toLocaleString("en")}`);
  }

  end(): void {
    if (this.#shownMs > 0) process.stderr.write("\r\u001b[K");
  }
}
