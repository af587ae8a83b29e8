/** Shared by the tests of opening a store: a node's directory for each test, and ways to fill it. */

import { copyFileSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { afterEach, beforeEach } from "vitest";
import { type Entry, index, nodeId, term } from "../../src/raft/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { realDisk } from "../../src/store/disk.ts";
import type { NodeStore } from "../../src/store/index.ts";
import type { Identity } from "../../src/store/types.ts";
import { form, increments } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";

export const SEGMENT_BYTES = 2_000;

export let directory: ReturnType<typeof temporaryDirectory>;
export let data: string;
export let identity: Identity;
export const opened: NodeStore[] = [];

/** Every test file that uses this module must call this function, because hooks belong to a file. */
export function prepareStoreHome(): void {
  beforeEach(async () => {
    directory = temporaryDirectory();
    data = join(directory.path, "n1");
    identity = await form(data, "n1");
  });
  afterEach(async () => {
    for (const store of opened.splice(0)) await store.close().catch(() => undefined);
    directory.remove();
  });
}

export async function open(
  path: string = data,
  of: Identity = identity,
  logBytesMax: number = Number.POSITIVE_INFINITY,
): Promise<NodeStore> {
  const store = await openStore({ directory: path, identity: of, segmentBytes: SEGMENT_BYTES, logBytesMax });
  opened.push(store);
  return store;
}

/** Appends and applies `count` increments; returns the position of the last. */
export async function grow(
  store: NodeStore,
  from: { index: number; chain: number },
  count: number,
): Promise<Entry> {
  const entries = increments(from, count);
  const last = entries.at(-1) as Entry;
  const hardState = { term: term(1), vote: nodeId("n1"), commit: last.index };
  await store.write({ seq: 0, hardState: { ...hardState, commit: index(from.index) }, append: [] });
  for (let at = 0; at < count; at += 10) await store.write({ seq: at, append: entries.slice(at, at + 10) });
  await store.write({ seq: count, hardState, append: [] });
  await store.apply(entries, false);
  return last;
}

export async function refusal(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => undefined,
    (error: unknown) => error,
  );
}

export const segments = (): string[] => readdirSync(join(data, "log")).sort();

/** Leaves a snapshot at 20, state.db at 400, and a copy of state.db at 300. */
export async function fill(): Promise<Entry[]> {
  let store = await open();
  const { base } = store.recovered;
  const first = await grow(store, base, 20);
  await store.write({ seq: 1, append: [], compact: (await store.takeSnapshot()).meta });
  const second = await grow(store, first, 280);
  await store.close();
  copyFileSync(join(data, "state.db"), join(directory.path, "older.db"));
  store = await open();
  await grow(store, second, 100);
  await store.close();
  return increments(base, 400);
}

export async function openCounting(): Promise<{ store: NodeStore; read: Set<string> }> {
  const read = new Set<string>();
  const disk = {
    ...realDisk,
    read: (path: string) => {
      if (path.endsWith(".wal")) read.add(basename(path));
      return realDisk.read(path);
    },
  };
  const store = await openStore({
    directory: data,
    identity,
    disk,
    segmentBytes: SEGMENT_BYTES,
    logBytesMax: 500,
  });
  opened.push(store);
  return { store, read };
}
