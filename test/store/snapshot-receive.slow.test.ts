import { describe, expect, it } from "vitest";
import { flip } from "./real-log.ts";
import { bytes, filesOf, manifest, openSnapshots, prepareSnapshotHome } from "./snapshot-home.ts";

prepareSnapshotHome();

describe("receiving a snapshot", () => {
  it.each<[string, (bytes: Buffer) => Buffer]>([
    ["a flipped bit", (good) => flip(good, 5_000)],
    ["a flipped bit in the first chunk", (good) => flip(good, 30)],
    ["its last byte missing", (good) => good.subarray(0, -1)],
    ["a byte too many", (good) => Buffer.concat([good, Buffer.of(0)])],
    ["the right length but wrong content", (good) => Buffer.alloc(good.length, 1)],
    ["no bytes", () => Buffer.alloc(0)],
  ])("rejects a transfer with %s, and restarts from offset 0", async (_name, spoil) => {
    const snapshots = await openSnapshots();
    const spoilt = spoil(Buffer.from(bytes));
    const bad = await snapshots.receive(manifest);
    for (let at = 0; at < spoilt.length; at += 3_000) await bad.write(spoilt.subarray(at, at + 3_000));
    expect(await bad.finish()).toBe(false);
    expect(filesOf()).toEqual([]);
    const good = await snapshots.receive(manifest);
    expect(good.offset).toBe(0);
    await good.write(bytes);
    expect(await good.finish()).toBe(true);
  });
});
