import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type Entry, entryBytes } from "../../src/raft/index.ts";
import { CorruptionError } from "../../src/store/errors.ts";
import { createLog, Wal } from "../../src/store/log/wal.ts";
import { readLog } from "../../src/store/log/wal-read.ts";
import { loadChunks } from "../../src/store/log/wal-unloaded.ts";
import { contentsAfter, EMPTY, INITIAL_BASE, OWNER, randomWrite } from "./log-model.ts";
import { MemoryDisk } from "./memory-disk.ts";

const DIRECTORY = "/data";
const BYTES_MAX = 300;

it("reading a log with a memory limit loads only the latest entries, and the rest can be streamed from disk", async () => {
  let unloadedLogs = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const prng = new Prng(seed);
    const disk = new MemoryDisk();
    await createLog(disk, DIRECTORY, { owner: OWNER, base: INITIAL_BASE });
    const options = { disk, directory: DIRECTORY, owner: OWNER, segmentBytes: 700 };
    const wal = await Wal.open(options, await readLog(disk, DIRECTORY, OWNER));
    let log = EMPTY;
    for (let seq = 1; seq <= 40; seq++) {
      const write = randomWrite(log, prng);
      await wal.append({ seq, ...write });
      log = contentsAfter(log, write);
    }
    await wal.close();

    const found = await readLog(disk, DIRECTORY, OWNER, { bytesMax: BYTES_MAX });
    const { unloaded = log.base, entries } = found;
    const loadable = { ...found, base: log.base, load: wal.read.bind(wal) };
    const streamed: Entry[] = [];
    for await (const chunk of loadChunks(loadable, log.base.index)) streamed.push(...chunk);
    expect(streamed).toEqual(log.entries);
    expect(entries).toEqual(log.entries.slice(unloaded.index - log.base.index));
    expect(unloaded.index).toBeLessThanOrEqual(log.hardState.commit);
    const committed = entries.filter((entry) => entry.index <= log.hardState.commit);
    expect(committed.reduce((sum, entry) => sum + entryBytes(entry), 0)).toBeLessThanOrEqual(BYTES_MAX);
    if (unloaded === log.base) continue;
    unloadedLogs++;
    await expect(loadChunks({ ...loadable, load: async () => [] }, log.base.index).next()).rejects.toThrow(
      CorruptionError,
    );
    const earlier = log.entries.slice(0, unloaded.index - log.base.index);
    const change = earlier.findLast(({ kind }) => kind === "configuration");
    expect(unloaded).toMatchObject({
      chain: earlier.at(-1)?.chain,
      configurationIndex: change?.index ?? log.base.configurationIndex,
    });
  }
  expect(unloadedLogs).toBeGreaterThan(3);
});
