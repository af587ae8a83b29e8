/** The commands that confirm, release and resize a hold. */

import { type Command, command, WRITE_EXITS } from "../command.ts";
import { CLIENT_OPTIONS, optional, SHARED } from "../options.ts";
import { PERIOD_OPTIONS, periodOptions } from "../period-options.ts";
import { createClient, explainingErrors, omitUndefined } from "../request.ts";
import { int64, text } from "../values.ts";
import { parseInt64Argument, printChanged } from "./changes.ts";

const OPTIONS = { ...PERIOD_OPTIONS, idempotencyKey: SHARED.idempotencyKey, ...CLIENT_OPTIONS };
const IN_PERIOD =
  "For a hold that was made with --per, give the same --per. The current and the previous period are searched.";

const confirm = command({
  name: "confirm",
  summary: "make a hold permanent",
  about: [
    "Prints the counter's value. The amount that raftally incr --hold added for ID stays. An expired hold is refused.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "ID"],
  options: {
    by: optional("by", {
      placeholder: "N",
      help: "Keep only N, which has the same sign as the hold, and release the rest.",
      read: int64,
    }),
    ...OPTIONS,
  },
  examples: [
    { description: "the order is paid", line: "raftally confirm stock:apples order-17" },
    { description: "the job used 4 of the 10 that it held", line: "raftally confirm credits job-9 --by 4" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", id = ""] = parsed.positionals;
    const { by, idempotencyKey } = parsed.values;
    const options = { ...omitUndefined({ by, idempotencyKey }), ...periodOptions(parsed.values, "confirm") };
    return explainingErrors(parsed, terminal, `confirm the hold "${id}" of "${key}"`, async () =>
      printChanged(parsed, terminal, await createClient(parsed.values).confirm(key, id, options)),
    );
  },
});

const release = command({
  name: "release",
  summary: "undo a hold before it expires",
  about: [
    "Prints the counter's value. The amount that raftally incr --hold added for ID is subtracted again.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "ID"],
  options: OPTIONS,
  examples: [{ description: "the order is cancelled", line: "raftally release stock:apples order-17" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", id = ""] = parsed.positionals;
    const { idempotencyKey } = parsed.values;
    const options = { ...omitUndefined({ idempotencyKey }), ...periodOptions(parsed.values, "release") };
    return explainingErrors(parsed, terminal, `release the hold "${id}" of "${key}"`, async () =>
      printChanged(parsed, terminal, await createClient(parsed.values).release(key, id, options)),
    );
  },
});

const resize = command({
  name: "resize",
  summary: "change the amount of a hold",
  about: [
    "Prints the counter's value. The hold of ID gets the new AMOUNT, and the counter changes by the difference. If " +
      "--min or --max refuses that, the hold stays as it was.",
    IN_PERIOD,
  ],
  positionals: ["KEY", "ID", "AMOUNT"],
  options: {
    min: optional("min", { placeholder: "N", help: "Refuse if the result would be below N.", read: int64 }),
    max: SHARED.max,
    hold: optional("hold", {
      placeholder: "WHEN",
      help: "Move the hold's expiry to a duration from now, such as 15m, or to a timestamp.",
      read: text,
    }),
    ...OPTIONS,
  },
  examples: [
    {
      description: "the cart now has three apples",
      line: "raftally resize stock:apples order-17 -3 --min 0",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [key = "", id = "", amount = ""] = parsed.positionals;
    const { min, max, hold, idempotencyKey } = parsed.values;
    const by = parseInt64Argument(parsed, "AMOUNT", amount);
    const change = { by, ...omitUndefined({ min, max, hold }), ...periodOptions(parsed.values, "resize") };
    return explainingErrors(parsed, terminal, `resize the hold "${id}" of "${key}"`, async () => {
      const result = await createClient(parsed.values).resize(
        key,
        id,
        change,
        omitUndefined({ idempotencyKey }),
      );
      return printChanged(parsed, terminal, result);
    });
  },
});

export const HOLD_COMMANDS: readonly Command[] = [confirm, release, resize];
