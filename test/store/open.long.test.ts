import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { lockDirectory } from "../../src/store/directory/lock.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { realDisk } from "../../src/store/disk.ts";
import { IdentityError } from "../../src/store/errors.ts";
import {
  inspectDirectory,
  type NodeStore,
  recoverDirectory,
  type SnapshotManifest,
  StorageFailure,
} from "../../src/store/index.ts";
import { segmentName } from "../../src/store/log/wal-format.ts";
import { form, hits, increments, positionOf } from "./formed-directory.ts";
import {
  data,
  directory,
  fill,
  grow,
  identity,
  open,
  openCounting,
  opened,
  prepareStoreHome,
  refusal,
  SEGMENT_BYTES,
  segments,
} from "./store-home.ts";

prepareStoreHome();

/** Another node's directory whose snapshot stands at `count`. */
interface Sent {
  readonly manifest: SnapshotManifest;
  readonly file: Buffer;
}

async function sender(count: number): Promise<Sent> {
  const path = join(directory.path, "n2");
  const store = await open(path, await form(path, "n2"));
  await grow(store, store.recovered.base, count);
  return await sentBy(store);
}

async function sentBy(store: NodeStore): Promise<Sent> {
  const manifest = await store.takeSnapshot();
  return { manifest, file: readFileSync(store.holdSnapshot(manifest.meta) ?? "") };
}

describe("a node's store (log, snapshots and state.db)", { timeout: 180_000 }, () => {
  it("is empty when new, and returns the written entries, term, vote and counter value after a restart", async () => {
    const first = await open();
    expect(first.recovered).toMatchObject({ entries: [], applied: 0, tornBytes: 0, snapshot: undefined });
    expect(first.recovered.base.configuration.voters).toEqual(["n1", "n2", "n3"]);
    await grow(first, first.recovered.base, 25);
    expect(await first.diskBytes()).toBeGreaterThan(4_000);
    const { appends, entries, bytes } = first.logWritten();
    expect(entries).toBe(25);
    expect(appends).toBeGreaterThan(0);
    expect(appends).toBeLessThanOrEqual(26);
    const [segment = ""] = readdirSync(join(data, "log"));
    expect(bytes).toBeGreaterThan(25 * 20);
    expect(bytes).toBeLessThanOrEqual(statSync(join(data, "log", segment)).size);
    await first.close();
    const second = await open();
    expect(second.recovered.entries.map((entry) => entry.index)).toEqual(
      Array.from({ length: 25 }, (_, at) => at + 1),
    );
    expect(second.recovered.hardState).toEqual({ term: 1, vote: "n1", commit: 25 });
    expect(second.recovered.applied).toBe(25);
    expect(await hits(second)).toBe(25n);
  });

  it("deletes log segments behind a snapshot, and restores a missing state.db from that snapshot", async () => {
    const store = await open();
    const base = store.recovered.base;
    const last = await grow(store, base, 60);
    const compact = positionOf(last, base);
    await store.takeSnapshot();
    const olderState = ["state.db", "state.db-wal"].filter((name) => existsSync(join(data, name)));
    expect(olderState).toContain("state.db");
    const segments = readdirSync(join(data, "log")).length;
    await store.write({ seq: 100, append: [], compact });
    const more = await grow(store, last, 5);
    await store.close();
    expect(readdirSync(join(data, "log")).length).toBeLessThan(segments);
    for (const name of ["state.db", "state.db-wal", "state.db-shm"])
      rmSync(join(data, name), { force: true });
    const again = await open();
    expect(again.recovered).toMatchObject({ applied: 60, base: { index: 60 }, snapshot: { index: 60 } });
    expect(again.recovered.hardState.commit).toBe(more.index);
    expect(await hits(again)).toBe(60n);
    await again.apply(again.recovered.entries, false);
    expect(await hits(again)).toBe(65n);
  });

  it("leaves applied entries beyond the memory limit on disk at startup, but loads all unapplied entries", async () => {
    const store = await open();
    const applied = await grow(store, store.recovered.base, 60);
    await store.close();
    const second = await open(data, identity, 500);
    const { base, unloaded, entries } = second.recovered;
    expect(base.index).toBe(0);
    expect(unloaded?.index).toBeGreaterThan(50);
    expect(entries).toEqual(increments(base, 60).slice(unloaded?.index));
    expect(await second.loadEntries(index(1), index(3))).toEqual(increments(base, 3));

    await second.write({ seq: 1, append: increments(applied, 60) });
    await second.close();
    const third = await open(data, identity, 500);
    expect(third.recovered).toMatchObject({ applied: 60, unloaded: { index: 60, chain: applied.chain } });
    expect(third.recovered.entries).toEqual(increments(applied, 60));
  });

  it("discards a snapshot whose file is damaged, and can take a new snapshot at the same index", async () => {
    const store = await open();
    await grow(store, store.recovered.base, 20);
    const { meta } = await store.takeSnapshot();
    expect(await store.verifySnapshot(meta)).toBe(true);
    const file = store.holdSnapshot(meta) ?? "";
    store.releaseSnapshot(meta);
    const bytes = readFileSync(file);
    bytes.writeUInt8(bytes.readUInt8(5_000) ^ 1, 5_000);
    writeFileSync(file, bytes);
    expect(await store.verifySnapshot(meta)).toBe(false);
    expect(store.latestSnapshot()).toBeUndefined();
    expect((await store.takeSnapshot()).meta).toEqual(meta);
    expect(await store.verifySnapshot(meta)).toBe(true);
  });

  it("rejects a second open while in use, and releases the lock after a close or a failed open", async () => {
    const store = await open();
    const error = await refusal(open());
    expect(error).toBeInstanceOf(IdentityError);
    expect(error).toMatchObject({ code: "inUse" });
    await store.close();
    const lock = lockDirectory(data);
    const stranger = { ...identity, incarnation: "f".repeat(32) };
    expect(await refusal(openStore({ directory: data, identity: stranger, lock }))).toMatchObject({
      code: "otherIncarnation",
    });
    await open();
  });

  it("rejects all further calls after a failed log write, and reports the failure once", async () => {
    const failures: Error[] = [];
    let broken = false;
    const disk = {
      ...realDisk,
      openDurable: async (path: string) => {
        const file = await realDisk.openDurable(path);
        const write = (bytes: Uint8Array, offset: number) =>
          broken ? Promise.reject(new Error("EIO: i/o error, write")) : file.write(bytes, offset);
        const { sync, truncate, close } = file;
        return { write, truncate: truncate.bind(file), close: close.bind(file), sync: sync.bind(file) };
      },
    };
    const store = await openStore({
      directory: data,
      identity,
      disk,
      onFailure: (failure) => failures.push(failure),
    });
    opened.push(store);
    await grow(store, store.recovered.base, 5);
    broken = true;
    const write = store.write({ seq: 9, append: [] });
    await expect(write).rejects.toThrow(StorageFailure);
    broken = false;
    for (const call of [
      store.write({ seq: 10, append: [] }),
      store.apply([], false),
      store.query([]),
      store.takeSnapshot(),
    ]) {
      await expect(call).rejects.toThrow(expect.toBeMessage("log write failed in store"));
    }
    expect(failures).toHaveLength(1);
    await store.close();
    expect(await hits(await open())).toBe(5n);
  });
});

describe("a store with a long log", { timeout: 180_000 }, () => {
  it("reads only the last two log segments at startup, and older segments when a follower needs their entries", async () => {
    const entries = await fill();
    const { store, read } = await openCounting();
    expect([...read]).toEqual(segments().slice(-2));
    expect(store.recovered).toMatchObject({ applied: 400, base: { index: 20 } });
    expect(store.recovered.grownBytes).toBeGreaterThan((segments().length - 2) * SEGMENT_BYTES * 0.6);
    expect(await store.loadEntries(index(21), index(23))).toEqual(entries.slice(20, 23));
    expect(await store.checkLog()).toBeUndefined();
  });

  it("rebuilds a missing state.db from the log, and keeps only the latest entries in memory", async () => {
    await fill();
    rmSync(join(data, "state.db"));
    const { store } = await openCounting();
    expect(store.recovered.entries.length).toBeLessThan(10);
    await store.apply(store.recovered.entries, false);
    expect(await hits(store)).toBe(400n);
  });

  it("opens and serves reads although an old segment fails with EIO, and the later log check names that segment", async () => {
    await fill();
    const bad = join(data, "log", segments()[1] ?? "");
    const read = (path: string) =>
      path === bad ? Promise.reject(Object.assign(new Error(path), { code: "EIO" })) : realDisk.read(path);
    const store = await openStore({
      directory: data,
      identity,
      disk: { ...realDisk, read },
      logBytesMax: 500,
    });
    opened.push(store);
    expect(await store.checkLog()).toContain(bad);
    expect(await hits(store)).toBe(400n);
  });

  it("opens although its oldest log segments are missing, and the later log check reports the loss", async () => {
    await fill();
    for (const name of segments().slice(0, 2)) rmSync(join(data, "log", name));
    expect(await (await openCounting()).store.checkLog()).toBeDefined();
  });

  it("counts the entries of old segments, which startup skips, in an offline inspection, and applies them in a disaster recovery", async () => {
    await fill();
    copyFileSync(join(directory.path, "older.db"), join(data, "state.db"));
    expect(await inspectDirectory(data)).toMatchObject({ log: { entries: 380 }, failing: [] });
    const recovery = await recoverDirectory({ directory: data, clusterId: "c2" });
    expect(await hits(await open(data, recovery.identity))).toBe(400n);
  });
});

describe("a snapshot from another node", { timeout: 180_000 }, () => {
  async function receive(store: NodeStore, { manifest, file }: Sent): Promise<void> {
    const incoming = await store.receiveSnapshot(manifest);
    await incoming.write(file.subarray(incoming.offset));
    expect(await incoming.finish()).toBe(true);
  }

  it("replaces the log and state, even if the process stops after receiving, recording or restoring it", {
    timeout: 180_000,
  }, async () => {
    const sent = await sender(50);
    const { meta } = sent.manifest;
    const hardState = { term: term(1), vote: undefined, commit: meta.index };
    for (const step of ["received", "recorded", "restored"]) {
      rmSync(data, { recursive: true, force: true });
      const formed = await form(data, "n1");
      const store = await open(data, formed);
      await store.write({
        seq: 1,
        hardState: { ...hardState, commit: index(0) },
        append: increments(store.recovered.base, 3),
      });
      await receive(store, sent);
      if (step !== "received") await store.write({ seq: 2, hardState, append: [], install: meta });
      if (step === "restored") await store.restore(meta);
      await store.close();
      const again = await open(data, formed);
      expect(again.recovered, step).toMatchObject({
        base: meta,
        snapshot: meta,
        entries: [],
        applied: 50,
        hardState: { commit: 50 },
      });
      expect(await hits(again)).toBe(50n);
      await grow(again, meta, 5);
      expect(await hits(again)).toBe(55n);
      await again.close();
    }
  });

  it("can still be restored after a newer snapshot has arrived, if it was pinned against deletion", async () => {
    const path = join(directory.path, "n2");
    const other = await open(path, await form(path, "n2"));
    await grow(other, other.recovered.base, 20);
    const older = await sentBy(other);
    await grow(other, older.manifest.meta, 10);
    const newer = await sentBy(other);
    const store = await open();
    await receive(store, older);
    expect(store.holdSnapshot(older.manifest.meta)).toBeDefined();
    await receive(store, newer);
    const { meta } = older.manifest;
    const hardState = { term: term(1), vote: undefined, commit: meta.index };
    await store.write({ seq: 1, hardState, append: [], install: meta });
    expect((await store.restore(meta)).index).toBe(20);
    store.releaseSnapshot(meta);
  });

  it("replaces a longer, conflicting log at the next start if the process stops before recording the install", async () => {
    const sent = await sender(15);
    const { meta } = sent.manifest;
    const store = await open();
    const { base } = store.recovered;
    // A deposed leader: 5 entries of both histories, 15 that only this node ever had.
    const both = increments(base, 5);
    const hardState = { term: term(2), vote: nodeId("n1"), commit: index(5) };
    const own = increments(both.at(-1) ?? base, 15, 2);
    await store.write({ seq: 1, hardState, append: [...both, ...own] });
    await store.apply(both, false);
    await receive(store, sent);
    await store.close();
    for (const opening of ["first", "second"]) {
      const again = await open();
      expect(again.recovered, opening).toMatchObject({
        base: meta,
        snapshot: meta,
        entries: [],
        applied: 15,
        hardState: { term: 2, vote: "n1", commit: 15 },
      });
      expect(await hits(again)).toBe(15n);
      await again.close();
    }
  });

  it("is rejected with an error if its install is written to the log before its file has been received", async () => {
    const store = await open();
    const install = { ...store.recovered.base, index: index(50) };
    await expect(store.write({ seq: 1, append: [], install })).rejects.toThrow(
      expect.toBeMessage("install without snapshot"),
    );
  });
});

describe("cleanup at startup after a crash", { timeout: 180_000 }, () => {
  it("deletes a partly received snapshot if state.db has reached the snapshot's index, and keeps it until then", async () => {
    const { manifest, file } = await sender(15);
    const parts = () => readdirSync(join(data, "snapshots")).filter((name) => name.endsWith(".part"));
    let store = await open();
    const last = await grow(store, store.recovered.base, 14);
    await (await store.receiveSnapshot(manifest)).write(file.subarray(0, 1_000));
    await store.close();
    store = await open();
    expect(parts()).toHaveLength(1);
    await grow(store, last, 1);
    await store.close();
    store = await open();
    expect(store.recovered.applied).toBe(15);
    expect(parts()).toEqual([]);
    expect((await store.receiveSnapshot(manifest)).offset).toBe(0);
  });

  it("deletes a temporary segment file from the log's folder, and leaves an unrelated file alone", async () => {
    const folder = join(data, "log");
    const leftover = join(folder, `${segmentName(2)}.tmp`);
    copyFileSync(join(folder, segmentName(1)), leftover);
    writeFileSync(join(folder, "notes.txt"), "an operator's");
    await (await open()).close();
    expect(existsSync(leftover)).toBe(false);
    expect(existsSync(join(folder, "notes.txt"))).toBe(true);
  });
});
