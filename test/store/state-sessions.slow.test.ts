/** Client sessions give the same outcomes whether they are cached or read from state.db. */

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import type { Item } from "../../src/state-machine/index.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory, replay } from "./state-log.ts";

const SESSIONS = 5_000;

let directory = "";
let state: StateDatabase;

function openState(): StateDatabase {
  return new StateDatabase({
    path: `${directory}/state.db`,
    clusterId: CLUSTER,
    initial: INITIAL,
    walBytesMax: 16_777_216,
    // A quarter of this caches about 3,000 sessions.
    cacheBytes: 8_000_000,
  });
}

beforeEach(() => {
  directory = makeDirectory();
  state = openState();
});

afterEach(() => {
  state.close();
  removeDirectory(directory);
});

const OPEN: Item = { kind: "command", command: { operation: { kind: "openSession" } } };

/** An add in a session; of so many changes, whose outcome is as large. */
function add(session: number, seq: number, changes: number = 1): Item {
  const one = { kind: "add", key: "hits", by: 1n } as const;
  const operation = { kind: "batch", changes: Array.from({ length: changes }, () => one) } as const;
  return {
    kind: "command",
    command: { operation, idempotency: { kind: "session", session, seq, firstUnanswered: seq } },
  };
}

/** Applies the entries one by one, and expects the same results as from a table in memory. */
function expectAsInMemory(entries: readonly Entry[], flushEvery: number): void {
  const { table, outcomes } = replay(entries);
  const own = entries.flatMap((entry) => {
    const applied = state.apply([entry], true);
    if (entry.index % flushEvery === 0) state.flush();
    return applied.outcomes;
  });
  expect(own).toStrictEqual(outcomes);
  expect(state.totals()).toEqual(table.totals());
}

describe.each([1, 2, 100])(
  "client sessions (which deduplicate retries), with a flush to state.db every %i entries,",
  (flushEvery) => {
    it("give the same outcomes as the in-memory model for requests and retries when 5,000 sessions do not fit in the cache", () => {
      const log = new LogMaker(1);
      const ids = Array.from({ length: SESSIONS }, (_, at) => at + 1);
      const first = ids.map((id) => add(id, 1));
      expectAsInMemory(
        [
          log.commands(ids.map(() => OPEN)),
          log.commands(first),
          // Those that were used first are not in memory any more, and those that were used last are.
          log.commands(first),
          log.commands(ids.map((id) => add(id, id % 3 === 0 ? 1 : 2))),
          log.commands([...ids].reverse().map((id) => add(id, 2))),
        ],
        flushEvery,
      );
    });

    it("give the same outcomes as the in-memory model when their stored outcomes grow large and shrink again", () => {
      const log = new LogMaker(1);
      expectAsInMemory(
        [
          log.commands([OPEN, OPEN]),
          log.commands([add(1, 1), add(2, 1, 900)]),
          log.commands([add(1, 1), add(2, 1, 900)]),
          log.commands([add(1, 2, 900), add(2, 2)]),
          log.commands([add(1, 2, 900), add(2, 2)]),
          log.commands([add(1, 1), add(2, 1, 900)]),
          log.commands([add(1, 3), add(2, 3)]),
          log.commands([add(1, 3), add(2, 3)]),
        ],
        flushEvery,
      );
    });

    it("expire after their idle window, whether or not they are cached", () => {
      const log = new LogMaker(1);
      expectAsInMemory(
        [
          log.commands([OPEN, OPEN]),
          log.commands([add(1, 1), add(2, 1, 900)]),
          log.commands([add(1, 2)], 86_400_000),
          log.commands([add(1, 2), add(2, 1, 900), OPEN]),
          log.commands([add(3, 1)]),
        ],
        flushEvery,
      );
      expect(state.totals().sessions).toBe(1);
    });
  },
);

it("after a restart, a client session and an idempotency key still replay outcomes only for the tenant that created them", () => {
  const of = (tenant: string, item: Item): Item =>
    item.kind === "command" ? { kind: "command", command: { ...item.command, tenant } } : item;
  const keyed: Item = {
    kind: "command",
    command: { operation: { kind: "add", key: "a", by: 1n }, idempotency: { kind: "key", key: "k" } },
  };
  const log = new LogMaker(1);
  const first = log.commands([
    of("acme", OPEN),
    OPEN,
    of("globex", OPEN),
    of("acme", add(1, 1)),
    of("acme", keyed),
  ]);
  state.apply([first], true);
  state.flush();
  state.close();
  state = openState();
  const retries = [
    add(1, 1),
    of("acme", add(1, 1)),
    add(2, 1),
    of("globex", add(3, 1)),
    of("acme", keyed),
    keyed,
  ];
  expect(state.apply([log.commands(retries)], true).outcomes[0]).toMatchObject([
    { outcome: { code: "SESSION_EXPIRED" } },
    ...[true, false, false, true, false].map((replayed) => ({ outcome: { kind: "done", replayed } })),
  ]);
});
