import { beforeEach, describe, expect, it, vi } from "vitest";
import { createImporter, type Importer } from "./kit.ts";

const HEAD = "customer,date,tokens,project,api_key";
const BY_PROJECT = "--labels project,key=none";
const NO_LABELS = "--labels project=none,key=none";
const file = (...rows: string[]): string => [HEAD, ...rows.map((row) => `acme,2030-01-05,${row}`)].join("\n");

let importer: Importer;

beforeEach(async () => {
  importer = await createImporter();
  await importer.cluster.client.policies.update("llm", { labels: ["project", "key"] });
});

async function readParts(name = "project"): Promise<Record<string, number>> {
  const query = { policy: "llm", at: "2030-01-05T00:00:00Z", groupBy: `labels.${name}` } as const;
  const [row] = await Array.fromAsync(importer.cluster.client.usage.list(query));
  return Object.fromEntries((row?.parts ?? []).map(({ label, used }) => [label ?? "none", Number(used)]));
}

/** Returns the exit code, and the usage by project afterwards. */
async function bill(content: string, flags = BY_PROJECT): Promise<readonly unknown[]> {
  const { exitCode } = await importer.usage(content, flags);
  return [exitCode, await readParts()];
}

describe("an import with --labels", () => {
  it("takes each label from its column, and an empty cell as no label, even beyond a budget", async () => {
    await importer.cluster.client.budgets.put("llm", "acme", "project=web", { max: 1 });
    const content = file("7,web,k", "5, web ,", "3,,k", "2,NULL,k", "-1,web,k");
    for (const _ of [1, 2])
      expect(await bill(content, "--labels project,key=api_key")).toEqual([0, { web: 11, none: 5 }]);
    expect(await readParts("key")).toEqual({ k: 11, none: 5 });
  });

  it("reads nested fields of JSON", async () => {
    const content =
      '{"id":"a","customer":"acme","time":"2030-01-05T01:00:00Z","tokens":4,"meta":{"project":17}}';
    expect(await bill(content, "--labels project=meta.project,key=none")).toEqual([0, { 17: 4 }]);
  });

  it("needs no --where for a label that is the rows' type", async () => {
    const content = "customer,date,tokens,type\nacme,2030-01-05,4,chat\nacme,2030-01-05,5,image";
    expect(await bill(content, "--labels project=type,key=none")).toEqual([0, { chat: 4, image: 5 }]);
  });

  it.each([
    ["more than 64 bytes", "é".repeat(33)],
    ["digits that a spreadsheet has lost", "4.00638E+12"],
  ])("stops at the line of a value with %s", async (_, value) => {
    const { exitCode, error } = await importer.usage(file("1,web,k", `1,${value},k`), BY_PROJECT);
    expect([exitCode, await importer.counters()]).toEqual([1, {}]);
    expect(error).toMatch(/Line 3: the label project/);
  });

  it.each([
    ["--usage llm --labels project,key=team", 1],
    ["--usage llm --labels project,project=api_key", 2],
    ["--usage llm --labels a=1,b=1,c=1,d=1,e=1,f=1", 2],
    ["--usage llm --labels project=", 2],
    ["--usage peak --labels project", 1],
    ["--labels project", 2],
  ])("writes nothing with %s", async (flags, exitCode) => {
    await importer.cluster.client.policies.put("peak", { max: 5, per: "month", measure: "peak" });
    expect([(await importer.run(file("1,web,k"), flags)).exitCode, await importer.counters()]).toEqual([
      exitCode,
      {},
    ]);
  });

  it("previews the labels", async () => {
    const { error } = await importer.usage(file("1,web,k"), `${BY_PROJECT} --dry-run`);
    expect(error).toMatch(/ project=web\n/);
  });

  it("stops at two spellings of a value, unless the names are exact", async () => {
    const content = file("1,web,k", "2,Web,k");
    expect(await bill(content)).toEqual([1, {}]);
    expect(await bill(content, `${BY_PROJECT} --exact-names`)).toEqual([0, { web: 1, Web: 2 }]);
  });

  it("counts no row again whose accents were saved in another form", async () => {
    await bill(file("1,café,k", "2,web,k"));
    expect(await bill(file("1,café,k", "2,web,k").normalize("NFD"))).toEqual([0, { café: 1, web: 2 }]);
  });

  it("stops at two rows with one ID and other labels", async () => {
    const content = "id,customer,date,tokens,project\nx,acme,2030-01-05,4,web\nx,acme,2030-01-05,4,app";
    expect(await bill(content)).toEqual([1, {}]);
  });

  it("skips a row whose ID was imported without labels", async () => {
    const content = "id,customer,date,tokens,project\nx,acme,2030-01-05,4,web";
    await bill(content, NO_LABELS);
    expect(await bill(`${content}\ny,acme,2030-01-05,4,web`)).toEqual([0, { web: 4, none: 4 }]);
  });
});

describe("an import for a policy that lists labels", () => {
  const suggestion = (error: string) => /try: +(--labels \S+),/.exec(error)?.[1];

  it.each([
    ["", "--labels project,key=COLUMN"],
    ["--skip-bad-rows", "--labels project,key=COLUMN"],
    ["--labels key=api_key", "--labels key=api_key,project"],
    ["--labels day=date,project=none", "--labels day=date,project=none,key=COLUMN"],
  ])("writes nothing with %j, and prints %s", async (flags, option) => {
    const { exitCode, error } = await importer.usage(file("1,web,k"), flags);
    expect([exitCode, suggestion(error), await importer.counters()]).toEqual([1, option, {}]);
  });

  it("takes no column by its name alone, and prints none of its cells", async () => {
    const { exitCode, error } = await importer.usage(
      "customer,date,tokens,project,key\nacme,2030-01-05,1,web,sk-7",
    );
    expect([exitCode, suggestion(error), await importer.counters()]).toEqual([1, "--labels project,key", {}]);
    expect(error).not.toContain("sk-7");
  });

  it("names the file's other missing options in the same refusal", async () => {
    const { error } = await importer.usage("customer,tenant,date,tokens\nacme,eu,2030-01-05,1");
    expect(error).toMatch(/--labels project=COLUMN,key=COLUMN.*--subject-column/s);
  });

  it("sends each listed name, as null for an empty cell and for the column none", async () => {
    const fetch = vi.fn(globalThis.fetch);
    vi.stubGlobal("fetch", fetch);
    await importer.usage(file("1,web,k", "2,,k"), `${BY_PROJECT},day=date`);
    const [, request] = fetch.mock.calls.find(([url]) => String(url).endsWith("/v1/usage")) ?? [];
    expect(JSON.parse(String(request?.body))).toMatchObject({
      events: [
        { labels: { project: "web", key: null, day: "2030-01-05" } },
        { labels: { project: null, key: null, day: "2030-01-05" } },
      ],
    });
  });
});

describe("a row whose ID is recorded", () => {
  const BOTH = "--labels project,key=api_key";
  const CAFE = "caf\u00e9";
  const DECOMPOSED = CAFE.normalize("NFD");
  const withIds = (...rows: string[]): string => [`id,${HEAD}`, ...rows].join("\n");
  const row = (cells: string, date = "2030-01-05"): string => `x,acme,${date},${cells}`;

  it.each([
    ["another Unicode form of a label", row(`4,${DECOMPOSED},${DECOMPOSED}`), 0],
    ["another form of each label", row(`4,${DECOMPOSED},${CAFE}`), 0],
    ["another form, and a time in the next period", row(`4,${DECOMPOSED},`, "2030-02-01T00:00:07Z"), 0],
    ["no value for a label", row("4,,"), 0],
    ["a different project", row("4,web,"), 1],
    ["a value that lacks the accent", row("4,cafe,"), 1],
    ["another form of one label, and another value for the other", row(`4,${DECOMPOSED},k`), 1],
    ["another form, and another amount", row(`5,${DECOMPOSED},`), 1],
  ])("is not billed again with %s, and is a conflict only if it differs", async (_, repeat, conflicts) => {
    await bill(withIds(row(`4,${CAFE},${DECOMPOSED}`)), BOTH);
    const { exitCode, out } = await importer.usage(
      withIds(repeat, "y,acme,2030-01-06,1,app,"),
      `${BOTH} --json`,
    );
    expect(JSON.parse(out)).toMatchObject({
      imported: 1,
      skipped: { existing: 1 - conflicts, bad: conflicts },
    });
    expect([exitCode, await readParts()]).toEqual([conflicts, { [CAFE]: 4, app: 1 }]);
  });

  it("is a duplicate if the same file has it in another Unicode form", async () => {
    expect(await bill(withIds(row(`4,${CAFE},`), row(`4,${DECOMPOSED},`)))).toEqual([0, { [CAFE]: 4 }]);
  });
});

describe("rows without IDs that differ only in a label", () => {
  it("each count under their own label, in a longer file of another order", async () => {
    await bill(file("5,web,k"));
    expect(await bill(file("5,app,k", "5,web,k", "5,app,k"))).toEqual([0, { web: 5, app: 10 }]);
  });

  it("each count from separate files and separate selections", async () => {
    await bill(file("5,web,k"));
    await bill(file("5,app,k", "5,api,k"), `${BY_PROJECT} --where project=app`);
    expect(await bill(file("5,app,k", "5,api,k"), `${BY_PROJECT} --where project=api`)).toEqual([
      0,
      { web: 5, app: 5, api: 5 },
    ]);
  });

  it("stop the import if one label's daily total has grown, but not for another label's new total", async () => {
    await bill(file("5,web,k"));
    expect(await bill(file("8,web,k"))).toEqual([1, { web: 5 }]);
    expect(await bill(file("8,app,k"))).toEqual([0, { web: 5, app: 8 }]);
  });

  it("stop the import if they divide a total that was imported without labels", async () => {
    await bill(file("9,,k"), NO_LABELS);
    expect(await bill(file("5,web,k", "4,app,k"))).toEqual([1, { none: 9 }]);
  });
});

describe("rows without IDs", () => {
  it.each([
    [NO_LABELS, BY_PROJECT, { none: 10 }],
    [BY_PROJECT, NO_LABELS, { web: 5, app: 5 }],
    [BY_PROJECT, "--labels project,key=api_key", { web: 5, app: 5 }],
  ])("that were imported with %j do not count again with %j", async (first, second, parts) => {
    const content = file("5,web,k", "5,app,k");
    await bill(content, first);
    for (const flags of ["", "--id-column none"])
      expect(await bill(content, `${second} ${flags}`)).toEqual([1, parts]);
  });

  it.each([
    ["a total that has grown", "8,caf\u00e9,k", BY_PROJECT],
    ["a further label", "5,caf\u00e9,k", "--labels project,key=api_key"],
  ])("stop the import at %s, even if their accents have another form", async (_, row, flags) => {
    await bill(file("5,caf\u00e9,k"));
    expect(await bill(file(row).normalize("NFD"), flags)).toEqual([1, { "caf\u00e9": 5 }]);
  });

  it("that were imported without labels are skipped as bad rows, and the new rows get their labels", async () => {
    await bill(file("5,web,k", "5,web,k"), NO_LABELS);
    const longer = file("5,web,k", "5,web,k", "5,web,k", "7,app,k");
    for (const _ of [1, 2])
      expect(await bill(longer, `${BY_PROJECT} --skip-bad-rows`)).toEqual([0, { none: 10, web: 5, app: 7 }]);
  });

  it("have the IDs of 3.0.0 without labels, and the same IDs in any order of --labels", async () => {
    await bill(file("5,,"), "--labels project,key=api_key");
    for (const flags of ["project,key=api_key", "key=api_key,project"])
      await bill(file("5,,", "5,web,k"), `--labels ${flags}`);
    const { events } = await importer.cluster.client.events("llm:acme:2030-01");
    expect(events.map(({ event }) => event)).toEqual([
      "import-50386b64d5598dd1d049d9cc-1",
      "import-50386b64d5598dd1d049d9cc-d20862d0de862184-1",
    ]);
  });
});
