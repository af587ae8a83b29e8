/** The rules that an operator has set over time, and what the guide promises for them. */

import assert from "node:assert/strict";
import { formatAnchor, periodAt } from "../../../../src/node/service/calendar.ts";
import { findZone } from "../../../../src/node/service/time-zones.ts";
import { type OverrideSettings, type PolicySettings, perOf } from "../../../../src/state-machine/index.ts";

export interface Rules {
  readonly policy: PolicySettings;
  readonly overrides: Readonly<Record<string, OverrideSettings | undefined>>;
}

export interface Span {
  readonly from: number;
  readonly until: number;
  /** The end from which the period closes. */
  readonly end: number;
}

export class Timeline {
  readonly #versions: (Rules & { since: number })[];

  constructor(since: number, policy: PolicySettings) {
    this.#versions = [{ since, policy, overrides: {} }];
  }

  get current(): Rules {
    return this.#versions.at(-1) ?? assert.fail();
  }

  get shortestKeepMs(): number {
    return Math.min(...this.#versions.map(({ policy }) => policy.keepMs ?? Number.POSITIVE_INFINITY));
  }

  setPolicy(since: number, policy: PolicySettings): void {
    this.#versions.push({ ...this.current, since, policy });
  }

  setOverride(since: number, subject: string, settings: OverrideSettings | undefined): void {
    const { policy, overrides } = this.current;
    this.#versions.push({ since, policy, overrides: { ...overrides, [subject]: settings } });
  }

  recreate(since: number, policy: PolicySettings): void {
    this.#versions.push({ since, policy, overrides: {} });
  }

  /** The subject has never had an override. */
  erase(subject: string): void {
    for (const [at, version] of this.#versions.entries())
      this.#versions[at] = { ...version, overrides: { ...version.overrides, [subject]: undefined } };
  }

  resetClock(time: number): void {
    for (const version of this.#versions) version.since = Math.min(version.since, time);
  }

  maxBefore(subject: string, time: number): bigint {
    const { policy, overrides } =
      this.#versions.findLast(({ since }, at) => at === 0 || since < time) ?? assert.fail();
    return overrides[subject]?.max ?? policy.max;
  }

  /** Whether the period has been overdue at any time up to `time`. */
  isClosed({ end }: Pick<Span, "end">, time: number): boolean {
    return this.#versions.some(
      ({ since, policy: { lateMs = Number.POSITIVE_INFINITY } }, at) =>
        since <= time && end + lateMs <= Math.min(time, this.#versions[at + 1]?.since ?? time),
    );
  }

  /** The period of a subject without usage. Each calendar paints over the earlier ones from its start on. */
  calendarPeriod(subject: string, time: number): Span {
    let span: Span = { from: 0, until: 0, end: 0 };
    let [before, start]: [Calendar | undefined, number] = [undefined, 0];
    for (const version of this.#versions) {
      const calendar = findCalendar(version, subject);
      if (before !== undefined && calendar.per !== before.per) start = version.since;
      if (calendar.anchor !== before?.anchor) start = Math.min(start, calendar.anchoredAt ?? start);
      else if (calendar.per === before?.per) continue;
      before = calendar;
      const { from, until } = periodAt(calendar.per, time);
      span =
        start <= time
          ? { from: Math.max(from, start), until, end: until }
          : { ...span, until: Math.min(span.until, start) };
    }
    return span;
  }
}

interface Calendar {
  readonly per: string;
  readonly anchor?: string;
  readonly anchoredAt?: number;
}

function findCalendar({ policy, overrides }: Rules, subject: string): Calendar {
  const { unit = "month" } = policy;
  const { zone = policy.zone ?? "UTC", anchor = policy.anchor } = overrides[subject] ?? {};
  if (anchor === undefined) return { per: perOf(unit, zone) };
  const local = anchor.includes("T") ? findZone(zone).localTime(Date.parse(anchor)) : Date.parse(anchor);
  return {
    per: perOf(unit, zone, formatAnchor(local, unit)),
    anchor,
    anchoredAt: findZone(zone).firstReached(local),
  };
}
