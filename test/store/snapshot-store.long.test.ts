import { copyFileSync, cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { getPriority } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import type { Entry } from "../../src/raft/index.ts";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { flip } from "./real-log.ts";
import {
  directory,
  filesOf,
  manifest,
  nameAt,
  openSnapshots,
  openState,
  prepareSnapshotHome,
  source,
} from "./snapshot-home.ts";
import { LogMaker, replay } from "./state-log.ts";

prepareSnapshotHome();

/** Those of a process that still are when they are looked at, with their nice values (proc_pid_stat(5), field 19). */
function threadsOf(pid: number): { readonly name: string; readonly nice: number }[] {
  return readdirSync(`/proc/${pid}/task`).flatMap((task) => {
    try {
      const stat = readFileSync(`/proc/${pid}/task/${task}/stat`, "utf8");
      const end = stat.lastIndexOf(")");
      const nice = Number(stat.slice(end + 2).split(" ")[16]);
      return [{ name: stat.slice(stat.indexOf("(") + 1, end), nice }];
    } catch {
      return [];
    }
  });
}

describe("taking a snapshot", () => {
  it("replaces a damaged snapshot at the same index", async () => {
    const state = await openState();
    await state.apply(new LogMaker(30).many(100), false);
    const snapshots = await openSnapshots();
    const { meta } = await snapshots.take(state);
    const file = snapshots.hold(meta) ?? "";
    const sound = readFileSync(file);
    writeFileSync(file, flip(Buffer.from(sound), sound.length - 100));
    await snapshots.take(state);
    expect(await snapshots.verify(meta)).toBe(true);
    expect(readFileSync(file).equals(sound)).toBe(true);
    snapshots.release(meta);
  });

  it("is refused if the disk lacks space, without leaving files or failing the store", async () => {
    const state = await openState();
    await state.apply(new LogMaker(30).many(100), false);
    const full = await openSnapshots("full", realDisk, { spareBytes: 2 ** 60 });
    await expect(full.take(state)).rejects.toThrow(
      expect.toBeMessage("no room for snapshot", /[\d,]+ MiB/, /[\d,]+ MiB/),
    );
    expect([full.failure, filesOf("full"), full.latest()]).toEqual([undefined, [], undefined]);
    const roomy = await openSnapshots();
    expect((await roomy.take(state)).meta.index).toBe(100);
  });

  it("copies the state as it was at the snapshot's own index, while applying goes on", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    const log = new LogMaker(30);
    const entries: Entry[] = log.many(300, 30);
    await state.apply(entries, false);
    const taking = snapshots.take(state);
    let done = false;
    const taken = taking.finally(() => {
      done = true;
    });
    let during = 0;
    while (!done) {
      const entry = log.next(30);
      entries.push(entry);
      await state.apply([entry], false);
      during += 1;
    }
    const manifest = await taken;
    expect(during).toBeGreaterThan(3);
    expect(manifest.meta.index).toBeGreaterThanOrEqual(300);
    expect(manifest.meta.index).toBeLessThanOrEqual(entries.length);

    // A node that has nothing restores it and goes on with the log from there.
    const other = await openState("other.db");
    const held = snapshots.hold(manifest.meta) ?? "";
    const restored = await other.restore(held, manifest);
    expect(restored.totals).toEqual(replay(entries.slice(0, manifest.meta.index)).table.totals());
    expect(restored.totals.digest).toBe(manifest.digest);
    const rest = entries.slice(manifest.meta.index);
    if (rest.length > 0) await other.apply(rest, false);
    expect(await other.totals()).toEqual(await state.totals());
    expect(await other.digests()).toEqual(await state.digests());
    await other.close();
    expect((await openState("other.db")).opened).toEqual(log.position);
  });

  it("does not hold up applies while it copies 100,000 rows", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    const log = new LogMaker(31);
    for (let at = 0; at < 100; at++) await state.apply([log.adds("k", at * 1_000, 1_000)], false);
    let done = false;
    const taken = snapshots.take(state).finally(() => {
      done = true;
    });
    let during = 0;
    while (!done) {
      await state.apply([log.adds("k", (during * 997) % 99_990, 10)], false);
      during += 1;
    }
    const manifest = await taken;
    // Loose on purpose: a copy that blocked the worker would let one or two through.
    expect(during).toBeGreaterThan(10);
    expect(manifest.bytes).toBeGreaterThan(1_000_000);
    expect((await state.totals()).counters).toBe(100_000);
  });

  it("lowers the priority of the snapshot thread, and of no other thread", async (context) => {
    context.skip(
      !existsSync("/proc/thread-self"),
      "needs /proc, where Linux shows threads and their priorities",
    );
    const state = await openState();
    const snapshots = await openSnapshots();
    const log = new LogMaker(33);
    for (let at = 0; at < 50; at++) await state.apply([log.adds("k", at * 1_000, 1_000)], false);
    const taking = snapshots.take(state);
    let taken = false;
    void taking.then(() => {
      taken = true;
    });
    const seen = new Map<string, Set<number>>();
    while (!taken) {
      for (const { name, nice } of threadsOf(process.pid))
        seen.set(name, (seen.get(name) ?? new Set()).add(nice));
      await setImmediate();
    }
    const own = getPriority();
    expect([...(seen.get("raftally-snapsh") ?? [])]).toContain(Math.min(own + 10, 19));
    seen.delete("raftally-snapsh");
    expect(new Set([...seen.values()].flatMap((values) => [...values]))).toEqual(new Set([own]));
  });

  it("that crashes leaves temporary files, which the next start deletes while it keeps complete and partly received snapshots", async () => {
    const folder = join(directory, "snapshots");
    cpSync(join(source, "snapshots"), folder, { recursive: true });
    const part = `${"a".repeat(64)}.part`;
    for (const name of [
      "taking.tmp",
      "taking.tmp-journal",
      `${nameAt(9)}.db`,
      `${nameAt(9)}.json.tmp`,
      part,
    ]) {
      writeFileSync(join(folder, name), "x");
    }
    const again = await openSnapshots();
    expect(again.all()).toEqual([{ manifest, origin: "taken" }]);
    expect(filesOf()).toEqual([`${nameAt(200)}.db`, `${nameAt(200)}.json`, part]);
  });

  it("fails with a corruption error if a row is missing from state.db", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    await state.apply([new LogMaker(34).adds("a", 0, 5)], false);
    await state.flush();
    const { default: Sqlite } = await import("better-sqlite3");
    const behind = new Sqlite(join(directory, "state.db"));
    behind.exec("DELETE FROM counters WHERE key = 'a0000003'");
    behind.close();
    await expect(snapshots.take(state)).rejects.toThrow(expect.toBeMessage("rows missing"));
    expect(snapshots.failure?.name).toBe("CorruptionError");
    await expect(snapshots.take(state)).rejects.toThrow(expect.toBeMessage("rows missing"));
    expect(filesOf().some((name) => name.endsWith(".json"))).toBe(false);
  });
});

describe("verifying a snapshot", () => {
  it("succeeds for an intact snapshot and for one that is not stored, and does not keep a newer snapshot from deleting the verified file", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    const log = new LogMaker(35);
    await state.apply([log.adds("a", 0, 5)], false);
    const taken = await snapshots.take(state);
    expect(await snapshots.verify(taken.meta)).toBe(true);
    expect(await snapshots.verify(manifest.meta)).toBe(true);
    expect(snapshots.latest()?.manifest).toEqual(taken);
    // Nothing holds it after that.
    await state.apply([log.adds("a", 0, 5)], false);
    await snapshots.take(state);
    expect(filesOf()).toEqual([`${nameAt(2)}.db`, `${nameAt(2)}.json`]);
  });

  it("deletes a damaged snapshot even if it is pinned against deletion, so that another can be taken at the same index", async () => {
    const state = await openState();
    const snapshots = await openSnapshots();
    await state.apply([new LogMaker(36).adds("a", 0, 500)], false);
    const taken = await snapshots.take(state);
    const file = snapshots.hold(taken.meta) ?? "";
    writeFileSync(file, flip(readFileSync(file), 9_000));
    expect(await Promise.all([snapshots.verify(taken.meta), snapshots.verify(taken.meta)])).toEqual([
      false,
      false,
    ]);
    expect(snapshots.latest()).toBeUndefined();
    expect(snapshots.hold(taken.meta)).toBeUndefined();
    expect(filesOf()).toEqual([]);
    const another = await snapshots.take(state);
    expect(another.meta).toEqual(taken.meta);
    // To let go of the damaged one does the new one no harm.
    snapshots.release(taken.meta);
    expect(await snapshots.verify(another.meta)).toBe(true);
    expect(filesOf()).toEqual([`${nameAt(1)}.db`, `${nameAt(1)}.json`]);
    await snapshots.close();
    expect((await openSnapshots()).latest()).toEqual({ manifest: another, origin: "taken" });
  });
});

describe("a folder of snapshots", () => {
  it.each<[string, (path: string) => void, string, ...RegExp[]]>([
    ["a manifest that is not JSON", (path) => writeFileSync(`${path}.json`, "{"), "manifest not JSON"],
    [
      "a manifest with an altered field",
      (path) => replaceIn(`${path}.json`, /"chain": \d/, '"chain": '),
      "manifest checksum wrong",
    ],
    [
      "a manifest of a newer format",
      (path) => replaceIn(`${path}.json`, /"format": 1/, '"format": 2'),
      "manifest format newer",
    ],
    ["a manifest without its snapshot file", (path) => rmSync(`${path}.db`), "snapshot file missing"],
    [
      "a truncated snapshot file",
      (path) => writeFileSync(`${path}.db`, "x"),
      "snapshot file short",
      /\d+(?=;)/,
    ],
    ["a misnamed manifest", (path) => renamed(path), "manifest misnamed"],
  ])("is refused at open if it contains %s", async (_name, spoil, message, ...values) => {
    cpSync(join(source, "snapshots"), join(directory, "snapshots"), { recursive: true });
    expect((await openSnapshots()).latest()).toEqual({ manifest, origin: "taken" });
    spoil(join(directory, "snapshots", nameAt(200)));
    await expect(openSnapshots()).rejects.toThrow(expect.toBeMessage(message, ...values));
  });

  it("is refused if it belongs to another cluster", async () => {
    const options = { directory: join(source, "snapshots"), clusterId: "other" };
    await expect(SnapshotStore.open(options)).rejects.toMatchObject({ code: "otherCluster" });
  });

  it("rejects all further snapshots after a failed fsync", async () => {
    let broken = false;
    const disk: Disk = {
      ...realDisk,
      syncDirectory: (path) =>
        broken ? Promise.reject(new Error("EIO: i/o error")) : realDisk.syncDirectory(path),
    };
    const state = await openState();
    await state.apply([new LogMaker(37).adds("a", 0, 2)], false);
    const snapshots = await openSnapshots("snapshots", disk);
    broken = true;
    await expect(snapshots.take(state)).rejects.toThrow(expect.toBeMessage("snapshot sync failed"));
    broken = false;
    await expect(snapshots.take(state)).rejects.toThrow(/EIO/);
    expect(snapshots.latest()).toBeUndefined();
    await snapshots.close();
    // The fsync that failed was that of the file's name, before there was a manifest.
    expect((await openSnapshots()).latest()).toBeUndefined();
  });
});

function replaceIn(path: string, pattern: RegExp, by: string): void {
  const text = readFileSync(path, "utf8");
  expect(text).toMatch(pattern);
  writeFileSync(path, text.replace(pattern, by));
}

function renamed(path: string): void {
  copyFileSync(`${path}.json`, path.replace(/200-1$/, "201-1.json"));
}
