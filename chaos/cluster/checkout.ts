/** The sources of other commits, taken from the history of this clone. */

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const ROOT: string = join(import.meta.dirname, "../..");

export function hasCommit(commit: string): boolean {
  const args = ["rev-parse", "--verify", "--end-of-options", `${commit}^{commit}`];
  return spawnSync("git", args, { cwd: ROOT }).status === 0;
}

/**
 * Writes the files of a commit to `folder`.
 * @param paths the files and folders to write, if the commit has them; by default all.
 * @throws {Error} if this clone does not contain the commit.
 */
export function extractCommit(commit: string, folder: string, paths: readonly string[] = []): void {
  const git = (...args: string[]): Buffer => execFileSync("git", args, { cwd: ROOT, maxBuffer: 1e9 });
  const present = git("ls-tree", "--name-only", commit, ...paths).toString();
  const archive = git("archive", commit, ...present.trim().split("\n"));
  execFileSync("tar", ["-x", "-C", folder], { input: archive });
}

/** Returns a folder with the files of a commit and the packages of this clone. It is removed when this process exits. */
export function checkOut(commit: string): string {
  const folder = mkdtempSync(join(tmpdir(), "raftally-checkout-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  extractCommit(commit, folder);
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  return folder;
}

/** Builds the dashboard of a checkout, unless it has one. */
export function buildDashboard(checkout: string = ROOT): void {
  if (existsSync(join(checkout, "dist/dashboard/index.html"))) return;
  const vite = join(ROOT, "node_modules/vite/bin/vite.js");
  execFileSync(process.execPath, [vite, "build", "--bypass-lock", "--logLevel", "error"], { cwd: checkout });
}
