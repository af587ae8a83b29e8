/**
 * Estimates from recent results how much is left of each budget. A budget is remembered by its name, and not by the labels of a
 * request, so it binds every request that it covers and no other, and values without a budget take no memory.
 */

import { TOTAL_BUDGET } from "../../base/index.ts";
import type { Labels } from "../budgets/labels.ts";
import type { CallBudget } from "../budgets/types.ts";
import type { LimitResult, LimitVerdict } from "../limiter/limit.ts";
import { Allowance, Allowances, listVerdicts } from "./allowance.ts";

/** The requests of one subject that have the same labels. */
interface Requests {
  /** Identifies the policies and the subject. */
  readonly subjectKey: string;
  readonly policies: readonly string[];
  readonly labels: Labels | undefined;
}

class BudgetAllowance {
  readonly budget: CallBudget;
  readonly #result: LimitResult;
  readonly #position: number;
  /** Treats the budget as a quota with the same period. */
  readonly #allowance: Allowance;

  constructor(result: LimitResult, position: number, budget: CallBudget) {
    this.budget = budget;
    this.#result = result;
    this.#position = position;
    const { windowMs = 0, resetAfterMs = Infinity, retryAfterMs } = result.limits?.[position] ?? result;
    const { allowed, max: limit, used, remaining } = budget;
    const amounts = { allowed, exceeded: false, limit, used, remaining };
    this.#allowance = new Allowance({ ...amounts, windowMs, resetAfterMs, retryAfterMs, position: 0 });
  }

  /** Like the cluster's refusal, the result describes the quota, apart from `remaining` and `budget`. */
  refusal(cost: bigint, pending: bigint): LimitResult | undefined {
    const estimate = this.#allowance.refusal(cost, pending);
    if (estimate === undefined) return undefined;
    const { used, remaining, resetAfterMs, retryAfterMs } = estimate;
    const limits = listVerdicts(this.#result).map(
      ({ slot: _, totalBudget: _total, ...last }): LimitVerdict => last,
    );
    const verdict = {
      ...(limits[this.#position] as LimitVerdict),
      allowed: false,
      remaining,
      ...(resetAfterMs !== undefined && { resetAfterMs }),
      retryAfterMs,
      budget: { ...this.budget, allowed: false, used, remaining },
    };
    return { ...verdict, position: this.#position, limits: limits.with(this.#position, verdict) };
  }

  spend(cost: bigint): void {
    this.#allowance.spend(cost);
  }
}

export class BudgetAllowances {
  readonly #budgets = new Allowances<BudgetAllowance>();
  #hasSeenBudget = false;
  /** Before cluster version 14, a result without `totalBudget` does not show that the subject has none. */
  #hasSeenTotal = false;

  note(requests: Requests, result: LimitResult): void {
    for (let position = 0; position < requests.policies.length; position++) {
      const { budget, totalBudget } = result.limits?.[position] ?? result;
      this.#hasSeenBudget ||= budget !== undefined;
      if (!this.#hasSeenBudget) continue;
      // A result has the budget with the least left, so a budget that had less has been raised, deleted or reset.
      for (const key of listKeys(requests, position)) {
        const left = this.#budgets.get(key)?.budget.remaining;
        if (left !== undefined && (budget === undefined || left < budget.remaining))
          this.#budgets.delete(key);
      }
      this.#hasSeenTotal ||= totalBudget !== undefined;
      if (this.#hasSeenTotal) this.#budgets.delete(formatKey(requests, position, TOTAL_BUDGET));
      for (const shown of [budget, totalBudget]) {
        if (shown === undefined) continue;
        const key = formatKey(requests, position, shown.name);
        this.#budgets.set(key, new BudgetAllowance(result, position, shown));
      }
    }
  }

  /** Returns undefined if `cost` fits each remembered budget after `pending` has been used. */
  refusal(requests: Requests, cost: bigint, pending: bigint): LimitResult | undefined {
    const refusals = this.#find(requests).flatMap((budget) => budget.refusal(cost, pending) ?? []);
    return refusals.sort((one, other) => Number(one.remaining - other.remaining))[0];
  }

  /** Deducts a cost that has no {@link refusal}. */
  spend(requests: Requests, cost: bigint): void {
    for (const budget of this.#find(requests)) budget.spend(cost);
  }

  #find(requests: Requests): readonly BudgetAllowance[] {
    if (!this.#hasSeenBudget) return [];
    const keys = requests.policies.flatMap((_, position) => listKeys(requests, position));
    return keys.flatMap((key) => this.#budgets.get(key) ?? []);
  }
}

/** Returns the keys of the budgets that could cover the requests in one of their policies. */
function listKeys(requests: Requests, position: number): string[] {
  const keys = [formatKey(requests, position, TOTAL_BUDGET)];
  for (const [name, value] of Object.entries(requests.labels ?? {}))
    if (value) keys.push(formatKey(requests, position, `${name}=${value}`));
  return keys;
}

/** A budget's name has no line break. */
function formatKey({ subjectKey }: Requests, position: number, name: string): string {
  return `${position} ${name}\n${subjectKey}`;
}
