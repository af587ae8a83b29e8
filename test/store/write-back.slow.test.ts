/** Readers of state.db must see the rows that changed while a flush was running, although that flush lacks them. */

import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

const SUM = { kind: "sum", prefix: "", depth: 0, limit: 1 } as const;

let directory = "";
let state: StateStore;
let log: LogMaker;

beforeEach(async () => {
  directory = makeDirectory();
  state = await StateStore.open({ path: join(directory, "state.db"), clusterId: CLUSTER, initial: INITIAL });
  log = new LogMaker(1);
  // Start the flush and scan threads. While they start, a scheduled flush could hide that a reader did not wait.
  await state.apply([log.commands([])], false);
  await state.flush();
  await state.query([SUM]);
});

afterEach(async () => {
  await state.close();
  removeDirectory(directory);
});

/**
 * Begins a flush of 3,000 counters, and then changes 500 of them and creates 500 more. The calls are not awaited, so
 * the apply thread gets them, and the caller's next call, while the flush is running.
 */
function changeDuringFlush(): Promise<unknown> {
  const [first, second] = [log.adds("k", 0, 3_000), log.adds("k", 2_500, 1_000)];
  return Promise.all([state.apply([first], false), state.flush(), state.apply([second], false)]);
}

function contents(file: string): unknown {
  const database = openToRead(file);
  try {
    const { position, totals } = readMeta(database, CLUSTER);
    verifyRows(database, totals);
    const rows = database.prepare("SELECT count(*) AS counters, sum(value) AS sum FROM counters").get();
    return { index: position.index, rows };
  } finally {
    database.close();
  }
}

const ALL = { counters: 3_500, sum: 4_000 };

describe("counters that change while an earlier flush to state.db is still running", () => {
  it("are included with their new values in a sum that is requested right afterwards", async () => {
    const changed = changeDuringFlush();
    const { answers, index } = await state.query([SUM]);
    expect(answers).toMatchObject([{ total: { counters: ALL.counters, sum: BigInt(ALL.sum) } }]);
    expect(index).toBe(3);
    await changed;
  });

  it("are in state.db when the file is handed out for a snapshot", async () => {
    const changed = changeDuringFlush();
    expect(await state.shareFile(async (path) => contents(path))).toEqual({ index: 3, rows: ALL });
    await changed;
  });

  it("are included with their new values in a snapshot that is taken right afterwards", async () => {
    const snapshots = await SnapshotStore.open({
      directory: join(directory, "snapshots"),
      clusterId: CLUSTER,
    });
    try {
      const changed = changeDuringFlush();
      const { meta } = await snapshots.take(state);
      expect(contents(snapshots.hold(meta) ?? "")).toEqual({ index: 3, rows: ALL });
      snapshots.release(meta);
      await changed;
    } finally {
      await snapshots.close();
    }
  });
});
