/** Outcomes of idempotency keys in state.db: found in memory, in the file and after a restart alike. */

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import type { Item, ItemOutcome } from "../../src/state-machine/index.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory, replay } from "./state-log.ts";

/** Longer than an outcome is remembered, ms of log time. */
const WINDOW_MS = 600_001;

let directory = "";
let state: StateDatabase;

function open(): StateDatabase {
  const path = `${directory}/state.db`;
  return new StateDatabase({ path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 16_777_216 });
}

beforeEach(() => {
  directory = makeDirectory();
  state = open();
});

afterEach(() => {
  state.close();
  removeDirectory(directory);
});

function add(key: string): Item {
  const operation = { kind: "add", key: "hits", by: 1n } as const;
  return { kind: "command", command: { operation, idempotency: { kind: "key", key } } };
}

/** Applies each entry by itself, with `between` after each. */
function applied(entries: readonly Entry[], between: () => void): readonly (readonly ItemOutcome[])[] {
  return entries.flatMap((entry) => {
    const { outcomes } = state.apply([entry], true);
    between();
    return outcomes;
  });
}

const nothing = (): void => undefined;
const flush = (): void => state.flush();
const restart = (): void => {
  state.close();
  state = open();
};

describe("outcomes of idempotency keys", () => {
  it.each([
    ["while they are only in memory", nothing],
    ["once they are on disk", flush],
    ["after a restart", restart],
  ])("are replayed for retries, and expire at the end of their window, %s", (_name, between) => {
    const log = new LogMaker(1);
    const entries = [
      log.commands([add("a"), add("b"), add("a")]),
      log.commands([add("b"), add("c")]),
      log.commands([add("c"), add("a")]),
      log.commands([add("d")], WINDOW_MS),
      log.commands([add("a"), add("d"), add("b")]),
      log.commands([add("b"), add("a")]),
    ];
    const { table, outcomes } = replay(entries);
    expect(applied(entries, between)).toStrictEqual(outcomes);
    expect(state.totals()).toEqual(table.totals());
    // a, b, c once; d, and a and b once more.
    expect(table.counter("hits")?.value).toBe(6n);
  });

  it("expire oldest first as in the in-memory model, across many flushes and a restart", () => {
    const log = new LogMaker(1);
    const entries = Array.from({ length: 60 }, (_, at) =>
      log.commands(
        Array.from({ length: 40 }, (__, place) => add(`k${(at * 40 + place * 7) % 1_000}`)),
        20_000,
      ),
    );
    const { table, outcomes } = replay(entries);
    let count = 0;
    const sometimes = (): void => {
      count += 1;
      if (count % 4 === 0) state.flush();
      if (count === 31) restart();
    };
    expect(applied(entries, sometimes)).toStrictEqual(outcomes);
    expect(state.totals()).toEqual(table.totals());
  });
});
