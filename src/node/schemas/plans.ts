/** The responses about plans, and about a subject in all policies. */

import { z } from "zod";
import { int64, whole } from "./fields.ts";
import { grant } from "./grants.ts";
import { changed, fields, LIMIT_SCHEMAS } from "./limits.ts";
import { periodOwner, warnings } from "./usage.ts";

const plan = z.object({
  name: z.string(),
  limits: z.record(z.string(), z.object(fields("plan"))).describe("By the name of the policy"),
  subjects: whole.describe("The number of subjects that have the plan, or are scheduled to"),
  changed,
  warnings,
});

const scheduledChange = z.object({
  plan: z.string().nullable().describe("The later plan, or null if the subject will have none"),
  from: z.iso.datetime(),
  anchor: z.string().describe("The anchor from then on, if it changes").optional(),
  newPeriod: z.boolean().describe("True if the running periods end then").optional(),
});

const assignment = z.object({
  subject: z.string(),
  plan: z.string().describe("Absent if the subject has no plan").optional(),
  next: scheduledChange.describe("Absent if no change is scheduled").optional(),
  zone: z.string().describe("The zone that was last set with the plan").optional(),
  anchor: z.string().describe("The anchor that was last set with the plan").optional(),
});

const subjectLimit = z.object({
  policy: z.string(),
  source: z.enum(["override", "plan", "policy"]).describe("Where `limit` or its rate comes from"),
  per: z.string().describe("As in the policy").optional(),
  window: z.string().describe("`windowMs` as a duration, unless `per` is set").optional(),
  rate: z
    .object({ max: int64, window: z.string() })
    .describe(
      "Only for a bucket: its rule, such as 500 in `1h`. `limit` is its burst, and `window` the time in which that refills",
    )
    .optional(),
  ...LIMIT_SCHEMAS.SubjectUsage.shape,
  granted: int64.describe("The part of `used` that grants have paid for. Absent if it is 0").optional(),
  overage: int64.describe("The part of `used` beyond the limit and the grants. Absent if it is 0").optional(),
  earlierOverage: int64
    .describe("The period's overage from before a reset, which is still due. Absent if it is 0")
    .optional(),
  maxOverage: int64
    .describe("The permitted overage, which `remaining` includes. Absent if it is 0")
    .optional(),
  grants: z.array(grant).describe("The live grants, in the order in which they are spent"),
});

const refusedCall = z.object({
  policy: z.string(),
  at: z.iso
    .datetime()
    .describe("The time of the last of these calls, by the clock of the node that answered"),
  calls: whole.describe("The number of equal refusals in a row, within a minute"),
  cost: int64.describe("The cost of each call"),
  limit: int64.describe("The limit at that time, or the `max` of `budget`"),
  remaining: int64.describe("How much was left at that time, including grants"),
  cause: z
    .string()
    .describe(
      "The limit that had too little left: `rate`, `allowance`, `concurrency`, `credit`, `overage` (`maxOverage`) or `budget`. Otherwise `holds` " +
        "(the cost would fit without them), `blocked` (`blockFor`), `tooLarge` (the cost exceeds the whole limit) or `disabled` " +
        "(a `max` of 0 that credit cannot extend). `balance` replaces `credit`, `overage` or `disabled` if the node could not " +
        "read the subject's rules. Later releases may add causes",
    )
    .optional(),
  budget: z.string().describe("Only for the cause `budget`: its name").optional(),
});

export const PLAN_SCHEMAS = {
  Plan: plan,
  Plans: z.object({ plans: z.array(plan) }),
  Assignment: assignment.extend({ changed, warnings }),
  SubjectLimit: subjectLimit,
  Subject: assignment.extend({ limits: z.array(subjectLimit).describe("Sorted by policy") }),
  FoundSubjects: z.object({
    subjects: z.array(z.object(periodOwner).omit({ key: true })),
    more: z.boolean().describe("True if the search has stopped early, so that more subjects may match"),
    next: z
      .string()
      .describe("Only with `plan`: the `cursor` for the next page; absent on the last page")
      .optional(),
  }),
  SubjectRefusals: z.object({
    refusals: z.array(refusedCall).describe("Newest first"),
    since: z.iso.datetime().describe("The list has every later refusal of the members that have reported"),
    missing: z.array(z.string()).describe("The IDs of the members that did not report"),
  }),
};
