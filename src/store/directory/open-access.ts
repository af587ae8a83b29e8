import { existsSync } from "node:fs";
import { join } from "node:path";
import { ACCESS_SETTING } from "../../state-machine/index.ts";
import { readSettings } from "../state/sqlite-schema.ts";
import { STATE_FILE } from "./directory.ts";
import { hasReachedVersion, loadAnyIdentity } from "./identity.ts";
import { withStateDatabase } from "./new-cluster.ts";

/** Whether the directory has data from before a cluster version, and that data does not require tokens. */
export async function wasOpenBefore(directory: string, version: number): Promise<boolean> {
  const path = join(directory, STATE_FILE);
  try {
    const identity = await loadAnyIdentity(directory);
    if (identity === undefined || "joining" in identity || !existsSync(path)) return false;
    // A node that has joined has the first format until it learns its cluster's version.
    if (identity.format === 1 && identity.joined === true) return false;
    if (hasReachedVersion(identity, version)) return false;
    return withStateDatabase(path, readSettings).every(({ name }) => name !== ACCESS_SETTING);
  } catch {
    // The start of the node repairs or reports a damaged directory.
    return false;
  }
}
