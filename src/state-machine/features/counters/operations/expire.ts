/** Sets or removes an expiry: `[9, key, expiry?, ifRevision?, ifExpiry?, accepts?]`. `ifExpiry` is an index into `EXPIRY_CONDITIONS`. */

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
import { type Draft, isSet, type Wire } from "../../../storage/encoding/wire.ts";
import type { ChangeDefinition } from "../../../storage/transaction/definition.ts";
import { expiryTime, NEVER } from "../../../storage/transaction/expiry.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Accepts, Changed, ExpectedRevision, Expiry, PeriodChoice } from "../../../types.ts";
import { definePeriodChange, type Target } from "./period-change.ts";

/** Refused with COUNTER_NOT_FOUND if the counter does not exist. With `per`, a TTL starts at the end of the period. */
export interface SetExpiry extends PeriodChoice {
  readonly kind: "expire";
  readonly key: string;
  /** Undefined removes the expiry. */
  readonly expiry: Expiry | undefined;
  readonly ifRevision?: ExpectedRevision;
  /**
   * A condition like those of Redis's EXPIRE, refused with REVISION_MISMATCH if it fails. `none`: the counter has no
   * expiry. `some`: it has one. `later` and `earlier` compare the new expiry with the current one, where no expiry
   * counts as infinitely late. `sooner` is `some` and `earlier` together.
   */
  readonly ifExpiry?: "none" | "some" | "later" | "earlier" | "sooner";
  /** "counters" by default. */
  readonly accepts?: Accepts;
}

const TAG = 9;
const EXPIRY_CONDITIONS = ["none", "some", "later", "earlier", "sooner"] as const;

export const EXPIRE: ChangeDefinition<SetExpiry> = definePeriodChange({
  tags: [TAG],
  periodTag: 23,
  addsData: false,
  encode: encodeSetExpiry,
  decode: decodeSetExpiry,
  fingerprint({ key, expiry, ifRevision, ifExpiry }) {
    const parts = ["end", key, ...expiryParts(expiry), ifRevision ?? "none"];
    return ifExpiry === undefined ? parts : [...parts, ifExpiry];
  },
  effect: trySetExpiry,
});

function encodeSetExpiry({ key, expiry, ifRevision, ifExpiry, accepts }: SetExpiry): Wire[] {
  const condition = ifExpiry === undefined ? undefined : EXPIRY_CONDITIONS.indexOf(ifExpiry);
  return [
    TAG,
    wire.wireString(key),
    encodeExpiry(expiry),
    encodeExpected(ifRevision),
    condition,
    encodeAccepts(accepts),
  ];
}

function decodeSetExpiry(fields: readonly unknown[]): SetExpiry {
  const ifRevision = wire.decodeOptional(fields[3], decodeExpected);
  const ifExpiry = isSet(fields[4]) ? EXPIRY_CONDITIONS[wire.decodeCount(fields[4])] : undefined;
  const key = wire.decodeString(fields[1]);
  const change: Draft<SetExpiry> = {
    kind: "expire",
    key,
    expiry: wire.decodeOptional(fields[2], decodeExpiry),
  };
  if (ifRevision !== undefined) change.ifRevision = ifRevision;
  if (ifExpiry !== undefined) change.ifExpiry = ifExpiry;
  return Object.assign(change, decodeAccepts(fields[5]));
}

function trySetExpiry(
  transaction: CounterTransaction,
  { counter, period }: Target,
  { expiry, ifRevision, ifExpiry, accepts }: SetExpiry,
  base: number,
): Changed | CommandRefusal {
  const wrongType = refuseType(counter.small, accepts);
  if (wrongType !== undefined) return wrongType;
  if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
  if (!counter.exists) return { code: "COUNTER_NOT_FOUND", detail: "There is no such counter." };
  const expiresAt = expiry === undefined ? undefined : expiryTime(transaction, expiry, period);
  if (ifExpiry !== undefined && !meetsCondition(counter.expiry, ifExpiry, expiresAt)) {
    return { code: "REVISION_MISMATCH", detail: "The counter has another end than was expected." };
  }
  if (counter.expiry === expiresAt) return unchanged(counter);
  const owned = transaction.refuseWrite(counter, "expire");
  if (owned !== undefined) return owned;
  transaction.writeSet.write(counter, counter.value, nextRevision(transaction, counter, base), counter.small);
  transaction.writeSet.setExpiry(counter, expiresAt);
  return changedTo(transaction, counter);
}

function meetsCondition(
  before: number | undefined,
  condition: NonNullable<SetExpiry["ifExpiry"]>,
  after: number = NEVER,
): boolean {
  if (condition === "none") return before === undefined;
  if (condition === "some") return before !== undefined;
  if (condition === "sooner") return before !== undefined && after < before;
  return condition === "later" ? after > (before ?? NEVER) : after < (before ?? NEVER);
}
