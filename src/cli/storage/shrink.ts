/** `raftally shrink`: returns the unused space in a stopped node's data directory to the file system. */

import { countOf, formatBytes } from "../../base/index.ts";
import { printExact } from "../../client/index.ts";
import { shrinkDirectory } from "../../node/index.ts";
import type { SHRINK_OPTIONS } from "../lazy-options.ts";
import { EXIT, type ParsedBy, type Terminal } from "../shared/index.ts";
import { preservingOwner, requireDataOption } from "./stopped-node.ts";

export async function shrink(parsed: ParsedBy<typeof SHRINK_OPTIONS>, terminal: Terminal): Promise<number> {
  const directory = requireDataOption(parsed, "shrink");
  const { before, after, index, counters, keepsOldLog } = await preservingOwner(directory, () =>
    shrinkDirectory(directory),
  );
  if (keepsOldLog)
    terminal.error(
      "warning: the log may still contain deleted data, because the disk had no room to apply its last entries. " +
        "Start the node, let it catch up, stop it, and run this command again.",
    );
  if (parsed.values.json) {
    terminal.out(
      printExact({ data: directory, index, counters, before: { ...before }, after: { ...after } }),
    );
    return EXIT.done;
  }
  terminal.out(`${directory}: verified ${countOf(counters, "counter")} as of entry ${index}`);
  terminal.out(`state.db:   ${formatBytes(before.stateBytes)} -> ${formatBytes(after.stateBytes)}`);
  terminal.out(`directory:  ${formatBytes(before.directoryBytes)} -> ${formatBytes(after.directoryBytes)}`);
  terminal.out("Start the node, and let it catch up before you stop the next one.");
  return EXIT.done;
}
