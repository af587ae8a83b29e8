/** The arguments and results of `client.webhooks` and `verifyWebhook`. */

import type * as wire from "../encoding/wire.ts";
import type { CallOptions } from "../types.ts";

export interface AddWebhookOptions extends CallOptions {
  /** `default` by default. */
  readonly name?: string | undefined;
  /** The webhook gets the notices from this timestamp on, and the periods that end after it. The default is now. */
  readonly from?: string | Date | undefined;
}

export type Webhook = wire.Webhook;
export type WebhookRemoved = wire.WebhookRemoved;
export type WebhookSecret = wire.WebhookSecret;
export type ClosedPeriod = wire.ClosedPeriod;

/** `id` is the same in every delivery of a message. A later release may send a type that this client reports as `unknown`. */
export type WebhookMessage = { readonly id: string } & (
  | wire.NoticeMessage
  | wire.PeriodMessage
  | wire.GapMessage
  | { readonly type: "unknown" }
);

/** The headers of the Fetch API, or of Node.js, whose names are in lower case. */
export type WebhookHeaders =
  | { get(name: string): string | null }
  | Readonly<Record<string, string | readonly string[] | undefined>>;
