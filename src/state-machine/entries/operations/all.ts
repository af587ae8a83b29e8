/** The table of all operations. It does not compile while a kind of `Operation` lacks its row. */

import { type Hash52, hash52 } from "../../../base/index.ts";
import { APPLY_EXPIRY, type ApplyExpiry } from "../../features/billing/apply-expiry.ts";
import type { PutBudget } from "../../features/budgets/budget-changes.ts";
import { BUDGET } from "../../features/budgets/operation.ts";
import type { Change } from "../../features/counters/operations/changes.ts";
import { LIST, LISTED, type List, type ListedOperation } from "../../features/counters/operations/list.ts";
import { requiredRanges } from "../../features/counters/required-ranges.ts";
import { payDirectUsage } from "../../features/credits/direct-usage.ts";
import type { PutGrant } from "../../features/credits/grant-changes.ts";
import { GRANT } from "../../features/credits/operations.ts";
import { REBILL, type Rebill } from "../../features/credits/rebill-operation.ts";
import { ERASE } from "../../features/erasure/operation.ts";
import type { Erase } from "../../features/erasure/step.ts";
import { type CheckLimits, LIMIT } from "../../features/limiter/operations/limit.ts";
import { OVERRIDE, POLICY } from "../../features/limiter/operations/policy.ts";
import type { PutPolicy } from "../../features/limiter/rule-changes.ts";
import type { Assign } from "../../features/plans/assignments.ts";
import { ASSIGNMENT, PLAN } from "../../features/plans/operations.ts";
import type { PutOverride } from "../../features/plans/override-changes.ts";
import type { PutPlan } from "../../features/plans/plan-changes.ts";
import { Decoder } from "../../storage/transaction/decoder.ts";
import type { Definition } from "../../storage/transaction/definition.ts";
import { isRefusedByPolicy } from "../../storage/transaction/results.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import { OPEN_SESSION, type OpenSession } from "./open-session.ts";
import { RESET_CLOCK, type ResetClock } from "./reset-clock.ts";
import { SETTING, type SetSetting } from "./setting.ts";

export type Operation =
  | ListedOperation
  | List
  | OpenSession
  | SetSetting
  | ResetClock
  | CheckLimits
  | PutPolicy
  | PutOverride
  | PutPlan
  | Assign
  | PutGrant
  | Rebill
  | Erase
  | ApplyExpiry
  | PutBudget;

type Row<Kind> = Definition<Extract<Operation, { readonly kind: Kind }>, Change>;

const OPERATIONS: { readonly [Kind in Operation["kind"]]: Row<Kind> } = {
  ...LISTED,
  list: LIST,
  openSession: OPEN_SESSION,
  setting: SETTING,
  resetClock: RESET_CLOCK,
  limit: LIMIT,
  policy: POLICY,
  override: OVERRIDE,
  plan: PLAN,
  assignment: ASSIGNMENT,
  grant: GRANT,
  rebill: REBILL,
  erase: ERASE,
  applyExpiry: APPLY_EXPIRY,
  budget: BUDGET,
};

export const OPERATION_KINDS: readonly string[] = Object.keys(OPERATIONS);

export const OPERATION_DECODER: Decoder<Operation> = new Decoder<Operation>(OPERATIONS);

export function definitionOf<Kind extends Operation["kind"]>(operation: { readonly kind: Kind }): Row<Kind> {
  return OPERATIONS[operation.kind];
}

export function isListed(operation: Operation): operation is ListedOperation {
  return operation.kind in LISTED;
}

export function changesOf(operation: Operation): readonly Change[] {
  return definitionOf(operation).changes(operation);
}

export function distinctChanges(operation: Operation): readonly Change[] {
  return definitionOf(operation).distinctChanges(operation);
}

export function fingerprintOf(operation: Operation): Hash52 {
  return hash52(definitionOf(operation).fingerprint(operation));
}

/** The input of the fingerprint, which differs even for operations whose fingerprints collide. */
export function fingerprintInput(operation: Operation): string {
  return JSON.stringify(definitionOf(operation).fingerprint(operation));
}

export function perform(transaction: Transaction, operation: Operation, tenant: string | undefined): Outcome {
  const outcome = definitionOf(operation).apply(transaction, operation, tenant);
  const { directUsage, newPeriods } = transaction.writeSet;
  if (directUsage.length + newPeriods.length > 0) payDirectUsage(transaction);
  if (outcome.kind === "done" || outcome.limit === undefined || !transaction.behavior.reportsRequiredRanges)
    return outcome;
  // The room in a budget or a quota is no range of the counter's values.
  if (isRefusedByPolicy(outcome.limit)) return outcome;
  const ranges = requiredRanges(transaction, changesOf(operation));
  if (ranges === undefined) return outcome;
  return { ...outcome, limit: { ...outcome.limit, required: { time: transaction.totals.time, ranges } } };
}
