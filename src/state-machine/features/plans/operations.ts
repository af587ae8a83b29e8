/**
 * Changes or deletes a plan, or changes a subject's plan and calendar. See rules/plan-codec.ts.
 *
 *     [35, [policy ...], name, limits?]                  result  [subjects, limits before?]
 *     [36, [policy ...], subject, patch, newPeriod?]     result  [assignment before, assignment after, startsPeriod, isIgnored?, isRepeat?]
 *     [41, ...]                                          like 35, for limits with `maxOverage`, which 0.5.0 would ignore
 *     [39, [policy ...], subject, patch, newPeriod?, asOf?, [anchor ...]?, impliedPeriod?, impliesNextPeriod?]
 */

import type { Behavior } from "../../behavior.ts";
import { badKey, decodeMs } from "../../storage/encoding/fields.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { decodePolicyName, decodeSubject, wireParts } from "../../storage/rules/codec.ts";
import {
  ASSIGNMENT_RESULT,
  decodeAssignmentPatch,
  decodePlanLimits,
  encodeAssignmentPatch,
  encodePlanLimits,
} from "../../storage/rules/plan-codec.ts";
import { PLAN_LIMITS_MAX } from "../../storage/rules/plan-types.ts";
import { nextStamp, POLICIES_MAX } from "../../storage/rules/rules.ts";
import type { Stamp } from "../../storage/rules/types.ts";
import {
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Outcome } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { RESOLVED_ANCHOR, RESOLVED_ANCHOR_BYTES } from "../billing/proposal-codec.ts";
import { type Assign, type AssignmentResult, decideAssignment, storeScheduledChange } from "./assignments.ts";
import { decidePlan, type PlanResult, type PutPlan } from "./plan-changes.ts";

const PLAN_TAG = 35;
const ASSIGNMENT_TAG = 36;
const DATED_ASSIGNMENT_TAG = 39;
const OVERAGE_PLAN_TAG = 41;
/** Upper bounds for the encoded size of a policy's name and limit, and of all other fields but the subject. */
const LIMIT_BYTES = 100;
const FIXED_BYTES = 400;

export const PLAN: Definition<PutPlan> = {
  tags: [PLAN_TAG, OVERAGE_PLAN_TAG],
  bytes: ({ policies, limits }) => FIXED_BYTES + LIMIT_BYTES * (policies.length + (limits?.size ?? 0)),
  textProblem: () => undefined,
  ...tupleCodec<PutPlan>(
    ({ policies, name, limits }) => [
      [...(limits?.values() ?? [])].some((limit) => limit.maxOverage !== undefined)
        ? OVERAGE_PLAN_TAG
        : PLAN_TAG,
      policies,
      name,
      limits && encodePlanLimits(limits),
    ],
    ([, policies, name, limits]) => ({
      kind: "plan",
      policies: decodePolicies(policies),
      name: decodePolicyName(name),
      limits: wire.decodeOptional(limits, decodePlanLimits),
    }),
  ),
  fingerprint: ({ name, limits }) => ["plan", name, ...wireParts(limits && encodePlanLimits(limits))],
  ...NO_KEYS,
  needs: ({ policies }) => needPolicies("policies", policies, ""),
  apply: applyPlanChange,
};

export const ASSIGNMENT: Definition<Assign> = {
  tags: [ASSIGNMENT_TAG, DATED_ASSIGNMENT_TAG],
  bytes: ({ policies, subject, patch, anchors = [] }) =>
    FIXED_BYTES +
    LIMIT_BYTES * policies.length +
    utf8Bytes(subject) +
    (patch.next?.anchor?.length ?? 0) +
    RESOLVED_ANCHOR_BYTES * anchors.length,
  textProblem: ({ subject }) => badKey({ key: `:${subject}` }),
  ...tupleCodec(encodeAssign, decodeAssign),
  fingerprint: ({ subject, patch, newPeriod, asOf }) => [
    "assignment",
    subject,
    JSON.stringify(encodeAssignmentPatch(patch)),
    Number(newPeriod !== undefined),
    ...(asOf === undefined ? [] : [asOf]),
  ],
  ...NO_KEYS,
  addsRows: () => true,
  needs: ({ policies, subject }) => needPolicies("customers", policies, `${subject}:`),
  apply: applyPlanChange,
};

function needsDatedTag({ asOf, anchors, patch: { next } }: Assign): boolean {
  return (asOf ?? anchors ?? next?.anchor ?? next?.newPeriod) !== undefined;
}

function encodeAssign(operation: Assign): readonly wire.Wire[] {
  const { policies, subject, patch, newPeriod, asOf, anchors } = operation;
  const tag = needsDatedTag(operation) ? DATED_ASSIGNMENT_TAG : ASSIGNMENT_TAG;
  return [
    tag,
    policies,
    wire.wireString(subject),
    encodeAssignmentPatch(patch),
    newPeriod,
    asOf,
    anchors?.map(RESOLVED_ANCHOR.encode),
    operation.impliedPeriod,
    operation.impliesNextPeriod,
  ];
}

function decodeAssign(tuple: readonly unknown[]): Assign {
  const [tag, policies, subject, fields, newPeriod, asOf, anchors, impliedPeriod, impliesNextPeriod] = tuple;
  const patch = decodeAssignmentPatch(fields);
  const startsNext = patch.next?.newPeriod || impliesNextPeriod === true;
  if ((wire.isSet(newPeriod ?? impliedPeriod) && !patch.anchor) || (startsNext && !patch.next?.anchor))
    throw new wire.MalformedBytes("a new period needs an anchor");
  const operation = {
    kind: "assignment",
    policies: decodePolicies(policies, tag === ASSIGNMENT_TAG ? undefined : POLICIES_MAX),
    subject: decodeSubject(subject),
    patch,
    newPeriod: wire.decodeOptional(newPeriod, decodeMs),
  } as const;
  if (tag === ASSIGNMENT_TAG) return operation;
  const resolved = wire.decodeOptional(anchors, wire.decodeArray);
  if ((resolved?.length ?? 0) > POLICIES_MAX)
    throw new wire.MalformedBytes("a change names too many policies");
  return {
    ...operation,
    asOf: wire.decodeOptional(asOf, decodeMs),
    anchors: resolved?.map(RESOLVED_ANCHOR.decode),
    ...(wire.isSet(impliedPeriod) && { impliedPeriod: decodeMs(impliedPeriod) }),
    ...(impliesNextPeriod === true && { impliesNextPeriod }),
  };
}

function needPolicies(
  permission: "customers" | "policies",
  policies: readonly string[],
  suffix: string,
): ReturnType<Definition<Assign>["needs"]> {
  return [undefined, ...policies.map((name) => `${name}:${suffix}`)].map((start) => ({ permission, start }));
}

/** Without `asOf`, an assignment concerns up to four plans. */
function decodePolicies(value: unknown, most: number = 4 * PLAN_LIMITS_MAX): string[] {
  const names = wire.decodeArray(value);
  if (names.length > most) throw new wire.MalformedBytes("a change names too many policies");
  return names.map(decodePolicyName);
}

function applyPlanChange(transaction: Transaction, operation: PutPlan | Assign): Outcome {
  const { workingSet, totals, behavior } = transaction;
  // A backlog can delay the timer of a due scheduled change. Store that change first, so that this request sees its calendars.
  if (operation.kind === "assignment" && behavior.calendarsFollowPlans)
    storeScheduledChange(transaction, operation.subject);
  return runPlanChange(workingSet, nextStamp(totals), operation, behavior, transaction);
}

/** @param transaction - absent for a dry run. */
export function runPlanChange(
  workingSet: WorkingSet,
  stamp: Stamp,
  operation: PutPlan | Assign,
  behavior: Behavior,
  transaction?: Transaction,
): Outcome {
  const decision =
    operation.kind === "plan"
      ? decidePlan(workingSet, stamp, operation)
      : decideAssignment(workingSet, stamp, operation, behavior);
  if ("code" in decision) return refused(decision);
  if (transaction !== undefined) decision.store(transaction);
  return toPlanOutcome(decision);
}

export function toPlanOutcome(result: PlanResult | AssignmentResult): Outcome {
  if ("subjects" in result)
    return encodedOutcome([result.subjects, result.before && encodePlanLimits(result.before)]);
  return encodedOutcome([
    ASSIGNMENT_RESULT.encode(result.before),
    ASSIGNMENT_RESULT.encode(result.after),
    result.startsPeriod,
    ...(result.isIgnored === undefined ? [] : [result.isIgnored]),
    ...(result.isRepeat ? [true] : []),
  ]);
}

export function decodePlanResult(encoded: Uint8Array): PlanResult {
  const [subjects, before] = wire.unpackArray(encoded);
  return { subjects: wire.decodeCount(subjects), before: wire.decodeOptional(before, decodePlanLimits) };
}

export function decodeAssignmentResult(encoded: Uint8Array): AssignmentResult {
  const [before, after, startsPeriod, isIgnored, isRepeat] = wire.unpackArray(encoded);
  return {
    before: ASSIGNMENT_RESULT.decode(before),
    after: ASSIGNMENT_RESULT.decode(after),
    startsPeriod: startsPeriod === true,
    isIgnored: wire.isSet(isIgnored) ? isIgnored === true : undefined,
    ...(isRepeat === true && { isRepeat }),
  };
}
