/** Adds up the holds that entries before cluster version 5 have left. Later entries keep the sums up to date. */

import { idSetName, ownerOf } from "../../storage/tables/id-sets.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { NO_AMOUNTS, type Sum } from "../../types.ts";

/** Runs once, in the first entry with `sumsHolds` that finds a row in the table of expiries. It reads that whole table. */
export function sumEarlierHolds({ behavior, totals, workingSet }: Transaction): void {
  if (!behavior.sumsHolds || totals.heldCounters !== undefined || totals.ends === 0) return;
  const { expiryRows, sumRows } = workingSet;
  workingSet.newHolds.storeAll();
  const sums = new Map<string, Sum>();
  for (const { key: set, hold } of expiryRows.allHolds()) {
    const { count, amount } = sums.get(set) ?? NO_AMOUNTS;
    sums.set(set, { count: count + 1, amount: amount + (hold?.by ?? 0n) });
  }
  totals.heldCounters = 0;
  for (const [set, sum] of sums) {
    const key = ownerOf(set);
    // A deleted counter may have left holds in the set of an earlier generation.
    if (set === idSetName(key, expiryRows.generation(key))) sumRows.put(totals, "holds", key, sum);
  }
}
