/** The budgets of the file that `raftally policy export` writes and `raftally policy apply` reads. */

import { PAGE_MAX, TOTAL_BUDGET } from "../../base/index.ts";
import type { BudgetSettings, Policy, RaftallyClient } from "../../client/index.ts";
import { DRY_RUN, formatFields, naming, type Step, toChunks, unlessRefused } from "../limiter/apply-steps.ts";
import { formatTarget, type Settings } from "../limiter/policy-changes.ts";
import { omitUndefined, printable, StartRefusal } from "../shared/index.ts";

/** By subject, and then by the budget's name. */
export type BudgetTable<Entry> = ReadonlyMap<string, ReadonlyMap<string, Entry>>;

type Rule = Pick<Policy, "name" | "per" | "measure" | "labels">;

interface BudgetChanges {
  /** The policy in the cluster, if it exists. */
  readonly before: Rule | undefined;
  /** The policy once the file is applied. */
  readonly after: Rule;
  readonly wanted: BudgetTable<BudgetSettings>;
  readonly prune: boolean;
}

/** Returns why the cluster would not store this budget. A stored budget outlives its name in `labels`. */
export function findBudgetConflict(
  { per, measure = "sum", labels = [] }: Rule,
  budget: string,
): string | undefined {
  if (per === undefined || measure !== "sum")
    return "only a policy with per and without a measure has budgets";
  const [name = ""] = budget.split("=", 1);
  if (budget === TOTAL_BUDGET || labels.includes(name)) return undefined;
  return `the policy's "labels" do not list ${name}`;
}

export async function readPolicyBudgets(
  { budgets }: RaftallyClient,
  policy: string,
): Promise<BudgetTable<Settings>> {
  const stored = new Map<string, Map<string, Settings>>();
  let cursor: string | undefined;
  do {
    const page = await budgets.ofPolicy(policy, { limit: PAGE_MAX, cursor });
    for (const { subject, name, ...settings } of page.budgets)
      stored.getOrInsertComputed(subject, () => new Map()).set(name, settings);
    cursor = page.cursor;
  } while (cursor !== undefined);
  return stored;
}

export async function findBudgetSteps(client: RaftallyClient, changes: BudgetChanges): Promise<Step[]> {
  const { wanted, prune } = changes;
  const policy = changes.after.name;
  const stored: BudgetTable<Settings> =
    changes.before?.per === undefined ? new Map() : await readPolicyBudgets(client, policy);
  const findStep = async (subject: string, budget: string): Promise<Step[]> => {
    const before = stored.get(subject)?.get(budget);
    const settings = wanted.get(subject)?.get(budget);
    const target = { policy, subject, budget, before };
    if (settings === undefined) {
      const run: Step["run"] = (to, options) => to.budgets.delete(policy, subject, budget, options);
      await client.budgets.delete(policy, subject, budget, DRY_RUN);
      return [{ ...target, after: undefined, run }];
    }
    if (before && settings && formatFields(before) === formatFields(settings)) return [];
    // An export omits an empty notifyAt, so a file without one removes it.
    const whole = { ...settings, notifyAt: settings.notifyAt ?? null };
    const after = await checkBudget(client, changes, { subject, budget, settings: whole });
    const run: Step["run"] = (to, options) => to.budgets.put(policy, subject, budget, whole, options);
    return after.changed ? [{ ...target, after, run }] : [];
  };
  const unwanted = prune
    ? listBudgets(stored).filter(({ subject, budget }) => !wanted.get(subject)?.has(budget))
    : [];
  const steps: Step[] = [];
  for (const targets of toChunks([...listBudgets(wanted), ...unwanted])) {
    const found = await Promise.all(
      targets.map((target) => naming({ policy, ...target }, findStep(target.subject, target.budget))),
    );
    steps.push(...found.flat());
  }
  return steps;
}

export function listBudgets(
  table: BudgetTable<unknown>,
): { readonly subject: string; readonly budget: string }[] {
  return [...table].flatMap(([subject, own]) => [...own.keys()].map((budget) => ({ subject, budget })));
}

/** The cluster checks the fields of a budget before it looks at the policy, which an earlier step may create or change. */
async function checkBudget(
  { budgets }: RaftallyClient,
  { before, after }: BudgetChanges,
  {
    subject,
    budget,
    settings,
  }: { readonly subject: string; readonly budget: string; readonly settings: BudgetSettings },
): Promise<Settings & { readonly changed: boolean }> {
  const policy = after.name;
  const check = budgets.put(policy, subject, budget, settings, DRY_RUN);
  const checked = await unlessRefused(before === undefined ? "POLICY_NOT_FOUND" : "POLICY_CONFLICT", check);
  const conflict = findBudgetConflict(after, budget);
  if (conflict !== undefined)
    throw new StartRefusal(
      printable(`the ${formatTarget({ policy, subject, budget })} cannot be applied: ${conflict}`),
    );
  return (
    checked ?? {
      max: BigInt(settings.max),
      ...omitUndefined({ notifyAt: settings.notifyAt ?? undefined }),
      changed: true,
    }
  );
}
