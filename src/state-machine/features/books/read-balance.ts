/** Reads the balance of a period from its counter, its ledger and the other fragments of its paid period. */

import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { OpenAccount } from "./account.ts";
import type { PaidPeriod } from "./allowances.ts";
import { Balance, type Fragments, type Sharing } from "./balance.ts";
import { listNotified } from "./notifier.ts";
import { periodKey } from "./subject-periods.ts";
import { type LimitView, type LimitWriter, readOffset } from "./view.ts";

export type BalanceView = Pick<LimitView, "behavior" | "time" | "periods" | "counter" | "state">;

/** @param recorded - the usage before a settlement, if the counter has that settlement and the ledger does not yet. */
export function readBalance(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
  recorded?: bigint,
): Balance {
  return readFragment(view, limits, period, { recorded, sharing: readSharing(view, limits, period) });
}

export function readSharing(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
): Sharing | undefined {
  if (!isSharing(view, limits, period)) return undefined;
  const { paidFrom, spillUntil, until } = period;
  return {
    own: paidFrom === undefined ? undefined : sumFragments(view, limits, period, paidFrom),
    next: spillUntil === undefined ? undefined : sumFragments(view, limits, period, until),
  };
}

/** The open periods near these times that share an allowance, newest first. */
function listSharing(view: BalanceView, limits: LimitHistory, times: readonly number[]): StoredPeriod[] {
  const near = view.periods.nearAny(limits.owner, times);
  return near.filter((period) => isSharing(view, limits, period)).sort((a, b) => b.from - a.from);
}

/** The open periods that have ended, but can have usage of the running paid period, oldest first. */
export function listEndedFragments(view: BalanceView, limits: LimitHistory): StoredPeriod[] {
  const { time } = view;
  return listSharing(view, limits, [time])
    .filter(
      ({ until, paidUntil = 0, spillUntil = 0 }) => until <= time && time < Math.max(paidUntil, spillUntil),
    )
    .reverse();
}

/**
 * Call this after a change that can cover the overage of several fragments, because a closed fragment has only its own ledger.
 * The newest fragment is stored first, and leaves room for the overage of the older fragments.
 */
export function storeFragments(
  view: BalanceView,
  writer: LimitWriter,
  limits: LimitHistory,
  times: readonly number[],
): void {
  for (const period of listSharing(view, limits, times))
    readBalance(view, limits, period).store(writer, period);
}

/** Like {@link storeFragments}, after a refund. The remainder of the refund undoes the draws of the other fragments. */
export function shareRefund(
  view: BalanceView,
  writer: LimitWriter,
  limits: LimitHistory,
  { name, from, paidFrom }: StoredPeriod,
  remainder: bigint,
): void {
  let rest = remainder;
  for (const other of listSharing(view, limits, [from])) {
    const balance = readBalance(view, limits, other);
    if (paidFrom !== undefined && other.name !== name && [other.paidFrom, other.until].includes(paidFrom))
      rest -= balance.returnCredit(rest, Math.max(other.from, paidFrom));
    balance.store(writer, other);
  }
}

function isSharing({ time }: BalanceView, { owner }: LimitHistory, period: PaidPeriod): boolean {
  const { paidFrom, spillUntil, until, nominalUntil = until } = period;
  return (paidFrom ?? spillUntil) !== undefined && closingTime(owner.policy.closings, nominalUntil) > time;
}

function sumFragments(view: BalanceView, limits: LimitHistory, own: PaidPeriod, paidFrom: number): Fragments {
  const { owner } = limits;
  const sums = { included: 0n, debt: 0n, granted: 0n, held: 0n, notified: [] as string[], isComplete: true };
  for (const other of view.periods.near(owner, paidFrom)) {
    const isFragment = other.paidFrom === paidFrom;
    if (other.name === own.name || !(isFragment || (other.until === paidFrom && other.hasLedger))) continue;
    const counter = view.counter(periodKey(owner, other.name));
    if (counter === undefined) {
      if (isFragment) sums.isComplete &&= !other.hadCounter;
      else sums.included += new OpenAccount(view.periods, owner).readLedger(other.name).spilled ?? 0n;
      continue;
    }
    if (isFragment) sums.held += counter.held ?? 0n;
    const balance = readFragment(view, limits, other, {});
    // If a later fragment was reset, a late event in `own` predates that reset, and must not get the allowance that it has freed.
    sums.included += !isFragment
      ? balance.spilled
      : other.from > own.from
        ? balance.chargedEver
        : balance.charged;
    sums.debt += isFragment ? balance.debt - balance.spilledOverage : balance.spilledOverage;
    sums.granted += isFragment ? balance.granted - balance.spilledGranted : balance.spilledGranted;
    sums.notified.push(...listNotified(balance.notified, !isFragment));
  }
  return sums;
}

function readFragment(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
  { recorded, sharing }: { readonly recorded?: bigint | undefined; readonly sharing?: Sharing | undefined },
): Balance {
  const history = limits.forPeriod(period);
  const key = periodKey(limits.owner, period.name);
  const { value = 0n, held = 0n } = view.counter(key) ?? {};
  return Balance.read(history, period, {
    max: history.maxBefore(period.until),
    recorded: recorded ?? value - held,
    offset: readOffset(view, key, true),
    sharing,
  });
}
