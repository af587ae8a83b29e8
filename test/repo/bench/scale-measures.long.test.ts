import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { output } from "../../../bench/child.ts";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/measures.ts", import.meta.url));
const COMPARISON = /^[\d,.]+ → [\d,.]+ \(\d+\.\d\d, median \d+\.\d\d\)$/;
const IDS = 5_000;

it("the benchmark of measures compares each call with an ordinary event, also in a filled period, and finds the counts right", {
  timeout: 600_000,
}, async () => {
  const printed = await output(process.execPath, [PROGRAM, "--seconds", "0.5", "--ids", `${IDS}`]);
  const lines = printed.trim().split("\n").slice(2);
  const rows = lines.map((line) => line.slice(2, -2).split(" | "));
  const listNewIdRows = (subjects: string): string[][] =>
    ["lists", "usage", "limit"].flatMap((call) =>
      ["distinct", "peak"].map((measure) => [measure, call, subjects]),
    );
  expect(rows.map((row) => row.slice(0, 3))).toEqual([
    ...listNewIdRows("10,000"),
    ...listNewIdRows("1"),
    ["distinct", "known", "10,000"],
    ["distinct", "known", "1"],
  ]);
  for (const [, , subjects, ids = "", ...cells] of rows) {
    expect(Number(ids.replaceAll(",", ""))).toBeGreaterThan(subjects === "1" ? IDS : 0);
    expect(cells).toEqual(Array(3).fill(expect.stringMatching(COMPARISON)));
  }
});
