/**
 * The program as it is installed, but for the dashboard. It starts sooner than the sources, because it is packed into few files.
 */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { StartContext } from "../types.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The root of the source tree to measure. */
export function sourceOf({ source }: StartContext): string {
  return source ?? ROOT;
}

/** Packs the source tree into `place`, which does not exist yet. @returns what to run. */
export function installProgram(source: string, place: string): string {
  for (const path of ["bin", "package.json"])
    cpSync(join(source, path), join(place, path), { recursive: true });
  for (const path of ["docs", "node_modules"]) symlinkSync(join(source, path), join(place, path));
  const packing = ["--no-install", "rolldown", "--config", "--log-level", "warn", "--dir"];
  execFileSync("npx", [...packing, join(place, "dist")], {
    cwd: source,
    stdio: ["ignore", "ignore", "inherit"],
  });
  return join(place, "bin", "raftally.js");
}

/** The flags of Node.js with which a program starts its nodes. They differ between commits. */
export function nodeFlags(program: string): readonly string[] {
  return JSON.parse(/^const FLAGS = (.*);$/m.exec(readFileSync(program, "utf8"))?.[1] ?? "[]");
}

/** The abbreviated hash of a commit, or undefined if this clone does not contain it. */
export function findCommit(name: string): string | undefined {
  const args = ["rev-parse", "--verify", "--quiet", "--short", "--end-of-options", `${name}^{commit}`];
  try {
    return execFileSync("git", args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" }).trim();
  } catch {
    return undefined;
  }
}

export function versionAt(commit: string): string {
  const manifest = execFileSync("git", ["show", `${commit}:package.json`], { cwd: ROOT, encoding: "utf8" });
  return (JSON.parse(manifest) as { version: string }).version;
}

/** Writes the source tree of a commit to `place`, which does not exist yet. The tree uses this clone's packages. */
export function checkOut(commit: string, place: string): void {
  mkdirSync(place);
  const wanted = ["bin", "docs", "src", "package.json", "rolldown.config.ts", "tsconfig.base.json"];
  const archive = execFileSync("git", ["archive", commit, ...wanted], { cwd: ROOT, maxBuffer: 1e9 });
  execFileSync("tar", ["-x", "-C", place], { input: archive });
  symlinkSync(join(ROOT, "node_modules"), join(place, "node_modules"));
}

/** Installs into `directory` the dependencies of a source tree that this clone no longer has. */
export function installMissingPackages(source: string, directory: string): void {
  const manifest = readFileSync(join(source, "package.json"), "utf8");
  const { dependencies } = JSON.parse(manifest) as { dependencies: Readonly<Record<string, string>> };
  const missing = Object.entries(dependencies)
    .filter(([name]) => !existsSync(join(ROOT, "node_modules", name)))
    .map(([name, range]) => `${name}@${range}`);
  if (missing.length === 0) return;
  const flags = ["--no-save", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
  execFileSync("npm", ["install", "--prefix", directory, ...flags, ...missing], { cwd: ROOT, stdio: "pipe" });
}
