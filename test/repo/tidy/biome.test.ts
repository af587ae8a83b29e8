/** A wrong glob or GritQL pattern matches nothing, and Biome does not warn. So each custom rule gets an offender. */

import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { beforeAll, expect, it } from "vitest";

const ROOT = join(import.meta.dirname, "../../..");

/** A file, its code, and part of the rule's name or message. */
const OFFENDERS: readonly (readonly [string, string, string])[] = [
  ["src/raft/upward.ts", 'import type { A } from "../store/index.ts";', "noRestrictedImports"],
  ["src/store/log/own-index.ts", 'import { a } from "../index.ts";', "noRestrictedImports"],
  ["src/node/service/parent.ts", 'import { a } from "../index.ts";', "noRestrictedImports"],
  ["src/node/access/sibling.ts", 'import { a } from "../connections/index.ts";', "noRestrictedImports"],
  ["src/node/nested.ts", 'import { a } from "./access/index.ts";', "noRestrictedImports"],
  ["src/front-end/store.ts", 'import { a } from "../store/index.ts";', "noRestrictedImports"],
  ["src/cli/shared/package.ts", 'import pino from "pino";', "noRestrictedImports"],
  ["src/cli/serve/index.ts", 'export * from "./serve.ts";', "one by one"],
  [
    "src/state-machine/storage/rules/upward.ts",
    'import type { A } from "../../features/books/types.ts";',
    "noRestrictedImports",
  ],
  [
    "src/state-machine/features/books/later.ts",
    'import type { A } from "../limiter/types.ts";',
    "noRestrictedImports",
  ],
  [
    "src/state-machine/features/counters/operations/later.ts",
    'import type { A } from "../../books/types.ts";',
    "noRestrictedImports",
  ],
  [
    "src/state-machine/features/limiter/entry.ts",
    'import type { A } from "../../entries/operations/all.ts";',
    "noRestrictedImports",
  ],
  [
    "src/state-machine/features/new/folder.ts",
    'import type { A } from "../books/types.ts";',
    "noRestrictedImports",
  ],
  [
    "src/state-machine/shared.ts",
    'import type { A } from "./storage/rules/types.ts";',
    "noRestrictedImports",
  ],
  ["src/state-machine/features/credits/clock.ts", "Date.now();", "noRestrictedGlobals"],
  ["src/state-machine/features/credits/ledger.ts", "balance.storeLedger(state, period);", "Customer.change"],
  ["src/state-machine/features/books/ledger.ts", "account.putLedger(ledger);", "Customer.change"],
  ["src/state-machine/features/plans/claims.ts", "updateClaims(state, owner, name, a);", "Customer.change"],
  ["src/client/node-module.ts", 'import fs from "node:fs";', "noRestrictedImports"],
  ["src/api/package.ts", 'await import("better-sqlite3");', "noRestrictedImports"],
  ["scripts/install.js", 'import "./ci/run.ts";', "noRestrictedImports"],
  ["tools/no-layer.ts", 'import fs from "node:fs";', "noRestrictedImports"],
  ["src/api/dev-dependency.ts", 'import { it } from "vitest";', "noUndeclaredDependencies"],
  ["src/api/computed.ts", "await import(name);", "literal path"],
  ["src/client/internals.ts", 'import { Prng } from "../base/index.ts";', "base-names.grit"],
  ["src/node/decide/value.ts", 'import { openStore } from "../../store/index.ts";', "import type"],
  ["src/raft/clock.ts", "Date.now();", "noRestrictedGlobals"],
  ["src/state-machine/random.ts", "Math.random();", "noJsRestrictedProperties"],
  ["src/base/async.ts", "export async function a() {}", "synchronous"],
  ["src/api/pair.ts", "export const [a, b] = [1, 2];", "one value"],
  ["src/api/constant-pair.ts", "export const [a, b] = [1, 2] as const;", "one value"],
  ["src/raft/brand.ts", "export const a = 1 as Term;", "constructor"],
  ["src/raft/index.ts", 'export * from "./log.ts";', "one by one"],
  ["src/raft/second-index.ts", 'export type { A } from "./log.ts";', "may re-export"],
  ["test/raft/skip.test.ts", 'it.skipIf(slow)("counts", () => {});', "without a reason"],
  ["test/raft/skip-option.test.ts", 'it("counts", { skip: true }, () => {});', "without a reason"],
  ["test/raft/sleep.test.ts", "setTimeout(done, 100);", "noRestrictedGlobals"],
  ["test/raft/hook.ts", "afterEach(stop);", "hook"],
];

interface Diagnostic {
  readonly category: string;
  readonly message: string;
  readonly location: { readonly path: string };
}

let diagnostics: readonly Diagnostic[] = [];

beforeAll(() => {
  const folder = mkdtempSync(join(tmpdir(), "raftally-lint-"));
  for (const name of ["biome.jsonc", ".biome", ".gitignore", "package.json"]) {
    cpSync(join(ROOT, name), join(folder, name), { recursive: true });
  }
  for (const [path, code] of OFFENDERS) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), code);
  }
  const biome = join(ROOT, "node_modules/@biomejs/biome/bin/biome");
  const args = [biome, "lint", "--reporter=json", "--max-diagnostics=none"];
  const { stdout } = spawnSync(process.execPath, args, { cwd: folder, encoding: "utf8" });
  rmSync(folder, { recursive: true });
  ({ diagnostics } = JSON.parse(stdout) as { diagnostics: Diagnostic[] });
});

it.each(OFFENDERS)(
  "the project's custom lint rules make Biome report an error for a file %s that contains `%s`",
  (path, _, rule) => {
    const found = diagnostics.filter(({ location }) => location.path === path);
    expect(found.map(({ category, message }) => `${category}: ${message}`).join("\n")).toContain(rule);
  },
);
