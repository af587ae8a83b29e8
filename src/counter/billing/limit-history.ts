/**
 * The dated changes of `max`, for the policies that have periods or buckets. The policy, each subject, and the deletions of the
 * policy each have a *series* of numbered rows in the table `periods`.
 *
 *     SERIES         [length]
 *     SERIES NUMBER  [since, serial, before?, after?]
 */

import * as wire from "../encoding/wire.ts";
import type { Override, Policy } from "../limiter/types.ts";
import type { Digest } from "../working-set/packed-rows.ts";
import type { PeriodRows } from "../working-set/period-rows.ts";
import { changeTime, lineageSet } from "./past.ts";

export interface MaxChange {
  readonly since: number;
  readonly serial: number;
  /** Undefined if the subject has no `max` of its own. */
  readonly before: bigint | undefined;
  readonly after: bigint | undefined;
}

export const POLICY_SERIES = ":policy";
export const DELETION_SERIES = ":deletions";

export function subjectSeries(subject: string): string {
  return `${subject}:max`;
}

/** A bucket follows this many of the latest changes of each series. */
const RATE_CHANGES_MAX = 16;

export class LimitHistory {
  readonly #rows: PeriodRows;
  readonly #policy: Policy;

  constructor(rows: PeriodRows, policy: Policy) {
    this.#rows = rows;
    this.#policy = policy;
  }

  append(totals: Digest, series: string, { since, serial, before, after }: MaxChange): void {
    const [set, length] = [lineageSet(this.#policy), this.#length(series) + 1];
    const amounts = [before, after].map((max) => (max === undefined ? null : wire.wireInt64(max)));
    const time = Math.max(since, this.#read(series, length - 1)?.since ?? 0);
    this.#rows.replace(totals, set, series, [length]);
    this.#rows.insert(totals, set, `${series} ${length}`, [time, serial, ...amounts]);
  }

  /** Returns the `max` that a subject had just before `time`. The first known values cover all earlier time. */
  maxBefore(time: number, subject: string, override: Override | undefined): bigint {
    const own = override?.settings?.max;
    const { settings, past } = this.#policy;
    if ((past?.maxChangedAt ?? 0) < time) return own ?? settings.max;
    const deletion = this.#lastBefore(DELETION_SERIES, time)?.serial ?? 0;
    return (
      this.#valueBefore(subjectSeries(subject), time, own ?? override?.endedMax, deletion) ??
      this.#valueBefore(POLICY_SERIES, time, settings.max, 0) ??
      settings.max
    );
  }

  /** Returns the times after `since` at which a subject's `max` may have changed, in order. */
  changesAfter(since: number, subject: string): number[] {
    if ((this.#policy.past?.maxChangedAt ?? 0) <= since) return [];
    const times: number[] = [];
    for (const series of [POLICY_SERIES, subjectSeries(subject)]) {
      const length = this.#length(series);
      for (let number = length; number > length - RATE_CHANGES_MAX; number--) {
        const time = this.#read(series, number)?.since ?? since;
        if (time <= since) break;
        times.push(time);
      }
    }
    return times.sort((a, b) => a - b);
  }

  /** @param deletion - the serial of a deletion of the policy, which has ended the earlier overrides. */
  #valueBefore(
    series: string,
    time: number,
    current: bigint | undefined,
    deletion: number,
  ): bigint | undefined {
    const last = this.#lastBefore(series, time);
    if ((last?.serial ?? 0) < deletion) return undefined;
    if (last !== undefined) return last.after;
    const first = this.#read(series, 1);
    return first === undefined ? current : first.before;
  }

  #lastBefore(series: string, time: number): MaxChange | undefined {
    let found: MaxChange | undefined;
    for (let [low, high] = [1, this.#length(series)]; low <= high; ) {
      const middle = Math.ceil((low + high) / 2);
      const change = this.#read(series, middle);
      if (change !== undefined && change.since < time) [found, low] = [change, middle + 1];
      else high = middle - 1;
    }
    return found;
  }

  #length(series: string): number {
    return wire.decodeCount(this.#rows.fields(lineageSet(this.#policy), series)?.[0] ?? 0);
  }

  #read(series: string, number: number): MaxChange | undefined {
    const fields = number > 0 && this.#rows.fields(lineageSet(this.#policy), `${series} ${number}`);
    if (!fields) return undefined;
    const [since, serial] = [wire.decodeCount(fields[0]), wire.decodeCount(fields[1])];
    const [before, after] = fields.slice(2).map((max) => wire.decodeOptional(max, wire.decodeInt64));
    return { since: changeTime(this.#policy, { since, serial }), serial, before, after };
  }
}
