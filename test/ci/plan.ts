/**
 * Decides what `.ci/run` runs after `npm test`, and prints one job per line. A job is a test file or an npm command.
 *
 *     node test/ci/plan.ts all      the commands of `.ci/run --all`, which runs all test files in `npm test`
 *     node test/ci/plan.ts NUMBER   the jobs of every run, and those of one part; the number wraps around
 */

import { globSync } from "node:fs";
import { INSTALLED, TEST_FILES } from "../support/projects.ts";
import { readDurations } from "./durations.ts";

/** The number of parts in the rotation. More parts make each run shorter. */
export const PARTS = 8;

/**
 * The long test files of every run: the simulator, crashes, the upgrade from the first release, the oldest Node.js, and
 * the installed packages.
 */
export const ALWAYS_FILES: readonly string[] = [
  "test/sim/seeds-1-to-250.test.ts",
  "test/store/*crash.test.ts",
  "test/e2e/{oldest-node,upgrade}.test.ts",
  "test/{cli,client}/package.test.ts",
];

const ALWAYS_COMMANDS = ["npm run chaos -- kill-leader", "npm run chaos -- power-loss"];

const ROTATING_COMMANDS = [
  "npm run example",
  // Every run has seeds 1 to 250, in ALWAYS_FILES.
  "npm run sim -- --from 251 --seeds 250",
  "npm run fuzz -- --seed 1 --inputs 50000",
  "npm run chaos -- isolate-leader",
  "npm run chaos -- kill-all",
  "npm run chaos -- rolling-restart",
  "npm run chaos -- change-members",
  "npm run chaos -- back-up",
];

/** Only `.ci/run --all` runs these, and installs the packages that they need. */
const FULL_RUN_COMMANDS = ["npm run containers"];

/** The mutants take too long for one part, so each part runs a shard of them. */
const MUTANTS = "npm run mutants -- --quick --trusted --seconds 120";

/** The assumed duration of a job that has no recorded duration, in seconds. */
const DEFAULT_SECONDS = 1;

/** Splits jobs into parts of similar duration: longest job first, each into the part that is shortest so far. */
export function balance(
  jobs: readonly string[],
  seconds: (job: string) => number,
  count: number,
): readonly (readonly string[])[] {
  const parts = Array.from({ length: count }, () => ({ jobs: [] as string[], seconds: 0 }));
  for (const job of jobs.toSorted().sort((a, b) => seconds(b) - seconds(a))) {
    const shortest = parts.reduce((best, part) => (part.seconds < best.seconds ? part : best));
    shortest.jobs.push(job);
    shortest.seconds += seconds(job);
  }
  return parts.map((part) => part.jobs);
}

/** The commands of a run of everything. */
export function allCommands(): readonly string[] {
  return [...ROTATING_COMMANDS, MUTANTS, ...ALWAYS_COMMANDS, ...FULL_RUN_COMMANDS];
}

/**
 * The jobs of the run with this part, from 1 to {@link PARTS}. The parts divide all test files, not just those known to
 * be long, so a new long test is in a part without being registered anywhere.
 */
export function jobsOfPart(part: number): readonly string[] {
  const always = globSync([...ALWAYS_FILES]);
  const files = globSync(TEST_FILES, { exclude: [INSTALLED] }).filter((file) => !always.includes(file));
  const durations = readDurations();
  // Two test files run at a time, but a command runs alone.
  const seconds = (job: string): number =>
    (durations.get(job) ?? DEFAULT_SECONDS) / (job.startsWith("test/") ? 2 : 1);
  const rotating = balance([...files, ...ROTATING_COMMANDS], seconds, PARTS)[part - 1] ?? [];
  return [...always, ...ALWAYS_COMMANDS, ...rotating, `${MUTANTS} --shard ${part}/${PARTS}`];
}

if (import.meta.main) {
  const [, , selection = ""] = process.argv;
  if (selection === "all") console.log(allCommands().join("\n"));
  else if (/^[1-9]\d*$/.test(selection)) {
    const part = ((Number(selection) - 1) % PARTS) + 1;
    console.error(`\n=== part ${part} of ${PARTS}; repeat it with .ci/run --part ${part}`);
    console.log(jobsOfPart(part).join("\n"));
  } else throw new Error("usage: plan.ts all|NUMBER");
}
