/** Readers of state.db must see the rows that changed while a commit was running, although that commit lacks them. */

import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
let state: StateStore;

beforeEach(async () => {
  directory = makeDirectory();
  state = await StateStore.open({ path: join(directory, "state.db"), clusterId: CLUSTER, initial: INITIAL });
});

afterEach(async () => {
  await state.close();
  removeDirectory(directory);
});

/**
 * Begins a commit of 3,000 counters, and then changes 500 of them and creates 500 more. The calls are not awaited, so
 * the apply thread gets them, and the caller's next call, before the commit thread has even started.
 */
function changeDuringCommit(): Promise<unknown> {
  const log = new LogMaker(1);
  const [first, second] = [log.adds("k", 0, 3_000), log.adds("k", 2_500, 1_000)];
  return Promise.all([state.apply([first], false), state.commit(), state.apply([second], false)]);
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

describe("rows that change while a commit is running", () => {
  it("are included in a sum", async () => {
    const changed = changeDuringCommit();
    const { answers, index } = await state.query([{ kind: "sum", prefix: "", depth: 0, limit: 1 }]);
    expect(answers).toMatchObject([{ total: { counters: ALL.counters, sum: BigInt(ALL.sum) } }]);
    expect(index).toBe(2);
    await changed;
  });

  it("are included in the shared file", async () => {
    const changed = changeDuringCommit();
    expect(await state.shareFile(async (path) => contents(path))).toEqual({ index: 2, rows: ALL });
    await changed;
  });

  it("are included in a snapshot", async () => {
    const snapshots = await SnapshotStore.open({
      directory: join(directory, "snapshots"),
      clusterId: CLUSTER,
    });
    try {
      const changed = changeDuringCommit();
      const { meta } = await snapshots.take(state);
      expect(contents(snapshots.hold(meta) ?? "")).toEqual({ index: 2, rows: ALL });
      snapshots.release(meta);
      await changed;
    } finally {
      await snapshots.close();
    }
  });
});
