/** No entry has a format older than that of `OLDEST_PEER_VERSION`, for whose rules the front end builds its commands. */

import { OLDEST_PEER_VERSION, versionFormats } from "../../../src/base/index.ts";
import { Violation } from "../engine/violation.ts";

export function formatsFitCommands({ format = 1 }: { readonly format?: number | undefined }): void {
  if (format < versionFormats(OLDEST_PEER_VERSION).payload)
    throw new Violation("formats fit commands", `an entry has the format ${format}`);
}
