/** Tells whether a run has tested an upgrade. */

import { NEWEST_VERSION, OLDEST_PEER_VERSION, versionFormats } from "../../../src/base/index.ts";
import type { World } from "../engine/world.ts";

/** Whether the reference model has checked entries of both the previous and the newest cluster version. */
export function hasSpannedUpgrade({ modelCases }: World): boolean {
  return [OLDEST_PEER_VERSION, NEWEST_VERSION].every((version) =>
    modelCases.has(`entries of payload format ${versionFormats(version).payload}`),
  );
}
