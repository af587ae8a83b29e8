import { spawn } from "node:child_process";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { MUTANTS } from "../mutants/catalogue.ts";
import { Workspace } from "../mutants/workspace.ts";
import { type Capability, requires } from "../support/capability.ts";
import type { RunSummary } from "./short-scenario.ts";

const ROOT = join(import.meta.dirname, "..", "..");

/** Runs a scenario on a copy of the repository with these bugs in it. */
async function runWithMutants(names: readonly string[], scenario: string): Promise<RunSummary> {
  const workspace = new Workspace(ROOT, join(ROOT, "node_modules"));
  try {
    const mutants = MUTANTS.filter(({ name }) => names.includes(name));
    expect(mutants).toHaveLength(names.length);
    workspace.apply({ name: names.join(" and "), changes: mutants.flatMap(({ changes }) => changes) });
    const child = spawn(process.execPath, ["test/chaos/short-scenario.ts", scenario], {
      cwd: workspace.path,
      env: { ...process.env, TEST_PROGRAM: join(workspace.path, "bin/raftally.js") },
      stdio: ["ignore", "pipe", "inherit"],
    });
    let printed = "";
    for await (const chunk of child.stdout.setEncoding("utf8")) printed += String(chunk);
    return JSON.parse(printed) as RunSummary;
  } finally {
    workspace.remove();
  }
}

interface BrokenProduct {
  readonly without: string;
  /** Names in the catalogue. */
  readonly mutants: readonly string[];
  readonly scenario: string;
  /** A violation that the run must report. */
  readonly violations: RegExp;
  /** Figures that the report must show. */
  readonly figures?: Readonly<Record<string, unknown>>;
  readonly needs: readonly Capability[];
}

const PRODUCTS: readonly BrokenProduct[] = [
  {
    without: "ReadIndex, so that every node serves reads from its local state",
    mutants: ["reads-are-local"],
    scenario: "pause-follower",
    violations: /^stale read|^counting: |^witness: /,
    needs: [],
  },
  {
    without: "deduplication",
    mutants: ["no-deduplication"],
    scenario: "no-faults",
    violations: /and the same again \d+ as new/,
    figures: { "counted twice": expect.stringMatching(/^at least [1-9]/), linearizable: "no" },
    needs: [],
  },
  {
    without: "waiting for a majority before the acknowledgement",
    mutants: ["applied-before-committed", "outcome-when-durable-here"],
    scenario: "lonely-death",
    violations: /but \d+ were acknowledged/,
    figures: { lost: expect.stringMatching(/^(?:at least|unknown)/), linearizable: "no" },
    needs: [],
  },
  {
    // A node loses acknowledged writes, or refuses to start because its log ends before its state does.
    without: "fsync",
    mutants: ["log-without-fsync"],
    scenario: "power-loss",
    violations: /ended while starting|were acknowledged/,
    needs: ["compiler"],
  },
];

describe("a chaos run", { timeout: 180_000 }, () => {
  for (const { without, mutants, scenario, violations, figures = {}, needs } of PRODUCTS) {
    it(`reports a violation on a build without ${without}`, async (context) => {
      requires(context, ...needs);
      const summary = await runWithMutants(mutants, scenario);
      expect(summary.violations.filter((line) => violations.test(line))).not.toEqual([]);
      expect(summary.figures).toMatchObject(figures);
    });
  }

  // `.ci/run` covers the other two with longer scenarios: power-loss, and kill-leader, which begins without faults.
  it.for([
    ["a follower is paused three times", "pause-follower"],
    ["both followers are killed, and then the leader", "lonely-death"],
  ] as const)("reports no violation on the unmodified build if %s", async ([, scenario]) => {
    const summary = await runWithMutants([], scenario);
    expect(summary).toMatchObject({ ended: true, violations: [] });
    expect(summary.figures).toMatchObject({ lost: "0", "counted twice": "0", linearizable: "yes" });
    expect(summary.acknowledged).toBeGreaterThan(500);
    expect(summary.faults).toBeGreaterThan(0);
  });
});
