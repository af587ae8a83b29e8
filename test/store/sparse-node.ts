/** The directory of a stopped node whose counters were mostly deleted, for the tests of `raftally shrink`. */

import { cpSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { crc32c, defined } from "../../src/base/index.ts";
import { chainHash, type Entry, type EntryBody, index, nodeId, term } from "../../src/raft/index.ts";
import { encodePayload, type Operation, type Totals } from "../../src/state-machine/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { loadIdentity, type NodeStore } from "../../src/store/index.ts";
import { form, increments } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";

export const KEYS_PER_ENTRY = 250;
/** The start of a key that {@link makeSparseNode} deletes. */
export const DELETED_KEY = "1:249:kkk";

/** Returns a path that does not exist yet, and is removed after the test. */
export function newDirectory(): string {
  const { path, remove } = temporaryDirectory();
  onTestFinished(remove);
  return join(path, "node");
}

export function copyDirectory(from: string, to: string = newDirectory()): string {
  cpSync(from, to, { recursive: true });
  return to;
}

export async function withStore<T>(directory: string, work: (store: NodeStore) => Promise<T>): Promise<T> {
  const identity = defined(await loadIdentity(directory), "test: the directory holds a node");
  const store = await openStore({ directory, identity, segmentBytes: 131_072 });
  return await work(store).finally(() => store.close());
}

export function nextEntry(previous: { index: number; chain: number }, data: Uint8Array): Entry {
  const body: EntryBody = { kind: "command", data, crc: crc32c(data) };
  const id = { index: index(previous.index + 1), term: term(1) };
  return { ...id, ...body, chain: chainHash(previous.chain, id, body) };
}

/**
 * Creates `batches` × {@link KEYS_PER_ENTRY} counters, takes a snapshot, and deletes all batches but the first. The log ends
 * with two increments of `hits` that are not committed.
 */
export async function makeSparseNode(batches: number): Promise<string> {
  const directory = newDirectory();
  await form(directory, "n1");
  await withStore(directory, async (store) => {
    let last: { index: number; chain: number } = store.recovered.base;
    const commit = async (batch: number, toOperation: (key: string) => Operation): Promise<void> => {
      const items = Array.from({ length: KEYS_PER_ENTRY }, (_, at) => {
        const operation = toOperation(`${batch}:${at}:`.padEnd(200, "k"));
        return { kind: "command", command: { operation } } as const;
      });
      const entry = nextEntry(last, encodePayload({ elapsed: 1, items }));
      const hardState = { term: term(2), vote: nodeId("n2"), commit: entry.index };
      await store.write({ seq: entry.index, hardState, append: [entry] });
      await store.apply([entry], false);
      last = entry;
    };
    for (let batch = 0; batch < batches; batch++)
      await commit(batch, (key) => ({ kind: "add", key, by: 7n }));
    await store.write({ seq: 0, append: [], compact: (await store.takeSnapshot()).meta });
    for (let batch = 1; batch < batches; batch++) await commit(batch, (key) => ({ kind: "delete", key }));
    await store.write({ seq: 0, append: increments(last, 2) });
  });
  return directory;
}

/** Everything that a node has promised to keep. */
export interface Promised {
  readonly term: number;
  readonly vote: string | undefined;
  readonly commit: number;
  readonly last: number;
  /** The totals after the whole log, which include the digest of all rows. */
  readonly totals: Totals;
}

/** Applies the rest of the log, so use it on a copy. */
export async function readPromised(store: NodeStore): Promise<Promised> {
  const { hardState, entries, applied } = store.recovered;
  const rest = entries.filter((entry) => entry.index > applied);
  const last = rest.length === 0 ? applied : (await store.apply(rest, false)).index;
  return { ...hardState, last, totals: await store.totals() };
}

export function promisedBy(directory: string): Promise<Promised> {
  return withStore(copyDirectory(directory), readPromised);
}
