import { globSync } from "node:fs";
import { join } from "node:path";
import type { TestProjectInlineConfiguration, ViteUserConfig } from "vitest/config";
import { IS_QUICK } from "./test/support/cases.ts";
import { LongFirst } from "./test/support/long-first.ts";
import { INSTALLED, LONG, NOT_QUICK, QUICK, SLOW, TEST_FILES } from "./test/support/projects.ts";
import { SkipReporter } from "./test/support/skip-reporter.ts";

const all = process.env["RAFTALLY_TEST_ALL"] === "1";
/** Where to put the results as JSON as well; `.ci/run` counts from there. */
const report = process.env["RAFTALLY_TEST_REPORT"];

// Tests start many processes and workers, and each would strip the types of every file again. With Node's compile
// cache, a worker starts in 70 ms instead of 200 ms.
process.env["NODE_COMPILE_CACHE"] ??= join(import.meta.dirname, "node_modules", ".cache", "node-compile");

// The default Redis port of a node could collide with a port of another test. Tests that need the port set it.
process.env["RAFTALLY_LISTEN_REDIS"] ??= "off";

// A new cluster normally waits for an older one that has lost its disks. Tests that need this wait set it.
process.env["RAFTALLY_FOUNDING_WAIT"] ??= "0s";

const quick = globSync([...QUICK], { cwd: import.meta.dirname, exclude: [...NOT_QUICK, ...SLOW, ...LONG] });

function project(
  name: string,
  include: readonly string[],
  exclude: readonly string[] = [],
): TestProjectInlineConfiguration {
  return {
    test: {
      name,
      include: [...include],
      exclude: [...exclude],
      setupFiles: ["test/support/setup.ts", ...(IS_QUICK ? ["test/support/short-properties.ts"] : [])],
      // Node.js loads the sources as it does in production, from its cache of compiled modules.
      experimental: { viteModuleRunner: false, nodeLoader: false },
      // Child processes: tests load native modules, change directories and are killed.
      pool: "forks",
      // Test files share a process and its loaded modules, which cuts the time to a sixth. No test may keep state in a
      // module or replace one.
      isolate: false,
      // These limits only detect hangs. On a busy machine, a test of one minute can take more than three.
      testTimeout: 400_000,
      hookTimeout: 120_000,
      expect: { poll: { timeout: 60_000 } },
      allowOnly: false,
    },
  };
}

const config: ViteUserConfig = {
  test: {
    projects: [
      project("quick", quick),
      project("standard", [TEST_FILES], [...quick, ...SLOW, ...LONG, INSTALLED]),
      project("slow", SLOW, LONG),
      project("long", LONG),
    ],
    sequence: { sequencer: LongFirst },
    // Three workers suit two cores, because many tests wait for processes that they have started. The long tests keep
    // whole clusters busy, so only two of them run at a time.
    maxWorkers: all ? 2 : 3,
    teardownTimeout: 30_000,
    slowTestThreshold: 2_000,
    reporters: [
      IS_QUICK ? "dot" : "default",
      new SkipReporter(all),
      ...(report === undefined ? [] : [["json", { outputFile: report }] as ["json", { outputFile: string }]]),
    ],
  },
};

export default config;
