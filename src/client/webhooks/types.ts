/** The arguments and results of `client.webhooks` and `verifyWebhook`. */

import type * as wire from "../encoding/wire.ts";
import type { ChangeOptions } from "../types.ts";

/** A missing field keeps its value. */
export interface WebhookPatch {
  readonly url?: string | undefined;
  /** How many closed periods are posted at once: 1 to 32. A new webhook has 1 by default. */
  readonly concurrency?: number | undefined;
  /** Divides each closed period into `parts` by the `label` of its events (the default), or by the named label NAME. */
  readonly groupBy?: "label" | `labels.${string}` | undefined;
}

export interface AddWebhookOptions extends ChangeOptions, Omit<WebhookPatch, "url"> {
  /** `default` by default. */
  readonly name?: string | undefined;
  /** The webhook gets the notices from this timestamp on, and the periods that end after it. Required while an ended period is open. */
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
  { get(name: string): string | null } | Readonly<Record<string, string | readonly string[] | undefined>>;
