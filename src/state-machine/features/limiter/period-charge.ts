/**
 * Chooses the period in which a limit counts. An event is always found again from its timestamp: it is either in a period that
 * covers the timestamp, or that period has a *referral* to it, a row that names the other period and lasts as long as its own.
 */

import type { PeriodProposal, StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime, periodClosed } from "../../storage/rules/closing.ts";
import { periodExpiry } from "../../storage/rules/past.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import { eventsDropped, eventTooLate, isExpiredPeriod } from "../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import { type Located, periodKey, SubjectPeriods } from "../books/subject-periods.ts";
import type { LimitView, LimitWriter } from "../books/view.ts";
import { findEvent } from "./limit-events.ts";
import type { OpenEvent } from "./meters.ts";
import type { Limit } from "./types.ts";

interface Choice {
  readonly target: { readonly key: string; readonly period: StoredPeriod };
  readonly event?: OpenEvent | undefined;
  readonly lateness?: CommandRefusal | undefined;
}

export interface PeriodWrites {
  /** Stores the inferred periods, even if the check is refused, so that the front end need not infer them again. */
  readonly adopt?: ((writer: LimitWriter) => void) | undefined;
  /** Stores the period in which the call has counted. It must follow the limit's meter. */
  readonly store?: ((writer: LimitWriter) => void) | undefined;
  /** Whether the event is recorded in another period than that of its timestamp, so that even a duplicate must `store`. */
  readonly needsReferral?: boolean | undefined;
}

export class PeriodCharge {
  readonly #view: LimitView;
  readonly #owner: PolicySubject;
  readonly #limit: Limit;
  readonly #periods: SubjectPeriods;

  constructor(view: LimitView, owner: PolicySubject, limit: Limit) {
    this.#view = view;
    this.#owner = owner;
    this.#limit = limit;
    this.#periods = new SubjectPeriods(view, owner);
  }

  /** Returns undefined if the front end must infer periods first. */
  open(proposal: PeriodProposal): (Choice & PeriodWrites) | undefined {
    const { at = this.#view.time, event: id } = this.#limit;
    const own = this.#periods.locate(at, proposal, id !== undefined);
    const choice =
      own &&
      (id === undefined
        ? { target: this.#target(own.period), lateness: this.#findLateness(own) }
        : this.#chooseForEvent(own, id));
    if (own === undefined || choice === undefined) return undefined;
    const { target, event, lateness }: Choice = choice;
    return {
      target,
      event,
      lateness,
      adopt: this.#periods.unstored.length > 0 ? this.#prepareAdoption() : undefined,
      needsReferral:
        event?.state === "recorded" &&
        this.#limit.at !== undefined &&
        lateness === undefined &&
        !own.covering.includes(target.period),
      store: (writer) => this.#store(writer, own, target),
    };
  }

  #prepareAdoption(): PeriodWrites["adopt"] {
    const inferred = this.#periods.unstored.filter(({ isInferred }) => isInferred);
    if (inferred.length === 0) return undefined;
    return (writer) => {
      for (const period of inferred) this.#update(writer, period, () => ({}));
    };
  }

  #chooseForEvent(own: Located, id: string): Choice | undefined {
    if (this.#owner.policy.settings.measure !== undefined) return this.#chooseForMeasure(own, id);
    const referrals: string[] = [];
    if (!own.isExpired) this.#addReferrals(referrals, own.covering, id);
    if (this.#view.behavior.searchesBothNeighbours) this.#addReferrals(referrals, own.neighbours, id);
    const found = this.#search(own, id, referrals);
    if (found.event.state !== "free") {
      // A settlement in another period needs a referral, which an expired period cannot keep.
      const isTraceable = own.covering.includes(found.target.period) || !this.#isExpired(own);
      return isTraceable ? found : { ...found, lateness: eventTooLate(own.period) };
    }
    if (referrals.length > 0)
      return { ...found, lateness: this.#findDropped(referrals) ?? eventTooLate(own.period) };
    const { running } = this.#limit;
    const lateness = this.#findLateness(own);
    if (running === undefined || lateness === undefined || isExpiredPeriod(lateness))
      return { target: found.target, event: found.event, lateness };
    const current = this.#periods.locate(this.#view.time, running, true);
    return current && this.#search(current, id, []);
  }

  /**
   * A user or a reading belongs to the period of its timestamp, so no other period is searched, and `ifClosed` moves nothing. A
   * refund must apply only once, even if a late request has since ended its period before that timestamp.
   */
  #chooseForMeasure(own: Located, id: string): Choice {
    const covering = this.#limit.cost < 0n ? own.covering : [own.period];
    const searched = { period: own.period, covering, neighbours: [], isExpired: own.isExpired };
    const { target, event } = this.#search(searched, id, []);
    return { target, event, lateness: this.#findLateness(searched) };
  }

  #addReferrals(referrals: string[], periods: readonly StoredPeriod[], id: string): void {
    for (const period of periods) {
      const name = period.hasReferrals && this.#view.periods.referral(this.#owner, period.name, id);
      if (name) referrals.push(name);
    }
  }

  #search({ period, covering, neighbours }: Located, id: string, referrals: readonly string[]) {
    const targets: [Choice["target"], ...Choice["target"][]] = [this.#target(period)];
    for (const other of covering) if (other !== period) targets.push(this.#target(other));
    for (const name of referrals)
      targets.push(this.#target(this.#view.periods.period(this.#owner, name) ?? period));
    for (const other of neighbours) targets.push(this.#target(other));
    const closesAt = (until: number): number => closingTime(this.#owner.policy.closings, until);
    const found = findEvent(this.#view, { id, given: this.#limit.at }, targets, closesAt);
    // If the policy got `expires` after the reservation, settling could give the counter a TTL in the past, and delete it.
    const isOverdue = found.event.state === "held" && this.#isOverdue(found.target.period);
    return isOverdue ? { ...found, lateness: eventTooLate(found.target.period) } : found;
  }

  #target(period: StoredPeriod): Choice["target"] {
    return { key: periodKey(this.#owner, period.name), period };
  }

  /** If a period is both closed and expired, reports the expiry: its IDs are gone, so the event may be a duplicate. */
  #findLateness(own: Located): CommandRefusal | undefined {
    if (this.#isExpired(own)) return eventTooLate(own.period);
    const isClosed = this.#periods.isClosed(own.period);
    if (!isClosed && !this.#mayPrecedeClockReset()) return undefined;
    const searched = this.#limit.event === undefined ? [] : [...own.covering, ...own.neighbours];
    const dropped = this.#findDropped(searched.map(({ name }) => name));
    return dropped ?? (isClosed ? periodClosed(own.period) : undefined);
  }

  /** An unknown ID may be a duplicate if one of the periods with these names has dropped its events. */
  #findDropped(names: readonly string[]): CommandRefusal | undefined {
    const keys = names.map((name) => periodKey(this.#owner, name));
    const key = keys.find((one) => this.#view.hasDroppedEvents(one));
    return key === undefined ? undefined : eventsDropped(key);
  }

  /**
   * A clock that was ahead can have dropped the events of a period that its reset opens again. An event from after the reset is new,
   * but a distinct ID may have been counted at any time.
   */
  #mayPrecedeClockReset(): boolean {
    if (this.#view.clockResets === 0) return false;
    const { past, settings } = this.#owner.policy;
    const { at = Infinity } = this.#limit;
    return settings.measure === "distinct" || at < (past?.resets.at(-1)?.time ?? Infinity);
  }

  #isExpired({ period, isExpired }: Located): boolean {
    return isExpired || this.#isOverdue(period);
  }

  #isOverdue(period: StoredPeriod): boolean {
    const { time } = this.#view;
    return period.until <= time && (this.#expiryAfterWrite(period) ?? Number.POSITIVE_INFINITY) <= time;
  }

  #expiryAfterWrite({ name, nominalUntil }: StoredPeriod): number | undefined {
    const counter = this.#view.counter(periodKey(this.#owner, name));
    return counter?.expiresAt ?? periodExpiry(this.#owner.policy, nominalUntil);
  }

  #store(writer: LimitWriter, own: Located, { key, period }: Choice["target"]): void {
    const counter = this.#view.counter(key);
    if (counter === undefined) return;
    const { at, event: id } = this.#limit;
    const isUpToDate = period.hadCounter && !period.hasExpired && period.expiresAt === counter.expiresAt;
    if (!isUpToDate || (at ?? 0) > this.#view.time)
      this.#update(writer, period, () => ({
        hadCounter: true,
        hasExpired: false,
        expiresAt: counter.expiresAt,
      }));
    if (id === undefined || at === undefined || own.covering.includes(period)) return;
    this.#update(writer, own.period, (before) => ({
      hasReferrals: true,
      expiresAt: before.hasReferrals ? before.expiresAt : this.#expiryAfterWrite(before),
    }));
    writer.putReferral(this.#owner, { name: own.period.name, id, target: period.name });
  }

  /** Starts from the stored row, which another limit of the same check may have changed. */
  #update(
    writer: LimitWriter,
    period: StoredPeriod,
    change: (before: StoredPeriod) => Partial<StoredPeriod>,
  ): StoredPeriod {
    const stored = this.#view.periods.exactPeriod(this.#owner, period.name);
    const before = stored ?? period;
    const changes = change(before);
    const { at = 0 } = this.#limit;
    const isLatest =
      at > Math.max(this.#view.time, before.latestAt) && at >= before.from && at < before.until;
    const names = Object.keys(changes) as (keyof StoredPeriod)[];
    if (stored !== undefined && !isLatest && names.every((name) => changes[name] === stored[name]))
      return stored;
    const after = { ...before, ...changes, latestAt: isLatest ? at : before.latestAt };
    writer.putPeriod(this.#owner, after);
    return after;
  }
}
