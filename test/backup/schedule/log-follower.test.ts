import { rmSync } from "node:fs";
import { afterEach, describe, expect, it, vi } from "vitest";
import { LogFollower } from "../../../src/backup/schedule/log-follower.ts";
import { LogHistory } from "../../../src/backup/schedule/log-history.ts";
import { LogSources } from "../../../src/backup/schedule/log-sources.ts";
import { BadResponse, type LogPage, NodeClient, NoResponse } from "../../../src/client/index.ts";
import { realDisk } from "../../../src/store/disk.ts";
import { LogWriter, listLogNames, listStretches } from "../../../src/store/index.ts";
import { makeFolder } from "../schedule-kit.ts";
import { backup, HOUR_MS, manifest, page } from "../schedule-samples.ts";

const ENTRIES = new Uint8Array([1]);

afterEach(() => void vi.restoreAllMocks());

/** A follower of the nodes `a` and `b`, whose directory has a backup at index 10. A node without a response is down. */
async function startFollower() {
  const folder = makeFolder();
  const world = { nowMs: 0, isFull: false, finished: 0, asked: [] as string[] };
  let responses: Readonly<Record<string, LogPage | Error>> = {};
  vi.spyOn(performance, "now").mockImplementation(() => world.nowMs);
  vi.spyOn(NodeClient.prototype, "backupLog").mockImplementation(async function (
    this: NodeClient,
    { after },
  ) {
    if (after !== undefined) world.asked.push(`${this.url} ${after}`);
    const response = responses[this.url] ?? new NoResponse(this.url, new Error("down"));
    if (response instanceof Error) throw response;
    return response;
  });
  const history = new LogHistory([backup(10, 1)], undefined);
  const follower = new LogFollower({
    folder,
    history,
    output: { warn: () => undefined },
    sources: new LogSources(() => ({ url: ["a", "b"] })),
    writer: await LogWriter.open(folder),
    reserve: () => (world.isFull ? Promise.reject(new Error("full")) : Promise.resolve()),
    shippedUntil: () => undefined,
    onFinished: () => void world.finished++,
  });
  const poll = async (next: typeof responses, afterMs = 1_000): Promise<void> => {
    responses = next;
    world.nowMs += afterMs;
    await follower.poll(new AbortController().signal);
  };
  const pollBoth = (response: LogPage): Promise<void> => poll({ a: response, b: response });
  const listRanges = (): number[][] =>
    listStretches(folder).map(({ start, end }) => [start.index, end.index]);
  return { folder, world, history, follower, poll, pollBoth, listRanges };
}

describe("the follower of a cluster's log", () => {
  it("asks the nodes in turn, and leaves out one that has failed until a probe succeeds", async () => {
    const { world, poll, pollBoth } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    for (const at of [12, 13, 14]) await poll({ a: page(at, { entries: ENTRIES }) });
    expect(world.asked.splice(0)).toEqual(["a 10", "b 11", "a 11", "a 12", "a 13"]);
    for (let polls = 0; polls < 6; polls++) await pollBoth(page(14));
    expect(world.asked).toContain("b 14");
  });

  it("does not ask nodes of 2.0 every second", async () => {
    const { world, poll } = await startFollower();
    const notFound = new BadResponse(404, undefined);
    for (let polls = 0; polls < 4; polls++) await poll({ a: notFound, b: notFound });
    expect(world.asked).toEqual(["a 10", "b 10"]);
  });

  it("finishes the last file a minute after the cluster is gone, with the time until which it was idle", async () => {
    const { folder, world, poll, pollBoth } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    await pollBoth(page(11, { time: HOUR_MS + 9_000 }));
    await poll({});
    expect(world.finished).toBe(0);
    await poll({}, 60_000);
    expect(world.finished).toBe(1);
    expect(listLogNames(folder)).toMatchObject([{ end: { index: 11, time: HOUR_MS + 9_000 } }]);
  });

  it("keeps its position and its reported time while the disk is full", async () => {
    const { world, follower, pollBoth, listRanges } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    const next = page(12, { entries: ENTRIES, time: 2 * HOUR_MS });
    world.isFull = true;
    await pollBoth(next);
    expect([follower.copiedUntil, follower.isCopying]).toEqual([HOUR_MS, false]);
    world.isFull = false;
    await pollBoth(next);
    expect([follower.copiedUntil, world.asked.at(-1), listRanges()]).toEqual([
      2 * HOUR_MS,
      "a 11",
      [[10, 12]],
    ]);
  });

  it("reports the time of the last backup while the log after it is deleted for lack of room", async () => {
    const { history, follower, pollBoth } = await startFollower();
    follower.recordBackupTime(HOUR_MS);
    await pollBoth(page(11, { entries: ENTRIES, time: 6 * HOUR_MS }));
    history.dropLog(10);
    expect(follower.copiedUntil).toBe(6 * HOUR_MS);
    history.dropLog(11);
    await pollBoth(page(12, { entries: ENTRIES, time: 7 * HOUR_MS }));
    expect(follower.copiedUntil).toBe(HOUR_MS);
    history.addBackup(manifest(12));
    await pollBoth(page(13, { entries: ENTRIES, time: 8 * HOUR_MS }));
    expect(follower.copiedUntil).toBe(8 * HOUR_MS);
  });

  it("has no gap while one node has the entries, and reports no progress after a gap until there is a backup", async () => {
    const { history, follower, poll, pollBoth, listRanges } = await startFollower();
    const gone = page(50, { status: "gone", time: 2 * HOUR_MS });
    for (const at of [11, 12, 13, 14]) await poll({ a: gone, b: page(at, { entries: ENTRIES }) });
    for (let polls = 0; polls < 2; polls++) await pollBoth(gone);
    expect(listRanges()).toEqual([[10, 14]]);
    await pollBoth(gone);
    await pollBoth(page(51, { entries: ENTRIES, time: 3 * HOUR_MS }));
    expect([listRanges().at(-1), history.needsBackup, follower.copiedUntil]).toEqual([
      [50, 51],
      true,
      HOUR_MS,
    ]);
    history.addBackup(manifest(51));
    await pollBoth(page(51, { time: 4 * HOUR_MS }));
    expect(follower.copiedUntil).toBe(4 * HOUR_MS);
  });

  it("does not continue a file after a gap, even if its first frame could not be written", async () => {
    const { pollBoth, listRanges } = await startFollower();
    const create = realDisk.create;
    vi.spyOn(realDisk, "create").mockImplementationOnce(async (path) => {
      const file = await create(path);
      vi.spyOn(file, "sync").mockRejectedValueOnce(new Error("ENOSPC"));
      return file;
    });
    await pollBoth(page(11, { entries: ENTRIES }));
    for (let polls = 0; polls < 3; polls++) await pollBoth(page(50, { status: "gone" }));
    expect(listRanges()).toEqual([
      [10, 10],
      [50, 50],
    ]);
  });

  it("continues after a gap from a backup that was made meanwhile", async () => {
    const { history, pollBoth, listRanges } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    history.addBackup(manifest(40));
    for (let polls = 0; polls < 3; polls++) await pollBoth(page(50, { status: "gone" }));
    await pollBoth(page(50, { entries: ENTRIES }));
    expect([listRanges().at(-1), history.needsBackup]).toEqual([[40, 50], false]);
  });

  it("begins a gap if its open file is deleted, and stops counting that file's writes", async () => {
    const { folder, history, follower, poll, pollBoth, listRanges } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    await poll({ a: page(12, { entries: ENTRIES, time: 2 * HOUR_MS }) }, 60_000);
    expect(follower.copiedUntil).toBe(2 * HOUR_MS);
    for (const { path, end } of listLogNames(folder)) if (end === undefined) rmSync(path);
    await pollBoth(page(13, { entries: ENTRIES, time: 3 * HOUR_MS }));
    expect(listRanges()).toEqual([
      [10, 11],
      [12, 13],
    ]);
    expect([history.needsBackup, follower.copiedUntil, follower.isCopying]).toEqual([true, HOUR_MS, true]);
  });

  it("begins a stretch after a skipped entry, although the chain continues", async () => {
    const { history, pollBoth, listRanges } = await startFollower();
    await pollBoth(page(11, { entries: ENTRIES }));
    for (let polls = 0; polls < 3; polls++) await pollBoth(page(11, { skipped: 11 }));
    expect([listRanges().length, history.needsBackup]).toEqual([2, true]);
  });
});
