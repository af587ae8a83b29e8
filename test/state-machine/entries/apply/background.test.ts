import { describe, expect, it } from "vitest";
import {
  applyPayload,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  findBackground,
  type Item,
  LIMITS,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { add, item, keyed, OPEN, remove } from "../../generators/commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

const MIDNIGHT = 1_000_000;

class State {
  readonly table = new MemoryTable();
  #time = 1;

  apply(time: number, workLimit: number, items: Item[] = []) {
    const entry = encodePayload({ format: 7, elapsed: time - this.#time, time, workLimit, items });
    this.#time = time;
    const outcomes = applyPayload(this.table, decodePayload(entry), LIMITS);
    expect(this.table.digestOfRows()).toBe(this.table.totals().digest);
    return outcomes;
  }

  get backlog() {
    return Object.keys(findBackground(this.table, LIMITS).backlog ?? {});
  }

  /** Returns the number of entries that the backlog takes. */
  drain(workLimit: number, items: (entry: number) => Item[] = () => []) {
    let entries = 0;
    while (this.backlog.length > 0 && entries < 100) this.apply(this.#time, workLimit, items(entries++));
    return entries;
  }
}

function times(count: number, make: (at: number) => Item) {
  return Array.from({ length: count }, (_, at) => make(at));
}

const KINDS = {
  holds: (name: string, at: number) => item(add("seats", 1n, { once: name, expiry: { at, holds: true } })),
  counters: (name: string, at: number) => item(add(name, 1n, { expiry: { at } })),
  IDs: (name: string, at: number) => item(add(`ids:${at}`, 1n, { once: name, expiry: { at } })),
  events: (name: string, at: number) =>
    item(add(`events:${at}`, 1n, { once: name, event: {}, expiry: { at } })),
  outcomes: (name: string) => item(add("plain"), keyed(name)),
  sessions: () => item(OPEN),
};

function withBacklog(...kinds: (keyof typeof KINDS)[]) {
  const state = new State();
  for (const kind of kinds)
    state.apply(
      1,
      0,
      times(100, (at) => KINDS[kind](`old${at}`, MIDNIGHT)),
    );
  expect(state.backlog).toEqual([]);
  state.apply(MIDNIGHT, 0);
  return state;
}

describe.each([
  ["holds", "holds", 50],
  ["counters", "counters", 20],
  ["deduplication IDs", "IDs", 11],
  ["usage events", "events", 11],
  ["idempotency keys", "outcomes", 5],
  ["client sessions", "sessions", 20],
] as const)("100 stored %s that expire at the same time", (_, kind, entries) => {
  it(`take ${entries} log entries to remove if each entry may spend about 100 µs on cleanup`, () => {
    expect(withBacklog(kind).drain(100)).toBe(entries);
  });

  it("are removed at two rows for each new row that commands add, even if entries have no work limit for cleanup", () => {
    const more = (entry: number) => times(10, (at) => KINDS[kind](`new${entry}:${at}`, 2 * MIDNIGHT));
    expect(withBacklog(kind).drain(0, more)).toBeOneOf([5, 6]);
  });
});

it("removing 100 expired holds, counters, idempotency keys and sessions each takes 95 log entries, because they share one work limit", () => {
  expect(withBacklog("holds", "counters", "outcomes", "sessions").drain(100)).toBe(95);
});

it("releases expired holds before it runs an entry's commands, and before it removes expired counters", () => {
  const state = withBacklog("counters");
  state.apply(
    MIDNIGHT,
    0,
    times(2, (at) => KINDS.holds(`order${at}`, MIDNIGHT + 1)),
  );
  const { counters } = state.table.totals();
  const [outcome] = state.apply(MIDNIGHT + 1, 100, [item(add("seats", 1n, { max: 1n }))]);
  expect(outcome).toMatchObject({ outcome: { results: [{ value: 1n }] } });
  expect(state.table.totals().counters).toBe(counters);
  expect(state.backlog).toEqual(["counters"]);
});

it.each([
  ["needs more than one log entry if an entry may spend about 900 µs on it", 900, ["counters"]],
  ["finishes in one log entry if an entry may spend about 1,010 µs on it", 1_010, []],
])("the cleanup of a deleted counter's 100 deduplication IDs %s", (_, workLimit, backlog) => {
  const state = new State();
  state.apply(
    1,
    0,
    times(100, (at) => item(add("a", 1n, { once: `${at}` }))),
  );
  state.apply(1, workLimit, [item(remove("a"))]);
  expect(state.backlog).toEqual(backlog);
});

it("the state machine reports the next expiry time, and no pending cleanup, while its only hold has not expired yet", () => {
  const state = new State();
  state.apply(1, 0, [KINDS.holds("order", MIDNIGHT)]);
  expect(findBackground(state.table, LIMITS)).toEqual({ nextDue: MIDNIGHT, backlog: undefined });
});

it.each([
  ["has not begun", 0],
  ["has begun", 1],
  ["is written but has not ended", 2],
  ["has ended", 3],
])(
  "after an upgrade, counters that expire together are removed in key order, if the write of their rows to disk %s",
  (_, steps) => {
    const disk = new MemoryDisk();
    const table = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });
    const items = times(50, (at) => KINDS.counters(`k${99 - at}`, MIDNIGHT));
    applyPayload(table, { format: 6, elapsed: 0, time: 1, items }, LIMITS);
    const flush = steps > 0 ? table.beginFlush() : undefined;
    if (flush && steps > 1) disk.write(flush);
    if (steps > 2) table.endFlush();
    applyPayload(table, { format: 7, elapsed: 0, time: MIDNIGHT, workLimit: 100, items: [] }, LIMITS);
    expect(table.changes(50, 100).changes.map(({ key }) => key)).toEqual(["k50", "k51", "k52", "k53", "k54"]);
  },
);
