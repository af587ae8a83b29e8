import { beforeAll, describe, expect, it } from "vitest";
import { crc32c } from "../../src/base/index.ts";
import { chainHash, index, nodeId, term } from "../../src/raft/index.ts";
import { CorruptionError, IdentityError, NewerFormatError } from "../../src/store/errors.ts";
import { createLog, encodeAppend, Wal } from "../../src/store/log/wal.ts";
import {
  appendSeed,
  decodeRecords,
  encodeSegmentHeader,
  type LogRecord,
  readAppend,
  SEGMENT_HEADER_BYTES,
} from "../../src/store/log/wal-format.ts";
import { readLog } from "../../src/store/log/wal-read.ts";
import { IS_QUICK } from "../support/cases.ts";
import {
  type Contents,
  contentsAfter,
  EMPTY,
  entriesAfter,
  INITIAL_BASE,
  lastOf,
  OWNER,
  simpleWrite,
} from "./log-model.ts";
import { MemoryDisk } from "./memory-disk.ts";

const DIRECTORY = "/data";
const SEGMENTS = [1, 2, 3].map((number) => `/data/log/${String(number).padStart(20, "0")}.wal`);
const [FIRST, MIDDLE, LAST] = SEGMENTS as [string, string, string];

/** A log of three segments, one write for each append, and where the last segment's appends end. */
let sound: MemoryDisk;
let whole: Contents;
/** Bytes of zeros that stood behind the last append. */
let room = 0;
/** The contents after each append of the last segment, by the offset at which the append ends. */
const ends = new Map<number, Contents>();

async function read(disk: MemoryDisk) {
  const log = await readLog(disk, DIRECTORY, OWNER);
  return { ...log, contents: { hardState: log.shape.hardState, base: log.shape.base, entries: log.entries } };
}

/** What reading the log says of it: the error, or what is left. */
async function verdict(disk: MemoryDisk): Promise<unknown> {
  return read(disk).then(
    ({ contents, tornBytes }) => ({ contents, tornBytes }),
    (error: Error) => error.constructor,
  );
}

function damaged(path: string, change: (bytes: Buffer) => Buffer | undefined): MemoryDisk {
  const disk = sound.copy();
  disk.poke(path, change(Buffer.from(disk.peek(path) ?? Buffer.alloc(0))));
  return disk;
}

/** Where appends begin, and where the last one ends; room may follow. */
function appendsOf(bytes: Buffer): { readonly starts: readonly number[]; readonly end: number } {
  const starts: number[] = [];
  const seed = appendSeed(bytes);
  let at = SEGMENT_HEADER_BYTES;
  for (; at < bytes.length;) {
    const append = readAppend(bytes, at, seed);
    if (append.kind === "unwritten") break;
    if (append.kind !== "append") throw new Error("the fixture is damaged");
    starts.push(at);
    at = append.end;
  }
  return { starts, end: at };
}

function appendStarts(bytes: Buffer): readonly number[] {
  return appendsOf(bytes).starts;
}

beforeAll(async () => {
  sound = new MemoryDisk();
  await createLog(sound, DIRECTORY, { owner: OWNER, base: INITIAL_BASE });
  const wal = await Wal.open(
    { disk: sound, directory: DIRECTORY, owner: OWNER, segmentBytes: 1_200 },
    await read(sound),
  );
  whole = EMPTY;
  for (let at = 0; at < 14; at++) {
    const write = simpleWrite(whole);
    const before = whole;
    whole = contentsAfter(whole, write);
    await wal.append({ seq: at, ...write });
    const bytes = sound.peek(LAST);
    if (bytes === undefined) continue;
    if (ends.size === 0) ends.set(appendStarts(bytes)[1] ?? 0, before);
    ends.set(appendsOf(bytes).end, whole);
  }
  const last = sound.peek(LAST) ?? Buffer.alloc(0);
  room = last.length - appendsOf(last).end;
  sound.poke(LAST, last.subarray(0, last.length - room));
});

/** Bytes from one place to the next that is damaged; prime, so that all bits of a byte have their turn. */
const STEP = IS_QUICK ? 37 : 1;

describe("reading a damaged log", () => {
  it("returns every entry of the undamaged fixture (control)", async () => {
    expect(sound.paths()).toEqual(SEGMENTS);
    expect(ends.size).toBeGreaterThan(3);
    expect(await verdict(sound)).toEqual({ contents: whole, tornBytes: 0 });
  });

  it("loses no entry if a bit is flipped in the preallocated space after the last append", async () => {
    expect(room).toBeGreaterThan(10);
    const end = sound.peek(LAST)?.length ?? 0;
    for (let at = 0; at < room; at += STEP) {
      const disk = damaged(LAST, (copy) => {
        const longer = Buffer.concat([copy], end + room);
        longer[end + at] = 1 << (at % 8);
        return longer;
      });
      expect(await verdict(disk)).toEqual({ contents: whole, tornBytes: room });
    }
  });

  it("fails for a flipped bit before the last append, and drops the last append as torn for a flip inside it", async () => {
    let torn = 0;
    for (const path of SEGMENTS) {
      const bytes = sound.peek(path) ?? Buffer.alloc(0);
      const lastStart = path === LAST ? (appendStarts(bytes).at(-1) ?? 0) : Number.POSITIVE_INFINITY;
      for (let at = 0; at < bytes.length; at += STEP) {
        for (const bit of [at % 8, 7]) {
          const found = await verdict(
            damaged(path, (copy) => {
              copy[at] = (copy[at] ?? 0) ^ (1 << bit);
              return copy;
            }),
          );
          if (at < lastStart) {
            expect(found, `${path} at ${at}`).toBe(CorruptionError);
          } else {
            torn += 1;
            expect(found, `${path} at ${at}`).toEqual({
              contents: ends.get(lastStart),
              tornBytes: bytes.length - lastStart,
            });
          }
        }
      }
    }
    expect(torn).toBeGreaterThan(100 / STEP);
  });

  it("drops the torn tail of a truncated last segment, but fails if an earlier segment is truncated", async () => {
    const bytes = sound.peek(LAST) ?? Buffer.alloc(0);
    const opening = Math.min(...ends.keys());
    for (let length = 0; length < bytes.length; length += STEP) {
      const found = await verdict(damaged(LAST, (copy) => copy.subarray(0, length)));
      if (length < opening) {
        expect(found, `cut to ${length}`).toBe(CorruptionError);
        continue;
      }
      const end = Math.max(...[...ends.keys()].filter((at) => at <= length));
      expect(found, `cut to ${length}`).toEqual({ contents: ends.get(end), tornBytes: length - end });
    }
    for (const path of [FIRST, MIDDLE]) {
      const full = sound.peek(path)?.length ?? 0;
      for (let length = 0; length < full; length += STEP) {
        expect(await verdict(damaged(path, (copy) => copy.subarray(0, length))), `${path} to ${length}`).toBe(
          CorruptionError,
        );
      }
    }
  });

  it("ignores zeros at the end of the last segment as preallocated space, but fails as corrupt on zeros before an append", async () => {
    const extended = damaged(LAST, (copy) => Buffer.concat([copy, Buffer.alloc(5_000)]));
    expect(await verdict(extended)).toEqual({ contents: whole, tornBytes: 0 });
    const start = [...ends.keys()].sort((a, b) => a - b)[1] ?? 0;
    const holed = damaged(LAST, (copy) => copy.fill(0, start, [...ends.keys()].sort((a, b) => a - b)[2]));
    await expect(read(holed)).rejects.toThrow(/only zeros follow|append header is missing|checksum/);
    expect(await verdict(holed)).toBe(CorruptionError);
    const sealed = damaged(MIDDLE, (copy) => Buffer.concat([copy, Buffer.alloc(64)]));
    expect(await verdict(sealed)).toBe(CorruptionError);
  });

  it("fails if the first segment, a middle segment or all segments are missing", async () => {
    await expect(read(damaged(FIRST, () => undefined))).rejects.toThrow(
      expect.toBeMessage("first segment missing"),
    );
    await expect(read(damaged(MIDDLE, () => undefined))).rejects.toThrow(
      expect.toBeMessage("middle segment missing"),
    );
    const none = sound.copy();
    for (const path of SEGMENTS) none.poke(path, undefined);
    await expect(read(none)).rejects.toThrow(expect.toBeMessage("log missing"));
  });

  it("fails if a segment is a copy of another segment", async () => {
    const swapped = damaged(MIDDLE, () => sound.peek(FIRST));
    await expect(read(swapped)).rejects.toThrow(expect.toBeMessage("segment misnamed"));
  });

  it("fails if the second-to-last segment is an older copy that lacks its last append", async () => {
    const bytes = sound.peek(MIDDLE) ?? Buffer.alloc(0);
    const older = damaged(MIDDLE, (copy) => copy.subarray(0, appendStarts(bytes).at(-1)));
    await expect(read(older)).rejects.toThrow(expect.toBeMessage("appends missing"));
  });

  it("fails if an earlier segment's length differs from the length that the next segment records", async () => {
    const bytes = sound.peek(MIDDLE) ?? Buffer.alloc(0);
    const seed = appendSeed(bytes);
    const start = appendStarts(bytes).at(-1) ?? 0;
    const append = readAppend(bytes, start, seed);
    if (append.kind !== "append") throw new Error("the fixture is damaged");
    // It says the same, with one record more that changes nothing.
    const longer = encodeAppend([...decodeRecords(append.payload), { kind: "close" }], append.number, seed);
    const replaced = damaged(MIDDLE, (copy) => Buffer.concat([copy.subarray(0, start), longer]));
    await expect(read(replaced)).rejects.toThrow(expect.toBeMessage("previous segment length wrong"));
  });

  it("fails if the vote, last index or compaction point that a segment repeats at its start differs from the preceding segments", async () => {
    const bytes = sound.peek(LAST) ?? Buffer.alloc(0);
    const seed = appendSeed(bytes);
    const opening = readAppend(bytes, SEGMENT_HEADER_BYTES, seed);
    if (opening.kind !== "append") throw new Error("the fixture is damaged");
    const [restated] = decodeRecords(opening.payload);
    if (restated?.kind !== "restate") throw new Error("the fixture does not restate");
    const { hardState, last, base } = restated;
    const others: [LogRecord, string][] = [
      [{ ...restated, hardState: { ...hardState, vote: nodeId("n2") } }, "restated hard state differs"],
      [{ ...restated, last: { ...last, index: index(last.index + 1) } }, "restated end differs"],
      [{ ...restated, base: { ...base, chain: 1 } }, "restated base differs"],
    ];
    for (const [record, name] of others) {
      const other = encodeAppend([record], opening.number, seed);
      const disk = damaged(LAST, (copy) =>
        Buffer.concat([copy.subarray(0, SEGMENT_HEADER_BYTES), other, copy.subarray(opening.end)]),
      );
      await expect(read(disk)).rejects.toThrow(expect.toBeMessage(name));
    }
  });

  it("reports the file, the offset and the remedy in the corruption error", async () => {
    const disk = damaged(MIDDLE, (copy) => {
      copy[200] = (copy[200] ?? 0) ^ 1;
      return copy;
    });
    const error = await read(disk).catch((caught: unknown) => caught);
    expect(error).toBeInstanceOf(CorruptionError);
    expect((error as CorruptionError).file).toBe("log/00000000000000000002.wal");
    expect((error as CorruptionError).offset).toBe(80);
    expect((error as Error).message).toBeMessage("append damaged");
  });

  it("drops a truncated last append as a torn write, even if its client data looks like a valid later append", async () => {
    const foreign = encodeAppend(
      [{ kind: "close" }],
      99,
      appendSeed(
        encodeSegmentHeader(
          { ...OWNER, incarnation: "f".repeat(32) },
          { segment: 3, firstAppend: 1, previousBytes: 0 },
        ),
      ),
    );
    const data = Buffer.concat([foreign, Buffer.alloc(20, 7)]);
    const body = { kind: "command", data, crc: crc32c(data) } as const;
    const id = { index: index(lastOf(whole).index + 1), term: whole.hardState.term };
    const entry = { ...id, ...body, chain: chainHash(lastOf(whole).chain, id, body) };
    const disk = sound.copy();
    const wal = await Wal.open({ disk, directory: DIRECTORY, owner: OWNER }, await read(disk));
    await wal.append({ seq: 1, append: [entry] });
    expect((await read(disk)).entries.at(-1)).toMatchObject({ index: id.index });
    const bytes = disk.peek(LAST) ?? Buffer.alloc(0);
    disk.poke(LAST, bytes.subarray(0, appendsOf(bytes).end - 1));
    expect(await verdict(disk)).toMatchObject({ contents: whole });
  });
});

describe("a log with valid checksums", () => {
  /** A log of one segment that goes on with these records. */
  async function withRecords(
    appends: readonly (readonly LogRecord[])[],
    numbers = [2, 3, 4],
  ): Promise<MemoryDisk> {
    const disk = new MemoryDisk();
    await createLog(disk, DIRECTORY, { owner: OWNER, base: INITIAL_BASE });
    const bytes = disk.peek(FIRST) ?? Buffer.alloc(0);
    const seed = appendSeed(bytes);
    disk.poke(
      FIRST,
      Buffer.concat([bytes, ...appends.map((records, at) => encodeAppend(records, numbers[at] ?? 0, seed))]),
    );
    return disk;
  }
  const hardState = { term: term(1), vote: undefined, commit: index(0) };
  const records = (): LogRecord[] => {
    const entries = entriesAfter({ ...EMPTY, hardState }, 3);
    return [
      { kind: "hardState", hardState },
      ...entries.map((entry): LogRecord => ({ kind: "entry", entry })),
    ];
  };

  it("is rejected as corrupt if its appends, indexes, terms, commit index or compactions are inconsistent", async () => {
    const [state, first, second, third] = records() as [LogRecord, LogRecord, LogRecord, LogRecord];
    expect(
      await verdict(
        await withRecords([
          [state, first],
          [second, third],
        ]),
      ),
    ).toMatchObject({ tornBytes: 0 });
    if (first.kind !== "entry" || first.entry.kind !== "command")
      throw new Error("the fixture is no command");
    const altered: LogRecord = { kind: "entry", entry: { ...first.entry, data: new Uint8Array(40).fill(9) } };
    const broken: [readonly (readonly LogRecord[])[], string, number[]?][] = [
      [[[state, first], [second]], "append skipped", [2, 4]],
      [[[state, first], [second]], "append repeated", [2, 2]],
      [[[state, first, third]], "read entry out of sequence"],
      [[[state, altered]], "read entry data damaged"],
      [[[first, second]], "read entry of later term"],
      [
        [[state, first], [{ kind: "hardState", hardState: { ...hardState, commit: index(2) } }]],
        "read commit beyond log",
      ],
      [[[{ kind: "hardState", hardState: { ...hardState, term: term(5) } }, state]], "read term goes back"],
      [
        [[state, { kind: "compact", base: { ...INITIAL_BASE, index: index(7), term: term(1) } }]],
        "read compaction beyond log",
      ],
      [
        [[state, first, { kind: "compact", base: { ...INITIAL_BASE, index: index(1), term: term(1) } }]],
        "read compaction hash wrong",
      ],
    ];
    for (const [appends, name, numbers] of broken) {
      const disk = await withRecords(appends, numbers);
      await expect(read(disk)).rejects.toThrow(expect.toBeMessage(name));
      expect(await verdict(disk)).toBe(CorruptionError);
    }
  });

  it("is rejected if its hash chain is broken", async () => {
    const [state, first] = records() as [LogRecord, LogRecord];
    const other = entriesAfter(
      { ...EMPTY, hardState, entries: entriesAfter({ ...EMPTY, hardState }, 1, 7) },
      1,
    )[0];
    if (other === undefined) throw new Error("the fixture is empty");
    await expect(read(await withRecords([[state, first, { kind: "entry", entry: other }]]))).rejects.toThrow(
      expect.toBeMessage("read chain broken"),
    );
  });

  it("is reported as a newer format, not as corrupt, if it has an unknown record kind or version", async () => {
    const disk = await withRecords([records()]);
    const bytes = Buffer.from(disk.peek(FIRST) ?? Buffer.alloc(0));
    const unknown = encodeAppend([{ kind: "close" }], 3, appendSeed(bytes));
    unknown[20] = 200;
    unknown.writeUInt32LE(crc32c(unknown.subarray(8), appendSeed(bytes)), 4);
    disk.poke(FIRST, Buffer.concat([bytes, unknown]));
    await expect(read(disk)).rejects.toThrow(NewerFormatError);
    await expect(read(disk)).rejects.toThrow(expect.toBeMessage("record kind newer"));

    bytes.writeUInt32LE(2, 8);
    bytes.writeUInt32LE(crc32c(bytes.subarray(0, 76)), 76);
    disk.poke(FIRST, bytes);
    await expect(read(disk)).rejects.toThrow(NewerFormatError);
    await expect(read(disk)).rejects.toThrow(expect.toBeMessage("log format newer"));
  });

  it("is refused when it is opened with another cluster ID or another incarnation (data directory ID)", async () => {
    const elsewhere = { ...OWNER, clusterId: "other" };
    await expect(readLog(sound, DIRECTORY, elsewhere)).rejects.toMatchObject({ code: "otherCluster" });
    const reborn = { ...OWNER, incarnation: "f".repeat(32) };
    await expect(readLog(sound, DIRECTORY, reborn)).rejects.toMatchObject({ code: "otherIncarnation" });
    await expect(readLog(sound, DIRECTORY, reborn)).rejects.toThrow(IdentityError);
  });
});
