/**
 * Finds a subject's period for an instant: the stored period that has it, or else the proposal, cut to fit between the stored
 * ones. New periods therefore never overlap another, whatever the front end proposes.
 */

import { defined } from "../../../base/index.ts";
import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import { tombstoneKey } from "../../storage/period-rows/row-ids.ts";
import type {
  InferredPeriod,
  PeriodBounds,
  PeriodProposal,
  StoredPeriod,
} from "../../storage/period-rows/types.ts";
import { LONGEST_PERIOD_MS } from "../../storage/periods/periods.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { longestPeriodMs, mayHaveExpired, readPast } from "../../storage/rules/past.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { LimitView } from "./view.ts";

export interface Located {
  readonly period: StoredPeriod;
  /** The periods that can have an event with this timestamp, beginning with `period`. */
  readonly covering: readonly StoredPeriod[];
  /** The periods just before and after, in which an event may have been reserved, or first sent with another timestamp or none. */
  readonly neighbours: readonly StoredPeriod[];
  /** Whether the IDs of events with this timestamp may be lost. */
  readonly isExpired: boolean;
}

export function periodKey({ policy, subject }: PolicySubject, name: string): string {
  return `${policy.name}:${subject}:${name}`;
}

/* These limits must be the same on all nodes. */
/** 31 days, and an hour for daylight saving time. */
const TRIAL_MS_MAX = (31 * 24 + 1) * 3_600_000;
/** The search for a name ignores tombstones after this many suffixes, so that it ends even if every hash has one. */
const TOMBSTONES_MAX = 1_000;

type PaidBounds = Pick<StoredPeriod, "paidFrom" | "paidUntil">;

/**
 * A new period joins the stored fragments of its proposal, unless a request has ended the last fragment in the past. After such an
 * end, it is the first fragment of another paid period.
 */
function findPaidBounds(from: number, proposal: PeriodProposal, near: readonly StoredPeriod[]): PaidBounds {
  const followsSpill = near.some(({ until, searchUntil }) => until === from && searchUntil > until);
  const joined = near.filter(
    (other) => other.paidFrom === proposal.from && (!followsSpill || other.from > from),
  );
  if (joined.length === 0) return followsSpill ? { paidFrom: from } : {};
  return { paidFrom: proposal.from, paidUntil: Math.max(...joined.map(({ until }) => until)) };
}

function emptyPeriod(
  view: AdoptionView,
  { name, from, until, nominalUntil }: PeriodBounds,
  { paidFrom, paidUntil }: PaidBounds = {},
): StoredPeriod {
  return {
    name,
    from,
    until,
    nominalUntil,
    searchFrom: from,
    searchUntil: until,
    latestAt: 0,
    clockResets: view.clockResets,
    expiresAt: undefined,
    isInferred: false,
    isEstimated: false,
    isStray: false,
    hadCounter: false,
    hasReferrals: false,
    hasExpired: false,
    hasLedger: false,
    paidFrom,
    paidUntil,
    spillUntil: undefined,
  };
}

export type AdoptionView = Pick<LimitView, "clockResets" | "counter" | "periods">;

/** The period of a counter that has none. Returns undefined if there is no such counter. */
export function adoptCounter(
  view: AdoptionView,
  owner: PolicySubject,
  bounds: InferredPeriod,
): StoredPeriod | undefined {
  const counter = view.counter(periodKey(owner, bounds.name));
  return (
    counter && {
      ...emptyPeriod(view, { ...bounds, nominalUntil: bounds.until }),
      searchFrom: bounds.searchFrom,
      expiresAt: counter.expiresAt,
      isInferred: true,
      hadCounter: true,
      // A period with estimated bounds passes on its ledger.
      hasLedger: view.periods.period(owner, bounds.name)?.hasLedger === true,
    }
  );
}

/** See estimated-periods.ts. Stores nothing, and returns undefined if the period has neither a row nor a counter. */
export function estimatePeriod(
  view: AdoptionView,
  key: PeriodKey,
  { from, until }: Pick<PeriodBounds, "from" | "until">,
): StoredPeriod | undefined {
  const { name } = key;
  const period =
    view.periods.period(key, name) ?? adoptCounter(view, key, { name, from, until, searchFrom: from });
  return period && { ...period, isEstimated: true };
}

/** Lives for one limit of one check, and stores nothing. */
export class SubjectPeriods {
  /** The periods that were inferred or cut for this limit. */
  readonly unstored: StoredPeriod[] = [];
  readonly #view: LimitView;
  readonly #owner: PolicySubject;

  constructor(view: LimitView, owner: PolicySubject) {
    this.#view = view;
    this.#owner = owner;
  }

  /** Returns undefined if the proposal lacks the bounds of a counter without a stored period. */
  locate(time: number, proposal: PeriodProposal, isEvent: boolean): Located | undefined {
    const named = isEvent ? undefined : this.#view.periods.period(this.#owner, proposal.name);
    if (named?.isInferred === false && named.from <= time && time < named.until)
      return { period: named, covering: [named], neighbours: [], isExpired: this.#hasLostIds(named) };
    if (!this.adopt(proposal)) return undefined;
    const near = this.#view.periods.near(this.#owner, time);
    for (const period of this.unstored) near.push(period);
    // Periods are usually stored in order, and `sort` is slow even for two.
    if (near.every((one, at) => at === 0 || (near[at - 1] as StoredPeriod).from < one.from)) near.reverse();
    else near.sort((a, b) => b.from - a.from);
    let stored: StoredPeriod | undefined;
    for (const one of near)
      if (
        one.from <= time &&
        time < one.until &&
        (stored === undefined || (stored.isInferred && !one.isInferred))
      )
        stored = one;
    const period = stored ?? this.#cut(time, proposal, near);
    const covering = [period];
    const neighbours: StoredPeriod[] = [];
    for (const one of near) {
      if (one === period) continue;
      if (one.searchFrom <= time && time < one.searchUntil) covering.push(one);
      else if (this.#isNeighbour(one, period, time)) neighbours.push(one);
    }
    const isExpired =
      covering.some((one) => this.#hasLostIds(one)) || this.#isForgotten(time, proposal, stored);
    // After a change of zone, an inferred period can have the wrong bounds, so the search for an event also goes by name.
    for (let at = 0; isEvent && at <= proposal.nearby.length; at++) {
      const other = this.#named(at === 0 ? proposal.name : (proposal.nearby[at - 1] as string));
      if (other?.isInferred && !neighbours.includes(other) && !covering.includes(other))
        neighbours.push(other);
    }
    return { period, covering, neighbours, isExpired };
  }

  /** Gives periods to the proposal's counters that have none, except strays. Returns false if the proposal lacks their bounds. */
  adopt({ name: own, nearby, inferred }: Pick<PeriodProposal, "name" | "nearby" | "inferred">): boolean {
    const isStored = this.#named(own) !== undefined;
    for (const name of isStored ? nearby : [own, ...nearby]) {
      const counter = this.#view.counter(periodKey(this.#owner, name));
      if (counter === undefined || this.#named(name) !== undefined) continue;
      if (this.#view.isStray({ ...this.#owner, name })) continue;
      const bounds = inferred.find((one) => one.name === name);
      if (bounds === undefined) return false;
      this.unstored.push(
        defined(adoptCounter(this.#view, this.#owner, bounds), "periods: the counter exists"),
      );
    }
    return true;
  }

  isClosed({ nominalUntil }: PeriodBounds): boolean {
    return closingTime(this.#owner.policy.closings, nominalUntil) <= this.#view.time;
  }

  /** `newPeriod` can leave a period of a few seconds, so all periods within `reachMs` count, even if they do not touch `own`. */
  #isNeighbour(other: StoredPeriod, own: StoredPeriod, time: number): boolean {
    const reachMs = longestPeriodMs(this.#owner.policy) / 3;
    const earliestEnd = Math.min(own.from, time - reachMs);
    if (!this.#view.behavior.searchesBothNeighbours)
      return other.searchFrom <= time && other.until >= earliestEnd;
    return other.searchUntil >= earliestEnd && other.searchFrom <= Math.max(own.until, time + reachMs);
  }

  #named(name: string): StoredPeriod | undefined {
    return (
      this.#view.periods.exactPeriod(this.#owner, name) ?? this.unstored.find((one) => one.name === name)
    );
  }

  #cut(time: number, proposal: PeriodProposal, near: readonly StoredPeriod[]): StoredPeriod {
    const { policy } = this.#owner;
    const { removedUntil, legacyUntil } = readPast(policy);
    const trialEnd = this.#findTrialEnd(proposal);
    let { name, from } = proposal;
    let until = trialEnd ?? proposal.until;
    for (const other of near) {
      if (other.until <= time) from = Math.max(from, other.until);
      else until = Math.min(until, other.from);
    }
    if (removedUntil <= time) {
      from = Math.max(from, removedUntil);
      // A removed period may have been invoiced under this name, so the new one gets a suffix. The margin allows for a change of zone.
      const namedSince =
        proposal.from - (proposal.mayCollide ? longestPeriodMs(policy) + LONGEST_PERIOD_MS.day : 0);
      const mayLackRow =
        proposal.mayCollide && mayHaveExpired(policy, [namedSince, time], this.#view.time, legacyUntil);
      if (mayLackRow || removedUntil > Math.max(0, namedSince)) name = `${name}~${from}`;
    }
    const tombstones = this.#view.behavior.retiresErasedNames ? TOMBSTONES_MAX : 0;
    // A stray was on no invoice, so its name is free once its counter is deleted.
    const isTaken = (tried: number): boolean =>
      (this.#named(name) ?? this.#view.periods.period(this.#owner, name))?.isStray === false ||
      this.#view.counter(periodKey(this.#owner, name)) !== undefined ||
      (tried < tombstones && this.#view.state(tombstoneKey(this.#owner, name)) !== undefined);
    for (let tried = 0; isTaken(tried); tried++) name = `${proposal.name}~${proposal.serial + tried}`;
    const bounds = { name, from, until, nominalUntil: trialEnd ?? proposal.nominalUntil };
    const period = emptyPeriod(
      this.#view,
      bounds,
      this.#view.behavior.sharesAllowances ? findPaidBounds(from, proposal, near) : {},
    );
    this.unstored.push(period);
    return period;
  }

  /** A month lasts until a scheduled new anchor within 31 days of its start, or a 30-day trial in February would get two allowances. */
  #findTrialEnd({ from, until, nominalUntil }: PeriodProposal): number | undefined {
    const { plans, behavior, time } = this.#view;
    const { policy, subject } = this.#owner;
    if (!behavior.stretchesTrials || policy.settings.unit !== "month" || !policy.plans) return undefined;
    // A month that another calendar has ended precedes the trial.
    const next = until < nominalUntil ? undefined : plans.scheduled(subject);
    // A change that is due counts as stored, so that the result does not depend on its timer.
    if (!next?.newPeriod || next.from <= Math.max(until, time) || next.from - from > TRIAL_MS_MAX)
      return undefined;
    const { plan, anchor } = plans.assignment(subject);
    const isMoved = next.anchor !== anchor && plans.plan(next.plan ?? plan)?.limits.has(policy.name);
    return isMoved ? next.from : undefined;
  }

  #hasLostIds(period: StoredPeriod): boolean {
    const { time } = this.#view;
    if (period.searchUntil > time) return false;
    if (this.#view.counter(periodKey(this.#owner, period.name)) !== undefined) return false;
    if (period.hasExpired || (period.expiresAt !== undefined && period.expiresAt <= time)) return true;
    // A counter that is deleted before it closes is on no invoice, so its events may be counted again.
    return period.hadCounter && this.isClosed(period);
  }

  /** Whether the instant may belong to a period of which no row is left. */
  #isForgotten(time: number, proposal: PeriodProposal, stored: StoredPeriod | undefined): boolean {
    const { policy } = this.#owner;
    const { removedUntil, legacyUntil } = readPast(policy);
    if (stored === undefined && time < removedUntil) return true;
    if (legacyUntil === 0) return false;
    return [proposal.nominalUntil, ...proposal.legacyEnds].some((end) => {
      // A stored period records when its counter expires. Only an expiry before the upgrade is unknown: cluster version 5 may
      // have created the counter again, without the IDs of its earlier events.
      const expiredBy = end === stored?.nominalUntil ? legacyUntil : this.#view.time;
      return (
        time < end && mayHaveExpired(policy, [end, end], Math.min(expiredBy, this.#view.time), legacyUntil)
      );
    });
  }
}
