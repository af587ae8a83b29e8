import { formatNotice, PAGE_MAX } from "../../base/index.ts";
import { printExact } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  command,
  createClient,
  EXIT,
  explainingErrors,
  optional,
  printable,
  SHARED,
  text,
  USUAL_EXITS,
} from "../shared/index.ts";

export const noticesCommand: Command = command({
  name: "notices",
  summary: "list the notices about thresholds, low credit, budgets and refusals",
  about: [
    "Lists the notices of a policy's --notify-at and --notify-below, of used-up credit, of budgets and of refusals, oldest first. Prints the " +
      "--cursor for the next run on standard error. To have them sent to you, see raftally webhook.",
  ],
  positionals: [],
  options: {
    cursor: optional("cursor", { placeholder: "CURSOR", help: "List only later notices.", read: text }),
    limit: SHARED.limit,
    ...CLIENT_OPTIONS,
  },
  examples: [{ description: "list all notices", line: "raftally notices" }],
  exits: USUAL_EXITS,
  run: (parsed, terminal) =>
    explainingErrors(parsed, terminal, "list the notices", async () => {
      const { notices } = createClient(parsed.values);
      const { json } = parsed.values;
      let { cursor, limit: left = Infinity } = parsed.values;
      for (let more = true; more && left > 0;) {
        const page = await notices.page({ cursor, limit: Math.min(left, PAGE_MAX) });
        if (page.gap) terminal.error("Warning: notices may be missing here, because they have expired.");
        for (const notice of page.notices) {
          const line = `${notice.recordedAt} ${notice.policy} "${notice.subject}": ${formatNotice(notice)}`;
          terminal.out(json ? printExact({ ...notice }) : printable(line));
        }
        ({ cursor, more } = page);
        left -= page.notices.length;
      }
      if (!json) terminal.error(`(continue with --cursor ${cursor})`);
      return EXIT.done;
    }),
});
