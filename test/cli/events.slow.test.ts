/** The commands for events and usage, against the real API and state machine in this process. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { runCommandLine } from "../../src/cli/index.ts";
import { printExact } from "../../src/client/index.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../client/memory-cluster.ts";
import { type Ran, raftally } from "./terminal.ts";

const NOW = "2030-03-10T12:15:00.000Z";
const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" };
let cluster: MemoryCluster;

beforeEach(() => {
  cluster = memoryCluster();
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const run = (line: string): Promise<Ran> => raftally(line.split(" "), ENVIRONMENT);
const out = async (line: string): Promise<string> => (await run(line)).out;

function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "raftally-usage-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

describe("the --event option, which gives a write an event ID", () => {
  it("lets incr reserve an estimate with --hold and then replace it with the actual amount, which counts once and is listed by raftally events", async () => {
    expect((await run("incr k 40 --event a --hold 5m")).error).toBeMessage("event: reserved", NOW);
    expect(await run(`incr k 12 --event a --at ${NOW}`)).toEqual({ exitCode: 0, out: "12", error: "" });
    expect(await run("incr k 12 --event a")).toMatchObject({
      out: "12",
      error: expect.toBeMessage("event: duplicate", "recorded", 12),
    });
    expect(await run("incr k 13 --event a")).toMatchObject({ exitCode: 1 });
    await run("incr k 3");
    await run("incr k 5 --event b --hold 5m");
    expect(await out("events k")).toBeMessage(
      "events: statement",
      "value 20",
      "12 recorded",
      "5 held",
      "3 unexplained",
      NOW,
      40,
    );
    expect(JSON.parse(await out("events k --event b --json"))).toMatchObject({ state: "held", events: [] });
  });

  it("has no events to list for a counter that does not exist, so raftally events reports the missing counter", async () => {
    expect(await out("events k --per month")).toBeMessage("events: no counter", "k:2030-03");
  });

  it("selects the reservation that resize, confirm and release act on, and makes a repeated allocate return the same numbers", async () => {
    for (const event of "ab") await run(`incr k 10 --event ${event} --hold 5m`);
    expect(await out("resize k --event a 4")).toBe("14");
    expect(await out(`confirm k --event a --by 3 --at ${NOW}`)).toBe("13");
    expect(await out("release k --event b")).toBe("3");
    const allocate = (event: string): Promise<string> =>
      out(`allocate n 1 --event ${event} --per year --anchor 2029-07-01`);
    expect([await allocate("a"), await allocate("b"), await allocate("a")]).toEqual(["1 1", "2 2", "1 1"]);
  });

  it("lets limit --hold reserve 60 of a quota, and a second call with the same ID replace that reservation with the actual cost of 7", async () => {
    await run("policy set tokens --max 100 --per week --anchor 2030-01-02");
    expect((await run("limit tokens acme --cost 60 --event a --hold 5m")).error).toBeMessage(
      "event: reserved",
      NOW,
    );
    expect(await run("limit tokens acme --cost 60")).toMatchObject({ exitCode: 4 });
    expect(await out("policy show tokens acme")).toBeMessage("policy: held", "0 of 100", "60 held");
    const settled = await out(`limit tokens acme --cost 7 --event a --at ${NOW} --json`);
    expect(JSON.parse(settled)).toMatchObject({ used: 7, state: "recorded" });
  });

  it.each([
    ["incr with both --event and --once", "incr k --event a --once a"],
    ["limit --hold without --event", "limit api acme --hold 5m"],
    ["confirm without a hold ID", "confirm k"],
    ["release with both a hold ID and --event", "release k a --event a"],
    ["resize with a hold ID but no amount", "resize k a"],
    ["resize with --event but no amount", "resize k --event a"],
    ["events with --at but no --per", `events k --event a --at ${NOW}`],
    ["a usage export to an .xlsx file", "usage tokens usage.xlsx"],
  ])("exits with 2, without a request, for %s", async (_, line) => {
    expect(await run(line)).toMatchObject({ exitCode: 2, out: "" });
    expect(cluster.sent).toEqual([]);
  });
});

it("incr --once with the ID of an open hold of 40 and the new amount 12 reports that the held 40 was counted, not 12", async () => {
  await run("incr k 40 --once a --hold 5m");
  expect((await run("incr k 12 --once a")).error).toBeMessage("incr: hold counted", 40, 12);
});

it("raftally events --limit 1001 lists exactly 1,001 events, in order, although they span more than one page", async () => {
  await cluster.client.batch(Array.from({ length: 1_000 }, (_, at) => ({ key: "k", event: `e${at}` })));
  for (const event of ["e1000", "e1001"]) await cluster.client.increment("k", { event });
  const ids = (await out("events k --order newest --limit 1001"))
    .split("\n")
    .slice(3)
    .map((line) => line.split(" ")[0]);
  expect(ids).toEqual(Array.from({ length: 1_001 }, (_, at) => `e${1_001 - at}`));
});

describe("the amount that holds have reserved in a counter", () => {
  const TABLES = [
    "list",
    "sum --depth 1",
    "history k --per month --last 1",
    "top --per month --last 1",
    "top --once --interval 100ms",
  ];

  it.each(["get k --per month", "sum", ...TABLES])(
    "is noted on stderr by `%s`, whose stdout is the same before and after the hold is confirmed",
    async (line) => {
      await run("incr k 1000 --per month");
      await run("incr k 57 --per month --event a --hold 5m");
      const withHold = await run(line);
      await run("confirm k --event a --per month");
      expect(withHold.error).toMatch(/\b57\b/);
      expect(await run(line)).toEqual({ exitCode: 0, out: withHold.out, error: "" });
    },
  );

  it("is shown by raftally list in a held column on a terminal", async () => {
    await run("incr a 7");
    await run("incr b 5 --event a --hold 5m");
    const lines: string[] = [];
    const print = (line: string): void => void lines.push(line);
    await runCommandLine(["list"], ENVIRONMENT, {
      out: print,
      error: print,
      screen: { rows: 9, columns: 80, show: () => undefined },
    });
    expect(lines).toEqual(["key  value  held", "a        7     0", "b        5     5"]);
  });
});

it("top --per month reports how many counters it omits because their months start on a custom day (--anchor)", async () => {
  await run("incr k --per month --anchor 2030-01-05");
  expect((await run("top --per month --last 1")).error).toBeMessage("top: left out", "1 counter");
});

describe("raftally usage", () => {
  const HEAD = "subject,key,start,end,used,held,limit,closed,closesAt,shortened,aboveLimit";

  async function record(subjects: readonly string[]): Promise<void> {
    await run("policy set tokens --max 100 --per month --late-events 3d");
    // Only a period from before cluster version 11, or a fragment, can be negative.
    cluster.service.logVersion = 10;
    await cluster.client.usage.record(
      subjects.map((subject) => ({ policy: "tokens", subject, event: "e", by: -7, at: NOW })),
    );
    cluster.service.logVersion = NEWEST_VERSION;
  }

  it("escapes subjects that look like spreadsheet formulas in CSV, and needs only the read permission", async () => {
    await record(["\t=1", "=1+1", 'a,"b"', "x\n=y"]);
    const { token } = await cluster.client.createToken("invoices", { read: ["tokens:"] });
    await cluster.client.setAccess({});
    const rest =
      "2030-03-01T00:00:00.000Z,2030-04-01T00:00:00.000Z,-7,0,100,false,2030-04-04T00:00:00.000Z,,";
    const rows = [
      "'\t=1,tokens:%09=1:2030-03",
      "'=1+1,tokens:=1+1:2030-03",
      '"a,""b""","tokens:a,""b"":2030-03"',
      '"x\n=y",tokens:x%0A=y:2030-03',
    ];
    const text = [HEAD, ...rows.map((row) => `${row},${rest}`)].join("\n");
    expect(await run(`usage tokens --token ${token}`)).toEqual({ exitCode: 0, out: text, error: "" });
    expect(await out(`usage tokens --period previous --token ${token}`)).toBe(HEAD);
    expect(await out(`usage tokens --period previous --at 2030-04-02T00:00:00Z --token ${token}`)).toBe(text);
    expect(await run(`usage other --token ${token}`)).toMatchObject({ exitCode: 1, out: "" });
  });

  it("writes a CSV row for each label or day with --group-by, and overage columns only with --overage", async () => {
    await record(["acme", "other"]);
    await cluster.client.usage.record({
      policy: "tokens",
      subject: "acme",
      event: "f",
      by: 137,
      label: "=1+1",
    });
    const cells = async (options: string, from: number, to?: number): Promise<string[]> =>
      (await out(`usage tokens --subject acme ${options}`))
        .split("\n")
        .map((line) => line.split(",").slice(from, to).join());
    expect(await cells("--group-by label", 4, 6)).toEqual(["label,used", "'=1+1,137", ",-7"]);
    expect(await cells("--group-by day", 4, 6)).toEqual(["day,used", "2030-03-10,130"]);
    expect(await cells("--overage", 10)).toEqual(["included,granted,overage,aboveLimit", "100,0,30,"]);
    expect(await cells("--overage --group-by label", 4)).toEqual([
      "label,used,closed,closesAt,shortened,included,granted,overage,aboveLimit,otherLabels",
      "'=1+1,137,false,2030-04-04T00:00:00.000Z,,,,,,",
      ",-7,false,2030-04-04T00:00:00.000Z,,,,,,",
      ",,false,2030-04-04T00:00:00.000Z,,100,0,30,,",
    ]);
    expect(await out("events tokens:acme:2030-03")).toContain("=1+1");
    expect((await run("history tokens:acme --per day")).error).toContain("--group-by");
  });

  it("shows the overage that a mistyped max has written off, and has the API's fields in JSON", async () => {
    await run("policy set tokens --max 100 --per month");
    await cluster.client.plans.put("pro", { limits: { tokens: { maxOverage: 50 } } });
    await cluster.client.subjects.update("acme", { plan: "pro" });
    await cluster.client.usage.record({ policy: "tokens", subject: "acme", event: "e", by: 130 });
    for (const max of [1_000, 100]) {
      cluster.service.time += 60_000;
      await cluster.client.policies.update("tokens", { max });
    }
    expect(await out("usage tokens")).toMatch(/,aboveLimit\nacme,.*,30$/);
    const grouped = await out("usage tokens --group-by day --overage");
    expect(grouped.split("\n").map((line) => line.split(",").at(-1))).toEqual(["aboveLimit", "", "30"]);
    const [row] = (await cluster.client.usage.page({ policy: "tokens" })).usage;
    expect(row).toMatchObject({ aboveLimit: 30n, plans: [{}, { plan: "pro" }] });
    expect(await out("usage tokens --json")).toBe(printExact(row));
  });

  it("shows the usage under labels beyond the first 1,000 as otherLabels", async () => {
    await run("policy set tokens --max 100 --per month");
    const event = { policy: "tokens", subject: "acme" };
    await cluster.client.usage.record(
      Array.from({ length: 1_000 }, (_, at) => ({ ...event, event: `e${at}`, label: `l${at}` })),
    );
    await cluster.client.usage.record({ ...event, event: "last", label: "last", by: 7 });
    expect(await out("usage tokens --group-by label")).toMatch(/,otherLabels\n.*,7$/s);
    expect(await out("usage tokens --group-by label --json")).toContain('"used":7,"otherLabels":7}');
  });

  it("with --closed-from exports only the billing periods that have closed, names the counters that are on no invoice, prints the time to resume from, and exits with 1", async () => {
    await record(["acme"]);
    await run("incr tokens:acme --per day");
    const closedTo = "2030-04-05T00:00:00.000Z";
    cluster.service.time = Date.parse(closedTo);
    await run("incr tick");
    const file = join(makeFolder(), "usage.csv");
    const key = `tokens:acme:${NOW.slice(0, 10)}`;
    const first = await run(`usage tokens ${file} --closed-from ${NOW}`);
    expect(first.exitCode).toBe(1);
    expect(first.error).toBeMessage("usage: summary", "1 row", file, key, "1 counter", closedTo);
    const next = await run(`usage tokens --closed-from ${closedTo}`);
    expect([next.exitCode, next.error.includes(key)]).toEqual([0, false]);
    expect(readFileSync(file, "utf8")).toMatch(/^subject,.*\nacme,.*,true,.*\n$/);
    expect(await run(`usage tokens ${file}`)).toMatchObject({ exitCode: 1 });
    const { out: row, error, exitCode } = await run(`usage tokens --closed-to ${closedTo} --json`);
    expect([JSON.parse(row).used, exitCode]).toEqual([-7, 1]);
    const leftOutCounters = [{ subject: "acme", key, value: 1 }];
    expect(JSON.parse(error)).toEqual({ rows: 1, leftOut: 1, leftOutCounters, closedTo });
    const report = await run(`usage tokens --at ${NOW}`);
    expect(report.exitCode).toBe(0);
    expect(report.error).toBeMessage("usage: counters that a report leaves out", "1 counter");
  });

  it("exports all 1,001 rows of a result with several pages, and leaves no file if the request for a later page fails", async () => {
    await record(Array.from({ length: 1_000 }, (_, at) => `s${at}`));
    await record(["last"]);
    expect(new Set((await out("usage tokens")).split("\n")).size).toBe(1_002);
    cluster.intercept = async (line, send) =>
      line.includes("cursor") ? Response.json({ code: "POLICY_NOT_FOUND" }, { status: 404 }) : send();
    const folder = makeFolder();
    expect(await run(`usage tokens ${join(folder, "usage.csv")}`)).toMatchObject({ exitCode: 1 });
    expect(readdirSync(folder)).toEqual([]);
  });
});

it("policy apply changes a stored policy's deadline for late events from 3d to the file's 5d, and prints that change", async () => {
  await run("policy set tokens --max 100 --per month --late-events 3d");
  const file = join(makeFolder(), "policies.json");
  writeFileSync(file, JSON.stringify({ policies: { tokens: { max: 100, per: "month", lateEvents: "5d" } } }));
  expect(await out(`policy apply ${file}`)).toBe("~ policy tokens: lateEvents 3d -> 5d");
});

it("policy apply treats an override for ::2 as the stored one for ::1 (same /64), and refuses two overrides in one /64 or a CIDR range", async () => {
  await run("policy set p --max 9 --window 1m --subjects ip");
  expect(await out("policy update p ::1 --max 0")).toBe('+ override p "0:0:0:0::/64": max 0');
  const file = join(makeFolder(), "policies.json");
  const apply = (name: string, ...subjects: string[]): Promise<Ran> => {
    const overrides = Object.fromEntries(subjects.map((subject) => [subject, { max: 0 }]));
    writeFileSync(
      file,
      JSON.stringify({ policies: { [name]: { max: 9, window: "1m", subjects: "ip", overrides } } }),
    );
    return run(`policy apply ${file} --prune --yes`);
  };
  expect(await apply("p", "::2")).toMatchObject({ exitCode: 0, out: "" });
  for (const subjects of [["::1", "::2"], ["10.0.0.0/8"]])
    expect(await apply("new", ...subjects)).toMatchObject({ exitCode: 2, out: "" });
});

it("events --label lists that label's events under one title, even if the first page has none", async () => {
  await run("policy set tokens --max 9 --per month");
  for (let first = 0; first < 2_500; first += 500) {
    const label = (at: number): string => (first + at >= 2_497 ? "rare" : "usual");
    const event = (at: number) => ({
      policy: "tokens",
      subject: "acme",
      event: `e${first + at}`,
      label: label(at),
    });
    await cluster.client.usage.record(Array.from({ length: 500 }, (_, at) => event(at)));
  }
  const lines = (await out("events tokens:acme:2030-03 --label rare --limit 2")).split("\n");
  expect(lines.slice(2).map((line) => line.split(" ")[0])).toEqual(["event", "e2497", "e2498"]);
});
