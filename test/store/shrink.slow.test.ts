/** The short form of shrink.long.test.ts. */

import { copyFileSync, cpSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { index } from "../../src/raft/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { StorageFailure } from "../../src/store/errors.ts";
import { loadIdentity, shrinkDirectory } from "../../src/store/index.ts";
import { findInFiles } from "../support/find-in-files.ts";
import {
  copyDirectory,
  DELETED_KEY,
  makeSparseNode,
  promisedBy,
  readPromised,
  withStore,
} from "./sparse-node.ts";

describe("shrinking a data directory", () => {
  it("keeps the rows, the term and the vote, even if a snapshot is ahead of state.db", async () => {
    const directory = await makeSparseNode(2);
    const earlier = copyDirectory(directory);
    await withStore(directory, (store) => readPromised(store).then(() => store.takeSnapshot()));
    const promised = await promisedBy(directory);
    expect(promised).toMatchObject({ term: 2, vote: "n2" });
    copyFileSync(join(earlier, "state.db"), join(directory, "state.db"));

    expect(await shrinkDirectory(directory)).toMatchObject({ index: promised.last });
    expect(await promisedBy(directory)).toEqual(promised);
  });

  it("leaves a deleted key in no file, and keeps the uncommitted entries of the segment that had the key", async () => {
    const directory = await makeSparseNode(2);
    const promised = await promisedBy(directory);
    expect(promised.last).toBe(promised.commit + 2);
    const lastSegment = readdirSync(join(directory, "log")).toSorted().at(-1);
    expect(findInFiles(directory, DELETED_KEY)).toContain(`log/${lastSegment}`);

    expect(await shrinkDirectory(directory)).toMatchObject({ index: promised.commit, keepsOldLog: false });
    expect(findInFiles(directory, DELETED_KEY)).toEqual([]);
    expect(await promisedBy(directory)).toEqual(promised);
    rmSync(join(directory, "state.db"));
    expect(await promisedBy(directory)).toEqual(promised);
  });

  it("removes the older snapshots and temporary files that crashes have left, even if it needs no new snapshot", async () => {
    const directory = await makeSparseNode(2);
    const older = join(copyDirectory(directory), "snapshots");
    await shrinkDirectory(directory);
    cpSync(older, join(directory, "snapshots"), { recursive: true });
    const leftovers = [
      "state.db.new",
      "recovery.tmp/state.db",
      "snapshots/taking.tmp",
      "snapshots/arrived.tmp",
      `snapshots/${"2".padStart(20, "0")}-1-${"a".repeat(64)}.part`,
      `log/${"1".padStart(20, "0")}.wal.tmp`,
    ];
    const [snapshot = ""] = findInFiles(older, DELETED_KEY);
    for (const name of leftovers) cpSync(join(older, snapshot), join(directory, name));
    expect(findInFiles(directory, DELETED_KEY)).toHaveLength(leftovers.length + 1);

    await shrinkDirectory(directory);
    expect(findInFiles(directory, DELETED_KEY)).toEqual([]);
  });

  it("fails if an old segment cannot be deleted", async () => {
    const directory = await makeSparseNode(1);
    const identity = defined(await loadIdentity(directory), "test: the directory holds a node");
    const disk: Disk = {
      ...realDisk,
      remove: (path) => (path.endsWith(".wal") ? Promise.reject(new Error("EIO")) : realDisk.remove(path)),
    };
    const store = await openStore({ directory, identity, disk });
    const { base, entries } = store.recovered;
    const write = { seq: 0, truncateFrom: index(base.index + 1), append: entries };
    await expect(store.dropHistory(base.index, write).finally(() => store.close())).rejects.toThrow(
      StorageFailure,
    );
  });
});
