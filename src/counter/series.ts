/**
 * The fast path for a batch of plain adds (adds without options). The outcome of such a batch is called a series. It
 * stores one starting value per distinct add, instead of the result of every add.
 */

import { assert, defined } from "../base/index.ts";
import { isPlain } from "./add.ts";
import { nextRevision } from "./results.ts";
import type { Transaction } from "./transaction.ts";
import type { Add, Batch, Changed, Series, SeriesOutcome } from "./types.ts";
import { isInt64 } from "./validate.ts";
import type { OpenCounter } from "./write-set.ts";

/**
 * Applies a batch of plain adds in one step, writing each counter once. This works if no counter can overflow, because
 * no add can then be refused. Returns undefined if the batch does not qualify, and the caller must then apply the
 * changes one by one.
 */
export function applySeries(transaction: Transaction, batch: Batch): SeriesOutcome | undefined {
  const adds = batch.changes.filter(isPlain);
  if (adds.length < batch.changes.length) return undefined;
  const counters = adds.map(({ key }) => transaction.writeSet.at(key));
  const totals = totalsOf(adds, batch.order);
  // A `SeriesOutcome` cannot carry expiries, so counters with a TTL take the slow path.
  if (!isWithinRange(counters, totals) || counters.some(({ expiry }) => expiry !== undefined))
    return undefined;
  const base = transaction.totals.revision;
  const values = BigInt64Array.from(counters, ({ value }) => value);
  for (const [at, counter] of counters.entries()) {
    const total = defined(totals[at], "series: each add has a total");
    transaction.writeSet.write(counter, counter.value + total, nextRevision(transaction, counter, base));
  }
  const revisions = Float64Array.from(counters, ({ revision }) => revision);
  return { kind: "series", values, revisions, changes: batch.order?.length ?? batch.changes.length };
}

/** The total amount of each distinct add, over all its repeats. */
function totalsOf(adds: readonly Add[], order: Batch["order"]): readonly bigint[] {
  if (order === undefined) return adds.map(({ by }) => by);
  const uses = new Uint16Array(adds.length);
  for (const index of order) uses[index] = (uses[index] ?? 0) + 1;
  return adds.map(({ by }, at) => by * BigInt(uses[at] ?? 0));
}

/** Whether no counter can overflow, in any order of the adds. */
function isWithinRange(counters: readonly OpenCounter[], totals: readonly bigint[]): boolean {
  const reach = new Map<OpenCounter, { low: bigint; high: bigint }>();
  return counters.every((counter, at) => {
    const total = totals[at] ?? 0n;
    const range = reach.get(counter) ?? { low: counter.value, high: counter.value };
    if (total > 0n) range.high += total;
    else range.low += total;
    reach.set(counter, range);
    return isInt64(range.low) && isInt64(range.high);
  });
}

/**
 * Calls `take` with the result of each add in a batch of plain adds, in order.
 * @param common - builds the data that is the same for all repeats of one add. The results of repeats differ only in
 * their value.
 */
export function eachResult<Common>(
  { outcome: { values, revisions }, batch: { changes, order } }: Series,
  common: (key: string, revision: number) => Common,
  take: (common: Common, value: bigint) => void,
): void {
  assert(values.length === changes.length, "series: there is a value for each of the changes");
  const counters = new Map<string, { value: bigint }>();
  const steps = changes.map((change, at) => {
    assert(change.kind === "add", "series: all changes are adds");
    const { key, by } = change;
    const counter = counters.get(key) ?? { value: values[at] ?? 0n };
    counters.set(key, counter);
    return { by, counter, common: common(key, revisions[at] ?? 0) };
  });
  const carryOut = ({ by, counter, common }: (typeof steps)[number]): void => {
    counter.value += by;
    take(common, counter.value);
  };
  if (order === undefined) steps.forEach(carryOut);
  else
    for (const index of order)
      carryOut(defined(steps[index], "series: each index in the order names a change"));
}

/** The result of each add in a batch of plain adds, in order. */
export function resultsOf(series: Series): Changed[] {
  const results: Changed[] = [];
  eachResult(
    series,
    (key, revision) => ({ key, revision }),
    ({ key, revision }, value) => results.push({ key, value, revision, changed: true }),
  );
  return results;
}
