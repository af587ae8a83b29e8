/** Reports webhooks that fail or lag. Does no I/O. */

import { countOf, formatTimeSpan, type MetricsText } from "../../base/index.ts";
import type { Webhook } from "../index.ts";
import type { Finding } from "./finding.ts";

/** A webhook that lags less than this is only a note. The alert RaftallyWebhookBehind has the same threshold. */
const LAG_MS_MAX = 900_000;

/** The metrics have neither `parked` nor `lastErrorAt`. */
export type WebhookHealth = Pick<Webhook, "name" | "state" | "lagMs"> &
  Partial<Pick<Webhook, "parked" | "lastError" | "lastErrorAt">>;

export function parseWebhookHealth(metrics: MetricsText): readonly WebhookHealth[] {
  return metrics.samples("raftally_webhook_lag_seconds").map(({ labels, value }) => {
    const { webhook: name = "", last_error: lastError = "none" } = labels;
    const lagMs = value * 1_000;
    if (lastError === "none") return { name, lagMs, state: "active" };
    return { name, lagMs, lastError, state: lagMs > 0 ? "behind" : "active" };
  });
}

export function judgeWebhook(webhook: WebhookHealth): readonly Finding[] {
  const { name, state, lagMs, parked, lastError, lastErrorAt } = webhook;
  if (state === "active" && lagMs < LAG_MS_MAX) return [];
  const isPaused = state === "paused";
  const waiting = parked === undefined ? "" : `, and has ${countOf(parked, "parked message")}`;
  const when = lastErrorAt === undefined ? "" : `, at ${lastErrorAt}`;
  const error = lastError === undefined ? "" : ` Its last error was ${lastError}${when}.`;
  return [
    {
      code: "webhook-behind",
      severity: isPaused ? "fault" : lagMs < LAG_MS_MAX ? "note" : "warning",
      about: name,
      what: `The webhook ${name} is ${isPaused ? `${state}, ` : ""}${formatTimeSpan(lagMs)} behind${waiting}.${error}`,
      todo: `Fix the receiver. Delivery then continues by itself, or at once after raftally webhook retry ${name}.`,
      section: "When the receiver fails",
    },
  ];
}
