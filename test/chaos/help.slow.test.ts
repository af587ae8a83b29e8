import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { expect, it } from "vitest";

it.for([
  ["run.ts", "--help", 0, "--minutes"],
  ["run.ts", "--hepl", 2, "--help"],
  ["check.ts", "-h", 0, "--budget"],
] as const)(
  "the chaos script %s %s exits with %i, and its output mentions %s",
  ([script, flag, code, option]) => {
    const file = join(import.meta.dirname, "../../chaos", script);
    const { status, stdout } = spawnSync(process.execPath, [file, flag], { encoding: "utf8" });
    expect(stdout).toContain(option);
    expect(status).toBe(code);
  },
);
