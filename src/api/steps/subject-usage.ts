/** Reads and formats the usage of a subject, with the settings that are its own. */

import { assert, defined, withoutPort } from "../../base/index.ts";
import type { ResponseBody } from "../../node/schemas/index.ts";
import { escapeSubject } from "../../node/service/index.ts";
import { type CheckLimits, limitKey, type SubjectRules } from "../../state-machine/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import { describeSettings, type SubjectPath } from "../request/rules.ts";
import type { RouteServices } from "../route.ts";
import { toProblemError } from "./access.ts";
import { describeBudget } from "./budget-bodies.ts";
import { type Checked, runCheck, toChecked } from "./check-limits.ts";
import { remainingAmount, remainingInQuota } from "./limit.ts";
import { explainRefusal } from "./refusal-text.ts";
import { formatTimestamp } from "./response-bodies.ts";
import { mayInspect } from "./rules.ts";

/** A check that counts nothing, and so reports the usage. */
export function usageCheck({ policy, subject }: SubjectPath): CheckLimits {
  return { kind: "limit", limits: [{ policy, subject: escapeSubject(subject), cost: 0n }] };
}

/** The route must have authorized the caller for the subject and its network. */
export function readUsage(call: Call, node: RouteServices, path: SubjectPath): Promise<Checked> {
  return dryRun(node, usageCheck(path), (limits) => {
    if (limits.every((limit) => mayInspect(call, `${limitKey(limit)}:`))) return;
    if (withoutPort(path.subject) !== path.subject)
      throw new ProblemError("NOT_ALLOWED", "the permission must also cover this address without its port");
    throw new ProblemError("POLICY_CHANGED", "the policy was replaced during the request");
  });
}

/** @param authorize - is called if a network replaces an address. */
export async function dryRun(
  node: RouteServices,
  operation: CheckLimits,
  authorize?: (limits: CheckLimits["limits"]) => void,
): Promise<Checked> {
  const result = await runCheck(node.service, node.limiter.check({ operation }, true, authorize));
  assert(result.kind !== "redirect", "limit: every node serves a dry run");
  if (result.kind === "failed") throw toProblemError(result);
  if (result.outcome.kind === "refused")
    throw new ProblemError(result.outcome.code, explainRefusal(result.outcome, operation));
  return toChecked(result.outcome);
}

export function describeUsage(
  subject: string,
  { verdicts, time }: Checked,
  { policy, override, planned }: SubjectRules,
): ResponseBody<"SubjectUsage"> {
  const verdict = defined(verdicts[0], "limit: each limit has a verdict");
  const { capacity, used, held = 0n, resetAt, windowMs = null, blockedUntil, budget } = verdict;
  const { zone, anchor } = override?.assigned ?? {};
  // An overdrawn budget makes the verdict enforced, whatever the quota's rules are.
  const isQuotaEnforced = override?.settings?.enforce ?? planned?.enforce ?? policy?.settings.enforce ?? true;
  return {
    subject,
    limit: capacity,
    used: used - held,
    held: held || undefined,
    remaining: remainingAmount(verdict),
    quotaRemaining: remainingInQuota(verdict),
    blockedUntil: blockedUntil === undefined ? undefined : formatTimestamp(blockedUntil),
    resetAt: resetAt === undefined ? null : formatTimestamp(resetAt),
    resetAfterMs: resetAt === undefined ? null : Math.max(0, resetAt - time),
    windowMs,
    key: verdict.counter,
    measure: verdict.measure,
    budget: budget && describeBudget(budget),
    enforce: budget?.isExceeded ? isQuotaEnforced : verdict.isEnforced,
    override: override?.settings && describeSettings(override.settings),
    fromPlan: (planned ?? zone ?? anchor) ? describeSettings({ ...planned, zone, anchor }) : undefined,
  };
}
