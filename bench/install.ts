/** Installs the other systems from Debian's packages, and a current Redis from conda-forge. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import type { Contender } from "./types.ts";

export const CONDA_PREFIX: string = join(import.meta.dirname, "../.build/redis");

/** The package of the HTTP generator. */
const GENERATOR_PACKAGE = "wrk";

/** The packages of all contenders, without duplicates. */
export function packagesOf(contenders: readonly Contender[]): readonly string[] {
  return [...new Set([GENERATOR_PACKAGE, ...contenders.flatMap(({ packages }) => packages)])].sort();
}

/**
 * Installs them without starting their services.
 * @returns why it could not, as a sentence, or undefined
 */
export function install(packages: readonly string[]): string | undefined {
  if (process.getuid?.() !== 0) return `only root can install: apt-get install ${packages.join(" ")}`;
  const script = join(import.meta.dirname, "../scripts/apt-install");
  const { status } = spawnSync(script, packages, { stdio: ["ignore", "inherit", "inherit"] });
  if (status !== 0) return `scripts/apt-install ended with exit code ${status}`;
  return packages.includes("redis-server") ? installRedis() : undefined;
}

/** Without micromamba, the rows that need `WAITAOF` are skipped. */
function installRedis(): string | undefined {
  const args = ["create", "-q", "-y", "-p", CONDA_PREFIX, "-c", "conda-forge", "redis-server>=8"];
  const { error, status } = spawnSync("micromamba", args, { stdio: ["ignore", "inherit", "inherit"] });
  return error !== undefined || status === 0 ? undefined : `micromamba ended with exit code ${status}`;
}
