/** Files with more than one reading, and the options that choose one. */

import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { FORMATS, formatLines } from "../../../src/cli/shared/formats.ts";
import type { RaftallyClient } from "../../../src/client/index.ts";
import { OPERATOR } from "../../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { cases } from "../../support/cases.ts";
import { type Ran, raftally } from "../terminal.ts";

const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR };

let cluster: MemoryCluster;
let client: RaftallyClient;
let file: string;

beforeEach(() => {
  const directory = temporaryDirectory();
  file = join(directory.path, "rows");
  cluster = memoryCluster();
  ({ client } = cluster);
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
  return () => {
    vi.unstubAllGlobals();
    directory.remove();
  };
});

function run(content: string | Buffer, flags = ""): Promise<Ran> {
  writeFileSync(file, content);
  return raftally(["import", file, "--yes", ...flags.split(" ").filter(Boolean)], ENVIRONMENT);
}

async function counters(): Promise<Record<string, number>> {
  const all = (await client.list()).counters.filter(({ key }) => !key.startsWith("raftally-import:receipt:"));
  return Object.fromEntries(all.map(({ key, value }) => [key, Number(value)]));
}

/** Expects a refusal whose advice names each option, and that nothing was written. */
async function expectStop(content: string | Buffer, flags: string, ...options: readonly string[]) {
  const before = await counters();
  const { exitCode, error } = await run(content, flags);
  for (const option of options) expect(error.split("try: ")[1], error).toContain(option);
  expect([exitCode, await counters()]).toEqual([1, before]);
  return error;
}

const latin1 = (text: string): Buffer => Buffer.from(text, "latin1");
const PHONES = [
  { customer: "ada", phone: 5_550_101, balance: 12.5 },
  { customer: "bob", phone: 5_550_102, balance: 3.25 },
];

describe("an import of counters", () => {
  it.each<[string, string | Buffer, string, Record<string, number>]>([
    ["weights", "item,kg\napples,1.250\npears,2.375", "--decimal-mark comma", { apples: 1250, pears: 2375 }],
    ["Swiss weights", "a;1.250\nb;2.375", "--decimal-mark comma", { a: 1250, b: 2375 }],
    ["weights in JSON strings", '{"a":"1.250","b":"2"}', "--decimal-mark comma", { a: 1250, b: 2 }],
    ["a comma between tabs", "a\t1,200\nb\t3", "--decimal-mark point", { a: 1200, b: 3 }],
    [
      "a phone number beside a balance",
      `customer,phone,balance\n${PHONES.map(Object.values).join("\n")}`,
      "--value-column balance --scale 100",
      { ada: 1250, bob: 325 },
    ],
    [
      "the same in JSON",
      JSON.stringify(PHONES),
      "--value-column balance --scale 100",
      { ada: 1250, bob: 325 },
    ],
    ["a Polish code page", latin1("key,value\nM\xb9ka,400"), "--encoding windows-1250", { Mąka: 400 }],
    ["the same in JSON", latin1('{"M\xb9ka":400}'), "--encoding windows-1250", { Mąka: 400 }],
    ["UTF-16 without a mark", Buffer.from("a,1\nb,2", "utf16le"), "--encoding utf-16le", { a: 1, b: 2 }],
    ["a total that is not the sum", "a,10\nb,12\nTotal,25", "--totals skip", { a: 10, b: 12 }],
    ["the same in JSON", '{"a":10,"b":12,"Total":25}', "--totals keep", { a: 10, b: 12, Total: 25 }],
    ["a sum named All", "a,10\nb,20\nAll,30", "--totals skip", { a: 10, b: 20 }],
    ["a sum with an unknown label", "a,50\nb,20\nc,40\nKokku,110", "--totals skip", { a: 50, b: 20, c: 40 }],
    [
      "prices with a decimal point",
      "sku;quantity;price\nflour;1.125;2.45\nsalt;40;1",
      "--decimal-mark point --scale 1000",
      { flour: 1125, salt: 40_000 },
    ],
    [
      "prices with a decimal comma",
      'sku,quantity,price\nflour,"1,125","2,00 €"\nsalt,40,',
      "--decimal-mark point",
      { flour: 1125, salt: 40 },
    ],
    [
      "prices with a currency",
      "sku;quantity;price\nflour;1.125;CHF 2.45\nsalt;40;n/a",
      "--decimal-mark comma",
      { flour: 1125, salt: 40 },
    ],
    ["a replaced character", "key,value\nM\ufffdka,4", "--exact-names", { "M\ufffdka": 4 }],
  ])("stops at %s, and names the option that decides", async (_, content, flags, wanted) => {
    await expectStop(content, "", flags.split(" ")[0] ?? "");
    expect((await run(content, flags)).exitCode).toBe(0);
    expect(await counters()).toEqual(wanted);
  });

  it.each<[string, string | Buffer, Record<string, number>]>([
    ["Excel's thousands marks", 'a,"1,200"\nb,30', { a: 1200, b: 30 }],
    ["a mark that another number proves", "a\t1,200\nb\t1,234,567", { a: 1200, b: 1_234_567 }],
    ["UTF-16 with a mark", Buffer.from("\ufeffkey\tvalue\r\nMąka\t4\r\n", "utf16le"), { Mąka: 4 }],
    ["a price beside the stock", "item,left,price\ncup,8,2.50", { cup: 8 }],
    [
      "Windows-1252 in an ignored column",
      latin1("sku;quantity;Gr\xf6\xdfe\ncup;8;gro\xdf\njug;2;\xe9"),
      { cup: 8, jug: 2 },
    ],
    ["the same with quotes", latin1('sku,note,quantity\ncup,"caf\xe9",8\njug,\xe9,2'), { cup: 8, jug: 2 }],
    ["the same in JSON", latin1('[{"key":"cup","note":"caf\xe9","value":8}]'), { cup: 8 }],
    ["Windows-1252 in ignored prices", latin1("Artikel;Menge;Preis\ncup;8;2,50 \x80"), { cup: 8 }],
    ["the same in pounds", latin1("item,left,price\ncup,8,\xa32.50"), { cup: 8 }],
    ["Windows-1252 in an ignored unit", latin1("Artikel;Menge;Packung\ncup;8;6 St\xfcck"), { cup: 8 }],
    ["Windows-1252 in a title and a header", latin1("M\xe4rz\n\nArtikel;St\xfcck\ncup;8"), { cup: 8 }],
    ["Excel's dash for 0", "sku, stock \ncup, -   \njug, 12 \nmug, (3)", { cup: 0, jug: 12, mug: -3 }],
    [
      "the same beside quoted cells",
      'sku,note,stock\r\ncup,"a, - ,b", -   \r\n\r\njug,," 1,200.00 "\r\nmug,," - "',
      { cup: 0, jug: 1200, mug: 0 },
    ],
    ["a padded dash as a key", 'sku;stock\n - ;4\n"cup"; - ', { "-": 4, cup: 0 }],
    [
      "numbers that end with their decimal mark",
      'sku,stock\ncup,19.\njug,"1,200"\nmug,"2,500."',
      { cup: 19, jug: 1200, mug: 2500 },
    ],
    [
      "ranks beside the points",
      "Platz;Name;Punkte\n1.;ada;30\n2.;bob;20\n2.;eve;20",
      { ada: 30, bob: 20, eve: 20 },
    ],
    ["accounts with a date and credits", "id,user,created_at,credits\na1,ada,2030-01-05,7", { a1: 7 }],
    ["the values 1, 2 and 3", "a,1\nb,2\nc,3", { a: 1, b: 2, c: 3 }],
    ["a single row named total", "total,5", { total: 5 }],
    ["keys that differ in case", "Ab,1\nab,2", { Ab: 1, ab: 2 }],
    [
      "a header that starts with a digit",
      "Team,2014 World Cup\nGermany,18\nBrazil,11",
      { Germany: 18, Brazil: 11 },
    ],
  ])("needs no option for %s", async (_, content, wanted) => {
    expect((await run(content)).exitCode).toBe(0);
    expect(await counters()).toEqual(wanted);
  });

  it.each([
    ["IP addresses", "Host", "10.0.0.1", "192.168.100.200"],
    ["dates", "Geliefert", "25.03.26", "1.4.2026"],
    ["days without a year", "Lieferdatum", "25.03", "1.4"],
    ["versions under that name", "Softwareversion", "1.2", "2.10"],
    ["versions with a third part", "App", "1.2", "2.10.1"],
    ["ordinals", "Etage", "3.", "1."],
    ["prices with a decimal comma", "Preis;App", "2,45;1.2", "3;2.10"],
  ])("reads German thousands beside %s", async (_, name, first, second) => {
    await run(`sku;quantity;${name}\nflour;1.125;${first}\nsalt;40;${second}`);
    expect(await counters()).toEqual({ flour: 1125, salt: 40 });
  });

  it("finds a price with a decimal point far down the file, and names its line", async () => {
    const rows = Array.from({ length: 8_000 }, (_, at) => `item${at};40;2\n`).join("");
    const error = await expectStop(
      `sku;quantity;price\nflour;1.125;2\n${rows}salt;1;2.45`,
      "",
      "--decimal-mark",
    );
    expect(error).toMatch(/8003.*"price".*"2\.45"/);
  });

  it.each([
    ["without padding", "sku,stock\ncup,-\njug,12"],
    ["without padding, beside quotes", 'sku,stock,note\ncup,-,"a, - ,b"\njug,12,'],
    ["in a table with borders", "sku | stock | bin\n----+-------+----\ncup | -     | a\njug | 12    | b"],
    ["between vertical bars", "sku| stock \ncup| - \njug| 12 "],
    ["in aligned CSV", "sku   , stock , bin\ncup   , -     , a\nteapot, 12    , b"],
    ["in aligned CSV with quotes", 'sku, stock, bin\ncup, -    , "a"\njug, 12   , "b"'],
  ])("stops at a dash %s", async (_, content) => {
    expect(await expectStop(content, "", "--skip-bad-rows")).toMatch(/Line \d: "-"/);
  });

  it.each<[string, string, string]>([
    ["a key, even with --exact-names", "sku,stock\ncup,1\ncaf\xe9,2", "--exact-names"],
    ["a key, even with --skip-bad-rows", "sku,stock\ncup,1\ncaf\xe9,2", "--skip-bad-rows"],
    ["a key of an export", "key,value,expires\na,1,\ncaf\xe9,2,", ""],
    ["a value", "sku;stock\ncup;1\njug;1\xa0200", ""],
    ["an expiry", "sku,stock,expires\ncup,1,\njug,1,3 M\xe4r 2131", ""],
  ])("names the line of a bad byte in %s", async (_, content, flags) => {
    expect(await expectStop(latin1(content), flags, "--encoding")).toContain("Line 3");
  });

  it("does not take another column for the value because the thousands separators are bad bytes", async () => {
    await expectStop(
      latin1("sku;Bestand;Lager\ncup;1\xa0200;4\njug;2\xa0500;7"),
      "",
      "--value-column",
      "--encoding",
    );
  });

  it("suggests --encoding if a chosen column is missing because its name has a bad byte", async () => {
    await expectStop(latin1("sku;St\xfcck;kg\ncup;1;2"), "--value-column Stück", "--encoding");
  });

  it.each([
    [
      "two columns of tokens",
      "timestamp,user,model,prompt_tokens,completion_tokens\n2030-01-05,ada,large,4,5",
    ],
    ["repeated subjects", "user,ts,tokens\nada,1893801600,4\nada,1893801700,5"],
    ["an ID that could be the key", "id,customer,created,model,tokens\nr1,ada,1893801600,large,4"],
    [
      "nested tokens",
      '{"id":"c1","created":1893801600,"model":"large","usage":{"total_tokens":4}}\n'.repeat(2),
    ],
  ])("names --usage for a log of LLM requests with %s", async (_, content) => {
    await expectStop(content, "", "--usage");
  });

  it("imports a log as counters with --counters or --key-column", async () => {
    const content = "id,customer,created,model,tokens\nr1,ada,2030-01-05,large,4";
    await run(content, "--counters");
    await run(content, "--key-column model");
    expect(await counters()).toEqual({ r1: 4, large: 4 });
  });

  it.each(["id,label,created_at,requests", "id,label,created_at,tokens", "id,model,date,units"])(
    "imports a table with the columns %s as counters",
    async (header) => {
      await run(`${header}\nk1,staging,2030-01-05,4`);
      expect(await counters()).toEqual({ k1: 4 });
    },
  );

  it("does not name --usage for stock with a date", async () => {
    expect(await expectStop("sku,name,date,quantity\nc1,cup,2030-01-05,4", "", "--key-column")).not.toContain(
      "--usage",
    );
  });

  it.each(["```json", "// stock"])("names the line %s above JSON", async (line) => {
    expect(await expectStop(`${line}\n{"key":"cup","value":1}\n`, "", "JSON")).toContain("Line 1");
  });

  it("prefers a byte order mark to --encoding, and otherwise obeys the option", async () => {
    await run("\ufeffMüller,1", "--encoding windows-1252");
    await run("Müller,2", "--encoding windows-1252");
    expect(await counters()).toEqual({ Müller: 1, "MÃ¼ller": 2 });
  });

  it("refuses a workbook even with a single-byte --encoding", async () => {
    await expectStop(latin1("PK\x03\x04\0\0,1\n"), "--encoding windows-1252", "CSV UTF-8");
  });

  it("stops at an invalid byte far down the file before it writes the first row", async () => {
    const rows = Array.from({ length: 30_000 }, (_, at) => `customer${at},1\n`).join("");
    await expectStop(latin1(`${rows}caf\xe9,1\n`), "", "--encoding");
  });

  it("names all that is unclear in its first refusal", async () => {
    const content = latin1(
      "item;in;out;expires\ncaf\xe9;1,250;2;2131-02-03 10:00\ntea;3;4;\nTotal;1253;6;\n",
    );
    await expectStop(content, "", "--encoding", "--value-column", "--decimal-mark", "--zone");
  });

  it.each(FORMATS)("restores any keys from an export as %s, without an option", async (format) => {
    const key = fc.oneof(
      fc.constantFrom(
        "Total",
        "All",
        "4.00638E+12",
        "a\ufffd",
        "a b",
        "a\u00a0b",
        "a b\u200b",
        "1",
        "2",
        "llm:ada",
      ),
      fc.stringMatching(/^[a-z0-9,;"= ]{0,5}x$/),
    );
    await client.policies.put("llm", { max: 10, per: "month" });
    const stored = fc.dictionary(key, fc.integer({ min: 1, max: 2_000 }), {
      minKeys: 1,
      noNullPrototype: true,
    });
    const restores = fc.property(stored, async (wanted) => {
      const rows = Object.entries(wanted).map(([name, value]) => ({ key: name, value: BigInt(value) }));
      rows.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
      let exported = "";
      for await (const line of formatLines(rows, format)) exported += `${line}\n`;
      expect(await run(exported), exported).toMatchObject({ exitCode: 0 });
      expect(await counters()).toEqual(wanted);
      for (const name of Object.keys(wanted)) await client.delete(name);
    });
    await fc.assert(restores, { numRuns: cases(15) });
  });
});

describe("an import of usage", () => {
  const USAGE = "--usage llm";
  beforeEach(async () => {
    await client.policies.put("llm", { max: 10, per: "month" });
  });

  it.each([
    ["a code page", latin1("tenant,date,units\nM\xb9ka,2030-01-05,400"), "--encoding"],
    ["a weight", "tenant,date,units\nada,2030-01-05,1.250\nbob,2030-01-05,2.375", "--decimal-mark"],
    [
      "costs with a decimal point",
      "tenant;date;units;cost\nada;2030-01-05;1.250;0.02\nbob;2030-01-05;2;1",
      "--decimal-mark",
    ],
    ["a date with points and a short year", "tenant,date,units\nada,25.01.30,1", "--date-order"],
    ["a rounded subject", "tenant,date,units\n4.00638E+12,2030-01-05,1", "--skip-bad-rows"],
  ])("stops at %s", async (_, content, option) => {
    await expectStop(content, USAGE, option);
  });

  it("reads a file of a German Excel with dashes, short dates and accents in an ignored column", async () => {
    const content = latin1(
      "tenant;date;units;note\nada;25.01.30; 19, ;gepr\xfcft\nada;26.01.30 14:30; -   ;\nada;1.2.2030, 09:00; 2 ;",
    );
    expect((await run(content, `${USAGE} --date-order dmy`)).exitCode).toBe(0);
    expect(await counters()).toEqual({ "llm:ada:2030-01": 19, "llm:ada:2030-02": 2 });
  });

  it.each([
    ["a column of --where", "region", "--where region=Süd,Nord"],
    ["a model that only derived IDs use", "model", "--label-column none"],
  ])("stops at a bad byte in %s", async (_, name, flags) => {
    const content = latin1(`tenant,date,units,${name}\nada,2030-01-05,1,Nord\nada,2030-01-06,1,S\xfcd`);
    expect(await expectStop(content, `${USAGE} ${flags}`, "--encoding")).toContain("Line 3");
  });

  it("ignores a bad byte in a row that --where leaves out", async () => {
    await run(
      latin1("tenant,date,units,region\nada,2030-01-05,1,a\nM\xfcller,2030-01-05,1,b"),
      `${USAGE} --where region=a`,
    );
    expect(await counters()).toEqual({ "llm:ada:2030-01": 1 });
  });

  it.each([",,3", "Total,,3"])("names the total row %j", async (row) => {
    const content = `tenant,date,units\nada,2030-01-05,1\nbob,2030-01-05,2\n${row}`;
    expect(await expectStop(content, USAGE, "--skip-bad-rows")).toMatch(/Line 4.* total/);
    await run(content, `${USAGE} --skip-bad-rows`);
    expect(await counters()).toEqual({ "llm:ada:2030-01": 1, "llm:bob:2030-01": 2 });
  });

  it("stops at a second file whose row numbers are the IDs of the first, and counts it with --id-column none", async () => {
    const day = (date: string): string =>
      `id,tenant,date,units\n1,ada,${date},1\n2,ada,${date},2\n3,ada,${date},4`;
    for (const _ of ["import", "rerun"]) expect((await run(day("2030-01-05"), USAGE)).exitCode).toBe(0);
    await expectStop(day("2030-01-06"), USAGE, "--id-column none");
    await run(day("2030-01-06"), `${USAGE} --id-column none`);
    expect(await counters()).toEqual({ "llm:ada:2030-01": 14 });
  });
});

describe("an import of customers", () => {
  it.each([
    ["a code page", latin1("subject,plan\nM\xb9ka,team"), "--encoding"],
    ["two spellings of a subject", "subject,plan\nAda,team\nada,team", "--exact-names"],
  ])("stops at %s", async (_, content, option) => {
    await client.policies.put("llm", { max: 10, per: "month" });
    await client.plans.put("team", { limits: { llm: { max: 99 } } });
    await expectStop(content, "--subjects", option);
    expect((await client.subjects.get("ada")).plan).toBeUndefined();
  });
});

/** Runs an import whose requests fail if their body contains `text`. */
async function runFailing(text: string, content: string, flags: string): Promise<Ran> {
  vi.stubGlobal("fetch", ((url, init) =>
    String(init?.body).includes(text)
      ? Promise.resolve(new Response("", { status: 400 }))
      : cluster.fetch(url, init)) satisfies typeof fetch);
  const ran = await run(content, flags);
  vi.stubGlobal("fetch", cluster.fetch);
  return ran;
}

describe("a finished --add", () => {
  const CONTENT = "page,views,clicks\nhome,5,2";
  const FLAGS = "--add --value-column views";

  it.each(["", "--dry-run", "--scale 10", "--key-column 1", "--encoding latin1 --skip-bad-rows"])(
    'is refused when it is run again (flags: "%s")',
    async (flags) => {
      await run(CONTENT, FLAGS);
      await expectStop(CONTENT, `${FLAGS} ${flags}`, "--run-id");
      expect(await counters()).toEqual({ home: 5 });
    },
  );

  it("leaves one counter of 0 that expires", async () => {
    await run(CONTENT, FLAGS);
    const left = await client.list({ prefix: "raftally-import:" });
    expect(left.counters).toMatchObject([{ value: 0n, expiresAt: expect.anything() }]);
  });

  it("is added once more for each --run-id", async () => {
    await run(CONTENT, FLAGS);
    for (const day of ["monday", "tuesday"]) {
      expect((await run(CONTENT, `${FLAGS} --run-id ${day}`)).exitCode).toBe(0);
      await expectStop(CONTENT, `${FLAGS} --run-id ${day}`, "--run-id");
    }
    expect(await counters()).toEqual({ home: 15 });
  });

  it("does not block another column, another prefix or an import that overwrites", async () => {
    await run(CONTENT, FLAGS);
    await run(CONTENT, "--add --value-column clicks");
    await run(CONTENT, `${FLAGS} --key-prefix all:`);
    expect(await counters()).toEqual({ home: 7, "all:home": 5 });
    await run(CONTENT, "--value-column views");
    expect(await counters()).toMatchObject({ home: 5 });
  });

  it("is not added again by a concurrent run whose batch arrives after the markers are deleted", async () => {
    vi.stubGlobal("fetch", (async (url, init) => {
      if (String(init?.body).includes('"home"')) {
        vi.stubGlobal("fetch", cluster.fetch);
        await run(CONTENT, FLAGS);
      }
      return cluster.fetch(url, init);
    }) satisfies typeof fetch);
    expect((await run(CONTENT, FLAGS)).exitCode).toBe(0);
    expect(await counters()).toEqual({ home: 5 });
  });

  it("is added once by a token that may not delete", async () => {
    const { token } = await client.createToken("job", { read: [""], count: [""] });
    await client.setAccess({});
    const flags = `${FLAGS} --token ${token}`;
    expect((await run(CONTENT, flags)).exitCode).toBe(0);
    await expectStop(CONTENT, flags, "--run-id");
    const { home, ...markers } = await counters();
    expect([home, Object.values(markers)]).toEqual([5, [1]]);
  });

  it("counts as finished even if it could not delete its markers", async () => {
    expect((await runFailing('"delete","key":"raftally-import:v2', CONTENT, FLAGS)).exitCode).toBe(0);
    expect(Object.keys(await counters())).toHaveLength(2);
    await expectStop(CONTENT, FLAGS, "--run-id");
    await run(CONTENT, `${FLAGS} --run-id tuesday`);
    expect(await counters()).toMatchObject({ home: 10 });
  });
});

describe("an interrupted --add", () => {
  const CONTENT = "key,value,expires\ncup,1.5,02/03/2131";
  const FLAGS = "--add --zone UTC --scale 10 --date-order dmy";

  /** Interrupts the import after its last batch. */
  async function interrupt(flags = FLAGS): Promise<void> {
    expect((await runFailing('"by":-1', CONTENT, flags)).exitCode).not.toBe(0);
  }

  it("resumes a repeat with the same --run-id", async () => {
    await run(CONTENT, FLAGS);
    await interrupt(`${FLAGS} --run-id tuesday`);
    expect((await run(CONTENT, `${FLAGS} --run-id tuesday`)).exitCode).toBe(0);
    expect(await counters()).toEqual({ cup: 30 });
  });

  it("resumes with the same options, and then leaves no marker", async () => {
    await interrupt();
    await run(CONTENT, FLAGS);
    expect(await counters()).toEqual({ cup: 15 });
  });

  it.each(["--scale 100", "--date-order mdy", "--encoding utf-8", "--key-prefix x", "--run-id x"])(
    "is not started again with %s",
    async (flag) => {
      await interrupt();
      const [option = ""] = flag.split(" ");
      await expectStop(
        CONTENT,
        `${FLAGS.replace(new RegExp(`${option} \\w+`), "")} ${flag}`,
        "raftally-import:v2:",
      );
    },
  );

  it("does not block the import of another file", async () => {
    await interrupt();
    await run("cup,1", "--add");
    expect(await counters()).toMatchObject({ cup: 16 });
  });

  it("of release 2.0.0 resumes after that release's batch of 999 rows", async () => {
    const rows = Array.from({ length: 1_000 }, (_, at) => `k${1_000 + at},1`);
    const content = `key,value\n${rows.join("\n")}`;
    const ofFile = hash("sha256", content);
    const ofOptions = hash("sha256", JSON.stringify([ofFile, "add", null, "key", "value"]));
    await client.set(`raftally-import:v2:${ofFile.slice(0, 16)}:${ofOptions.slice(0, 16)}:0`, 1);
    expect((await run(content, "--add")).exitCode).toBe(0);
    expect(await counters()).toEqual({ k1999: 1 });
    await expectStop(content, "--add", "--run-id");
  });

  describe("of release 1.1.0", () => {
    const PLAIN = "key,value\ncup,1";
    const identity = JSON.stringify([hash("sha256", PLAIN), "add", null, "key", "value"]);
    const marker = `raftally-import:${hash("sha256", identity).slice(0, 16)}:0`;
    beforeEach(async () => {
      for (const key of [marker, "cup"]) await client.set(key, 1);
    });

    it("resumes with the same options", async () => {
      expect((await run(PLAIN, "--add")).exitCode).toBe(0);
      expect(await counters()).toEqual({ cup: 1 });
    });

    it("blocks --add with other options or another file, but no other mode", async () => {
      await expectStop(PLAIN, "--add --encoding utf-8", marker);
      await expectStop("jug,2", "--add", marker);
      expect((await run("jug,2")).exitCode).toBe(0);
    });
  });
});
