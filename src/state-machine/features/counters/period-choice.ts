/** Finds the periods that a change with the `per` option may affect. */

import { defined } from "../../../base/index.ts";
import { keyInPeriod, periodBytes } from "../../storage/periods/periods.ts";
import type { CommandRefusal, CounterTransaction } from "../../storage/transaction/transaction.ts";
import type { KeyedChange, Period, PeriodChoice } from "../../types.ts";

/** In a log entry's table of periods, "previous day utc" is the day before "day utc". */
export const PREVIOUS_PREFIX = "previous ";

export const CLOCK_SKEW: CommandRefusal = {
  code: "CLOCK_SKEW",
  detail: "The node's clock is too far from the cluster's time to find the period.",
};

export function hasPer(change: KeyedChange): boolean {
  return change.per !== undefined;
}

/** The period of the event or of the log entry. Undefined without `per`, or if the resolved periods miss the entry's time. */
export function currentPeriod(transaction: CounterTransaction, choice: PeriodChoice): Period | undefined {
  const { per, at, resolved } = choice;
  if (per === undefined) return undefined;
  if (resolved === undefined) return namedPeriod(transaction, per);
  return at === undefined ? findResolved(resolved, transaction.totals.time)[0] : resolved[0];
}

/** The periods in which an ID is searched: the current and the previous period, or those that were resolved for `at`. */
export function holdPeriods(transaction: CounterTransaction, choice: PeriodChoice): readonly Period[] {
  const { per, at, resolved } = choice;
  if (per === undefined) return [];
  if (resolved !== undefined)
    return at === undefined ? findResolved(resolved, transaction.totals.time) : resolved;
  return [namedPeriod(transaction, per), namedPeriod(transaction, PREVIOUS_PREFIX + per)];
}

function namedPeriod({ periods }: CounterTransaction, name: string): Period {
  return defined(periods?.get(name), "apply: an entry names the periods of its commands");
}

/** The current and the previous period, or neither. The first resolved period has no known start, so it is never current. */
export function findResolved(resolved: readonly Period[], time: number): Period[] {
  const index = resolved.findIndex(({ until }) => until > time);
  return index < 1 ? [] : resolved.slice(index - 1, index + 1).reverse();
}

/** The keys of all counters that a change may use. */
export function candidateKeys(
  transaction: CounterTransaction,
  change: KeyedChange,
  rules: { usesPreviousPeriod?(change: KeyedChange): boolean },
): string[] {
  if (!hasPer(change)) return [change.key];
  const periods = rules.usesPreviousPeriod?.(change)
    ? holdPeriods(transaction, change)
    : [currentPeriod(transaction, change)];
  return periods.flatMap((period) => (period === undefined ? [] : [keyInPeriod(change.key, period)]));
}

/** An upper bound for the bytes of `per`, which is ASCII and is stored twice: in the change and in the table of periods. */
export function perBytes(per: string): number {
  return 2 * (per.length + periodBytes(per));
}

/** An upper bound for the bytes of a period besides its name: the name's length, and a timestamp. */
const RESOLVED_OVERHEAD_BYTES = 16;

export function resolvedBytes(resolved: readonly Period[]): number {
  return resolved.reduce((bytes, { name }) => bytes + name.length + RESOLVED_OVERHEAD_BYTES, 0);
}

/** Returns the period of `per` that contains `time`, with its start (`from`), ms since 1970. */
type PeriodAt = (per: string, time: number) => Period & { readonly from: number };

/** Builds the table of periods that the leader writes into a log entry. @param names - as `periodsNeeded` returns them. */
export function entryPeriods(
  names: readonly string[],
  time: number,
  periodAt: PeriodAt,
): Map<string, Period> {
  const find = (name: string): Period => {
    if (!name.startsWith(PREVIOUS_PREFIX)) return periodAt(name, time);
    const per = name.slice(PREVIOUS_PREFIX.length);
    return periodAt(per, periodAt(per, time).from - 1);
  };
  return new Map([...new Set(names)].map((name) => [name, find(name)]));
}

/** @param name - as `periodsNeeded` returns it. */
export function parsePeriodZone(name: string): string {
  const per = name.startsWith(PREVIOUS_PREFIX) ? name.slice(PREVIOUS_PREFIX.length) : name;
  return per.split(" ")[1] ?? "";
}
