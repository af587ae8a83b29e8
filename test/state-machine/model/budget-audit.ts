/** Reads the budgets, the parts of invoices and the labels of statements, and compares them with the model's recount. */

import { inspect, isDeepStrictEqual } from "node:util";
import type { WorkingSet } from "../../../src/state-machine/index.ts";
import { LABEL_NAMES } from "../generators/budget-commands.ts";
import type { Policy } from "./naive-assignments.ts";
import { countUsage, divideUsage } from "./naive-budgets.ts";
import { sum } from "./naive-credits.ts";
import type { Counter } from "./naive-events.ts";
import type { NaiveModel } from "./naive-model.ts";
import { ask, readRow } from "./plan-audit.ts";

/** Most lists have several pages. */
const PAGE_ROWS = 2;

type Comparison = readonly [what: string, found: unknown, expected: unknown];

function readPages<Row>(
  read: (after: string | undefined) => { budgets: readonly Row[]; next: string | undefined } | undefined,
): Row[] {
  const rows: Row[] = [];
  let after: string | undefined;
  do {
    const page = read(after);
    rows.push(...(page?.budgets ?? []));
    after = page?.next;
  } while (after !== undefined);
  return rows;
}

function listBudgets({ budgets }: Policy) {
  return [...budgets.subjects].flatMap(([subject, own]) =>
    [...own].map(([name, { max, notifyAt }]) => ({ subject, name, max, notifyAt })),
  );
}

function compareCounter(table: WorkingSet, key: string, counter: Counter, owner: Policy): Comparison[] {
  const [policy = "", subject = ""] = key.split(":");
  const found = readPages(
    (after) => ask(table, { kind: "budgets", policy, subject, key, after, limit: PAGE_ROWS }).page,
  );
  const expected = listBudgets(owner).filter((budget) => budget.subject === subject);
  const { events } = ask(table, { kind: "statement", key, isNewestFirst: false, limit: 10_000 });
  const parts = LABEL_NAMES.flatMap((name): Comparison[] => {
    const { used, subtotals = [], unlabelled = 0n } = readRow(table, key, { name });
    const amounts = [...subtotals, [undefined, unlabelled] as const];
    return [
      [`the sum of the parts of ${key} by ${name}`, sum(amounts.map(([, amount]) => amount)), used],
      [
        `the parts of ${key} by ${name}`,
        new Map<unknown, bigint>(amounts.filter(([, amount]) => amount !== 0n)),
        divideUsage(counter, name),
      ],
    ];
  });
  return [
    ...parts,
    [
      `the usage of the budgets in ${key}`,
      found.map(({ name, used, held }) => `${name} ${used} ${held}`).sort(),
      expected.map(({ name }) => `${name} ${Object.values(countUsage(counter, name)).join(" ")}`).sort(),
    ],
    [
      `the labels in the statement of ${key}`,
      events.map(({ labels }) => labels),
      (counter.events ?? []).slice(counter.dropped).map(({ labels }) => labels),
    ],
  ];
}

function comparePolicy(
  table: WorkingSet,
  { counters }: NaiveModel,
  policy: string,
  owner: Policy,
): Comparison[] {
  const found = readPages(
    (after) => ask(table, { kind: "policyBudgets", policy, after, limit: PAGE_ROWS }).page,
  );
  const describe = (budgets: ReturnType<typeof listBudgets> | typeof found): string[] =>
    budgets.map(({ subject, name, max, notifyAt }) => `${subject} ${name} ${max} ${notifyAt}`).sort();
  const periods = [...owner.periods.stored].flatMap(({ key, isStray }) => {
    const counter = counters.get(key);
    return counter === undefined || isStray ? [] : compareCounter(table, key, counter, owner);
  });
  return [[`the budgets of ${policy}`, describe(found), describe(listBudgets(owner))], ...periods];
}

/** Returns the problems. It reads nothing in a history without budgets. */
export function auditBudgets(table: WorkingSet, model: NaiveModel): string[] {
  const policies = [...model.limiter.policies].filter(([, { settings }]) => settings.unit !== undefined);
  if (policies.every(([, { budgets }]) => !budgets.hadBudgets)) return [];
  return policies
    .flatMap(([name, policy]) => comparePolicy(table, model, name, policy))
    .filter(([, found, expected]) => !isDeepStrictEqual(found, expected))
    .map(([what, found, expected]) => `${what}: ${inspect(found)}, not ${inspect(expected)}`);
}
