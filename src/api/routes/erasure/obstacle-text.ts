/** Says what an erasure would lose, and what to do about it. */

import type { Obstacle } from "../../../node/service/index.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";

export function describeObstacle(obstacle: Obstacle): { readonly loss: string; readonly remedy: string } {
  if (obstacle.reason === "plan") {
    const { plan, startsAt, endsAt } = obstacle;
    if (startsAt !== undefined)
      return {
        loss: `The subject gets the plan ${plan} at ${formatTimestamp(startsAt)}.`,
        remedy: "Cancel that change.",
      };
    const remedy = endsAt === undefined ? "Cancel it." : `Wait until it ends at ${formatTimestamp(endsAt)}.`;
    return { loss: `The subject has the plan ${plan}.`, remedy };
  }
  if (obstacle.reason === "credit")
    return {
      loss: `The subject has a credit of ${obstacle.left} in ${obstacle.policy}.`,
      remedy: "Refund it if it was paid for, and void the grants.",
    };
  const [first, ...others] = obstacle.keys;
  const keys = others.length === 0 ? `${first} is` : `${first} and at least ${others.length} more are`;
  if (obstacle.reason === "counters")
    return {
      loss: `The key ${keys} under the subject's prefix, but unknown to the policy ${obstacle.policy}.`,
      remedy: "Move or delete such keys.",
    };
  const periods = `The period ${keys}`;
  const overage = obstacle.overage > 0n ? `, with an overage of ${obstacle.overage}` : "";
  const finalAt = obstacle.finalAt === undefined ? undefined : formatTimestamp(obstacle.finalAt);
  if (obstacle.reason === "open")
    return {
      loss: `${periods} still open${overage}.`,
      remedy: `Wait until ${finalAt ?? "the last has closed"}, and invoice the usage.`,
    };
  const { webhook, isParked } = obstacle;
  if (webhook === undefined)
    return {
      loss: `${periods} not known to be invoiced${overage}.`,
      remedy: `Invoice the usage, and give your invoice jobs' earliest checkpoint, or the current time if a webhook writes the invoices, as invoicedTo.${finalAt ? ` It must be later than ${finalAt}.` : ""}`,
    };
  if (isParked)
    return {
      loss: `${periods} parked at the webhook ${webhook}${overage}.`,
      remedy: "Fix its receiver, and retry the webhook.",
    };
  return {
    loss: `${periods} waiting for the webhook ${webhook}${overage}.`,
    remedy: "Wait for the delivery. If the webhook is failing, fix its receiver or remove it.",
  };
}
