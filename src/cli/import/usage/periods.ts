/** Asks the cluster for the periods of subjects, because only it knows their calendars. */

import { defined, LIMITS_MAX } from "../../../base/index.ts";
import { type RaftallyClient, Refused } from "../../../client/index.ts";
import { GROUP_MAX } from "../records/concurrency.ts";

export interface SubjectTime {
  readonly subject: string;
  /** Unix ms. */
  readonly at: number;
}

export interface OpenPeriod {
  /** The key of the period's counter. */
  readonly key: string;
  /** Times in this range belong to the period, Unix ms. The range is empty if it is unknown. */
  readonly from: number;
  readonly until: number;
}

/** Whether a dry run was refused for its event or its time, and not for its policy or its caller. */
export function isEventRefusal(error: unknown): error is Refused {
  return error instanceof Refused && ["EVENT_TOO_LATE", "EVENT_CONFLICT"].includes(error.code);
}

/** Returns the period of each time, or undefined if that period takes no new events. */
export async function findOpenPeriods(
  client: RaftallyClient,
  policy: string,
  times: readonly SubjectTime[],
): Promise<(OpenPeriod | undefined)[]> {
  const ask = async (some: readonly SubjectTime[]): Promise<(OpenPeriod | undefined)[]> => {
    const limits = some.map(({ subject, at }) => ({ policy, subject, at: new Date(at), cost: 0n }));
    try {
      const result = await client.limit(limits, { dryRun: true });
      return defined(result.limits, "import: a list has a result for each limit").map(
        ({ key = "", resetAt, windowMs, blockedUntil }) => {
          // A block can move `resetAt` beyond the end of the period.
          if (blockedUntil !== undefined) return { key, from: 0, until: 0 };
          const until = new Date(resetAt ?? 0).getTime();
          return { key, from: until - (windowMs ?? 0), until };
        },
      );
    } catch (error) {
      // One limit refuses the whole list, as do two subjects that the policy counts as one network.
      if (error instanceof Refused && some.length > 1)
        return (await Promise.all(some.map((one) => ask([one])))).flat();
      if (isEventRefusal(error)) return [undefined];
      throw error;
    }
  };
  const periods: (OpenPeriod | undefined)[] = [];
  while (periods.length < times.length) {
    const group = times.slice(periods.length, periods.length + GROUP_MAX);
    const lists = Array.from({ length: Math.ceil(group.length / LIMITS_MAX) }, (_, at) =>
      group.slice(at * LIMITS_MAX, (at + 1) * LIMITS_MAX),
    );
    periods.push(...(await Promise.all(lists.map(ask))).flat());
  }
  return periods;
}

/** Returns the period of each subject's earliest time, unless that period takes no new events. */
export async function findEarliestPeriods(
  client: RaftallyClient,
  policy: string,
  earliest: ReadonlyMap<string, number>,
): Promise<ReadonlyMap<string, OpenPeriod>> {
  const times = [...earliest].map(([subject, at]) => ({ subject, at }));
  const periods = await findOpenPeriods(client, policy, times);
  const bySubject = new Map<string, OpenPeriod>();
  for (const [index, { subject }] of times.entries()) {
    const period = periods[index];
    if (period !== undefined) bySubject.set(subject, period);
  }
  return bySubject;
}
