/** Restores of a schedule's directory. Times are small numbers of ms. */

import { readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { listLogNames, listStoredBackups, listStretches } from "../../../src/store/archive/listing.ts";
import { findPoint } from "../../../src/store/archive/point.ts";
import { openSource, replayToBackup, restoreBackup, type Until } from "../../../src/store/index.ts";
import { SELF } from "../backup-source.ts";
import { newDirectory } from "../sparse-node.ts";
import { ArchivedNode } from "./archived-node.ts";
import { startSample, upgrade } from "./sample-archive.ts";
import { command } from "./sample-log.ts";

const iso = (time: number): string => new Date(time).toISOString();
const scratchFile = (): string => join(dirname(newDirectory()), "state.db");

/** Returns the last index that a restore would apply, or the message of its refusal. */
async function choose({ folder }: ArchivedNode, until?: Until): Promise<number | string> {
  const archive = { folder, backups: await listStoredBackups(folder), stretches: listStretches(folder) };
  try {
    return findPoint(archive, until).index;
  } catch (error) {
    expect(error).toMatchObject({ code: "uncovered" });
    return (error as Error).message;
  }
}

async function chooseEach(node: ArchivedNode, times: readonly number[]): Promise<(number | "refused")[]> {
  const chosen = await Promise.all(times.map((time) => choose(node, { time })));
  return chosen.map((one) => (typeof one === "number" ? one : "refused"));
}

async function extract({ folder: file }: ArchivedNode, until?: Until) {
  const damaged: string[] = [];
  const progress: number[][] = [];
  const listener = {
    onDamaged: ({ code }: { readonly code: string }) => void damaged.push(code),
    onProgress: (_: string, ...counts: number[]) => void progress.push(counts),
  };
  const { manifest, point } = await (await openSource({ file, until, listener })).extract(scratchFile());
  return { index: manifest.meta.index, digest: manifest.digest, from: point?.backup.path, damaged, progress };
}

function flipByte(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(
    bytes.readUInt8((at + bytes.length) % bytes.length) ^ 0x40,
    (at + bytes.length) % bytes.length,
  );
  writeFileSync(path, bytes);
}

describe("--until", () => {
  it("stops just before a time, so that an entry of that very millisecond is not restored", async () => {
    const { node } = await startSample();
    const times = [151, 200, 201, 210, 211, 250, 300, 301, 400, 401, 500];
    expect(await chooseEach(node, times)).toEqual([1, 1, 2, 2, 4, 4, 4, 5, 5, 6, 6]);
  });

  it("stops just before an index, with the digest that the node had there", async () => {
    const { node } = await startSample();
    for (let index = 2; index <= 7; index++)
      expect(await extract(node, { index })).toMatchObject({
        index: index - 1,
        digest: node.digests.get(index - 1),
      });
  });

  it("refuses a point outside the archive, and lists the times and indexes that it accepts", async () => {
    const { node } = await startSample();
    for (const until of [{ time: 100 }, { time: 501 }, { index: 1 }, { index: 8 }] satisfies Until[])
      expect(await choose(node, until)).toBeMessage(
        "uncovered point",
        until.time === undefined ? `index ${until.index}` : iso(until.time),
        `${iso(151)} to ${iso(500)}`,
        "2 to 7",
      );
  });

  it("replays entries without a time on the way, and never chooses one", async () => {
    const { node } = await startSample();
    await node.apply({ kind: "noop" });
    await node.write(600);
    await node.apply({ kind: "noop" });
    await node.write(700);
    await node.poll(0);
    await node.poll(800);
    expect(await chooseEach(node, [600, 700, 701])).toEqual([6, 8, 10]);
  });

  it("finds the entries after a clock reset, although the clock was ahead before them", async () => {
    const { node } = await startSample();
    await node.write(9_000);
    await node.poll(9_100);
    await node.finishFile();
    await node.poll(9_200);
    await node.write(9_300, { kind: "resetClock" }, 600);
    await node.write(700);
    await node.write(800);
    await node.poll(900);
    await node.finishFile();
    expect(await chooseEach(node, [550, 601, 701, 900, 9_050])).toEqual([6, 8, 9, 10, "refused"]);
    expect(await extract(node, { time: 701 })).toMatchObject({ digest: node.digests.get(9) });
  });

  it("refuses the times in a gap and before the next backup, and accepts those on both sides", async () => {
    const { node } = await startSample();
    await node.write(600);
    await node.leaveGap();
    await node.poll(700);
    await node.write(800);
    await node.poll(850);
    expect(await choose(node)).toBeMessage("gap without a backup", iso(500));
    await node.backUp();
    await node.write(900);
    await node.poll(950);
    const times = [500, 501, 650, 750, 801, 950];
    expect(await chooseEach(node, times)).toEqual([6, "refused", "refused", "refused", 8, 9]);
    expect([await choose(node), await choose(node, { index: 8 })]).toEqual([9, expect.any(String)]);
  });

  it("reads the old cluster before its restore, and the restored cluster afterwards and by default", async () => {
    const { node: old } = await startSample();
    const restored = await old.restore({ time: 300 });
    await restored.write(1_000, { kind: "add", key: "other", by: 7n });
    await restored.poll(1_050);
    await restored.backUp();
    await restored.write(1_100);
    await restored.poll(1_200);
    expect(await extract(old, { time: 450 })).toMatchObject({ index: 6, digest: old.digests.get(6) });
    for (const until of [undefined, { time: 1_150 }, { index: 7 }])
      expect(await extract(old, until)).toMatchObject({ index: 6, digest: restored.digests.get(6) });
    expect(await chooseEach(old, [700, 1_201])).toEqual(["refused", "refused"]);
  });

  it("is refused for a single file", async () => {
    const { backup } = await startSample();
    await expect(openSource({ file: backup, until: { index: 2 } })).rejects.toMatchObject({
      code: "uncovered",
    });
  });
});

describe("a restore of the latest state", () => {
  it("replays the log from the newest backup, through a file that is still open, and reports its progress", async () => {
    const { node } = await startSample();
    const from = await node.backUp();
    for (const time of [600, 700]) {
      await node.write(time);
      await node.poll(time);
    }
    const progress = [1, 2].map((done) => [done, 2]);
    expect(await extract(node)).toEqual({
      index: 8,
      digest: node.digests.get(8),
      from,
      damaged: [],
      progress,
    });
  });

  it("uses the newest backup alone if it is beyond the log's end, or if there is no log", async () => {
    const { node } = await startSample();
    await node.write(600);
    const from = await node.backUp();
    expect(await extract(node)).toMatchObject({ index: 7, from });
    for (const { path } of listLogNames(node.folder)) rmSync(path);
    expect(await extract(node)).toMatchObject({ index: 7, from });
  });

  it.for([
    ["damaged", (path: string) => flipByte(path, -5_000)],
    ["truncated", (path: string) => truncateSync(path, 5_000)],
  ] as const)(
    "falls back to an earlier backup and more of the log if a backup is %s",
    async ([code, damage]) => {
      const { node, backup } = await startSample();
      damage(await node.backUp());
      await node.write(600);
      await node.poll(600);
      expect(await extract(node)).toMatchObject({
        digest: node.digests.get(7),
        from: backup,
        damaged: [code],
      });
    },
  );

  it("is refused if a log file is missing, or has any byte changed or cut off", async () => {
    const { node } = await startSample();
    for (const { path } of listLogNames(node.folder)) {
      const bytes = readFileSync(path);
      const outcomes = new Set<unknown>();
      for (let at = 0; at < bytes.length; at += 61) {
        for (const damage of [flipByte, truncateSync]) {
          damage(path, at);
          outcomes.add(await extract(node).then(String, ({ name }) => name));
          writeFileSync(path, bytes);
        }
      }
      expect([...outcomes]).toEqual(["BackupError"]);
    }
    rmSync(listLogNames(node.folder)[0]?.path ?? "");
    await expect(extract(node)).rejects.toMatchObject({ code: "uncovered" });
  });

  it("is refused at a damaged frame, while an index before the damage is restored", async () => {
    const { node } = await startSample();
    flipByte(listLogNames(node.folder)[1]?.path ?? "", -1);
    await expect(extract(node, { time: 450 })).rejects.toMatchObject({ code: "damaged" });
    expect(await extract(node, { index: 6 })).toMatchObject({ digest: node.digests.get(5) });
  });

  it("is refused if the replay does not reach the digest that the node reported", async () => {
    const { node } = await startSample();
    await node.write(600);
    await node.poll(600, 12_345);
    await expect(extract(node)).rejects.toMatchObject({ code: "damaged" });
  });
});

describe("a newer version", () => {
  it.for(["cluster version", "payload"])(
    "with its %s in the log is restored only before that entry",
    async (kind) => {
      const { node, backup } = await startSample();
      node.addUnapplied(
        kind === "payload" ? command(Uint8Array.of(0x93, 99, 0, 0x90)) : await upgrade(backup),
      );
      await node.poll(600);
      await expect(extract(node)).rejects.toMatchObject({
        code: "newerFormat",
        message: expect.stringContaining("--until 7"),
      });
      const options = { ...SELF, file: node.folder, directory: newDirectory(), clusterId: "c2" };
      expect((await restoreBackup({ ...options, until: { index: 7 } })).backup.digest).toBe(
        node.digests.get(6),
      );
    },
  );

  it("of the cluster in a backup is refused by a restore, although its counters can be read", async () => {
    const { node, backup } = await startSample();
    await node.apply(await upgrade(backup));
    const file = await node.backUp();
    const restoring = restoreBackup({ ...SELF, file, directory: newDirectory(), clusterId: "c2" });
    await expect(restoring).rejects.toMatchObject({ code: "newerFormat" });
    expect(await extract(node)).toMatchObject({ from: file });
  });
});

describe("the self-test", () => {
  it("replays the previous backup into the new one, unless a gap separates them", async () => {
    const { node, backup } = await startSample();
    expect(await replayToBackup(node.folder, backup, scratchFile())).toBe("uncovered");
    expect(await replayToBackup(node.folder, await node.backUp(), scratchFile())).toBe("equal");
    await node.write(600);
    await node.leaveGap();
    await node.poll(700);
    expect(await replayToBackup(node.folder, await node.backUp(), scratchFile())).toBe("uncovered");
  });

  it("fails if the new backup has another state at the same index", async () => {
    const { node } = await startSample();
    const other = await ArchivedNode.start();
    for (const time of [100, 200]) await other.write(time, { kind: "add", key: "other", by: 1n });
    await expect(replayToBackup(node.folder, await other.backUp(), scratchFile())).rejects.toMatchObject({
      code: "damaged",
    });
  });
});
