/** Deletes a counter and its `once` IDs: `[2, key, ifRevision?, accepts?]`. Deleting an absent counter changes nothing. */

import { refuseType } from "../../../storage/counter-rows/small-value.ts";
import {
  decodeAccepts,
  decodeExpected,
  encodeAccepts,
  encodeExpected,
} from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { type Draft, isSet } from "../../../storage/encoding/wire.ts";
import type { ChangeDefinition } from "../../../storage/transaction/definition.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Accepts, Changed, ExpectedRevision, PeriodChoice } from "../../../types.ts";
import { definePeriodChange, type Target } from "./period-change.ts";

export interface Delete extends PeriodChoice {
  readonly kind: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision;
  /** "all" by default. */
  readonly accepts?: Accepts;
}

const TAG = 2;

export const DELETE: ChangeDefinition<Delete> = definePeriodChange({
  tags: [TAG],
  periodTag: 24,
  addsData: false,
  encode: ({ key, ifRevision, accepts }) => [
    TAG,
    wire.wireString(key),
    encodeExpected(ifRevision),
    encodeAccepts(accepts),
  ],
  decode: decodeDelete,
  fingerprint: ({ key, ifRevision }) => ["delete", key, ifRevision ?? "none"],
  effect: tryDelete,
});

function decodeDelete([, key, ifRevision, accepts]: readonly unknown[]): Delete {
  const change: Draft<Delete> = { kind: "delete", key: wire.decodeString(key) };
  if (isSet(ifRevision)) change.ifRevision = decodeExpected(ifRevision);
  return Object.assign(change, decodeAccepts(accepts));
}

function tryDelete(
  transaction: CounterTransaction,
  { counter }: Target,
  { ifRevision, accepts = "all" }: Delete,
  base: number,
): Changed | CommandRefusal {
  const wrongType = refuseType(counter.small, accepts);
  if (wrongType !== undefined) return wrongType;
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return unchanged(counter);
  const owned = transaction.refuseWrite(counter, "delete");
  if (owned !== undefined) return owned;
  transaction.writeSet.remove(counter, nextRevision(transaction, counter, base));
  return changedTo(transaction, counter);
}
