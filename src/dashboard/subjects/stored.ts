/** Finds out whether the cluster stores anything about a subject, as far as the page may see. */

import type { CallOptions, RaftallyClient, Subject } from "../../client/index.ts";
import type { LimitUsage } from "../limits/read-usage.ts";

export function hasLimitData({ used, held, override, grants = [], blockedUntil }: LimitUsage): boolean {
  return Boolean(used || held || override || grants.length > 0 || blockedUntil);
}

export function hasCurrentData({ plan, next, anchor, zone, limits }: Subject): boolean {
  return Boolean(plan || next || anchor || zone) || limits.some(hasLimitData);
}

/** A subject without current data can still have past periods or spent grants, which the search finds. */
export async function isFound(client: RaftallyClient, name: string, options: CallOptions): Promise<boolean> {
  const { subjects } = await client.subjects.search(name, options);
  return subjects.some(({ subject, shortened }) => subject === name || shortened);
}

export async function isStored(client: RaftallyClient, name: string, options: CallOptions): Promise<boolean> {
  return hasCurrentData(await client.subjects.get(name, options)) || isFound(client, name, options);
}
