/** Imports of usage, subjects and stock, against the real API and state machine in this process. */

import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { RaftallyClient } from "../../../src/client/index.ts";
import { OPERATOR } from "../../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { type Ran, raftally } from "../terminal.ts";

let cluster: MemoryCluster;
let client: RaftallyClient;
let file: string;

beforeEach(async () => {
  const directory = temporaryDirectory();
  file = join(directory.path, "rows");
  cluster = memoryCluster();
  ({ client } = cluster);
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
  await client.policies.put("llm", { max: 10, per: "month" });
  for (const plan of ["team", "solo"]) await client.plans.put(plan, { limits: { llm: { max: 99 } } });
  return () => {
    vi.unstubAllGlobals();
    directory.remove();
  };
});

function run(content: string, flags = ""): Promise<Ran> {
  writeFileSync(file, content);
  const environment = { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR };
  return raftally(["import", file, "--yes", ...flags.split(" ").filter(Boolean)], environment);
}

const usage = (content: string, flags = ""): Promise<Ran> => run(content, `--usage llm ${flags}`);
const subjects = (content: string, flags = ""): Promise<Ran> => run(content, `--subjects ${flags}`);
const lines = (...objects: readonly object[]): string => objects.map((one) => JSON.stringify(one)).join("\n");

async function counters(): Promise<Record<string, number>> {
  return Object.fromEntries((await client.list()).counters.map(({ key, value }) => [key, Number(value)]));
}

const JANUARY = "llm:ada:2030-01";
const HEAD = "id,tenant,time,units\n";
const PLAIN = "tenant,date,units\n";
const CLOUD_EVENT = {
  specversion: "1.0",
  id: "7",
  source: "/a",
  type: "chat",
  subject: "ada",
  time: "2030-01-05T10:00:00Z",
  data: { id: "x", tokens: 6 },
};

describe("raftally import --usage with several columns of numbers", () => {
  const NAMES = ["usage_output_tokens", "usage_input_tokens_no_cache", "usage_input_tokens_cache_read"];
  const TOKENS = `tenant,date,${NAMES}\nada,2030-01-05,2,3,5`;

  it.each([
    [TOKENS, NAMES.join("+")],
    [lines({ user: "ada", date: "2030-01-05", tokens: 2, data: { tokens_in: 8 } }), "tokens+data.tokens_in"],
    ["user,date,tokens,inputTokenCount\nada,2030-01-05,2,8", "tokens+inputTokenCount"],
  ])(
    "records nothing, and suggests the sum, if several columns have the same unit in %j",
    async (content, sum) => {
      const { exitCode, error } = await usage(content);
      expect(error).toContain(`--value-column ${sum}`);
      expect([exitCode, await counters()]).toEqual([1, {}]);
    },
  );

  it.each([
    ["their sum is chosen", TOKENS, `--value-column ${NAMES.join("+")}`, 10],
    ["one is chosen", TOKENS, `--value-column ${NAMES[1]}`, 3],
    [
      "the others are no tokens",
      "user,date,tokens,tokens_per_second,token_id,ms\nada,2030-01-05,2,3,4,5",
      "",
      2,
    ],
  ])("records the usage if %s", async (_, content, flags, used) => {
    expect((await usage(content, flags)).error).not.toContain("--value-column");
    expect(await counters()).toEqual({ [JANUARY]: used });
  });
});

describe("raftally import --usage", () => {
  it.each([
    [
      "UTC offsets in its timestamps",
      `${HEAD}a,ada,2030-02-01 00:30:00+01,5\nb,ada,2030-01-01 00:00:00 +0000 UTC,7`,
      "",
    ],
    ["Unix times", `${HEAD}a,ada,1894000000,5\nb,ada,1894000000000,4\nc,ada,1894000000000000,3`, ""],
    ["a Unix time in the month's last ms", `${HEAD}a,ada,1896134399.9997,12`, ""],
    ["a repeated event", `${HEAD}a,ada,2030-01-05,12\na,ada,2030-01-05,12`, ""],
    [
      "a title line, empty rows and German numbers",
      "Usage;;\n\nCustomer ID;Day;Qty\nada;05.01.2030;1.012,00\n;;\nada;06.01.2030;-1.000",
      "",
    ],
    ["a username column as the subject", "username,date,units\nada,2030-01-05,12", ""],
    ["day-first dates", `${PLAIN}ada,02/01/2030,5\nada,13/01/2030 09:00,7`, ""],
    ["month-first dates", `${PLAIN}ada,1/2/2030,5\nada,1/31/2030 12:30 PM,7`, ""],
    ["AM and PM times", `${PLAIN}ada,2029-12-31 11:30 PM -01,5\nada,2030-02-01 12:30 am +01,7`, ""],
    [
      "fractions and --scale",
      `${PLAIN}ada,2030-01-05,0.07\nada,2030-01-06,1\nada,2030-01-07,-9.5e-1`,
      "--scale 100",
    ],
    ["a JSON fraction and --scale", lines({ user: "ada", date: "2030-01-05", units: 1.5 }), "--scale 8"],
    ["a no-break space after a subject", `${PLAIN}ada,2030-01-05,5\nada\u00a0,2030-01-06,7`, ""],
    ["no header", "ada,2030-01-05,12", "--subject-column 1 --time-column 2 --value-column 3"],
    ["local times and --zone", `${PLAIN}ada,2030-02-01 08:00,12`, "--zone Asia/Tokyo"],
    [
      "two CloudEvents that share an ID but not their source",
      lines(CLOUD_EVENT, { ...CLOUD_EVENT, source: "/b" }),
      "",
    ],
    ["one CloudEvent", JSON.stringify({ ...CLOUD_EVENT, data: { tokens: 12 } }, null, 2), ""],
    [
      "a list of events inside a JSON object",
      lines({ events: [CLOUD_EVENT, { ...CLOUD_EVENT, id: "8" }] }),
      "",
    ],
    [
      "rows selected by two --where filters",
      `${HEAD}a,ada,2030-01-05,12\nb,bob,2030-01-05,1\nc,ada,2030-01-05,1`,
      "--where id=a,b --where tenant=ada",
    ],
  ])("counts the usage in a file with %s exactly once, even if imported twice", async (_, content, flags) => {
    for (const _run of [1, 2]) {
      expect(await usage(content, flags)).toMatchObject({ exitCode: 0 });
      expect(await counters()).toEqual({ [JANUARY]: 12 });
    }
  });

  it.each([
    ["no time column", "tenant,when,units\nada,2030-01-05,2", "--time-column when"],
    ["no value column", "tenant,date\nada,2030-01-05\nada,2030-01-05", "--value-column none"],
    [
      "two possible value columns",
      "tenant,date,in_tokens,out_tokens\nada,2030-01-05,3,-1",
      "--value-column 3+out_tokens",
    ],
    [
      "two possible subject columns",
      "user,tenant,date,units\nbob,ada,2030-01-05,2",
      "--subject-column tenant",
    ],
    [
      "two event types",
      "metric,tenant,date,units\nchat,ada,2030-01-05,2\ndisk,ada,2030-01-05,9",
      "--where metric=chat",
    ],
    ["one ID for two different events", `${HEAD}a,ada,2030-01-05,1\na,ada,2030-01-06,1`, "--id-column none"],
    ["no subject column", "date,units\n2030-01-05,2", "--subject ada"],
    ["a fractional amount", `${PLAIN}ada,2030-01-05,0.02`, "--scale 100"],
    ["dates that could be day-first or month-first", `${PLAIN}ada,02/01/2030,2`, "--date-order dmy"],
    ["a two-digit year", `${PLAIN}ada,01/25/30,2`, "--date-order mdy"],
    ["data above the header", `ada,2030-01-05,9\n${PLAIN}ada,2030-01-05,2`, "--header-line 2"],
    ...[
      ["a row without a time", "b,ada,,1"],
      ["a duration as a row's time", "b,ada,30d,1"],
      ["one date whose day and month could be swapped", "b,ada,01/02/2030,1"],
      ["NULL as a row's subject", "b,NULL,2030-01-05,1"],
      ["a row without an event ID", ",ada,2030-01-05,1"],
      ["an event ID that a spreadsheet rounded", "1.2E+15,ada,2030-01-05,1"],
      ["one fractional amount", "b,ada,2030-01-05,1.5"],
      ["a row with an extra cell", "b,ada,2030-01-05,1,200"],
    ].map(([defect = "", row]) => [defect, `${HEAD}a,ada,2030-01-05,2\n${row}`, "--skip-bad-rows"]),
  ])(
    "imports nothing from a file with %s, and suggests the option with which the import then succeeds",
    async (_, content, flags) => {
      expect(await usage(content)).toMatchObject({
        exitCode: 1,
        error: expect.stringContaining(flags.split(" ")[0] ?? ""),
      });
      expect(await counters()).toEqual({});
      expect(await usage(content, flags)).toMatchObject({ exitCode: 0 });
      expect(await counters()).toEqual({ [JANUARY]: 2 });
    },
  );

  it("with --dry-run writes nothing, and shows how it would derive event IDs and that it reads dates in the policy's time zone", async () => {
    await client.policies.update("llm", { zone: "Asia/Tokyo" });
    const { error } = await usage("tenant,date,units,note\nada,2030-01-05,2,x", "--dry-run");
    expect(error).toBeMessage("usage: preview", "Asia/Tokyo", "2030-01-04T15:00:00.000Z");
    expect(await counters()).toEqual({});
  });

  it("counts only the new rows if a file without event IDs is imported again with more rows, in another order", async () => {
    const a = "ada,2030-01-05,1\n";
    const b = "ada,2030-01-06,10\n";
    await usage(PLAIN + a + a + b);
    const { out } = await usage(PLAIN + b + a + b + a + a, "--json");
    expect(JSON.parse(out)).toMatchObject({ rows: 5, imported: 2, skipped: { existing: 3 } });
    expect(await counters()).toEqual({ [JANUARY]: 23 });
  });

  it.each([
    ["without event IDs", `${PLAIN}ada,2030-02-01,5`],
    ["with event IDs", `${HEAD}a,ada,2030-02-01 00:30,5`],
  ])(
    "fails instead of counting twice if a file %s is imported again with another --zone",
    async (_, content) => {
      await usage(content);
      expect((await usage(content, "--zone Europe/Rome")).exitCode).toBe(1);
      expect(await counters()).toEqual({ "llm:ada:2030-02": 5 });
    },
  );

  it.each([
    ["2030-02-01T00:30:00Z", "2030-01-31T23:30:00Z", "llm:ada:2030-02"],
    ["2030-01-31T23:30:00Z", "2030-02-01T00:30:00Z", JANUARY],
  ])(
    "counts an event once if a later file moves its timestamp across a month boundary, from %s to %s",
    async (first, corrected, key) => {
      await usage(`${HEAD}a,ada,${first},5`);
      expect((await usage(`${HEAD}a,ada,${corrected},5`)).exitCode).toBe(0);
      expect(await counters()).toEqual({ [key]: 5 });
    },
  );

  it("imports no row if the file mixes day-first and month-first dates", async () => {
    await usage(`${PLAIN}ada,13/01/2030,1\nada,01/14/2030,1\nada,01/02/2030,1`, "--skip-bad-rows");
    expect(await counters()).toEqual({});
  });

  it("with --scale asks for --decimal-mark if the amount 1.250 could mean 1.25 or 1250", async () => {
    const content = `${PLAIN}ada,2030-01-05,1.250\nada,2030-01-06,1`;
    expect((await usage(content, "--scale 100")).error).toContain("--decimal-mark");
    await usage(content, "--scale 100 --decimal-mark point");
    expect(await counters()).toEqual({ [JANUARY]: 225 });
  });

  it("suggests the --scale that fits all value columns of the selected rows", async () => {
    const content = "tenant,date,in,out\nada,2030-01-05,0.5,0.0625\nbob,2030-01-05,1,0.000001";
    const { error } = await usage(content, "--value-column in+out --where tenant=ada");
    expect(/--scale (\d+)/.exec(error)?.[1]).toBe("10000");
  });

  it("does not count an event again if a later export writes its date with a month name", async () => {
    await usage(`${PLAIN}ada,2030-01-05,1`);
    await usage(`${PLAIN}ada,5 Jan 2030,1\nada,"Jan 6, 2030",2`);
    expect(await counters()).toEqual({ [JANUARY]: 3 });
  });

  it("fails instead of counting twice if a file is imported again with another --scale", async () => {
    const content = `${PLAIN}ada,2030-01-05,0.5\nada,2030-01-06,1`;
    await usage(content, "--scale 10");
    expect((await usage(content, "--scale 100")).exitCode).toBe(1);
    expect(await counters()).toEqual({ [JANUARY]: 15 });
  });

  it("does not count a row with the amount 6.6000000000000005 again if release 0.7.0 has imported it as 6.6", async () => {
    const at = new Date("2030-01-05");
    const event = `import-${hash("sha256", `ada\n${at.getTime()} 6.6 `).slice(0, 24)}-1`;
    await client.usage.record([{ policy: "llm", subject: "ada", event, by: 660, at }]);
    const { exitCode } = await usage(`${PLAIN}ada,2030-01-05,6.6000000000000005`, "--scale 100");
    expect([exitCode, await counters()]).toEqual([0, { [JANUARY]: 660 }]);
  });

  it.each(["Ada Inc", "ada\u00a0inc", "ada inc\u200b"])(
    'stops at the subject %j beside "ada inc", and records both with --exact-names',
    async (name) => {
      const content = `${PLAIN}ada inc,2030-01-05,1\nbob,2030-01-05,1\n${name},2030-01-05,1`;
      const { error } = await usage(content);
      expect(error).toMatch(/"ada inc".*--exact-names/s);
      expect(error).not.toContain('"bob"');
      expect(await counters()).toEqual({});
      await usage(content, "--exact-names");
      expect(Object.values(await counters())).toEqual([1, 1, 1]);
    },
  );

  it("fails if two rows of different event types share an ID, and counts both with --id-column id+type", async () => {
    const content = `type,${HEAD}in,a,ada,2030-01-05,1\nout,a,ada,2030-01-05,1`;
    expect((await usage(content, "--where type=*")).exitCode).toBe(1);
    await usage(content, "--id-column id+type");
    expect(await counters()).toEqual({ [JANUARY]: 2 });
  });

  it("counts two rows without IDs that differ only in their label (the model column) once each, even if imported in separate runs", async () => {
    const content = "tenant,date,units,model\nada,2030-01-05,2,mini\nada,2030-01-05,2,large";
    await usage(content, "--where model=large");
    for (const flags of ["--where model=mini", "", "--label-column none"]) {
      await usage(content, flags);
      expect((await client.events(JANUARY)).events.map(({ label }) => label)).toEqual(["large", "mini"]);
    }
  });

  it("stores a row's model column as the event's label, and gives a row without an ID a fixed hash as its event ID", async () => {
    await usage("tenant,date,units,model\nada,2030-01-05,2,mini");
    expect((await client.events(JANUARY)).events).toMatchObject([
      { event: "import-3fb26b081dd8ac4418b41b90-1", label: "mini" },
    ]);
  });

  describe("with daily totals that have no IDs", () => {
    const DAILY = "tenant,date,units,model\n";
    const totals = (...rows: readonly string[]): string =>
      DAILY + rows.map((row) => `ada,2030-01-${row}`).join("\n");
    const billed = async (): Promise<number | undefined> => (await counters())[JANUARY];

    it.each(["", "--skip-bad-rows", "--dry-run"])(
      "writes nothing if a total has grown from 100 to 350, with the options %j",
      async (flags) => {
        await usage(totals("04,70,a", "05,100,a"));
        const { exitCode, error } = await usage(totals("04,70,a", "05,350,a", "06,9,a"), flags);
        expect(error).toMatch(/Line 3: .* 100 .*"ada".*2030-01-05.* 350 .*--id-column none/s);
        expect([exitCode, await billed()]).toEqual([1, 170]);
      },
    );

    it.each([
      ["has fallen", ["05,100,a"], ["05,60,a"]],
      ["has fallen to 0", ["05,100,a"], ["05,0,a"]],
      ["is one of two equal rows", ["05,100,a", "05,100,a"], ["05,100,a", "05,350,a"]],
      ["is only partly refunded", ["05,100,a"], ["05,350,a", "05,-20,a"]],
      ["had a refund that the file repeats", ["05,100,a", "05,-100,a"], ["05,350,a", "05,-100,a"]],
      ["is a refund", ["04,100,a", "05,-10,a"], ["05,-30,a"]],
    ])("stops at a changed total that %s", async (_, first, second) => {
      await usage(totals(...first));
      const before = await billed();
      expect([(await usage(totals(...second))).exitCode, await billed()]).toEqual([1, before]);
    });

    it.each([
      ["has the next day", ["06,350,a"], 450],
      ["has another label", ["05,350,b"], 450],
      ["repeats the row, and adds one, as after an interruption", ["05,250,a", "05,100,a"], 350],
      ["only refunds a part", ["05,-20,a"], 80],
      ["refunds the old total", ["05,350,a", "05,-100,a"], 350],
    ])("imports a file that %s, and accepts its rerun", async (_, second, expected) => {
      await usage(totals("05,100,a"));
      for (let round = 0; round < 2; round++)
        expect([(await usage(totals(...second))).exitCode, await billed()]).toEqual([0, expected]);
    });

    it("accepts a second correction, and a total whose old value was refunded through the API", async () => {
      await usage(totals("05,100,a"));
      await usage(totals("05,350,a", "05,-100,a"));
      expect([(await usage(totals("05,400,a", "05,-350,a"))).exitCode, await billed()]).toEqual([0, 400]);
      await client.usage.record({
        policy: "llm",
        subject: "ada",
        event: "r",
        by: -400,
        at: "2030-01-05T00:00:00Z",
        label: "a",
      });
      expect([(await usage(totals("05,500,a"))).exitCode, await billed()]).toEqual([0, 500]);
    });

    it("adds a second file for the same day with --id-column none, and then accepts a rerun of either file", async () => {
      await usage(totals("05,100,a"));
      expect((await usage(totals("05,350,a"), "--id-column none")).exitCode).toBe(0);
      for (const row of ["05,100,a", "05,350,a"])
        expect([(await usage(totals(row))).exitCode, await billed()]).toEqual([0, 450]);
    });

    it("ignores events that no import has recorded", async () => {
      await client.usage.record({
        policy: "llm",
        subject: "ada",
        event: "e",
        by: 100,
        at: "2030-01-05T00:00:00Z",
        label: "a",
      });
      expect([(await usage(totals("05,350,a"))).exitCode, await billed()]).toEqual([0, 450]);
    });

    it("compares only rows of the same type", async () => {
      const typed = (output: number): string =>
        `tenant,date,units,type\nada,2030-01-05,100,input\nada,2030-01-05,${output},output`;
      for (const type of ["input", "output"]) await usage(typed(30), `--where type=${type}`);
      expect([(await usage(typed(40), "--where type=output")).exitCode, await billed()]).toEqual([1, 130]);
    });

    it("compares only rows of the same address in a policy that counts IPv6 networks", async () => {
      await client.policies.put("edge", { max: 10, per: "month", subjects: "ip" });
      const exitCodes = [];
      for (const row of ["2001:db8::1,2030-01-05,7", "2001:db8::2,2030-01-05,8", "2001:db8::2,2030-01-05,9"])
        exitCodes.push((await run(PLAIN + row, "--usage edge")).exitCode);
      expect([exitCodes, Object.values(await counters())]).toEqual([[0, 0, 1], [15]]);
    });

    it("names --where if another selection of the same file has recorded the value", async () => {
      const regions = "tenant,date,units,region\nada,2030-01-05,100,eu\nada,2030-01-05,30,us";
      await usage(regions, "--where region=eu");
      expect(await usage(regions, "--where region=us")).toMatchObject({
        exitCode: 1,
        error: expect.stringMatching(/ 100 .*--where selects.* 30 .*--id-column none/s),
      });
      await usage(regions, "--where region=us --id-column none");
      expect(await billed()).toBe(130);
    });

    it("finds a changed total in each of two months that fit into the length of the first month", async () => {
      const months = (february: number, march: number): string =>
        `${PLAIN}ada,2031-01-05,1\nada,2031-02-05,${february}\nada,2031-03-02,${march}`;
      // Rows that are imported together could all be in an ended period, so that the import would list the subject's periods.
      for (const row of ["2031-01-05,1", "2031-02-05,10", "2031-03-02,100"]) {
        cluster.service.time = Date.parse(row.slice(0, 10));
        await usage(`${PLAIN}ada,${row}`);
      }
      for (const changed of [months(20, 100), months(10, 200)])
        expect((await usage(changed)).exitCode).toBe(1);
      expect(Object.values(await counters())).toEqual([1, 10, 100]);
    });

    it("reads the hourly periods of a subject concurrently, and finds a changed total among them", async () => {
      await client.policies.put("hourly", { max: 10, per: "hour" });
      const hours = (changedHour?: number): string =>
        PLAIN +
        Array.from(
          { length: 14 },
          (_, hour) => `ada,2030-01-05T${10 + hour}:00:00Z,${hour === changedHour ? 2 : 1}`,
        ).join("\n");
      await run(hours(), "--usage hourly");
      let reads = 0;
      let peak = 0;
      cluster.intercept = async (line, send) => {
        if (!line.includes("/events")) return send();
        peak = Math.max(peak, ++reads);
        await setImmediate();
        return send().finally(() => reads--);
      };
      expect(await run(hours(7), "--usage hourly")).toMatchObject({
        exitCode: 1,
        error: expect.stringContaining("Line 9"),
      });
      expect(peak).toBe(13);
    });

    it.each([
      ["that has grown", "350,web"],
      ["that has lost its label", "100,"],
    ])("finds a labeled total %s, in a period that a change of plan has ended", async (_, cells) => {
      const head = "tenant,date,units,project\n";
      await client.plans.put("metered", { limits: { llm: { max: 0 } } });
      await client.subjects.update("ada", { plan: "metered", asOf: "2030-03-01T00:00:00Z" });
      await usage(`${head}ada,2030-03-09,100,web`, "--labels project");
      const anchor = "2030-03-08T00:00:00Z";
      await client.subjects.update("ada", { plan: "team", anchor, asOf: anchor, newPeriod: true });
      const { exitCode, error } = await usage(`${head}ada,2030-03-09,${cells}`, "--labels project");
      expect([exitCode, error.match(/Line [0-9]+/g)]).toEqual([1, ["Line 2"]]);
      expect(await counters()).toEqual({ "llm:ada:2030-03": 100 });
    });

    it("finds the old total in any of the file's periods, behind many later events and after a reset", async () => {
      const months = (units: number): string =>
        `${PLAIN}ada,2029-11-05,1\nada,2030-01-05,${units}\nada,2029-12-05,1`;
      await usage(months(100));
      const later = Array.from({ length: 50 }, (_, at) => ({
        policy: "llm",
        subject: "ada",
        event: `e${at}`,
        at: "2030-01-06T00:00:00Z",
      }));
      await client.usage.record(later);
      await client.policies.reset("llm", "ada");
      expect([(await usage(months(350))).exitCode, await billed()]).toEqual([1, 150]);
    });
  });

  describe("with a column that may hold event IDs", () => {
    const part = (column: string, ...ids: readonly string[]): string =>
      `${column},${PLAIN}${ids.map((id) => `${id},ada,2030-01-05,6\n`).join("")}`;

    it("counts otherwise identical events in two files separately if their usage_id differs", async () => {
      for (const id of ["a", "b", "a"]) expect((await usage(part("usage_id", id))).exitCode).toBe(0);
      expect(await counters()).toEqual({ [JANUARY]: 12 });
    });

    it.each([
      ["line_id", "a"],
      ["receiptNumber", "17"],
      ["txn", "0b9c7a52-6f1e-4c1d-9a55-3f1f0d6e2b7a"],
    ])(
      "warns that the ignored column %s may be the event ID, and fails if a later file has rows that only this column tells from imported ones",
      async (column, id) => {
        const first = await usage(part(column, id, id));
        expect(first).toMatchObject({ exitCode: 0, error: expect.stringContaining(`--id-column ${column}`) });
        expect((await usage(`${part(column)}${id}1,ada,2030-01-06,1`)).exitCode).toBe(0);
        const equal = part(column, `${id}2`, `${id}2`);
        expect((await usage(equal)).exitCode).toBe(1);
        expect(await counters()).toEqual({ [JANUARY]: 13 });
        await usage(equal, `--id-column ${column}`);
        expect(await counters()).toEqual({ [JANUARY]: 19 });
      },
    );

    it.each([
      ["2030-01-06", "0"],
      ["2030-01-06", "-2"],
      ["2030-01-06", "9223372036854775807"],
      ["2099-01-06", "1"],
    ])(
      "accepts or skips a row dated %s with the amount %s alike, whether its invoice_id column is ignored by default or by --id-column none",
      async (date, by) => {
        const rows = (name: string): string =>
          `${part("invoice_id")}a,${name},2030-01-05T00:00:00Z,6\nb,${name},${date}T00:00:00Z,${by}`;
        for (const name of ["ada", "bob"]) await usage(`${PLAIN}${name},2030-01-04,1`);
        const { exitCode, out } = await usage(rows("bob"), "--skip-bad-rows --id-column none");
        expect(exitCode).toBe(0);
        expect(await usage(rows("ada"), "--skip-bad-rows")).toMatchObject({ exitCode, out });
      },
    );

    it("fails instead of counting twice if a rerun omits the --id-column of the first import", async () => {
      const head = `line_id,invoice_id,${PLAIN}`;
      const old = "x,a,ada,2030-01-05,6";
      await usage(head + old, "--id-column invoice_id");
      const longer = `${head}${"y".repeat(2_000)},b,ada,2030-01-06,1\n${old}`;
      const error = expect.stringContaining("--id-column invoice_id");
      expect(await usage(longer)).toMatchObject({ exitCode: 1, error });
      expect(await counters()).toEqual({ [JANUARY]: 6 });
      await usage(longer, "--id-column invoice_id");
      expect(await counters()).toEqual({ [JANUARY]: 7 });
    });

    it("does not suggest a column as the event ID if different events share its value", async () => {
      const { error } = await usage(`project_id,${PLAIN}p,ada,2030-01-05,1\np,ada,2030-01-06,2`);
      expect(error).not.toContain("--id-column project_id");
      expect(await counters()).toEqual({ [JANUARY]: 3 });
    });

    it.each(["usage_id", "line_id"])(
      "fails instead of counting twice if release 0.5.0 has imported a row of the file while ignoring its %s column",
      async (column) => {
        // 0.5.0 made its IDs as `none` does. The old row comes after the first batch.
        await usage(part(column, "a"), "--id-column none");
        const newer = Array.from({ length: 500 }, (_, id) => `${id},ada,2030-01-06,1\n`).join("");
        const longer = `${column},${PLAIN}${newer}a,ada,2030-01-05,6`;
        expect((await usage(longer)).error).toBeMessage(
          `usage: ignored ${column}`,
          "ada",
          "--id-column none",
        );
        expect(await counters()).toEqual({ [JANUARY]: 6 });
        await usage(longer, "--id-column none");
        expect(await counters()).toEqual({ [JANUARY]: 506 });
      },
    );

    it("counts an event with a new usage_id once if --id-column names that column, although an otherwise equal row was imported without its ID", async () => {
      await usage(part("usage_id", "a"), "--id-column none");
      for (const flags of ["--id-column usage_id", ""])
        expect((await usage(part("usage_id", "b"), flags)).exitCode).toBe(0);
      expect(await counters()).toEqual({ [JANUARY]: 12 });
    });

    it("takes the event ID and the customer from a JSON row's nested data object if the top level also has candidates for both", async () => {
      const data = { id: "x", customer: "ada", units: 1 };
      await usage(lines({ usage_id: "u", username: "bob", date: "2030-01-05", data }));
      expect((await client.events(JANUARY)).events).toMatchObject([{ event: "x" }]);
    });
  });

  it("retries an OVERLOADED request, and resumes a failed import without counting twice", async () => {
    const content = PLAIN + "ada,2030-01-05,1\n".repeat(600);
    const failures = [{ status: 503, code: "OVERLOADED" }, undefined, { status: 403, code: "FORBIDDEN" }];
    cluster.intercept = async (line, send) => {
      const failure = line === "POST /v1/usage" ? failures.shift() : undefined;
      return failure === undefined ? send() : Response.json({ ...failure, detail: "no" }, failure);
    };
    expect((await usage(content)).exitCode).not.toBe(0);
    expect(await counters()).toEqual({ [JANUARY]: 500 });
    expect((await usage(content)).out).toBeMessage("usage: resumed", 100, 600, 500);
    expect(await counters()).toEqual({ [JANUARY]: 600 });
  });

  it.each([
    ["the policy's 3-day deadline for late events", { lateEvents: "3d" }],
    ["the policy's 3-day TTL", { expires: "3d" }],
  ])(
    "imports nothing if a row belongs to a billing period that is closed because of %s",
    async (_, patch) => {
      await client.subjects.update("bob", { plan: "team", anchor: "2030-01-20" });
      await client.policies.update("llm", patch);
      const content = `${PLAIN}ada,2030-03-01,1\nbob,2030-02-25,2\nada,2030-02-25,4`;
      const { exitCode, error } = await usage(content);
      expect([exitCode, await counters()]).toEqual([1, {}]);
      expect(error).toBeMessage(`usage: too late by ${Object.keys(patch)}`, file, "Line 4");
      await usage(content, "--skip-bad-rows");
      expect(Object.values(await counters())).toEqual([1, 2]);
    },
  );

  it("succeeds if the rows for a closed billing period were imported before it closed, but exits with 1 if one of them is new", async () => {
    const content = `${PLAIN}ada,2030-01-05,1\n`;
    await usage(content);
    await client.policies.update("llm", { lateEvents: "3d" });
    expect((await usage(`${content}ada,2030-01-06,1\nada,2030-03-05,8`)).exitCode).toBe(1);
    expect((await usage(`${content}ada,2030-03-05,2`)).exitCode).toBe(0);
    expect(await counters()).toEqual({ [JANUARY]: 1, "llm:ada:2030-03": 2 });
  });

  it("records a refund that precedes its event by more than a batch, and sends each row once", async () => {
    const others = "bob,2030-01-05,1\n".repeat(600);
    const { exitCode, out } = await usage(`${PLAIN}ada,2030-01-06,-4\n${others}ada,2030-01-05,9`, "--json");
    expect([exitCode, await counters()]).toEqual([0, { [JANUARY]: 5, "llm:bob:2030-01": 600 }]);
    expect(JSON.parse(out)).toMatchObject({ imported: 602, skipped: { existing: 0 } });
  });

  it.each(["ada,2030-02-05,-4", "ada,2099-01-05,4", "..,2030-01-05,4"])(
    "exits with 1 for the row %s, which is not billed, and records the other rows",
    async (row) => {
      const { exitCode, out } = await usage(`${PLAIN}${row}\nada,2030-01-05,9`, "--json");
      expect([exitCode, await counters()]).toEqual([1, { [JANUARY]: 9 }]);
      expect(JSON.parse(out)).toMatchObject({ imported: 1, skipped: { bad: 1 } });
    },
  );

  it("exits with 1 if an event ID was already recorded with another amount", async () => {
    await usage(`${HEAD}a,ada,2030-01-05,1`);
    const { exitCode, out } = await usage(`${HEAD}a,ada,2030-01-05,2\nb,ada,2030-01-05,4`, "--json");
    expect([exitCode, JSON.parse(out)]).toMatchObject([1, { imported: 1, skipped: { bad: 1 } }]);
  });

  it.each(["api", "missing"])(
    'refuses the policy "%s", which is not a policy with --per periods',
    async (policy) => {
      await client.policies.put("api", { max: 1, window: "1m" });
      expect((await run(`${PLAIN}ada,2030-01-05,1`, `--usage ${policy}`)).error).toContain("--per");
    },
  );
});

describe("raftally import --subjects, which assigns plans to customers,", () => {
  const CUSTOMERS =
    "account,tier,started_at,tz\nada,Team,31.01.2030,\n17,solo,2030-01-05 09:00,Asia/Tokyo\nbob,,,";

  it("gives each customer the plan, the start of the billing cycle and the time zone of its row", async () => {
    expect(await subjects(CUSTOMERS)).toEqual({
      exitCode: 0,
      out: expect.toBeMessage("subjects: result", 2, 3),
      error: expect.toBeMessage("subjects: preview"),
    });
    expect(await client.subjects.get("ada")).toMatchObject({ plan: "team", anchor: "2030-01-31" });
    expect(await client.subjects.get("17")).toMatchObject({
      plan: "solo",
      anchor: "2030-01-05T00:00:00.000Z",
      zone: "Asia/Tokyo",
    });
  });

  it.each([
    [
      "warns if a customer's new time zone starts a new billing period in the middle of the current month",
      ",Asia/Tokyo",
      true,
    ],
    [
      "warns if a customer's new billing day starts a new billing period in the middle of the current month",
      "2030-04-05,",
      true,
    ],
    [
      "keeps the current month in one billing period, without a warning, for a row with a past billing start and a time zone",
      "2030-01-01,Asia/Tokyo",
      false,
    ],
    [
      "keeps the current month in one billing period, without a warning, for a row without a billing start or time zone",
      ",",
      false,
    ],
  ])("%s", async (_, calendar, splits) => {
    const { error } = await subjects(`subject,plan,anchor,zone\nada,team,${calendar}`);
    await usage(`${PLAIN}ada,2030-03-05,50`);
    expect((await client.limit({ policy: "llm", subject: "ada" })).used).toBe(splits ? 1n : 51n);
    expect(error.includes('"ada"')).toBe(splits);
  });

  it.each([
    ["customer and email columns", "customer,email\nada,a@example.com"],
    ["only a customer column", "customer\nada"],
  ])("assigns the plan of --plan to the customers of a file with %s", async (_, content) => {
    expect((await subjects(content, "--plan team")).exitCode).toBe(0);
    expect((await client.subjects.get("ada")).plan).toBe("team");
  });

  it.each([
    ["--duplicates latest", "with the latest start date", "team", "2030-01-20"],
    [
      "--duplicates latest --where plan=solo",
      "with the latest start date among the matching rows",
      "solo",
      "2029-12-01",
    ],
    ["--duplicates first", "that comes first", "solo", "2029-10-01"],
    ["--duplicates last", "that comes last", "solo", "2029-12-01"],
  ])("given several rows for one customer and %s, imports the row %s", async (flags, _, plan, anchor) => {
    const content = "account,plan,start\nada,solo,01/10/2029\nada,team,20/01/2030\nada,solo,01/12/2029";
    expect((await subjects(content)).error).toContain("--duplicates latest");
    await subjects(content, flags);
    expect(await client.subjects.get("ada")).toMatchObject({ plan, anchor });
  });

  it.each([
    ["another plan with the same start date", "ada,solo,2030-01-05"],
    ["another plan without a start date", "ada,solo,"],
    ["a later start date but no plan", "ada,,2030-02-01"],
  ])(
    "with --duplicates latest leaves a customer without a plan if a second row for that customer has %s",
    async (_, row) => {
      await subjects(`account,plan,start\nada,team,2030-01-05\n${row}`, "--duplicates latest");
      expect((await client.subjects.get("ada")).plan).toBeUndefined();
    },
  );

  it("changes no customer if the same file is imported again, and keeps a plan change that was scheduled in between", async () => {
    await subjects(`${CUSTOMERS}\neve,solo,,`);
    await client.subjects.update("ada", { next: { plan: "solo", from: "2031-01-01T00:00:00Z" } });
    const { out } = await subjects(`${CUSTOMERS}\neve,solo,,`, "--json");
    expect(JSON.parse(out)).toMatchObject({ imported: 0, skipped: { existing: 3 } });
    expect(await client.subjects.get("ada")).toMatchObject({ next: { plan: "solo" } });
  });

  describe("for a customer whose plan started in the past", () => {
    const OCTOBER = "subject,plan,start\nada,team,2029-10-09";
    const backfill = () => usage(`${PLAIN}ada,2029-09-20,60\nada,2029-11-20,60`);
    const overage = async (): Promise<number[]> => {
      const page = await client.usage.page({ policy: "llm", subject: "ada", since: "2029-09-01T00:00:00Z" });
      return page.usage.map((row) => Number(row.overage));
    };

    it.each([
      ["against the imported plan's limit from the date in the start column", OCTOBER, "", [50, 0]],
      [
        "against the imported plan's limit from the start of the billing cycle (anchor column) if there is no start column",
        "subject,plan,anchor\nada,team,2029-10-09T08:00:00Z",
        "",
        [50, 0],
      ],
      [
        "against the imported plan's limit from a day-first start date, even if the anchor column has a later date",
        "subject,plan,anchor,start\nada,team,2030-01-09,09/10/2029\nbob,team,,25/10/2029",
        "",
        [50, 0],
      ],
      [
        "against the imported plan's limit from the start of the billing cycle (anchor column) if the start cell is empty",
        "subject,plan,anchor,start\nada,team,2029-10-09,",
        "",
        [50, 0],
      ],
      [
        "against the imported plan's limit from the Unix time in the column that --start-column names",
        "subject,plan,since\nada,team,1886230800",
        "--start-column since",
        [50, 0],
      ],
      [
        "against the imported plan's limit from the start date if the row also has a time zone",
        `subject,plan,start,zone\nada,team,2029-10-09,America/Los_Angeles`,
        "",
        [50, 0],
      ],
      [
        "against the imported plan's limit from a start time in --zone",
        "subject,plan,anchor,start\nada,team,2029-10-09,2029-10-09 09:00:00",
        "--zone UTC",
        [50, 0],
      ],
      [
        "against the imported plan's limit from its start date, even with --anchor-column none",
        OCTOBER,
        "--anchor-column none",
        [50, 0],
      ],
      [
        "against the policy's default limit, not the imported plan's, with --start-column none",
        OCTOBER,
        "--start-column none",
        [50, 50],
      ],
    ])("computes the overage of past months %s", async (_, content, flags, expected) => {
      expect((await subjects(content, flags)).exitCode).toBe(0);
      await backfill();
      expect(await overage()).toEqual(expected);
    });

    it.each([
      ["subject,plan,anchor,start\nada,team,2029-10-09,soon", /Line 2: .*--start-column none/s],
      [
        '[{"subject":"ada","plan":"team","anchor":"2029-10-09","start":"soon"}]',
        /Item 1: .*--start-column none/s,
      ],
      ["subject,plan,anchor,start\nada,team,2029-10-09,2029-10-09 09:00:00", /Line 2: .*--zone/s],
    ])(
      "assigns no plan for the unclear start date in %j, until --start-column none ignores it",
      async (content, why) => {
        expect(await subjects(content)).toMatchObject({ exitCode: 1, error: expect.stringMatching(why) });
        expect((await client.subjects.get("ada")).plan).toBeUndefined();
        expect((await subjects(content, "--start-column none")).exitCode).toBe(0);
      },
    );

    it("moves the start of a plan that the customer already has back to the file's date, and keeps a scheduled plan change", async () => {
      const next = { plan: "solo", from: "2031-01-01T00:00:00.000Z" };
      await client.subjects.update("ada", { plan: "team", anchor: "2029-10-09", next });
      await backfill();
      expect((await subjects(OCTOBER)).error).not.toContain('"ada"');
      expect([await overage(), (await client.subjects.get("ada")).next]).toEqual([[50, 0], next]);
    });

    it("keeps a scheduled cancellation of the plan if the customer already has that plan since the file's start date", async () => {
      const next = { from: "2031-01-01T00:00:00.000Z" };
      const asOf = "2029-10-09T00:00:00Z";
      await client.subjects.update("ada", { plan: "team", next: { ...next, plan: null }, asOf });
      await subjects(OCTOBER);
      expect(await client.subjects.get("ada")).toMatchObject({ anchor: "2029-10-09", next });
    });

    it("lets the running period finish, and adds no new period to a scheduled change", async () => {
      const from = "2031-01-01T00:00:00.000Z";
      const next = { plan: "solo", from, anchor: from };
      await client.subjects.update("ada", { plan: "team", next: { ...next, newPeriod: false } });
      await usage(`${PLAIN}ada,2030-01-02,6`);
      await subjects("subject,plan,anchor\nada,team,2030-01-05");
      const page = await client.usage.page({ policy: "llm", subject: "ada", since: "2030-01-01T00:00:00Z" });
      expect(page.usage).toMatchObject([{ end: "2030-02-01T00:00:00.000Z" }]);
      expect((await client.subjects.get("ada")).next).toEqual(next);
    });

    it.each([
      ["assigns the imported plan by default", "", "team"],
      ["keeps the newer plan with --start-column", "--start-column start", "solo"],
    ])(
      "warns if the customer has changed plan after the imported start date, and %s",
      async (_, flags, plan) => {
        await client.subjects.update("ada", { plan: "solo" });
        await backfill();
        expect((await subjects(OCTOBER, flags)).error).toContain('"ada"');
        expect([await overage(), (await client.subjects.get("ada")).plan]).toEqual([[50, 0], plan]);
      },
    );

    it("does not restore a plan that was canceled after the first import if the file is imported again, and warns about the customer", async () => {
      await subjects(OCTOBER);
      await backfill();
      await client.subjects.update("ada", { plan: null, asOf: "2030-01-09T00:00:00Z" });
      const { out, error } = await subjects(OCTOBER, "--json");
      expect([JSON.parse(out).imported, error.includes('"ada"')]).toEqual([0, true]);
      expect([await overage(), (await client.subjects.get("ada")).plan]).toEqual([[50, 0], undefined]);
    });
  });

  it.each([
    ["an unknown plan, until --skip-bad-rows is given", "bob,gold,,,active", "--skip-bad-rows"],
    ["an unknown time zone, until --skip-bad-rows is given", "bob,solo,,Mars,active", "--skip-bad-rows"],
    [
      "a billing anchor without a time zone, until --zone is given",
      "bob,solo,2030-01-05 09:00,,active",
      "--zone UTC",
    ],
    ["a canceled subscription, until --where filters it out", "bob,solo,,,canceled", "--where status=active"],
    ["two plans for one subject, until --where selects one", "ada,solo,,,active", "--where plan=team"],
  ])("imports nothing from a file with %s", async (_, row, flags) => {
    const content = `subject,plan,anchor,zone,status\nada,team,,,active\n${row}`;
    expect((await subjects(content)).error).toContain(flags.split(" ")[0]);
    expect((await client.subjects.get("ada")).plan).toBeUndefined();
    expect((await subjects(content, flags)).exitCode).toBe(0);
    expect((await client.subjects.get("ada")).plan).toBe("team");
  });
});

it("import --subjects succeeds with a token that has only the customers permission, --usage with only count and read, and neither with the other's token", async () => {
  const staff = await client.createToken("staff", { customers: [""] });
  const meter = await client.createToken("meter", { count: ["llm:"], read: ["llm:"] });
  await client.setAccess({});
  const plans = "subject,plan\nada,team";
  const events = `${PLAIN}ada,2030-01-05,1`;
  expect((await subjects(plans, `--token ${meter.token}`)).exitCode).not.toBe(0);
  expect((await usage(events, `--token ${staff.token}`)).exitCode).not.toBe(0);
  expect(await subjects(plans, `--token ${staff.token}`)).toMatchObject({ exitCode: 0 });
  expect(await usage(events, `--token ${meter.token}`)).toMatchObject({ exitCode: 0 });
});

describe("an import of counters", () => {
  it.each([
    ["the fraction 39,5, and imports it as 395 with --scale 10", "sku;stock\ncup;39,5", "--scale 10", 395],
    [
      "the float 3.0000000000000004, and imports it as 3 with --scale 1",
      "sku,stock\ncup,3.0000000000000004",
      "--scale 1",
      3,
    ],
    [
      "the JSON float 6.6000000000000005, and imports it as 66 with --scale 10",
      lines({ sku: "cup", stock: 6.6000000000000005 }),
      "--scale 10",
      66,
    ],
  ])("refuses a file that has %s", async (_, content, flags, cup) => {
    const { exitCode, error } = await run(content);
    expect([exitCode, /--scale \D*([0-9]+)/.exec(error)?.[1]]).toEqual([1, flags.split(" ")[1]]);
    await run(content, flags);
    expect(await counters()).toEqual({ cup });
  });

  it("suggests --scale 1000 if the value 0.125 is still a fraction with --scale 100", async () => {
    const { exitCode, error } = await run("sku,stock\ncup,0.125", "--scale 100");
    expect([exitCode, error.match(/--scale \D*\d+/g)]).toEqual([1, ["--scale 1000"]]);
  });

  it("with --totals skip and --scale skips a last row that has no key and holds the sum, and imports the other rows scaled", async () => {
    await run("sku;stock\ncup;1,5\njug;2\n;3,5", "--scale 10 --totals skip");
    expect(await counters()).toEqual({ cup: 15, jug: 20 });
  });

  it.each([
    [
      "1.250 could mean 1.25 or 1250, and suggests --decimal-mark",
      "sku,stock\ncup,1.250\njug,40",
      "--decimal-mark",
    ],
    [
      "the value is one of two columns, and suggests --value-column",
      "sku,kg,shelf\ncup,1.5,7\njug,2.5,9",
      "--value-column kg",
    ],
  ])("imports nothing with --scale if %s", async (_, content, option) => {
    expect((await run(content, "--scale 100")).error).toContain(option);
    expect(await counters()).toEqual({});
  });

  it.each([
    ["25/11/2031", "dmy", "2031-11-25T00:00:00Z"],
    ["02/03/2031", "dmy", "2031-03-02T00:00:00Z"],
    ["2/3/31 3:00 PM", "mdy", "2031-02-03T15:00:00Z"],
  ])(
    "asks for --date-order for the expiry %s, and reads the date in that order once given %s",
    async (cell, order, at) => {
      const content = `sku,stock,expires\ncup,1,${cell}`;
      expect((await run(content, "--zone UTC")).error).toContain(`--date-order ${order}`);
      await run(content, `--zone UTC --date-order ${order}`);
      expect((await client.get("cup"))?.expiresAt).toBe(new Date(at).toISOString());
    },
  );

  it.each([
    ["four decimal places", "a,0.5\nb,1.2345", "", "10000"],
    ["padded decimal places", "a,0.5000\nb,1.2500", "", "100"],
    ["three decimal places, which could be thousands", "a,0.5\nb,1.125", "", "1000"],
    ["a decimal comma and thousands", 'a,"0,5"\nb,1.125', "", "10"],
    ["an exponent", "a,0.5\nb,2.5e-5", "", "1000000"],
    ["only floating-point noise", "a,3.0000000000000004", "", "1"],
    ["noise and a fraction", "a,3.0000000000000004\nb,6.6000000000000005", "", "10"],
    ["more decimal places than the given scale", "a,0.5\nb,1.2345", "--scale 100", "10000"],
    ["its longest fraction after 10,000 errors", `${"a,0.5\n".repeat(10_001)}b,0.0625`, "", "10000"],
  ])("suggests only the --scale that fits a file with %s", async (_, rows, flags, scale) => {
    const content = `key,value\n${rows}`;
    const { error } = await run(content, `--add ${flags}`);
    expect([...error.matchAll(/--scale (\d+)/g)].map(([, factor]) => factor)).toEqual([scale]);
    expect((await run(content, `--add --dry-run --scale ${scale}`)).exitCode).toBe(0);
  });

  it("suggests --scale with --round if even the largest scale leaves a fraction", async () => {
    const { exitCode, error } = await run("key,value\na,0.5\nb,0.333333333333333");
    expect([exitCode, error.match(/--scale \S+ \S+/g)]).toEqual([1, ["--scale 1000000 --round,"]]);
  });

  it("reads an expiry with a month name in --zone, and does not skip it as a bad row without a zone", async () => {
    const content = "key,value,expires\ncup,1,\nmug,2,3 Feb 2131";
    expect((await run(content, "--skip-bad-rows")).error).toContain("--zone");
    expect(await counters()).toEqual({});
    await run(content, "--zone UTC");
    expect(await counters()).toEqual({ cup: 1, mug: 2 });
  });

  it.each(["red\u00a0cup", "red cup\u200b"])(
    'stops at the key %j beside "red cup", and imports both with --exact-names',
    async (key) => {
      const content = `sku,qty\nred cup,1\njug,5\nJug,9\n${key},2`;
      const { error } = await run(content, "--key-prefix S:");
      expect(error).toMatch(/<U\+.*--exact-names/s);
      expect(error).not.toContain("jug");
      expect(await counters()).toEqual({});
      await run(content, "--key-prefix S: --exact-names");
      expect(await counters()).toEqual({ "S:red cup": 1, "S:jug": 5, "S:Jug": 9, [`S:${key}`]: 2 });
    },
  );

  it.each([
    ["JSON", lines(CLOUD_EVENT)],
    ["CSV", "specversion,id,source\n1.0,a,/b"],
  ])("refuses a %s file of CloudEvents, which are usage events and not counters", async (_, content) => {
    expect((await run(content)).error).toBeMessage("CloudEvents", file);
    expect(await counters()).toEqual({});
  });

  it.each([
    [
      "suggests --usage if a key in the file is the name of a customer with recorded usage",
      "key,value\nada,1",
      true,
    ],
    [
      "suggests --usage if a key in the file starts with the name of a quota policy",
      "key,value\nllm:bob,1",
      true,
    ],
    ["suggests --usage if the key column is named customer", "customer,value\nbob,1", true],
    [
      "does not suggest --usage for a key that names neither a customer nor a quota policy",
      "key,value\nbob,1",
      false,
    ],
    [
      "does not suggest --usage for a key that is already a policy's monthly counter, such as llm:bob:2030-01",
      "key,value\nllm:bob:2030-01,1",
      false,
    ],
  ])("%s", async (_, content, stops) => {
    await client.limit({ policy: "llm", subject: "ada" });
    if (content.includes(":2030-01")) await client.increment("llm:bob:2030-01");
    const { exitCode, error } = await run(content);
    expect([exitCode, /--usage llm.*--counters/.test(error)]).toEqual([stops ? 1 : 0, stops]);
    expect((await run(content, "--counters")).exitCode).toBe(0);
  });

  it.each([
    ["CSV", "site,sku,qty\neast,cup,8\nwest,cup,3"],
    ["JSON", lines({ site: "east", sku: "cup", qty: 8 }, { site: "west", sku: "cup", qty: 3 })],
  ])(
    "suggests --key-column sku+site if only both columns of a %s file together are unique, and then imports keys such as cup:east",
    async (_, content) => {
      expect((await run(content)).error).toContain("sku+site");
      await run(content, "--key-column sku+site");
      expect(await counters()).toEqual({ "cup:east": 8, "cup:west": 3 });
    },
  );

  it.each([
    ["asks for --header-line if that row starts with user_id", "user_id,0\nada,1", {}],
    ["asks for --header-line if that row starts with route, above URL paths", "route,0\n/a,1", {}],
    ["imports that row as data if its key resembles the other keys", "cup,0\njug,1", { cup: 0, jug: 1 }],
  ])("with a first row that ends in 0, like a pandas header, %s", async (_, content, expected) => {
    expect((await run(content)).error.includes("--header-line 1")).toBe(!("cup" in expected));
    expect(await counters()).toEqual(expected);
  });

  it.for(["", "--if-absent", "--without-holds"])(
    "writes nothing if a row would set a policy's period (%s)",
    async (flags) => {
      const { exitCode, error } = await run(`key,value\ncup,8\n${JANUARY},5`, flags);
      expect(error).toContain("--adopt");
      expect([exitCode, await counters()]).toEqual([1, {}]);
    },
  );

  it("imports periods before their policy adopts them, repeats that import, and adds to them", async () => {
    const content = "key,value\nchat:ada:2030-01,5";
    await run(content);
    await client.policies.put("chat", { max: 10, per: "month" }, { adopt: true });
    for (const flags of ["", "--add"]) expect((await run(content, flags)).exitCode).toBe(0);
    expect(await counters()).toMatchObject({ "chat:ada:2030-01": 10 });
  });

  it("stops if an imported counter has an open hold, and with --without-holds imports 8 as 5 if 3 are held", async () => {
    await client.set("cup", 20);
    await client.increment("cup", { by: -3, event: "order", hold: "5m" });
    const content = "sku,qty\ncup,8\njug,2";
    expect((await run(content)).error.split("\n").at(-2)).toBeMessage("holds", "cup", -3);
    expect(await counters()).toEqual({ cup: 17 });
    expect((await run(content, "--without-holds")).error).not.toContain("--without-holds");
    expect(await counters()).toEqual({ cup: 5, jug: 2 });
  });
});

it.each([
  ["--usage together with --subjects", "--usage llm --subjects"],
  ["--usage together with --add", "--usage llm --add"],
  ["--id-column without --usage", "--id-column a"],
  ["--duplicates latest without --subjects", "--duplicates latest"],
  ["--usage together with --duplicates", "--usage llm --duplicates last"],
  ["--subject together with --subject-column", "--usage llm --subject a --subject-column b"],
  ["a --where filter without a value", "--subjects --where a"],
  ["--run-id without --add", "--run-id monday"],
  ["--add together with --without-holds", "--add --without-holds"],
])("raftally import exits with 2 for %s", async (_, flags) => {
  expect((await run("a,1", flags)).exitCode).toBe(2);
});
