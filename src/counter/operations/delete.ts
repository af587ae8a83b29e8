/** Deletes a counter and its `once` IDs: `[2, key, ifRevision?]`. Deleting an absent counter changes nothing. */

import { FIRST_VERSION } from "../../base/index.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../results.ts";
import type { CommandRefusal, CounterTransaction } from "../transaction.ts";
import type { Changed, ExpectedRevision, PeriodChoice } from "../types.ts";
import * as wire from "../wire.ts";
import { type Draft, isSet } from "../wire.ts";
import type { ChangeDefinition } from "./definition.ts";
import { decodeExpected, encodeExpected } from "./fields.ts";
import { definePeriodChange, type Target } from "./period-change.ts";

export interface Delete extends PeriodChoice {
  readonly kind: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision;
}

const TAG = 2;

export const DELETE: ChangeDefinition<Delete> = definePeriodChange({
  tags: [TAG],
  periodTag: 24,
  version: () => FIRST_VERSION,
  addsData: false,
  encode: ({ key, ifRevision }) => [TAG, wire.wireString(key), encodeExpected(ifRevision)],
  decode: decodeDelete,
  fingerprint: ({ key, ifRevision }) => ["delete", key, ifRevision ?? "none"],
  effect: tryDelete,
});

function decodeDelete([, key, ifRevision]: readonly unknown[]): Delete {
  const change: Draft<Delete> = { kind: "delete", key: wire.decodeString(key) };
  if (isSet(ifRevision)) change.ifRevision = decodeExpected(ifRevision);
  return change;
}

function tryDelete(
  transaction: CounterTransaction,
  { counter }: Target,
  { ifRevision }: Delete,
  base: number,
): Changed | CommandRefusal {
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return unchanged(counter);
  transaction.writeSet.remove(counter, nextRevision(transaction, counter, base));
  return changedTo(transaction, counter);
}
