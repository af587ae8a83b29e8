/** The responses about the history of changes. */

import { z } from "zod";
import { CHANGE_KINDS } from "../../base/index.ts";
import { permissions, rateLimit } from "./access.ts";
import { bigInteger, whole } from "./fields.ts";
import { grant } from "./grants.ts";
import { fields } from "./limits.ts";
import { PLAN_SCHEMAS } from "./plans.ts";
import { next, periodOwner } from "./usage.ts";

const { Plan, Assignment } = PLAN_SCHEMAS;

/** One schema for all kinds, because the generated clients have no unions. */
const values = z.object({
  ...fields("policy"),
  limits: Plan.shape.limits.describe("A plan's limits, by the name of the policy").optional(),
  plan: Assignment.shape.plan,
  next: Assignment.shape.next,
  ...grant.partial().shape,
  used: bigInteger
    .describe("The usage that counts before or after a reset, or that a grant has paid for")
    .optional(),
  expiresAt: z.iso.datetime().describe("When a grant or a token expires").optional(),
  blockedUntil: z.iso
    .datetime()
    .describe("The end of the subject's block, before or after a reset")
    .optional(),
  forced: z.boolean().describe("Whether an erasure had `force`").optional(),
  updated: whole.describe("The number of periods that have got the policy's expiry").optional(),
  removed: whole.describe("The number of periods that the policy's expiry has removed").optional(),
  dropped: whole
    .describe("The number of periods whose events the policy's `keepEvents` has dropped")
    .optional(),
  included: bigInteger
    .describe("The included usage of a rebilled period, beside `granted` and `overage`")
    .optional(),
  granted: bigInteger.optional(),
  overage: bigInteger.optional(),
  may: permissions.optional(),
  tenant: z.string().describe("A token's tenant").optional(),
  rateLimit: rateLimit.optional(),
  host: z.string().describe("The host of a webhook's URL, whose other parts can be secrets").optional(),
  urlChanged: z
    .boolean()
    .describe("Only in `after`: true if any part of a webhook's URL has changed")
    .optional(),
  concurrency: whole.describe("The most closed periods that a webhook posts at once").optional(),
  groupBy: z.string().describe("How a webhook divides periods. Absent for `label`").optional(),
  retries: whole.describe("How often a webhook was told to send its parked messages").optional(),
  previousSecretUntil: z.iso.datetime().describe("When a webhook's replaced secret stops signing").optional(),
});

const change = z.object({
  id: whole.describe("Grows with each change. After a restore, the IDs of lost changes are used again"),
  at: z.iso
    .datetime()
    .describe("The cluster time. As `--until`, it selects the state just before the change"),
  by: z.string().nullable().describe("The name of the caller's token, or null for an anonymous caller"),
  reason: z.string().describe("The request's `Raftally-Reason`").optional(),
  kind: z.enum(CHANGE_KINDS).describe("Later releases may add kinds"),
  policies: z.array(z.string()).describe("The policies that the change concerns"),
  subject: z
    .string()
    .describe("Absent from a finished erasure, and from changes of no single subject")
    .optional(),
  shortened: periodOwner.shortened,
  name: z.string().describe("The name of the plan, budget, token, webhook or rebilled period").optional(),
  before: values.nullable(),
  after: values.nullable(),
  asOf: z.iso.datetime().describe("The time from which a dated assignment applies").optional(),
  outdated: z
    .boolean()
    .describe(
      "True if a later assignment had arrived first. `before` and `after` then describe the time `asOf`",
    )
    .optional(),
  newPeriod: z.boolean().describe("True if the change has ended a period").optional(),
  subjects: whole
    .describe("The number of a plan's subjects, or of the overrides that were deleted with a policy")
    .optional(),
});

export const CHANGE_SCHEMAS = {
  ChangedValues: values,
  ChangeRecord: change,
  ChangeRecords: z.object({ changes: z.array(change).describe("Newest first"), next }),
};
