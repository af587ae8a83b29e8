/**
 * A *clawback* takes back what a voided grant has paid in the running paid period. The allowance and other grants pay for that usage,
 * as for new usage. In the API, it is the option `rebill` of a void.
 */

import { greater, lesser } from "../../../base/index.ts";
import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { isLive, OpenAccount } from "../books/account.ts";
import { type Customer, WITH_CLAIMS } from "../books/customer.ts";
import { type BalanceView, listEndedFragments, readBalance } from "../books/read-balance.ts";
import { periodKey } from "../books/subject-periods.ts";
import type { Clawback, ClawedBackUsage, Grant, Ledger } from "../books/types.ts";
import { readOffset } from "../books/view.ts";

/** A void searches this many draws below a ledger's latest. The number must be the same on all nodes. */
const SEARCHED_DRAWS_MAX = 100;

export interface PlannedClawback extends Clawback {
  readonly periods: ReadonlyMap<StoredPeriod, readonly ClawedBackUsage[]>;
}

/** Changes nothing. Returns the reason if the draws cannot be taken back. */
export function planClawback(
  view: BalanceView,
  limits: LimitHistory,
  grant: Grant,
): PlannedClawback | string {
  const { time } = view;
  const { owner } = limits;
  const account = new OpenAccount(view.periods, owner);
  const running = view.periods.near(owner, time).findLast(({ from, until }) => from <= time && time < until);
  const periods = new Map<StoredPeriod, ClawedBackUsage[]>();
  let total = 0n;
  let included = 0n;
  for (const period of [...listEndedFragments(view, limits), running]) {
    if (!period?.hasLedger) continue;
    const { name, from, until, paidUntil = 0 } = period;
    const balance = readBalance(view, limits, period);
    const ledger = account.readLedger(name);
    const granted =
      Math.max(until, paidUntil) > time ? balance.granted : lesser(balance.granted, balance.spilledGranted);
    if (hasEarlierDraw(account, ledger, grant, granted)) return "Another grant has paid since this one.";
    const drawn = ledger.lastDraw?.id === grant.id ? lesser(ledger.lastDraw.amount, granted) : 0n;
    const spilled = lesser(drawn, balance.spilledGranted);
    const due = greater(0n, drawn - balance.grantedSinceReset);
    const isReset = ledger.resetCarried !== undefined || readOffset(view, periodKey(owner, name), true) > 0n;
    const precedesReset = due > 0n || (isReset && total > 0n);
    if (due > drawn - spilled || (precedesReset && !followsReset(grant, ledger)))
      return "The subject has been reset since this grant paid.";
    if (drawn === 0n) continue;
    const last = Math.min(time, until - 1);
    const own = {
      first: findStart(limits, from, Math.min(grant.since, last)),
      last,
      amount: drawn - spilled - due,
    };
    // With a measure, each fragment has its own allowance.
    const elsewhere = owner.policy.settings.measure === undefined ? 0n : included;
    const usage = [own, { first: until, last: until, amount: spilled }].map((span) => {
      const covered = lesser(span.amount, greater(0n, balance.roomAt(span.first) - included + elsewhere));
      included += covered;
      return { ...span, covered };
    });
    periods.set(period, [...usage, { ...own, amount: due, covered: 0n, isBeforeReset: true }]);
    total += drawn;
  }
  if (total === 0n && grant.left < grant.amount) return "This grant pays for nothing in the running period.";
  let overage = total - included;
  for (const other of account.grants) if (other.id !== grant.id && isLive(other, time)) overage -= other.left;
  return { periods, amount: total, overage: greater(0n, overage) };
}

/** The grant must be stored as voided, so that it does not pay again. */
export function clawBack(customer: Customer, { periods }: PlannedClawback): void {
  const { time } = customer.state;
  for (const [period, usage] of periods) {
    const balance = customer.balance(period);
    let unpaid = 0n;
    for (const part of usage) unpaid += balance.takeBackDraw(part);
    for (const other of balance.account.grants.filter((grant) => isLive(grant, time))) {
      balance.payOverage(other, unpaid);
      unpaid -= lesser(unpaid, other.left);
    }
    customer.change(period, balance, WITH_CLAIMS);
  }
  customer.changeFragments([time]);
}

/** Whether the grant has a draw below the ledger's latest, within the top `granted` of the stack. */
function hasEarlierDraw(account: OpenAccount, ledger: Ledger, grant: Grant, granted: bigint): boolean {
  let rest = granted - (ledger.lastDraw?.amount ?? 0n);
  for (let depth = 0; rest > 0n && depth < Math.min(ledger.earlierDraws, SEARCHED_DRAWS_MAX); depth++) {
    const { id, amount } = account.readDraw(ledger.name, ledger.earlierDraws - depth);
    if (id === grant.id) return true;
    rest -= amount;
  }
  return false;
}

/** Draws have no timestamps. Their span starts after any downgrade before the grant, or the earlier plan would cover them. */
function findStart(limits: LimitHistory, from: number, grantedAt: number): number {
  const allowances = limits.allowances(from, Math.max(from, grantedAt) + 1);
  const latest = allowances.at(-1)?.max ?? 0n;
  return allowances[allowances.findLastIndex(({ max }) => max > latest) + 1]?.since ?? from;
}

/** Only a reset that has left overage due has a timestamp. A later reset shows in a higher `resetIncluded`. */
function followsReset({ since }: Grant, { beforeReset, resetIncluded }: Ledger): boolean {
  return beforeReset !== undefined && beforeReset.at < since && resetIncluded <= beforeReset.included;
}
