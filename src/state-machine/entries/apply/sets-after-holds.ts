/** Finds the counters that an entry sets while some of their holds have expired, and are not released yet. */

import { candidateKeys } from "../../features/counters/period-choice.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { distinctChanges } from "../operations/all.ts";
import type { DecodedPayload } from "../operations/commands.ts";

/** Reading this many holds takes about as long as releasing one. */
const READS_PER_RELEASE = 10;
/** The number of a counter's holds limits the read instead, because it does not depend on the flushes. */
const NO_LIMIT = 2 ** 30;

export function listSetKeys(transaction: Transaction, items: DecodedPayload["items"]): ReadonlySet<string> {
  const keys = items
    .flatMap((item) => (item.kind === "command" ? distinctChanges(item.command.operation) : []))
    .filter(({ kind }) => kind === "set" || kind === "setSmall")
    .flatMap((set) => candidateKeys(transaction, set, {}));
  return new Set(keys);
}

/** Maps each key to whether all its holds have expired. A counter with too many holds to read is taken to have both kinds. */
export function selectWithExpiredHolds(
  transaction: Transaction,
  keys: Iterable<string>,
): ReadonlyMap<string, boolean> {
  const { workingSet, totals, limits } = transaction;
  let readsLeft = READS_PER_RELEASE * limits.expiredRemoved;
  const selected = new Map<string, boolean>();
  for (const key of keys) {
    const { count } = workingSet.sumRows.sum("holds", key);
    if (count === 0) continue;
    const holds =
      count > readsLeft ? undefined : workingSet.expiryRows.holds(workingSet.openIdSet(key), NO_LIMIT);
    if (count <= readsLeft) readsLeft -= count;
    const expired = holds?.filter(({ at }) => at <= totals.time).length;
    if (expired !== 0) selected.set(key, expired === count);
  }
  return selected;
}
