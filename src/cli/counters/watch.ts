/** `raftally watch`: prints a line for each change until it is stopped. */

import { type Json, printExact, type WatchEvent } from "../../client/index.ts";
import type { WATCH_OPTIONS } from "../lazy-options.ts";
import {
  createClient,
  displayKey,
  EXIT,
  explainingErrors,
  omitUndefined,
  type ParsedBy,
  printable,
  StopCondition,
  type Terminal,
  UsageError,
} from "../shared/index.ts";

export async function watch(parsed: ParsedBy<typeof WATCH_OPTIONS>, terminal: Terminal): Promise<number> {
  const [key] = parsed.positionals;
  const { prefix, after, limit = Number.POSITIVE_INFINITY, consistency, json } = parsed.values;
  if (key !== undefined && prefix !== "") {
    throw new UsageError("specify either KEY or --prefix, not both", "watch");
  }
  const subject = key !== undefined ? `"${key}"` : prefix === "" ? "all counters" : `"${prefix}…"`;
  using stop = new StopCondition(parsed);
  return await explainingErrors(parsed, terminal, `watch ${subject}`, async () => {
    const events = createClient(parsed.values).watch({
      ...omitUndefined({ key, prefix: prefix === "" ? undefined : prefix, after }),
      consistency,
      signal: stop.signal,
      onConnection: (connection) => {
        if (connection.kind === "connected") stop.markConnected();
        if (json || connection.kind === "connected") return;
        terminal.error(
          `(lost the connection to ${connection.url}: ${connection.reason}; continuing on another node)`,
        );
      },
    });
    let changes = 0;
    for await (const event of events) {
      if (json) terminal.out(printExact(eventJson(event)));
      else print(event, key, terminal);
      if (event.kind === "change" && ++changes >= limit) return EXIT.done;
    }
    if (limit === Number.POSITIVE_INFINITY) return EXIT.done;
    if (!json && stop.isTimedOut) terminal.error(`(timed out after ${changes} of ${limit} changes)`);
    return EXIT.failed;
  });
}

function print(event: WatchEvent, key: string | undefined, terminal: Terminal): void {
  switch (event.kind) {
    case "open":
      if (event.counter?.exists === true) terminal.out(String(event.counter.value));
      else terminal.error(`(watching from revision ${event.revision})`);
      return;
    case "resync":
      terminal.error(`(changes may have been missed: ${printable(event.reason)})`);
      return;
    case "change": {
      const value = event.expired === true ? "ended" : event.deleted ? "deleted" : String(event.value);
      // Print the value first, so that the line is easy to split: a key may contain spaces, but a value cannot.
      terminal.out(key === undefined ? `${value} ${printable(displayKey(terminal, event.key))}` : value);
    }
  }
}

function eventJson(event: WatchEvent): Json {
  if (event.kind !== "open") return { ...event };
  const { counter, ...rest } = event;
  return { ...rest, ...counter };
}
