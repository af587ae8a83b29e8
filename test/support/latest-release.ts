/** Loads the latest release, for the tests that compare it with this clone. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "vitest";
import { ROOT } from "./build-once.ts";
import { requires } from "./capability.ts";
import { LATEST_RELEASE } from "./released.ts";
import { importRelease } from "./released-paths.ts";

/** Returns the exports of all `files`, whose paths start at the root of this clone. */
export async function importLatestRelease<Exports>(
  context: TestContext,
  files: readonly string[],
): Promise<Exports> {
  requires(context, "history");
  return importRelease(LATEST_RELEASE, files);
}

/** Skips the test unless this clone is a patch of the latest release. A minor version may add fields and reword errors. */
export function requiresPatchVersion(context: TestContext): void {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
  const [ours, theirs] = [version, LATEST_RELEASE.version].map((one) => one.split(".", 2).join("."));
  if (ours !== theirs) context.skip(`needs an earlier release of ${ours}`);
}
