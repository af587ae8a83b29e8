/** The releases, taken from the history of this clone: their data must open, and their nodes must form a cluster with new ones. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export interface Release {
  readonly commit: string;
  readonly clusterVersion: number;
}

export const FIRST_RELEASE: Release = { commit: "de31cc2", clusterVersion: 2 };
export const SECOND_RELEASE: Release = { commit: "d00d9b88", clusterVersion: 3 };
export const THIRD_RELEASE: Release = { commit: "39982b0e", clusterVersion: 4 };
export const FOURTH_RELEASE: Release = { commit: "28349bca", clusterVersion: 5 };
export const RELEASES: readonly Release[] = [FIRST_RELEASE, SECOND_RELEASE, THIRD_RELEASE, FOURTH_RELEASE];

/**
 * The sources of the release, with the packages of this clone. To be removed by `remove`.
 * @throws {Error} if this clone does not contain the release.
 */
export function checkOutRelease(
  commit: string = FIRST_RELEASE.commit,
  extraPaths: readonly string[] = [],
): {
  readonly folder: string;
  remove(): void;
} {
  const root = join(import.meta.dirname, "../..");
  const folder = mkdtempSync(join(tmpdir(), "raftally-released-"));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  try {
    const wanted = ["bin", "src", "package.json", "tsconfig.base.json", ...extraPaths];
    const archive = execFileSync("git", ["archive", commit, ...wanted], { cwd: root, maxBuffer: 1e9 });
    execFileSync("tar", ["-x", "-C", folder], { input: archive });
    symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
    return { folder, remove };
  } catch (error) {
    remove();
    throw error;
  }
}
