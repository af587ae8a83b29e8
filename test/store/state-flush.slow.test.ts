import { rmSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { StorageFailure } from "../../src/store/errors.ts";
import { flushed, open, openToFail, path, prepareFlushHome } from "./flush-home.ts";
import { LogMaker, replay } from "./state-log.ts";

prepareFlushHome();

describe("applied state, which is kept in memory until a flush writes it to state.db", () => {
  it("is flushed to state.db in the background, without a further request", async () => {
    const state = await open();
    const log = new LogMaker(21);
    for (const count of [1, 30]) {
      const { index } = await state.apply(log.many(count), false);
      await expect.poll(flushed, { interval: 2, timeout: 10_000 }).toBe(index);
    }
  });

  it("is in state.db when the file is handed out for a snapshot, and when flush() or close() completes", async () => {
    const state = await open();
    const log = new LogMaker(24);
    for (let round = 0; round < 5; round++) {
      void state.apply(log.many(2), false);
      expect(await state.shareFile(async () => flushed())).toBe(log.position.index);
      void state.apply(log.many(2), false);
      await state.flush();
      expect(flushed()).toBe(log.position.index);
    }
    const last = state.apply(log.many(3), false);
    await state.close();
    await expect(last).resolves.toMatchObject({ index: log.position.index });
    const again = await open();
    expect(again.opened).toEqual(log.position);
    expect(await again.totals()).toEqual(replay(new LogMaker(24).many(log.position.index)).table.totals());
  });
});

describe("a background flush to state.db that fails because the WAL file was deleted", () => {
  it("is reported to the failure callback, and every later apply, flush or snapshot is rejected with the same error", {
    timeout: 20_000,
  }, async () => {
    const { state, failed } = await openToFail();
    const log = new LogMaker(26);
    await state.apply(log.many(3), false);
    await state.flush();
    // A file that the state needs is taken away from under it.
    rmSync(`${path}-wal`);
    await expect(state.apply(log.many(1), false)).resolves.toMatchObject({ index: 4 });
    const failure = await failed;
    expect(failure).toBeInstanceOf(StorageFailure);
    expect(failure.message).toMatch(/flush in .*state\.db.*ENOENT/);
    expect(state.failure).toBe(failure);
    await expect(state.apply(log.many(1), false)).rejects.toBe(failure);
    await expect(state.flush()).rejects.toBe(failure);
    await expect(state.shareFile(() => Promise.resolve())).rejects.toBe(failure);
  });
});
