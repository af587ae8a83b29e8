import { isTestFile, type Job } from "./jobs.ts";
import type { Result } from "./journal.ts";

const SLOWEST_FILES = 10;

/** Returns the end of a run's output. A job without a result counts as failed. */
export function summarize(
  jobs: readonly Job[],
  results: ReadonlyMap<Job, Result>,
): { readonly text: string; readonly failed: number } {
  const finished = jobs.flatMap((job) => results.get(job) ?? []);
  const missing = jobs.filter((job) => !results.has(job));
  const failures = finished.flatMap(({ job, failures }) =>
    failures.map((text) => `=== FAILED ${job}: ${text}`),
  );
  const slowest = finished
    .filter(({ job }) => isTestFile(job))
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_FILES);
  const commits = finished.map(({ commit }) => commit);
  const passed = finished.reduce((sum, result) => sum + result.passed, 0);
  const failed = failures.length + missing.length;
  const lines = [
    "=== the slowest test files",
    ...slowest.map(({ job, seconds }) => `${seconds.toFixed(0).padStart(5)} s  ${job}`),
    ...failures,
    ...(missing.length === 0 ? [] : [`=== ${missing.length} jobs have not run, such as ${missing[0]}`]),
    ...[...new Set(commits)].map(
      (commit) => `=== ${commits.filter((each) => each === commit).length} jobs ran at ${commit}`,
    ),
    `${passed} passed, ${failed} failed`,
  ];
  return { text: lines.join("\n"), failed };
}
