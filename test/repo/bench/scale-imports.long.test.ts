import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/imports.ts", import.meta.url));

it("the benchmark of imports reports the rate, the longest check and the ratio to a baseline for each job", {
  timeout: 300_000,
}, () => {
  const args = "--scale 0.01 --baseline HEAD --only subjects,usage,next-day".split(" ");
  // The exit code depends on the machine's speed.
  const { stdout, stderr } = spawnSync(process.execPath, [PROGRAM, ...args], { encoding: "utf8" });
  const jobs = stdout.match(/^.*(?= rows: .* rows\/s, longest check .*; baseline .*; ratio [\d.]+$)/gm);
  expect(jobs, stderr).toEqual(["subjects, 400", "usage, 2,000", "next-day, 400"]);
});
