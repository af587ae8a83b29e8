/** The responses of the requests that remove stored data in steps. */

import { z } from "zod";
import { whole } from "./fields.ts";
import { next } from "./usage.ts";

const erasedPolicy = z.object({
  policy: z.string(),
  network: z
    .string()
    .describe("The subject that is erased in this policy, if it is the network of an address")
    .optional(),
  counters: whole.describe("The number of counters, counted up to 200"),
  grants: whole.describe("The number of grants, including spent ones, counted up to 200"),
  budgets: whole.describe("The number of budgets, counted up to 200. Absent if it is 0").optional(),
});

const discarded = z.object({
  reason: z
    .string()
    .describe("`plan`, `credit`, `open`, `unbilled` or `counters`. Later releases may add reasons"),
  policy: z.string().describe("Absent for a plan").optional(),
  detail: z.string(),
  remedy: z.string().describe("How to avoid the loss"),
});

export const ERASURE_SCHEMAS = {
  Erasure: z.object({
    changed: z.boolean().describe("False if nothing was stored about the subject when this request began"),
    policies: z
      .array(erasedPolicy)
      .describe("The policies in which the subject had data when this request began"),
    plans: z.boolean().describe("Whether the subject had a plan, an anchor, a zone or a history of plans"),
    notices: whole.describe("The number of the subject's notices"),
    discarded: z.array(discarded).describe("The losses that only `force` permits"),
    done: z.boolean().describe("If false, repeat the request. Always true for a dry run"),
    missing: z
      .array(z.string())
      .describe(
        "The IDs of the members that did not respond. They may still list the subject's recent refusals",
      ),
  }),
  AppliedExpiry: z.object({
    updated: whole.describe("The number of periods whose counters or events have got another expiry"),
    removed: whole.describe(
      "The number of periods whose counters were removed, because their new expiry has passed",
    ),
    dropped: whole
      .describe(
        "The number of periods that drop their events at once, because `keepEvents` has passed. Absent if 0",
      )
      .optional(),
    next,
  }),
};
