import fs, { utimesSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { MessagePort } from "node:worker_threads";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { blameEntry, EntryFailure } from "../../src/store/entry-failure.ts";
import { joinFlush, PIECE_VALUES, splitFlush } from "../../src/store/state/flush-pieces.ts";
import { FlushThread } from "../../src/store/state/flush-thread.ts";
import { openToRead, openToWrite } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

describe("the thread that flushes applied changes to state.db", { timeout: 60_000 }, () => {
  let directory: string;
  let thread: FlushThread;
  let state: StateDatabase;
  const options = () => ({
    path: join(directory, "state.db"),
    clusterId: CLUSTER,
    initial: INITIAL,
    walBytesMax: 1,
  });

  beforeEach(() => {
    directory = makeDirectory();
    thread = new FlushThread({ ...options(), onFailure: (error) => expect.fail(String(error)) });
    state = new StateDatabase({ ...options(), cacheBytes: 100_000 }, thread);
  });

  afterEach(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    state.close();
    thread.stop();
    removeDirectory(directory);
  });

  it("lets an apply that is blocked by a full cache continue once the rows are written, without waiting for the WAL checkpoint", () => {
    const log = new LogMaker(1);
    state.apply([log.adds("k", 0, 1_000), log.adds("k", 0, 1)], false);
    expect([state.flushed, thread.isBusy]).toEqual([1, true]);
  });

  it("reports a row that SQLite rejects as an error of a log entry, and not of the storage", async () => {
    const failure = Promise.withResolvers<unknown>();
    state.close();
    thread.stop();
    const database = openToWrite(options().path, 1);
    database.exec("CREATE TRIGGER rejects BEFORE INSERT ON counters BEGIN SELECT RAISE(ABORT, 'no'); END");
    database.close();
    thread = new FlushThread({ ...options(), onFailure: failure.resolve });
    state = new StateDatabase(options(), thread);
    const entry = new LogMaker(1).adds("k", 0, 1);
    state.apply([entry], false);
    state.beginFlush();
    const error = await failure.promise;
    state.discard();
    expect(error).toMatchObject({ code: "SQLITE_CONSTRAINT_TRIGGER" });
    expect(blameEntry(error, entry)).toBeInstanceOf(EntryFailure);
  });

  it("receives a flush of 9,000 rows in pieces, and stores the state from the flush's start, without changes applied between the pieces", async () => {
    const log = new LogMaker(1);
    state.close();
    state = new StateDatabase(options(), thread);
    state.apply(
      Array.from({ length: 9 }, (_, at) => log.adds("k", 1_000 * at, 1_000)),
      false,
    );
    const totals = state.totals();
    const post = vi.spyOn(MessagePort.prototype, "postMessage");
    state.beginFlush();
    expect(post.mock.calls.flatMap(([{ kind }]) => kind ?? [])).toEqual(["piece"]);
    state.apply([log.adds("k", 8_500, 1_000)], false);
    await thread.idle();
    state.discard();
    // Opening a small file verifies all its rows.
    state = new StateDatabase(options(), thread);
    expect(state.totals()).toEqual(totals);
  });

  it("fsyncs SQLite's WAL after each flush while an open reader blocks checkpoints, and stops once the reader closes", () => {
    state.close();
    state = new StateDatabase(options());
    const [log, reader] = [new LogMaker(1), openToRead(options().path)];
    const sync = vi.spyOn(fs, "fsyncSync");
    syncBuiltinESMExports();
    reader.exec("BEGIN; SELECT * FROM meta");
    for (let flushes = 1; flushes <= 4; flushes++) {
      if (flushes === 4) reader.close();
      state.apply([log.adds("k", 0, 1)], false);
      state.flush();
    }
    expect(sync).toHaveBeenCalledTimes(3);
  });

  it.each(["", "-wal"])(
    "is not timed out during a slow flush as long as the modification time of state.db%s keeps changing",
    (suffix) => {
      state.apply([new LogMaker(1).adds("k", 0, 1)], false);
      const wait = vi.spyOn(Atomics, "wait");
      for (let poll = 0; poll < 500; poll++)
        wait.mockImplementationOnce(() => {
          if (poll % 50 === 0) utimesSync(options().path + suffix, poll, poll);
          return "timed-out";
        });
      state.flush();
      expect(state.flushed).toBe(1);
    },
  );
});

it("changed rows that are split into pieces for the writer thread are rejoined unchanged, and no piece copies a whole shared buffer", () => {
  const shared = Uint8Array.from({ length: 1_000_000 }, (_, at) => at);
  const keys = Array.from({ length: PIECE_VALUES + 9 }, (_, at) => `k${at}`);
  const values = keys.map((_, at) => (at % 8 === 0 ? shared.subarray(at, at + (at % 3)) : at));
  const flush = new Map<string, unknown>([
    ["rows", { keys, values, deleted: ["a"], first: 1 }],
    ["settings", new Map([["a", "b"]])],
  ]);
  const split = splitFlush(flush);
  const [rows, pieces] = [structuredClone(split.rows), split.pieces.map((pack) => structuredClone(pack()))];
  expect(pieces.map((piece) => piece.values.length)).toEqual([PIECE_VALUES, 9, PIECE_VALUES, 9]);
  for (const { bytes } of pieces) expect(bytes.buffer.byteLength).toBeLessThan(shared.length);
  joinFlush(rows, pieces);
  expect(rows).toEqual(flush);
});
