/** Files as people, programs and spreadsheets save them, into a node in memory behind the real API. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type ApiServer, createApi, serveApi } from "../../../src/api/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { type Ran, raftally } from "../terminal.ts";

let directory: ReturnType<typeof temporaryDirectory>;
let service: MemoryService;
let server: ApiServer;
beforeEach(async () => {
  directory = temporaryDirectory();
  service = new MemoryService();
  const api = createApi(service, { onFatal: (error) => expect.fail(String(error)) });
  server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  const url = `http://127.0.0.1:${server.port}`;
  service.about = { apiUrl: url, leader: { id: service.id, url } };
});
afterEach(async () => {
  await server.close(0);
  directory.remove();
});

function imported(content: string | Uint8Array, ...flags: readonly string[]): Promise<Ran> {
  return importWith({}, content, flags);
}

async function importWith(
  environment: Readonly<Record<string, string>>,
  content: string | Uint8Array,
  flags: readonly string[],
): Promise<Ran> {
  const file = join(directory.path, "counts");
  writeFileSync(file, content);
  return await raftally(
    ["import", file, "--yes", "--url", `http://127.0.0.1:${server.port}`, ...flags],
    environment,
  );
}

function values(...keys: readonly string[]): unknown[] {
  return keys.map((key) => service.counter(key)?.value);
}

const UTF16 = Buffer.from("\ufeffkey\tvalue\r\ncafé\t7\r\n", "utf16le");

describe("raftally import, without format options,", () => {
  it.each<readonly [string, string | Uint8Array, Readonly<Record<string, bigint>>]>([
    [
      "imports the right counters from the CSV that psql --csv writes",
      "key,value\na,1\nb,-2\n",
      { a: 1n, b: -2n },
    ],
    [
      "imports the right counters from CSV with semicolons and German numbers",
      "key;value\r\na;1.234.567\r\nb;1.234\r\n",
      { a: 1_234_567n, b: 1_234n },
    ],
    [
      "exits with 1 for a file that has only a title line and a header",
      "Visits 2026,,\n,,\npage,Value,\n",
      {},
    ],
    [
      "imports the right counters from CSV with a title line above the header and an extra column",
      "Stock,,\n\n,Name,Count\n1,apples,5\n2,pears,6\n,,\n",
      { apples: 5n, pears: 6n },
    ],
    ["imports the right counters from CSV without a header", "a,1\nb,2\n", { a: 1n, b: 2n }],
    [
      "imports the right counters from CSV with a header other than key,value",
      "page,views\na,1\n",
      { a: 1n },
    ],
    [
      "imports the right counters from CSV with a quoted key that contains a comma and quotes",
      'key,value\n"a, ""b""",1\n',
      { 'a, "b"': 1n },
    ],
    [
      "imports the right counters from a UTF-16 file with tabs, as Excel saves Unicode text",
      UTF16,
      { café: 7n },
    ],
    ["imports the right counters from a file with a byte order mark", "\ufeffkey,value\na,1\n", { a: 1n }],
    [
      "imports the right counters from a file in JSON Lines",
      '{"key":"a","value":9223372036854775807}\n{"key":"b","value":"2"}\n',
      { a: 2n ** 63n - 1n, b: 2n },
    ],
    [
      "imports the right counters from a JSON array of objects",
      '[\n{"key":"a","value":1},\n{"key":"b","value":2}\n]',
      { a: 1n, b: 2n },
    ],
    [
      "imports the right counters from CSV that mixes CR, LF and CRLF line breaks",
      "key,value\r\na,1\nb,2\rc,3\r\nd,4",
      { a: 1n, b: 2n, c: 3n, d: 4n },
    ],
    [
      "imports the right counters from CSV whose last key is total:visits, which is not a total row",
      "a,1\nb,2\ntotal:visits,3\n",
      { "total:visits": 3n },
    ],
    [
      "imports the right counters from a JSON object that maps keys to values",
      '{\n  "a": 1,\n  "b": 2\n}',
      { a: 1n, b: 2n },
    ],
    [
      "imports the right counters from a one-line JSON object that maps keys to values",
      '{"a":1,"b":2}\n',
      { a: 1n, b: 2n },
    ],
    ["imports the right counters from JSON Lines with a single line", '{"key":"a","value":1}', { a: 1n }],
    [
      "imports the right counters from JSON Lines whose first line has 70,000 characters",
      `{"note":"${"x".repeat(70_000)}","key":"a","value":1}\n{"key":"b","value":2}\n`,
      { a: 1n, b: 2n },
    ],
    [
      "imports the right counters from the key and value columns of a CSV that also has id and number columns",
      "id,number,key,value\n7,8,a,1\n",
      { a: 1n },
    ],
    [
      "imports the right counters from the key and value fields of JSON that also has id and count fields",
      '[{"id":7,"count":8,"key":"a","value":1}]',
      { a: 1n },
    ],
    [
      "imports the right counters from CSV with a title line that ends in a comma, and a header other than key,value",
      "Visits,\npage,views\na,1\n",
      { a: 1n },
    ],
    [
      "imports the right counters from CSV that declares its separator in a first line sep=;",
      "sep=;\npage;views\na;1\n",
      { a: 1n },
    ],
    [
      "imports the right counters from CSV without a header, and with decimal commas",
      "a;1,000\nb;1.000,00\n",
      { a: 1n, b: 1_000n },
    ],
    [
      "imports the right counters from CSV without a header, and with semicolons in keys",
      "a;b,1\na;c,2\n",
      { "a;b": 1n, "a;c": 2n },
    ],
    [
      "imports the right counters from CSV whose first key begins with a brace, like JSON",
      "{a}:b,1\n{c}:d,2\n",
      { "{a}:b": 1n, "{c}:d": 2n },
    ],
    [
      "imports the right counters from CSV with spaces before the quotes",
      'key, value\n"a", "1,234"\n" b ", "1,234,567"\n',
      { a: 1_234n, " b ": 1_234_567n },
    ],
  ])("%s", async (_, content, wanted) => {
    const ran = await imported(content);
    if (Object.keys(wanted).length === 0) expect(ran.exitCode).toBe(1);
    else expect([ran.exitCode, ran.error]).toEqual([0, expect.any(String)]);
    expect(values(...Object.keys(wanted))).toEqual(Object.values(wanted));
  });

  it("sets each counter's expiry from a file's expires column, and none for an empty cell", async () => {
    await imported("key,value,expires\na,1,2030-01-31T00:00:00.000Z\nb,2,\n");
    const { answer } = (await service.read({ kind: "getMany", keys: ["a", "b"] }, "stale")) as {
      answer: object;
    };
    expect(answer).toMatchObject({ values: [1n, 2n], ends: [Date.UTC(2030, 0, 31), undefined] });
  });
});

describe("raftally import exits with 1, gives the reason and writes nothing", () => {
  it.each([
    ["a fractional value", "key,value\na,1\nb,1.5\n"],
    ["the value 1.234, whose dot may separate thousands", "key,value\na,1.234\n"],
    ["an empty key", "key,value\na,1\n,2\n"],
    ["two JSON fields that could be the value", '[{"Page":"a","Views":5,"Users":2}]'],
    ["an empty value", "key,value\na,\n"],
    ["a value beyond 64 bits", "key,value\na,9223372036854775808\n"],
    ["a value that a spreadsheet rounded to 1.2E+10", "key,value\na,1.2E+10\n"],
    ["a last row that is the total of the others", "key,value\na,1\nb,2\nTotal,3\n"],
    ["the TTL 1M, which could be minutes or months", "key,value,expires\na,1,1M\n"],
    ["a word as an expiry", "key,value,expires\na,1,soon\n"],
    ["an expiry without a time zone", "key,value,expires\na,1,2030-01-31 12:00:00\n"],
    ["two numeric columns that could be the value", "sku,size,colour\na,1,2\n"],
    ["semicolons and fractions with decimal commas", "a;1,5\nb;2,5\n"],
    [
      "a title and values such as 1,000, whose comma may be a decimal mark",
      "Visits, 2026\nvisits;1,000\nsold;2,000\n",
    ],
    ["a row with more cells than the header", "key,value\na,1\nb,1,234\n"],
    ["an unclosed quote", 'key,value\na,1\n"b,2\nc,3\nd,4\n'],
    ["unescaped quotes inside a quoted key", 'key,value\na,1\n"the "best" page",2\n'],
    ["a JSON float above 2^53", '{"a":9007199254740993.0}'],
    ["only a line of prose", "just text\n"],
    ["no content", ""],
    ["a truncated JSON line", '{"key":"a","value":1}\n{"key":"b",\n'],
  ])("if the file has %s", async (_, content) => {
    const before = service.index;
    const ran = await imported(content);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage(`content: ${content.replaceAll("\n", " / ")}`);
    expect(service.index).toBe(before);
  });
});

describe("an import", () => {
  const many = `key,value\n${Array.from({ length: 2_500 }, (_, at) => `k${at},1`).join("\n")}\n`;

  it("sets values by default, adds with --add, and skips existing counters with --if-absent", async () => {
    expect((await imported("a,5\n")).out).toBe("1 row imported");
    await imported("a,2\n", "--add");
    expect(values("a")).toEqual([7n]);
    const { out } = await imported("a,1\nb,1\nb,9\n", "--if-absent", "--duplicates", "first");
    expect(out).toBe("1 of 3 rows imported: skipped 1 existing, 1 duplicate");
    expect(values("a", "b")).toEqual([7n, 1n]);
    await imported("a,1\n");
    expect(values("a")).toEqual([1n]);
  });

  it("with --if-absent skips 300 existing counters whose keys are too long for one lookup request, and imports the new one", async () => {
    const rows = Array.from({ length: 300 }, (_, at) => `${"ключ".repeat(25)}${at},${at}`).join("\n");
    await imported(`${rows}\n`);
    const { out } = await imported(`${rows}\nnew,1\n`, "--if-absent");
    expect(out).toBe("1 of 301 rows imported: the other counters existed");
  });

  it("keeps the last value of a key that repeats across batches with --duplicates last", async () => {
    const rows = Array.from({ length: 4_500 }, (_, at) => `k${(at * 7) % 3},${at}`);
    await imported(`key,value\n${rows.join("\n")}\n`, "--duplicates", "last");
    expect(values("k0", "k1", "k2")).toEqual([4_497n, 4_498n, 4_499n]);
  });

  it("with --add that fails after a lost response is completed by a second run, which counts nothing twice", async () => {
    const write = service.write.bind(service);
    let batches = 0;
    service.write = async (command) => {
      // The second batch is written, and its answer lost, as are those of all attempts.
      const result = await write(command);
      if (command.operation.kind === "batch") batches += 1;
      return batches < 2
        ? result
        : { kind: "failed", code: "OUTCOME_UNKNOWN", detail: "the answer is lost", retryAfterMs: 10 };
    };
    const ran = await importWith({ RAFTALLY_TIMEOUT: "1s" }, many, ["--add"]);
    expect([ran.exitCode, ran.error]).toEqual([1, expect.stringContaining("The import is incomplete.")]);
    service.write = write;
    expect(await imported(many, "--add")).toMatchObject({ exitCode: 0, out: "2,500 rows imported" });
    expect(new Set(values("k0", "k998", "k999", "k1997", "k1998", "k2499"))).toEqual(new Set([1n]));
    // Its markers are gone, and its receipt is left.
    expect(service.status().counters).toBe(2_501);
  });

  it("previews the detected format, and writes nothing without --yes", async () => {
    const file = join(directory.path, "shown");
    writeFileSync(file, "page;views\nhome;1.234.567\n");
    const ran = await raftally(["import", file, "--url", `http://127.0.0.1:${server.port}`]);
    expect(ran.exitCode).toBe(2);
    expect(ran.error).toContain('CSV with semicolons: 1 row, keys from "page", values from "views".');
    expect(ran.error).toContain("1234567");
    expect(service.index).toBe(0);
  });

  it("fails with UNREACHABLE without a long wait if no node responds at the start", async () => {
    const file = join(directory.path, "one");
    writeFileSync(file, "a,1\n");
    const nobody = await raftally(["import", file, "--yes", "--url", "http://127.0.0.1:1"]);
    expect(nobody).toMatchObject({ exitCode: 1, error: expect.stringContaining("(UNREACHABLE)") });
  }, 15_000);
});

it("raftally import refuses --match for a file instead of importing every key", async () => {
  const args = ["import", "any.csv", "--match", "a*", "--yes", "--url", `http://127.0.0.1:${server.port}`];
  expect(await raftally(args)).toMatchObject({
    exitCode: 2,
    error: expect.toBeMessage("--match with a file", "--match"),
  });
});

describe("a bulk raftally delete", () => {
  const url = (): string => `http://127.0.0.1:${server.port}`;

  it("previews the counters of --prefix or --match, and deletes them only with --yes", async () => {
    await imported(
      `key,value\n${Array.from({ length: 1_200 }, (_, at) => `test:${at},1`).join("\n")}\nkept,1\n`,
    );
    // A look at one key must not delete it, and neither may a prefix be passed over.
    for (const option of [["--dry-run"], ["--prefix", "test:"], ["--match", "test:*"]]) {
      const both = await raftally(["delete", "test:1", ...option, "--url", url()]);
      expect([both.exitCode, both.error]).toEqual([
        2,
        expect.toBeMessage("delete: KEY with a selection", "KEY"),
      ]);
    }
    const looked = await raftally(["delete", "--match", "test:?", "--dry-run", "--url", url()]);
    expect(looked).toMatchObject({ exitCode: 0, out: expect.toBeMessage("delete: dry run", 10) });
    expect(looked.error).toContain("10 counters: test:0, test:1, test:2, test:3, test:4, …");
    const asked = await raftally(["delete", "--prefix", "test:", "--url", url()]);
    expect([asked.exitCode, service.status().counters]).toEqual([2, 1_201]);
    const ran = await raftally(["delete", "--prefix", "test:", "--yes", "--url", url()]);
    expect(ran).toMatchObject({ exitCode: 0, out: "1,200 counters deleted" });
    expect([service.status().counters, ...values("kept")]).toEqual([1, 1n]);
  });

  it("reports how many counters it deleted if the cluster loses its leader midway", async () => {
    await imported(`${Array.from({ length: 1_200 }, (_, at) => `test:${at},1`).join("\n")}\n`);
    const write = service.write.bind(service);
    let batches = 0;
    service.write = async (command) =>
      ++batches === 1
        ? await write(command)
        : { kind: "failed", code: "NO_LEADER", detail: "no leader", retryAfterMs: 10 };
    const ran = await raftally(["delete", "--prefix", "test:", "--yes", "--timeout", "1s", "--url", url()]);
    service.write = write;
    const left = service.status().counters;
    expect(ran.error).toContain(
      `Only ${(1_200 - left).toLocaleString("en")} of 1,200 counters were deleted.`,
    );
    expect([ran.exitCode, left]).toEqual([1, 200]);
  });

  it("deletes nothing if no key, prefix or glob is given", async () => {
    await imported("key,value\nkept,1\n");
    const ran = await raftally(["delete", "--yes", "--url", url()]);
    expect([ran.exitCode, ...values("kept")]).toEqual([2, 1n]);
    expect(ran.error).toBeMessage("delete: nothing selected");
  });
});
