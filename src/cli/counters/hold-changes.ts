/** The commands that confirm, release and resize a hold. */

import type { HoldId } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  command,
  createClient,
  explainingErrors,
  int64,
  omitUndefined,
  optional,
  type ParsedBy,
  SHARED,
  text,
  UsageError,
  WRITE_EXITS,
} from "../shared/index.ts";
import { EVENT_OPTION, parseInt64Argument, printChanged } from "./changes.ts";
import { PERIOD_OPTIONS, periodOptions } from "./period-options.ts";

const OPTIONS = {
  event: { ...EVENT_OPTION, help: "Instead of the argument ID: the --event that created the hold." },
  ...PERIOD_OPTIONS,
  idempotencyKey: SHARED.idempotencyKey,
  ...CLIENT_OPTIONS,
};
const IN_PERIOD =
  "If the hold was created with --per, specify the same --per. The command searches the current and the " +
  "previous period.";

/** Returns the hold that the argument ID or --event names, and the argument after it. @throws {UsageError} */
function parseHold({ command, positionals, values: { event } }: ParsedBy<typeof OPTIONS>) {
  const [key = "", ...others] = positionals;
  const [id = "", amount = ""] = event === undefined ? others : [event, ...others];
  if (positionals.length + Number(event !== undefined) !== command.positionals.length) {
    const rest = command.name === "resize" ? ", and an AMOUNT" : "";
    throw new UsageError(`raftally ${command.name} needs either an ID or --event${rest}`, command.name);
  }
  const hold: HoldId = event === undefined ? id : { event };
  return { key, id, hold, amount };
}

const confirm = command({
  name: "confirm",
  summary: "make a hold permanent",
  about: [
    "Keeps the amount that raftally incr --hold added for ID, and prints the counter's value. An expired " +
      "hold cannot be confirmed.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "[ID]"],
  options: {
    by: optional("by", {
      placeholder: "N",
      help: "Confirm only N and release the rest. N must have the same sign as the hold.",
      read: int64,
    }),
    ...OPTIONS,
  },
  examples: [
    {
      description: "confirm a reservation when the order is paid",
      line: "raftally confirm stock:apples order-17",
    },
    {
      description: "keep 4 of the 10 credits that a job held",
      line: "raftally confirm credits job-9 --by 4",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const { key, id, hold } = parseHold(parsed);
    const { by, idempotencyKey } = parsed.values;
    const options = { ...omitUndefined({ by, idempotencyKey }), ...periodOptions(parsed.values, "confirm") };
    return explainingErrors(parsed, terminal, `confirm the hold "${id}" of "${key}"`, async () =>
      printChanged(parsed, terminal, await createClient(parsed.values).confirm(key, hold, options)),
    );
  },
});

const release = command({
  name: "release",
  summary: "undo a hold before it expires",
  about: [
    "Undoes the change that raftally incr --hold made for ID, and prints the counter's value.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "[ID]"],
  options: OPTIONS,
  examples: [
    {
      description: "release a reservation when the order is canceled",
      line: "raftally release stock:apples order-17",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const { key, id, hold } = parseHold(parsed);
    const { idempotencyKey } = parsed.values;
    const options = { ...omitUndefined({ idempotencyKey }), ...periodOptions(parsed.values, "release") };
    return explainingErrors(parsed, terminal, `release the hold "${id}" of "${key}"`, async () =>
      printChanged(parsed, terminal, await createClient(parsed.values).release(key, hold, options)),
    );
  },
});

const resize = command({
  name: "resize",
  summary: "change the amount of a hold",
  about: [
    "Sets the amount held for ID to AMOUNT, adjusts the counter by the difference, and prints the " +
      "counter's value. AMOUNT must have the hold's sign, or be 0. If the new value would exceed --min, --max or the quota " +
      "of a policy, the hold is left unchanged.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "[ID]", "[AMOUNT]"],
  options: {
    min: optional("min", {
      placeholder: "N",
      help: "Refuse the change if the new value would be less than N. For a negative AMOUNT, the default is 0.",
      read: int64,
    }),
    max: SHARED.max,
    hold: optional("hold", {
      placeholder: "WHEN",
      help: "Set a new expiry for the hold: a duration from now, such as 15m, or a timestamp.",
      read: text,
    }),
    ...OPTIONS,
  },
  examples: [
    {
      description: "change a reservation to three apples",
      line: "raftally resize stock:apples order-17 -3",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const { key, id, hold: named, amount } = parseHold(parsed);
    const { min, max, hold, idempotencyKey } = parsed.values;
    const by = parseInt64Argument(parsed, "AMOUNT", amount);
    const change = { by, ...omitUndefined({ min, max, hold }), ...periodOptions(parsed.values, "resize") };
    return explainingErrors(parsed, terminal, `resize the hold "${id}" of "${key}"`, async () => {
      const result = await createClient(parsed.values).resize(
        key,
        named,
        change,
        omitUndefined({ idempotencyKey }),
      );
      return printChanged(parsed, terminal, result);
    });
  },
});

export const HOLD_COMMANDS: readonly Command[] = [confirm, release, resize];
