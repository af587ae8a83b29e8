/** Begins the transaction of a log entry, and connects the operations on counters to the rules of policies. */

import { assert } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { findNewExpiry, namesPeriod, refuseDirectWrite } from "../../features/direct-writes/guards.ts";
import { refuseGrowth } from "../../features/limiter/hold-growth.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { WriteSet } from "../../storage/transaction/write-set.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Limits, PayloadHead } from "../../types.ts";

export function beginTransaction(
  workingSet: WorkingSet,
  { format, elapsed, time = 0, periods }: PayloadHead,
  limits: Limits,
): Transaction {
  const behavior = findBehavior(format ?? 1);
  assert(Number.isSafeInteger(elapsed) && elapsed >= 0, "apply: log time does not run backwards");
  const before = workingSet.totals();
  const now = before.logTime + elapsed;
  const totals = { ...before, logTime: now, time: Math.max(before.time, time) };
  const writeSet = new WriteSet(workingSet, totals, limits.idsRemoved, behavior);
  const rulesTime = { behavior, time: totals.time };
  const transaction: Transaction = {
    workingSet,
    limits,
    behavior,
    periods,
    now,
    totals,
    writeSet,
    sessions: new Map(),
    author: undefined,
    refuseWrite: (counter, write) => refuseDirectWrite(workingSet, rulesTime, counter, write),
    isPeriod: (key) => namesPeriod(workingSet, behavior, key),
    hasDroppedEvents: ({ key, exists, cleared }) =>
      exists && !cleared && workingSet.droppedEvents(key, totals.time) > 0,
    beginPeriod(counter) {
      if (!behavior.ownsNamedPeriods) return;
      writeSet.setExpiry(counter, findNewExpiry(workingSet, rulesTime, counter.key));
      writeSet.newPeriods.push(counter.key);
    },
    refuseGrowth: (counter, hold, by) => refuseGrowth(transaction, counter, hold, by),
  };
  return transaction;
}
