/** Builds the dashboard from the current sources, once for each test run. */

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isPageCurrent } from "../../src/server/page.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The output folder of `npm run build:dashboard`. */
export const PAGE: string = join(ROOT, "dist/dashboard");

/** Test files run concurrently, and only one may build. */
const LOCK = join(ROOT, "node_modules/.cache/raftally-page-lock");
/** A lock older than this was left by a killed process, ms. */
const LOCK_MS = 60_000;

/** Builds the page if any source is newer than the last build. @throws {Error} with the output of Vite. */
export function buildPage(): void {
  if (isBuilt()) return;
  lock();
  try {
    if (isPageCurrent()) return;
    const vite = join(ROOT, "node_modules/vite/bin/vite.js");
    const { status, stderr, stdout } = spawnSync(process.execPath, [vite, "build", "--logLevel", "warn"], {
      cwd: ROOT,
      encoding: "utf8",
    });
    if (status !== 0) throw new Error(`the page cannot be built:\n${stdout}${stderr}`);
  } finally {
    rmSync(LOCK, { recursive: true, force: true });
  }
}

function isBuilt(): boolean {
  return !existsSync(LOCK) && isPageCurrent();
}

function lock(): void {
  mkdirSync(join(LOCK, ".."), { recursive: true });
  for (;;) {
    try {
      return mkdirSync(LOCK);
    } catch {
      const since = statSync(LOCK, { throwIfNoEntry: false })?.mtimeMs ?? 0;
      if (since !== 0 && Date.now() - since > LOCK_MS) rmSync(LOCK, { recursive: true, force: true });
      else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    }
  }
}
