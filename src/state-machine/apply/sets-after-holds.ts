/** Finds the counters that an entry sets while some of their holds have expired, and are not released yet. */

import type { DecodedPayload } from "../commands.ts";
import { distinctChanges } from "../operations/all.ts";
import { candidateKeys } from "../periods/period-choice.ts";
import type { Transaction } from "./transaction.ts";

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

/** A counter with too many holds to read is taken to have expired ones. */
export function selectWithExpiredHolds(
  transaction: Transaction,
  keys: ReadonlySet<string>,
): ReadonlySet<string> {
  const { workingSet, totals, limits } = transaction;
  let readsLeft = READS_PER_RELEASE * limits.expiredRemoved;
  const hasExpiredHolds = (key: string): boolean => {
    const { count } = workingSet.sumRows.sum("holds", key);
    if (count === 0 || count > readsLeft) return count > 0;
    readsLeft -= count;
    const holds = workingSet.expiryRows.holds(workingSet.openIdSet(key), NO_LIMIT);
    return holds?.some(({ at }) => at <= totals.time) ?? true;
  };
  return new Set([...keys].filter(hasExpiredHolds));
}
