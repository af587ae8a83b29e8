/** The commands for budgets and named labels, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { PAGE_MAX } from "../../src/base/index.ts";
import { OPERATOR } from "../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { type Ran, raftally } from "./terminal.ts";

const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" };
const SPEND = { max: 1_000, per: "month", labels: ["project", "key"] } as const;

let cluster: MemoryCluster;

const run = (line: string): Promise<Ran> => raftally(line.split(" "), ENVIRONMENT);
const out = async (line: string): Promise<string> => (await run(line)).out;
const cells = (text: string): string[][] => text.split("\n").map((line) => line.trim().split(/ +/));

function useNewCluster(): void {
  cluster = memoryCluster();
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
}

function apply(content: string | object, flags = ""): Promise<Ran> {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "policies.json");
  writeFileSync(file, typeof content === "string" ? content : JSON.stringify({ policies: content }));
  return run(`policy apply ${file} ${flags}`.trim());
}

async function listNames(subject = "acme"): Promise<string[]> {
  return (await cluster.client.budgets.list("spend", subject)).map(({ name }) => name);
}

function putMany(count: number): Promise<unknown> {
  const put = (at: number) => cluster.client.budgets.put("spend", "acme", `key=${10_000 + at}`, { max: 5 });
  return Promise.all(Array.from({ length: count }, (_, at) => put(at)));
}

beforeEach(async () => {
  useNewCluster();
  await run("policy set spend --max 1000 --per month --labels project,key");
  await run("budget set spend acme project=web 600 --notify-at 80,100");
  return () => void vi.unstubAllGlobals();
});

describe("raftally budget", () => {
  it("prints what each change does", async () => {
    const lines: string[] = [];
    for (const change of [
      "set total 9",
      "set total 9",
      "set project=web 700",
      "set project=web 700 --notify-at none",
      "delete total",
      "delete total",
    ])
      lines.push(await out(`budget ${change.replace(" ", " spend acme ")}`));
    expect(lines).toEqual([
      '+ budget spend "acme" total: max 9',
      '= budget spend "acme" total: max 9',
      '~ budget spend "acme" project=web: max 600 -> 700',
      '~ budget spend "acme" project=web: notifyAt 80,100 -> none',
      '- budget spend "acme" total: max 9',
      '= budget spend "acme" total: does not exist',
    ]);
  });

  it("changes nothing in a dry run, without an amount, or for a name that the policy does not list", async () => {
    const changes = [
      "set spend acme total 5 --dry-run",
      "delete spend acme project=web --dry-run",
      "set spend acme total",
      "set spend acme model=a 5",
    ];
    const exitCodes: number[] = [];
    for (const change of changes) exitCodes.push((await run(`budget ${change}`)).exitCode);
    expect([exitCodes, await listNames()]).toEqual([[0, 0, 2, 1], ["project=web"]]);
  });

  it("lists each budget with its usage and its holds", async () => {
    await run("limit spend acme --cost 100 --labels project=web,key=k1");
    await run("limit spend acme --cost 30 --event e --hold 5m --labels project=web --labels key=");
    expect(cells(await out("budget list spend acme"))).toEqual([
      ["budget", "max", "used", "held", "remaining", "notifyAt"],
      ["project=web", "600", "100", "30", "470", "80,100"],
    ]);
  });

  it("lists more budgets than a page has, of which raftally subject shows the first and the total", async () => {
    await putMany(PAGE_MAX);
    await run("budget set spend acme total 900");
    expect((await out("budget list spend acme --json")).split("\n")).toHaveLength(PAGE_MAX + 2);
    expect((await out("budget list spend acme --json --limit 3")).split("\n")).toHaveLength(3);
    const { budgets, moreBudgets } = JSON.parse(await out("subject acme --json"));
    expect([budgets.length, budgets.at(-1).name, moreBudgets]).toEqual([21, "total", ["spend"]]);
    const page = await out("subject acme");
    expect(cells(page)).toContainEqual(["spend", "total", "900", "0", "0", "900"]);
    expect(page).toContain("raftally budget list spend");
  });
});

describe("a check with labels", () => {
  it("reports the budget only if it has less left than the quota", async () => {
    expect(await out("limit spend acme --cost 590 --labels project=web,key=k1")).toMatch(
      /^allowed: 10 of 600 .*project=web/,
    );
    expect(await out("limit spend acme --cost 405 --labels project=app,key=k1")).toMatch(
      /^allowed: 5 of 1000 left,/,
    );
    expect(await out("limit spend acme --labels project=web,key=k1")).toMatch(/^allowed: 4 of 1000 left,/);
  });

  it("exits with 4 at a budget, which the notices and the changes then name", async () => {
    await run("limit spend acme --cost 595 --labels project=web,key=k1");
    const refused = await run("limit spend acme --cost 10 --labels project=web,key=k1");
    expect(refused).toMatchObject({
      exitCode: 4,
      out: expect.stringMatching(/^refused: 5 of 600 .*project=web/),
    });
    expect(refused.error).toContain("project=web");
    expect(await out("notices")).toMatch(/project=web .*80%.*\n.*project=web .*10/);
    expect(await out("changes acme --kind budget")).toMatch(/project=web.*600/);
  });

  it("keeps commas and equal signs in a value, as the statement shows", async () => {
    await run("limit spend acme --event e --labels project=a,b,key=c==");
    const key = JSON.parse(await out("policy show spend acme --json")).key;
    expect(JSON.parse(await out(`events ${key} --json`)).events[0].labels).toEqual({
      project: "a,b",
      key: "c==",
    });
    expect(await out(`events ${key}`)).toMatch(/labels\n.* key=c==,project=a,b$/);
  });

  it.each([
    ["spend acme --labels project=web", 1],
    ["spend acme --labels web", 2],
    ["spend acme --labels project=a,key=b,project=c", 2],
    ["spend acme --labels Project=a,key=b", 2],
    ["own --max 5 --per day --labels project=a", 2],
  ])("counts nothing for limit %s", async (words, exitCode) => {
    expect(await run(`limit ${words}`)).toMatchObject({ exitCode, out: "" });
  });
});

describe("a spent budget total", () => {
  beforeEach(async () => {
    await run("budget set spend acme total 50");
    await run("limit spend acme --cost 50 --labels project=,key=");
  });

  it("is shown beside the quota, and beside new credit", async () => {
    expect(await out("policy show spend acme")).toMatch(/^50 of 1000 used.*\n0 of 50 .*total$/);
    expect(await out("grant add spend acme g 7")).toMatch(/950 .* 957, .* 0 .*total$/);
  });

  it("fails a reset, and is named as the cause", async () => {
    expect(await run("policy reset spend acme")).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining("raftally budget set spend"),
    });
  });
});

describe("a policy's labels", () => {
  it("stay after a policy set or a policy apply that omits them, and appear in the differences", async () => {
    await run("policy set spend --max 7 --per month");
    await apply({ spend: { max: 8, per: "month" } });
    expect((await apply({ spend: { max: 8, per: "month", labels: ["key"] } })).out).toBe(
      "~ policy spend: labels project,key -> key",
    );
    expect(await out("policy update spend --unset labels")).toBe("~ policy spend: labels key -> none");
  });
});

describe("the budgets of a policy file", () => {
  it("reach an empty cluster through an export, for any subject and any number", async () => {
    await putMany(PAGE_MAX);
    await cluster.client.budgets.put("spend", "a:b é/%", "key=x/y z", { max: 2n ** 62n + 1n });
    await cluster.client.budgets.put("spend", "__proto__", "total", { max: 0 });
    await run("policy set rate --max 5 --window 1m");
    await run("policy set ip --max 5 --per day --subjects ip");
    await run("budget set ip 2001:db8::1 total 3");
    const exported = await out("policy export --budgets");
    expect(await apply(exported, "--prune")).toMatchObject({ exitCode: 0, out: "" });
    useNewCluster();
    expect(await apply(exported)).toMatchObject({ exitCode: 0 });
    expect(await out("policy export --budgets")).toBe(exported);
    expect(await listNames()).toHaveLength(PAGE_MAX + 1);
    expect([await listNames("a:b é/%"), await listNames("__proto__")]).toEqual([["key=x/y z"], ["total"]]);
    expect(await cluster.client.budgets.list("ip", "2001:db8::2")).toMatchObject([{ max: 3n }]);
  });

  it("reach a subject whose name is too long for a key", async () => {
    const subject = "s".repeat(400);
    await run(`budget set spend ${subject} total 3`);
    const exported = await out("policy export --budgets");
    useNewCluster();
    await apply(exported);
    expect(await listNames(subject)).toEqual(["total"]);
  });

  it("are deleted only with --prune, budgets in the file, and a confirmation", async () => {
    const file = { spend: { ...SPEND, budgets: { acme: { total: { max: 5 } } } } };
    await apply(await out("policy export --overrides --plans"), "--prune --yes");
    expect((await apply(file, "--prune")).exitCode).toBe(2);
    expect(await listNames()).toEqual(["project=web"]);
    await apply(file);
    expect(await listNames()).toEqual(["project=web", "total"]);
    await apply(file, "--prune --yes");
    expect(await listNames()).toEqual(["total"]);
  });

  it("lose a notifyAt that the file omits", async () => {
    const file = { spend: { ...SPEND, budgets: { acme: { "project=web": { max: 600 } } } } };
    expect((await apply(file)).out).toBe('~ budget spend "acme" project=web: notifyAt 80,100 -> none');
    expect((await cluster.client.budgets.list("spend", "acme"))[0]).not.toHaveProperty("notifyAt");
  });

  it("can use a name that the same file adds to the labels", async () => {
    const budgets = { acme: { "model=large": { max: 5 } } };
    expect(await apply({ spend: { ...SPEND, labels: ["model"], budgets } })).toMatchObject({ exitCode: 0 });
    expect(await listNames()).toEqual(["model=large", "project=web"]);
  });

  it("write off no overage when they are raised", async () => {
    const labels = { project: null, key: null };
    await cluster.client.usage.record({ policy: "spend", subject: "acme", event: "e", by: 1_500, labels });
    const { out, error } = await apply(
      { spend: { ...SPEND, budgets: { acme: { total: { max: 2_000 } } } } },
      "--dry-run",
    );
    expect([out, error.includes("500")]).toEqual(['+ budget spend "acme" total: max 2000', false]);
  });

  it.each([
    ["an unlisted name", { acme: { "model=a": { max: 1 } } }],
    ["a name without a value", { acme: { project: { max: 1 } } }],
    ["a negative max", { acme: { total: { max: -1 } } }],
    ["no max", { acme: { total: {} } }],
    ["a mistyped field", { acme: { total: { max: 1, notify: [5] } } }],
    ["a bare amount", { acme: { total: 5 } }],
    ["a list", { acme: [] }],
  ])("stop an apply before its first change if one has %s", async (_, budgets) => {
    const before = await out("policy export --budgets");
    for (const name of ["spend", "fresh"]) {
      const { exitCode, error } = await apply({ [name]: { ...SPEND, max: 5, budgets } });
      expect([exitCode > 0, error]).toEqual([true, expect.stringContaining('"acme"')]);
    }
    expect(await out("policy export --budgets")).toBe(before);
  });

  it("cause a warning in an export if their name has left the labels, and still apply to their own cluster", async () => {
    await run("policy update spend --labels key");
    const { out: exported, error } = await run("policy export --budgets");
    expect(error).toMatch(/^Warning: .* project/);
    expect(await apply(exported, "--prune")).toMatchObject({ exitCode: 0, out: "" });
  });
});

describe("raftally usage by a label's name", () => {
  const record = (projects: readonly (string | null)[], subject = "acme") =>
    cluster.client.usage.record(
      projects.map((project) => ({
        policy: "spend",
        subject,
        event: `e${project}`,
        by: 2,
        labels: { project, key: null },
      })),
    );

  it("writes every part of a period that has several pages, and its overage once", async () => {
    const projects = Array.from({ length: PAGE_MAX + 5 }, (_, at) => `p${10_000 + at}`);
    for (const some of [projects.slice(0, PAGE_MAX), [...projects.slice(PAGE_MAX), null]]) await record(some);
    await record(["web"], "globex");
    const [head, ...rows] = (await out("usage spend --group-by labels.project --overage"))
      .split("\n")
      .map((line) => line.split(","));
    const column = (name: string) => rows.map((row) => row[head?.indexOf(name) ?? -1]);
    expect(column("labels.project")).toEqual([...projects, "", "", "web", ""]);
    expect(column("used").filter(Boolean)).toEqual(Array(projects.length + 2).fill("2"));
    expect(column("overage").filter(Boolean)).toEqual(["1012", "0"]);
    expect(await out("usage spend --group-by labels.project --json")).not.toContain("nextParts");
  });

  it("keeps a value that looks like a formula as text", async () => {
    await record(["=1+1", "a,b"]);
    expect(await out("usage spend --group-by labels.project")).toMatch(/,'=1\+1,2,.*\n.*,"a,b",2,/);
  });

  it("suggests labels.NAME for a bare name", async () => {
    expect(await run("usage spend --group-by project")).toMatchObject({
      exitCode: 2,
      error: expect.stringContaining("--group-by labels.project"),
    });
  });
});

it("a label's invisible characters reach no terminal", async () => {
  const label = "project=a\u202eb";
  const printed = [await out(`budget set spend acme ${label} 1`)];
  await run(`limit spend acme --labels ${label},key=`);
  const refused = await run(`limit spend acme --labels ${label},key=`);
  printed.push(refused.out, refused.error);
  for (const line of ["budget list spend acme", "subject acme", "notices", "changes"])
    printed.push(await out(line));
  for (const text of printed)
    expect([text.includes("202e"), text.includes("\u202e")], text).toEqual([true, false]);
});

it("raftally erase counts a subject's budgets in its preview, and removes them", async () => {
  expect(await out("erase acme --dry-run")).toContain("1 budget in spend");
  expect(await run("erase acme --yes")).toMatchObject({ exitCode: 0 });
  expect(await listNames()).toEqual([]);
});

it("a webhook's --group-by is stored, and is listed only while it names a label", async () => {
  const operate = async (line: string) => cells(await out(`${line} --token ${OPERATOR}`));
  await operate("webhook add http://127.0.0.1:9/a --group-by labels.project");
  expect((await operate("webhook list")).map((row) => row[5])).toEqual(["parts", "labels.project"]);
  await operate("webhook update default --group-by label");
  expect((await operate("webhook list")).flat()).not.toContain("parts");
});
