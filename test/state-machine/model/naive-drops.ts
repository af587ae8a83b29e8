/** `keepEvents` in the naive model. Its timers are always punctual, so any effect of the work limit shows as a difference. */

import { closingTime, LONGEST_PERIOD_MS, type PolicySettings } from "../../../src/state-machine/index.ts";
import type { LimiterCounters } from "./naive-account.ts";
import type { NaivePeriod, NaivePeriods } from "./naive-periods.ts";

/** These rules need payload format 12. */
export const DROP_CASES = [
  "events dropped",
  "events kept by a raised keepEvents",
  "events dropped by a new expiry",
  "events timed by a new expiry",
  "events refused next to dropped events",
] as const;

/** These rules need days, a clock reset or direct writes, so the simulator does not reach them. */
export const RARE_DROP_CASES = [
  "events timed by their first counter",
  "events kept by a removed keepEvents",
  "events refused in an open period with dropped events",
  "increments refused by dropped events",
] as const;

export type DropCase = (typeof DROP_CASES | typeof RARE_DROP_CASES)[number];

interface Owner {
  readonly settings: PolicySettings;
  readonly periods: NaivePeriods;
}

const NEVER = Number.POSITIVE_INFINITY;

export function fitsKeepEvents({ unit, lateMs = NEVER, keepEventsMs }: PolicySettings): boolean {
  if (keepEventsMs === undefined) return true;
  return unit !== undefined && 2 * (keepEventsMs - lateMs) >= 3 * LONGEST_PERIOD_MS[unit];
}

function findEnd({ settings }: Owner, period: NaivePeriod): number {
  return Math.max(period.nominalUntil, period.stamps.until) + (settings.keepEventsMs ?? NEVER);
}

export class NaiveDrops {
  /** By the key of the counter. `periods` identifies the policy, even after its deletion or adoption. */
  readonly timers: Map<string, { readonly at: number; readonly periods: NaivePeriods }> = new Map();
  readonly #counted = new WeakSet<NaivePeriod>();
  readonly #counters: LimiterCounters;
  readonly #listOwners: () => readonly Owner[];
  readonly #note: (name: DropCase) => void;

  constructor(counters: LimiterCounters, listOwners: () => readonly Owner[], note: (name: DropCase) => void) {
    this.#counters = counters;
    this.#listOwners = listOwners;
    this.#note = note;
  }

  /** Follows each command. @param setsTimers - false for a change of expiries, which can store a period too. */
  noteCounters(now: number, setsTimers: boolean): void {
    for (const owner of this.#listOwners())
      for (const period of owner.periods.stored) {
        if (!period.hadCounter || period.isEstimated || this.#counted.has(period)) continue;
        this.#counted.add(period);
        const at = findEnd(owner, period);
        if (!setsTimers || at <= now || at === NEVER) continue;
        this.timers.set(period.key, { at, periods: owner.periods });
        this.#note("events timed by their first counter");
      }
  }

  runTimers(now: number): void {
    for (const [key, { at, periods }] of [...this.timers]) {
      if (at > now) continue;
      this.timers.delete(key);
      const owner = this.#listOwners().find((one) => one.periods === periods);
      const period = periods.find(key);
      if (owner === undefined || period === undefined) continue;
      const end = findEnd(owner, period);
      if (end === NEVER) this.#note("events kept by a removed keepEvents");
      else if (end > now) {
        this.timers.set(key, { at: end, periods });
        this.#note("events kept by a raised keepEvents");
      } else if (this.#hasEvents(key)) {
        this.#counters.dropEvents(key);
        this.#note("events dropped");
      }
    }
  }

  /** Gives a period with a counter its policy's current `keepEvents`. */
  apply(owner: Owner, period: NaivePeriod, now: number): "updated" | "dropped" | undefined {
    const end = findEnd(owner, period);
    const at = Math.max(end, now + 1);
    const timer = this.timers.get(period.key);
    if (period.isEstimated || at >= (timer?.periods === owner.periods ? timer.at : NEVER)) return undefined;
    const isClosed = closingTime(owner.periods.retentions, period.nominalUntil) <= now;
    if (isClosed && !this.#hasEvents(period.key)) return undefined;
    this.timers.set(period.key, { at, periods: owner.periods });
    this.#note(end <= now ? "events dropped by a new expiry" : "events timed by a new expiry");
    return end <= now ? "dropped" : "updated";
  }

  #hasEvents(key: string): boolean {
    const { events = [], dropped = 0 } = this.#counters.get(key) ?? {};
    return events.length > dropped;
  }
}
