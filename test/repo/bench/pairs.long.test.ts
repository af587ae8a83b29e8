import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { output } from "../../../bench/child.ts";
import { LOADS } from "../../../bench/pairs/loads.ts";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/pairs.ts", import.meta.url));
const COMPARISON = /^[\d,.]+ → [\d,.]+ \(\d+\.\d\d, median \d+\.\d\d\)$/;

/** The cells of each row below the table's head. */
async function run(args: string): Promise<string[][]> {
  const printed = await output(process.execPath, [PROGRAM, "--baseline", "a6e4d072", ...args.split(" ")]);
  const rows = printed.trim().split("\n").slice(2);
  return rows.map((row) => row.slice(2, -2).split(" | "));
}

it("the benchmark of pairs loads two nodes with each load, finds their counts right, and compares every thread", {
  timeout: 600_000,
}, async () => {
  const rows = await run("--seconds 0.5");
  expect(rows.map(([name]) => name)).toEqual(Object.keys(LOADS));
  for (const [, ...cells] of rows) expect(cells).toEqual(Array(4).fill(expect.stringMatching(COMPARISON)));
});

it("a control of the replay finds that two copies of one commit allocate about the same", {
  timeout: 120_000,
}, async () => {
  const [[, apply = "", , allocated = ""] = []] = await run("--control --replay --slices 5 limit");
  expect(apply).toMatch(COMPARISON);
  const [baseline = 0, other = 0] = allocated.replaceAll(",", "").match(/\d+/g)?.map(Number) ?? [];
  expect(baseline).toBeGreaterThan(1_000);
  expect(other / baseline).toBeCloseTo(1, 0);
});
