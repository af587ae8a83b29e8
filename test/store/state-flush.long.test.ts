import { describe, expect, it } from "vitest";
import { StorageFailure } from "../../src/store/errors.ts";
import { type FlushRequest, FlushThread } from "../../src/store/state/flush-thread.ts";
import { Flusher } from "../../src/store/state/flusher.ts";
import { openToWrite } from "../../src/store/state/sqlite-schema.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { requires } from "../support/capability.ts";
import { flushed, open, openToFail, path, prepareFlushHome, smallDisk } from "./flush-home.ts";
import { CLUSTER, INITIAL, LogMaker, replay } from "./state-log.ts";

prepareFlushHome();

const WAL_BYTES_MAX = 16_777_216;

describe("applied state, which is kept in memory until a flush writes it to state.db", () => {
  it("is flushed even if only the applied index changes, as after a leader change", async () => {
    const state = await open();
    await state.apply([new LogMaker(22).commands([], 0)], false);
    await expect.poll(flushed, { interval: 2, timeout: 10_000 }).toBe(1);
  });

  it("counts a row that changes twice as one dirty row, and has no dirty rows after a flush", () => {
    const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
    const database = new StateDatabase(options);
    const log = new LogMaker(23);
    database.apply([log.adds("k", 0, 1_000), log.adds("k", 0, 1_000)], false);
    database.apply([log.adds("k", 1_000, 47)], false);
    expect(database.dirtyRows).toBe(1_047);
    expect(flushed()).toBe(0);
    database.flush();
    expect(database.dirtyRows).toBe(0);
    expect(flushed()).toBe(3);
    // And the counter of all of them.
    database.apply([log.members("m", 0, 46)], false);
    expect(database.dirtyRows).toBe(47);
    database.flush();
    expect(database.dirtyRows).toBe(0);
    database.close();
  });

  it("is flushed before the next entry is applied when its deduplication IDs exceed the cache size", () => {
    const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
    const database = new StateDatabase({ ...options, cacheBytes: 100_000 });
    const log = new LogMaker(23);
    database.apply([log.members("m", 0, 10), log.members("m", 10, 2_048), log.members("m", 2_058, 1)], false);
    expect(flushed()).toBe(2);
    database.close();
  });

  it("holds no SQLite read lock between two entries of an apply, so that a WAL checkpoint can complete", () => {
    const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
    const log = new LogMaker(23);
    const earlier = new StateDatabase(options);
    earlier.apply([log.adds("k", 0, 30)], false);
    earlier.close();
    // The cache is empty now, so each entry reads from SQLite.
    const database = new StateDatabase(options);
    const other = openToWrite(path);
    const completed: boolean[] = [];
    function* entries() {
      yield log.adds("k", 10, 10);
      other.exec("CREATE TABLE written_meanwhile (x)");
      completed.push(new Flusher(other, WAL_BYTES_MAX).checkpoint("RESTART"));
      yield log.adds("k", 20, 10);
    }
    database.apply(Object.assign([], { [Symbol.iterator]: entries }), false);
    other.close();
    database.close();
    expect(completed).toEqual([true]);
  });

  it("gives exact sums and reopens at the last applied index when flushes of 33,000 rows overlap with applies and sum queries", async () => {
    const state = await open();
    const log = new LogMaker(29);
    for (let round = 0; round < 12; round++) {
      // Full batches; then a few rows and some IDs, while the thread is at work.
      const entries = [
        ...Array.from({ length: 33 }, (_, at) => log.adds("k", 1_000 * at, 1_000)),
        ...log.many(20),
      ];
      await state.apply(entries, round % 2 === 0);
      if (round % 3 === 0) await state.apply([log.members("m", 100 * round, 100)], false);
      if (round % 4 === 0) {
        const { answers } = await state.query([{ kind: "sum", prefix: "k0", depth: 0, limit: 1 }]);
        expect(answers).toMatchObject([{ kind: "sum", total: { sum: BigInt(33_000 * (round + 1)) } }]);
      }
    }
    await expect.poll(flushed, { interval: 2, timeout: 30_000 }).toBe(log.position.index);
    await state.close();
    const again = await open();
    expect(again.opened).toEqual(log.position);
  });

  it("is included in every later sum query, even before the scheduled flush", async () => {
    const state = await open();
    const log = new LogMaker(25);
    for (let round = 1; round <= 20; round++) {
      void state.apply([log.adds("k", 0, 10)], false);
      const { answers, index } = await state.query([{ kind: "sum", prefix: "", depth: 0, limit: 1 }]);
      expect(index).toBe(round);
      expect(answers).toMatchObject([{ kind: "sum", total: { sum: BigInt(10 * round) } }]);
    }
  });
});

/** Flushes what it is given only when somebody waits for it. */
class LateThread extends FlushThread {
  readonly #asked: (() => void)[] = [];

  override get isBusy(): boolean {
    return this.#asked.length > 0;
  }

  override send(request: FlushRequest, done: () => void = () => undefined): void {
    this.#asked.push(() => {
      const database = openToWrite(path);
      if (request.kind === "flush") new Flusher(database, WAL_BYTES_MAX).flush(request.flush);
      database.close();
      done();
    });
  }

  override waitForFlush(): void {
    this.waitUntilIdle();
  }

  override waitUntilIdle(): void {
    for (const act of this.#asked.splice(0)) act();
  }
}

describe("a flush to state.db that is still running", () => {
  it("blocks neither applying entries nor listing counters, and a second flush waits for it to end", () => {
    const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
    const thread = new LateThread({ ...options, onFailure: () => undefined });
    const state = new StateDatabase(options, thread);
    const log = new LogMaker(30);
    state.apply([log.adds("k", 0, 10)], false);
    state.beginFlush();
    state.apply([log.adds("k", 5, 10)], false);
    const { answers } = state.query([{ kind: "list", prefix: "k", after: undefined, limit: 20 }]);
    const values = [1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 1, 1, 1, 1, 1].map(BigInt);
    expect(answers[0]).toMatchObject({ rows: values.map((value) => ({ value })), more: false });
    expect([flushed(), thread.isBusy]).toEqual([0, true]);
    state.apply([log.members("m", 0, 1)], false);
    expect([flushed(), thread.isBusy]).toEqual([0, true]);
    state.flush();
    expect([flushed(), thread.isBusy]).toEqual([3, false]);
    state.close();
  });
});

describe("a list of counters", () => {
  it("shows both the changes that are only in memory and the counters in state.db, with their expiry times", () => {
    const options = { path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: WAL_BYTES_MAX };
    const state = new StateDatabase(options);
    const log = new LogMaker(32);
    const expiring = { kind: "add", key: "k0000009", by: 1n, expiry: { afterMs: 1_000_000 } } as const;
    state.apply(
      [log.adds("k", 0, 5), log.commands([{ kind: "command", command: { operation: expiring } }])],
      false,
    );
    state.flush();
    state.apply([log.adds("k", 2, 1)], false);
    const { answers } = state.query([{ kind: "list", prefix: "k", after: undefined, limit: 9 }]);
    const rows = [1n, 1n, 2n, 1n, 1n].map((value) => ({ value }));
    const last = { value: 1n, expiresAt: expect.any(Number) };
    expect(answers[0]).toMatchObject({ rows: [...rows, last], more: false });
    state.close();
  });
});

describe("a full disk during a flush of applied entries to state.db", () => {
  it("fails the state store and loses the unflushed applies atomically, and replaying the log restores them", async (context) => {
    requires(context, "tmpfs");
    const disk = smallDisk();
    const { state, failed } = await openToFail();
    const log = new LogMaker(27);
    await state.apply([log.adds("a", 0, 300)], false);
    await state.flush();
    disk.fill();
    const lost = [log.adds("b", 0, 900), log.adds("b", 0, 900)];
    await expect(state.apply(lost, false)).resolves.toMatchObject({ index: 3 });
    const failure = await failed;
    expect(failure).toBeInstanceOf(StorageFailure);
    expect(failure.message).toMatch(/flush in .*full/);
    await expect(state.totals()).rejects.toBe(failure);
    await state.close();

    disk.empty();
    expect(flushed()).toBe(1);
    const again = await open();
    expect(again.opened.index).toBe(1);
    await again.apply(lost, false);
    const whole = new LogMaker(27);
    const entries = [whole.adds("a", 0, 300), whole.adds("b", 0, 900), whole.adds("b", 0, 900)];
    expect(await again.totals()).toEqual(replay(entries).table.totals());
    await again.close();
    expect(flushed()).toBe(3);
  });

  it("fails the state store if a large flush is in progress, and leaves state.db at the previous flush", async (context) => {
    requires(context, "tmpfs");
    const disk = smallDisk();
    const { state, failed } = await openToFail();
    const log = new LogMaker(31);
    await state.apply([log.adds("a", 0, 300)], false);
    await state.flush();
    disk.fill();
    const lost = Array.from({ length: 33 }, (_, at) => log.adds("b", 1_000 * at, 1_000));
    await expect(state.apply(lost, false)).resolves.toMatchObject({ index: 34 });
    const failure = await failed;
    expect(failure.message).toMatch(/flush in .*full/);
    await expect(state.apply([log.next()], false)).rejects.toBe(failure);
    await state.close();
    disk.empty();
    expect(flushed()).toBe(1);
  }, 30_000);

  it("makes close() reject, and leaves state.db at the previous flush", async (context) => {
    requires(context, "tmpfs");
    const disk = smallDisk();
    const state = await open();
    const log = new LogMaker(28);
    await state.apply([log.adds("a", 0, 300)], false);
    await state.flush();
    disk.fill();
    const applied = state.apply([log.adds("b", 0, 2_000)], false);
    const closed = state.close();
    await expect(applied).resolves.toMatchObject({ index: 2 });
    await expect(closed).rejects.toThrow(/(?:close|flush) in .*full/);
    await expect(state.close()).rejects.toBeInstanceOf(StorageFailure);
    disk.empty();
    expect(flushed()).toBe(1);
  });
});
