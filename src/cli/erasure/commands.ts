/** The commands that remove a subject, or the periods that a new expiry covers. */

import { APPLY_EXPIRY_OPTIONS, ERASE_OPTIONS } from "../lazy-options.ts";
import { type Command, command, WRITE_EXITS } from "../shared/index.ts";

export const eraseCommand: Command = command({
  name: "erase",
  summary: "remove everything that the policies store about subjects",
  about: [
    "Shows what is stored about each subject, asks for confirmation, and removes its counters, events, grants, " +
      "overrides, budgets, plans, notices and changes in all policies. Rerun the command to resume if it is interrupted.",
    "Without --force, a subject that has a plan, live credit, a period that is open or may be unbilled, or other counters " +
      "under POLICY:SUBJECT: is not erased. The command says what to do about it, erases the other subjects, and exits with 1. " +
      "If a subject may be partly erased, for example because it was used meanwhile, the exit code is 3.",
    "The token needs the customers and write permissions for all keys. With --json, each line has a subject, its " +
      "data, and the status erased, erasable (in a dry run), active (not erased) or partial.",
  ],
  positionals: ["SUBJECT..."],
  options: ERASE_OPTIONS,
  examples: [
    { description: "show what would be removed", line: "raftally erase acme --dry-run" },
    {
      description: "erase two customers whose last periods are invoiced",
      line: "raftally erase acme globex --invoiced-to 2026-11-05T00:00:00Z --yes",
    },
  ],
  exits: WRITE_EXITS,
  run: async (parsed, terminal) => (await import("./erase.ts")).eraseSubjects(parsed, terminal),
});

export const applyExpiryCommand: Command = command({
  name: "policy apply-expiry",
  summary: "give a policy's stored periods its current expiry",
  about: [
    "A stored period keeps its expiry when the policy's --expires is shortened. This command applies the current --expires to every period. " +
      "If some periods would have expired by now, it asks for confirmation, and removes them with their events, even if they are " +
      "on no invoice. It also applies a --keep-events that was set or lowered, and asks before it drops events. Rerun the command to resume if it is interrupted.",
    "The token needs the policies and write permissions for the prefix NAME:.",
  ],
  positionals: ["NAME"],
  options: APPLY_EXPIRY_OPTIONS,
  examples: [
    {
      description: "count the periods that would change",
      line: "raftally policy apply-expiry tokens --dry-run",
    },
  ],
  exits: WRITE_EXITS,
  run: async (parsed, terminal) => (await import("./apply-expiry.ts")).applyExpiry(parsed, terminal),
});
