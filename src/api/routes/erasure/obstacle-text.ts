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
  const periods =
    others.length === 0
      ? `The period ${first} is`
      : `The period ${first} and at least ${others.length} more are`;
  const finalAt = formatTimestamp(obstacle.finalAt);
  if (obstacle.reason === "open")
    return { loss: `${periods} still open.`, remedy: `Wait until ${finalAt}, and invoice the usage.` };
  const { webhook, isParked } = obstacle;
  if (webhook === undefined)
    return {
      loss: `${periods} not known to be invoiced.`,
      remedy: `Invoice the usage, and give the invoice job's checkpoint as invoicedTo. It must be later than ${finalAt}.`,
    };
  if (isParked)
    return {
      loss: `${periods} parked at the webhook ${webhook}.`,
      remedy: "Fix its receiver, and retry the webhook.",
    };
  return {
    loss: `${periods} waiting for the webhook ${webhook}.`,
    remedy: "Wait for the delivery. If the webhook is failing, fix its receiver or remove it.",
  };
}
