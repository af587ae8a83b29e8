/** Decides a change of a budget. A log entry and a dry run share this code. */

import { TOTAL_BUDGET } from "../../../base/index.ts";
import { labelName } from "../../labels.ts";
import { createBudget } from "../../storage/period-rows/budget-rows.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { isSubjectOutdated, isWideSubject } from "../../storage/rules/ip-subjects.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NO_POLICY, POLICY_CHANGED } from "../../storage/rules/rules.ts";
import type { BudgetSettings, NamedSubject, PolicySettings } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { recordChange } from "../changes/records.ts";

export interface PutBudget extends NamedSubject {
  readonly kind: "budget";
  readonly policy: string;
  /** A label, or `TOTAL_BUDGET`. */
  readonly name: string;
  /** Undefined deletes the budget. */
  readonly settings: BudgetSettings | undefined;
  /** The stored budget's `notifyAt` takes the place of the one in `settings`. */
  readonly keepsNotifyAt?: true;
}

export interface BudgetResult {
  readonly before: BudgetSettings | undefined;
  readonly after: BudgetSettings | undefined;
  readonly hasChanged: boolean;
}

interface DecidedBudget extends BudgetResult {
  store(transaction: Transaction): void;
}

export function decideBudget(workingSet: WorkingSet, operation: PutBudget): DecidedBudget | CommandRefusal {
  const { subject, name, settings: given } = operation;
  const rules = workingSet.rows(RULES);
  const periods = workingSet.rows(PERIODS);
  const policy = rules.policy(operation.policy);
  if (policy === undefined) return NO_POLICY;
  const { settings } = policy;
  if (isSubjectOutdated(settings, operation)) return POLICY_CHANGED;
  const owner = { policy, subject };
  const before = policy.hasBudgets && periods.budgets.open(owner).get(name)?.settings;
  const after = given && before && operation.keepsNotifyAt ? { ...given, notifyAt: before.notifyAt } : given;
  const hasChanged = before?.max !== after?.max || `${before?.notifyAt}` !== `${after?.notifyAt}`;
  const detail = hasChanged && after !== undefined ? findConflict(settings, operation) : undefined;
  if (detail !== undefined) return { code: "POLICY_CONFLICT", detail };
  const store = (transaction: Transaction): void => {
    if (!hasChanged) return;
    const { totals } = transaction;
    if (!policy.hasBudgets) rules.putPolicy(totals, policy.name, { ...policy, hasBudgets: true });
    periods.putBudget(totals, owner, name, after && createBudget(name, after));
    recordChange(transaction, { kind: "budget", policies: [policy.name], subject, name, before, after });
  };
  return { before, after, hasChanged, store };
}

function findConflict(settings: PolicySettings, operation: PutBudget): string | undefined {
  const { name } = operation;
  if (settings.unit === undefined) return "A budget needs a policy with per.";
  if (settings.measure !== undefined) return "A policy with a measure has no budgets.";
  if (isWideSubject(settings, operation.subject))
    return "A budget applies to one IPv4 address or one IPv6 /64 network, and this network is wider.";
  if (name === TOTAL_BUDGET || settings.labels?.includes(labelName(name))) return undefined;
  return `The policy's labels do not list ${labelName(name)}. Send that label with every check, and then add its name to the policy.`;
}
