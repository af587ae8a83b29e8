/** Decides whether a resize may raise a hold in a policy's period. The growth must fit what a check would allow. */

import { greater } from "../../../base/index.ts";
import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { DirectUsage, IdState, OpenCounter } from "../../storage/transaction/open-counters.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import { clampToInt64 } from "../../validate.ts";
import { EntryState } from "../books/entry-state.ts";
import { estimatePeriod } from "../books/subject-periods.ts";
import type { LimitView } from "../books/view.ts";
import { describeLeast, leftInBudget, meetBudgets } from "../budgets/met-budgets.ts";
import { estimateBounds } from "../direct-writes/estimated-periods.ts";
import { findSubjectRule, ruleInPeriod } from "./charges.ts";
import { QuotaMeter } from "./quota-meter.ts";
import { availableInQuota } from "./verdict.ts";

interface Growth {
  readonly owner: PeriodKey;
  readonly counter: OpenCounter;
  readonly held: IdState;
  readonly by: bigint;
}

/** See `CounterTransaction`. */
export function refuseGrowth(
  transaction: Transaction,
  counter: OpenCounter,
  held: IdState,
  by: bigint,
): CommandRefusal | undefined {
  if (!transaction.isPeriod(counter.key)) return undefined;
  const state = new EntryState(transaction);
  const owner = state.splitKey(counter.key);
  if (owner === undefined) return undefined;
  const growth = { owner, counter, held, by };
  const overBudget = owner.policy.hasBudgets ? refuseOverBudget(state, growth) : undefined;
  if (overBudget !== undefined || !transaction.behavior.limitsGrowthByQuota) return overBudget;
  return refuseOverQuota(transaction, growth);
}

function refuseOverBudget(view: LimitView, { owner, counter, held, by }: Growth): CommandRefusal | undefined {
  const budgets = meetBudgets(view, owner, counter.key, held.event?.labels);
  const exceeded = budgets.filter((met) => by > leftInBudget(met));
  const budget = describeLeast(exceeded, true);
  if (budget === undefined) return undefined;
  const detail = `The hold cannot grow by ${by}, because that would exceed the budget ${budget.name} of ${budget.max}.`;
  return { code: "LIMIT_REACHED", detail, limit: { value: counter.value, budget } };
}

function refuseOverQuota(transaction: Transaction, growth: Growth): CommandRefusal | undefined {
  const { counter, by } = growth;
  const meter = openQuota(transaction, growth);
  if (meter === undefined) return undefined;
  const available = availableInQuota(meter);
  if (by <= available || meter.fitsLate(by)) return undefined;
  const leftInQuota = clampToInt64(greater(0n, available));
  const detail = `The hold cannot grow by ${by}, because its quota has ${leftInQuota} left. Record a larger amount as usage.`;
  return { code: "LIMIT_REACHED", detail, limit: { value: counter.value, leftInQuota } };
}

/** Opens the meter as a check that settles the hold would. Returns undefined if no quota is enforced for the counter. */
function openQuota(transaction: Transaction, { owner, counter, held }: Growth): QuotaMeter | undefined {
  const view = new StateBeforePayment(transaction);
  const override = findOverrideAt(transaction.workingSet.rows(RULES), view.plans, owner, view);
  const found = findSubjectRule(view, owner, override);
  const period = found.isEnforced ? findPeriod(transaction, view, owner) : undefined;
  if (period === undefined) return undefined;
  const history = found.history.forPeriod(period);
  const reservedAt = held.event?.at;
  const reserved = reservedAt === undefined ? undefined : held.hold?.hold?.by;
  const quota = { key: counter.key, period, history, at: reservedAt ?? view.time, reservedAt, reserved };
  return new QuotaMeter(view, quota, ruleInPeriod(view, found.rule, history, period));
}

/** A hold that an increment has made can be in a period that no check has stored, or in a counter that is on no invoice. */
function findPeriod(transaction: Transaction, view: LimitView, owner: PeriodKey): StoredPeriod | undefined {
  const stored = view.periods.exactPeriod(owner, owner.name);
  if (stored !== undefined || view.isStray(owner)) return stored;
  const bounds = estimateBounds(transaction.workingSet, view, owner);
  return bounds && estimatePeriod(view, owner, bounds);
}

/**
 * The ledger pays for the confirmations and increments of a batch only after the batch, so their credit still looks unspent.
 * This view shows them as held, which claims that credit.
 */
class StateBeforePayment extends EntryState {
  readonly #unpaid: readonly DirectUsage[];

  constructor(transaction: Transaction) {
    super(transaction);
    this.#unpaid = transaction.writeSet.directUsage;
  }

  override counter(key: string): ReturnType<LimitView["counter"]> {
    const counter = super.counter(key);
    if (counter === undefined) return undefined;
    let held = counter.held ?? 0n;
    for (const usage of this.#unpaid) if (usage.key === key) held += usage.by;
    return { ...counter, held };
  }
}
