/** The commands that read and change counters. */

import { countOf, PAGE_MAX, visible } from "../../base/index.ts";
import { type Counter, type Incremented, printExact } from "../../client/index.ts";
import { DELETE_OPTIONS, TOP_OPTIONS, WATCH_OPTIONS } from "../lazy-options.ts";
import {
  CLIENT_OPTIONS,
  type Column,
  type Command,
  choice,
  command,
  createClient,
  createScanClient,
  defaulted,
  displayKey,
  EXIT,
  explainingErrors,
  int64,
  KEY_RULE,
  omitUndefined,
  optional,
  type ParsedBy,
  printExplanation,
  SHARED,
  type Terminal,
  text,
  toggle,
  USUAL_EXITS,
  UsageError,
  WRITE_EXITS,
  wholeNumber,
} from "../shared/index.ts";
import { EVENT_OPTION, noteEvent, parseInt64Argument, printChanged } from "./changes.ts";
import { noteHeld, tableWithHeld } from "./held-amounts.ts";
import { HOLD_COMMANDS } from "./hold-changes.ts";
import { PERIOD_OPTIONS, periodOptions } from "./period-options.ts";
import { hasRange, RANGE_OPTIONS, topOfRange } from "./reports.ts";

const incr = command({
  name: "incr",
  aliases: ["inc", "increment", "incrby"],
  summary: "increment or decrement a counter",
  about: [
    "Adds N to the counter and prints the new value. A counter that does not exist starts at 0. If a node " +
      "fails, the command retries on the other nodes without counting twice.",
    `KEY is ${KEY_RULE}.`,
  ],
  positionals: ["KEY"],
  unflagged: ["by"],
  options: {
    by: optional("by", {
      placeholder: "N",
      help: "The amount to add, 1 by default. Use a negative number to subtract.",
      read: int64,
    }),
    min: optional("min", {
      placeholder: "N",
      help: "Refuse the change if the new value would be less than N.",
      read: int64,
    }),
    max: SHARED.max,
    onLimit: defaulted("on-limit", "reject", {
      placeholder: "MODE",
      fallbackLabel: "reject",
      help:
        "What to do if the change would exceed --min or --max. reject: refuse the change. saturate: add as " +
        "much as the limit allows.",
      read: choice("reject", "saturate"),
    }),
    once: optional("once", {
      placeholder: "ID",
      help: "Apply the increment only if this counter has not counted ID before, for example to count unique visitors.",
      read: text,
    }),
    event: EVENT_OPTION,
    expires: SHARED.expires,
    hold: optional("hold", {
      placeholder: "WHEN",
      help:
        "With --event or --once: make the increment a hold, which is undone at WHEN unless you confirm or settle it " +
        "first. WHEN is a duration or a timestamp, as for --expires.",
      read: text,
    }),
    renew: toggle("renew", "With --expires or --hold: replace the existing expiry."),
    ...PERIOD_OPTIONS,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "count a visit", line: "raftally incr visits" },
    {
      description: "sell two apples, unless fewer than two are in stock",
      line: "raftally incr stock:apples --by -2 --min 0",
    },
    {
      description: "return two apples, without raising the stock above 100",
      line: "raftally incr stock:apples --by 2 --max 100 --on-limit saturate",
    },
    { description: "count each visitor once", line: "raftally incr visitors:today --once 203.0.113.7" },
    {
      description: "enforce a rate limit of 100 calls per minute",
      line: "raftally incr calls:ann --max 100 --expires 1m",
    },
    {
      description: "use a separate counter for each day",
      line: "raftally incr visits --per day --zone Europe/Berlin",
    },
    {
      description: "reserve two apples for 15 minutes",
      line: "raftally incr stock:apples --by -2 --min 0 --once order-17 --hold 15m",
    },
    {
      description: "a refusal and an outage can both exit with 1, so a script checks the error's code",
      line: `{ raftally incr stock:apples --by -2 --min 0 --json 2>&1 || true; } |
  jq -rn 'input | if .code == "LIMIT_REACHED" then "sold out" elif .code then halt_error else .value end'`,
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = ""] = parsed.positionals;
    const { min, max, onLimit, once, event, expires, hold, renew, idempotencyKey, json } = parsed.values;
    const { by = 1n } = parsed.values;
    if (renew && expires === undefined && hold === undefined)
      throw new UsageError("--renew needs --expires or --hold to set the new expiry", "incr");
    if (hold !== undefined && (once ?? event) === undefined)
      throw new UsageError("--hold needs --once or --event with an ID for the hold", "incr");
    if (once !== undefined && event !== undefined)
      throw new UsageError("specify either --once or --event, not both", "incr");
    const period = periodOptions(parsed.values, "incr");
    const operation = by < 0n ? `take ${-by} from "${key}"` : `add ${by} to "${key}"`;
    return explainingErrors(parsed, terminal, operation, async () => {
      const saturates = onLimit === "saturate" ? onLimit : undefined;
      const expiry = { expires, hold, renew: renew ? renew : undefined };
      const change = {
        ...omitUndefined({ by: parsed.values.by, min, max, once, event, onLimit: saturates, ...expiry }),
        ...period,
      };
      const result = await createClient(parsed.values).increment(
        key,
        change,
        omitUndefined({ idempotencyKey }),
      );
      if (json) terminal.out(printExact({ ...result }));
      else terminal.out(String(result.value));
      if (!json && result.replayed)
        terminal.error("(already counted: this is the result of the first attempt)");
      if (!json) noteIncrement(terminal, result, by, saturates !== undefined);
      return EXIT.done;
    });
  },
});

function noteIncrement(terminal: Terminal, result: Incremented, by: bigint, saturates: boolean): void {
  const { applied = by, changed, state } = result;
  if (changed && applied !== by)
    terminal.error(
      saturates
        ? `(only ${applied} of ${by} could be added)`
        : `(the hold of ${applied} was counted instead of ${by})`,
    );
  if (state !== undefined) noteEvent(terminal, result);
  else if (!changed) terminal.error(describeUnchanged(result));
}

function describeUnchanged({ hold }: Incremented): string {
  if (hold === undefined) return "(nothing changed)";
  return `(nothing changed: ${hold.by} is already held until ${hold.expiresAt}; raftally resize changes the amount)`;
}

const get = command({
  name: "get",
  summary: "read a counter",
  about: ["Prints the counter's value. Exits with 1 if the counter does not exist.", `KEY is ${KEY_RULE}.`],
  positionals: ["KEY"],
  options: {
    ...PERIOD_OPTIONS,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "read the current value", line: "raftally get visits" },
    { description: "read today's count", line: "raftally get visits --per day --zone Europe/Berlin" },
    {
      description: "read from one node, even if the cluster has no majority",
      line: "raftally get visits --consistency stale",
    },
    {
      description: "print 0 for a missing counter, but fail in an outage, which also exits with 1",
      line: `{ raftally get visits --json 2>&1 || true; } |
  jq -n 'input | if .code == "COUNTER_NOT_FOUND" then 0 elif .code then halt_error else .value end'`,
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
          const why = "it has never been written, was deleted, or has expired";
          const check =
            period.per === undefined ? "" : "use the same --zone and --anchor as the increments; ";
          const advice = `${check}raftally list shows the counters that exist`;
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
      if (!json) noteHeld(terminal, reading.held);
      return EXIT.done;
    });
  },
});

const KEY_WIDTH_MAX = 60;

const list = command({
  name: "list",
  aliases: ["ls", "keys"],
  summary: "list counters",
  about: [
    "Prints keys and values, sorted by key unless you specify --order. An argument without a flag is " +
      "treated as --match if it contains *, ? or [, and as --prefix otherwise.",
  ],
  positionals: [],
  unflagged: ["match", "prefix"],
  options: {
    prefix: SHARED.prefix,
    match: SHARED.match,
    order: defaulted("order", "key", {
      placeholder: "ORDER",
      fallbackLabel: "key",
      help: "The sort order. key: by key, in byte order. value: lowest value first. -value: highest value first.",
      read: choice("key", "value", "-value"),
    }),
    limit: SHARED.limit,
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "list the counters with a prefix", line: "raftally list --prefix stock:" },
    {
      description: "list the ten most visited pages",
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
      const isScan = options.match !== undefined || (options.order ?? "key") !== "key";
      for await (const counter of createScanClient(parsed, isScan).counters(options)) {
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
        for (const line of tableWithHeld(terminal, columns, rows, found)) terminal.out(line);
      }
      return EXIT.done;
    });
  },
});

const set = command({
  name: "set",
  aliases: ["put"],
  summary: "set a counter to a value",
  about: [
    "Sets the counter to VALUE and prints the value. Any existing expiry is removed unless you specify " +
      "--expires. To avoid overwriting another client's change, use --if-revision, --if-absent or " +
      "--if-exists: the command is refused if the condition does not hold.",
  ],
  positionals: ["KEY", "VALUE"],
  options: {
    withoutHolds: toggle("without-holds", "VALUE is the count on the shelf: apply the open holds to it."),
    withHolds: toggle(
      "with-holds",
      "VALUE includes the open holds. A counter with holds needs this option or --without-holds.",
    ),
    expires: SHARED.expires,
    ifRevision: SHARED.ifRevision,
    ifAbsent: toggle("if-absent", "Write only if the counter does not exist."),
    ifExists: SHARED.ifExists,
    ...PERIOD_OPTIONS,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "reset a counter", line: "raftally set visits 0" },
    { description: "correct today's count", line: "raftally set visits 120 --per day" },
    {
      description: "set the price only if it is still at revision 12",
      line: "raftally set price 499 --if-revision 12",
    },
    {
      description: "create a counter unless it already exists",
      line: "raftally set stock:apples 100 --if-absent",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", text = ""] = parsed.positionals;
    const value = parseInt64Argument(parsed, "VALUE", text);
    const { ifRevision, ifAbsent, ifExists, expires, withHolds, idempotencyKey } = parsed.values;
    const withoutHolds = parsed.values.withoutHolds || (withHolds ? false : undefined);
    if (withHolds && withoutHolds)
      throw new UsageError("specify either --with-holds or --without-holds", "set");
    if ([ifRevision !== undefined, ifAbsent, ifExists].filter((is) => is).length > 1) {
      throw new UsageError("specify only one of --if-revision, --if-absent and --if-exists", "set");
    }
    const period = periodOptions(parsed.values, "set");
    return explainingErrors(parsed, terminal, `set "${key}" to ${value}`, async () => {
      const condition = ifAbsent ? { ifAbsent } : ifExists ? { ifExists } : omitUndefined({ ifRevision });
      const options = {
        ...condition,
        ...omitUndefined({ expires, withoutHolds, idempotencyKey }),
        ...period,
      };
      const result = await createClient(parsed.values).set(key, value, options);
      return printChanged(parsed, terminal, result);
    });
  },
});

const expire = command({
  name: "expire",
  aliases: ["ttl"],
  summary: "set or remove the TTL of a counter",
  about: [
    "Sets the counter's expiry and prints it. WHEN is a TTL such as 90s, 1h30m or 24h, a timestamp such as " +
      "2030-01-31T00:00:00Z, or never. An expired counter is deleted, and the next increment creates a new " +
      "one.",
  ],
  positionals: ["KEY", "WHEN"],
  options: {
    ifRevision: SHARED.ifRevision,
    ...PERIOD_OPTIONS,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "expire the counter in one hour", line: "raftally expire visits 1h" },
    { description: "remove the expiry", line: "raftally expire visits never" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", when = ""] = parsed.positionals;
    const { ifRevision, idempotencyKey, json } = parsed.values;
    const options = {
      ...omitUndefined({ ifRevision, idempotencyKey }),
      ...periodOptions(parsed.values, "expire"),
    };
    return explainingErrors(parsed, terminal, `set the expiry of "${key}" to ${when}`, async () => {
      const result = await createClient(parsed.values).expire(key, when, options);
      terminal.out(json ? printExact({ ...result }) : (result.expiresAt ?? "never"));
      return EXIT.done;
    });
  },
});

const deleteCommand = command({
  name: "delete",
  aliases: ["del", "rm"],
  summary: "delete one or more counters",
  about: [
    "Deletes the counter with its events and --once IDs, and prints 0. The command succeeds even if the counter does not exist.",
    "To delete many counters, specify --prefix or --match instead of KEY. The command shows how many counters match, and asks " +
      "for confirmation. It refuses to delete the periods of a policy. To remove a customer, use raftally erase.",
  ],
  positionals: ["[KEY]"],
  options: DELETE_OPTIONS,
  examples: [
    { description: "delete one counter", line: "raftally delete visits" },
    {
      description: "show how many counters match a pattern",
      line: "raftally delete --match 'test:*' --dry-run",
    },
    {
      description: "delete all counters with a prefix, without confirmation",
      line: "raftally delete --prefix test: --yes",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal): Promise<number> {
    if (parsed.positionals.length > 0) return deleteOne(parsed, terminal);
    return (await import("./delete-many.ts")).deleteMany(parsed, terminal);
  },
});

async function deleteOne(parsed: ParsedBy<typeof DELETE_OPTIONS>, terminal: Terminal): Promise<number> {
  const [key = ""] = parsed.positionals;
  const { ifRevision, ifExists, idempotencyKey, prefix, match, dryRun } = parsed.values;
  if (dryRun || prefix !== "" || match !== undefined) {
    throw new UsageError("KEY cannot be combined with --prefix, --match or --dry-run", "delete");
  }
  if (ifRevision !== undefined && ifExists) {
    throw new UsageError("specify either --if-revision or --if-exists, not both", "delete");
  }
  if (ifRevision === 0) {
    throw new UsageError(
      "--if-revision must be at least 1, because revision 0 means that the counter does not exist",
      "delete",
    );
  }
  const period = periodOptions(parsed.values, "delete");
  return explainingErrors(parsed, terminal, `delete "${key}"`, async () => {
    const options = { ...(ifExists ? { ifExists } : {}), ...omitUndefined({ ifRevision, idempotencyKey }) };
    const result = await createClient(parsed.values).delete(key, { ...options, ...period });
    return printChanged(parsed, terminal, result);
  });
}

const allocate = command({
  name: "allocate",
  summary: "reserve a range of unique sequence numbers",
  about: [
    "Reserves the next COUNT numbers of the counter, and prints the first and the last. No other caller " +
      "receives these numbers. A new counter starts at 1. For example, an application can reserve 100 order " +
      "numbers at once and assign them locally. Numbers that it does not assign are not reused.",
  ],
  positionals: ["KEY", "COUNT"],
  options: {
    max: SHARED.max,
    event: { ...EVENT_OPTION, help: "Print the same numbers whenever the command is repeated with ID." },
    ...PERIOD_OPTIONS,
    idempotencyKey: SHARED.idempotencyKey,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "reserve 100 order numbers", line: "raftally allocate orders 100" },
    {
      description: "get an invoice number from a sequence that restarts each year",
      line: "raftally allocate invoices 1 --per year --json",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", text = ""] = parsed.positionals;
    const count = parseInt64Argument(parsed, "COUNT", text);
    const { max, event, idempotencyKey, json } = parsed.values;
    const period = periodOptions(parsed.values, "allocate");
    return explainingErrors(parsed, terminal, `take ${count} numbers of "${key}"`, async () => {
      const result = await createClient(parsed.values).allocate(key, count, {
        ...omitUndefined({ max, event, idempotencyKey }),
        ...period,
      });
      terminal.out(json ? printExact({ ...result }) : `${result.from} ${result.to}`);
      if (!json && (result.replayed || result.duplicate))
        terminal.error("(already allocated: this is the result of the first attempt)");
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
  summary: "add up the counters with a prefix",
  about: [
    "Prints the exact sum of all counters whose key starts with PREFIX, from a consistent snapshot. With " +
      "--depth, prints a table with the sum and the number of counters in each group of keys.",
  ],
  positionals: ["[PREFIX]"],
  options: {
    depth: defaulted("depth", 0, {
      placeholder: "N",
      fallbackLabel: "0",
      help: "Group the keys by the next N colon-separated segments after PREFIX, 0 to 8.",
      read: wholeNumber(0, 8),
    }),
    skipNumbers: toggle(
      "skip-numbers",
      "Leave out Redis strings such as 99.5, which otherwise fail the sum.",
    ),
    consistency: SHARED.consistency,
    minIndex: SHARED.minIndex,
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "add up all visits", line: "raftally sum visits:" },
    { description: "add up the visits of each site", line: "raftally sum visits: --depth 1" },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const [prefix = ""] = parsed.positionals;
    const { depth, skipNumbers, consistency, minIndex, json } = parsed.values;
    return explainingErrors(parsed, terminal, "sum up counters", async () => {
      const scope = { prefix: prefix === "" ? undefined : prefix, depth: depth === 0 ? undefined : depth };
      const options = { consistency, skipNumbers, ...omitUndefined({ ...scope, minIndex }) };
      const found = await createScanClient(parsed).sum(options);
      if (json) {
        terminal.out(printExact({ ...found, groups: found.groups.map((group) => ({ ...group })) }));
        return EXIT.done;
      }
      if (depth === 0) {
        terminal.out(String(found.sum));
        noteHeld(terminal, found.held);
      } else {
        const groups = found.groups.map((group) => [
          displayKey(terminal, group.prefix),
          String(group.sum),
          group.counters.toLocaleString("en"),
        ]);
        const total = ["(all)", String(found.sum), found.counters.toLocaleString("en")];
        for (const line of tableWithHeld(terminal, COLUMNS, [...groups, total], [...found.groups, found]))
          terminal.out(line);
      }
      if (found.counters === 0)
        terminal.error(prefix === "" ? "There are no counters yet." : `No key begins with "${prefix}".`);
      if (found.skipped !== undefined)
        terminal.error(`(${countOf(found.skipped, "key")} with a Redis string or hash left out)`);
      if (found.more) terminal.error("(some groups are not shown; the total includes them)");
      return EXIT.done;
    });
  },
});

const watchCommand = command({
  name: "watch",
  summary: "print changes as they happen",
  about: [
    "Prints the new value whenever a counter changes. Watches KEY, the counters with --prefix, or by " +
      "default all counters. Changes to one counter within 50 ms are merged into one line. If the node " +
      "fails, the watch continues on another node without missing changes.",
    "Stops on Ctrl-C, after --limit " +
      "changes, or after --timeout. Exits with 1 if the timeout elapses before --limit is reached. " +
      "RAFTALLY_TIMEOUT does not stop a watch.",
    "With --json, each line is an event: open, change (with the range of revisions that it covers), or " +
      "resync (changes may have been missed).",
  ],
  positionals: ["[KEY]"],
  options: WATCH_OPTIONS,
  examples: [
    { description: "watch one counter", line: "raftally watch visits" },
    {
      description: "print the next ten changes under a prefix as JSON",
      line: "raftally watch --prefix stock: --limit 10 --json",
    },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("./watch.ts")).watch(parsed, terminal),
});

const topCommand = command({
  name: "top",
  summary: "show the highest counters and their rates",
  about: [
    "Shows the counters with the highest values. It also shows how much each counter, and the sum of all " +
      "counters, changed per second since the previous refresh. Stops on Ctrl-C or after --timeout.",
    "With --per, prints the keys with the highest totals over a range of periods, and exits.",
  ],
  positionals: [],
  unflagged: ["limit"],
  options: { ...RANGE_OPTIONS, ...TOP_OPTIONS },
  defaults: { limit: "20" },
  examples: [
    { description: "show the highest counters until Ctrl-C", line: "raftally top" },
    {
      description: "print the five most visited pages once, as JSON",
      line: "raftally top --prefix visits: --limit 5 --once --json",
    },
    {
      description: "show the most visited pages of the last seven days",
      line: "raftally top --prefix visits: --per day --last 7",
    },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    if (hasRange(parsed.values)) return topOfRange(parsed, terminal);
    return (await import("./top.ts")).top(parsed, terminal);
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
