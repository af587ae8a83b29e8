import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/jobs.ts", import.meta.url));

it("the benchmark of bulk jobs runs each job, and verifies its output", { timeout: 300_000 }, async () => {
  // The exit code depends on the latency of checks, and is ignored. A failed job prints no row.
  const printed = await new Promise<string>((resolve) => {
    execFile(process.execPath, [PROGRAM, "--scale", "0.03", "--rounds", "1"], (_, out, error) =>
      resolve(out + error),
    );
  });
  expect(printed.match(/(?<=^\| )\w+ \| working tree \| [\d,]+/gm), printed).toEqual([
    "usage | working tree | 1,200",
    "blocked | working tree | 330",
    "erase | working tree | 30",
  ]);
});
