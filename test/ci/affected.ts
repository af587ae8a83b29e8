/** The table by which `.ci/run --since` finds the long jobs for changed files. */

import { matchesGlob } from "node:path";
import { listTestFiles } from "../support/tiers.ts";
import { CONTAINERS, chaos, EXAMPLE, FUZZ, type Job, MORE_CHAOS, MORE_SEEDS, mutants } from "./jobs.ts";

interface Row {
  /** Patterns of long test files, relative to `test` and without the suffix. */
  readonly tests?: readonly string[];
  readonly commands?: readonly Job[];
}

const UPGRADES = ["e2e/*upgrade", "e2e/mixed-versions"];
const PACKAGES = ["*/package", "e2e/oldest-node"];

/**
 * The jobs for each path and everything below it. A folder of `src` or `test` also selects the long tests in the test
 * folder of the same name, and a folder of `src` selects its mutants.
 */
export const AFFECTED: Readonly<Record<string, Row>> = {
  "src/access": { tests: ["*/access", "e2e/revocation"] },
  "src/api": {
    tests: [
      "client/*",
      "docs/*",
      "examples/*gateway*",
      "examples/load-balancer",
      "e2e/limits",
      "prometheus/*",
    ],
    commands: [FUZZ],
  },
  "src/base": {
    tests: ["store/differential*", "docs/code-blocks", ...UPGRADES],
    commands: [FUZZ],
  },
  "src/cli": { tests: ["docs/*", "e2e/disaster", "e2e/skip-entry"] },
  "src/cli-shared": { tests: ["cli/*", "server/*", "local/*", "import/*"] },
  "src/client": {
    tests: ["docs/code-blocks", "examples/llm-gateway", "examples/sharding", "e2e/limits", ...UPGRADES],
    commands: [EXAMPLE],
  },
  "src/client-threads": { tests: ["api/*", "resp/*", "server/*", "e2e/breakdown"] },
  "src/counter": {
    tests: ["sim/*", "fuzz/*", "store/differential*", "e2e/limits", "e2e/clock-reset", ...UPGRADES],
    commands: [FUZZ],
  },
  "src/dashboard": {},
  "src/doctor": { tests: ["cli/doctor*", "dashboard/operations"] },
  "src/import": { tests: ["docs/migrate-from-redis", "cli/export-holds"], commands: [FUZZ] },
  "src/legacy-forwarding": { tests: UPGRADES },
  "src/local": { tests: ["dashboard/chaos-panel", "dashboard/faults"], commands: chaos("rolling-restart") },
  "src/main.ts": { tests: PACKAGES },
  "src/node": { tests: ["sim/*", "e2e/*"], commands: MORE_CHAOS },
  "src/raft": { tests: ["sim/*", "node/*", "e2e/mixed-versions"], commands: [...MORE_SEEDS, ...MORE_CHAOS] },
  "src/resp": {
    tests: ["docs/migrate-from-redis", "examples/redis-balancer", "examples/sharding"],
    commands: [FUZZ],
  },
  "src/schemas": { tests: ["api/*", "client/*", "docs/code-blocks"] },
  "src/server": { tests: ["cli/https", "examples/*-life", "docs/runbook", "e2e/breakdown"] },
  "src/service": { tests: ["sim/*", "api/*", "examples/llm-gateway", "e2e/limits", ...UPGRADES] },
  "src/store": {
    tests: ["node/*", "e2e/*", "cli/saving"],
    commands: [FUZZ, ...chaos("kill-all", "back-up")],
  },
  "src/survey": { tests: ["cli/doctor*", "local/*"] },
  "src/testing": { tests: PACKAGES },
  "src/threads": { tests: ["client-threads/*", "store/state-*", "e2e/breakdown"] },
  "src/transport": { tests: ["node/*", ...UPGRADES], commands: [FUZZ, ...MORE_CHAOS] },
  bench: { tests: ["bench/*"] },
  bin: { tests: PACKAGES },
  chaos: { tests: ["chaos/**/*"], commands: MORE_CHAOS },
  docs: { tests: ["docs/*", "dashboard/manual"] },
  examples: { tests: ["examples/*", "prometheus/*", "docs/code-blocks"], commands: [EXAMPLE] },
  "test/containers": { commands: [CONTAINERS] },
  "test/fuzz": { commands: [FUZZ] },
  "test/sim": { commands: MORE_SEEDS },
  Dockerfile: { commands: [CONTAINERS] },
  "docker-compose.yml": { commands: [CONTAINERS] },
  "package.json": { tests: PACKAGES },
  "package-lock.json": { tests: [...PACKAGES, "resp/*clients"] },
  "README.md": { tests: ["docs/code-blocks"] },
  "rolldown.client.config.ts": { tests: PACKAGES },
  "rolldown.config.ts": { tests: PACKAGES },
  "vite.config.ts": { tests: ["dashboard/page"] },
};

export function matchLongTests(patterns: readonly string[]): readonly Job[] {
  return listTestFiles("long").filter((file) =>
    patterns.some((pattern) => matchesGlob(file, `test/${pattern}.long.test.ts`)),
  );
}

function findRows(path: string): readonly Row[] {
  if (path.endsWith(".test.ts"))
    return [{ tests: /^test\/(.+)\.long\.test\.ts$/.exec(path)?.slice(1) ?? [] }];
  const rows = Object.entries(AFFECTED).flatMap(([key, row]) =>
    `${path}/`.startsWith(`${key}/`) ? [row] : [],
  );
  const [, top, folder] = /^(src|test)\/([^/]+)\//.exec(path) ?? [];
  if (folder === undefined) return rows;
  return [
    ...rows,
    {
      tests: [`${folder}/**/*`],
      commands: `${top}/${folder}` in AFFECTED && top === "src" ? [mutants(`--folder ${folder}`)] : [],
    },
  ];
}

export function findAffectedJobs(changedPaths: readonly string[]): readonly Job[] {
  const rows = changedPaths.flatMap(findRows);
  const patterns = new Set(rows.flatMap(({ tests = [] }) => tests));
  return [...matchLongTests([...patterns]), ...new Set(rows.flatMap(({ commands = [] }) => commands))];
}
