/** `raftally budget`: the caps on a subject's usage under one label, or in total. */

import { PAGE_MAX } from "../../base/index.ts";
import { type Budget, printExact, type RaftallyClient } from "../../client/index.ts";
import { runChange } from "../limiter/policy-changes.ts";
import { readPercentages } from "../limiter/rule-options.ts";
import {
  CLIENT_OPTIONS,
  type Column,
  type Command,
  type CommandGroup,
  command,
  createClient,
  EXIT,
  explainingErrors,
  int64,
  optional,
  SHARED,
  table,
  USUAL_EXITS,
  UsageError,
  type ValueResult,
  WRITE_EXITS,
} from "../shared/index.ts";

export const BUDGET_GROUP: CommandGroup = {
  name: "budget",
  summary: "cap the usage of a subject, or of one of its projects or keys",
  about: [
    "A budget caps a subject's usage in each period of a quota: under one label, such as project=web, or in total. It " +
      "refuses checks and sends notices, but never changes an invoice.",
    "Changes need a token with the customers permission, or the cluster secret.",
  ],
};

const COLUMNS: readonly Column[] = [
  { title: "budget" },
  ...["max", "used", "held", "remaining"].map((title): Column => ({ title, align: "right" })),
  { title: "notifyAt" },
];

async function* readBudgets(
  { budgets }: RaftallyClient,
  [policy = "", subject = ""]: readonly string[],
  limit = Infinity,
): AsyncGenerator<Budget, void, void> {
  let cursor: string | undefined;
  let left = limit;
  do {
    const page = await budgets.page(policy, subject, { limit: Math.min(left, PAGE_MAX), cursor });
    yield* page.budgets;
    left -= page.budgets.length;
    cursor = page.cursor;
  } while (cursor !== undefined && left > 0);
}

async function findBudget(
  { budgets }: RaftallyClient,
  [policy = "", subject = "", name]: readonly string[],
): Promise<Budget | undefined> {
  return (await budgets.page(policy, subject, { name })).budgets[0];
}

function readThresholds(given: string): ValueResult<readonly number[] | null> {
  return given === "none" ? { ok: true, value: null } : readPercentages(given);
}

const set = command({
  name: "budget set",
  aliases: ["budget put", "budget create", "budget add"],
  summary: "create or change a budget",
  about: [
    "BUDGET is total, or NAME=VALUE with a NAME from the policy's --labels. The running period's usage so far counts " +
      "towards the budget, and every later period has the whole amount again.",
  ],
  positionals: ["POLICY", "SUBJECT", "BUDGET"],
  unflagged: ["max"],
  options: {
    max: optional("max", {
      placeholder: "N",
      help: "The most that checks may use and reserve in one period.",
      read: int64,
    }),
    notifyAt: optional("notify-at", {
      placeholder: "N,N",
      help: "Send a notice when the usage reaches each of these percentages of the budget. If you leave this out, the budget keeps its percentages. The value none removes them.",
      read: readThresholds,
      isList: true,
    }),
    dryRun: SHARED.dryRun,
    reason: SHARED.reason,
    ...CLIENT_OPTIONS,
  },
  examples: [
    {
      description: "cap a project, and warn at 80%",
      line: "raftally budget set spend globex project=web 600 --notify-at 80",
    },
    { description: "cap all usage of globex", line: "raftally budget set spend globex total 2000" },
  ],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    const [policy = "", subject = "", budget = ""] = parsed.positionals;
    const { max, notifyAt, dryRun, reason } = parsed.values;
    if (max === undefined) throw new UsageError("specify the amount after the BUDGET", "budget set");
    return runChange(parsed, terminal, `set the budget ${budget}`, async (client) => {
      const before = await findBudget(client, parsed.positionals);
      const after = await client.budgets.put(policy, subject, budget, { max, notifyAt }, { dryRun, reason });
      return { policy, subject, budget, before, after };
    });
  },
});

const list = command({
  name: "budget list",
  aliases: ["budget ls"],
  summary: "list the budgets of a subject",
  about: ["Lists the budgets by name, with their usage in the running period."],
  positionals: ["POLICY", "SUBJECT"],
  options: { limit: { ...SHARED.limit, help: "Print at most N budgets." }, ...CLIENT_OPTIONS },
  examples: [{ description: "list the budgets of globex", line: "raftally budget list spend globex" }],
  exits: USUAL_EXITS,
  run: (parsed, terminal) =>
    explainingErrors(parsed, terminal, "list the budgets", async () => {
      const { limit, json } = parsed.values;
      const budgets = await Array.fromAsync(
        readBudgets(createClient(parsed.values), parsed.positionals, limit),
      );
      const rows = budgets.map(({ name, max, used, held, remaining, notifyAt = [] }) =>
        [name, max, used, held, remaining, notifyAt].map(String),
      );
      if (json) for (const budget of budgets) terminal.out(printExact({ ...budget }));
      else if (rows.length === 0) terminal.error("The subject has no budgets.");
      else for (const line of table(COLUMNS, rows)) terminal.out(line);
      return EXIT.done;
    }),
});

const deleteCommand = command({
  name: "budget delete",
  aliases: ["budget rm", "budget remove"],
  summary: "delete a budget",
  about: ["The label keeps its usage, which counts towards any new budget of the same name."],
  positionals: ["POLICY", "SUBJECT", "BUDGET"],
  options: { dryRun: SHARED.dryRun, reason: SHARED.reason, ...CLIENT_OPTIONS },
  examples: [
    { description: "lift the cap of a project", line: "raftally budget delete spend globex project=web" },
  ],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    const [policy = "", subject = "", budget = ""] = parsed.positionals;
    const { dryRun, reason } = parsed.values;
    return runChange(parsed, terminal, `delete the budget ${budget}`, async (client) => {
      const before = await findBudget(client, parsed.positionals);
      await client.budgets.delete(policy, subject, budget, { dryRun, reason });
      return { policy, subject, budget, before, after: undefined };
    });
  },
});

export const BUDGET_COMMANDS: readonly Command[] = [set, list, deleteCommand];
