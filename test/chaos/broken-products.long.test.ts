import { spawn } from "node:child_process";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { MUTANTS } from "../mutants/catalogue.ts";
import { Workspace } from "../mutants/workspace.ts";
import { type Capability, requires } from "../support/capability.ts";
import type { Judgement } from "./short-play.ts";

const ROOT = join(import.meta.dirname, "..", "..");

/** Plays on a copy of the repository with these bugs in it. */
async function playOn(names: readonly string[], play: string): Promise<Judgement> {
  const workspace = new Workspace(ROOT, join(ROOT, "node_modules"));
  try {
    const mutants = MUTANTS.filter(({ name }) => names.includes(name));
    expect(mutants).toHaveLength(names.length);
    workspace.apply({ name: names.join(" and "), changes: mutants.flatMap(({ changes }) => changes) });
    const child = spawn(process.execPath, ["test/chaos/short-play.ts", play], {
      cwd: workspace.path,
      env: { ...process.env, TEST_PROGRAM: join(workspace.path, "bin/raftally.js") },
      stdio: ["ignore", "pipe", "inherit"],
    });
    let printed = "";
    for await (const chunk of child.stdout.setEncoding("utf8")) printed += String(chunk);
    return JSON.parse(printed) as Judgement;
  } finally {
    workspace.remove();
  }
}

interface BrokenProduct {
  readonly without: string;
  /** Names in the catalogue. */
  readonly mutants: readonly string[];
  readonly play: string;
  /** What must be said of it. */
  readonly wrong: RegExp;
  /** Figures that the report must show. */
  readonly figures?: Readonly<Record<string, unknown>>;
  readonly needs: readonly Capability[];
}

const PRODUCTS: readonly BrokenProduct[] = [
  {
    without: "ReadIndex: every node reads what it has",
    mutants: ["reads-are-local"],
    play: "naps",
    wrong: /^stale read|^counting: |^witness: /,
    needs: [],
  },
  {
    without: "deduplication",
    mutants: ["no-deduplication"],
    play: "calm",
    wrong: /and the same again \d+ as new/,
    figures: { "counted twice": expect.stringMatching(/^at least [1-9]/), linearizable: "no" },
    needs: [],
  },
  {
    without: "waiting for a majority before the acknowledgement",
    mutants: ["applied-before-committed", "outcome-when-durable-here"],
    play: "lonely-death",
    wrong: /but \d+ were acknowledged/,
    figures: { lost: expect.stringMatching(/^(?:at least|unknown)/), linearizable: "no" },
    needs: [],
  },
  {
    // What it has acknowledged is gone, and it notices: its log ends before what its other files know of.
    without: "fsync",
    mutants: ["log-without-fsync"],
    play: "power-loss",
    wrong: /ended while starting|were acknowledged/,
    needs: ["compiler"],
  },
];

describe("a chaos run", { timeout: 180_000 }, () => {
  for (const { without, mutants, play, wrong, figures = {}, needs } of PRODUCTS) {
    it(`reports a violation on a build without ${without}`, async (context) => {
      requires(context, ...needs);
      const judgement = await playOn(mutants, play);
      expect(judgement.wrong.filter((line) => wrong.test(line))).not.toEqual([]);
      expect(judgement.figures).toMatchObject(figures);
    });
  }

  // `.ci/run` plays the others at greater length: power-loss, and kill-leader, which is calm at first.
  it.for(["naps", "lonely-death"])(
    "reports no violation on the unmodified build (scenario %s)",
    async (play) => {
      const judgement = await playOn([], play);
      expect(judgement).toMatchObject({ ended: true, wrong: [] });
      expect(judgement.figures).toMatchObject({ lost: "0", "counted twice": "0", linearizable: "yes" });
      expect(judgement.acknowledged).toBeGreaterThan(500);
      expect(judgement.faults).toBeGreaterThan(0);
    },
  );
});
