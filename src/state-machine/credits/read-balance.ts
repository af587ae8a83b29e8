/** Reads the balance of a period from its counter, its ledger and the other parts of its paid period. */

import { greater } from "../../base/index.ts";
import type { LimitHistory } from "../billing/limit-history.ts";
import { periodKey } from "../billing/subject-periods.ts";
import { closingTime } from "../limiter/closing.ts";
import { type LimitView, type LimitWriter, readOffset } from "../limiter/meters.ts";
import { Balance, type OtherParts, type PaidPeriod } from "./balance.ts";

export type BalanceView = Pick<LimitView, "format" | "time" | "periods" | "counter" | "state">;

/** @param recorded - the usage before a change that the counter already has. */
export function readBalance(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
  recorded?: bigint,
): Balance {
  return readPart(view, limits, period, { recorded, others: readOtherParts(view, limits, period) });
}

/** Returns undefined for a closed period, whose ledger keeps what it has carried. */
export function readOtherParts(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
): OtherParts | undefined {
  if (!isOpenPart(view, limits, period)) return undefined;
  const others = { included: 0n, isComplete: true, until: period.until };
  for (const other of view.periods.near(limits.owner, period.from)) {
    const isPart = other.paidFrom === period.paidFrom;
    if (other.name === period.name || !(isPart || other.until === period.paidFrom)) continue;
    if (isPart) others.until = Math.max(others.until, other.until);
    if (view.counter(periodKey(limits.owner, other.name)) === undefined) {
      others.isComplete &&= !other.hadCounter;
    } else if (isPart || other.hasLedger) {
      const { charged, spilled } = readPart(view, limits, other, {});
      others.included += isPart ? greater(0n, charged) : spilled;
    }
  }
  return others;
}

/**
 * Stores the balances of the open parts near these times. It must follow a change that can cover the overage of several parts,
 * because a closed part has only its own ledger. The newest part comes first, and leaves room for the overage of the others.
 */
export function storeParts(
  view: BalanceView,
  writer: LimitWriter,
  limits: LimitHistory,
  times: readonly number[],
): void {
  for (const period of view.periods.nearAny(limits.owner, times).sort((a, b) => b.from - a.from))
    if (isOpenPart(view, limits, period)) readBalance(view, limits, period).store(writer, period);
}

function isOpenPart(
  { time }: BalanceView,
  { owner }: LimitHistory,
  { paidFrom, until, nominalUntil = until }: PaidPeriod,
): boolean {
  return paidFrom !== undefined && closingTime(owner.policy.closings, nominalUntil) > time;
}

function readPart(
  view: BalanceView,
  limits: LimitHistory,
  period: PaidPeriod,
  { recorded, others }: { readonly recorded?: bigint | undefined; readonly others?: OtherParts | undefined },
): Balance {
  const [history, key] = [limits.forPeriod(period), periodKey(limits.owner, period.name)];
  const { value = 0n, held = 0n } = view.counter(key) ?? {};
  return new Balance(history, period, {
    max: history.maxBefore(period.until),
    recorded: recorded ?? value - held,
    offset: readOffset(view, key, true),
    others,
  });
}
