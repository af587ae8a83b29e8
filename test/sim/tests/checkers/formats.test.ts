import { expect, it } from "vitest";
import { OLDEST_PEER_VERSION, versionFormats } from "../../../../src/base/index.ts";
import { formatsFitCommands } from "../../checkers/formats-fit-commands.ts";
import { Violation } from "../../engine/violation.ts";

it("the checker of formats detects an entry whose format is older than that of the oldest peer", () => {
  formatsFitCommands({ format: versionFormats(OLDEST_PEER_VERSION).payload });
  for (const payload of [{}, { format: versionFormats(OLDEST_PEER_VERSION - 1).payload }])
    expect(() => formatsFitCommands(payload)).toThrow(Violation);
});
