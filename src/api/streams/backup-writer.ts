/** Loaded on first use. With this static import, the bundler leaves out the rest of the node. */

import { writeBackup } from "../../node/index.ts";

export const write: typeof writeBackup = writeBackup;
