/** A *series* is a list of dated changes in the table `periods`, sorted by time. Changes at equal times are in order of arrival. */

import * as wire from "../encoding/wire.ts";
import { changeTime } from "../rules/past.ts";
import type { Policy } from "../rules/types.ts";
import type { Digest } from "../tables/packed-rows.ts";
import type { PeriodRows } from "./period-rows.ts";
import { changeId } from "./row-ids.ts";
import type { CachedSeries, MaxChange } from "./types.ts";

/* The state machine applies these limits, so they must be the same on all nodes. */
/** `timesBetween` returns at most this many changes, and drops the oldest. */
const RANGE_CHANGES_MAX = 16;
/** A search skips at most this many changes: those made after a period had closed, or those that have kept the plan. */
export const SKIPPED_MAX = 256;

export class Series {
  readonly #rows: PeriodRows;
  readonly #set: string;
  readonly #name: string;
  readonly #policy: Policy | undefined;
  readonly #cached: CachedSeries;

  /** The series must not be used after another object has changed it. @param policy - its clock resets correct the times. */
  constructor(rows: PeriodRows, set: string, name: string, policy?: Policy) {
    this.#rows = rows;
    this.#set = set;
    this.#name = name;
    this.#policy = policy?.past?.resets.length ? policy : undefined;
    this.#cached = rows.cachedSeries(set, name);
  }

  get length(): number {
    this.#cached.length ??= wire.decodeCount(this.#rows.fields(this.#set, this.#name)?.[0] ?? 0);
    return this.#cached.length;
  }

  /** @param number - from 1. */
  read(number: number): MaxChange | undefined {
    if (number < 1 || number > this.length) return undefined;
    const change = this.#stored(number);
    if (this.#policy === undefined) return change;
    const { serial, madeAt } = change;
    const since = changeTime(this.#policy, change);
    return { ...change, since, madeAt: madeAt && changeTime(this.#policy, { since: madeAt, serial }) };
  }

  append(totals: Digest, change: MaxChange): void {
    const since = Math.max(change.since, this.read(this.length)?.since ?? 0);
    this.#write(totals, this.length + 1, { ...change, since });
  }

  /** Rewrites each later change, so the caller must limit their number. */
  insert(totals: Digest, change: MaxChange): void {
    let number = this.length;
    for (; number > 0 && this.#stored(number).since > change.since; number--)
      this.#write(totals, number + 1, this.#stored(number));
    this.#write(totals, number + 1, change);
  }

  /** Moves the changes that are dated after `time` to that time. */
  backdate(totals: Digest, time: number): void {
    for (let number = this.length; number > 0 && this.#stored(number).since > time; number--)
      this.#write(totals, number, { ...this.#stored(number), since: time });
  }

  /** @param madeBefore - skips the changes that were made at this time or later. */
  lastBefore(time: number, madeBefore: number = Number.POSITIVE_INFINITY): MaxChange | undefined {
    const last = this.countBefore(time);
    let number = last;
    while ((this.read(number)?.madeAt ?? 0) >= madeBefore && last - number < SKIPPED_MAX) number--;
    return this.read(number);
  }

  /** @param deletion - the serial of a deletion of the policy, which has ended the earlier overrides. */
  valueBefore(time: number, current?: bigint, deletion: number = 0): bigint | undefined {
    const last = this.lastBefore(time);
    if ((last?.serial ?? 0) < deletion) return undefined;
    if (last !== undefined) return last.after;
    const first = this.read(1);
    return first === undefined ? current : first.before;
  }

  /** Returns the latest first. @param madeBefore - as for {@link lastBefore}. */
  timesBetween(since: number, until: number, madeBefore: number = Number.POSITIVE_INFINITY): number[] {
    const times: number[] = [];
    const last = this.countBefore(until);
    for (let number = last; times.length < RANGE_CHANGES_MAX; number--) {
      const change = this.read(number);
      if (change === undefined || change.since <= since) break;
      // Most webhooks repeat the current plan. They must not push real changes out of the limited result.
      const earlier = change.madeAt === undefined ? undefined : this.read(number - 1);
      const isRepeat =
        earlier !== undefined && earlier.after === change.after && (earlier.madeAt ?? 0) < madeBefore;
      const isHidden = (change.madeAt ?? 0) >= madeBefore;
      if (!(isRepeat || isHidden) || last - number >= SKIPPED_MAX) times.push(change.since);
    }
    return times;
  }

  countBefore(time: number): number {
    let low = 0;
    let high = this.length;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.read(middle)?.since ?? time) < time) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #stored(number: number): MaxChange {
    const known = this.#cached.changes.get(number);
    if (known !== undefined) return known;
    const [since, serial, before, after, madeAt, isScheduled, plan] = wire.decodeArray(
      this.#rows.fields(this.#set, changeId(this.#name, number)),
    );
    const change = {
      since: wire.decodeCount(since),
      serial: wire.decodeCount(serial),
      before: wire.decodeOptional(before, wire.decodeInt64),
      after: wire.decodeOptional(after, wire.decodeInt64),
      madeAt: wire.decodeOptional(madeAt, wire.decodeCount),
      isScheduled: isScheduled === true,
      plan: wire.decodeOptional(plan, wire.decodeString),
    };
    this.#rows.cacheChange(this.#cached, number, change);
    return change;
  }

  #write(totals: Digest, number: number, change: MaxChange): void {
    const { since, serial, before, after, madeAt, isScheduled = false, plan } = change;
    const amounts = [before, after].map((max) => (max === undefined ? null : wire.wireInt64(max)));
    const dated = madeAt === undefined ? [] : [madeAt, isScheduled, plan];
    if (number > this.length) this.#rows.replace(totals, this.#set, this.#name, [number]);
    this.#rows.replace(totals, this.#set, changeId(this.#name, number), [
      since,
      serial,
      ...amounts,
      ...dated,
    ]);
    // The cache may have dropped this object's entry, and made another.
    for (const cached of [this.#cached, this.#rows.cachedSeries(this.#set, this.#name)]) {
      cached.length = undefined;
      cached.changes.delete(number);
    }
  }
}
