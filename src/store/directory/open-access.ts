import { existsSync } from "node:fs";
import { join } from "node:path";
import { STRANGERS_VERSION, versionFormats } from "../../base/index.ts";
import { ACCESS_SETTING } from "../../state-machine/index.ts";
import { readSettings } from "../state/sqlite-schema.ts";
import { STATE_FILE } from "./directory.ts";
import { loadAnyIdentity } from "./identity.ts";
import { withStateDatabase } from "./new-cluster.ts";

/** Whether a release that served strangers has used the directory, without requiring tokens. */
export async function wasOpenToStrangers(directory: string): Promise<boolean> {
  const path = join(directory, STATE_FILE);
  try {
    const identity = await loadAnyIdentity(directory);
    if (identity === undefined || "joining" in identity || !existsSync(path)) return false;
    // A node that has joined has the first format until it learns its cluster's version.
    if (identity.format === 1 && identity.joined === true) return false;
    if (identity.format >= versionFormats(STRANGERS_VERSION).identity) return false;
    return withStateDatabase(path, readSettings).every(({ name }) => name !== ACCESS_SETTING);
  } catch {
    // The start of the node repairs or reports a damaged directory.
    return false;
  }
}
