/** Closing a store that may abandon its snapshot. */

import { cpSync, readdirSync, readFileSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, it, vi } from "vitest";
import { nodeId, term } from "../../src/raft/index.ts";
import { isInUse } from "../../src/store/directory/lock.ts";
import type { IncomingSnapshot, NodeStore, SnapshotManifest } from "../../src/store/index.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { form } from "./formed-directory.ts";
import { data, directory, grow, open, prepareStoreHome, refusal } from "./store-home.ts";

prepareStoreHome();

let resume = (): void => undefined;
// After a failed test, closing the store would wait for the paused copy.
afterEach(() => resume());

const CLOSED = { name: "StorageFailure" };
const snapshotFiles = (path = data): string[] => readdirSync(join(path, "snapshots")).sort();

/** Starts a snapshot, and returns when its copy is written. The copy counts as running until `end` is called. */
async function pausedSnapshot(store: NodeStore): Promise<{ end: () => Promise<unknown> }> {
  const { shareFile } = StateStore.prototype;
  const spy = vi.spyOn(StateStore.prototype, "shareFile");
  const copied = new Promise<void>((onCopied) => {
    spy.mockImplementation(function (this: StateStore, work) {
      return shareFile.call(this, async (path) => {
        const result = await work(path);
        await new Promise<void>((resolve) => {
          resume = resolve;
          onCopied();
        });
        return result;
      });
    });
  });
  const failure = refusal(store.takeSnapshot());
  spy.mockRestore();
  await copied;
  return {
    end: () => {
      resume();
      return failure;
    },
  };
}

/** Opens a copy of the directory, because an abandoned snapshot keeps the original locked. */
async function restart(): Promise<{ store: NodeStore; path: string }> {
  const path = join(directory.path, "copy");
  cpSync(data, path, { recursive: true });
  return { store: await open(path), path };
}

/** Sends `store` all bytes of another node's snapshot at index 50. */
async function receive(
  store: NodeStore,
): Promise<{ incoming: IncomingSnapshot; manifest: SnapshotManifest }> {
  const path = join(directory.path, "n2");
  const leader = await open(path, await form(path, "n2"));
  await grow(leader, leader.recovered.base, 50);
  const manifest = await leader.takeSnapshot();
  const incoming = await store.receiveSnapshot(manifest);
  await incoming.write(readFileSync(leader.holdSnapshot(manifest.meta) ?? ""));
  return { incoming, manifest };
}

it("releases the lock if no snapshot is running, even after the deadline", async () => {
  const store = await open();
  await grow(store, store.recovered.base, 20);
  await store.takeSnapshot();
  expect(await store.close(AbortSignal.abort())).toEqual({ hasAbandonedSnapshot: false });
  expect(isInUse(data)).toBe(false);
});

it("keeps the lock after it has abandoned a snapshot, and never publishes that snapshot", async () => {
  const store = await open();
  const first = await grow(store, store.recovered.base, 20);
  const snapshot = await pausedSnapshot(store);
  await grow(store, first, 10);
  expect(await store.close(AbortSignal.abort())).toEqual({ hasAbandonedSnapshot: true });
  expect(isInUse(data)).toBe(true);
  expect(await snapshot.end()).toMatchObject(CLOSED);
  expect(snapshotFiles()).toEqual(["taking.tmp"]);

  const next = await restart();
  expect(next.store.recovered.applied).toBe(30);
  expect(snapshotFiles(next.path)).toEqual([]);
});

it("does not publish an abandoned snapshot whose copy ends while a received snapshot is checked", async () => {
  const store = await open();
  await grow(store, store.recovered.base, 20);
  const snapshot = await pausedSnapshot(store);
  const { incoming } = await receive(store);
  const finished = incoming.finish();
  const closed = store.close(AbortSignal.abort());
  await new Promise(setImmediate);
  expect(await snapshot.end()).toMatchObject(CLOSED);
  await closed;
  expect(snapshotFiles()).toEqual([
    expect.stringMatching(/50-1\.db$/),
    expect.stringMatching(/50-1\.json$/),
    "taking.tmp",
  ]);
  expect(await finished).toBe(true);
});

it("changes no file when an abandoned verification finds damage", async () => {
  const store = await open();
  await grow(store, store.recovered.base, 20);
  const { meta } = await store.takeSnapshot();
  const before = snapshotFiles();
  truncateSync(store.holdSnapshot(meta) ?? "", 100);
  const failure = refusal(store.verifySnapshot(meta));
  expect(await store.close(AbortSignal.abort())).toEqual({ hasAbandonedSnapshot: true });
  expect(await failure).toMatchObject(CLOSED);
  expect(snapshotFiles()).toEqual(before);
});

it.for([
  ["completes an installation after the deadline", false],
  ["leaves an installation that waits behind an abandoned snapshot to the next start", true],
] as const)("%s", async ([, hasAbandonedSnapshot]) => {
  const store = await open();
  await grow(store, store.recovered.base, 20);
  const snapshot = hasAbandonedSnapshot ? await pausedSnapshot(store) : undefined;
  const { incoming, manifest } = await receive(store);
  const { meta } = manifest;
  await incoming.finish();
  const hardState = { term: term(1), vote: nodeId("n1"), commit: meta.index };
  await store.write({ seq: 21, hardState, append: [], install: meta });
  const failure = refusal(store.restore(meta));
  expect(await store.close(AbortSignal.abort())).toEqual({ hasAbandonedSnapshot });
  await snapshot?.end();
  expect(await failure).toEqual(hasAbandonedSnapshot ? expect.objectContaining(CLOSED) : undefined);
  expect((await restart()).store.recovered.applied).toBe(50);
});
