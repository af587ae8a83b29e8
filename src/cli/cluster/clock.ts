/** `raftally clock`: the cluster time. */

import { printExact } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  type CommandGroup,
  command,
  createClient,
  EXIT,
  explainingErrors,
  SHARED,
  WRITE_EXITS,
} from "../shared/index.ts";
import { clockResetLines } from "./clock-reset.ts";

export const CLOCK_GROUP: CommandGroup = {
  name: "clock",
  summary: "set the cluster time back after clocks were ahead",
  about: [
    "The cluster time determines periods and expiries. It follows the clocks of a majority of the voters, but " +
      "never goes back by itself.",
  ],
};

const clockReset = command({
  name: "clock reset",
  summary: "set the cluster time back to the nodes' clocks",
  about: [
    "Correct the clocks of the nodes first. The cluster time goes back to the time that a majority of the voters shows. If it " +
      "is not ahead of them, nothing changes.",
    "Expired counters and holds are removed first, so that none comes back. If the command times out " +
      "meanwhile, run it again. The remaining counters and holds keep their expiry times, and the command lists those that now expire late.",
  ],
  positionals: [],
  options: { data: SHARED.data, ...CLIENT_OPTIONS },
  examples: [{ description: "set the cluster time back", line: "raftally clock reset --timeout 1m" }],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "reset the clock", async () => {
      const reset = await createClient(parsed.values).resetClock();
      if (parsed.values.json)
        terminal.out(printExact({ ...reset, next: reset.next.map((row) => ({ ...row })) }));
      else for (const line of clockResetLines(reset)) terminal.out(line);
      return EXIT.done;
    });
  },
});

export const CLOCK_COMMANDS: readonly Command[] = [clockReset];
