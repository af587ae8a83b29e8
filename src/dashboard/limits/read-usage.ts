import type { CallOptions, RaftallyClient, SubjectLimit, SubjectUsage } from "../../client/index.ts";

/** Only a quota's usage is divided into allowance, credit and overage. */
export type LimitUsage = SubjectUsage &
  Partial<Pick<SubjectLimit, "grants" | "granted" | "overage" | "earlierOverage" | "maxOverage">>;

/** Only the route for all of a subject's policies divides the usage, so a quota takes a second request. */
export async function readUsage(
  client: RaftallyClient,
  { policy, subject }: { readonly policy: string; readonly subject: string },
  options: CallOptions,
): Promise<LimitUsage> {
  const usage = await client.policies.subject(policy, subject, options);
  if (usage.key === undefined) return usage;
  const { limits } = await client.subjects.get(subject, options);
  return limits.find((limit) => limit.policy === policy && limit.key === usage.key) ?? usage;
}

/** The running period's overage that is due. */
export function sumOverage({ overage = 0n, earlierOverage = 0n }: LimitUsage): bigint {
  return overage + earlierOverage;
}

/** Credit or overage lets a subject pass despite an override of 0. */
export function isBlockedByOverride({ override, limit, remaining, enforce }: SubjectUsage): boolean {
  return enforce && override?.max === 0n && limit === 0n && remaining === 0n;
}

/** A block comes from `blockFor` or from an override of 0. A subject that has only used up its limit is not blocked. */
export function isBlocked(usage: SubjectUsage): boolean {
  return usage.blockedUntil !== undefined || isBlockedByOverride(usage);
}

/** Whether the budget `total` has nothing left. Neither credit, nor a reset, nor a higher limit gives it more room. */
export function isBudgetSpent({ budget }: SubjectUsage): boolean {
  return budget?.remaining === 0n;
}
