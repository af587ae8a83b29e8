import { beforeEach, describe, expect, it } from "vitest";
import { createImporter, type Importer } from "./kit.ts";

let importer: Importer;

beforeEach(async () => {
  importer = await createImporter();
});

const regions = (...rows: readonly string[]): string =>
  `customer,date,region,units\n${rows.map((row) => `acme,2030-01-${row}`).join("\n")}`;
const EQUAL = regions("05,eu,60", "05,us,60");

/** Returns the exit code, and the usage of January afterwards. */
async function bill(content: string, flags: string): Promise<readonly unknown[]> {
  const { exitCode } = await importer.usage(content, flags);
  return [exitCode, (await importer.counters())["llm:acme:2030-01"]];
}

describe("an import of usage with equal rows in two --where selections", () => {
  it.each(["", "--dry-run", "--skip-bad-rows"])(
    "stops the second selection with the options %j, and bills both rows with the selection that it names",
    async (flags) => {
      const content = regions("04,us,7", "05,eu,60", "05,us,60");
      expect(await bill(content, "--where region=eu")).toEqual([0, 60]);
      const { exitCode, error } = await importer.usage(content, `--where region=us ${flags}`);
      expect(error).toMatch(/Line 4 .* line 3.*--where region=eu,us .*--id-column none/s);
      expect([exitCode, await importer.counters()]).toEqual([1, { "llm:acme:2030-01": 60 }]);
      for (const where of ["--where region=eu,us", "--where region=eu,us", ""])
        expect(await bill(content, where)).toEqual([0, 127]);
    },
  );

  it("stops a rerun, which continues with --id-column none and a warning", async () => {
    await importer.usage(EQUAL, "--where region=eu");
    const longer = `${EQUAL}\nacme,2030-01-06,eu,5`;
    expect(await bill(longer, "--where region=eu")).toEqual([1, 60]);
    const { error } = await importer.usage(longer, "--where region=eu --id-column none");
    expect(error).toMatch(/Line 2 .* line 3/);
    expect(await bill(longer, "--where region=eu --id-column none")).toEqual([0, 65]);
  });

  it("names the wider selection before a changed total, whose advice would skip the equal row", async () => {
    const content = regions("04,eu,1", "04,us,2", "05,eu,60", "05,us,60");
    await importer.usage(content, "--where region=eu");
    expect((await importer.usage(content, "--where region=us")).error).toContain("--where region=eu,us");
  });

  it("finds the one recorded ID behind a thousand that are shared and new", async () => {
    const rows = Array.from({ length: 1_000 }, (_, at) => [`04,eu,${at}`, `04,us,${at}`]).flat();
    await importer.usage(EQUAL, "--where region=eu");
    expect(await bill(regions(...rows, "05,eu,60", "05,us,60"), "--where region=us")).toEqual([1, 60]);
  });

  it.each([
    ["every region with an equal row", ["05,ap,60", "05,sa,9"], "--where region=ap,eu,us "],
    ["all regions if a list cannot name one", ['05,"a,b",60'], "--where 'region=*' "],
  ])("suggests %s", async (_, rows, advice) => {
    const content = regions("05,eu,60", "05,us,60", ...rows);
    await importer.usage(content, "--where region=eu");
    expect((await importer.usage(content, "--where region=us")).error).toContain(advice);
  });

  it("keeps the other conditions in its suggestion", async () => {
    await importer.usage(EQUAL, "--where region=eu");
    const { error } = await importer.usage(EQUAL, "--where customer=acme --where region=us");
    expect(error).toContain("--where customer=acme --where region=eu,us ");
  });
});

describe("an import of usage with --where", () => {
  it("imports a row that equals an unselected one if the cluster has only other events", async () => {
    await importer.usage(regions("04,eu,60"));
    expect(await bill(EQUAL, "--where region=us")).toEqual([0, 120]);
  });

  it.each([
    ["have other values, or are invalid", regions("05,eu,60", "05,us,61", "05,us,x", "05,us,61")],
    ["have their own IDs", "id,customer,date,region,units\na,acme,2030-01-05,eu,60\nb,acme,2030-01-05,us,60"],
  ])("accepts a rerun if the unselected rows %s", async (_, content) => {
    for (let round = 0; round < 2; round++) expect(await bill(content, "--where region=eu")).toEqual([0, 60]);
  });
});
