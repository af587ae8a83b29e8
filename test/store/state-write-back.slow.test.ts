/** The apply thread keeps changes in bounded memory, and only the flush thread writes them to state.db. */

import { join } from "node:path";
import Sqlite, { type Database } from "better-sqlite3";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import type { Command } from "../../src/state-machine/index.ts";
import { FlushThread } from "../../src/store/state/flush-thread.ts";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import type { StateWorkerOptions } from "../../src/store/state/state-protocol.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory, replay } from "./state-log.ts";

const CACHE_BYTES = 20_000;

let directory = "";
let options: StateWorkerOptions;

beforeEach(() => {
  directory = makeDirectory();
  const path = join(directory, "state.db");
  options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 16_777_216, cacheBytes: CACHE_BYTES };
});

afterEach(() => {
  vi.restoreAllMocks();
  removeDirectory(directory);
});

function entryOf(log: LogMaker, ...commands: readonly Command[]): Entry {
  return log.commands(commands.map((command) => ({ kind: "command", command })));
}

/** Reads state.db through another connection, and verifies its rows. */
function readFile(): { readonly index: number; readonly optionalTables: readonly unknown[] } {
  const reader = openToRead(options.path);
  try {
    reader.exec("BEGIN");
    const { position, totals } = readMeta(reader, CLUSTER);
    verifyRows(reader, totals);
    const names = "SELECT name FROM sqlite_schema WHERE name IN ('ends', 'settings') ORDER BY name";
    return { index: position.index, optionalTables: reader.prepare(names).pluck().all() };
  } finally {
    reader.close();
  }
}

const ADD = { kind: "add", key: "k", by: 1n } as const;
const EXPIRY = { afterMs: 1_000_000 };

describe("applying more changes than the cache holds", () => {
  /** Each command adds one row. An entry has 50 commands, so that the memory holds at most 4 entries of any kind. */
  const kinds: Record<string, (at: number) => Command> = {
    counters: (at) => ({ operation: { ...ADD, key: `k${at}` } }),
    "deduplication IDs": (at) => ({ operation: { ...ADD, once: `id${at}` } }),
    "idempotency records": (at) => ({ operation: ADD, idempotency: { kind: "key", key: `key${at}` } }),
    "client sessions": () => ({ operation: { kind: "openSession" } }),
    // The 50 counters alone would fit.
    "expiry times": (at) => ({ operation: { kind: "set", key: `k${at % 50}`, value: 1n, expiry: EXPIRY } }),
  };

  it.each(Object.entries(kinds))(
    "waits for flushes to state.db when %s fill the cache, so that the file lags by under four entries, which a replay restores",
    async (_name, command) => {
      const log = new LogMaker(1);
      const entries = Array.from({ length: 20 }, (_, entry) =>
        entryOf(log, ...Array.from({ length: 50 }, (__, at) => command(50 * entry + at))),
      );
      const state = await StateStore.open(options);
      // The last entry fails, so that state.db has only the flushes that the apply itself has waited for.
      await expect(state.apply([...entries, { ...log.next(), chain: 7 }], false)).rejects.toThrow(
        expect.toBeMessage("entry breaks chain"),
      );
      await state.close();
      const { index } = readFile();
      expect(index).toBeGreaterThan(16);

      const again = await StateStore.open(options);
      await again.apply(entries.slice(index), false);
      expect(await again.totals()).toEqual(replay(entries).table.totals());
      await again.close();
    },
  );
});

describe("the thread that applies log entries", () => {
  let thread: FlushThread;
  let state: StateDatabase;

  beforeEach(() => {
    thread = new FlushThread({ ...options, onFailure: (error) => expect.unreachable(String(error)) });
    const pragma = vi.spyOn(Sqlite.prototype, "pragma");
    state = new StateDatabase(options, thread);
    // From here on, any write through the apply thread's connection throws.
    const [connection, ...others] = new Set(pragma.mock.contexts as Database[]);
    expect(others).toEqual([]);
    connection?.pragma("query_only = ON");
    expect(() => connection?.exec("DELETE FROM counters")).toThrow(/readonly/);
  });

  afterEach(() => {
    state.close();
    thread.stop();
  });

  it("applies 1,100 random entries over a read-only SQLite connection, because another thread does all the writing", () => {
    const entries = new LogMaker(2).many(1_100);
    for (let at = 0; at < entries.length; at += 100) {
      state.apply(entries.slice(at, at + 100), false);
      state.query([{ kind: "list", prefix: "", after: undefined, limit: 5 }, { kind: "settings" }]);
      if (!thread.isBusy) state.beginFlush();
    }
    expect(state.digests()).toHaveLength(1);
    expect(readFile()).toEqual({ index: 1_100, optionalTables: ["ends", "settings"] });
    expect(state.totals()).toEqual(replay(entries).table.totals());
  });

  it("reads expiry times and settings from SQLite tables that the writer thread created only after startup", () => {
    const log = new LogMaker(3);
    const flush = (entry: Entry): readonly unknown[] => {
      state.apply([entry], false);
      state.flush();
      return readFile().optionalTables;
    };
    expect(flush(entryOf(log, { operation: { ...ADD, once: "id" } }))).toEqual([]);
    const list = { kind: "list", prefix: "k", after: undefined, limit: 1 } as const;
    state.query([list]);
    expect(flush(entryOf(log, { operation: { ...ADD, expiry: EXPIRY } }))).toEqual(["ends"]);
    // These counters evict the first one.
    expect(flush(log.adds("other", 0, 1_000))).toEqual(["ends"]);
    const row = { key: "k", value: 2n, expiresAt: expect.any(Number) };
    expect(state.query([list, { kind: "get", key: "k" }]).answers).toMatchObject([{ rows: [row] }, { row }]);
    const setting = { kind: "setting", name: "a", value: "b" } as const;
    expect(flush(entryOf(log, { operation: setting }))).toEqual(["ends", "settings"]);
    expect(state.query([{ kind: "settings" }]).answers).toMatchObject([{ settings: new Map([["a", "b"]]) }]);
    flush(log.commands([], 2 * EXPIRY.afterMs));
    expect(state.totals()).toMatchObject({ counters: 1_000, ends: 0 });
  });
});

describe("a store", () => {
  it("returns a counter's expiry time from a scan even if the scan thread started before the table of expiry times existed", async () => {
    const state = await StateStore.open(options);
    const log = new LogMaker(4);
    const scan = {
      kind: "scan",
      prefix: "",
      match: undefined,
      order: "key",
      after: undefined,
      limit: 5,
    } as const;
    await state.apply([entryOf(log, { operation: ADD })], false);
    expect((await state.query([scan])).answers).toMatchObject([{ rows: [{ value: 1n }] }]);
    await state.apply([entryOf(log, { operation: { ...ADD, expiry: EXPIRY } })], false);
    const rows = [{ value: 2n, expiresAt: expect.any(Number) }];
    expect((await state.query([scan])).answers).toMatchObject([{ rows }]);
    await state.close();
  });

  it("that is closed while two flush() calls are pending resolves both, and writes their entries to state.db", async () => {
    const state = await StateStore.open(options);
    const log = new LogMaker(5);
    const calls = [1, 2].flatMap(() => [state.apply([log.adds("k", 0, 1)], false), state.flush()]);
    await Promise.all([...calls, state.close()]);
    expect(readFile().index).toBe(2);
  });
});
