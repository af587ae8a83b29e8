/** `raftally changes` and `--reason`, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { CHANGE_KINDS, formatChangeRecord, NEWEST_VERSION } from "../../src/base/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { PAUSED_SETTING } from "../../src/state-machine/index.ts";
import { OPERATOR } from "../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = memoryCluster();
  syncClock(cluster);
  await cluster.client.policies.put("tokens", { max: 100, per: "month" });
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

function run(line: string, ...words: readonly string[]) {
  const env = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s", RAFTALLY_TOKEN: OPERATOR };
  return raftally([...line.split(" "), ...words], env);
}

function writeFile(name: string, content: string): string {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, name);
  writeFileSync(file, content);
  return file;
}

function applyPlans(plans: object): string {
  const policies = {
    tokens: { max: 200, per: "month" },
    api: { max: 5, window: "1m", overrides: { ada: { max: 6 } } },
  };
  return `policy apply ${writeFile("policies.json", JSON.stringify({ policies, plans }))} --prune`;
}

it("each command that makes a change stores its --reason, and raftally changes shows the change as a sentence", async () => {
  const free = { limits: { tokens: { max: 10 } } };
  const steps: readonly (string | (() => Promise<unknown>))[] = [
    "policy set tokens --max 200 --per month",
    applyPlans({ free, old: free, pro: { limits: { tokens: { max: 500 } } } }),
    applyPlans({ free, pro: { limits: { tokens: { max: 600 }, api: { max: 50 } } } }),
    "policy override tokens acme --max 500",
    "policy update tokens acme --max 600",
    "policy update tokens acme --max 550 --enforce false",
    "policy override tokens acme --delete",
    "plan assign acme free",
    "plan assign acme pro --anchor 2030-03-10T12:00:00Z",
    "plan assign acme --until 2030-04-01T00:00:00Z --next free",
    "plan assign acme --cancel-next",
    "plan assign acme free --as-of 2030-03-09T00:00:00Z",
    "plan assign acme --none",
    `import ${writeFile("subjects.csv", "subject,plan\nglobex,pro\n")} --subjects --yes`,
    "grant add tokens acme g7 5000 --expires 90d",
    () => cluster.client.usage.record([{ policy: "tokens", subject: "acme", event: "e", by: 240 }]),
    "grant void tokens acme g7 --rebill --yes",
    "policy update tokens --max 2000",
    "policy update tokens --max 200",
    "rebill tokens acme --force --yes",
    "policy reset tokens acme",
    "policy update tokens --expires 400d",
    "policy update tokens --expires 100d",
    "policy apply-expiry tokens --yes",
    "erase globex --force --yes",
    "policy set trial --max 1 --window 1h",
    "policy delete trial",
    "webhook add http://127.0.0.1:9/a --from 2030-03-10T12:15:00Z",
    "webhook update default http://127.0.0.1:9/b --concurrency 2",
    "webhook rotate default",
    "webhook retry default",
    "webhook remove default",
    "token create shop --may read,count=stock:",
    "token revoke shop",
    "access require --anyone-may increment=views:",
    "access open",
    "databases enable",
    "budget set tokens acme total 150 --notify-at 80",
    "budget delete tokens acme total",
  ];
  for (const [at, step] of steps.entries()) {
    cluster.service.time += 1_001;
    if (typeof step !== "string") await step();
    else {
      expect(await run(step, "--reason", `step ${at}`), step).toMatchObject({ exitCode: 0 });
      const { changes } = await cluster.client.changes.page();
      const made = changes.filter((change) => Date.parse(change.at) === cluster.service.time);
      expect(new Set(made.map(({ reason }) => reason)), step).toEqual(new Set([`step ${at}`]));
    }
  }
  // A restore sets the pause without a record.
  cluster.service.logVersion = 11;
  await cluster.service.write({ operation: { kind: "setting", name: PAUSED_SETTING, value: "1" } });
  cluster.service.logVersion = NEWEST_VERSION;
  await new NodeClient("http://localhost", { token: OPERATOR }).resume();
  const { changes } = await cluster.client.changes.page();
  expect(CHANGE_KINDS.filter((kind) => !changes.some((change) => change.kind === kind))).toEqual([]);
  await expect(`${(await run("changes")).out}\n`).toMatchFileSnapshot("changes.snap.txt");
});

it("raftally changes selects by subject, policy and kind, and prints the API's records with --json", async () => {
  await run("policy set api --max 5 --window 1m");
  await run("policy override api acme --max 9223372036854775807");
  await run("grant add tokens globex g 5");
  const count = async (options: string) => (await run(`changes ${options} --json`)).out.split("\n").length;
  expect(await count("acme")).toBe(3);
  expect(await count("--policy tokens")).toBe(2);
  expect(await count("--kind grant,override --kind appliedexpiry")).toBe(2);
  expect(await count("--limit 3")).toBe(3);
  expect((await run("changes --kind override --json")).out).toContain('"after":{"max":9223372036854775807}');
  expect((await run("changes --limit 3")).error).not.toBe("");
  expect((await run("changes --limit 4")).error).toBe("");
  expect((await run("changes --kind grants")).exitCode).toBe(2);
});

it("raftally changes escapes the control characters of a subject, and the direction marks of a reason", async () => {
  await run("policy override tokens", "a\u001b[2J b", "--max", "1", "--reason", "x\u202ey");
  const { out } = await run("changes --limit 1");
  expect(out).toContain('"a\\u{1b}[2J b"');
  expect(out).toContain("x\\u{202e}y");
});

it("a --reason of two lines, of 201 characters, or for an import of counters is refused before any request", async () => {
  cluster.sent.length = 0;
  for (const reason of ["a\nb", "x".repeat(201)])
    expect((await run("policy reset tokens acme --reason", reason)).exitCode).toBe(2);
  expect((await run(`import ${writeFile("counters.csv", "a,1\n")} --reason why`)).exitCode).toBe(2);
  expect(cluster.sent).toEqual([]);
});

it("a kind of change from a later release gets a sentence with its author and its reason", () => {
  const change = { at: "", by: "ann", reason: "why", kind: "constructor" as "plan", policies: [] };
  expect(formatChangeRecord(change)).toMatch(/^ann .*constructor.*: why$/);
});
