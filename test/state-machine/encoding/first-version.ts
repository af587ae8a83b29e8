/** Finds the first cluster version whose logs can contain a command, so that tests can make entries of old formats. */

import { join } from "node:path";
import type { TestContext } from "vitest";
import { commandVersion } from "../../../src/state-machine/index.ts";
import { requires } from "../../support/capability.ts";
import { checkOutRelease, RELEASE_1_1 } from "../../support/released.ts";

/** The versions up to 10 come from the upgrade gate of release 1.1.0, which has all of them. */
export async function loadFirstVersion(context: TestContext): Promise<typeof commandVersion> {
  requires(context, "history");
  const released: { commandVersion: typeof commandVersion } = await import(
    join(checkOutRelease(RELEASE_1_1.commit), "src/state-machine/index.ts")
  );
  return (command) => {
    const declared = commandVersion(command);
    return declared > RELEASE_1_1.clusterVersion ? declared : released.commandVersion(command);
  };
}
