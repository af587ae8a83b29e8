/** The responses about billing periods again, and about what an edit of `max` writes off. */

import { z } from "zod";
import { bigInteger, whole } from "./fields.ts";
import { next, periodOwner } from "./usage.ts";

const division = z.object({ included: bigInteger, granted: bigInteger, overage: bigInteger });

const leftOut = z.object({
  reason: z
    .string()
    .describe("Such as `closed`, `reset`, `ownChange` or `expiredGrant`. Later releases may add reasons"),
  detail: z.string(),
  amount: bigInteger.describe(
    "The usage to bill as a manual line, or if negative, to return with a credit note. A rebill with `force` would include it again",
  ),
});

const row = z.object({
  subject: z.string(),
  shortened: periodOwner.shortened,
  key: z.string(),
  limit: bigInteger.describe("The present `max`"),
  held: bigInteger.describe(
    "Reservations from before the edit can still be settled under the mistaken `max`",
  ),
  before: division,
  after: division,
  changed: z.boolean(),
  voided: bigInteger.describe("The usage that voided grants no longer pay for").optional(),
  beyondMaxOverage: bigInteger.describe("The new overage that checks would have refused").optional(),
  largerLimit: bigInteger
    .describe(
      "The `max` of a larger plan or override that the subject had in the period. The usage under it is billed too",
    )
    .optional(),
  leftOut: leftOut.describe("Set if the period stays as it is, because the result could be wrong").optional(),
});

export const REBILL_SCHEMAS = {
  UsageDivision: division,
  LeftOut: leftOut,
  RebilledRow: row,
  RebilledPage: z.object({ rows: z.array(row).describe("The periods that change or are left out"), next }),
  WriteOff: z.object({
    subjects: whole.describe("The number of subjects whose overage would fall"),
    amount: bigInteger.describe("The overage that would become included usage"),
    next,
  }),
};
