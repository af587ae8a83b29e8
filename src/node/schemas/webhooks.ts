/** The responses about webhooks, and the messages that they post. */

import { z } from "zod";
import { whole } from "./fields.ts";
import { GRANT_SCHEMAS } from "./grants.ts";
import { USAGE_SCHEMAS, warnings } from "./usage.ts";

const registration = {
  name: z.string(),
  url: z.string().describe("A password is shown as `***`"),
  from: z.iso
    .datetime()
    .describe("The webhook gets the notices from this time on, and the periods that end after it"),
};

const webhook = z.object({
  ...registration,
  concurrency: whole.describe("The most closed periods that are posted at once"),
  groupBy: z.string().describe("How the webhook divides closed periods: `label` or `labels.NAME`").optional(),
  state: z
    .enum(["active", "behind", "paused"])
    .describe("`behind`: a message is being retried. `paused`: too many messages are parked"),
  lagMs: whole.describe(
    "The age of the oldest message that is being sent or is parked, or of the last complete search for closed periods if that is 15 s or more; otherwise 0",
  ),
  parked: whole.describe("The number of messages that wait for a later retry"),
  lastError: z.string().describe("The latest failure, such as `HTTP 500` or `ECONNREFUSED`").optional(),
  lastErrorAt: z.iso.datetime().optional(),
});

const undelivered = z.object({
  notices: whole.describe("The number of notices that were waiting or parked"),
  periods: whole.describe("The number of closed periods that were waiting or parked"),
  complete: z.boolean().describe("False if counting took too long, so that there may be more"),
  from: z.iso
    .datetime()
    .describe("A new webhook with this `from` gets these messages and all later ones, and may repeat others"),
});

const closedPeriod = USAGE_SCHEMAS.UsageRow.extend({
  policy: z.string(),
  groupBy: z
    .string()
    .describe(
      "`labels.NAME` if `parts` has the values of a named label. Absent for `label`. The parts of a message always add up to `used`. " +
        "The parts after `nextParts` divide its part null",
    )
    .optional(),
});

const gap = z.object({
  lost: z.enum(["notices", "periods"]),
  policy: z.string().describe("Only for `periods`").optional(),
  key: z.string().describe("The key of the period, if only one is lost").optional(),
  detail: z.string(),
});

const message = <Type extends string, Data extends z.ZodType>(type: Type, time: string, data: Data) =>
  z.object({ type: z.enum([type]), timestamp: z.iso.datetime().describe(time), data });

export const WEBHOOK_SCHEMAS = {
  Webhook: webhook,
  Webhooks: z.object({ webhooks: z.array(webhook) }),
  WebhookSecret: z.object({ ...registration, secret: z.string().describe("The signing secret"), warnings }),
  Undelivered: undelivered,
  WebhookRemoved: z.object({ removed: z.string(), undelivered: undelivered.optional() }),
  ClosedPeriod: closedPeriod,
  Gap: gap,
  NoticeMessage: message("notice", "When the notice was stored", GRANT_SCHEMAS.Notice),
  PeriodMessage: message("period.closed", "When the period closed", closedPeriod),
  GapMessage: message("gap", "A time near the lost data", gap),
};
