/** `raftally databases`: the numbered databases of Redis clients. */

import { printExact } from "../../client/index.ts";
import { type Command, type CommandGroup, command, EXIT, WRITE_EXITS } from "../command.ts";
import { CLIENT_OPTIONS, SHARED } from "../options.ts";
import { createClient, explainingErrors } from "../request.ts";

export const DATABASES_GROUP: CommandGroup = {
  name: "databases",
  summary: "enable the Redis databases 1 to 15 after an upgrade",
  about: ["A new cluster has the databases 0 to 15. An upgraded cluster has only database 0 at first."],
};

const databasesEnable = command({
  name: "databases enable",
  summary: "let Redis clients select the databases 1 to 15",
  about: [
    "Until then, SELECT is refused, and most clients count in database 0 instead. Those clients switch to their own, " +
      "empty database when they reconnect. Read how to move their counters in docs/reference/redis.md first.",
    "Every member must run this version, and no key may start with __db:. The databases cannot be disabled again.",
  ],
  positionals: [],
  options: { data: SHARED.data, ...CLIENT_OPTIONS },
  examples: [{ description: "after the last node was upgraded", line: "raftally databases enable" }],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "enable the databases", async () => {
      await createClient(parsed.values).enableDatabases();
      const text = "Databases are enabled. Open Redis connections keep their database until they reconnect.";
      terminal.out(parsed.values.json ? printExact({ enabled: true }) : text);
      return EXIT.done;
    });
  },
});

export const DATABASES_COMMANDS: readonly Command[] = [databasesEnable];
