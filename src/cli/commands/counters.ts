/** The commands that read and change counters. */

import { visible } from "../../base/index.ts";
import { type Counter, type Incremented, printExact } from "../../client/index.ts";
import {
  type Command,
  command,
  EXIT,
  KEY_RULE,
  type ParsedBy,
  USUAL_EXITS,
  UsageError,
  WRITE_EXITS,
} from "../command.ts";
import { CLIENT_OPTIONS, defaulted, optional, SHARED, toggle } from "../options.ts";
import { type Column, displayKey, printExplanation, table } from "../output.ts";
import { PERIOD_OPTIONS, periodOptions } from "../period-options.ts";
import { createClient, explainingErrors, omitUndefined } from "../request.ts";
import type { Terminal } from "../terminal.ts";
import { choice, int64, text, wholeNumber } from "../values.ts";
import { parseInt64Argument, printChanged } from "./changes.ts";
import { HOLD_COMMANDS } from "./hold-changes.ts";
import { DELETE_OPTIONS, TOP_OPTIONS, WATCH_OPTIONS } from "./lazy-options.ts";
import { hasRange, RANGE_OPTIONS, topOfRange } from "./reports.ts";

const incr = command({
  name: "incr",
  aliases: ["inc", "increment", "incrby"],
  summary: "add to a counter",
  about: [
    "Prints the value after this increment. Retries at other nodes until it is answered, and never " +
      "counts twice. A counter that does not exist counts as 0.",
    `KEY is ${KEY_RULE}.`,
  ],
  positionals: ["KEY"],
  unflagged: ["by"],
  options: {
    by: defaulted("by", 1n, {
      placeholder: "N",
      fallbackLabel: "1",
      help: "How much to add; negative to subtract.",
      read: int64,
    }),
    min: optional("min", { placeholder: "N", help: "Refuse if the result would be below N.", read: int64 }),
    max: SHARED.max,
    onLimit: defaulted("on-limit", "reject", {
      placeholder: "WHAT",
      fallbackLabel: "reject",
      help: "What --min and --max do. reject: refuse. saturate: add only as much as they allow.",
      read: choice("reject", "saturate"),
    }),
    once: optional("once", {
      placeholder: "MEMBER",
      help: "Count MEMBER, such as a visitor, only the first time for this key.",
      read: text,
    }),
    expires: SHARED.expires,
    hold: optional("hold", {
      placeholder: "WHEN",
      help: "With --once: take back then what this adds, unless raftally confirm keeps it. WHEN is as for --expires.",
      read: text,
    }),
    renew: toggle("renew", "With --expires or --hold: replace the end that is there."),
    ...PERIOD_OPTIONS,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "one more visit", line: "raftally incr visits" },
    {
      description: "sell two, never more than there are",
      line: "raftally incr stock:apples --by -2 --min 0",
    },
    {
      description: "give back as many as were taken, at most 100 in all",
      line: "raftally incr stock:apples --by 2 --max 100 --on-limit saturate",
    },
    { description: "count each visitor once", line: "raftally incr visitors:today --once 203.0.113.7" },
    { description: "at most 100 calls a minute", line: "raftally incr calls:ann --max 100 --expires 1m" },
    { description: "count each day by itself", line: "raftally incr visits --per day --zone Europe/Berlin" },
    {
      description: "reserve two for a quarter of an hour",
      line: "raftally incr stock:apples --by -2 --min 0 --once order-17 --hold 15m",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = ""] = parsed.positionals;
    const { by, min, max, onLimit, once, expires, hold, renew, idempotencyKey, json } = parsed.values;
    if (renew && expires === undefined && hold === undefined)
      throw new UsageError("--renew needs --expires or --hold, the new end", "incr");
    if (hold !== undefined && once === undefined)
      throw new UsageError("--hold needs --once, the member that holds", "incr");
    const period = periodOptions(parsed.values, "incr");
    const operation = by < 0n ? `take ${-by} from "${key}"` : `add ${by} to "${key}"`;
    return explainingErrors(parsed, terminal, operation, async () => {
      const saturates = onLimit === "saturate" ? onLimit : undefined;
      const expiry = { expires, hold, renew: renew ? renew : undefined };
      const change = { by, ...omitUndefined({ min, max, once, onLimit: saturates, ...expiry }), ...period };
      const result = await createClient(parsed.values).increment(
        key,
        change,
        omitUndefined({ idempotencyKey }),
      );
      if (json) terminal.out(printExact({ ...result }));
      else terminal.out(String(result.value));
      if (!json && result.replayed)
        terminal.error("(counted before: this is the outcome of the first attempt)");
      const { applied = by } = result;
      if (!json && result.changed && applied !== by)
        terminal.error(`(only ${applied} of ${by} could be added)`);
      if (!json && !result.changed) terminal.error(describeUnchanged(result));
      return EXIT.done;
    });
  },
});

function describeUnchanged({ hold }: Incremented): string {
  if (hold === undefined) return "(nothing changed)";
  return `(nothing changed: ${hold.by} is already held until ${hold.expiresAt}; raftally resize changes the amount)`;
}

const get = command({
  name: "get",
  summary: "read a counter",
  about: ["Prints the value. Exits with 1 if the counter was never written.", `KEY is ${KEY_RULE}.`],
  positionals: ["KEY"],
  options: {
    ...PERIOD_OPTIONS,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "the value, with every write that was acknowledged", line: "raftally get visits" },
    { description: "what was counted today", line: "raftally get visits --per day --zone Europe/Berlin" },
    {
      description: "whatever the node has, even without a majority",
      line: "raftally get visits --consistency stale",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const [key = ""] = parsed.positionals;
    const { consistency, minIndex, json } = parsed.values;
    const period = periodOptions(parsed.values, "get");
    return explainingErrors(parsed, terminal, `read "${key}"`, async () => {
      const options = { consistency, ...omitUndefined({ minIndex }), ...period };
      const reading = await createClient(parsed.values).get(key, options);
      if (reading === undefined) {
        if (json) terminal.error(printExact({ code: "COUNTER_NOT_FOUND", outcome: "not-applied" }));
        else {
          const why = "it has never been written, was deleted, or has ended";
          const advice = "raftally list shows the counters that exist";
          const when = period.per === undefined ? "" : ` for that ${period.per}`;
          printExplanation(terminal, {
            what: `There is no counter "${visible(key)}"${when}.`,
            why,
            try: advice,
            exitCode: 1,
          });
        }
        return EXIT.failed;
      }
      terminal.out(json ? printExact({ ...reading }) : String(reading.value));
      return EXIT.done;
    });
  },
});

/** The maximum page size of the API. */
const PAGE_MAX = 1_000;
/**
 * The maximum width of the key column of `raftally list`. A longer key is printed in full, and misaligns only its own
 * row.
 */
const KEY_WIDTH_MAX = 60;

const list = command({
  name: "list",
  aliases: ["ls", "keys"],
  summary: "list counters",
  about: [
    "Prints keys and values, by default in byte order of the keys. An argument without a flag is a GLOB " +
      "if it contains one of * ? [ and a prefix otherwise.",
  ],
  positionals: [],
  unflagged: ["match", "prefix"],
  options: {
    prefix: SHARED.prefix,
    match: SHARED.match,
    order: defaulted("order", "key", {
      placeholder: "ORDER",
      fallbackLabel: "key",
      help: "key: by the bytes of the keys. value: the least first. -value: the greatest first.",
      read: choice("key", "value", "-value"),
    }),
    limit: SHARED.limit,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "all counters of a group", line: "raftally list --prefix stock:" },
    {
      description: "the ten most visited pages",
      line: "raftally list --match visits:*:page --order -value --limit 10",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const { prefix, match, order, limit, consistency, minIndex, json } = parsed.values;
    return explainingErrors(parsed, terminal, "list counters", async () => {
      const wanted = limit ?? Number.POSITIVE_INFINITY;
      const options = {
        ...(prefix === "" ? {} : { prefix }),
        ...omitUndefined({ match, minIndex, order: order === "key" ? undefined : order }),
        limit: Math.min(wanted, PAGE_MAX),
        consistency,
      };
      const found: Counter[] = [];
      for await (const counter of createClient(parsed.values).counters(options)) {
        found.push(counter);
        if (found.length >= wanted) break;
      }
      if (json) {
        for (const counter of found) terminal.out(printExact({ ...counter }));
      } else if (found.length === 0) {
        const none = prefix === "" ? "There are no counters yet." : `No key begins with "${prefix}".`;
        terminal.error(match === undefined ? none : `No key matches "${match}".`);
      } else {
        const rows = found.map(({ key, value }) => [displayKey(terminal, key), String(value)]);
        const columns = [
          { title: "key", widthMax: KEY_WIDTH_MAX },
          { title: "value", align: "right" },
        ] as const;
        for (const line of table(columns, rows)) terminal.out(line);
      }
      return EXIT.done;
    });
  },
});

const set = command({
  name: "set",
  aliases: ["put"],
  summary: "give a counter a value",
  about: [
    "Prints the value. With a condition, the command is refused if the counter has changed since it was " +
      "read, so two people who set the same counter notice each other. Without --expires, the counter does not end.",
  ],
  positionals: ["KEY", "VALUE"],
  options: {
    expires: SHARED.expires,
    ifRevision: SHARED.ifRevision,
    ifAbsent: SHARED.ifAbsent,
    ifExists: SHARED.ifExists,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "begin again", line: "raftally set visits 0" },
    {
      description: "only if nobody changed it since revision 12",
      line: "raftally set price 499 --if-revision 12",
    },
    { description: "only if it is new", line: "raftally set stock:apples 100 --if-absent" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", text = ""] = parsed.positionals;
    const value = parseInt64Argument(parsed, "VALUE", text);
    const { ifRevision, ifAbsent, ifExists, expires, idempotencyKey } = parsed.values;
    if ([ifRevision !== undefined, ifAbsent, ifExists].filter((is) => is).length > 1) {
      throw new UsageError("give one of --if-revision, --if-absent and --if-exists, not several", "set");
    }
    return explainingErrors(parsed, terminal, `set "${key}" to ${value}`, async () => {
      const condition = ifAbsent ? { ifAbsent } : ifExists ? { ifExists } : omitUndefined({ ifRevision });
      const options = { ...condition, ...omitUndefined({ expires, idempotencyKey }) };
      const result = await createClient(parsed.values).set(key, value, options);
      return printChanged(parsed, terminal, result);
    });
  },
});

const expire = command({
  name: "expire",
  aliases: ["ttl"],
  summary: "say when a counter ends",
  about: [
    "Prints the moment. WHEN is a duration such as 90s, 1h30m or 24h, a moment such as 2030-01-31T00:00:00Z, or " +
      "never. From then on there is no such counter, and the next increment begins a new one.",
  ],
  positionals: ["KEY", "WHEN"],
  options: { ifRevision: SHARED.ifRevision, idempotencyKey: SHARED.idempotencyKey, ...CLIENT_OPTIONS },
  examples: [
    { description: "gone in an hour", line: "raftally expire visits 1h" },
    { description: "to stay", line: "raftally expire visits never" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", when = ""] = parsed.positionals;
    const { ifRevision, idempotencyKey, json } = parsed.values;
    return explainingErrors(parsed, terminal, `let "${key}" end (${when})`, async () => {
      const result = await createClient(parsed.values).expire(
        key,
        when,
        omitUndefined({ ifRevision, idempotencyKey }),
      );
      terminal.out(json ? printExact({ ...result }) : (result.expiresAt ?? "never"));
      return EXIT.done;
    });
  },
});

const deleteCommand = command({
  name: "delete",
  aliases: ["del", "rm"],
  summary: "remove a counter, with the members that --once has counted",
  about: [
    "Prints 0. Deleting a counter that does not exist succeeds.",
    "With --prefix or --match in place of KEY it says how many counters there are, and asks before it deletes them.",
  ],
  positionals: ["[KEY]"],
  options: DELETE_OPTIONS,
  examples: [
    { description: "visits is gone", line: "raftally delete visits" },
    { description: "see how many a pattern matches", line: "raftally delete --match 'test:*' --dry-run" },
    { description: "all below a prefix", line: "raftally delete --prefix test: --yes" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal): Promise<number> {
    if (parsed.positionals.length > 0) return deleteOne(parsed, terminal);
    return (await import("../delete-many.ts")).deleteMany(parsed, terminal);
  },
});

async function deleteOne(parsed: ParsedBy<typeof DELETE_OPTIONS>, terminal: Terminal): Promise<number> {
  const [key = ""] = parsed.positionals;
  const { ifRevision, ifExists, idempotencyKey, prefix, match, dryRun } = parsed.values;
  if (dryRun || prefix !== "" || match !== undefined) {
    throw new UsageError("give a KEY, or --prefix or --match with or without --dry-run, not both", "delete");
  }
  if (ifRevision !== undefined && ifExists) {
    throw new UsageError("give either --if-revision or --if-exists, not both", "delete");
  }
  if (ifRevision === 0) {
    throw new UsageError("--if-revision must be at least 1: what does not exist cannot be deleted", "delete");
  }
  return explainingErrors(parsed, terminal, `delete "${key}"`, async () => {
    const options = { ...(ifExists ? { ifExists } : {}), ...omitUndefined({ ifRevision, idempotencyKey }) };
    const result = await createClient(parsed.values).delete(key, options);
    return printChanged(parsed, terminal, result);
  });
}

const allocate = command({
  name: "allocate",
  summary: "reserve the next numbers of a counter",
  about: [
    "Prints the first and the last number. No other caller gets them. A new counter begins at 1. For " +
      "order numbers, for example: a program takes a hundred at once and hands them out by itself. Numbers " +
      "that it does not hand out stay unused.",
  ],
  positionals: ["KEY", "COUNT"],
  options: { max: SHARED.max, ...PERIOD_OPTIONS, idempotencyKey: SHARED.idempotencyKey, ...CLIENT_OPTIONS },
  examples: [
    { description: "a hundred order numbers", line: "raftally allocate orders 100" },
    {
      description: "an invoice number that restarts each year",
      line: "raftally allocate invoices 1 --per year --json",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", text = ""] = parsed.positionals;
    const count = parseInt64Argument(parsed, "COUNT", text);
    const { max, idempotencyKey, json } = parsed.values;
    const period = periodOptions(parsed.values, "allocate");
    return explainingErrors(parsed, terminal, `take ${count} numbers of "${key}"`, async () => {
      const result = await createClient(parsed.values).allocate(key, count, {
        ...omitUndefined({ max, idempotencyKey }),
        ...period,
      });
      terminal.out(json ? printExact({ ...result }) : `${result.from} ${result.to}`);
      if (!json && result.replayed)
        terminal.error("(taken before: this is the outcome of the first attempt)");
      return EXIT.done;
    });
  },
});

const COLUMNS: readonly Column[] = [
  { title: "prefix", widthMax: 60 },
  { title: "sum", align: "right" },
  { title: "counters", align: "right" },
];

const sum = command({
  name: "sum",
  summary: "sum up the counters below a prefix",
  about: [
    "Prints the exact sum of all counters whose key begins with PREFIX, at one moment. With --depth, " +
      "prints a table of the groups below the prefix, with the number of counters in each.",
  ],
  positionals: ["[PREFIX]"],
  options: {
    depth: defaulted("depth", 0, {
      placeholder: "N",
      fallbackLabel: "0",
      help: "Group by the next N segments of the keys, separated by colons; 0 to 8.",
      read: wholeNumber(0, 8),
    }),
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "all visits", line: "raftally sum visits:" },
    { description: "by site", line: "raftally sum visits: --depth 1" },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const [prefix = ""] = parsed.positionals;
    const { depth, consistency, minIndex, json } = parsed.values;
    return explainingErrors(parsed, terminal, "sum up counters", async () => {
      const scope = { prefix: prefix === "" ? undefined : prefix, depth: depth === 0 ? undefined : depth };
      const options = { consistency, ...omitUndefined({ ...scope, minIndex }) };
      const found = await createClient(parsed.values).sum(options);
      if (json) {
        terminal.out(printExact({ ...found, groups: found.groups.map((group) => ({ ...group })) }));
        return EXIT.done;
      }
      if (depth === 0) terminal.out(String(found.sum));
      else {
        const groups = found.groups.map((group) => [
          displayKey(terminal, group.prefix),
          String(group.sum),
          group.counters.toLocaleString("en"),
        ]);
        const total = ["(all)", String(found.sum), found.counters.toLocaleString("en")];
        for (const line of table(COLUMNS, [...groups, total])) terminal.out(line);
      }
      if (found.counters === 0)
        terminal.error(prefix === "" ? "There are no counters yet." : `No key begins with "${prefix}".`);
      if (found.more) terminal.error("(there are more groups than are shown; the sum is of all)");
      return EXIT.done;
    });
  },
});

const watchCommand = command({
  name: "watch",
  summary: "print changes as they happen",
  about: [
    "Prints a line with the new value for each change of one counter, of those with a --prefix, or of " +
      "all. Changes of one counter within 50 ms become one line. If the node dies, the watch continues at " +
      "another one without a gap. Ends with Ctrl-C, after --limit changes, or after --timeout: then with " +
      "exit code 1 if fewer changes came than --limit. RAFTALLY_TIMEOUT does not end it.",
    "With --json each line is an event: open, change (with the range of revisions that it stands for), " +
      "or resync (changes may have been missed).",
  ],
  positionals: ["[KEY]"],
  options: WATCH_OPTIONS,
  examples: [
    { description: "one counter", line: "raftally watch visits" },
    {
      description: "the next ten changes of a group, for a program",
      line: "raftally watch --prefix stock: --limit 10 --json",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("../watch.ts")).watch(parsed, terminal),
});

const topCommand = command({
  name: "top",
  summary: "show the greatest counters, and how fast they grow",
  about: [
    "Shows the greatest counters, and how much each and the sum of all grew per second since the " +
      "previous reading. Ends with Ctrl-C, or after --timeout.",
    "With --per, prints the keys with the highest totals over a range of periods, and exits.",
  ],
  positionals: [],
  unflagged: ["limit"],
  options: { ...RANGE_OPTIONS, ...TOP_OPTIONS },
  defaults: { limit: "20" },
  examples: [
    { description: "all counters", line: "raftally top" },
    {
      description: "the five most visited, for a program",
      line: "raftally top --prefix visits: --limit 5 --once --json",
    },
    {
      description: "the most visited in the last seven days",
      line: "raftally top --prefix visits: --per day --last 7",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    if (hasRange(parsed.values)) return topOfRange(parsed, terminal);
    return (await import("../top.ts")).top(parsed, terminal);
  },
});

export const COUNTER_COMMANDS: readonly Command[] = [
  incr,
  get,
  list,
  set,
  expire,
  ...HOLD_COMMANDS,
  deleteCommand,
  allocate,
  sum,
  watchCommand,
  topCommand,
];
