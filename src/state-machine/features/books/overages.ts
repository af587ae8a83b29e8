/**
 * When a period's overage was used. A change with `asOf` needs this to tell the overage that it covers from the rest. The
 * list is short, so old amounts share long spans of time, and recent amounts have short ones.
 */

import { greater, lesser } from "../../../base/index.ts";
import type { Overage } from "./types.ts";

/** New overage merges a ledger's spans into this many. The number must be the same on all nodes. */
const OVERAGES_MAX = 8;

export function sumOverages(overages: readonly Overage[]): bigint {
  return overages.reduce((sum, { amount }) => sum + amount, 0n);
}

/** @param time - the cluster time. */
export function addOverage(
  overages: readonly Overage[],
  at: number,
  amount: bigint,
  time: number,
): Overage[] {
  return addSpan(overages, { first: at, last: at, amount }, time);
}

export function addSpan(overages: readonly Overage[], span: Overage, time: number): Overage[] {
  let list = sorted([...overages, span]);
  while (list.length > OVERAGES_MAX) {
    const pairs = list.slice(1).map((later, position) => join(list[position] ?? later, later));
    const widths = pairs.map(({ first, last }) => (last - first) / (Math.max(0, time - last) + 1_000));
    const position = widths.indexOf(Math.min(...widths));
    list = list.toSpliced(position, 2, ...pairs.slice(position, position + 1));
  }
  return list;
}

/** Keeps the oldest amounts, up to `total`. */
export function limitOverages(overages: readonly Overage[], total: bigint): Overage[] {
  let rest = total;
  return overages.flatMap((overage) => {
    const amount = lesser(rest, overage.amount);
    rest -= amount;
    return amount > 0n ? [{ ...overage, amount }] : [];
  });
}

/** Removes up to `most` from the spans that are payable, oldest first. Returns the spans that are left. */
export function payOverages(
  overages: readonly Overage[],
  most: bigint,
  isPayable: (overage: Overage) => boolean,
): Overage[] {
  let rest = most;
  return overages.flatMap((overage) => {
    const paid = isPayable(overage) ? lesser(rest, overage.amount) : 0n;
    rest -= paid;
    return paid < overage.amount ? [{ ...overage, amount: overage.amount - paid }] : [];
  });
}

export function spansTime({ first, last }: Overage, time: number): boolean {
  return first < time && time <= last;
}

/** Splits the spans that contain `time`. Overage is the latest usage, so up to `usedSince` of it lies from `time` on. */
export function splitOverages(overages: readonly Overage[], time: number, usedSince: bigint): Overage[] {
  let rest = greater(0n, usedSince - sumOverages(overages.filter(({ first }) => first >= time)));
  const parts = overages.flatMap((overage) => {
    if (!spansTime(overage, time)) return [overage];
    const amount = lesser(rest, overage.amount);
    rest -= amount;
    return [
      { ...overage, last: time - 1, amount: overage.amount - amount },
      { ...overage, first: time, amount },
    ];
  });
  return sorted(parts.filter(({ amount }) => amount > 0n));
}

function sorted(overages: Overage[]): Overage[] {
  return overages.sort((a, b) => a.first - b.first);
}

function join(earlier: Overage, later: Overage): Overage {
  return {
    first: earlier.first,
    last: Math.max(earlier.last, later.last),
    amount: earlier.amount + later.amount,
  };
}
