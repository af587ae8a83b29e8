/**
 * Sets a counter.
 *
 *     [1, key, value, ifRevision?]
 *     [8, key, value, ifRevision?, expiry?, keepExpiry?]   sets or keeps an expiry
 */

import { assert, FIRST_VERSION, TIMED_VERSION } from "../../base/index.ts";
import { expiryTime } from "../expiry.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../results.ts";
import type { CommandRefusal, CounterTransaction } from "../transaction.ts";
import type { Changed, ExpectedRevision, Expiry } from "../types.ts";
import { isInt64 } from "../validate.ts";
import * as wire from "../wire.ts";
import { type Draft, isSet, MalformedBytes, type Wire } from "../wire.ts";
import { type ChangeDefinition, defineChange, tupleCodec } from "./definition.ts";
import {
  badKey,
  decodeExpected,
  decodeExpiry,
  encodeExpected,
  encodeExpiry,
  expiryParts,
  keyBytes,
} from "./fields.ts";

/** A set removes the expiry, unless `expiry` or `keepExpiry` is given. */
export interface SetValue {
  readonly kind: "set";
  readonly key: string;
  readonly value: bigint;
  readonly expiry?: Expiry;
  readonly keepExpiry?: true;
  /** The change is refused with REVISION_MISMATCH if the counter has a different revision. */
  readonly ifRevision?: ExpectedRevision;
}

const BASIC_TAG = 1;
const EXPIRY_TAG = 8;

export const SET: ChangeDefinition<SetValue> = defineChange({
  tags: [BASIC_TAG, EXPIRY_TAG],
  version: (set) => (isBasic(set) ? FIRST_VERSION : TIMED_VERSION),
  permission: "write",
  addsData: true,
  bytes: keyBytes,
  textProblem: badKey,
  ...tupleCodec(encodeSet, decodeSet),
  fingerprint(set) {
    const parts = ["set", set.key, set.value.toString(), set.ifRevision ?? "none"];
    if (isBasic(set)) return parts;
    return ["ending", ...parts, ...expiryParts(set.expiry), set.keepExpiry === true ? "kept" : "new"];
  },
  effect: trySet,
});

function isBasic({ expiry, keepExpiry }: SetValue): boolean {
  return expiry === undefined && keepExpiry === undefined;
}

function encodeSet(set: SetValue): Wire[] {
  const fields = [wire.wireString(set.key), wire.wireInt64(set.value), encodeExpected(set.ifRevision)];
  return [isBasic(set) ? BASIC_TAG : EXPIRY_TAG, ...fields, encodeExpiry(set.expiry), set.keepExpiry];
}

function decodeSet([tag, key, value, ifRevision, written, keepExpiry]: readonly unknown[]): SetValue {
  const set: Draft<SetValue> = { kind: "set", key: wire.decodeString(key), value: wire.decodeInt64(value) };
  if (isSet(ifRevision)) set.ifRevision = decodeExpected(ifRevision);
  if (tag === BASIC_TAG) return set;
  if (isSet(written)) set.expiry = decodeExpiry(written);
  if (keepExpiry === true) set.keepExpiry = true;
  if (isBasic(set)) throw new MalformedBytes("an extended set lacks its expiry");
  return set;
}

function trySet(
  transaction: CounterTransaction,
  { key, value, ifRevision, expiry, keepExpiry }: SetValue,
  base: number,
): Changed | CommandRefusal {
  assert(isInt64(value), "set: the value is in the range of a counter");
  const counter = transaction.writeSet.at(key);
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  const kept = keepExpiry === true ? counter.expiry : undefined;
  const expiresAt = expiry === undefined ? kept : expiryTime(transaction, expiry);
  if (counter.exists && counter.value === value && counter.expiry === expiresAt) return unchanged(counter);
  transaction.writeSet.write(counter, value, nextRevision(transaction, counter, base));
  if (counter.expiry !== expiresAt) transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}
