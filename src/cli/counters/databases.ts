/** `raftally databases`: the numbered databases of Redis clients. */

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

export const DATABASES_GROUP: CommandGroup = {
  name: "databases",
  summary: "enable the Redis databases 1 to 15 after an upgrade",
  about: [
    "A new cluster has the Redis databases 0 to 15. A cluster that was created by release 0.2.0 or older has only " +
      "database 0 until you enable the others.",
  ],
};

const databasesEnable = command({
  name: "databases enable",
  summary: "let Redis clients select the databases 1 to 15",
  about: [
    "Until the databases are enabled, SELECT is refused, and most clients use database 0 instead. After you enable them, " +
      "these clients switch to their own, empty database when they reconnect. Before you run this command, see " +
      "/docs/operations/upgrade-from-0x on any node for how to move their counters.",
    "No key may start with __db:. The databases cannot be disabled again.",
  ],
  positionals: [],
  options: { data: SHARED.data, reason: SHARED.reason, ...CLIENT_OPTIONS },
  examples: [
    { description: "enable the databases after upgrading the last node", line: "raftally databases enable" },
  ],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "enable the databases", async () => {
      await createClient(parsed.values).enableDatabases({ reason: parsed.values.reason });
      const text = "Databases are enabled. Open Redis connections keep their database until they reconnect.";
      terminal.out(parsed.values.json ? printExact({ enabled: true }) : text);
      return EXIT.done;
    });
  },
});

export const DATABASES_COMMANDS: readonly Command[] = [databasesEnable];
