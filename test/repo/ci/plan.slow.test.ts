import { existsSync, globSync, readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import { AFFECTED, findAffectedJobs, matchLongTests } from "../../../scripts/ci/affected.ts";
import { chaos, mutants, NPM_TEST } from "../../../scripts/ci/jobs.ts";
import { parseOptions } from "../../../scripts/ci/options.ts";
import { balance, planAll, planChange, selectShare } from "../../../scripts/ci/plan.ts";
import { listTestFiles, TIERS } from "../../support/tiers.ts";

describe("the CI plan", () => {
  it("assigns each test file to exactly one speed tier", () => {
    const files = readdirSync("test", { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".test.ts") && !name.includes("node_modules"))
      .map((name) => `test/${name}`);
    expect(TIERS.flatMap(listTestFiles).sort()).toEqual(files.sort());
  });

  it("has the quick and slow tests, the simulator and four chaos scenarios in every run, but no long test", () => {
    const jobs = planChange([]);
    expect(jobs).toEqual(
      expect.arrayContaining([
        NPM_TEST,
        ...listTestFiles("slow"),
        expect.stringContaining("npm run sim"),
        ...chaos("kill-leader", "power-loss --short", "maintenance --short", "hiccups --short"),
      ]),
    );
    expect(jobs.filter((job) => job.includes(".long."))).toEqual([]);
  });

  it("has every test and the full form of each short scenario in --all, but no mutants", () => {
    const fullForms = planChange([]).map((job) => job.replace(" --short", ""));
    expect(planAll()).toEqual(expect.arrayContaining([...fullForms, ...listTestFiles("long")]));
    expect(planAll().filter((job) => job.includes("npm run mutants"))).toEqual([]);
  });

  it("puts every job into exactly one shard when the jobs are split into three shards", () => {
    const all = planAll();
    expect([1, 2, 3].flatMap((shard) => selectShare(all, shard, 3)).sort()).toEqual(all.toSorted());
  });

  it("puts every job of a push into exactly one of the workflow's four shards", () => {
    const { strategy, steps } = parse(readFileSync(".github/workflows/ci.yml", "utf8")).jobs.check;
    const shards: number[] = strategy.matrix.shard;
    const jobs = planChange([]);
    expect(steps.at(-1).run).toContain(".ci/run --shard");
    expect(shards.flatMap((shard) => selectShare(jobs, shard, shards.length)).sort()).toEqual(
      jobs.toSorted(),
    );
    expect(shards).toHaveLength(4);
  });

  it("splits jobs into parts of equal total duration, with the same result for any input order", () => {
    const expected = [
      ["9", "1"],
      ["5", "3", "2"],
    ];
    expect(balance(["1", "2", "3", "5", "9"], Number, 2)).toEqual(expected);
    expect(balance(["3", "9", "2", "1", "5"], Number, 2)).toEqual(expected);
  });

  it.each([
    ["shard 3 of 2", "--shard 3/2"],
    ["both --all and --since", "--all --since HEAD"],
    ["both --resume and --failed", "--resume --failed"],
    ["an unknown option", "--quick"],
  ])("rejects the command line if it has %s", (_, line) => {
    expect(() => parseOptions(line.split(" "))).toThrow(line.split(" ")[0]);
  });
});

describe("the CI jobs for changed files", () => {
  it("are configured for every source folder in the table that maps paths to jobs", () => {
    const folders = globSync("src/*/**/{index.ts,main.tsx}").map((file) => dirname(file));
    expect(folders).toContain("src/raft");
    expect(folders.filter((path) => !(path in AFFECTED))).toEqual([]);
  });

  it("come from a table in which every path exists, every test pattern matches a file, and every command is a CI job", () => {
    const rows = Object.values(AFFECTED);
    expect(Object.keys(AFFECTED).filter((path) => !existsSync(path))).toEqual([]);
    const patterns = new Set(rows.flatMap(({ tests = [] }) => tests));
    expect([...patterns].filter((pattern) => matchLongTests([pattern]).length === 0)).toEqual([]);
    expect(planAll()).toEqual(expect.arrayContaining(rows.flatMap(({ commands = [] }) => commands)));
  });

  it("include the long tests and mutants of a changed source folder, and the extra tests configured for it, but no documentation tests", () => {
    const jobs = findAffectedJobs(["src/front-end/thread.ts"]);
    expect(jobs).toEqual(
      expect.arrayContaining([...matchLongTests(["front-end/*", "redis/*"]), mutants("--folder front-end")]),
    );
    expect(jobs.filter((job) => /^test\/repo\/(?:docs|examples)\//.test(job))).toEqual([]);
  });

  it("include a mutant if the test that catches it, or the catalogue file that defines it, has changed", () => {
    for (const path of [
      "test/state-machine/features/limiter/limiter-model.slow.test.ts",
      "test/mutants/catalogue/limits.md",
    ]) {
      expect(findAffectedJobs([path]).join()).toContain("--only limit-refuses-the-last-unit");
      expect(findAffectedJobs([path, "src/state-machine/index.ts"]).join()).not.toContain(
        "limit-refuses-the-last-unit",
      );
    }
  });

  it("include a changed long test, and all long tests in the folder of a changed test helper", () => {
    const long = "test/sim/tests/coverage.long.test.ts";
    expect(findAffectedJobs([long, "test/sim/any.test.ts", "LICENSE"])).toEqual([long]);
    expect(findAffectedJobs(["test/repo/docs/scene.ts"])).toContain("test/repo/docs/runbook.long.test.ts");
  });
});
