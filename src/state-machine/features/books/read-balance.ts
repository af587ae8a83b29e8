/** Reads the balance of a period from its counter, its ledger and the other fragments of its paid period. */

import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { OpenAccount } from "./account.ts";
import type { PaidPeriod } from "./allowances.ts";
import { Balance, type Fragments, type Sharing } from "./balance.ts";
import { listNotified } from "./notifier.ts";
import { periodKey } from "./subject-periods.ts";
import { type LimitView, readOffset } from "./view.ts";

export type BalanceView = Pick<LimitView, "behavior" | "time" | "periods" | "counter" | "state">;

export function readAllowance(limits: LimitHistory, period: PaidPeriod): bigint {
  return limits.forPeriod(period).maxBefore(period.until);
}

/** @param recorded - the usage before a settlement, if the counter has that settlement and the ledger does not yet. */
export function readBalance(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
  recorded?: bigint,
  max: bigint = readAllowance(limits, period),
): Balance {
  return readFragment(view, limits, period, { max, recorded, sharing: readSharing(view, limits, period) });
}

/** With a measure, two fragments can have the same users or seats, so each has its own allowance. */
export function readSharing(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
): Sharing | undefined {
  if (!isSharing(view, limits, period) || limits.owner.policy.settings.measure !== undefined)
    return undefined;
  const { paidFrom, spillUntil, until } = period;
  return {
    own: paidFrom === undefined ? undefined : sumFragments(view, limits, period, paidFrom),
    next: spillUntil === undefined ? undefined : sumFragments(view, limits, period, until),
  };
}

/** The open periods near these times that share an allowance, newest first. */
export function listSharing(
  view: BalanceView,
  limits: LimitHistory,
  times: readonly number[],
): StoredPeriod[] {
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
    const balance = readFragment(view, limits, other, { max: readAllowance(limits, other) });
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
  {
    max,
    recorded,
    sharing,
  }: { readonly max: bigint; readonly recorded?: bigint | undefined; readonly sharing?: Sharing | undefined },
): Balance {
  const history = limits.forPeriod(period);
  const key = periodKey(limits.owner, period.name);
  const { value = 0n, held = 0n } = view.counter(key) ?? {};
  return Balance.read(history, period, {
    max,
    recorded: recorded ?? value - held,
    offset: readOffset(view, key, true),
    sharing,
  });
}
