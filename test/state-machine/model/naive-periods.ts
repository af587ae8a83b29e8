/**
 * The stored periods of one policy in the naive model: one list, which every lookup scans. Bounds and names come from the
 * model's own calendars. A command's proposal only describes the counters that have no stored period, and says whether
 * a name may have been used before.
 */

import type { NamedPeriod } from "../../../src/state-machine/features/billing/named-periods.ts";
import { LONGEST_PERIOD_MS, type PeriodProposal, type PeriodUnit } from "../../../src/state-machine/index.ts";
import { type Era, findCalendarPeriod } from "./naive-calendars.ts";
import type { Counter } from "./naive-events.ts";
import type { MeasureCase } from "./naive-measures.ts";
import type { PlanCase } from "./naive-plans.ts";

/** The rules of payload format 5, which the model reports when they decide an outcome. */
export const PERIOD_CASES = [
  "periods stored",
  "periods cut to fit",
  "periods with a numbered name",
  "periods adopted",
  "periods ended by newPeriod",
  "newPeriod repeated",
  "rules patched",
  "deleted policies adopted",
  "checks under the limit of an ended period",
  "buckets drained at a raised rate",
  "events moved to the running period",
  "events found through a referral",
  "holds that last for their window",
  "usage that replaced the hold of a window",
  "usage that a window ignored",
] as const;

/** These rules need days, or direct changes of counters, so the simulator does not reach them. */
export const EXPIRY_CASES = [
  "periods removed",
  "checks in a period that has lost its IDs",
  "windows that got their TTL back",
] as const;

export type PeriodCase = (typeof PERIOD_CASES | typeof EXPIRY_CASES)[number];

/** naive-drops.ts lists these with its own cases. */
type DroppedIdCase =
  "events refused next to dropped events" | "events refused in an open period with dropped events";

export interface NaivePeriod {
  /** The policy and the subject. */
  readonly base: string;
  readonly key: string;
  readonly from: number;
  until: number;
  /** The end from which the period closes and expires. */
  nominalUntil: number;
  /** The range of its events' timestamps. */
  readonly stamps: { readonly from: number; until: number };
  readonly timestamps: number[];
  /** False if `timestamps` may be incomplete, as in an adopted period or after a clock reset. */
  knowsTimestamps: boolean;
  readonly isAdopted: boolean;
  /** Set if an increment has stored it. Only its key finds it then. */
  readonly isEstimated?: boolean;
  /** Set if an increment has created its counter on a calendar that the subject had left. */
  isStray?: boolean;
  /** Set once an increment has needed a ledger. A new grant ignores an estimated period without one. */
  hasLedger?: boolean;
  /** The bounds of the paid period, if other stored periods may have some of its usage. */
  paidFrom?: number | undefined;
  paidUntil?: number | undefined;
  /** The end of the paid period to which the usage from after `until` belongs. */
  spillUntil?: number | undefined;
  /** From payload format 12: the time between a `newPeriod` request and the end that it has set, if that is at most five minutes. */
  ending?: { readonly from: number; readonly until: number } | undefined;
  hadCounter: boolean;
  expiry: number;
  hasExpired: boolean;
  /** When an entry next checks whether the period can be removed. */
  sweepAt: number;
  /** By the ID of the event. */
  readonly referrals: Map<string, NaivePeriod>;
}

/** One limit of a check. */
export interface PeriodRequest {
  readonly base: string;
  readonly eras: readonly Era[];
  readonly now: number;
  readonly at: number | undefined;
  readonly event: string | undefined;
  readonly keepMs: number;
  /** Whether the rules of payload format 6 apply. */
  readonly hasSubscriptions: boolean;
  readonly proposal: PeriodProposal;
  readonly running: PeriodProposal | undefined;
  /** Where an event's ID is searched. Only `near` lets `running` move the event. */
  readonly search: "near" | "covering" | "own";
  /** The start of a scheduled new period with another anchor, if a month may last until then. */
  readonly trialEnd: number | undefined;
  /** Whether an erased period had this key. */
  isRetired(key: string): boolean;
  isStray(key: string): boolean;
  isClosed(period: NaivePeriod): boolean;
  hasEvent(period: NaivePeriod): boolean;
}

interface Placement {
  readonly period: NaivePeriod;
  readonly isExpired: boolean;
  /** Stores the adopted periods, and that of a counted call. */
  save(isCounted: boolean): void;
  /** Whether the timestamp lies in another period, which can still keep a referral. */
  readonly isElsewhere: boolean;
}

const NEVER = Number.POSITIVE_INFINITY;
/** 31 days and an hour. */
const LONGEST_TRIAL_MS = 745 * 3_600_000;

export class NaivePeriods {
  readonly stored: Set<NaivePeriod> = new Set();
  /** Counters without a stored period were written until this time. */
  legacyUntil: number = NEVER;
  /** The `expires` and `lateEvents` of each change of the policy. */
  readonly retentions: { since: number; readonly keepMs: number; readonly lateMs: number | undefined }[] = [];
  readonly #lengthMs: number;
  readonly #counter: (key: string) => Counter | undefined;
  readonly #note: (
    name: PeriodCase | PlanCase | DroppedIdCase | MeasureCase | "erased names avoided",
    isReached?: boolean,
  ) => void;
  hasExpiredCounters = false;
  #removedUntil = 0;
  /** The time to which the clock was last reset. */
  #resetAt = NEVER;

  constructor(
    unit: PeriodUnit,
    counter: (key: string) => Counter | undefined,
    note: (
      name: PeriodCase | PlanCase | DroppedIdCase | MeasureCase | "erased names avoided",
      isReached?: boolean,
    ) => void,
  ) {
    this.#lengthMs = LONGEST_PERIOD_MS[unit];
    this.#counter = counter;
    this.#note = note;
  }

  endLegacy(now: number): void {
    if (this.legacyUntil === NEVER) this.legacyUntil = now;
  }

  /** A period is removed one period after the entry that finds its counter expired. */
  sweep(now: number, only?: string): void {
    for (const period of this.stored) {
      if (period.sweepAt > now || period.key !== (only ?? period.key)) continue;
      const counter = this.#counter(period.key);
      const noticedAt = period.hasExpired ? period.expiry : now;
      period.hasExpired ||= counter === undefined;
      this.hasExpiredCounters ||= period.hadCounter && counter === undefined;
      period.sweepAt = counter
        ? (counter.expiry ?? now + LONGEST_PERIOD_MS.month)
        : Math.max(noticedAt, period.stamps.until) + this.#lengthMs;
      if (period.sweepAt > now) continue;
      this.#note("periods removed");
      this.stored.delete(period);
      this.#removedUntil = Math.max(this.#removedUntil, period.stamps.until);
    }
  }

  /** @param bounds - those of a counter that has no stored period. */
  findOrAdopt(
    base: string,
    key: string,
    bounds: NamedPeriod["inferred"],
    now: number,
  ): NaivePeriod | undefined {
    const known = this.#list(base).find((period) => period.key === key);
    if (known !== undefined || bounds === undefined) return known ?? this.find(key);
    const period = adoptedPeriod(base, key, bounds, NEVER);
    this.add(period, now);
    return period;
  }

  find(key: string): NaivePeriod | undefined {
    return [...this.stored].find((period) => period.key === key);
  }

  /** Replaces an estimate of the period. */
  add(period: NaivePeriod, now: number): void {
    const estimate = this.find(period.key);
    if (estimate !== undefined && estimate !== period)
      this.#note("estimated periods adopted", this.stored.delete(estimate));
    this.stored.add(period);
    this.endLegacy(now);
  }

  backdate(time: number): void {
    this.#resetAt = time;
    this.legacyUntil = Math.min(this.legacyUntil, time);
    this.#removedUntil = Math.min(this.#removedUntil, time);
  }

  endPaid(base: string, end: number, closedUpTo: number): void {
    for (const period of this.near(base, [end]).filter(({ nominalUntil }) => nominalUntil > closedUpTo))
      if (period.from < end && end < (period.paidUntil ?? 0)) period.paidUntil = end;
      else if (period.until < end && end < (period.spillUntil ?? 0)) period.spillUntil = end;
  }

  /** Returns the new ends. */
  endRunning(base: string, now: number, remembers: boolean): number[] {
    const ends: number[] = [];
    for (const period of this.#list(base)) {
      const end = Math.max(now, ...period.timestamps) + 1;
      if (!contains(period, now) || !contains(period, end)) continue;
      this.#note("periods ended by newPeriod");
      period.until = end;
      period.nominalUntil = end;
      if (period.knowsTimestamps) period.stamps.until = end;
      period.ending = remembers && end - now <= 300_000 ? { from: now, until: end } : undefined;
      ends.push(end);
    }
    return ends;
  }

  /** When a plan or an override that is dated `time` starts. */
  changeStart(base: string, time: number): number {
    const endings = this.#list(base).flatMap(({ ending }) => ending ?? []);
    return Math.max(time, ...endings.filter(({ from }) => from <= time).map(({ until }) => until));
  }

  running(base: string, now: number): NaivePeriod | undefined {
    return this.#list(base).find((period) => contains(period, now));
  }

  /** The periods that a change at one of these times reaches. */
  near(base: string, times: readonly number[]): NaivePeriod[] {
    return this.#list(base).filter(({ from }) =>
      times.some((time) => from >= time - 2 * this.#lengthMs && from <= time + this.#lengthMs),
    );
  }

  /** Returns whether a period has got shorter. The periods that end by `closedUpTo` are closed. */
  endAt(base: string, end: number, now: number, closedUpTo: number, isScheduled: boolean): boolean {
    let hasEnded = false;
    this.endPaid(base, end, closedUpTo);
    for (const period of this.#list(base)) {
      if (period.from >= end || period.until < end || period.nominalUntil <= closedUpTo) continue;
      const nominalUntil = Math.min(period.nominalUntil, isScheduled ? NEVER : Math.max(end, now + 1));
      if (period.until === end && period.nominalUntil === nominalUntil) continue;
      hasEnded ||= period.until > end;
      Object.assign(period, { until: end, nominalUntil });
      const counted = Math.max(end - 1, now, ...period.timestamps) + 1;
      if (period.knowsTimestamps) period.stamps.until = Math.min(period.stamps.until, counted);
    }
    return hasEnded;
  }

  /** Lets the last period that began within the bounds reach their end, unless it is closed or would expire too early. */
  prolong(base: string, bounds: { from: number; until: number }, closedUpTo: number, keepMs = 0): void {
    const fragments = latestFirst(this.#list(base)).filter(({ from }) => contains(bounds, from));
    for (const fragment of fragments) fragment.paidFrom = bounds.from;
    for (const period of this.#list(base).filter(({ nominalUntil }) => nominalUntil > closedUpTo))
      if (fragments.includes(period)) [period.paidUntil, period.spillUntil] = [bounds.until, undefined];
      else if (period.until === bounds.from && contains(period.stamps, bounds.from))
        [period.paidUntil, period.spillUntil] = [undefined, bounds.until];
    const [last] = fragments;
    if (!last || last.isAdopted || last.until >= bounds.until) return;
    if (last.nominalUntil <= closedUpTo || last.expiry < bounds.until + keepMs) return;
    last.until = bounds.until;
    last.nominalUntil = Math.max(last.nominalUntil, bounds.until);
    last.stamps.until = Math.max(last.stamps.until, bounds.until);
  }

  /** Returns whether a period has got longer. */
  resume(base: string, end: number): boolean {
    const later = this.#list(base).flatMap(({ from }) => (from >= end ? from : []));
    const ended = this.#list(base).filter(({ until }) => until === end);
    for (const period of ended) {
      period.until = Math.max(end, Math.min(period.nominalUntil, ...later));
      period.stamps.until = Math.max(period.stamps.until, period.until);
    }
    return ended.some(({ until }) => until > end);
  }

  /** Returns undefined if the command lacks the bounds of a counter without a stored period. */
  place(request: PeriodRequest): Placement | undefined {
    const { base, now, at = now, event, proposal, running } = request;
    const known = this.#list(base);
    // A call without an event consults no other period if the period of its calendar is stored.
    const plain = known.find(
      (one) => !one.isAdopted && one.key === `${base}:${proposal.name}` && contains(one, at),
    );
    const isDirect = event === undefined && plain !== undefined;
    if (!isDirect && !this.#adopt(request, known, proposal)) return undefined;
    const withRunning = [...known];
    if (running !== undefined && !this.#adopt(request, withRunning, running)) return undefined;
    const own = this.#periodAt(request, known, at);
    const covering = isDirect
      ? [own]
      : [own, ...latestFirst(known).filter(({ stamps }) => contains(stamps, at))];
    const hasLostIds =
      covering.some((one) => this.#hasLostIds(request, one)) ||
      (!isDirect && this.#isForgotten(request, own, known.includes(own)));
    this.#note("checks in a period that has lost its IDs", hasLostIds);
    const isExpired = hasLostIds || Math.max(own.until, this.#expiryAfterWrite(request, own)) <= now;
    const recent = this.#recent(request, known, own, at, proposal);
    const neighbours = request.hasSubscriptions ? recent.filter((one) => !covering.includes(one)) : [];
    const referred = [...(hasLostIds ? [] : covering), ...neighbours].flatMap(
      ({ referrals }) => referrals.get(event ?? "") ?? [],
    );
    const searched = { near: [...covering, ...referred, ...recent], covering, own: [own] }[request.search];
    let found = searched.find(request.hasEvent);
    this.#note("IDs of another period counted again", !found && recent.some(request.hasEvent));
    this.#note("events found through a referral", found !== undefined && referred.includes(found));
    const mayBeDropped =
      !found &&
      this.#mayBeDropped(request, own, request.search === "near" ? [...covering, ...recent] : searched);
    const moves =
      !mayBeDropped &&
      !found &&
      request.search === "near" &&
      running !== undefined &&
      referred.length === 0 &&
      !isExpired &&
      request.isClosed(own);
    if (moves) {
      const others = [...withRunning, own];
      const current = this.#periodAt({ ...request, proposal: running }, others, now);
      found =
        [current, ...this.#recent(request, others, current, now, running)].find(request.hasEvent) ?? current;
    }
    const period = found ?? own;
    const isOverdue = Math.max(period.until, this.#expiryAfterWrite(request, period)) <= now;
    const save = (isCounted: boolean): void => {
      for (const one of moves ? withRunning : known) if (!this.stored.has(one)) this.#store(request, one);
      if (!isCounted || this.#counter(period.key) === undefined) return;
      this.#note("events moved to the running period", moves);
      const target = this.#count(request, period);
      if (request.at !== undefined && !covering.includes(period)) this.#refer(request, own, target);
    };
    return {
      period,
      isExpired: found
        ? isOverdue || (isExpired && !covering.includes(found))
        : isExpired || referred.length > 0 || mayBeDropped,
      save,
      isElsewhere: request.at !== undefined && !isExpired && !covering.includes(period),
    };
  }

  /** Only a clock reset leaves dropped events next to an open period, and events from after the reset are new. */
  #mayBeDropped(request: PeriodRequest, own: NaivePeriod, searched: readonly NaivePeriod[]): boolean {
    const { event, at = NEVER } = request;
    if (event === undefined || !searched.some(({ key }) => this.#counter(key)?.dropped)) return false;
    const isClosed = request.isClosed(own);
    this.#note("events refused next to dropped events", isClosed);
    this.#note("events refused in an open period with dropped events", !isClosed && at < this.#resetAt);
    return isClosed || at < this.#resetAt;
  }

  #list(base: string): NaivePeriod[] {
    return [...this.stored].filter((period) => period.base === base && !period.isEstimated);
  }

  #adopt(request: PeriodRequest, known: NaivePeriod[], proposal: PeriodProposal): boolean {
    for (const name of [proposal.name, ...proposal.nearby]) {
      const key = `${request.base}:${name}`;
      const counter = this.#counter(key);
      if (counter === undefined || known.some((period) => period.key === key)) continue;
      const isStray = request.isStray(key);
      this.#note("strays that a check passed over", isStray);
      if (isStray) continue;
      const bounds = proposal.inferred.find((period) => period.name === name);
      if (bounds === undefined) return false;
      known.push(adoptedPeriod(request.base, key, bounds, counter.expiry ?? NEVER));
    }
    return true;
  }

  /** The known period with an instant, or else the part of the calendar's period that is free around the instant. */
  #periodAt(
    { base, eras, now, proposal, hasSubscriptions, trialEnd = 0, isRetired }: PeriodRequest,
    known: readonly NaivePeriod[],
    time: number,
  ): NaivePeriod {
    const having = latestFirst(known).filter((period) => contains(period, time));
    const found = having.find(({ isAdopted }) => !isAdopted) ?? having[0];
    if (found !== undefined) return found;
    const month = findCalendarPeriod(eras, time);
    const isTrial =
      month.until === month.nominalUntil &&
      month.until < trialEnd &&
      trialEnd <= month.from + LONGEST_TRIAL_MS;
    this.#note("trials stretched", isTrial);
    const wanted = isTrial ? { ...month, until: trialEnd, nominalUntil: trialEnd } : month;
    const borders = [this.#removedUntil, ...[wanted, ...known].flatMap((one) => [one.from, one.until])];
    const from = Math.max(...borders.filter((border) => border <= time));
    const until = Math.min(...borders.slice(1).filter((border) => border > time));
    const namedSince = wanted.from - (proposal.mayCollide ? this.#lengthMs + LONGEST_PERIOD_MS.day : 0);
    const plain = `${base}:${wanted.name}`;
    // The key of a removed period may be on an invoice.
    const mayRepeat =
      namedSince < this.#removedUntil ||
      (proposal.mayCollide && this.#mayHaveLost({ from: namedSince, until: time + 1 }, now));
    let key = mayRepeat && this.#removedUntil <= time ? `${plain}~${from}` : plain;
    const taken = [...known, ...this.stored].filter(({ isStray }) => !isStray).map((period) => period.key);
    this.#note("erased names avoided", isRetired(key));
    for (let number = proposal.serial; taken.includes(key) || this.#counter(key) || isRetired(key); number++)
      key = `${plain}~${number}`;
    this.#note("periods cut to fit", from !== wanted.from || until !== wanted.until);
    const followsCut = known.some((one) => one.until === from && contains(one.stamps, from));
    const fragments = known.filter((one) => one.paidFrom === wanted.from && (one.from > from || !followsCut));
    const paid =
      fragments.length > 0
        ? { paidFrom: wanted.from, paidUntil: Math.max(...fragments.map((one) => one.until)) }
        : followsCut && { paidFrom: from };
    const period = emptyPeriod(base, { key, from, until, nominalUntil: wanted.nominalUntil });
    return { ...period, ...(hasSubscriptions && paid) };
  }

  /** The periods that can have the timestamp, their neighbours, and the adopted ones, whose bounds may be wrong. */
  #recent(
    { hasSubscriptions }: PeriodRequest,
    known: readonly NaivePeriod[],
    own: NaivePeriod,
    time: number,
    { name, nearby }: PeriodProposal,
  ): NaivePeriod[] {
    const begun = latestFirst(known).filter(({ stamps }) => stamps.from <= time);
    const upcoming = latestFirst(known).filter(
      ({ stamps: { from } }) => from <= own.until || 3 * (from - time) <= this.#lengthMs,
    );
    const isRecent = (end: number): boolean => end >= own.from || 3 * (time - end) <= this.#lengthMs;
    return [
      ...begun.filter(({ stamps }) => time < stamps.until),
      ...(hasSubscriptions
        ? upcoming.filter(({ stamps }) => isRecent(stamps.until))
        : begun.filter(({ until }) => isRecent(until))),
      ...[name, ...nearby].flatMap((one) =>
        known.filter(({ key, isAdopted }) => isAdopted && key === `${own.base}:${one}`),
      ),
    ];
  }

  #hasLostIds({ now, isClosed }: PeriodRequest, period: NaivePeriod): boolean {
    if (now < period.stamps.until) return false;
    const hasExpired = period.hasExpired || period.expiry <= now;
    if (this.#counter(period.key) !== undefined) return false;
    return hasExpired || (period.hadCounter && isClosed(period));
  }

  /** Whether a removed period, or an expired counter without a stored period, may have had the timestamp. */
  #isForgotten({ now, at = now, proposal }: PeriodRequest, own: NaivePeriod, isKnown: boolean): boolean {
    if (!isKnown && at < this.#removedUntil) return true;
    return [proposal.nominalUntil, ...proposal.legacyEnds].some((end) => {
      const by = isKnown && end === own.nominalUntil ? Math.min(now, this.legacyUntil) : now;
      return at < end && this.#mayHaveLost({ from: end, until: end + 1 }, by);
    });
  }

  /** Whether a counter without a stored period can have had one of these ends, and have expired by `time`. */
  #mayHaveLost(ends: NaivePeriod["stamps"], time: number): boolean {
    const retentions = this.retentions.filter(({ since }) => since <= this.legacyUntil);
    return retentions.some(({ since, keepMs }, position) => {
      const lastEnd = (retentions[position + 1]?.since ?? this.legacyUntil) + 2 * this.#lengthMs;
      const end = Math.max(ends.from, since - keepMs + 1);
      return contains(ends, end) && end <= lastEnd && end + keepMs <= time;
    });
  }

  #expiryAfterWrite({ keepMs }: PeriodRequest, { key, nominalUntil }: NaivePeriod): number {
    return this.#counter(key)?.expiry ?? nominalUntil + keepMs;
  }

  /** Another limit of the same check may have stored the period already. */
  #store({ base, now, at = now }: PeriodRequest, wanted: NaivePeriod): NaivePeriod {
    const period = this.#list(base).find(({ key }) => key === wanted.key) ?? wanted;
    if (!this.stored.has(period)) {
      this.#note(period.isAdopted ? "periods adopted" : "periods stored");
      this.#note("periods with a numbered name", period.key.includes("~"));
    }
    this.add(period, now);
    if (at > now && contains(period, at)) period.timestamps.push(at);
    return period;
  }

  #count(request: PeriodRequest, wanted: NaivePeriod): NaivePeriod {
    const period = this.#store(request, wanted);
    const expiry = this.#counter(period.key)?.expiry ?? NEVER;
    if (period.hasExpired || expiry !== period.expiry) setExpiry(period, expiry);
    period.hadCounter = true;
    period.hasExpired = false;
    return period;
  }

  #refer(request: PeriodRequest, own: NaivePeriod, target: NaivePeriod): void {
    const period = this.#store(request, own);
    if (period.referrals.size === 0) setExpiry(period, this.#expiryAfterWrite(request, period));
    period.referrals.set(request.event ?? "", target);
  }
}

function contains({ from, until }: NaivePeriod["stamps"], time: number): boolean {
  return from <= time && time < until;
}

function latestFirst(periods: readonly NaivePeriod[]): NaivePeriod[] {
  return periods.toSorted((a, b) => b.from - a.from);
}

export function setExpiry(period: NaivePeriod, expiry: number): void {
  period.expiry = expiry;
  period.sweepAt = expiry;
}

function emptyPeriod(
  base: string,
  bounds: Pick<NaivePeriod, "key" | "from" | "until" | "nominalUntil">,
): NaivePeriod {
  const stamps = { from: bounds.from, until: bounds.until };
  const flags = { knowsTimestamps: true, isAdopted: false, hadCounter: false, hasExpired: false };
  const times = { expiry: NEVER, sweepAt: NEVER };
  return { base, ...bounds, stamps, ...flags, ...times, timestamps: [], referrals: new Map() };
}

export function adoptedPeriod(
  base: string,
  key: string,
  { from, until, searchFrom }: NonNullable<NamedPeriod["inferred"]>,
  expiry: number,
): NaivePeriod {
  const period = emptyPeriod(base, { key, from, until, nominalUntil: until });
  setExpiry(period, expiry);
  const flags = { isAdopted: true, hadCounter: true, knowsTimestamps: false };
  return { ...period, stamps: { from: searchFrom, until }, ...flags };
}
