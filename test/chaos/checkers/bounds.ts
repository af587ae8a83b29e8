/** When a bound refuses an add, written down once for all models of a counter. */

import type { Operation } from "../../../chaos/history/format.ts";

/** Whether the add would pass the bound that it moves towards. One of 0 tests the value against both. */
export function isBeyond(op: Operation, sum: bigint): boolean {
  if (op.f !== "add") return false;
  const { min, max } = op;
  const by = BigInt(op.by);
  return (
    (max !== undefined && by >= 0n && sum > BigInt(max)) ||
    (min !== undefined && by <= 0n && sum < BigInt(min))
  );
}
