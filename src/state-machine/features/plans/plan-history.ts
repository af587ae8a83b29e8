/** The plans that one subject has had. Requests with `asOf` can enter it in any order, and leave the same history. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { ASSIGNMENT_SET, subjectSeries } from "../../storage/period-rows/row-ids.ts";
import { Series } from "../../storage/period-rows/series.ts";
import type { MaxChange } from "../../storage/period-rows/types.ts";
import { PLANS, type PlanRows } from "../../storage/rules/plan-rows.ts";
import { type Assignment, assignmentAt, type Plan } from "../../storage/rules/plan-types.ts";
import type { Policy, Stamp } from "../../storage/rules/types.ts";
import type { Digest } from "../../storage/tables/packed-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { CLOCK_ERROR_MS, findChangeStart } from "../books/period-writes.ts";

/** A request enters the history only if fewer changes than this are later. It must be the same on all nodes. */
const RECENT_MAX = 32;

/** Returns 0 for a time that a wrong clock has left far ahead. */
function toPast(time: number | undefined, now: number): number {
  return time === undefined || time > now + CLOCK_ERROR_MS ? 0 : Math.min(time, now);
}

export class PlanHistory {
  readonly #workingSet: WorkingSet;
  readonly #policies: readonly Policy[];
  readonly #plans: PlanRows;
  readonly #subject: string;
  readonly #series: Series;

  /** @param policies - the policies in which an ending period delays a change. */
  constructor(workingSet: WorkingSet, subject: string, policies: readonly Policy[] = []) {
    this.#workingSet = workingSet;
    this.#policies = policies;
    this.#plans = workingSet.rows(PLANS);
    this.#subject = subject;
    this.#series = new Series(workingSet.rows(PERIODS), ASSIGNMENT_SET, subjectSeries(subject));
  }

  /** The latest of the subject's recent plans. Its `plan` is undefined if that plan is deleted. */
  lastPlan(): { readonly plan: Plan | undefined } | undefined {
    const id = this.#recent().findLast(({ after }) => after !== undefined)?.after;
    return id === undefined ? undefined : { plan: this.#plans.withId(id) };
  }

  /** The existing plan to which the anchor and zone of a subject without a plan belong. */
  calendarPlan({ plan, anchor, zone }: Assignment): Plan | undefined {
    return plan === undefined && (anchor ?? zone) !== undefined ? this.lastPlan()?.plan : undefined;
  }

  /** The time from which a change that is dated `time` applies. It can be in the future. See {@link findChangeStart}. */
  findStart(time: number): number {
    const owners = this.#policies.map((policy) => ({ policy, subject: this.#subject }));
    return Math.max(time, ...owners.map((owner) => findChangeStart(this.#workingSet, owner, time)));
  }

  /** Whether a later request has arrived than one that is dated `time`. Both may have the same start. */
  isOutdated(time: number, now: number): boolean {
    return time < this.lastAsOf(now) || this.findStart(time) < this.lastRequest(now);
  }

  /** The `asOf` of the latest request, or 0. Its plan can start later, at its anchor. */
  lastAsOf(now: number): number {
    return toPast(this.#plans.assignment(this.#subject).asOf, now);
  }

  /** The time from which the latest request applies, or 0. */
  lastRequest(now: number): number {
    const recorded = this.#recent().findLast(({ isScheduled }) => !isScheduled)?.since;
    const asOf = this.lastAsOf(now);
    return Math.max(toPast(recorded, this.findStart(now)), asOf && this.findStart(asOf));
  }

  /** The time of the first request after `time`, which ends the effect of a request with that `asOf`. */
  nextRequest(time: number, now: number): number {
    const recorded = this.#recent().find(({ since, isScheduled }) => since > time && !isScheduled)?.since;
    const last = this.lastRequest(now);
    return Math.min(recorded ?? Number.POSITIVE_INFINITY, last > time ? last : Number.POSITIVE_INFINITY);
  }

  /** The existing plans that the subject has had from `time` on, as far as a request can replace them. */
  plansSince(time: number): Plan[] {
    const recent = this.#recent();
    const first = Math.max(
      0,
      recent.findLastIndex(({ since }) => since <= time),
    );
    return recent.slice(first).flatMap(({ after }) => this.#plans.withId(after) ?? []);
  }

  /** @param dated - undefined stores the change as cluster version 6 does. */
  append(
    totals: Digest,
    stamp: Stamp,
    plan: string | undefined,
    dated?: Pick<MaxChange, "madeAt" | "isScheduled">,
  ): void {
    // A wrong clock or `newPeriod` can date a change ahead, and the search needs the times in order.
    this.#series.backdate(totals, stamp.since);
    this.#series.append(totals, {
      ...stamp,
      before: undefined,
      after: this.#id(plan),
      ...(dated && { ...dated, plan }),
    });
  }

  planAt(time: number): string | undefined {
    const change = this.#series.lastBefore(time + 1);
    return change?.plan ?? this.#plans.withId(change?.after)?.name;
  }

  /**
   * Makes a subscription, as it was at `since`, the history until the next request.
   * @param stamp - has the current time.
   * @param since - a result of {@link findStart}.
   * @returns whether the plan of any time has changed.
   */
  enter(totals: Digest, stamp: Stamp, since: number, described: Assignment): boolean {
    const now = stamp.since;
    const until = this.nextRequest(since, now);
    const latest = this.findStart(now);
    const current = this.#series.lastBefore(latest + 1)?.after;
    this.#series.backdate(totals, latest);
    // A plan that was dated further ahead now applies earlier.
    let hasChanged = this.#series.lastBefore(latest + 1)?.after !== current;
    const later = this.#recent().filter((change) => change.since > since);
    if (later.length >= RECENT_MAX) return hasChanged;
    const insert = (
      time: number,
      isScheduled: boolean,
      { after, plan }: Pick<MaxChange, "after" | "plan">,
    ): void => {
      const last = this.#series.lastBefore(time + 1);
      const isKnown = isScheduled || (last?.since === time && !last.isScheduled);
      hasChanged ||= last?.after !== after;
      if (!isKnown || last?.after !== after)
        this.#series.insert(totals, {
          ...stamp,
          since: time,
          before: undefined,
          after,
          madeAt: now,
          isScheduled,
          plan,
        });
    };
    // If the next request had no `asOf` and kept the plan, it left no row. Add that row, so that this older plan ends there.
    if (until <= latest) insert(until, false, this.#series.lastBefore(until + 1) ?? { after: undefined });
    const scheduled = [...later.map((change) => change.since), described.next?.from ?? since];
    const times = scheduled
      .filter((time) => since < time && time < until && time <= now)
      .sort((a, b) => a - b);
    for (const time of [since, ...times]) {
      const { plan } = assignmentAt(described, Math.min(time, now));
      insert(time, time > since, { after: this.#id(plan), plan });
    }
    return hasChanged;
  }

  #id(name: string | undefined): bigint | undefined {
    const plan = this.#plans.plan(name);
    return plan && BigInt(plan.id);
  }

  /** Oldest first. */
  #recent(): MaxChange[] {
    const { length } = this.#series;
    const first = Math.max(1, length - RECENT_MAX + 1);
    return Array.from({ length: length + 1 - first }, (_, at) => first + at).flatMap(
      (number) => this.#series.read(number) ?? [],
    );
  }
}
