import { join } from "node:path";
import Sqlite from "better-sqlite3";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import type { QueryAnswer } from "../../src/store/types.ts";
import { item, setting } from "../state-machine/generators/commands.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
let path = "";
const opened: StateStore[] = [];

beforeEach(() => {
  directory = makeDirectory();
  path = join(directory, "state.db");
});

afterEach(async () => {
  for (const state of opened.splice(0)) await state.close();
  removeDirectory(directory);
});

async function open(at: string = path): Promise<StateStore> {
  const state = await StateStore.open({ path: at, clusterId: CLUSTER, initial: INITIAL });
  opened.push(state);
  return state;
}

async function settingsOf(state: StateStore): Promise<QueryAnswer | undefined> {
  return (await state.query([{ kind: "settings" }])).answers[0];
}

function formatOfFile(): unknown {
  const database = new Sqlite(path, { readonly: true });
  try {
    return database.pragma("user_version", { simple: true });
  } finally {
    database.close();
  }
}

it("the state store returns the cluster settings sorted by name, even after it is reopened", async () => {
  const log = new LogMaker(1);
  const set = (...settings: readonly (readonly [string, string | undefined])[]): Entry =>
    log.commands(settings.map(([name, value]) => item(setting(name, value))));
  const state = await open();
  expect(await settingsOf(state)).toEqual({ kind: "settings", settings: new Map() });
  await state.apply([set(["é", "1"], ["b", "\0"], ["a", ""]), set(["b", "2"], ["a", undefined])], false);
  const expected = [
    ["b", "2"],
    ["é", "1"],
  ];
  const answer = await settingsOf(state);
  expect(answer?.kind === "settings" && [...answer.settings]).toEqual(expected);
  await state.close();
  const again = await open();
  expect(await settingsOf(again)).toEqual(answer);
  expect(await again.totals()).toMatchObject({ settings: 2, settingsChanged: 5 });
});

it("a snapshot carries the cluster settings to another node", async () => {
  const log = new LogMaker(1);
  const state = await open();
  await state.apply([log.commands([item(setting("a", "1"))])], false);
  const snapshots = await SnapshotStore.open({ directory: join(directory, "taken"), clusterId: CLUSTER });
  const manifest = await snapshots.take(state);
  const other = await open(join(directory, "other.db"));
  await other.restore(snapshots.hold(manifest.meta) ?? "", manifest);
  await snapshots.close();
  const next = log.commands([item(setting("b", "2"))]);
  for (const one of [state, other]) await one.apply([next], false);
  const settings = new Map([
    ["a", "1"],
    ["b", "2"],
  ]);
  expect(await settingsOf(other)).toEqual({ kind: "settings", settings });
  expect(await other.totals()).toEqual(await state.totals());
});

it("state.db stays at file format 1, that of the first release, until storing a cluster setting raises it to format 3", async () => {
  const log = new LogMaker(1);
  const state = await open();
  await state.apply([log.adds("a", 0, 3), log.commands([item(setting("a", undefined))])], false);
  await state.flush();
  expect(formatOfFile()).toBe(1);
  await state.apply([log.commands([item(setting("a", "1"))])], false);
  await state.flush();
  expect(formatOfFile()).toBe(3);
  // With the tables of the formats before.
  const expiry = { afterMs: 1_000 };
  await state.apply([log.commands([item({ kind: "add", key: "b", by: 1n, expiry })])], false);
  await state.close();
  expect(await (await open()).totals()).toMatchObject({ ends: 1, settings: 1 });
});
