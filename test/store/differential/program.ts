/** Loads the state machine of release 0.4.0 or later, with the driver from that release's own tests. */

import { join } from "node:path";
import type { readFewHolds } from "../../../src/state-machine/counters/queries.ts";
import type * as counter from "../../../src/state-machine/index.ts";
import { stateMachineFolder } from "../../support/released.ts";
import type { Current } from "./current.ts";

export interface Program extends Pick<typeof counter, "readStatement"> {
  readonly runLimiterQuery: typeof counter.runQuery;
  readonly readFewHolds: typeof readFewHolds;
  readonly Current: typeof Current;
}

/** @param folder - a checkout of the release that includes test/store. */
export async function loadProgram(folder: string): Promise<Program> {
  const files = [
    ...(stateMachineFolder(folder) === "counter"
      ? ["src/counter/index.ts", "src/store/state/holds.ts"]
      : ["src/state-machine/index.ts", "src/state-machine/counters/queries.ts"]),
    "test/store/differential/current.ts",
  ];
  const loaded = Object.assign({}, ...(await Promise.all(files.map((file) => import(join(folder, file))))));
  return { runLimiterQuery: loaded.runQuery, ...loaded };
}
