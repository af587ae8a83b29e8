/** The commands that list a counter's holds and its history. `raftally top --per` is here too. */

import { countOf, NEVER_TIMESTAMP, PAGE_MAX } from "../../base/index.ts";
import { type HistoryOptions, type Holds, printExact } from "../../client/index.ts";
import type { TOP_OPTIONS } from "../lazy-options.ts";
import {
  CLIENT_OPTIONS,
  type Column,
  type Command,
  command,
  createClient,
  createScanClient,
  displayKey,
  EXIT,
  explainingErrors,
  omitUndefined,
  optional,
  type ParsedBy,
  SHARED,
  type Terminal,
  table,
  text,
  USUAL_EXITS,
  UsageError,
  type Values,
  wholeNumber,
} from "../shared/index.ts";
import { tableWithHeld } from "./held-amounts.ts";
import { PERIOD_OPTIONS, periodOptions } from "./period-options.ts";

const HOLD_COLUMNS: readonly Column[] = [
  { title: "id", widthMax: 60 },
  { title: "by", align: "right" },
  { title: "expires" },
];

const holds = command({
  name: "holds",
  summary: "list the holds of a counter",
  about: [
    "Prints the counter's value and the total amount held, followed by each hold with its amount and expiry.",
    "With --json, each line is a page of up to 1,000 holds. It includes the value, revision and total held " +
      "when that page was read.",
  ],
  positionals: ["KEY"],
  options: {
    ...PERIOD_OPTIONS,
    limit: SHARED.limit,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [{ description: "list the open reservations", line: "raftally holds stock:apples" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const [key = ""] = parsed.positionals;
    const period = periodOptions(parsed.values, "holds");
    const { limit = Number.POSITIVE_INFINITY, consistency, minIndex, json } = parsed.values;
    return explainingErrors(parsed, terminal, `list the holds of "${key}"`, async () => {
      const client = createScanClient(parsed);
      const options = { consistency, ...period, ...omitUndefined({ minIndex }) };
      let page = await client.holds(key, { ...options, limit: Math.min(limit, PAGE_MAX) });
      const pages: [Holds, ...Holds[]] = [page];
      for (let left = limit - PAGE_MAX; left > 0 && page.cursor !== undefined; left -= PAGE_MAX) {
        page = await client.holds(key, { ...options, limit: Math.min(left, PAGE_MAX), cursor: page.cursor });
        pages.push(page);
      }
      if (!json) printHolds(terminal, pages);
      else
        for (const one of pages)
          terminal.out(printExact({ ...one, holds: one.holds.map((hold) => ({ ...hold })) }));
      return EXIT.done;
    });
  },
});

function printHolds(terminal: Terminal, pages: readonly [Holds, ...Holds[]]): void {
  const [{ value, held, count }] = pages;
  terminal.out(`value ${value}, held ${held} in ${countOf(count, "hold")}`);
  const rows = pages
    .flatMap((page) => page.holds)
    .map(({ once, by, expiresAt, expired }) => [
      displayKey(terminal, once),
      String(by),
      expired === true ? `${expiresAt} (expired)` : expiresAt === NEVER_TIMESTAMP ? "never" : expiresAt,
    ]);
  if (rows.length > 0) for (const line of ["", ...table(HOLD_COLUMNS, rows)]) terminal.out(line);
}

export const RANGE_OPTIONS = {
  per: PERIOD_OPTIONS.per,
  zone: PERIOD_OPTIONS.zone,
  anchor: PERIOD_OPTIONS.anchor,
  from: optional("from", {
    placeholder: "WHEN",
    help: "With --per: the start of the range. A date such as 2026-12-01, 2026-12 or 2026, or a timestamp.",
    read: text,
  }),
  to: optional("to", {
    placeholder: "WHEN",
    help: "With --per: the end of the range. A date is inclusive, and a timestamp is exclusive. The default is now.",
    read: text,
  }),
  last: optional("last", {
    placeholder: "N",
    help: "With --per: select the last N periods, instead of specifying --from. The default is 30.",
    read: wholeNumber(1, 1_500),
  }),
};

const HISTORY_COLUMNS: readonly Column[] = [{ title: "period" }, { title: "value", align: "right" }];

const history = command({
  name: "history",
  summary: "read a counter over a range of periods",
  about: [
    "Prints the value for each period, and the total. A period without a counter shows 0. --per is " +
      "required. Use the same --per, --zone and --anchor as for the increments.",
  ],
  positionals: ["KEY"],
  options: {
    ...RANGE_OPTIONS,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    {
      description: "show the last seven days, including today",
      line: "raftally history visits --per day --last 7",
    },
    {
      description: "show each month of a year",
      line: "raftally history visits --per month --from 2026 --to 2026",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const [key = ""] = parsed.positionals;
    const { consistency, minIndex, json } = parsed.values;
    const options = { ...parseRange(parsed.values, "history"), consistency, ...omitUndefined({ minIndex }) };
    return explainingErrors(parsed, terminal, `read the history of "${key}"`, async () => {
      const found = await createClient(parsed.values).history(key, options);
      const rows = found.periods.map(({ period, value }) => [period, String(value)]);
      if (json)
        terminal.out(printExact({ ...found, periods: found.periods.map((period) => ({ ...period })) }));
      else
        for (const line of tableWithHeld(
          terminal,
          HISTORY_COLUMNS,
          [...rows, ["(all)", String(found.total)]],
          [...found.periods, found],
        ))
          terminal.out(line);
      return EXIT.done;
    });
  },
});

export function hasRange(values: Values<typeof RANGE_OPTIONS>): boolean {
  return Object.keys(RANGE_OPTIONS).some((name) => values[name as keyof typeof RANGE_OPTIONS] !== undefined);
}

function parseRange(
  { per, zone, anchor, from, to, last }: Values<typeof RANGE_OPTIONS>,
  name: string,
): HistoryOptions {
  if (per === undefined) throw new UsageError("a range of periods needs --per, such as --per day", name);
  if (from !== undefined && last !== undefined)
    throw new UsageError("specify either --from or --last, not both", name);
  return { ...periodOptions({ per, zone, anchor }, name), per, ...omitUndefined({ from, to, last }) };
}

const TOP_COLUMNS: readonly Column[] = [
  { title: "key", widthMax: 60 },
  { title: "total", align: "right" },
];

export async function topOfRange(
  parsed: ParsedBy<typeof TOP_OPTIONS & typeof RANGE_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { prefix, match, limit, consistency, json } = parsed.values;
  const options = { ...parseRange(parsed.values, "top"), prefix, consistency, ...omitUndefined({ limit }) };
  if (match !== undefined) throw new UsageError("--match does not work with --per; use --prefix", "top");
  return explainingErrors(parsed, terminal, "rank the keys", async () => {
    const found = await createScanClient(parsed).top(options);
    const rows = found.keys.map(({ key, total }) => [displayKey(terminal, key), String(total)]);
    if (json) terminal.out(printExact({ ...found, keys: found.keys.map((row) => ({ ...row })) }));
    else
      for (const line of tableWithHeld(
        terminal,
        TOP_COLUMNS,
        [...rows, ["(all)", String(found.total)]],
        [...found.keys, found],
      ))
        terminal.out(line);
    if (!json && found.leftOut)
      terminal.error(
        `(left out ${countOf(found.leftOut, "counter")} with another anchor; raftally usage lists a policy's subjects)`,
      );
    return EXIT.done;
  });
}

export const REPORT_COMMANDS: readonly Command[] = [holds, history];
