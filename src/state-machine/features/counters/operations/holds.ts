/** Code shared by the changes to a hold. add.ts creates a hold, and ../../apply/expiry.ts undoes it. */

import { defined } from "../../../../base/index.ts";
import { badId, badKey, keyBytes } from "../../../storage/encoding/fields.ts";
import type { ChangeDefinition, Parts } from "../../../storage/transaction/definition.ts";
import type { OpenCounter } from "../../../storage/transaction/open-counters.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { ExpiryRow, KeyedChange, PeriodChoice } from "../../../types.ts";
import { utf8Bytes } from "../../../validate.ts";
import { candidateKeys, perBytes, resolvedBytes } from "../period-choice.ts";

interface HoldChange extends KeyedChange {
  readonly id: string;
}

type SharedRule = "permission" | "addsData" | "usesPreviousPeriod" | "bytes" | "textProblem";

export const HOLD_RULES: Pick<ChangeDefinition<HoldChange>, SharedRule> = {
  permission: "count",
  addsData: false,
  usesPreviousPeriod: () => true,
  bytes(change) {
    const { id, per, resolved = [] } = change;
    return (
      keyBytes(change) + utf8Bytes(id) + (per === undefined ? 0 : 2 * perBytes(per)) + resolvedBytes(resolved)
    );
  },
  textProblem: (change) => badKey(change) ?? badId(change.id),
};

export const NO_HOLD: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "There is no such hold: it has ended, was given back, or was never made.",
};

export function periodParts({ per = "", at }: PeriodChoice): Parts {
  return [per, at ?? "now"];
}

export function heldAmount({ hold }: ExpiryRow): bigint {
  return defined(hold, "hold: the row describes a hold").by;
}

/**
 * Finds the counter that has the hold. With `per`, this prefers a period in which the ID is held, then a period in which
 * the ID is confirmed, so that a repeated confirmation succeeds. Undefined if the period is unknown (see CLOCK_SKEW).
 */
export function findCounter(transaction: CounterTransaction, change: HoldChange): OpenCounter | undefined {
  const { writeSet } = transaction;
  const counters = candidateKeys(transaction, change, HOLD_RULES).map((key) => writeSet.at(key));
  if (counters.length < 2) return counters[0];
  return (
    counters.find((counter) => writeSet.id(counter, change.id).hold !== undefined) ??
    counters.find((counter) => writeSet.id(counter, change.id).isPresent) ??
    counters[0]
  );
}
