/** The table by which `.ci/run --since` finds the long jobs for changed files. */

import { existsSync, readFileSync } from "node:fs";
import { matchesGlob } from "node:path";
import { MUTANTS, parseCatalogue, plant, sourcesOf, testOf } from "../../test/mutants/catalogue.ts";
import { listTestFiles } from "../../test/support/tiers.ts";
import { CONTAINERS, chaos, EXAMPLE, FUZZ, type Job, MORE_CHAOS, MORE_SEEDS, mutants } from "./jobs.ts";

interface Row {
  /** Patterns of long test files, relative to `test` and without the suffix. */
  readonly tests?: readonly string[];
  readonly commands?: readonly Job[];
}

const UPGRADES = ["e2e/latest-release"];
const PACKAGES = ["*/package", "e2e/oldest-node"];
const API = "api/!(journeys)/*";

/**
 * The jobs for each path and everything below it that has no row of its own. A folder of `src` or `test` also selects the long tests in the test
 * folder of the same name, and a folder of `src` selects its mutants.
 */
export const AFFECTED: Readonly<Record<string, Row>> = {
  "src/node/access": { tests: ["*/access", "e2e/revocation"] },
  "src/api": {
    tests: [
      "client/*",
      "repo/docs/*",
      "repo/examples/*gateway*",
      "api/journeys/*",
      "repo/examples/load-balancer",
      "e2e/limits",
      "repo/prometheus/*",
      "dashboard/page",
      ...PACKAGES,
    ],
    commands: [FUZZ],
  },
  "src/backup": {
    tests: [
      "cli/{changes-until,export*,saving}",
      "e2e/{balanced-upgrade,disaster,erase,old-schedule,restored-*}",
      "repo/examples/*-life",
      "repo/docs/runbook",
    ],
    commands: chaos("back-up", "disaster"),
  },
  "src/backup/files": { tests: ["backup/schedule/*", "cli/{export*,saving}", "cli/local/*"] },
  "src/base": {
    tests: ["dashboard/limits", "cli/request", "store/differential*", "repo/docs/code-blocks", ...UPGRADES],
    commands: [FUZZ],
  },
  "src/cli": { tests: ["repo/docs/*", "e2e/disaster", "e2e/skip-entry", "store/shrink*", "backup/**/*"] },
  "src/cli/shared": { tests: ["cli/*", "cli/serve/*", "backup/**/*", "cli/local/*", "cli/import/*"] },
  "src/client": {
    tests: [
      "cli/*",
      "dashboard/{limits,page,counter-page}",
      "repo/docs/code-blocks",
      "repo/examples/llm-gateway",
      "repo/examples/sharding",
      "e2e/limits",
      ...UPGRADES,
    ],
    commands: [EXAMPLE, ...chaos("shared-requests")],
  },
  "src/front-end": { tests: [...PACKAGES, API, "redis/*", "cli/serve/*", "e2e/breakdown"] },
  "src/state-machine": {
    tests: [
      "state-machine/features/billing/*",
      "api/journeys/*",
      "sim/tests/*",
      "fuzz/*",
      "store/differential*",
      "e2e/limits",
      "e2e/measures",
      "e2e/clock-reset",
      ...UPGRADES,
    ],
    commands: [FUZZ, ...chaos("budgets")],
  },
  "src/dashboard": {},
  "src/client/doctor": { tests: ["cli/doctor*", "dashboard/operations"] },
  "src/cli/import": { tests: ["repo/docs/migrate-from-redis", "cli/export-holds"], commands: [FUZZ] },
  "src/cli/local": {
    tests: ["dashboard/chaos-panel", "dashboard/faults"],
    commands: chaos("rolling-restart"),
  },
  "src/main.ts": { tests: PACKAGES },
  "src/node": { tests: ["sim/tests/*", "e2e/*"], commands: MORE_CHAOS },
  "src/raft": { tests: ["sim/tests/*", "node/*", ...UPGRADES], commands: [...MORE_SEEDS, ...MORE_CHAOS] },
  "src/redis": {
    tests: [
      "e2e/small-values",
      "repo/docs/migrate-from-redis",
      "repo/examples/redis-balancer",
      "repo/examples/sharding",
    ],
    commands: [FUZZ],
  },
  "src/node/schemas": { tests: [API, "client/*", "repo/docs/code-blocks"] },
  "src/cli/serve": {
    tests: [
      ...PACKAGES,
      "cli/https",
      "front-end/*",
      "testing/*",
      "repo/examples/*-life",
      "repo/docs/runbook",
      "e2e/breakdown",
    ],
  },
  "src/node/connections": { tests: ["cli/https", "cli/serve/*"], commands: chaos("overload", "leak") },
  "src/node/service": {
    tests: [
      "state-machine/features/billing/*",
      "api/journeys/*",
      "sim/tests/*",
      API,
      "repo/examples/llm-gateway",
      "e2e/limits",
      ...UPGRADES,
    ],
  },
  "src/store": {
    tests: ["node/*", "e2e/*", "cli/saving"],
    commands: [FUZZ, ...chaos("kill-all", "power-loss", "back-up", "disaster")],
  },
  "src/cli/survey": { tests: ["cli/doctor*", "cli/local/*"] },
  "src/cli/serve/supervisor": { tests: [...PACKAGES, "testing/*"] },
  "src/testing": { tests: PACKAGES },
  "src/threads": { tests: ["front-end/*", "store/state-*", "e2e/breakdown"] },
  "src/transport": { tests: ["node/*", ...UPGRADES], commands: [FUZZ, ...MORE_CHAOS] },
  bench: { tests: ["repo/bench/*"] },
  bin: { tests: [...PACKAGES, "cli/install"] },
  chaos: { tests: ["chaos/**/*", "e2e/cluster", "cli/local/cluster"], commands: MORE_CHAOS },
  clients: { tests: ["repo/examples/fastapi"] },
  docs: { tests: ["repo/docs/*", "dashboard/manual"] },
  examples: {
    tests: ["repo/examples/*", "api/journeys/*", "repo/prometheus/*", "repo/docs/code-blocks"],
    commands: [EXAMPLE],
  },
  "scripts/prepack.js": { tests: [...PACKAGES, "cli/docker-stages"] },
  "scripts/prepare.js": { tests: [...PACKAGES, "cli/docker-stages"] },
  "test/repo/containers": { commands: [CONTAINERS] },
  "test/fuzz": { commands: [FUZZ] },
  "test/mutants": { tests: ["chaos/broken-products"] },
  "test/support": { tests: ["e2e/cluster", ...UPGRADES, "dashboard/page"] },
  "test/sim": { commands: MORE_SEEDS },
  Dockerfile: { commands: [CONTAINERS] },
  "docker-compose.yml": { commands: [CONTAINERS] },
  "package.json": { tests: PACKAGES },
  "package-lock.json": { tests: [...PACKAGES, "redis/*clients", "e2e/locked-releases"] },
  "README.md": { tests: ["repo/docs/code-blocks"] },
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
  const own = findKey(path);
  const folder = findKey(path.replace(/^test\//, "src/")) ?? "";
  const rows = own === undefined ? [] : [AFFECTED[own] ?? {}];
  const tests = /^src\/([^.]+)$/.exec(folder)?.[1] ?? /^test\/((?:repo\/)?[^/]+)\//.exec(path)?.[1];
  if (tests === undefined) return rows;
  return [
    ...rows,
    { tests: [`${tests}/**/*`], commands: own === folder ? [mutants(`--folder ${tests}`)] : [] },
  ];
}

/** The longest key that covers a path. */
function findKey(path: string): string | undefined {
  return Object.keys(AFFECTED)
    .filter((key) => `${path}/`.startsWith(`${key}/`))
    .sort((a, b) => b.length - a.length)[0];
}

/** Selects the mutants whose part of the catalogue or whose killing test has changed, unless their folder selects them. */
function findChangedMutants(changedPaths: readonly string[]): readonly Job[] {
  const edited = changedPaths
    .filter((path) => path.startsWith("test/mutants/catalogue/") && existsSync(path))
    .flatMap((path) => parseCatalogue(readFileSync(path, "utf8")).map(({ name }) => name));
  const changed = MUTANTS.filter(
    ({ name, tests }) =>
      edited.includes(name) || tests.some((test) => changedPaths.includes(testOf(test).file)),
  );
  if (changed.length === 0) return [];
  const sources = sourcesOf(".");
  const folders = changedPaths.filter((path) => path.startsWith("src/")).map(findKey);
  const left = changed.filter(
    (mutant) => ![...plant(mutant, sources).keys()].some((path) => folders.includes(findKey(path))),
  );
  return left.length === 0 ? [] : [mutants(left.map(({ name }) => `--only ${name}`).join(" "))];
}

export function findAffectedJobs(changedPaths: readonly string[]): readonly Job[] {
  const rows = changedPaths.flatMap(findRows);
  const patterns = new Set(rows.flatMap(({ tests = [] }) => tests));
  return [
    ...matchLongTests([...patterns]),
    ...new Set(rows.flatMap(({ commands = [] }) => commands)),
    ...findChangedMutants(changedPaths),
  ];
}
