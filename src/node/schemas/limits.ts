/** The responses of limit checks, policies and overrides. */

import { z } from "zod";
import { type FieldName, type FieldScope, type FieldValue, mapFields } from "../../base/index.ts";
import { budgetOfCall } from "./budgets.ts";
import { int64, whole } from "./fields.ts";
import { eventFields, measure, warnings } from "./usage.ts";

const usage = z.object({
  limit: int64.describe("The most that can be used at once: `max`, or the `burst` of a bucket"),
  used: int64.describe(
    "How much is used, rounded up and without holds. It includes the `carried` of the period's usage row, and exceeds `limit` if the limit was lowered or is not enforced",
  ),
  held: int64.describe("How much holds and estimates have reserved. Absent if nothing is held").optional(),
  remaining: int64.describe(
    "How much is left of the limit, or of `budget` if that is less; never negative. After a credit, it can exceed `limit`",
  ),
  quotaRemaining: int64
    .describe("Only if `budget` has lowered `remaining`: how much the quota alone has left")
    .optional(),
  blockedUntil: z.iso
    .datetime()
    .describe("When the block of `blockFor` ends. Absent if the subject is not blocked")
    .optional(),
  resetAt: z.iso
    .datetime()
    .nullable()
    .describe("When the whole limit is available again if nothing more is counted; null for never"),
  resetAfterMs: whole.nullable().describe("The time until `resetAt`, by the cluster's clock"),
  windowMs: whole
    .nullable()
    .describe("The length of the window or period, or the time that a full bucket takes to drain"),
  key: z.string().describe("The key of the counter. Only periods and fixed limits have one").optional(),
  measure,
  budget: budgetOfCall,
});

const verdict = z.object({
  allowed: z.boolean().describe("If false, nothing was counted"),
  exceeded: z
    .boolean()
    .describe("True if the call was allowed only because a limit is not enforced; otherwise absent")
    .optional(),
  enforce: z.boolean().describe("False if the limit is not enforced; otherwise absent").optional(),
  network: z
    .string()
    .describe("The subject that was counted, if the policy has replaced the address")
    .optional(),
  ...usage.shape,
  totalBudget: budgetOfCall.describe(
    "The budget `total`. Absent if the subject has none, or if it is `budget`",
  ),
  retryAfterMs: whole
    .nullable()
    .describe(
      "0 if the call is allowed. Otherwise the time after which the cost fits if nothing more is counted, or null if it never fits. If holds fill a budget, it is a minimum",
    ),
  ...eventFields,
  slot: z
    .object({
      id: z.string().describe("Send it as `event` to renew or release the slot"),
      expiresAt: z.iso.datetime(),
    })
    .describe("The call's slot in a concurrency limit. Absent in a dry run")
    .optional(),
  released: z.boolean().describe("True if the request has freed a slot; otherwise absent").optional(),
});

export const changed = z
  .boolean()
  .describe("Only in the response to a change: false if everything was as requested already")
  .optional();

export function fields<Scope extends FieldScope>(scope: Scope) {
  return mapFields(scope, (_, { kind, choices }): z.ZodType => {
    if (choices !== undefined) return z.enum(choices).optional();
    if (kind === "percentages") return z.array(whole).optional();
    if (kind === "names") return z.array(z.string()).optional();
    return (kind === "amount" ? int64 : kind === "boolean" ? z.boolean() : z.string()).optional();
  }) as { [Name in FieldName<Scope>]: z.ZodOptional<z.ZodType<FieldValue<Name>>> };
}

const { max, algorithm, enforce, ...optionalFields } = fields("policy");
const policy = z.object({
  name: z.string(),
  max: max.unwrap(),
  algorithm: algorithm.unwrap(),
  ...optionalFields,
  subjects: z.enum(["ip"]).optional(),
  subjectMode: z
    .enum(["ip", "auto", "text"])
    .describe("The `subjects` in force. `auto` is the default of a new policy without `per`")
    .optional(),
  enforce: enforce.unwrap(),
  overrides: whole.describe("The number of subjects that have an override"),
  changed,
  warnings,
});

const overrideFields = z.object(fields("override"));
const override = z.object({ subject: z.string(), ...overrideFields.shape, changed, warnings });

const checked = { policy: z.string().describe("Absent for rules in requests").optional() };
const overLimit = {
  refused: whole,
  exceeded: whole.describe("Calls that were allowed only because the limit is not enforced"),
};
const policyActivity = z.object({
  ...checked,
  allowed: whole.describe("Calls within the limit"),
  ...overLimit,
});
const refusedSubject = z.object({
  ...checked,
  subject: z.string().describe("For a rule in the request, its key"),
  shortened: z
    .boolean()
    .describe("True if `subject` is only the beginning of a long subject; otherwise absent")
    .optional(),
  ...overLimit,
  refusedByBudget: whole
    .describe("The part of `refused` that budgets have refused. Absent if it is 0")
    .optional(),
});

const blockedSubject = z.object({
  subject: z.string(),
  shortened: refusedSubject.shape.shortened,
  reason: z.enum(["override", "blockFor"]),
  until: z.iso.datetime().describe("The end of the block. An override has none").optional(),
});

export const LIMIT_SCHEMAS = {
  LimitVerdict: verdict,
  LimitResult: verdict.extend({
    position: whole
      .describe(
        "Only with `limits`: the index of the limit that the other fields describe. That is the limit with the " +
          "longest wait if the call is refused, and otherwise the enforced limit with the least left",
      )
      .optional(),
    limits: z
      .array(verdict)
      .describe(
        "Only with `limits`: the result of each. Here, `allowed` says whether that limit had room. Read `by`, `at`, `state` and `budget` from `limits[i]`, because the top-level fields can be another limit's",
      )
      .optional(),
  }),
  Policy: policy,
  Policies: z.object({ policies: z.array(policy) }),
  Override: override,
  Overrides: z.object({
    overrides: z.array(override),
    next: z.string().describe("The `cursor` for the next page. Absent on the last page").optional(),
  }),
  BlockedSubject: blockedSubject,
  BlockedSubjects: z.object({
    subjects: z.array(blockedSubject),
    next: z.string().describe("The `cursor` for the next page. Absent on the last page").optional(),
  }),
  SubjectUsage: z.object({
    subject: z.string(),
    ...usage.shape,
    enforce: z.boolean(),
    override: overrideFields.optional().describe("Absent if the subject has no override"),
    fromPlan: overrideFields
      .optional()
      .describe(
        "The fields of the subject's plan, and the anchor and zone that were set with a plan. The override beats them. Absent if there are none",
      ),
  }),
  PolicyActivity: policyActivity,
  RefusedSubject: refusedSubject,
  LimitActivity: z.object({
    policies: z.array(policyActivity).describe("The policies that had calls in the last minute"),
    subjects: z.array(refusedSubject).describe("The subject with the most calls over its limit comes first"),
    missing: z.array(z.string()).describe("The IDs of the members that did not report their counts"),
  }),
  RuleDeleted: z.object({ changed: z.boolean().describe("False if there was nothing to delete") }),
};
