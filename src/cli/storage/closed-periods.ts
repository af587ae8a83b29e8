/** Finds the policies whose periods have closed while a restored cluster lacked their latest usage. */

import { durationMs, PAGE_MAX } from "../../base/index.ts";
import { type Policy, type RaftallyClient, Refused } from "../../client/index.ts";
import { findZone, formatAnchor, periodAt } from "../../node/service/index.ts";
import { type PeriodUnit, perOf } from "../../state-machine/index.ts";

/** Closing times in ms since 1970. `to` is exclusive. */
interface Range {
  readonly from: number;
  readonly to: number;
}

export async function findClosedPolicies(
  client: RaftallyClient,
  policies: readonly Policy[],
  range: Range,
): Promise<string[]> {
  const plans = (await client.plans.list()).filter(({ subjects }) => subjects > 0);
  const names: string[] = [];
  for (const policy of policies) {
    const { name, per, overrides } = policy;
    if (per === undefined) continue;
    const hasOwnCalendars = overrides > 0 || plans.some(({ limits }) => Object.hasOwn(limits, name));
    if (
      mayHaveClosedEmpty(policy, per, hasOwnCalendars, range) ||
      (await hasClosedUsage(client, name, range))
    )
      names.push(name);
  }
  return names;
}

/** A period whose usage all came after the backup has no counter, so only the calendar shows that it has closed. */
function mayHaveClosedEmpty(
  { lateEvents, zone = "UTC", anchor }: Policy,
  unit: PeriodUnit,
  hasOwnCalendars: boolean,
  { from, to }: Range,
): boolean {
  if (lateEvents === undefined) return false;
  const lateMs = durationMs(lateEvents);
  // A subject's own anchor can end a period at any time, such as just after the backup.
  if (hasOwnCalendars && from + lateMs < to) return true;
  const local = anchor?.includes("T")
    ? findZone(zone).localTime(Date.parse(anchor))
    : Date.parse(anchor ?? "");
  const per = perOf(unit, zone, anchor === undefined ? undefined : formatAnchor(local, unit));
  return periodAt(per, Math.max(0, from - lateMs - 1)).until + lateMs < to;
}

async function hasClosedUsage(client: RaftallyClient, policy: string, { from, to }: Range): Promise<boolean> {
  const query = { policy, closedFrom: new Date(from), closedTo: new Date(to), limit: PAGE_MAX };
  let cursor: string | undefined;
  try {
    do {
      const page = await client.usage.page({ ...query, cursor });
      if (page.usage.length > 0 || page.warnings?.some(({ code }) => code === "PERIODS_EXPIRED")) return true;
      cursor = page.cursor;
    } while (cursor !== undefined);
  } catch (error) {
    // The periods of this policy never close, or the cluster time has not passed `from`.
    if (!(error instanceof Refused && error.code === "INVALID_QUERY")) throw error;
  }
  return false;
}
