import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { output } from "../../../bench/child.ts";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/budgets.ts", import.meta.url));
const SMALL = ["--rounds", "1", "--seconds", "1", "--callers", "8", "--scale", "0.02"];

it("the benchmark of budgets compares them with a shadow policy and with few keys, and finds the counts right", {
  timeout: 600_000,
}, async () => {
  const [table = "", bytes] = (await output(process.execPath, [PROGRAM, ...SMALL])).trim().split("\n\n");
  const rows = table
    .split("\n")
    .slice(2)
    .map((line) => line.slice(2, -2).split(" | "));
  // Redis takes part only where it has WAITAOF.
  expect(rows.map(([name]) => name).filter((name) => !name?.endsWith("Redis"))).toEqual([
    "budgets",
    "shadow",
    "budgets / shadow",
    "1,000 keys, 100 budgets",
    "1,000 keys, 5 budgets",
    "1,000 keys, 100 budgets / 1,000 keys, 5 budgets",
    "5 keys, 5 budgets",
    "1,000 keys, 100 budgets / 5 keys, 5 budgets",
  ]);
  for (const cell of rows.flatMap((row) => row.slice(2)))
    expect(Number(cell.replaceAll(",", ""))).toBeGreaterThan(0);
  expect(bytes).toMatch(/^A call stores [\d,.]+ bytes with budgets, and [\d,.]+ with a shadow policy/);
});
