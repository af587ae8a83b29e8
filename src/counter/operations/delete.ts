/** Deletes a counter and its `once` IDs: `[2, key, ifRevision?]`. Deleting an absent counter changes nothing. */

import { FIRST_VERSION } from "../../base/index.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../results.ts";
import type { CommandRefusal, CounterTransaction } from "../transaction.ts";
import type { Changed, ExpectedRevision } from "../types.ts";
import * as wire from "../wire.ts";
import { type Draft, isSet } from "../wire.ts";
import { type ChangeDefinition, defineChange, tupleCodec } from "./definition.ts";
import { badKey, decodeExpected, encodeExpected, keyBytes } from "./fields.ts";

export interface Delete {
  readonly kind: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision;
}

const TAG = 2;

export const DELETE: ChangeDefinition<Delete> = defineChange({
  tags: [TAG],
  version: () => FIRST_VERSION,
  permission: "write",
  addsData: false,
  bytes: keyBytes,
  textProblem: badKey,
  ...tupleCodec(
    ({ key, ifRevision }) => [TAG, wire.wireString(key), encodeExpected(ifRevision)],
    decodeDelete,
  ),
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
  { key, ifRevision }: Delete,
  base: number,
): Changed | CommandRefusal {
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return unchanged(counter);
  transaction.writeSet.remove(counter, nextRevision(transaction, counter, base));
  return changedTo(transaction, counter);
}
