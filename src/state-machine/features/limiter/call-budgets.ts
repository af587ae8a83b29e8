/** The labels and budgets of one limit of a check. A budget refuses calls and sends notices, and never changes the ledger. */

import { TOTAL_BUDGET } from "../../../base/index.ts";
import { type Labels, mergeLabels } from "../../labels.ts";
import type { Draft } from "../../storage/encoding/wire.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import type { EventResult, Verdict } from "../../types.ts";
import type { Change, LimitView } from "../books/view.ts";
import { describeLeast, leftInBudget, type MetBudget, meetBudgets } from "../budgets/met-budgets.ts";
import { type BudgetedPeriod, findBudgetNotices } from "../budgets/notices.ts";
import { refuseCheckWithoutLabel } from "./listed-labels.ts";
import type { Call, CounterMeter, OpenEvent } from "./meters.ts";
import type { Limit } from "./types.ts";
import { isRefusal } from "./verdict.ts";

interface Target {
  readonly owner: PolicySubject;
  /** Undefined if a rule in the request names a period that is not stored. */
  readonly period: BudgetedPeriod["period"] | undefined;
  readonly meter: CounterMeter;
  readonly limit: Limit;
  readonly event: OpenEvent | undefined;
}

/** The budgets' decision about one call. */
export interface BudgetDecision {
  /** The labels under which the call counts. */
  readonly labels: Labels | undefined;
  readonly met: readonly MetBudget[];
  /** The budgets that refuse the call. Undefined if there are none. */
  readonly exceeded: readonly MetBudget[] | undefined;
  /** Whether the call cannot move to the next period, so that waiting does not help. */
  readonly staysInPeriod: boolean;
}

/** Whether a call in this policy needs a `CallBudgets`. Any other call pays nothing for labels. */
export function usesLabels({ policy }: PolicySubject, { labels }: Limit): boolean {
  return (policy.hasBudgets ?? policy.settings.labels ?? labels) !== undefined && !policy.settings.measure;
}

export class CallBudgets {
  readonly #view: LimitView;
  readonly #target: Target;
  /** A rule in the request has no labels. */
  readonly #given: Labels | undefined;

  constructor(view: LimitView, target: Target) {
    this.#view = view;
    this.#target = target;
    this.#given = "policy" in target.limit ? target.limit.labels : undefined;
  }

  /** Finds the budgets that a call exceeds, or returns the name that it lacks. The meter must not have counted the call already. */
  check(call: Call): BudgetDecision | CommandRefusal {
    const { check } = call;
    const { owner, limit, event } = this.#target;
    const unlabelled = refuseCheckWithoutLabel(this.#view, owner.policy, call);
    if (unlabelled !== undefined) return unlabelled;
    const settles = event?.state === "held";
    const isExempt = check.isUsage === true || check.resets === true || limit.cost < 0n;
    const labels = mergeLabels(settles ? event.event?.labels : undefined, this.#given);
    const met = this.#meet(labels);
    const exceeded = isExempt ? undefined : this.#findExceeded(met, settles);
    const staysInPeriod = limit.at !== undefined || (settles && check.hold === undefined);
    return { labels, met, exceeded, staysInPeriod };
  }

  /** Follows `Meter.take`, and appends what must be stored after the meter. An event stores its own labels. */
  take(decision: BudgetDecision, result: EventResult | undefined, changed: Change[]): void {
    const { meter } = this.#target;
    const by = result?.by ?? meter.added;
    const { labels } = decision;
    if (result === undefined && by === 0n) return;
    if (result === undefined && labels !== undefined)
      changed.push({ store: (writer) => writer.addToLabels(meter.key, labels, by) });
    for (const met of decision.met) {
      met.held -= this.#reservedIn(met);
      if (result?.isHeld) met.held += by;
      else met.used += by;
      this.#notify(changed, met, undefined);
    }
  }

  reportRefusal({ exceeded = [] }: BudgetDecision, changed: Change[]): void {
    for (const met of exceeded) this.#notify(changed, met, this.#target.limit.cost);
  }

  /**
   * Adds the budget with the least left, and `total`. A budget refuses even if the quota is not enforced.
   * @param decision - undefined for a call that counts nothing, such as a repeat.
   */
  describe(verdict: Draft<Verdict>, decision: BudgetDecision | undefined): void {
    const exceeded = decision?.exceeded;
    const met = decision?.met ?? this.#meetAsStored();
    const budget = describeLeast(exceeded ?? met, exceeded !== undefined);
    if (budget !== undefined) verdict.budget = budget;
    const total = met.find((one) => one.budget.name === TOTAL_BUDGET);
    if (total !== undefined && budget?.name !== TOTAL_BUDGET && this.#view.behavior.reportsTotalBudget)
      verdict.totalBudget = describeLeast([total], exceeded?.includes(total) === true);
    if (exceeded === undefined) return;
    const own = decision?.staysInPeriod ? undefined : this.#waitMs(exceeded);
    const other = isRefusal(verdict) ? verdict.retryAfterMs : 0;
    verdict.retryAfterMs = own === undefined || other === undefined ? undefined : Math.max(own, other);
    verdict.isExceeded = true;
    verdict.isEnforced = true;
  }

  #findExceeded(budgets: readonly MetBudget[], settles: boolean): MetBudget[] | undefined {
    const { limit } = this.#target;
    let exceeded: MetBudget[] | undefined;
    for (const met of budgets) {
      const amount = limit.cost - this.#reservedIn(met);
      if (amount <= leftInBudget(met) || (settles && amount <= 0n)) continue;
      exceeded ??= [];
      exceeded.push(met);
    }
    return exceeded;
  }

  #meet(labels: Labels | undefined): readonly MetBudget[] {
    return meetBudgets(this.#view, this.#target.owner, this.#target.meter.key, labels);
  }

  /** A repeat or a renewal changes no label. */
  #meetAsStored(): readonly MetBudget[] {
    const { event } = this.#target;
    const isKnown = event !== undefined && event.state !== "free";
    return this.#meet(isKnown ? event.event?.labels : mergeLabels(undefined, this.#given));
  }

  /** The part of the budget's `held` that the call replaces. That hold may have expired. */
  #reservedIn({ budget: { name } }: MetBudget): bigint {
    const { event } = this.#target;
    const reserved = event?.hold?.hold?.by;
    if (reserved === undefined) return 0n;
    return name === TOTAL_BUDGET || event?.event?.labels?.includes(name) ? reserved : 0n;
  }

  #waitMs(exceeded: readonly MetBudget[]): number | undefined {
    const { limit, meter } = this.#target;
    const { resetAt = 0 } = meter;
    const neverFits = exceeded.some(({ budget }) => limit.cost > budget.settings.max);
    return neverFits || resetAt <= this.#view.time ? undefined : resetAt - this.#view.time;
  }

  #notify(changed: Change[], met: MetBudget, refused: bigint | undefined): void {
    const { owner, period } = this.#target;
    const notices = period && findBudgetNotices(this.#view.time, { owner, period }, met, refused);
    if (notices !== undefined) changed.push(notices);
  }
}
