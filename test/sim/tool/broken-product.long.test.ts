import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parseCase } from "./case.ts";

const ROOT = join(import.meta.dirname, "../../..");
const TIMEOUT = 300_000;

/** A copy of the product in which a majority is one voter too small. */
let broken: string;

beforeAll(() => {
  broken = mkdtempSync(join(tmpdir(), "raftally-broken-"));
  for (const part of [
    "src",
    "chaos",
    "test/sim",
    "test/state-machine",
    "test/raft",
    "test/store",
    "test/support",
    "test/transport",
    "package.json",
  ]) {
    cpSync(join(ROOT, part), join(broken, part), { recursive: true });
  }
  symlinkSync(join(ROOT, "node_modules"), join(broken, "node_modules"));
  const file = join(broken, "src/raft/configuration.ts");
  const text = readFileSync(file, "utf8");
  const patched = text.replace("Math.floor(size / 2) + 1", "Math.floor(size / 2)");
  expect(patched).not.toBe(text);
  writeFileSync(file, patched);
}, TIMEOUT);

afterAll(() => rmSync(broken, { recursive: true, force: true }));

async function sim(
  directory: string,
  ...args: string[]
): Promise<{ code: number; stdout: string; stderr: string }> {
  const run = promisify(execFile);
  try {
    const { stdout, stderr } = await run(process.execPath, ["test/sim/run.ts", ...args], { cwd: directory });
    return { code: 0, stdout, stderr };
  } catch (error) {
    const { code, stdout, stderr } = error as { code: number; stdout: string; stderr: string };
    return { code, stdout, stderr };
  }
}

describe("npm run sim, on a copy of the source with a planted bug that makes quorums too small", {
  timeout: TIMEOUT,
}, () => {
  it("finds the violation, prints how to reproduce it, shrinks the case, and draws a sequence diagram", async () => {
    const file = join(broken, "case.json");
    const { code, stdout } = await sim(broken, "--seeds", "20", "--shrink-seconds", "20", "--save", file);
    expect(code).toBe(1);
    const [, seed] = /^reproduce: npm run sim -- --seed ([0-9]+)$/m.exec(stdout) ?? [];
    const smallest = parseCase(readFileSync(file, "utf8"));
    expect(stdout).toContain(`seed ${seed} breaks "${smallest.invariant}"`);
    expect(stdout.trimEnd().split("\n").at(-2)).toBe(`FAILED: seed ${seed} violates "${smallest.invariant}"`);
    expect(smallest).toMatchObject({ seed: Number(seed), showed: expect.stringContaining("") });
    expect(smallest.faults?.length).toBeLessThan(5);
    expect(stdout).toMatch(/^ {8}ms │ n1 .*│ n2 /m);
    expect(stdout).toMatch(/CANDIDATE of term [0-9]+/);
    const again = await sim(broken, "--case", file);
    expect(again.code).toBe(1);
    expect(again.stdout).toContain(smallest.showed);
    // The case breaks the broken product, and not the product.
    expect(await sim(ROOT, "--case", file)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^PASSED: .*\n$/m),
    });
  });
});

describe("npm run sim", { timeout: TIMEOUT }, () => {
  it("runs each seed twice on two threads with --check, and prints a short summary", async () => {
    const { code, stdout } = await sim(ROOT, "--seeds", "4", "--jobs", "2", "--check");
    const lines = stdout.trimEnd().split("\n");
    expect(stdout).toMatch(/simulated +4 seeds.*[1-9][0-9,]* writes.*[1-9][0-9,]* events/s);
    expect(lines.length).toBeLessThan(24);
    expect(lines.at(-1)).toMatch(/^PASSED: /);
    expect(code).toBe(0);
  });

  it("with --coverage, prints how often each tracked event occurred, before the final PASSED line", async () => {
    const { code, stdout } = await sim(ROOT, "--seed", "1", "--coverage");
    expect(stdout).toMatch(/^ +[1-9][0-9,]* {2}elections$/m);
    expect(stdout).toMatch(/^ +0 {2}\w/m);
    expect(stdout).toMatch(/events per CPU second.*[0-9,]+ effective faults.*\nPASSED: [^\n]*\n$/s);
    expect(code).toBe(0);
  });

  it("exits with 2 and an explanation for an invalid argument", async () => {
    const { code, stderr } = await sim(ROOT, "--seeds", "many");
    expect(code).toBe(2);
    expect(stderr).toContain("--seeds takes a whole number");
  });
});
