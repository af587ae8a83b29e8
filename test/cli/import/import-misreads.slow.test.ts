/** Files that an import could misread, or refuse for the wrong reason. */

import { beforeEach, describe, expect, it } from "vitest";
import { createImporter, type Importer } from "./kit.ts";

let importer: Importer;

beforeEach(async () => {
  importer = await createImporter();
});

/** Returns the refusal, and expects that nothing was written. */
async function refuse(content: string, flags = ""): Promise<string> {
  const { exitCode, error } = await importer.run(content, flags);
  expect([exitCode, await importer.counters()], error).toEqual([1, {}]);
  return error;
}

async function load(content: string, flags = ""): Promise<Record<string, number>> {
  const { exitCode, error } = await importer.run(content, flags);
  expect(exitCode, error).toBe(0);
  return importer.counters();
}

const lines = (...rows: string[]): string => rows.join("\n");
const jsonLines = (...rows: object[]): string => lines(...rows.map((row) => JSON.stringify(row)));

describe("a value column that is guessed from its content", () => {
  const HEAD = "sku,Berlin,Paris,Rome";
  const ROWS = ["cup,not kept,4,1", "mug,7,not kept,2", "cap,not kept,not kept,3"];
  const suggestions = (error: string) => error.match(/(?<=--value-column )\w+/g)?.sort();
  const many = <Row>(create: (sku: string) => Row): Row[] =>
    Array.from({ length: 8_000 }, (_, at) => create(`article-${at}`));

  it.each([
    ["two others are mostly one text", lines(HEAD, ...ROWS), ["Berlin", "Paris", "Rome"]],
    [
      "the header repeats",
      lines(HEAD, ...ROWS, HEAD, "pen,not kept,not kept,5"),
      ["Berlin", "Paris", "Rome"],
    ],
    [
      "the text varies in case",
      lines(HEAD, "cup,Not kept,,1", "mug,7,,2", "cap,not kept,,3"),
      ["Berlin", "Rome"],
    ],
    ["half of another is text", lines(HEAD, "cup,not kept,,1", "mug,7,,2"), ["Berlin", "Rome"]],
    [
      "the others have their first numbers after 64 KB",
      lines(HEAD, ...many((sku) => `${sku},not kept,,1`), "mug,7,8,2"),
      ["Berlin", "Paris", "Rome"],
    ],
    [
      "another field is mostly one text",
      jsonLines(...["not kept", 7, "not kept"].map((Berlin, at) => ({ sku: `a${at}`, Berlin, Rome: 5 }))),
      ["Berlin", "Rome"],
    ],
    [
      "most objects omit another field",
      jsonLines({ sku: "a", Rome: 1 }, { sku: "b", Rome: 2 }, { sku: "c", Rome: 3, Paris: 8 }),
      ["Paris", "Rome"],
    ],
    [
      "only the last of many objects has other numbers",
      jsonLines(...many((sku) => ({ sku, Berlin: "not kept", Rome: 1 })), {
        sku: "c",
        Berlin: 7,
        Rome: 3,
        Paris: 8,
      }),
      ["Berlin", "Paris", "Rome"],
    ],
    [
      "a map of objects has another field that is mostly one text",
      JSON.stringify({
        a: { Berlin: "no", Rome: 1 },
        b: { Berlin: "no", Rome: 2 },
        c: { Berlin: 7, Rome: 3 },
      }),
      ["Berlin", "Rome"],
    ],
  ])("stops the import if %s", async (_, content, columns) => {
    expect(suggestions(await refuse(content, "--skip-bad-rows"))).toEqual(columns);
  });

  it("is imported once --value-column names it", async () => {
    expect(await load(lines(HEAD, ...ROWS), "--value-column Rome")).toEqual({ cup: 1, mug: 2, cap: 3 });
  });

  it.each([
    ["numbers and several texts", "size", ["S", "42", "XL"]],
    ["one text and no number", "status", ["active", "active", "active"]],
    ["numbers and one text, under the name of a code", "zip", ["abroad", "10115", "abroad"]],
    ["prices and one text", "price", ["on request", "4.50", "on request"]],
  ])("is imported beside a column of %s", async (_, name, [a, b, c]) => {
    const content = lines(`sku,${name},Rome`, `cup,${a},1`, `mug,${b},2`, `cap,${c},4`);
    expect(await load(content)).toEqual({ cup: 1, mug: 2, cap: 4 });
  });

  it("is imported beside a column of notes that starts after 64 KB", async () => {
    const content = lines("sku,note,Rome", ...many((sku) => `${sku},,1`), "a,old,1", "b,2024,1", "c,new,1");
    expect((await importer.run(content, "--dry-run")).exitCode).toBe(0);
  });

  it("is never a column that is mostly text", async () => {
    await refuse(
      lines("sku,size,color", "cup,one size,red", "mug,42,blue", "cap,one size,tan"),
      "--skip-bad-rows",
    );
  });
});

it.each(["quantity", "total"])("a column named %s is the value beside numbers and one text", async (name) => {
  const content = lines(`sku,size,${name}`, "cup,one size,1", "mug,42,2", "cap,one size,4");
  expect(await load(content)).toEqual({ cup: 1, mug: 2, cap: 4 });
});

describe("two names that differ only in an ending", () => {
  const counters = (...keys: string[]): string => lines("sku;stock", ...keys.map((key) => `${key};1`));
  const PAIRS = [
    ["1001", "1001.0"],
    ["1001,00", "1001"],
    ["1001.0", "1001.000"],
    ["acme", "acme."],
    ["1001.0:north", "1001:north"],
  ];

  it.each(PAIRS)("stop an import of the keys %s and %s, unless the names are exact", async (a, b) => {
    for (const flags of ["", "--add", "--key-prefix sku-"])
      expect(await refuse(counters(a, "other", b), flags)).toMatch(
        new RegExp(`"${a}" and "${b}".*--exact-names`, "s"),
      );
    expect(await load(counters(a, b), "--exact-names")).toEqual({ [a]: 1, [b]: 1 });
  });

  it.each([
    ["subjects of usage", "customer;date;tokens", "@;2030-01-05;1", "--usage llm"],
    ["labels", "customer;date;tokens;project", "ada;2030-01-05;1;@", "--usage llm --labels project"],
    ["distinct IDs", "customer;date;login", "ada;2030-01-05;@", "--usage mau --id-column login"],
    ["customers", "customer;plan", "@;team", "--subjects"],
  ])("stop an import of %s", async (_, head, row, flags) => {
    await importer.cluster.client.policies.put("mau", { max: 5, per: "month", measure: "distinct" });
    await importer.cluster.client.plans.put("team", { limits: { llm: { max: 9 } } });
    for (const pair of PAIRS)
      expect(await refuse(lines(head, ...pair.map((name) => row.replace("@", name))), flags)).toContain(
        "--exact-names",
      );
  });

  it("are found in the last row after 100,000 other keys with that ending", async () => {
    const rows = Array.from({ length: 100_100 }, (_, at) => `${at}.0;1`);
    expect(await refuse(`sku;stock\n${rows.join("\n")}\n100099;1`)).toContain('"100099.0" and "100099"');
  });

  it.each([
    ["1001.0", "1002.0"],
    ["1", "1.000"],
    ["1.1", "1.10"],
    ["1.2", "1.2.0"],
    ["v1", "v1.0"],
    ["wait", "wait..."],
    ["Done.", "done."],
  ])("are not seen in the keys %s and %s", async (a, b) => {
    expect(await load(counters(a, b))).toEqual({ [a]: 1, [b]: 1 });
  });

  it("are not seen in a key that --add repeats, or in an export", async () => {
    expect(await load(counters("1.0", "1.0"), "--add")).toEqual({ "1.0": 2 });
    expect(await load("key,value,expires\n1,5,\n1.0,6,\n")).toEqual({ 1: 5, "1.0": 6 });
  });
});

describe("the refusal of a stray line", () => {
  const FENCE = "```";
  const EVENT = { customer: "ada", date: "2030-01-05", tokens: 4 };
  const cause = (error: string) => /why: (.*)/.exec(error)?.[1];

  it.each([
    ["a table", lines(`${FENCE}csv`, "sku,stock", "cup,1", FENCE), "", 4],
    ["a table that a spreadsheet has padded", lines("sku,stock", "cup,1", "~~~,"), "", 3],
    ["JSON Lines", lines(jsonLines({ key: "a", value: 1 }, { key: "b", value: 2 }), FENCE), "", 3],
    ["a table of usage", lines(FENCE, "customer,date,tokens", "ada,2030-01-05,4", FENCE), "--usage llm", 4],
    ["JSON Lines of usage", lines(jsonLines(EVENT, EVENT), FENCE), "--usage llm", 3],
    ["a list of customers", lines("customer", "ada", FENCE), "--subjects --plan team", 3],
  ])("names the code fence below %s", async (_, content, flags, line) => {
    await importer.cluster.client.plans.put("team", { limits: { llm: { max: 9 } } });
    expect(cause(await refuse(content, flags))).toBeMessage("code fence", line);
    expect((await importer.run(content, `${flags} --skip-bad-rows`)).exitCode).toBe(0);
  });

  it("names each code fence around a JSON document", async () => {
    const document = JSON.stringify([{ key: "a", value: 1 }], undefined, 2);
    expect(cause(await refuse(lines(`${FENCE}json`, document, FENCE)))).toBeMessage("code fence above JSON");
    expect(cause(await refuse(lines(document, FENCE, "")))).toBeMessage("code fence below JSON");
  });

  it.each([
    ["sku,stock", ",Paletten", "cup,1", ""],
    ["sku,stock", ",-", "cup,1", ""],
    ["sku,stock", "-,pcs", "cup,1", ""],
    ["sku,stock", "(text),[boxes]", "cup,1", ""],
    ["customer,date,tokens", ",,tokens", "ada,2030-01-05,4", "--usage llm"],
    ["customer,date,tokens", "name,(UTC),", "ada,2030-01-05,4", "--usage llm"],
  ])("names a row of units below %s, such as %s", async (head, units, row, flags) => {
    expect(cause(await refuse(lines(head, units, row), flags))).toBeMessage("row of units", 2);
    expect(Object.keys(await load(lines(head, units, row), `${flags} --skip-bad-rows`))).toHaveLength(1);
  });

  it.each([
    ["apples,sold out", "cup,1"],
    ["cup,1", "apples,pcs"],
  ])("names the value, and no row of units, in %s above %s", async (...rows) => {
    expect(cause(await refuse(lines("sku,stock", ...rows)))).toMatch(/"(?:sold out|pcs)"/);
  });
});
