import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { expect, it, onTestFinished, vi } from "vitest";
import { WorkingSet } from "../../src/state-machine/index.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { StoredState } from "../../src/store/state/stored-state.ts";
import { add, item } from "../state-machine/generators/commands.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

it.each(["a new file", "the file of a release"])(
  "the queries for the earliest hold and the earliest counter expiry use an SQLite index if state.db is %s",
  (file) => {
    const directory = makeDirectory();
    onTestFinished(() => removeDirectory(directory));
    const options = {
      path: join(directory, "state.db"),
      clusterId: CLUSTER,
      initial: INITIAL,
      walBytesMax: 1e6,
    };
    const state = new StateDatabase(options);
    const hold = add("seats", 1n, { once: "order", expiry: { afterMs: 2_000, holds: true } });
    const items = [item(add("daily", 1n, { expiry: { afterMs: 1_000 } })), item(hold)];
    const { totals } = state.apply([new LogMaker(1).commands(items)], false);
    state.close();
    if (file !== "a new file") {
      new Sqlite(options.path).exec("DROP INDEX holds_by_time; DROP INDEX ends_by_time_and_key").close();
      new StateDatabase(options).close();
    }

    const database = new Sqlite(options.path);
    onTestFinished(() => void database.close());
    const { expiryRows } = new WorkingSet(new StoredState(database, totals), totals, {
      bytesMax: 1e6,
      seed: 1,
    });
    const prepare = vi.spyOn(database, "prepare");
    expect(expiryRows.firstHold()).toMatchObject({ key: "seats", hold: { id: "order" } });
    const plan = () => database.prepare(`EXPLAIN QUERY PLAN ${prepare.mock.lastCall?.[0]}`).all(0, "", "", 1);
    expect(plan()).toMatchObject([{ detail: expect.stringContaining("holds_by_time ((at,key,member)>") }]);
    expiryRows.sortBy("key");
    expect(expiryRows.first()).toMatchObject({ key: "daily" });
    expect(plan()).toMatchObject([
      { detail: expect.stringContaining("ends_by_time_and_key ((at,key,member)>") },
    ]);
  },
);
