/** The responses about credit grants and notices. */

import { z } from "zod";
import { bigInteger, int64, whole } from "./fields.ts";
import { next, periodOwner } from "./usage.ts";

export const grant = z.object({
  id: z.string(),
  state: z.enum(["live", "spent", "expired", "voided"]),
  amount: int64,
  used: int64.describe("The recorded usage that the grant has paid for"),
  remaining: int64.describe("What can still be spent, ignoring holds; 0 unless the grant is live"),
  grantedAt: z.iso.datetime(),
  expiresAt: z.iso.datetime().describe("Absent if the grant never expires").optional(),
});

const notice = z.object({
  cursor: z.string().describe("Continues after this notice. It also identifies the notice"),
  kind: z
    .enum(["threshold", "exhausted", "low", "refused", "budget"])
    .describe(
      "`threshold`: usage has reached `percent` of `limit`. `exhausted`: the last grant is used up. `low`: less than the policy's `notifyBelow` is left. `refused`: the quota has begun to refuse the subject's calls. `budget`: a budget has reached `percent`, or has begun to refuse calls. Ignore kinds that you do not know",
    ),
  policy: z.string(),
  ...periodOwner,
  budget: z.string().describe("Only for `budget`: its name. The amounts then describe the budget").optional(),
  percent: whole.describe("For `threshold`, and for a budget's threshold: the item of `notifyAt`").optional(),
  cost: int64
    .describe(
      "For `refused`, and for a budget's refusal: what the refused call would have added to the usage",
    )
    .optional(),
  remaining: int64
    .describe(
      "For `low` and `refused`: the rest of the limit and the grants, ignoring holds. For `refused`, it includes the rest of `maxOverage`. For a budget's refusal: the rest of the budget",
    )
    .optional(),
  used: bigInteger.describe("The period's recorded usage right after the write or the refusal"),
  limit: int64.describe("The subject's `max` for the period at that time, without grants"),
  recordedAt: z.iso.datetime(),
});

export const GRANT_SCHEMAS = {
  Grant: grant,
  GrantChange: grant.extend({
    changed: z
      .boolean()
      .describe("False if the ID had already been granted, or already been voided and nothing is rebilled"),
    rebilled: z
      .object({
        amount: int64.describe("The usage that the grant no longer pays for"),
        overage: int64.describe("The part that has become overage. The limit and other grants pay the rest"),
      })
      .describe("Only with `rebill`")
      .optional(),
  }),
  Grants: z.object({ grants: z.array(grant), next }),
  Notice: notice,
  Notices: z.object({
    notices: z.array(notice),
    cursor: z.string().describe("The `cursor` for the next request, even if this page is empty"),
    more: z.boolean().describe("False if the page ends with the cluster's latest notice"),
    gap: z.boolean().describe("True if notices between the request's cursor and this page may be lost"),
  }),
};
