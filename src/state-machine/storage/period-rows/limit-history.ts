/**
 * The dated changes of `max`, for the policies that have periods or buckets. The policy, its deletions, each plan and each subject
 * have a *series* of numbered rows in the table `periods`. One more set, for all policies, has the IDs of each subject's plans.
 */

import type { Behavior } from "../../behavior.ts";
import { closingTime } from "../rules/closing.ts";
import { lineageSet } from "../rules/past.ts";
import type { PlanRows } from "../rules/plan-rows.ts";
import type { ScheduledChange } from "../rules/plan-types.ts";
import type { Override, PolicySubject } from "../rules/types.ts";
import type { PeriodRows } from "./period-rows.ts";
import { ASSIGNMENT_SET, DELETION_SERIES, POLICY_SERIES, planSeries, subjectSeries } from "./row-ids.ts";
import { Series, SKIPPED_MAX } from "./series.ts";
import type { PeriodBounds } from "./types.ts";

export interface HistoryView {
  readonly behavior: Behavior;
  readonly time: number;
  readonly periods: PeriodRows;
  readonly plans: PlanRows;
}

export interface Allowance {
  readonly since: number;
  readonly max: bigint;
}

export interface PlanPhase {
  /** Undefined if the subject had no plan that names the policy. */
  readonly plan: string | undefined;
  readonly from: number;
}

/** Writes wait while a report reads a subject's changes of plan. */
const BACKDATED_SEARCH_MAX = 32;

/** The limits that one subject has had in one policy. */
export class LimitHistory {
  readonly view: HistoryView;
  readonly owner: PolicySubject;
  readonly override: Override | undefined;
  readonly #closedAt: number | undefined;
  /** Set by {@link forReport}. */
  #isFinal = false;
  #opened: Map<string, Series> | undefined;

  /** @param closedAt - hides the changes of plans that were made from this time on. */
  constructor(view: HistoryView, owner: PolicySubject, override: Override | undefined, closedAt?: number) {
    this.view = view;
    this.owner = owner;
    this.override = override;
    this.#closedAt = closedAt;
  }

  /** For a closed period, hides the plan changes made since its closing, so that a late webhook cannot alter its invoice. */
  forPeriod({
    until,
    nominalUntil = until,
  }: Pick<PeriodBounds, "until"> & { readonly nominalUntil?: number }): LimitHistory {
    if (nominalUntil > this.view.time) return this;
    const closedAt = closingTime(this.owner.policy.closings, nominalUntil);
    return closedAt > this.view.time
      ? this
      : new LimitHistory(this.view, this.owner, this.override, closedAt);
  }

  /**
   * Like {@link forPeriod}, but no later change affects a closed period's `plans` or `aboveLimit` either. A rebill does not get
   * this history, because its result for a closed period is remembered, and must be the same in every release.
   */
  forReport(period: Parameters<LimitHistory["forPeriod"]>[0]): LimitHistory {
    const history = this.forPeriod(period);
    history.#isFinal = history.#closedAt !== undefined;
    return history;
  }

  /**
   * Returns the `max` just before `time`, or the current one for a later time. The first known values cover all earlier time.
   * @param editedBefore - reads the subject's plan of that instant, and the policy, as they were just before this time.
   */
  maxBefore(time: number, editedBefore: number = time): bigint {
    const { view, override } = this;
    const { policy, subject } = this.owner;
    const { settings, past } = policy;
    const own = override?.settings?.max;
    if ((past?.maxChangedAt ?? 0) < time)
      return own ?? view.plans.limit(policy, subject, Math.min(view.time, time - 1))?.max ?? settings.max;
    const deletion = this.#series(DELETION_SERIES).lastBefore(time)?.serial ?? 0;
    return (
      this.#series(subjectSeries(subject)).valueBefore(time, own ?? override?.endedMax, deletion) ??
      this.#sharedMax(this.#planIdBefore(time), time, editedBefore)
    );
  }

  /** Returns the times after `since` and before `until` at which the `max` may have changed, in order. */
  changesBetween(since: number, until: number): number[] {
    const { policy, subject } = this.owner;
    const scheduled = this.#dueChange(until)?.from ?? since;
    const times = scheduled > since ? [scheduled] : [];
    if ((policy.past?.maxChangedAt ?? 0) <= since) return times;
    if (policy.plans !== undefined)
      times.push(...this.#assignments().timesBetween(since, until, this.#closedAt));
    const ids = new Set([since, ...times].flatMap((time) => this.#planIdBefore(time + 1) ?? []));
    const plans = [...ids].map((id) => this.#series(planSeries(id)));
    const others = [POLICY_SERIES, DELETION_SERIES, subjectSeries(subject)].map((name) => this.#series(name));
    for (const series of [...plans, ...others]) times.push(...series.timesBetween(since, until));
    return [...new Set(times)].sort((a, b) => a - b);
  }

  /** Returns the values of `max` from `since` until `until`, in order. */
  allowances(since: number, until: number): Allowance[] {
    return [since, ...this.changesBetween(since, until)].map((time) => ({
      since: time,
      max: this.maxBefore(time + 1),
    }));
  }

  /** Returns the subject's plans from `since` until `until` or now, in order. Returns none if it had no plan. */
  plans(since: number, until: number): PlanPhase[] {
    if (this.owner.policy.plans === undefined) return [];
    const end = Math.min(until, this.view.time + 1);
    const times = [
      since,
      ...this.#assignments().timesBetween(since, end, this.#closedAt).reverse(),
      this.#dueChange(end)?.from ?? since,
    ];
    // Anchors are rounded down to seconds, so the last plan of the first second is the one that began the period.
    const first = Math.max(...times.filter((time) => time < since + 1_000));
    const phases = [first, ...times.filter((time) => time > first).sort((a, b) => a - b)].map((time) => ({
      plan: this.#planName(time + 1),
      from: time === first ? since : time,
    }));
    const distinct = phases.filter(({ plan }, at) => at === 0 || plan !== phases[at - 1]?.plan);
    return distinct.some(({ plan }) => plan !== undefined) ? distinct : [];
  }

  /** Whether one of the subject's latest changes of plan before `until` was dated back, by a request from `since` or later. */
  hasBackdatedPlan(since: number, until: number): boolean {
    return this.#listBackdated(since, until).length > 0;
  }

  /** Like {@link hasBackdatedPlan}, but only for a change away from a plan whose present `max` exceeds this one. */
  hasBackdatedDowngrade(since: number, until: number, max: bigint): boolean {
    return this.#listBackdated(since, until).some((number) => {
      const earlier = this.#assignments().read(number - 1)?.after;
      const planId = earlier === undefined ? undefined : Number(earlier);
      return this.#sharedMax(planId, since, this.view.time + 1) > max;
    });
  }

  /** The numbers of those changes in the subject's series of plans. */
  #listBackdated(since: number, until: number): number[] {
    const series = this.#assignments();
    const last = series.countBefore(until);
    const numbers: number[] = [];
    let hidden = 0;
    for (let number = last; number > Math.max(0, last - hidden - BACKDATED_SEARCH_MAX); number--) {
      const { since: from = 0, madeAt = 0, isScheduled } = series.read(number) ?? {};
      if (this.#isHidden(madeAt)) hidden = Math.min(hidden + 1, SKIPPED_MAX);
      else if (madeAt > from && madeAt >= since && !isScheduled) numbers.push(number);
    }
    return numbers;
  }

  #isHidden(madeAt: number): boolean {
    return this.#isFinal && madeAt >= (this.#closedAt ?? 0);
  }

  #planName(time: number): string | undefined {
    const id = this.#planIdBefore(time);
    if (id === undefined) return undefined;
    const first = this.#series(planSeries(id)).read(1);
    // A plan that has gained the policy since the period's closing must not appear on its invoice.
    if (first !== undefined && first.before === undefined && this.#isHidden(first.since)) return undefined;
    const live = this.view.plans.withId(id);
    if (live?.limits.has(this.owner.policy.name)) return live.name;
    if (first === undefined) return undefined;
    return live?.name ?? this.#assignments().lastBefore(time, this.#closedAt)?.plan;
  }

  /** A scheduled change that has taken effect before `time`, but whose timer has not run yet. */
  #dueChange(time: number): ScheduledChange | undefined {
    const next =
      this.owner.policy.plans === undefined ? undefined : this.view.plans.scheduled(this.owner.subject);
    return next !== undefined && next.from < time && next.from <= this.view.time ? next : undefined;
  }

  #planIdBefore(time: number): number | undefined {
    if (this.owner.policy.plans === undefined) return undefined;
    const due = this.#dueChange(time);
    if (due !== undefined) return this.view.plans.plan(due.plan)?.id;
    const id = this.#assignments().lastBefore(time, this.#closedAt)?.after;
    return id === undefined ? undefined : Number(id);
  }

  /** The `max` of a subject without an override. The times are those of {@link maxBefore}. */
  #sharedMax(planId: number | undefined, time: number, editedBefore: number): bigint {
    const planned =
      planId === undefined
        ? undefined
        : (this.#planMaxBefore(planId, editedBefore) ?? this.#deletedPlanMax(planId, time, editedBefore));
    return planned ?? this.#series(POLICY_SERIES).valueBefore(editedBefore) ?? this.owner.policy.settings.max;
  }

  /** Deleting a plan that its subjects have left is no edit of their earlier limit, so the plan keeps its last `max`. */
  #deletedPlanMax(id: number, since: number, until: number): bigint | undefined {
    if (since >= until) return undefined;
    // The series has the same row for a plan that has only lost the policy. A closed period cannot ask whether the plan still
    // exists, because a later deletion would then change its invoice.
    const isGone = this.#isFinal
      ? this.#planIdBefore(until) !== id
      : this.view.plans.withId(id) === undefined;
    if (!isGone) return undefined;
    const deletion = this.#series(planSeries(id)).lastBefore(until);
    return deletion !== undefined && deletion.since >= since ? deletion.before : undefined;
  }

  #planMaxBefore(id: number, time: number): bigint | undefined {
    const series = this.#series(planSeries(id));
    const first = series.read(1);
    // `asOf` can date an assignment before the creation of its plan, as in an import.
    const isEarlier = first?.serial === id && time <= first.since && this.view.behavior.datesAssignments;
    return isEarlier ? first.after : series.valueBefore(time);
  }

  #assignments(): Series {
    return this.#series(subjectSeries(this.owner.subject), ASSIGNMENT_SET);
  }

  #series(name: string, set?: typeof ASSIGNMENT_SET): Series {
    const key = set ?? name;
    this.#opened ??= new Map();
    const series =
      this.#opened.get(key) ??
      new Series(this.view.periods, set ?? lineageSet(this.owner.policy), name, this.owner.policy);
    this.#opened.set(key, series);
    return series;
  }
}
