import { CHANGE_KINDS, formatChangeRecord, PAGE_MAX } from "../../base/index.ts";
import { type Json, printExact } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  changeKinds,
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

/** The newest changes come first, and would scroll out of a terminal. */
const TERMINAL_LINES_MAX = 50;

export const changesCommand: Command = command({
  name: "changes",
  summary: "list who changed a limit, a plan, a budget, a grant or a token",
  about: [
    "Lists the changes of the last 400 days, newest first. With a SUBJECT, lists its own changes and those of policies and " +
      "plans. The changes of tokens and webhooks need the operate permission.",
    "Pass a change's time as --until to restore or inspect the state just before it.",
  ],
  positionals: ["[SUBJECT]"],
  options: {
    changedPolicy: optional("policy", {
      placeholder: "NAME",
      help: "List only the changes that concern this policy.",
      read: text,
    }),
    changeKinds: optional("kind", {
      placeholder: "KIND[,…]",
      help: `List only these kinds: ${CHANGE_KINDS.join(", ")}.`,
      read: changeKinds,
      isList: true,
    }),
    limit: {
      ...SHARED.limit,
      help: `Print at most N changes. On a terminal, the default is ${TERMINAL_LINES_MAX}.`,
    },
    ...CLIENT_OPTIONS,
  },
  examples: [
    { description: "find out who changed acme's limit", line: "raftally changes acme" },
    { description: "list the edits of plans and policies", line: "raftally changes --kind plan,policy" },
  ],
  exits: USUAL_EXITS,
  run: (parsed, terminal) =>
    explainingErrors(parsed, terminal, "list the changes", async () => {
      const [subject] = parsed.positionals;
      const { changedPolicy: policy, changeKinds: kind, json } = parsed.values;
      const { limit = terminal.screen && !json ? TERMINAL_LINES_MAX : Infinity } = parsed.values;
      const query = { subject, policy, kind, limit: Math.min(limit + 1, PAGE_MAX) };
      let printed = 0;
      for await (const change of createClient(parsed.values).changes.list(query)) {
        if (printed++ === limit) break;
        const line = `${change.at} ${formatChangeRecord(change)}`;
        terminal.out(json ? printExact(change as object as Json) : printable(line));
      }
      if (json) return EXIT.done;
      if (printed === 0) terminal.error("There are no such changes that you may see.");
      if (printed > limit) terminal.error("(there are older changes: raise --limit)");
      return EXIT.done;
    }),
});
