import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { crc32c } from "../../../src/base/index.ts";
import { type EntryBody, NO_CONFIGURATION } from "../../../src/raft/index.ts";
import { formatLogName, parseBackupName, parseLogName } from "../../../src/store/archive/file-names.ts";
import {
  decodeEntries,
  decodeLog,
  encodeEntries,
  encodeFrame,
  encodeStart,
  type LogMark,
} from "../../../src/store/archive/log-format.ts";
import { cases } from "../../support/cases.ts";
import { chainEntries, command, START } from "./sample-log.ts";

const anyBody = fc.oneof(
  fc.constant<EntryBody>({ kind: "noop" }),
  fc.uint8Array({ maxLength: 300 }).map(command),
  fc
    .integer({ min: 1, max: 20 })
    .map(
      (version): EntryBody => ({ kind: "configuration", configuration: { ...NO_CONFIGURATION, version } }),
    ),
);
const anyHash = fc.integer({ min: 0, max: 2 ** 52 - 1 });

function decodeAll(mark: LogMark, entries: Uint8Array): unknown {
  return decodeLog(Buffer.concat([encodeStart(START), encodeFrame(mark, entries)]), "file")?.frames.flatMap(
    decodeEntries,
  );
}

describe("the archived log's format", () => {
  it("returns any entries with their indexes, checksums and chain hashes", async () => {
    const anyFrame = fc.record({ bodies: fc.array(anyBody), term: anyHash, digest: anyHash, time: anyHash });
    const property = fc.property(fc.array(anyFrame), (frames) => {
      let last = { index: START.index, chain: START.chain };
      const written = frames.map(({ bodies, term, digest, time }) => {
        const entries = chainEntries(last, bodies, term);
        last = entries.at(-1) ?? last;
        return { mark: { index: last.index, chain: last.chain, digest, time }, entries };
      });
      const encoded = written.map(({ mark, entries }) => encodeFrame(mark, encodeEntries(entries)));
      const bytes = Buffer.concat([encodeStart(START), ...encoded]);
      const content = decodeLog(bytes, "file");
      expect(content).toMatchObject({ start: START, intactBytes: bytes.length });
      expect(content?.frames).toMatchObject(written.map(({ mark }) => mark));
      expect(content?.frames.map(decodeEntries)).toEqual(written.map(({ entries }) => entries));
    });
    await fc.assert(property, { numRuns: cases(200) });
  });

  it("refuses entries that were changed before their frame got its checksum", () => {
    const entries = chainEntries(START, [command("first"), { kind: "noop" }, command("last")]);
    const mark = { ...START, ...entries.at(-1), digest: 0, time: 0 };
    const intact = encodeEntries(entries);
    expect(decodeAll(mark, intact)).toEqual(entries);
    for (let at = 0; at < intact.length; at++) {
      const changed = Buffer.from(intact);
      changed.writeUInt8(changed.readUInt8(at) ^ 1, at);
      const refusal = expect.objectContaining({ name: "BackupError" });
      expect(() => decodeAll(mark, changed), `byte ${at}`).toThrow(refusal);
      expect(() => decodeAll(mark, intact.subarray(0, at)), `${at} bytes`).toThrow(refusal);
    }
  });

  it("refuses a newer format of the file or of an entry", () => {
    const newer = expect.objectContaining({ code: "newerFormat" });
    const header = encodeStart(START);
    header.writeUInt32LE(2, 8);
    header.writeUInt32LE(crc32c(header.subarray(0, -4)), header.length - 4);
    expect(() => decodeLog(header, "file")).toThrow(newer);
    const entry = encodeEntries(chainEntries(START, [{ kind: "noop" }])).fill(4, 0, 1);
    expect(() => decodeAll({ ...START, digest: 0, time: 0 }, entry)).toThrow(newer);
  });

  it("stores the end of a finished file in its name", async () => {
    const anyEnd = fc.option(fc.record({ index: anyHash, chain: anyHash, time: anyHash }), {
      nil: undefined,
    });
    const anyName = fc.record({ createdAt: fc.integer({ min: 0, max: 2 ** 46 }), end: anyEnd });
    await fc.assert(
      fc.property(anyName, (name) => void expect(parseLogName(formatLogName(name))).toEqual(name)),
    );
  });

  it.each([
    "raftally-2027-01-05T14-02-00.123Z.log",
    "raftally-2027-13-05T14-02-00.123Z.log.open",
    "raftally-2027-01-05T14-02-00.123Z-1-1-1.log.gz",
    "raftally-2027-01-05T14-02-00Z.backup.part",
  ])("takes %s for neither a log file nor a backup", (name) => {
    expect([parseLogName(name), parseBackupName(name)]).toEqual([undefined, undefined]);
  });
});
