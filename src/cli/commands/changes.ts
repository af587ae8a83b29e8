/** Argument parsing and output that the commands which change a counter share. */

import { type Incremented, printExact } from "../../client/index.ts";
import {
  type ClientValues,
  describeInvalid,
  EXIT,
  int64,
  type Parsed,
  readValue,
  type Terminal,
  UsageError,
} from "../../command/index.ts";

export function parseInt64Argument(parsed: Parsed, word: string, text: string): bigint {
  const read = readValue(int64, text);
  if (read.ok) return read.value;
  throw new UsageError(describeInvalid(word, text, read), parsed.command.name);
}

export function printChanged(
  { values }: Parsed<ClientValues>,
  terminal: Terminal,
  result: Incremented,
): number {
  if (values.json) {
    terminal.out(printExact({ ...result }));
    return EXIT.done;
  }
  terminal.out(String(result.value));
  if (result.replayed) terminal.error("(already applied: this is the result of the first attempt)");
  if (!result.changed) terminal.error("(nothing changed)");
  return EXIT.done;
}
