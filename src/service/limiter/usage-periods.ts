/** Finds the period of a policy's counter from its name: the reverse of limit-periods.ts and `periodTarget`. */

import { keyInPeriod, type LimitState, periodKeys } from "../../counter/index.ts";
import { type CalendarPeriod, periodAt, periodNamed } from "../calendar.ts";
import type { Schedule } from "./limit-periods.ts";

/** A counter `BASE:NAME`, where BASE is the policy and the subject. */
export interface SubjectCounter {
  readonly base: string;
  readonly name: string;
  readonly schedule: Schedule;
}

/** The claim of each counter that exists, if it has one. */
export type Claims = ReadonlyMap<string, LimitState | undefined>;

export interface UsagePeriod {
  /** After a change of anchor or zone, the period starts where the subject's earlier usage ends. */
  readonly from: number;
  readonly until: number;
  /** The end of the period that follows. */
  readonly nextUntil: number;
}

/** The keys whose claims {@link UsagePeriods.find} needs. A subject whose calendar has never changed needs none. */
export function claimKeys({ base, name, schedule: { calendars } }: SubjectCounter): string[] {
  if (calendars.length === 1) return [];
  const earlier = lastPeriods({ calendars }).flatMap((period) => periodKeys(base, period));
  return [keyInPeriod(base, { name }), ...earlier];
}

/** For each calendar but the latest: the period in which it was replaced, and the period before that. */
function lastPeriods({ calendars }: Pick<Schedule, "calendars">) {
  return calendars.flatMap(({ per, serial: calendar }, at) => {
    const replacedAt = calendars[at + 1]?.since;
    if (replacedAt === undefined) return [];
    const last = periodAt(per, replacedAt);
    return [last, periodAt(per, last.from - 1)].map((period) => ({
      ...period,
      calendar,
      mayCollide: true,
      replacedAt,
    }));
  });
}

export class UsagePeriods {
  /** Most subjects share a few calendars, and so a few periods. */
  readonly #named = new Map<string, CalendarPeriod | undefined>();

  /** Undefined if none of the subject's calendars has a period of this name. */
  find({ base, name: fullName, schedule }: SubjectCounter, claims: Claims): UsagePeriod | undefined {
    const { calendars } = schedule;
    const [name = "", number] = fullName.split("~");
    const key = keyInPeriod(base, { name: fullName });
    const claim = claims.get(key);
    const owner = Number(number ?? claim?.used);
    const fitting = calendars.flatMap((calendar, at) => {
      const period = this.#periodNamed(calendar.per, name);
      return period === undefined ? [] : [{ ...calendar, at, period }];
    });
    const found =
      fitting.find(({ serial }) => serial === owner) ??
      fitting.find(({ at, period }) => period.from <= (calendars[at + 1]?.since ?? period.from)) ??
      fitting.at(-1);
    if (found === undefined) return undefined;
    const { until } = found.period;
    let { from } = found.period;
    for (const last of found.at === 0 ? [] : lastPeriods(schedule)) {
      const hasUsage = periodKeys(base, last).some(
        (other) => other !== key && claims.has(other) && (claims.get(other)?.used ?? 0n) <= last.calendar,
      );
      if (!hasUsage || last.calendar >= found.serial) continue;
      // The subject stayed in the earlier period to its end, unless this counter began before that.
      const leftAt = (claim?.since ?? last.until) >= last.until ? last.until : last.replacedAt;
      if (leftAt < until) from = Math.max(from, leftAt);
    }
    const following = calendars.findLast(({ since }, at) => at === 0 || since <= until) ?? found;
    return { from, until, nextUntil: periodAt(following.per, until).until };
  }

  #periodNamed(per: string, name: string): CalendarPeriod | undefined {
    const key = `${per}\n${name}`;
    if (!this.#named.has(key)) this.#named.set(key, periodNamed(per, name));
    return this.#named.get(key);
  }
}
