/** Predicts what another plan means for one limit of a subject. */

import { fieldNames, greater, lesser } from "../../base/index.ts";
import type { Plan, Policy, SubjectLimit } from "../../client/index.ts";
import { formatInteger, formatList, formatTimestamp } from "../format.ts";
import { measureWords } from "../limits/measures.ts";
import { isBudgetSpent } from "../limits/read-usage.ts";

type PlanLimit = Plan["limits"][string];

export interface PlanChange {
  readonly usage: SubjectLimit;
  /** Undefined if the page may not see the policy. */
  readonly rule: Policy | undefined;
  /** Undefined if the new plan does not name the policy. */
  readonly planned: PlanLimit | undefined;
}

const FIELD_LABELS: Readonly<Record<keyof PlanLimit, string>> = {
  max: "limit",
  burst: "burst",
  maxOverage: "maximum overage",
  enforce: "enforcement",
};

/** For each field, the override beats the plan, which beats the policy. */
export function resolveLimit({ usage, rule, planned }: PlanChange): PlanLimit {
  return { ...rule, ...planned, ...usage.override };
}

/** The largest cost that fits under the new limit, as in the state machine's `QuotaMeter`. It can be negative. */
function predictAvailable(usage: SubjectLimit, capacity: bigint, maxOverage: bigint): bigint {
  const { used, held = 0n, granted = 0n, overage = 0n, grants, override } = usage;
  if (override?.max === 0n) return 0n;
  if (usage.per === undefined) return capacity - used - held;
  const room = greater(0n, capacity - (used - granted - overage));
  const writtenOff = lesser(overage, room);
  const payable = grants.reduce((sum, { remaining }) => sum + remaining, room - writtenOff);
  return payable + greater(0n, maxOverage - (overage - writtenOff)) - held;
}

/** Returns a sentence if a call with a cost of 1 will be refused after the change, or if the page cannot know. */
export function describeRefusal(change: PlanChange): string | undefined {
  const { policy, limit, used, held = 0n, remaining, override, fromPlan, blockedUntil } = change.usage;
  const { max, burst, maxOverage = 0n, enforce } = resolveLimit(change);
  const next = `The next ${measureWords(change.usage.measure).call} in ${policy}`;
  if (isBudgetSpent(change.usage)) return `${next} will be refused: the total budget is spent.`;
  if (max === undefined)
    return fromPlan && `${next} may be refused. You may not see the limit that will apply.`;
  if (enforce === false) return undefined;
  const refused = `${next} will be refused`;
  if (blockedUntil !== undefined)
    return `${refused}: the subject stays blocked until ${formatTimestamp(blockedUntil)}.`;
  const capacity = max === 0n ? 0n : (burst ?? max);
  if (predictAvailable(change.usage, capacity, maxOverage) > 0n) return undefined;
  if (capacity > 0n)
    return `${refused}: ${formatInteger(used + held)} is used${held > 0n ? " or held" : ""}, and the limit will be ${formatInteger(capacity)}.`;
  // An unused limit that was 0 already belongs to a feature that the subject does not have.
  const isMissingFeature = limit === 0n && remaining === 0n && used + held === 0n && override === undefined;
  return isMissingFeature && change.usage.enforce ? undefined : `${refused}: the limit will be 0.`;
}

/** Returns a sentence if the subject's override hides a value that the old or the new plan sets. */
export function describeOverride({ usage, rule, planned }: PlanChange): string | undefined {
  const format = (value: bigint | boolean): string =>
    typeof value === "bigint" ? formatInteger(value) : value ? "on" : "off";
  const kept = fieldNames("plan").flatMap((name) => {
    const own = usage.override?.[name];
    const hidden = planned?.[name] ?? rule?.[name];
    const isInAPlan = (planned?.[name] ?? usage.fromPlan?.[name]) !== undefined;
    if (own === undefined || own === hidden || !isInAPlan) return [];
    const instead = hidden === undefined ? "" : ` instead of ${format(hidden)}`;
    return `the ${FIELD_LABELS[name]} ${typeof own === "bigint" ? "at " : ""}${format(own)}${instead}`;
  });
  return kept.length === 0 ? undefined : `In ${usage.policy}, an override keeps ${formatList(kept)}.`;
}
