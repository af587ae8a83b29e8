import { copyFileSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { judgeDirectory } from "../../src/cli/doctor/directory.ts";
import { index } from "../../src/raft/index.ts";
import { CorruptionError } from "../../src/store/errors.ts";
import { inspectDirectory } from "../../src/store/index.ts";
import { form, hits, increments, positionOf } from "./formed-directory.ts";
import { flip } from "./real-log.ts";
import {
  data,
  directory,
  fill,
  grow,
  identity,
  open,
  openCounting,
  prepareStoreHome,
  refusal,
  SEGMENT_BYTES,
  segments,
} from "./store-home.ts";

prepareStoreHome();

function damageSecondSegment(): void {
  const path = join(data, "log", segments()[1] ?? "");
  writeFileSync(path, flip(readFileSync(path), 900));
}

describe("a node's store (log, snapshots and state.db)", { timeout: 180_000 }, () => {
  it("replays a log larger than the memory limit at startup, up to the commit index", async () => {
    const store = await open();
    const committed = await grow(store, store.recovered.base, 200);
    await store.write({ seq: 1, append: increments(committed, 60) });
    await store.close();
    rmSync(join(data, "state.db"));
    const again = await open(data, identity, 500);
    expect(again.recovered).toMatchObject({ applied: 200, unloaded: { index: 200 } });
    expect(again.recovered.entries).toEqual(increments(committed, 60));
    expect(again.recovered.grownBytes).toBeGreaterThan(2 * SEGMENT_BYTES);
    expect(await hits(again)).toBe(200n);
  });

  it("refuses to compact beyond the snapshot", async () => {
    const store = await open();
    const base = store.recovered.base;
    const last = await grow(store, base, 5);
    await expect(store.write({ seq: 9, append: [], compact: positionOf(last, base) })).rejects.toThrow(
      expect.toBeMessage("compaction without snapshot"),
    );
  });

  it("retakes a lost snapshot from state.db, and refuses to open a compacted log if state.db is lost too", async () => {
    const store = await open();
    const base = store.recovered.base;
    const last = await grow(store, base, 20);
    await store.takeSnapshot();
    await store.write({ seq: 100, append: [], compact: positionOf(last, base) });
    await store.close();
    rmSync(join(data, "snapshots"), { recursive: true });
    const again = await open();
    expect(again.recovered.snapshot?.index).toBe(20);
    expect(again.latestSnapshot()?.meta.chain).toBe(last.chain);
    await again.close();
    rmSync(join(data, "snapshots"), { recursive: true });
    for (const name of ["state.db", "state.db-wal", "state.db-shm"])
      rmSync(join(data, name), { force: true });
    const error = await refusal(open());
    expect(error).toBeInstanceOf(CorruptionError);
    expect(String(error)).toBeMessage("gap before log", 0, 20);
  });

  it("refuses to open if the log ends before the last entry applied to state.db, and leaves the log file unchanged", async () => {
    const store = await open();
    await grow(store, store.recovered.base, 12);
    await store.close();
    const newest = readdirSync(join(data, "log")).sort().at(-1) ?? "";
    const path = join(data, "log", newest);
    const bytes = readFileSync(path);
    // The last append with entries, the commit index behind it, and the closing mark are gone or torn. (Zeros follow.)
    const cut = bytes.findLastIndex((byte) => byte !== 0) - 150;
    truncateSync(path, cut);
    const error = await refusal(open());
    expect(error).toBeInstanceOf(CorruptionError);
    expect(String(error)).toBeMessage("log ends before state", 12, /(?<=ends at entry )\d+/);
    expect(readFileSync(path)).toEqual(bytes.subarray(0, cut));
    writeFileSync(path, bytes);
    expect(await hits(await open())).toBe(12n);
  });
});

describe("a store with a long log", { timeout: 180_000 }, () => {
  it("reads more than the usual last two log segments at startup if state.db is an older copy, but not the whole log", async () => {
    await fill();
    copyFileSync(join(directory.path, "older.db"), join(data, "state.db"));
    const { store, read } = await openCounting();
    expect(read.size).toBeGreaterThan(2);
    expect(read.size).toBeLessThan(segments().length);
    await store.apply(
      store.recovered.entries.filter((entry) => entry.index > store.recovered.applied),
      false,
    );
    expect(await hits(store)).toBe(400n);
  });

  it("opens despite a damaged old segment and reports it, but refuses to open if it must replay that segment", async () => {
    await fill();
    damageSecondSegment();
    const findings = judgeDirectory({ report: await inspectDirectory(data), syncs: undefined });
    expect(findings).toContainEqual(expect.objectContaining({ code: "older-log-damaged" }));
    expect(findings).not.toContainEqual(expect.objectContaining({ code: "corruption" }));
    const { store } = await openCounting();
    expect(await store.checkLog()).toContain(segments()[1]);
    expect(await store.loadEntries(index(21), index(23))).toEqual([]);
    expect(await hits(store)).toBe(400n);
    await store.close();
    rmSync(join(data, "state.db"));
    expect(await refusal(openCounting())).toBeInstanceOf(CorruptionError);
  });

  it("refuses to open with a state.db from a different log, even if its index is in an unread segment", async () => {
    await fill();
    const path = join(directory.path, "n2");
    const other = await open(path, await form(path, "n2"));
    await other.apply(increments(other.recovered.base, 300, 2), false);
    await other.close();
    copyFileSync(join(path, "state.db"), join(data, "state.db"));
    expect(await refusal(openCounting())).toMatchObject({ name: "CorruptionError", file: "state.db" });
  });
});
