import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { defined } from "../../../src/base/index.ts";
import { listLogNames, listStretches, readFrames } from "../../../src/store/archive/listing.ts";
import { decodeEntries, type LogStart } from "../../../src/store/archive/log-format.ts";
import { LogWriter } from "../../../src/store/archive/log-writer.ts";
import { type Disk, realDisk } from "../../../src/store/disk.ts";
import { some } from "../../support/cases.ts";
import { appendFrame, START } from "./sample-log.ts";

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "raftally-archive-"));
});

afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

/** The payloads of each stretch, joined. */
function readTexts(): string[] {
  return listStretches(folder).map(({ files }) =>
    files
      .flatMap((file) => readFrames(file))
      .flatMap(decodeEntries)
      .map((entry) => (entry.kind === "command" ? Buffer.from(entry.data).toString() : ""))
      .join(""),
  );
}

async function writeFile(writer: LogWriter, after: LogStart, text: string): Promise<LogStart> {
  const end = await appendFrame(writer, after, [text], 1_000);
  await writer.finish();
  return end;
}

async function writeThreeFrames(): Promise<{ writer: LogWriter; ends: number[] }> {
  const writer = await LogWriter.open(folder);
  const ends: number[] = [];
  let after = START;
  for (const texts of [["a", "b"], ["c"], []]) {
    after = await appendFrame(writer, after, texts, 1_000 + ends.length);
    ends.push(writer.bytes);
  }
  return { writer, ends };
}

function* cutAndDamage(intact: Buffer): Generator<{ at: number; bytes: Buffer }> {
  for (let at = 0; at < intact.length; at++) {
    yield { at, bytes: intact.subarray(0, at) };
    yield { at, bytes: Buffer.from(intact).fill(intact.readUInt8(at) ^ 0x10, at, at + 1) };
  }
}

describe("the archived log's files", () => {
  it("are refused or omitted if a finished one is cut or damaged at any byte", async () => {
    await (await writeThreeFrames()).writer.finish();
    expect(readTexts()).toEqual(["abc"]);
    const { path } = defined(listLogNames(folder)[0], "the file");
    for (const { at, bytes } of cutAndDamage(readFileSync(path))) {
      writeFileSync(path, bytes);
      if (listStretches(folder).length > 0)
        expect(readTexts, `byte ${at}`).toThrow(expect.objectContaining({ code: "damaged" }));
    }
  });

  it("keep exactly the frames before the damage if an open one is cut or damaged at any byte", async () => {
    const { writer, ends } = await writeThreeFrames();
    const { path } = defined(listLogNames(folder)[0], "the file");
    const intact = readFileSync(path);
    await writer.finish();
    for (const { at, bytes } of some([...cutAndDamage(intact)])) {
      for (const name of readdirSync(folder)) rmSync(join(folder, name));
      writeFileSync(path, bytes);
      const frames = ends.filter((end) => end <= at).length;
      const expected = { text: ["", "ab", "abc"][frames], time: [0, 1_000, 1_001][frames] };
      const found = () => ({ text: readTexts().join(), time: listStretches(folder)[0]?.end.time ?? 0 });
      expect(found(), `byte ${at}`).toEqual(expected);
      await LogWriter.open(folder);
      expect(found(), `byte ${at}, after a restart`).toEqual(expected);
      expect(listLogNames(folder).filter(({ end }) => end === undefined)).toEqual([]);
    }
  });

  it.each<[string, Partial<LogStart>, string[]]>([
    ["a member has joined", { incarnations: [...START.incarnations, "b".repeat(32)] }, ["ab"]],
    ["an index is missing", { index: 9 }, ["a", "b"]],
    ["the chain hash differs", { chain: 1 }, ["a", "b"]],
    ["an entry was skipped", { skipped: 8 }, ["a", "b"]],
    ["the cluster was restored", { clusterId: "shop-2" }, ["a", "b"]],
    ["the cluster was emptied", { incarnations: ["b".repeat(32)] }, ["a", "b"]],
  ])("form the right stretches if %s", async (_, change, expected) => {
    const writer = await LogWriter.open(folder);
    await writeFile(writer, { ...(await writeFile(writer, START, "a")), ...change }, "b");
    expect(readTexts()).toEqual(expected);
  });

  it("are readable only by their owner", async () => {
    await writeFile(await LogWriter.open(folder), START, "a");
    expect(listLogNames(folder).map(({ path }) => statSync(path).mode & 0o777)).toEqual([0o600]);
  });

  it("stay in order when the clock goes back between two runs", async () => {
    const end = await writeFile(await LogWriter.open(folder), START, "a");
    vi.spyOn(Date, "now").mockReturnValue(1_000);
    await writeFile(await LogWriter.open(folder), end, "b");
    expect(readTexts()).toEqual(["ab"]);
  });

  it("are read under their new name if they were finished after the listing", async () => {
    const { writer } = await writeThreeFrames();
    const file = defined(listStretches(folder)[0]?.files[0], "the file");
    await writer.finish();
    expect(readFrames(file)).toHaveLength(3);
  });

  it("ignore the open version of a finished file, which a copy without deletions leaves behind", async () => {
    const writer = await LogWriter.open(folder);
    const end = await appendFrame(writer, START, ["a"], 1_000);
    const { path } = defined(listLogNames(folder)[0], "the file");
    copyFileSync(path, join(folder, "copy"));
    await writeFile(writer, end, "b");
    copyFileSync(join(folder, "copy"), path);
    expect(readTexts()).toEqual(["ab"]);
  });

  it("lose nothing when a write fails halfway and a shorter frame follows", async () => {
    let isFull = false;
    const create: Disk["create"] = async (path) => {
      const file = await realDisk.create(path);
      const write = file.write.bind(file);
      file.write = async (bytes, offset) => {
        await write(isFull ? bytes.subarray(0, -1) : bytes, offset);
        if (isFull) throw new Error("ENOSPC");
      };
      return file;
    };
    const writer = await LogWriter.open(folder, { ...realDisk, create });
    let end = START;
    for (const text of ["a", "b"]) {
      isFull = true;
      await expect(appendFrame(writer, end, [text, "never stored"], 1)).rejects.toThrow("ENOSPC");
      isFull = false;
      end = await appendFrame(writer, end, [text], 1);
    }
    await writer.finish();
    expect(readTexts()).toEqual(["ab"]);
    expect(readdirSync(folder)).toHaveLength(1);
  });
});
