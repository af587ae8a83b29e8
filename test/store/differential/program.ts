/** Loads the state machine of release 0.4.0 or later, with the driver from that release's own tests. */

import type { readFewHolds } from "../../../src/state-machine/features/counters/queries.ts";
import type * as counter from "../../../src/state-machine/index.ts";
import type { Release } from "../../support/released.ts";
import { importRelease } from "../../support/released-paths.ts";
import type { Current } from "./current.ts";

export interface Program extends Pick<typeof counter, "readStatement"> {
  readonly runLimiterQuery: typeof counter.runQuery;
  readonly readFewHolds: typeof readFewHolds;
  readonly Current: typeof Current;
}

export async function loadProgram(release: Release): Promise<Program> {
  const loaded = await importRelease<Program & Partial<typeof counter>>(release, [
    "src/state-machine/index.ts",
    "src/state-machine/features/counters/queries.ts",
    "test/store/differential/current.ts",
  ]);
  return { ...loaded, runLimiterQuery: loaded.runQuery ?? loaded.runLimiterQuery };
}
