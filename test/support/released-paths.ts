/** Loads files of this clone as they were in a release, wherever that release had them. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { checkOutRelease, type Release } from "./released.ts";

/** The earlier paths of each file that tests load from releases, newest first. A former `index.ts` may have had the file's exports. */
const OLD_PATHS: Readonly<Record<string, readonly string[]>> = {
  "src/node/access/index.ts": ["src/access/index.ts"],
  "src/node/access/permissions.ts": ["src/access/permissions.ts"],
  "src/node/service/limiter/limiter.ts": ["src/service/limiter.ts"],
  "src/node/service/limiter/usage-report.ts": ["src/service/usage-report.ts"],
  "src/state-machine/index.ts": ["src/counter/index.ts"],
  "src/state-machine/entries/operations/all.ts": [
    "src/state-machine/operations/all.ts",
    "src/counter/operations/all.ts",
    "src/counter/fingerprint.ts",
  ],
  "src/state-machine/entries/retries/outcome-codec.ts": [
    "src/state-machine/encoding/outcome-codec.ts",
    "src/counter/index.ts",
  ],
  "src/state-machine/features/counters/queries.ts": [
    "src/state-machine/counters/queries.ts",
    "src/store/state/holds.ts",
  ],
  "test/api/kits/memory-service.ts": ["test/api/memory-service.ts"],
  "test/state-machine/kits/memory-disk.ts": ["test/counter/memory-disk.ts"],
  "test/state-machine/kits/memory-table.ts": [
    "test/state-machine/memory-table.ts",
    "test/counter/memory-table.ts",
    "src/counter/index.ts",
  ],
  "test/state-machine/kits/operation-bytes.ts": ["src/state-machine/index.ts", "src/counter/index.ts"],
};

/**
 * Returns the exports of all `files`, whose paths start at the root of this clone.
 * @throws {Error} if this clone lacks the release, or `OLD_PATHS` lacks the path that the release had.
 */
export async function importRelease<Exports>(
  { version, commit }: Release,
  files: readonly string[],
): Promise<Exports> {
  const checkout = checkOutRelease(commit);
  const modules = files.map((file) => {
    const path = [file, ...(OLD_PATHS[file] ?? [])].map((one) => join(checkout, one)).find(existsSync);
    if (path === undefined) throw new Error(`release ${version} has no ${file}; add its path to OLD_PATHS`);
    return import(path);
  });
  return Object.assign({}, ...(await Promise.all(modules)));
}
