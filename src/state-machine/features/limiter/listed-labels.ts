/** A call must give each label name that its policy lists, or null, so that it cannot pass a budget unseen. */

import { hasName } from "../../labels.ts";
import { withListings } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Policy } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { LimitView } from "../books/view.ts";
import type { Call, OpenEvent } from "./meters.ts";
import type { Limit } from "./types.ts";

/** For a call of `/v1/limit`. A new call with a positive cost needs every name, whatever its timestamp. */
export function refuseCheckWithoutLabel(
  view: LimitView,
  policy: Policy,
  { check, step, limit, event }: Call,
): CommandRefusal | undefined {
  const isNew = step === "new" && event?.state !== "held" && check.isUsage !== true && limit.cost > 0n;
  if (!isNew) {
    const isHold = check.hold !== undefined && event !== undefined;
    return limit.cost !== 0n || isHold ? refuseEventWithoutLabel(view, policy, limit, event) : undefined;
  }
  const name = policy.settings.labels?.find((one) => lacksName(limit, one));
  return name === undefined ? undefined : lacksLabel(name, "check");
}

/**
 * For usage, a settlement, a refund or a hold of 0. These often arrive after a delay, and a refusal would lose their usage. An
 * event therefore needs only the names that were listed before its timestamp, and a repeat needs none.
 */
export function refuseEventWithoutLabel(
  { behavior, time }: LimitView,
  { settings, listings }: Policy,
  limit: Limit,
  event: OpenEvent | undefined,
): CommandRefusal | undefined {
  if (!behavior.needsListedLabels || event?.state === "recorded") return undefined;
  const at = limit.at ?? (event?.state === "held" ? event.at : Number.POSITIVE_INFINITY);
  const listedAt = (name: string): number => listings?.find((one) => one.name === name)?.since ?? time;
  const name = settings.labels?.find((one) => lacksName(limit, one) && listedAt(one) < at);
  return name === undefined ? undefined : lacksLabel(name, "event");
}

/** Whether the limit lacks any listed name. */
export function lacksListedName({ settings }: Policy, limit: Limit): boolean {
  return settings.labels?.some((name) => lacksName(limit, name)) === true;
}

/** A rule in the request has no labels, and needs none. */
function lacksName(limit: Limit, name: string): boolean {
  return "policy" in limit && limit.labels?.some((label) => hasName(label, name)) !== true;
}

function lacksLabel(name: string, noun: "check" | "event"): CommandRefusal {
  return {
    code: "POLICY_CONFLICT",
    detail: `The policy lists the label ${name}, and the ${noun} lacks it. Send its value in labels, or null for none.`,
  };
}

/**
 * A list from before cluster version 14 has no times. At the policy's first call in that version, its names count as listed at the
 * time of the previous entry, so that the events and tickets from before the upgrade still count.
 */
export function dateOlderList({ workingSet, totals, behavior }: Transaction, name: string): void {
  const rules = workingSet.rows(RULES);
  const policy = behavior.needsListedLabels ? rules.policy(name) : undefined;
  if (policy?.settings.labels !== undefined && policy.listings === undefined)
    rules.putPolicy(totals, name, withListings(policy, workingSet.totals().time));
}
