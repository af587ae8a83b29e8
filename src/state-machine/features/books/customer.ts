/** One subject in one policy with periods. Only {@link Customer.change} stores a ledger, which .biome/ledgers.grit enforces. */

import { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { Balance } from "./balance.ts";
import { updateClaims } from "./claims.ts";
import { EntryState } from "./entry-state.ts";
import { listSharing, readAllowance, readBalance } from "./read-balance.ts";
import type { LimitView, LimitWriter } from "./view.ts";

/** What is stored along with a ledger. The choice is part of the digest, so a caller needs a new rule in behavior.ts to alter it. */
export interface Effects {
  /** Whether the account gets the period's current claim, and drops the claims whose holds have ended. */
  readonly claims: boolean;
  /**
   * What happens to the open fragments afterwards. With "refund", they share a refund, if the balance has one. With a list of times,
   * the fragments near those times are stored, as in {@link Customer.changeFragments}.
   */
  readonly fragments: "untouched" | "refund" | readonly number[];
}

export const LEDGER_ONLY: Effects = { claims: false, fragments: "untouched" };
export const WITH_CLAIMS: Effects = { claims: true, fragments: "untouched" };

/** A customer caches the subject's limits. Create another after a change of its policy, plan or override. */
export class Customer {
  readonly owner: PolicySubject;
  readonly state: EntryState;
  readonly limits: LimitHistory;

  constructor(
    transaction: Transaction,
    owner: PolicySubject,
    state: EntryState = new EntryState(transaction),
  ) {
    const override = transaction.workingSet.rows(RULES).override(owner.policy, owner.subject);
    this.owner = owner;
    this.state = state;
    this.limits = new LimitHistory(state, owner, override);
  }

  /** The period's latest `max`. */
  allowance(period: StoredPeriod): bigint {
    return readAllowance(this.limits, period);
  }

  /** The stored periods near these times that have not closed. */
  openPeriods(times: readonly number[]): StoredPeriod[] {
    const { state, owner } = this;
    return state.periods
      .nearAny(owner, times)
      .filter(({ nominalUntil }) => closingTime(owner.policy.closings, nominalUntil) > state.time);
  }

  /** A working copy, which {@link change} stores. See {@link readBalance} for `recorded`. */
  balance(period: StoredPeriod, recorded?: bigint): Balance {
    return readBalance(this.state, this.limits, period, recorded, this.allowance(period));
  }

  /** Stores the period's edited balance: its ledger, draws and notices, and the subject's account. */
  change(period: StoredPeriod, balance: Balance, effects: Effects): void {
    Customer.change(this.state, this.state, this.limits, period, balance, effects);
  }

  /** Call this after a change that can cover the overage of several fragments, because a closed fragment has only its own ledger. */
  changeFragments(times: readonly number[]): void {
    changeFragments(this.state, this.state, this.limits, times);
  }

  /** The form for a check, which has read the limits already, and must not pay for allocating a customer. */
  static change(
    view: LimitView,
    writer: LimitWriter,
    limits: LimitHistory,
    period: StoredPeriod,
    balance: Balance,
    { claims, fragments }: Effects,
  ): void {
    if (claims) updateClaims(view, limits.owner, period.name, balance);
    balance.storeLedger(writer, period);
    if (fragments === "refund") {
      const rest = balance.refundRest;
      if (rest !== undefined && (period.paidFrom ?? period.spillUntil) !== undefined)
        shareRefund(view, writer, limits, period, rest);
    } else if (fragments !== "untouched") changeFragments(view, writer, limits, fragments);
  }
}

/** The newest fragment is stored first, and leaves room for the overage of the older fragments. */
function changeFragments(
  view: LimitView,
  writer: LimitWriter,
  limits: LimitHistory,
  times: readonly number[],
): void {
  for (const period of listSharing(view, limits, times))
    Customer.change(view, writer, limits, period, readBalance(view, limits, period), LEDGER_ONLY);
}

/** Like {@link changeFragments}, after a refund. The remainder of the refund undoes the draws of the other fragments, if they share an allowance. */
function shareRefund(
  view: LimitView,
  writer: LimitWriter,
  limits: LimitHistory,
  { name, from, paidFrom }: StoredPeriod,
  remainder: bigint,
): void {
  if (limits.owner.policy.settings.measure !== undefined) return;
  let rest = remainder;
  for (const other of listSharing(view, limits, [from])) {
    const balance = readBalance(view, limits, other);
    if (paidFrom !== undefined && other.name !== name && [other.paidFrom, other.until].includes(paidFrom))
      rest -= balance.returnCredit(rest, Math.max(other.from, paidFrom));
    Customer.change(view, writer, limits, other, balance, LEDGER_ONLY);
  }
}
