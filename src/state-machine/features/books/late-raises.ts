/**
 * Returns the credit that usage has spent only because a raise arrived late. Draws have no dates, so a period's events are divided
 * twice, under the allowances from before the request and from after it. The difference returns, which for a repeat is nothing.
 */

import { greater, lesser } from "../../../base/index.ts";
import type { Allowance } from "../../storage/period-rows/limit-history.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { Balance, Spending } from "./balance.ts";
import { Customer } from "./customer.ts";
import type { EventReader, Usage } from "./stored-balances.ts";
import { periodKey } from "./subject-periods.ts";

/** A period's end and its latest reset cut its usage into four parts, each with its own allowance. This is their order in the draws. */
const PARTS = [false, true].flatMap((isSpilled) =>
  [true, false].map((isBeforeReset) => ({ isSpilled, isBeforeReset })),
);

/**
 * Call this before a change that applies from `since` on, and the returned function after the change has covered overage.
 * @param reader - the returned function resets its limit.
 */
export function prepareCreditReturn(
  transaction: Transaction,
  reader: EventReader,
  policies: readonly string[],
  subject: string,
  since: number,
): () => void {
  const { workingSet, totals } = transaction;
  const times = [since, totals.time];
  const listOpen = () =>
    policies.flatMap((name) => {
      const policy = workingSet.rows(RULES).policy(name);
      if (!policy?.hasGrants) return [];
      const customer = new Customer(transaction, { policy, subject });
      return customer
        .openPeriods(times)
        .filter(({ hasLedger }) => hasLedger)
        .sort((a, b) => a.from - b.from)
        .map((period) => ({ customer, period, key: periodKey(customer.owner, period.name) }));
    });
  const earlier = new Map<string, Spending | undefined>();
  for (const { customer, period, key } of listOpen())
    earlier.set(key, customer.balance(period).describeSpending());
  return () => {
    reader.resetLimit();
    for (const { customer, period, key } of listOpen()) {
      const balance = customer.balance(period);
      const before = earlier.get(key);
      const after = balance.describeSpending();
      if (!before || !after || formatAllowances(before) === formatAllowances(after)) continue;
      const firstChange = Math.min(
        ...[before, after].map(({ own, until }) => Math.min(own[1]?.since ?? until, until)),
      );
      const { events } = reader.read(customer.state, key, Math.min(since, firstChange));
      returnDifference(balance, divide(before, events, since), divide(after, events, since));
      if (balance.granted === after.granted) continue;
      customer.change(period, balance, { claims: true, fragments: times });
    }
  };
}

function formatAllowances({ own, spilled }: Spending): string {
  return [...own, ...spilled].map(({ since, max }) => `${since} ${max}`).join();
}

interface Division {
  /** The credit that the usage would have spent if each allowance had arrived on time. */
  readonly needed: bigint;
  /** `surplus` is the credit that a part has spent beyond its need, up to its usage since the change. `at` is a timestamp in it. */
  readonly parts: readonly { surplus: bigint; at: number; isBeforeReset: boolean; isAllNew: boolean }[];
}

function returnDifference(balance: Balance, before: Division, after: Division): void {
  let saved = before.needed - after.needed;
  for (const { surplus, at, isBeforeReset, isAllNew } of after.parts) {
    // If a later request has overtaken a new subscription, `before` already gives the spilled usage an allowance that it never had.
    const most = isAllNew ? surplus : lesser(surplus, saved);
    if (most > 0n) saved -= balance.returnCredit(most, at, isBeforeReset);
  }
}

function divide(spending: Spending, events: readonly Usage[], since: number): Division {
  const { until, recorded, offset, granted, spilledGranted, resetGranted } = spending;
  const hasSpilled = ({ at, time }: Usage): boolean => Math.min(at, time) >= until;
  const ownUsage = events.reduce((rest, event) => (hasSpilled(event) ? rest - event.by : rest), recorded);
  let needed = 0n;
  let lowerDraws = 0n;
  const parts = PARTS.flatMap(({ isSpilled, isBeforeReset }) => {
    const allowances = isSpilled ? spending.spilled : spending.own;
    if (allowances[0] === undefined) return [];
    const [start, end] = isSpilled ? [ownUsage, recorded] : [0n, ownUsage];
    const [first, last] = isBeforeReset ? [start, lesser(end, offset)] : [greater(start, offset), undefined];
    const side = events.filter((event) => hasSpilled(event) === isSpilled);
    const usedBefore = (times: readonly number[]): bigint[] =>
      rewind(end, side, times).map((used) => greater(0n, lesser(used, last ?? used) - first));
    const ceiling = isBeforeReset ? resetGranted : granted;
    const carried = isSpilled ? 0n : spending.carried + (isBeforeReset ? spending.resetCarried : 0n);
    const spent = replay(
      allowances,
      carried,
      usedBefore,
      (time) => lesser(ceiling, drawnBefore(spending, time)) - needed,
    );
    const upperDraws = lesser(ceiling, isSpilled ? granted : granted - spilledGranted);
    const [old = 0n, used = 0n] = usedBefore([since, Number.POSITIVE_INFINITY]);
    const surplus = lesser(upperDraws - greater(lowerDraws, needed) - spent, used - old);
    [needed, lowerDraws] = [needed + spent, greater(lowerDraws, upperDraws)];
    const at = isSpilled ? Math.max(since, until) : Math.min(since, until - 1);
    return { surplus, at, isBeforeReset, isAllNew: isSpilled && old === 0n };
  });
  return { needed, parts };
}

/** The usage that was recorded before each of these ascending times. Usage without a known event counts as the earliest. */
function rewind(total: bigint, events: readonly Usage[], times: readonly number[]): bigint[] {
  let used = total;
  let next = 0;
  const newestFirst = times.toReversed().map((time) => {
    for (let event = events[next]; event && event.time >= time; event = events[++next]) used -= event.by;
    return used;
  });
  return newestFirst.reverse();
}

/** The most credit that can have been spent before `time`, because the other draws are on later grants. */
function drawnBefore({ granted, draws }: Spending, time: number): bigint {
  return draws.reduce((rest, { since, amount }) => (since >= time ? rest - amount : rest), granted);
}

/** Returns the spent credit. Usage that neither an allowance nor credit pays is overage, which the next allowance can cover. */
function replay(
  allowances: readonly Allowance[],
  carried: bigint,
  usedBefore: (times: readonly number[]) => bigint[],
  creditBefore: (time: number) => bigint,
): bigint {
  const ends = allowances.map((_, step) => allowances[step + 1]?.since ?? Number.POSITIVE_INFINITY);
  let included = 0n;
  let spent = 0n;
  for (const [step, used] of usedBefore(ends).entries()) {
    included = lesser(used, greater(included, lesser((allowances[step]?.max ?? 0n) - carried, used - spent)));
    spent = greater(0n, lesser(used - included, creditBefore(ends[step] ?? 0)));
  }
  return spent;
}
