/** Finds the first cluster version whose logs can contain a command, so that tests can make entries of old formats. */

import type { TestContext } from "vitest";
import { commandVersion } from "../../../src/state-machine/index.ts";
import { requires } from "../../support/capability.ts";
import { RELEASE_1_1, RELEASE_2_0, RELEASE_3_0, RELEASE_4_0, type Release } from "../../support/released.ts";
import { importRelease } from "../../support/released-paths.ts";
import { toReleasedCommand } from "./released-names.ts";

async function loadGate(release: Release): Promise<typeof commandVersion> {
  const machine = await importRelease<{ commandVersion: typeof commandVersion }>(release, [
    "src/state-machine/index.ts",
  ]);
  return (command) => machine.commandVersion(toReleasedCommand(command));
}

/** A release's upgrade gate knows only the versions after its oldest peer's. That of release 1.1.0 has all up to 10. */
export async function loadFirstVersion(context: TestContext): Promise<typeof commandVersion> {
  requires(context, "history");
  const gate1 = await loadGate(RELEASE_1_1);
  const gate2 = await loadGate(RELEASE_2_0);
  const gate3 = await loadGate(RELEASE_3_0);
  const gate4 = await loadGate(RELEASE_4_0);
  return (command) => {
    if (commandVersion(command) > RELEASE_4_0.clusterVersion) return commandVersion(command);
    if (gate4(command) > RELEASE_3_0.clusterVersion) return gate4(command);
    if (gate3(command) > RELEASE_2_0.clusterVersion) return gate3(command);
    return gate2(command) > RELEASE_1_1.clusterVersion ? gate2(command) : gate1(command);
  };
}
