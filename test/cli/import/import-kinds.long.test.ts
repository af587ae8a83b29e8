/** Every row and column of a file is imported or reported, and an ambiguous file stops the import. */

import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { EXECUTABLE } from "../../../chaos/index.ts";
import { type ApiServer, createApi, serveApi } from "../../../src/api/index.ts";
import { FORMATS, formatLines } from "../../../src/cli/shared/formats.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { type Ran, raftally } from "../terminal.ts";

const NOW = Date.UTC(2030, 0, 1);
const MAY = Date.UTC(2031, 4, 6);

let directory: ReturnType<typeof temporaryDirectory>;
let service: MemoryService;
let server: ApiServer;
let url: string;
let receipts: number;
beforeEach(async () => {
  receipts = 0;
  vi.useFakeTimers({ toFake: ["Date"], now: NOW });
  directory = temporaryDirectory();
  service = new MemoryService();
  service.time = NOW;
  const api = createApi(service, { onFatal: (error) => expect.fail(String(error)) });
  server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  url = `http://127.0.0.1:${server.port}`;
  service.about = { apiUrl: url, leader: { id: service.id, url } };
});
afterEach(async () => {
  vi.useRealTimers();
  await server.close(0);
  directory.remove();
});

type Content = string | Uint8Array;
type Counters = Readonly<Record<string, number>>;

async function run(content: Content, flags = "", name = "counts", environment = {}): Promise<Ran> {
  const file = join(directory.path, name);
  writeFileSync(file, content);
  const ran = await raftally(
    ["import", file, "--yes", "--url", url, ...flags.split(" ").filter(Boolean)],
    environment,
  );
  if (ran.exitCode === 0 && flags.includes("--add")) receipts += 1;
  return ran;
}

/** Expects the cluster to have these counters and no others, except for the receipt of each finished `--add`. */
function expectCounters(wanted: Counters): void {
  const keys = Object.keys(wanted);
  expect(keys.map((key) => service.counter(key)?.value)).toEqual(Object.values(wanted).map(BigInt));
  expect(service.status().counters).toBe(keys.length + receipts);
}

async function expiry(key: string): Promise<unknown> {
  const result = await service.read({ kind: "getMany", keys: [key] }, "stale");
  return (result as { answer: { ends?: readonly unknown[] } }).answer.ends?.[0];
}

function bytes(latin1: string): Buffer {
  return Buffer.from(latin1, "latin1");
}

const BOTH = { nuts: 8, bolts: 3 };

/** The kind of file, its content, the options that resolve it, the resulting counters, and a label for the title. */
const AMBIGUOUS: readonly (readonly [string, string, string, Counters, string?])[] = [
  ["a duplicate key", "key,value\nnuts,8\nbolts,3\nnuts,1\n", "--add", { nuts: 9, bolts: 3 }],
  ["a duplicate key", "nuts,8\nbolts,3\nnuts,1\n", "--duplicates first", BOTH],
  ["a duplicate key", "nuts,1\nbolts,3\nnuts,8\n", "--duplicates last", BOTH],
  ["a duplicate JSON key", '{"nuts":5,"bolts":3,"nuts":3}', "--add", BOTH],
  [
    "keys that a spreadsheet rounded",
    "ean,qty\n5.90123E+12,8\n501,3\n",
    "--exact-names",
    { "5.90123E+12": 8, 501: 3 },
    "the rounded key 5.90123E+12",
  ],
  [
    "two numeric columns",
    "shop,sold\n501,8\n",
    "--key-column shop",
    { 501: 8 },
    "two numeric columns with unknown names",
  ],
  [
    "a comma in a JSON string",
    '{"nuts":"8,125","bolts":"3"}',
    "--decimal-mark point",
    { nuts: 8125, bolts: 3 },
  ],
  ["a comma before round digits", "nuts;8,200\nbolts;3\n", "--decimal-mark point", { nuts: 8200, bolts: 3 }],
  [
    "two key columns",
    "ID,Name,Count\n7,Kim,8\n9,Kim,3\n",
    "--key-column ID",
    { 7: 8, 9: 3 },
    "two columns that could be the key",
  ],
  [
    "two key fields",
    '[{"id":7,"name":"Kim","count":8}]',
    "--key-column name",
    { Kim: 8 },
    "two JSON fields that could be the key",
  ],
  [
    "a price named Value",
    "Name,Qty,Value\nnuts,8,99\nbolts,3,45\n",
    "--value-column Qty",
    BOTH,
    "a Qty column beside a price column named Value",
  ],
  [
    "an article number",
    "name,number,Bestand\nnuts,501,8\nbolts,502,3\n",
    "--value-column Bestand",
    BOTH,
    "two numeric columns that could be the value, number and Bestand",
  ],
  [
    "two columns of one name",
    "key,value,value\nnuts,1,8\nbolts,1,3\n",
    "--value-column 3",
    BOTH,
    "two columns that are both named value",
  ],
  [
    "a column that may be the expiry",
    "key,value,card_expiry\nnuts,8,x\nbolts,3,y\n",
    "--no-expiry",
    BOTH,
    "a card_expiry column that could be the counters' expiry",
  ],
  ["a second header", "part,left\nwashers,1\nkey,value\nnuts,8\nbolts,3\n", "--header-line 3", BOTH],
  [
    "a data line of header words",
    "term,uses\nof,9\nid,total\nnuts,8\nbolts,3\n",
    "--header-line 3",
    BOTH,
    "a row below the header that looks like another header (id,total)",
  ],
  ["a second, different header", "key,value\nof,9\nname,count\nnuts,8\nbolts,3\n", "--header-line 3", BOTH],
  [
    "a placeholder in the first row",
    "washers,N/A\nnuts,8\nbolts,3\n",
    "--header-line 1",
    BOTH,
    "N/A as the value of a first row that could be a header",
  ],
  ["an empty value in the first row", "washers,\nnuts,8\nbolts,3\n", "--header-line 1", BOTH],
  [
    "a year in the first row",
    "Teil;2025\nnuts;8\nbolts;3\n",
    "--header-line 1",
    BOTH,
    "the year 2025 as the value of a first row that could be a header",
  ],
  [
    "a year in the first row",
    "nuts,2025\nbolts,3\n",
    "--no-header",
    { nuts: 2025, bolts: 3 },
    "the year 2025 as the value of a first row that could be a header",
  ],
  [
    "a total",
    "key,value\nnuts,8\nbolts,3\nTOTALS,11\n",
    "--totals skip",
    BOTH,
    "a last row that is named as a total and equals the sum",
  ],
  [
    "a total",
    "nuts,8\nbolts,3\ntotal,11\n",
    "--totals keep",
    { ...BOTH, total: 11 },
    "a last row that is named as a total and equals the sum",
  ],
  [
    "a German total",
    "Teil;Summe von Menge\nnuts;8\nbolts;3\nGesamtergebnis;11\n",
    "--totals skip",
    BOTH,
    "a total row with the German name Gesamtergebnis",
  ],
  [
    "subtotals",
    "key,value\nnuts,8\nbolts,3\nSteel Total,11\npegs,2\nWood Total,2\nGrand Total,13\n",
    "--totals skip",
    { ...BOTH, pegs: 2 },
  ],
  [
    "a ROLLUP total",
    "part\tSUM(n)\nnuts\t8\nbolts\t3\nNULL\t11\n",
    "--totals skip",
    BOTH,
    "a total row whose key is NULL, as SQL's ROLLUP writes it",
  ],
  ["a keyless total", "part,sum\nnuts,8\nbolts,3\n,11\n", "--totals skip", BOTH, "a total row without a key"],
  [
    "a total at the top",
    "part,n\nTotal,11\nnuts,8\nbolts,3\n",
    "--totals skip",
    BOTH,
    "a total row above the other rows",
  ],
  [
    "a total added to an export",
    "key,value,expires\nbolts,3,\nnuts,8,\nTotal,11,\n",
    "--totals skip",
    BOTH,
    "a total row that was appended to a raftally export",
  ],
  [
    "a total added to an export, in key order",
    "key,value,expires\nA-1,8,\nB-2,3,\nTotal,11,\n",
    "--totals skip",
    { "A-1": 8, "B-2": 3 },
    "a total row that was appended to a raftally export and fits its key order",
  ],
  [
    "subtotals above their groups",
    "key,value\nSteel Total,11\nnuts,8\nbolts,3\nWood Total,5\npegs,4\npins,1\n",
    "--totals skip",
    { ...BOTH, pegs: 4, pins: 1 },
  ],
  [
    "two numeric columns, of which the first is named like a value",
    "stock,shares\n7203,100\n",
    "--key-column stock",
    { 7203: 100 },
  ],
  [
    "JSON objects with different expiry fields",
    '{"key":"nuts","value":8,"ttl":45}\n{"key":"bolts","value":3,"expires":null,"ttl":9}\n',
    "--no-expiry",
    BOTH,
  ],
  [
    "one JSON object with an ID",
    '{"userId":4,"logins":8}\n',
    "--key-column userId --value-column logins",
    { 4: 8 },
    "a single JSON object whose fields could be columns or counters",
  ],
  [
    "one JSON object with an ID",
    '{"userId":4,"logins":8}\n',
    "--format json",
    { userId: 4, logins: 8 },
    "a single JSON object whose fields could be columns or counters",
  ],
  [
    "row numbers named id",
    "id,part,qty\n1,nuts,8\n2,bolts,3\n",
    "--key-column part",
    BOTH,
    "an id column of row numbers beside a text column that could be the key",
  ],
  [
    "database IDs beside unique text",
    "id,part,left\n17,nuts,8\n4,bolts,3\n",
    "--key-column part",
    BOTH,
    "a numeric id column and a text column that could both be the key",
  ],
  [
    "row numbers in JSON",
    '[{"id":1,"part":"nuts","count":8},{"id":2,"part":"bolts","count":3}]',
    "--key-column part",
    BOTH,
    "a JSON id field of row numbers beside a text field that could be the key",
  ],
  [
    "a customer number beside a plan",
    "customer,plan,count\n71,pro,8\n95,pro,3\n",
    "--key-column customer",
    { 71: 8, 95: 3 },
    "a numeric customer column and a plan column that could both be the key",
  ],
  [
    "a customer ID beside a plan",
    "user_id,plan,calls\n71,pro,8\n95,free,3\n",
    "--key-column user_id",
    { 71: 8, 95: 3 },
    "a user_id column and a plan column that could both be the key",
  ],
  [
    "a ranking without counts",
    "place,part\n1,nuts\n2,bolts\n",
    "--key-column part",
    { nuts: 1, bolts: 2 },
    "ranks 1, 2 as its only numeric column",
  ],
  [
    "a comma among semicolons",
    "nuts;8,125\nbolts;3\n",
    "--decimal-mark point",
    { nuts: 8125, bolts: 3 },
    "semicolons between cells and the value 8,125, whose comma may be a decimal mark",
  ],
  [
    "three zeros in every row",
    "nuts\t8.000\nbolts\t3.000\n",
    "--decimal-mark point",
    BOTH,
    "only values such as 8.000, whose dot may separate thousands",
  ],
  ["a total in JSON", '{"nuts":8,"bolts":3,"total":11}', "--totals skip", BOTH],
  ["a total and a key named sum", "nuts,8\nsum,2\nbolts,3\nTotal,13\n", "--totals skip", { ...BOTH, sum: 2 }],
  [
    "a key named sum that equals the rows above",
    "nuts,8\nbolts,3\nsum,11\npegs,2\nTotal,24\n",
    "--totals skip",
    { ...BOTH, sum: 11, pegs: 2 },
  ],
  [
    "bad rows",
    'part,left\nnuts,8\n"wing\nnuts",1\npegs,\n,4\nbolts,3\npins,1,2\n',
    "--skip-bad-rows",
    BOTH,
    "some rows that lack a key or value or are malformed",
  ],
  [
    "bad JSON lines",
    '{"part":"pegs"}\n{"part":"nuts","n":8}\n{"part":\n{"part":"bolts","n":3}\n',
    "--skip-bad-rows",
    BOTH,
  ],
  [
    "a bad first JSON line",
    '{"part":"pegs","n":NaN}\n{"part":"nuts","n":8}\n',
    "--skip-bad-rows",
    { nuts: 8 },
  ],
  [
    "a bad value in a JSON map",
    '{"nuts":8,"pegs":0.5,"bolts":3}',
    "--skip-bad-rows",
    BOTH,
    "one fractional value in a JSON map of counters",
  ],
];

describe("raftally import of an ambiguous file", () => {
  it.each(
    AMBIGUOUS.map(
      ([kind, content, flags, wanted, label = kind]) => [label, flags, kind, content, wanted] as const,
    ),
  )(
    "imports nothing from a file with %s, and succeeds with the option that its error suggests, %s",
    async (_, flags, kind, content, wanted) => {
      const stopped = await run(content);
      expect(stopped).toMatchObject({
        exitCode: 1,
        error: expect.toBeMessage(`ambiguous: ${kind}, ${flags}`),
      });
      expect(stopped.error.split("try: ")[1]).toContain(flags.replace(/ userId.*/, ""));
      expect(service.index).toBe(0);
      expect(await run(content, flags)).toMatchObject({ exitCode: 0 });
      expectCounters(wanted);
    },
  );

  it("asks for --key-column for a .jsonl file with one object, instead of taking its fields for counters", async () => {
    const ran = await run('{"day":4,"logins":8}\n', "", "logins.jsonl");
    expect(ran).toMatchObject({ exitCode: 1, error: expect.stringContaining("--key-column NAME") });
  });
});

/** The kind of file, its content, the options, the resulting counters, and a label for the title. */
const CLEAR: readonly (readonly [string, Content, string, Counters, string?])[] = [
  [
    "the value before a numeric key",
    "Quantity,ID\n8,501\n3,502\n",
    "",
    { 501: 8, 502: 3 },
    "a Quantity column before a numeric ID column",
  ],
  [
    "a text key named like a value",
    "stock,trades\nACME,8\n",
    "",
    { ACME: 8 },
    "a text column named stock as its key",
  ],
  ["extra columns", "key,note,value,\nnuts,x,8,\nbolts,y,3,z\n", "", BOTH],
  [
    "an extra field in a later object",
    '{"key":"nuts","value":8}\n{"key":"bolts","value":3,"bin":2}',
    "",
    BOTH,
  ],
  ["a title", "Parts in May\n\npart,left\nnuts,8\nbolts,3\n", "", BOTH, "a title line above the header"],
  [
    "a labeled line above the header",
    "Year:,2026\npart,left\nnuts,8\nbolts,3\n",
    "",
    BOTH,
    "the line Year:,2026 above the header",
  ],
  ["a repeated header", "part,left\nnuts,8\n\ufeffpart,left\nbolts,3\n", "", BOTH],
  ["a note in a row of its own", "key,value,note\nnuts,8,\n,,recount\nbolts,3,\n", "", BOTH],
  [
    "an analytics report",
    "# ------\n# Parts, all\n# ------\n\nItem,Events\n,11,Grand total\nnuts,8\nbolts,3\n",
    "",
    BOTH,
    "the comment lines and the grand total row of an analytics report",
  ],
  ["a last row that happens to be the sum", "nuts,8\nbolts,3\npegs,11\n", "", { ...BOTH, pegs: 11 }],
  ["a total in an unknown language", "nuts,8\nbolts,3\nKokku,11\n", "--totals skip", BOTH],
  [
    "parentheses in the first row",
    "bolts,(3)\nnuts,8\n",
    "",
    { bolts: -3, nuts: 8 },
    "the negative number (3) in a first row that is not a header",
  ],
  [
    "parentheses",
    "key,value\nnuts,8\nbolts,(3)\n",
    "",
    { bolts: -3, nuts: 8 },
    "a negative number in parentheses",
  ],
  ["an exact number with an exponent", "key,value\nnuts,8.0E+2\n", "", { nuts: 800 }],
  [
    "columns by position",
    "x,8,nuts\ny,3,bolts\n",
    "--key-column 3 --value-column 2",
    BOTH,
    "three columns and no header",
  ],
  [
    "a column named like a position",
    "part,2025,2026\nnuts,1,8\nbolts,1,3\n",
    "--key-column part --value-column 2026",
    BOTH,
    "a value column whose name is a number",
  ],
  [
    "a list response of the API",
    '{"counters":[{"key":"nuts","value":8,"revision":2}],"next":"x","index":9}',
    "",
    { nuts: 8 },
    "the JSON that the API returns for a list of counters",
  ],
  ["gzip", gzipSync("key,value\nnuts,8\nbolts,3\n"), "", BOTH, "gzip compression"],
  ["a key prefix", "nuts,8\n", "--key-prefix bin:", { "bin:nuts": 8 }, "keys that are to get a prefix"],
  ["Windows-1252", bytes("p\xe2t\xe9,3\n"), "--encoding latin1", { pâté: 3 }],
  ["Windows-1250 that is valid UTF-8 by chance", bytes("P\xd3\xa3,8\n"), "--encoding cp1250", { PÓŁ: 8 }],
  [
    "a first row that may be data",
    "pegs,none left\nnuts,8\nbolts,3\n",
    "",
    BOTH,
    "a first row that could be a header or a row with a bad value",
  ],
  [
    "the default names of pandas",
    "0,1\nnuts,8\nbolts,3\n",
    "",
    BOTH,
    "the header 0,1 that pandas writes by default",
  ],
  ["keys that may be row numbers", "id,count\n1,8\n2,3\n", "", { 1: 8, 2: 3 }],
  [
    "a comma before three digits",
    'part,left\nnuts,"8,125"\nbolts,3\n',
    "",
    { nuts: 8125, bolts: 3 },
    "the quoted value 8,125 in comma-separated cells",
  ],
  ["a small last row named sum", "nuts,8\nbolts,3\nsum,2\n", "--totals skip", { ...BOTH, sum: 2 }],
  ["a total that is not the sum", "nuts,8\nbolts,3\nTotal,10\n", "--totals skip", BOTH],
];

it.each(
  CLEAR.map(
    ([kind, content, flags, wanted, label = kind]) =>
      [label, flags || "no options", kind, content, flags, wanted] as const,
  ),
)(
  "raftally import reads the right counters from a file with %s, given %s, and reports how it read the file",
  async (_label, _options, kind, content, flags, wanted) => {
    expect(await run(content, flags)).toMatchObject({
      exitCode: 0,
      error: expect.toBeMessage(`report: ${kind} ${flags}`.trim()),
    });
    expectCounters(wanted);
  },
);

it.for<readonly [string, string, Counters?]>([
  ["the count column before the key column", "sold,part\n8,nuts\n3,bolts\n"],
  ["the count column before the key column, and no header", "8\tnuts\n3\tbolts\n"],
  [
    "a count column before a column of IP addresses",
    "8,10.0.0.1\n3,10.0.0.2\n",
    { "10.0.0.1": 8, "10.0.0.2": 3 },
  ],
  ["an unnamed first column of row numbers", ",part,sold\n0,nuts,8\n1,bolts,3\n"],
  [
    "an unnamed first column of shuffled row numbers, from a sorted data frame",
    ",part,sold\n7,nuts,8\n2,bolts,3\n",
  ],
  [
    "two columns of row numbers, from a data frame that was saved twice",
    ",Unnamed: 0,part,sold\n0,0,nuts,8\n1,1,bolts,3\n",
  ],
  ["the quoted row numbers that R writes", '"","part","sold"\n"1","nuts",8\n"2","bolts",3\n'],
  ["row numbers without a header", "1,nuts,8\n2,bolts,3\n"],
  ["the header of an unnamed pandas series", ",0\nnuts,8\nbolts,3\n"],
  [
    "extra columns for a rank, a share and a timestamp",
    "rank,part,sold,share,updated_at\n1,nuts,8,0.73,2029-01-01\n2,bolts,3,0.27,2029-01-02\n",
  ],
  [
    "a numeric ID as its key, and an extra timestamp column",
    "id,count,created_at\n71,8,2029-01-01\n95,3,2029-01-02\n",
    { 71: 8, 95: 3 },
  ],
  [
    "JSON fields named sold, part and new instead of key and value",
    '[{"sold":8,"part":"nuts","new":true},{"sold":3,"part":"bolts","new":false}]',
  ],
  ["an index in JSON Lines", '{"index":0,"part":"nuts","sold":8}\n{"index":1,"part":"bolts","sold":3}\n'],
  ["JSON pairs", '[["nuts",8],["bolts",3]]'],
  ["brackets and escapes in JSON keys", String.raw`{"a]\",{":8,"b\\":3}`, { 'a]",{': 8, "b\\": 3 }],
  [
    "a JSON document with an object on each line",
    '{"rows":[\n{"part":"nuts","n":8},\n{"part":"bolts","n":3}]}',
  ],
  ["dots as thousands separators", "nuts;8.000\nbolts;3\n", { nuts: 8000, bolts: 3 }],
  ["the output of uniq -c", "      8 nuts\n      3 bolts\n"],
  [
    "the output of uniq -c for keys with commas and semicolons",
    '   8 a, "b";1\n   3 c, d;2\n',
    { 'a, "b";1': 8, "c, d;2": 3 },
  ],
  ["the output of uniq -c for numeric keys", "      1 200\n      2 404\n", { 200: 1, 404: 2 }],
  [
    "an unpadded count, a space and the key on each line",
    "8 wing nuts\n3 bolts\n",
    { "wing nuts": 8, bolts: 3 },
  ],
  ["keys that start with a number", "12 Oak Road,8\n 7 Elm Road,3\n", { "12 Oak Road": 8, "7 Elm Road": 3 }],
  ["columns aligned with spaces", "part  sold\nnuts     8\nbolts    3\n"],
  [
    "the table borders of the mysql client",
    "+-------+---+\n| part  | n |\n+-------+---+\n| nuts  | 8 |\n| bolts | 3 |\n+-------+---+\n2 rows in set (0.00 sec)\n",
  ],
  ["a Markdown table", "| part | n |\n|:---|---:|\n| nuts | 8 |\n| bolts | 3 |\n"],
  ["a comment line", "key,value\nnuts,8\n# recounted\nbolts,3\n"],
])(
  "raftally import finds the key and the value of each row, without any option, in a file with %s",
  async ([, content, wanted = BOTH]) => {
    expect(await run(content)).toMatchObject({ exitCode: 0 });
    expectCounters(wanted);
  },
);

describe("raftally import --skip-bad-rows", () => {
  it("reports the line number of every bad row, counts them, and imports the good rows", async () => {
    const ran = await run(
      `key,value\n\n"a\nb",1\nnuts,8\n${"x,many\n".repeat(30)}`,
      "--skip-bad-rows --json",
    );
    const lines = Array.from(ran.error.matchAll(/^Line (\d+) /gm), ([, line]) => Number(line));
    expect(lines).toEqual([3, ...Array.from({ length: 30 }, (_, at) => at + 6)]);
    expect(JSON.parse(ran.out)).toMatchObject({ rows: 32, imported: 1, skipped: { bad: 31 } });
    expectCounters({ nuts: 8 });
  });

  it.each([
    ["an expiry without a time zone", "key,value,expires\nnuts,8,\nbolts,3,2031-05-06\n", "--zone"],
    ["an ambiguous decimal mark", "nuts\t8,125\nbolts\t2,5\npegs\t1\n", "--decimal-mark"],
    ["a duplicate key", "nuts,8\nnuts,3\n", "--duplicates"],
    ["a second header", "key,value\nof,9\nname,count\nnuts,8\n", "--header-line"],
    ["a total that includes a bad row", 'nuts,8\n"a\nb",1\nbolts,3\nTotal,12\n', "--totals"],
    ["only bad rows", "key,value\nnuts,many\n", "try:"],
  ])("still imports nothing from a file with %s", async (_, content, advice) => {
    expect(await run(content, "--skip-bad-rows")).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining(advice),
    });
    expect(service.index).toBe(0);
  });

  it("resumes an interrupted import if the rerun skips the same rows, but starts over if other options change which rows are bad", async () => {
    const rows = Array.from({ length: 1_500 }, (_, at) => `k${at},1,\n`).join("");
    const content = `key,value,expires\na,1,soon\nb,,\n${rows}`;
    const write = service.write.bind(service);
    let writes = 0;
    service.write = async (command) =>
      ++writes === 1
        ? await write(command)
        : { kind: "failed", code: "NO_LEADER", detail: "none", retryAfterMs: 10 };
    expect(await run(content, "--skip-bad-rows", "counts", { RAFTALLY_TIMEOUT: "1s" })).toMatchObject({
      exitCode: 1,
    });
    service.write = write;
    await run(content, "--skip-bad-rows --no-expiry");
    expect(service.counter("a")?.value).toBe(1n);
    expect((await run(content, "--skip-bad-rows")).error).toContain("already processed 999 rows");
  });
});

describe("raftally import, with a heap of 128 MB, of a small gzip file that expands to 15 MB", () => {
  const fill = (text: string): string => text.repeat(15_000_000 / text.length);
  it.each<readonly [string, () => string]>([
    ["nested lists", () => fill("[")],
    ["nested objects in JSON Lines", () => `{"key":"a","value":1}\n${fill('{"a":')}`],
    ["a wide JSON row", () => `[{"key":"a","value":1,"more":[${fill("{},")}0]}]`],
    ["a long JSON number", () => `{"a":${fill("7")}}`],
    ["a list of zeros", () => `[${fill("0,")}0]`],
    ["a wide header", () => `key,value${fill(",")}`],
    ["only commas", () => fill(",")],
    ["a line of commas", () => `key,value\na,1\n${fill(",")}`],
    ["a row of quoted line breaks", () => `key,value\na,1\n${fill('"\n",')}`],
    ["rows of totals", () => fill("sum,1\n")],
  ])(
    "exits with 1 and an explanation instead of running out of memory if the file contains %s",
    { timeout: 120_000 },
    async (kind, content) => {
      const file = join(directory.path, "counts");
      writeFileSync(file, gzipSync(content(), { level: 1 }));
      const args = ["--max-old-space-size=128", EXECUTABLE, "import", file, "--dry-run", "--url", url];
      await expect(promisify(execFile)(process.execPath, args, { env: {} })).rejects.toMatchObject({
        code: 1,
        stderr: expect.toBeMessage(`too large: ${kind}`),
      });
    },
  );
});

it.each([
  ["windows-1250", "\x8cruby", "Śruby"],
  ["windows-1251", "\xe3\xe0\xe9\xea\xe8", "гайки"],
  ["shift_jis", "\x82\xcb\x82\xb6", "ねじ"],
])("raftally import stops at a %s file, and decodes its keys with --encoding", async (encoding, raw, key) => {
  const content = bytes(`key;value\r\n${raw};8\r\n`);
  expect(await run(content)).toMatchObject({ exitCode: 1, error: expect.stringContaining("--encoding") });
  expect((await run(content, `--encoding ${encoding}`)).error).not.toContain("windows-1252");
  expectCounters({ [key]: 8 });
});

it.each<readonly [string, Content, string]>([
  ["an Excel workbook", bytes("PK\x03\x04\x14\0\0\0xl/workbook.xml\x9c\0"), ""],
  ["binary data", bytes("\x7fELF\x02\x01\0\0,\x01"), ""],
  ["truncated gzip", gzipSync("nuts,8\nbolts,3\n").subarray(0, -6), ""],
  ["the wrong encoding", bytes("p\xe2t\xe9,3\n"), "--encoding utf-8"],
  ["a number that has lost digits", "key,value\nnuts,5.90123E+12\n", ""],
  ["a JSON fraction", '[{"key":"a","value":1.234}]', "--decimal-mark comma"],
  ["a JSON expiry that is an object", '[{"key":"a","value":1,"expires":{"$date":5}}]', ""],
  ["a missing column", "key,value\na,1\n", "--expires-column until"],
  ["a missing field", '[{"key":"a","value":1}]', "--expires-column until"],
  ["a key that is too long with its prefix", `${"k".repeat(510)},1\n`, "--key-prefix bin:"],
  ["a truncated JSON list", '[{"key":"a","value":1},{"key":"b","value":2}', "--skip-bad-rows"],
  ["text after a JSON document", '{"a":1} {"b":2}', ""],
  ["prices beside numeric keys", "501,$8\n502,$3\n", ""],
  ["several bad lines", "key,value\na,many\nb,1\nc,\nd,2.5\n", ""],
  ["too many bad lines", `key,value\n${"a,many\n".repeat(25)}`, ""],
])("raftally import exits with 1 and imports nothing for %s", async (kind, content, flags) => {
  expect(await run(content, flags)).toMatchObject({
    exitCode: 1,
    error: expect.toBeMessage(`refused: ${kind}`),
  });
  expect(service.index).toBe(0);
});

it.each([
  "--zone CST",
  "--zone Mars/Olympus",
  "--encoding klingon",
  "--no-header --header-line 1",
  "--no-expiry --expires-column ttl",
])("raftally import exits with 2 for the invalid options %s", async (flags) => {
  expect(await run("a,1\n", flags)).toMatchObject({
    exitCode: 2,
    error: expect.toBeMessage(`options: ${flags}`),
  });
});

describe("the expiry of an imported row", () => {
  it.each([
    ["ttl", "45", "", NOW + 45_000],
    ["expiration", "2031-05-06T00:00:00Z", "", MAY],
    ["Expires At", "2031-05-06T00:00:00Z", "", MAY],
    ["expires", "2031-05-06T02:00:00+0200", "", MAY],
    ["expires", "2031-05-06 00:00:00 UTC", "", MAY],
    ["expires", "2031-05-06 00:00:00+00", "", MAY],
    ["expires", String(MAY / 1_000), "", MAY],
    ["expires", "NULL", "", undefined],
    ["expires", "\\N", "", undefined],
    ["bis", "2031-05-06T00:00:00Z", "--expires-column bis", MAY],
  ])("is read from a column named %s with the value %s", async (column, cell, flags, wanted) => {
    expect(await run(`key\tvalue\t${column}\nnuts\t8\t${cell}\n`, flags)).toMatchObject({ exitCode: 0 });
    expect(await expiry("nuts")).toBe(wanted);
  });

  it.each([
    ["2031-05-06", "--zone", "America/New_York", MAY + 4 * 3_600_000],
    ["2031-05-06 02:00:00", "--zone", "Europe/Berlin", MAY],
    ["45", "--expires-format", "ttl", NOW + 45_000],
  ])(
    "written as %s makes the import fail as ambiguous, until %s is given",
    async (cell, option, argument, wanted) => {
      const content = `key,value,expires_at\nnuts,8,${cell}\nbolts,3,\n`;
      expect(await run(content)).toMatchObject({
        exitCode: 1,
        error: expect.stringContaining(`try: ${option}`),
      });
      await run(content, `${option} ${argument}`);
      expect([await expiry("nuts"), await expiry("bolts")]).toEqual([wanted, undefined]);
    },
  );

  it("is read from the ttl field of a later JSON line even if the first line has no such field", async () => {
    await run('{"key":"nuts","value":8}\n{"key":"bolts","value":3,"ttl":45}\n');
    expect(await expiry("bolts")).toBe(NOW + 45_000);
  });

  it.each(["", "--add", "--if-absent"])(
    'makes the import skip the row if it is in the past, and leave the existing counter unchanged (flags: "%s")',
    async (flag) => {
      await run("nuts,8\n");
      const ran = await run("key,value,expires\nnuts,1,2021-05-06T00:00:00Z\nbolts,3,\n", `${flag} --json`);
      expect(ran.error).toContain('Line 2 is skipped: "nuts" expired at 2021-05-06');
      expect(JSON.parse(ran.out)).toMatchObject({
        rows: 2,
        imported: 1,
        skipped: { expired: 1, existing: 0 },
      });
      expectCounters(BOTH);
    },
  );

  const SOON = "key,value,expires\nnuts,1,2030-01-01T00:00:30Z\nbolts,3,\n";

  it("makes the import skip the row if the row expires between validation and the write", async () => {
    await run("nuts,8\n");
    const read = service.read.bind(service);
    service.read = (...request) => {
      service.time = NOW + 60_000;
      vi.setSystemTime(service.time);
      return read(...request);
    };
    const ran = await run(SOON);
    expect(ran.error).toContain('Line 2 was skipped: "nuts" expired before');
    expect(ran.out).toBe("1 of 2 rows imported: skipped 1 expired");
    expectCounters(BOTH);
  });

  it("makes the import skip only that row of a batch if the cluster refuses the expiry as already past", async () => {
    service.time = NOW + 60_000;
    expect(await run(SOON, "--add")).toMatchObject({
      exitCode: 0,
      out: "1 of 2 rows imported: skipped 1 expired",
    });
    expectCounters({ bolts: 3 });
  });

  it("does not make a resumed import count rows twice if the row expires between the two runs", async () => {
    const rows = Array.from({ length: 2_500 }, (_, at) => `k${at},1,\n`).join("");
    const content = `key,value,expires\na,1,2030-01-01T00:00:30Z\n${rows}`;
    const write = service.write.bind(service);
    let writes = 0;
    service.write = async (command) =>
      ++writes === 1
        ? await write(command)
        : { kind: "failed", code: "NO_LEADER", detail: "none", retryAfterMs: 10 };
    expect((await run(content, "--add", "counts", { RAFTALLY_TIMEOUT: "1s" })).error).toContain(
      "The import is incomplete.",
    );
    service.write = write;
    vi.setSystemTime(NOW + 60_000);
    expect((await run(content, "--add")).error).toContain("already processed 998 rows");
    expect(new Set(Array.from({ length: 2_500 }, (_, at) => service.counter(`k${at}`)?.value))).toEqual(
      new Set([1n]),
    );
  });
});

it.each(FORMATS)(
  "raftally import reads every counter of an export in %s, even those whose keys look like a header, a table border or a total",
  async (format) => {
    const counters = { "# note": 1, "(2 rows)": 2, NULL: 3, key: 4, name: 5, total: 12, "┌": 7 };
    const rows = Object.entries(counters).map(([key, value]) => ({
      key,
      value: BigInt(value),
      expiresAt: MAY,
    }));
    let content = "";
    for await (const line of formatLines(rows, format)) content += `${line}\n`;
    expect(await run(content, "", `export.${format}`)).toMatchObject({ exitCode: 0, out: "7 rows imported" });
    expectCounters(counters);
    expect(await expiry("total")).toBe(MAY);
  },
);

it.each(FORMATS)(
  'raftally import takes the values, not the reserved amounts, from a %s export that also has a "held" column',
  async (format) => {
    const rows = [
      { key: "=1+1", value: 12n, held: 5n },
      { key: "total", value: 12n },
    ];
    let content = "";
    for await (const line of formatLines(rows, format, true)) content += `${line}\n`;
    expect(content).toContain("held");
    expect(await run(content, "", `export.${format}`)).toMatchObject({ exitCode: 0 });
    expectCounters({ "=1+1": 12, total: 12 });
  },
);

it("raftally import --add adds nothing twice when it resumes an import of JSON Lines that was interrupted under release 0.2.0", async () => {
  const content = '{"name":"nuts","count":8}\n{"name":"bolts","count":3}\n';
  const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");
  const identity = JSON.stringify([sha256(content), "add", undefined, "key", "value"]);
  // The release has written the only batch, and was interrupted before it removed its marker.
  await run(`key,value\nnuts,8\nbolts,3\nraftally-import:${sha256(identity).slice(0, 16)}:0,1\n`);
  expect(await run(content, "--add")).toMatchObject({ exitCode: 0 });
  expectCounters(BOTH);
});

it("raftally import reads gzip-compressed CSV from standard input, and imports its rows", async () => {
  const running = promisify(execFile)(process.execPath, [EXECUTABLE, "import", "-", "--yes", "--url", url]);
  running.child.stdin?.end(gzipSync("nuts,8\nbolts,3\n"));
  expect((await running).stdout).toBe("2 rows imported\n");
  expectCounters(BOTH);
});
