/** The commands for policies with a measure, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { memoryCluster, syncClock } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { type Ran, raftally } from "./terminal.ts";

const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" };

const run = (line: string): Promise<Ran> => raftally(line.split(" "), ENVIRONMENT);
const out = async (line: string): Promise<string> => (await run(line)).out;

function useNewCluster(): void {
  const cluster = memoryCluster();
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
}

function apply(text: string): Promise<Ran> {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "policies.json");
  writeFileSync(file, text);
  return run(`policy apply ${file}`);
}

beforeEach(async () => {
  useNewCluster();
  await run("policy set mau --max 2 --per month --measure distinct");
  await run("policy set seats --max 10 --per month --measure peak");
  return () => void vi.unstubAllGlobals();
});

describe("a policy's measure", () => {
  it("stays after a policy set or a policy apply that omits it", async () => {
    await run("policy set mau --max 3 --per month");
    await apply('{"policies":{"seats":{"max":20,"per":"month"}}}');
    expect(await out("policy list")).toMatch(/max 3,.* measure distinct.*\n.*max 20,.* measure peak/);
  });

  it("stops a policy apply that would change it, before any other change", async () => {
    const { exitCode, error } = await apply(
      '{"policies":{"mau":{"max":9,"per":"month"},"seats":{"max":10,"per":"month","measure":"sum"}}}',
    );
    expect([exitCode, error]).toEqual([1, expect.stringContaining("POLICY_CONFLICT")]);
    expect(await out("policy show mau")).toContain("max 2,");
  });

  it("reaches another cluster through an export with overrides", async () => {
    await run("policy override seats acme --max 30");
    const exported = await out("policy export --overrides");
    useNewCluster();
    expect(await apply(exported)).toMatchObject({ exitCode: 0 });
    expect(await out("policy export --overrides")).toBe(exported);
    expect(JSON.parse(exported).policies).toMatchObject({
      mau: { measure: "distinct" },
      seats: { measure: "peak" },
    });
  });

  it("is named beside the usage in every report", async () => {
    await run("limit seats acme --cost 4 --event first");
    for (const line of ["policy show seats acme", "events seats:acme:2030-03", "subject acme"])
      expect(await out(line), line).toContain("measure peak");
    const table = await run("usage seats");
    expect(table.out).toMatch(/^subject,key,start,end,used,.*,aboveLimit\nacme,.*Z,4,0,10,/);
    expect(table.error).toContain("measure peak");
    expect(JSON.parse(await out("usage seats --json"))).toMatchObject({ measure: "peak", used: 4 });
  });
});

it.each([
  ["limit", "mau acme"],
  ["limit", "seats acme"],
  ["policy reset", "seats acme"],
])("raftally %s points to its help if a measure refuses the call", async (command, rest) => {
  expect((await run(`${command} ${rest}`)).error).toContain(`try: raftally ${command} --help`);
});

it("raftally incr advises no reset for a period of a policy with a measure", async () => {
  const { error } = await run("incr seats:acme:2030-03");
  expect(error).toContain("POST /v1/usage");
  expect(error).not.toContain("policy reset");
});

describe("raftally limit", () => {
  it("refuses a new ID at the cap, and allows a known ID", async () => {
    for (const user of ["ada", "bob"]) await run(`limit mau acme --event ${user}`);
    expect(await run("limit mau acme --event eve")).toMatchObject({ exitCode: 4 });
    expect(await run("limit mau acme --event ada")).toMatchObject({
      exitCode: 0,
      out: expect.stringContaining("2 IDs, 0 of 2"),
      error: expect.stringContaining("known"),
    });
  });

  it("prints the peak, and quotes the reading of a duplicate and of a refusal", async () => {
    await run("limit seats acme --cost 4 --event first");
    expect(await out("limit seats acme --cost 7 --event a")).toContain("peak 7, 3 of 10");
    expect((await run("limit seats acme --cost 7 --event a")).error).toContain("with 7");
    expect((await run("limit seats acme --cost 12 --event b")).error).toContain("peak of 12");
  });
});

it("raftally events lists each reading beside the rise of the peak", async () => {
  for (const [at, cost] of [4, 3, 9, -2].entries())
    await run(`limit seats acme --cost ${cost} --event r${at}`);
  const rows = (await out("events seats:acme:2030-03")).split("\n").map((line) => line.split(/ +/));
  const listed = rows.filter(([event = ""]) => /^(?:event|r\d)$/.test(event));
  expect(listed.map(([, rise, , reading]) => `${rise} ${reading}`)).toEqual([
    "rise reading",
    "4 4",
    "0 3",
    "5 9",
    "-2 refund",
  ]);
});
