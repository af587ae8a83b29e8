/**
 * Sets a counter.
 *
 *     [1, key, value, ifRevision?, accepts?, refusesHolds?]
 *     [8, key, value, ifRevision?, expiry?, keepExpiry?, refusesPast?, accepts?, refusesHolds?]   sets or keeps an expiry
 *     [38, ...as for 8]                                                                           `withoutHolds`
 */

import { assert } from "../../../../base/index.ts";
import { refuseType } from "../../../storage/counter-rows/small-value.ts";
import {
  decodeAccepts,
  decodeExpected,
  decodeExpiry,
  encodeAccepts,
  encodeExpected,
  encodeExpiry,
  expiryParts,
} from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { type Draft, isSet, MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import type { ChangeDefinition } from "../../../storage/transaction/definition.ts";
import { expiryTime } from "../../../storage/transaction/expiry.ts";
import {
  changedTo,
  EXPIRY_PASSED,
  HOLDS_PENDING,
  isAt,
  mismatch,
  nextRevision,
  unchanged,
} from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Accepts, Changed, ExpectedRevision, Expiry, PeriodChoice } from "../../../types.ts";
import { isInt64 } from "../../../validate.ts";
import { definePeriodChange, type Target } from "./period-change.ts";

/** A set removes the expiry, unless `expiry` or `keepExpiry` is given. With `per`, a TTL starts at the end of the period. */
export interface SetValue extends PeriodChoice {
  readonly kind: "set";
  readonly key: string;
  readonly value: bigint;
  /** The counter becomes `value` plus its holds, and so returns to `value` if they are all undone. */
  readonly withoutHolds?: true;
  readonly expiry?: Expiry;
  readonly keepExpiry?: true;
  /**
   * Refuses an `expiry` that has passed with EXPIRY_PASSED. Otherwise such a set deletes the counter, as in Redis. The
   * option needs no cluster version, because older nodes and payload formats below 4 ignore it. It is not part of the
   * fingerprint, so that a retry is recognized at a node of any release.
   */
  readonly refusesPast?: true;
  /** Refuses a counter with holds, unless `ifRevision` is a number. Like `refusesPast`, it is not in the fingerprint. */
  readonly refusesHolds?: true;
  /** The change is refused with REVISION_MISMATCH if the counter has a different revision. */
  readonly ifRevision?: ExpectedRevision;
  /** "counters" by default. */
  readonly accepts?: Accepts;
}

const BASIC_TAG = 1;
const EXPIRY_TAG = 8;
const WITHOUT_HOLDS_TAG = 38;

export const SET: ChangeDefinition<SetValue> = definePeriodChange({
  tags: [BASIC_TAG, EXPIRY_TAG, WITHOUT_HOLDS_TAG],
  periodTag: 22,
  addsData: true,
  encode: encodeSet,
  decode: decodeSet,
  fingerprint(set) {
    const parts = ["set", set.key, set.value.toString(), set.ifRevision ?? "none"];
    if (isBasic(set)) return parts;
    const form = set.withoutHolds ? "without holds" : "ending";
    return [form, ...parts, ...expiryParts(set.expiry), set.keepExpiry === true ? "kept" : "new"];
  },
  effect: trySet,
});

function isBasic({ expiry, keepExpiry, withoutHolds }: SetValue): boolean {
  return expiry === undefined && keepExpiry === undefined && withoutHolds === undefined;
}

function encodeSet(set: SetValue): Wire[] {
  const fields = [wire.wireString(set.key), wire.wireInt64(set.value), encodeExpected(set.ifRevision)];
  if (isBasic(set)) return [BASIC_TAG, ...fields, encodeAccepts(set.accepts), set.refusesHolds];
  return [
    set.withoutHolds ? WITHOUT_HOLDS_TAG : EXPIRY_TAG,
    ...fields,
    encodeExpiry(set.expiry),
    set.keepExpiry,
    set.refusesPast,
    encodeAccepts(set.accepts),
    set.refusesHolds,
  ];
}

function decodeSet(fields: readonly unknown[]): SetValue {
  const [tag, key, value, ifRevision, written, keepExpiry, refusesPast] = fields;
  const set: Draft<SetValue> = { kind: "set", key: wire.decodeString(key), value: wire.decodeInt64(value) };
  if (isSet(ifRevision)) set.ifRevision = decodeExpected(ifRevision);
  Object.assign(set, decodeAccepts(fields[tag === BASIC_TAG ? 4 : 7]));
  if (fields[tag === BASIC_TAG ? 5 : 8] === true) set.refusesHolds = true;
  if (tag === BASIC_TAG) return set;
  if (tag === WITHOUT_HOLDS_TAG) set.withoutHolds = true;
  if (isSet(written)) set.expiry = decodeExpiry(written);
  if (keepExpiry === true) set.keepExpiry = true;
  if (refusesPast === true) set.refusesPast = true;
  if (isBasic(set)) throw new MalformedBytes("an extended set lacks its expiry");
  return set;
}

const HOLDS_OVERFLOW: CommandRefusal = {
  code: "COUNTER_OVERFLOW",
  detail: "With the counter's holds, the value would leave the signed 64-bit range.",
};

const HAS_HOLDS: CommandRefusal = {
  code: "COUNTER_HAS_HOLDS",
  detail:
    "The counter has holds. Send withoutHolds: true if the value excludes them, like a count of a shelf, or false if it includes them.",
};

function trySet(
  transaction: CounterTransaction,
  { counter, period }: Target,
  set: SetValue,
  base: number,
): Changed | CommandRefusal {
  const { value: given, withoutHolds, ifRevision, expiry, keepExpiry, refusesPast, accepts } = set;
  assert(isInt64(given), "set: the value is in the range of a counter");
  const wrongType = refuseType(counter.small, accepts);
  if (wrongType !== undefined) return wrongType;
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  const mayHaveExpiredHolds = transaction.writeSet.mayHaveExpiredHolds(counter);
  if (mayHaveExpiredHolds && typeof ifRevision === "number" && !withoutHolds) return HOLDS_PENDING;
  const kept = keepExpiry === true ? counter.expiry : undefined;
  const expiresAt = expiry === undefined ? kept : expiryTime(transaction, expiry, period);
  const hasPassed = expiresAt !== undefined && expiresAt <= transaction.totals.time;
  if (hasPassed && refusesPast === true && transaction.behavior.refusesExpiredSet) return EXPIRY_PASSED;
  // The sum includes holds that have expired but are not undone yet, because their amounts will still be subtracted.
  const value = withoutHolds ? given + transaction.writeSet.held(counter) : given;
  if (!isInt64(value)) return HOLDS_OVERFLOW;
  const isCounter = counter.exists && counter.small === undefined;
  const isSame = isCounter && counter.value === value && counter.expiry === expiresAt;
  // Even a set to the same value would turn expired holds into usage.
  const owned = !isSame || mayHaveExpiredHolds ? transaction.refuseWrite(counter, "set") : undefined;
  if (owned !== undefined) return owned;
  const isBlind =
    set.refusesHolds && typeof ifRevision !== "number" && transaction.behavior.refusesSetOverHolds;
  if (isBlind && transaction.writeSet.mayHaveLiveHolds(counter, transaction.totals.time)) return HAS_HOLDS;
  if (mayHaveExpiredHolds)
    transaction.writeSet.setOverriddenUntil(counter, withoutHolds ? 0 : transaction.totals.time);
  if (isSame) return unchanged(counter);
  transaction.writeSet.write(counter, value, nextRevision(transaction, counter, base));
  if (counter.expiry !== expiresAt) transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}
