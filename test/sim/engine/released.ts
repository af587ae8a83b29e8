/** The core of the latest release, read from the history of this repository. */

import type { TestContext } from "vitest";
import type { NodeReducer } from "../../../src/node/index.ts";
import { importLatestRelease } from "../../support/latest-release.ts";

export async function releasedReducer(context: TestContext): Promise<typeof NodeReducer> {
  const files = ["src/node/decide/reducer.ts"];
  return (await importLatestRelease<{ NodeReducer: typeof NodeReducer }>(context, files)).NodeReducer;
}
