import { join } from "node:path";
import type { TestProjectInlineConfiguration, ViteUserConfig } from "vitest/config";
import { Journal } from "./scripts/ci/journal.ts";
import { JournalReporter } from "./scripts/ci/journal-reporter.ts";
import { IS_QUICK } from "./test/support/cases.ts";
import { LongFirst } from "./test/support/long-first.ts";
import { SkipReporter } from "./test/support/skip-reporter.ts";
import { TIER_PATTERNS, TIERS, type Tier } from "./test/support/tiers.ts";

/** `.ci/run` sets these. */
const { TEST_JOURNAL, TEST_COMMIT = "", TEST_PROGRAM } = process.env;

// Tests start many processes and workers, and each would strip the types of every file again. With Node's compile
// cache, a worker starts in 70 ms instead of 200 ms.
process.env["NODE_COMPILE_CACHE"] ??= join(import.meta.dirname, "node_modules", ".cache", "node-compile");

// The default Redis port of a node could collide with a port of another test. Tests that need the port set it.
process.env["RAFTALLY_LISTEN_REDIS"] ??= "off";

// A new cluster normally waits for an older one that has lost its disks. Tests that need this wait set it.
process.env["RAFTALLY_FOUNDING_WAIT"] ??= "0s";

function project(tier: Tier): TestProjectInlineConfiguration {
  return {
    test: {
      name: tier,
      ...TIER_PATTERNS[tier],
      setupFiles: ["test/support/setup.ts"],
      // Node.js loads the sources as it does in production, from its cache of compiled modules.
      experimental: { viteModuleRunner: false, nodeLoader: false },
      // Child processes: tests load native modules, change directories and are killed.
      pool: "forks",
      // Test files share a process and its loaded modules, which cuts the time to a sixth. No test may keep state in a
      // module or replace one.
      isolate: false,
      // These limits only detect hangs. Beside tests that start clusters, a test may get only a quarter of a core.
      testTimeout: tier === "long" ? 1_200_000 : 400_000,
      hookTimeout: 120_000,
      expect: { poll: { timeout: 60_000 } },
      allowOnly: false,
    },
  };
}

const config: ViteUserConfig = {
  test: {
    projects: TIERS.map(project),
    globalSetup: TEST_PROGRAM === undefined ? ["test/support/bundle.ts"] : [],
    // Vitest would ignore the flag `--sequence.shuffle.files` beside a sequencer of ours.
    sequence: process.argv.includes("--sequence.shuffle.files") ? {} : { sequencer: LongFirst },
    // Three workers suit two cores, because many tests wait for processes that they have started.
    maxWorkers: 3,
    teardownTimeout: 30_000,
    slowTestThreshold: 2_000,
    reporters: [
      IS_QUICK ? "dot" : "default",
      new SkipReporter(),
      ...(TEST_JOURNAL === undefined ? [] : [new JournalReporter(new Journal(TEST_JOURNAL, TEST_COMMIT))]),
    ],
  },
};

export default config;
