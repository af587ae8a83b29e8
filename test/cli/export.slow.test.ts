import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { runCommandLine } from "../../src/cli/index.ts";
import {
  type ExportedCounter,
  FORMATS,
  type Format,
  formatFromExtension,
  formatLines,
} from "../../src/cli/shared/formats.ts";
import { oldBackup } from "../store/backup-source.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

async function textOf(rows: readonly ExportedCounter[], format: Format): Promise<string> {
  const lines: string[] = [];
  for await (const line of formatLines(rows, format)) lines.push(line);
  return lines.join("\n");
}

const ROWS: readonly ExportedCounter[] = [
  { key: "=1+1", value: -5n },
  { key: "'@home", value: 9_223_372_036_854_775_807n },
  { key: "a;=1+1", value: 2n },
  { key: 'a "b", c', value: 0n, expiresAt: Date.UTC(2030, 0, 31) },
];

describe("an export file", () => {
  it("has exact 64-bit values, escapes spreadsheet formulas, and quotes keys with separators", async () => {
    expect(await textOf(ROWS, "csv")).toBe(
      [
        "key,value,expires",
        "'=1+1,-5,",
        "''@home,9223372036854775807,",
        // Where lists are separated by semicolons, a spreadsheet would make a cell of what follows.
        '"a;=1+1",2,',
        '"a ""b"", c",0,2030-01-31T00:00:00.000Z',
      ].join("\n"),
    );
    expect(await textOf(ROWS, "jsonl")).toContain('{"key":"\'@home","value":9223372036854775807}');
  });

  it("in the JSON format is valid JSON with zero, one or several counters", async () => {
    expect(JSON.parse(await textOf([], "json"))).toEqual([]);
    expect(JSON.parse(await textOf(ROWS.slice(-1), "json"))).toEqual([
      { key: 'a "b", c', value: 0, expires: "2030-01-31T00:00:00.000Z" },
    ]);
    expect(JSON.parse(await textOf(ROWS, "json"))).toHaveLength(4);
  });

  it("never writes two different keys as the same CSV cell, or a key as a formula", async () => {
    const key = fc.string({
      unit: fc.constantFrom("'", "=", "a", '"', ",", " "),
      minLength: 1,
      maxLength: 5,
    });
    await fc.assert(
      fc.property(key, key, async (a, b) => {
        const [one, other] = [
          await textOf([{ key: a, value: 1n }], "csv"),
          await textOf([{ key: b, value: 1n }], "csv"),
        ];
        expect(one === other).toBe(a === b);
        expect(one.split("\n")[1]).not.toMatch(/^"?[=+\-@]/);
      }),
    );
  });

  it("gets its format from its extension, such as JSON Lines for .NDJSON, and none from .txt or a name without an extension", () => {
    expect(FORMATS.map((format) => formatFromExtension(`counts.${format}`))).toEqual(FORMATS);
    expect([
      formatFromExtension("a.NDJSON"),
      formatFromExtension("a.txt"),
      formatFromExtension("csv"),
    ]).toEqual(["jsonl", undefined, undefined]);
  });
});

describe("raftally export", () => {
  let directory: ReturnType<typeof temporaryDirectory>;
  let file = "";
  beforeAll(async () => {
    directory = temporaryDirectory();
    ({ file } = await oldBackup(directory.path, 40));
  });
  afterAll(() => directory.remove());

  it("exports all counters of a backup file, or only those of --match", async () => {
    const all = await raftally(["export", "--from-backup", file]);
    expect(all).toMatchObject({ exitCode: 0, out: "key,value,expires\nhits,39,\nvisitors,1," });
    expect(await raftally(["export", "-", "--from-backup", file])).toEqual(all);
    const some = await raftally(["export", "--from-backup", file, "--match", "v*", "--format", "jsonl"]);
    expect(some).toMatchObject({ exitCode: 0, out: '{"key":"visitors","value":1}' });
  });

  it("refuses a prefix that ends in * and matches nothing, and writes no file", async () => {
    const target = join(directory.path, "star.csv");
    expect(await raftally(["export", target, "--from-backup", file, "--prefix", "hi*"])).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("export: prefix with a star", "hi*"),
    });
    expect(existsSync(target)).toBe(false);
  });

  it("never overwrites a file, and leaves no partial file after a failure", async () => {
    const target = join(directory.path, "counts.tsv");
    expect(await raftally(["export", target, "--from-backup", file])).toMatchObject({ exitCode: 0, out: "" });
    expect(readFileSync(target, "utf8")).toBe("key\tvalue\texpires\nhits\t39\t\nvisitors\t1\t\n");
    expect((await raftally(["export", target, "--from-backup", file])).error).toBeMessage(
      "export: file exists",
      target,
    );
    const none = join(directory.path, "none.csv");
    expect(await raftally(["export", none, "--from-backup", target])).toMatchObject({
      exitCode: 1,
      error: expect.toBeMessage("export: not a backup", target),
    });
    expect(existsSync(none)).toBe(false);
    expect(readdirSync(directory.path).filter((name) => name.endsWith(".part"))).toEqual([]);
  });

  it.each(["x.xlsx", "x.XLS", "x.ods", "x.parquet", "x.csv.zip", "x.xml.gz", "x.backup"])(
    "refuses the file name %s, whose extension is an unsupported format, even with --format",
    async (name) => {
      const target = join(directory.path, name);
      for (const flags of [[], ["--format", "csv"]]) {
        const ran = await raftally(["export", target, "--from-backup", file, ...flags]);
        expect(ran).toMatchObject({ exitCode: 2, error: expect.stringContaining("export cannot write .") });
      }
      expect(existsSync(target)).toBe(false);
    },
  );

  it.each(["plain", "plain.txt", "plain.2030-01-31"])(
    "defaults to CSV for the file name %s, which names no format",
    async (name) => {
      await raftally(["export", join(directory.path, name), "--from-backup", file]);
      expect(readFileSync(join(directory.path, name), "utf8")).toMatch(/^key,value,expires\n/);
    },
  );

  it("to counts.jsonl.gz writes gzip-compressed JSON Lines", async () => {
    const target = join(directory.path, "counts.jsonl.gz");
    await raftally(["export", target, "--from-backup", file, "--match", "hits"]);
    expect(String(gunzipSync(readFileSync(target)))).toBe('{"key":"hits","value":39}\n');
  });

  it("from a backup in an old format warns that the export omits the deduplication IDs of a counter that has some", async () => {
    const { error } = await raftally(["export", "--from-backup", file]);
    expect(error).toContain("omits the events and once IDs of 1 counter (visitors)");
  });

  it("exits with 1 and exports nothing if --from-backup is a directory or not a backup", async () => {
    const refused = { exitCode: 1, out: "" };
    const none = join(directory.path, "none.txt");
    writeFileSync(none, "hits,39");
    expect(await raftally(["export", "--from-backup", none])).toMatchObject(refused);
    expect(await raftally(["export", "--from-backup", directory.path])).toMatchObject({
      ...refused,
      error: expect.toBeMessage("export: backup is a directory", directory.path),
    });
  });

  it("with --from-backup leaves no temporary file behind if stdout is closed in the middle of the export", async () => {
    const before = readdirSync(directory.path);
    const out = (line: string): void => {
      if (line.startsWith("hits")) throw new Error("closed");
    };
    const terminal = { out, error: () => undefined, ask: async () => undefined };
    await runCommandLine(["export", "--from-backup", file], {}, terminal).catch(() => undefined);
    expect(readdirSync(directory.path)).toEqual(before);
  });
});
