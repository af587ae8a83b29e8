/** Decides which jobs a run of `.ci/run` has. */

import { listTestFiles } from "../../test/support/tiers.ts";
import { findAffectedJobs } from "./affected.ts";
import { readDurations } from "./durations.ts";
import {
  COMMANDS_OF_EVERY_RUN,
  CONTAINERS,
  isTestFile,
  type Job,
  LONG_COMMANDS,
  NPM_TEST,
  SEED_COVERAGE,
} from "./jobs.ts";

/** The number of parts in the rotation. More parts make each run shorter. */
export const PARTS = 40;

const TESTS_OF_TOOLS = /^test\/(?:bench\/|chaos\/|sim\/tool\/|fuzz\/fuzzer)/;

export const LONGEST_JOBS: readonly Job[] = [
  CONTAINERS,
  SEED_COVERAGE,
  "test/store/differential.long.test.ts",
];

/** The assumed cost of a job without a recorded duration. */
const DEFAULT_SECONDS = 40;

/** Splits jobs into parts of similar duration: longest job first, each into the part that is shortest so far. */
export function balance(
  jobs: readonly Job[],
  seconds: (job: Job) => number,
  count: number,
): readonly (readonly Job[])[] {
  const parts = Array.from({ length: count }, () => ({ jobs: [] as Job[], seconds: 0 }));
  for (const job of jobs.toSorted().sort((a, b) => seconds(b) - seconds(a))) {
    const shortest = parts.reduce((best, part) => (part.seconds < best.seconds ? part : best));
    shortest.jobs.push(job);
    shortest.seconds += seconds(job);
  }
  return parts.map((part) => part.jobs);
}

/** Returns one of `count` shares of the jobs, numbered from 1. */
export function selectShare(jobs: readonly Job[], number: number, count: number): readonly Job[] {
  const durations = readDurations();
  const cost = (job: Job): number => {
    const duration = durations.get(job);
    if (duration === undefined) return DEFAULT_SECONDS;
    // Three test files share two cores, but a command runs alone.
    return isTestFile(job) ? Math.max(duration.seconds / 3, duration.cpuSeconds / 2) : duration.seconds;
  };
  const share = balance(jobs, cost, count)[number - 1] ?? [];
  return jobs.filter((job) => share.includes(job));
}

function listJobsOfEveryRun(): readonly Job[] {
  return [NPM_TEST, ...listTestFiles("slow"), ...COMMANDS_OF_EVERY_RUN];
}

function listLongJobs(): readonly Job[] {
  return [...listTestFiles("long"), ...LONG_COMMANDS];
}

/** The rotation leaves out the tests of the test tools, and the jobs that are longer than a part. */
function rotates(job: Job): boolean {
  return !TESTS_OF_TOOLS.test(job) && !LONGEST_JOBS.includes(job);
}

export function planAll(): readonly Job[] {
  return [...listJobsOfEveryRun(), ...listLongJobs()];
}

/** @param part from 1 to {@link PARTS}. */
export function planPart(part: number, changedPaths: readonly string[] = []): readonly Job[] {
  const rotating = selectShare(listLongJobs().filter(rotates), part, PARTS);
  return [...new Set([...listJobsOfEveryRun(), ...rotating, ...findAffectedJobs(changedPaths)])];
}
