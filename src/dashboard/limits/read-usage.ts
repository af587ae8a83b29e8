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
