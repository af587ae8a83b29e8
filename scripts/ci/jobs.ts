/** The commands that `.ci/run` runs besides test files. */

/** The path of a test file, or a shell command. */
export type Job = string;

export function isTestFile(job: Job): boolean {
  return job.startsWith("test/");
}

export function chaos(...scenarios: readonly string[]): readonly Job[] {
  return scenarios.map((scenario) => `npm run chaos -- ${scenario} --seed $TEST_SEED`);
}

export function mutants(selection: string): Job {
  return `npm run mutants -- --trusted ${selection}`;
}

export const NPM_TEST: Job = "npm test";
export const EXAMPLE: Job = "npm run example";
export const FUZZ: Job = "npm run fuzz -- --seed $TEST_SEED --inputs 50000";
export const CONTAINERS: Job = "npm run containers";

/** test/sim/tests/coverage.long.test.ts runs seeds 1 to 250. */
export const MORE_SEEDS: readonly Job[] = [301, 351, 401, 451].map(
  (from) => `npm run sim -- --from ${from} --seeds 50`,
);

/** As in the container test, a missing package is a failure, and a missing privilege is a reason to skip. */
const BAD_NETWORK: Job = `if unshare --mount --net true; then ${chaos("bad-network")[0]}; else echo "SKIPPED: needs namespaces"; fi`;

export const MORE_CHAOS: readonly Job[] = chaos(
  "isolate-leader",
  "kill-all",
  "power-loss",
  "shared-requests",
  "budgets",
  "rolling-restart",
  "change-members",
  "leak",
  "back-up",
  "disaster",
  "midnight",
  "overload",
  "slow-syncs",
  "hung-disk",
  "slow-applies",
  "stuck-front-end",
  "hung-sqlite",
  "all-disks-slow",
  "maintenance",
  "maintenance-forward",
  "maintenance-distant",
  "hiccups",
  "hiccups-forward",
).concat(BAD_NETWORK);

export const SEEDS_OF_EVERY_RUN = { from: 251, seeds: 50 } as const;

export const COMMANDS_OF_EVERY_RUN: readonly Job[] = [
  // With that variable, vitest.config.ts has no global setup, and knip would report it as unused.
  "env -u TEST_PROGRAM npm run check",
  `npm run sim -- --from ${SEEDS_OF_EVERY_RUN.from} --seeds ${SEEDS_OF_EVERY_RUN.seeds}`,
  ...chaos("kill-leader", "power-loss --short", "maintenance --short", "hiccups --short"),
];

export const LONG_COMMANDS: readonly Job[] = [EXAMPLE, FUZZ, ...MORE_SEEDS, ...MORE_CHAOS, CONTAINERS];
