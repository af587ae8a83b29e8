/**
 * Confirms or releases a hold.
 *
 *     [10, key, id, confirms]
 *     [15, key, id, confirms, by?, ...period]   with an amount or a period
 */

import { refuseType } from "../../../storage/counter-rows/small-value.ts";
import { encodeAmount } from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { type Draft, isSet, MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import { decodePeriodChoice, encodePeriodChoice } from "../../../storage/periods/period-codec.ts";
import { type ChangeDefinition, defineChange, tupleCodec } from "../../../storage/transaction/definition.ts";
import { releaseHold } from "../../../storage/transaction/expiry.ts";
import { changedTo, nextRevision, unchanged } from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed, PeriodChoice } from "../../../types.ts";
import { clampToInt64 } from "../../../validate.ts";
import { keepHold, otherAmount } from "../../events/events.ts";
import { CLOCK_SKEW } from "../period-choice.ts";
import { findCounter, HOLD_RULES, heldAmount, NO_HOLD, periodParts } from "./holds.ts";

/**
 * Confirming makes the add permanent, and releasing undoes it.
 * Refused with HOLD_NOT_FOUND if there is no such hold. With `per`, the hold may be in the current or the previous period.
 */
export interface ResolveHold extends PeriodChoice {
  readonly kind: "resolveHold";
  readonly key: string;
  readonly id: string;
  readonly confirms: boolean;
  /** Only for a confirmation: the part of the held amount that stays. The rest is released. */
  readonly by?: bigint;
}

const BASIC_TAG = 10;
const EXTENDED_TAG = 15;

export const RESOLVE_HOLD: ChangeDefinition<ResolveHold> = defineChange({
  tags: [BASIC_TAG, EXTENDED_TAG],
  ...HOLD_RULES,
  ...tupleCodec(encodeResolveHold, decodeResolveHold),
  fingerprint(change) {
    const parts = ["settle", change.key, change.id, change.confirms ? "kept" : "given back"];
    if (change.by === undefined && change.per === undefined) return parts;
    return ["extended", ...parts, `${change.by ?? "all"}`, ...periodParts(change)];
  },
  effect: tryResolveHold,
});

function encodeResolveHold(change: ResolveHold): Wire[] {
  const { key, id, confirms } = change;
  const by = encodeAmount(change.by);
  const [per, periods, at] = encodePeriodChoice(change);
  const tag = isSet(by ?? per ?? periods ?? at) ? EXTENDED_TAG : BASIC_TAG;
  return [tag, wire.wireString(key), wire.wireString(id), confirms, by, per, periods, at];
}

function decodeResolveHold(fields: readonly unknown[]): ResolveHold {
  const [tag, key, id, confirms, by] = fields;
  if (typeof confirms !== "boolean") throw new MalformedBytes("a hold must be confirmed or released");
  const change: Draft<ResolveHold> = {
    kind: "resolveHold",
    key: wire.decodeString(key),
    id: wire.decodeString(id),
    confirms,
  };
  if (tag === BASIC_TAG) return change;
  Object.assign(change, decodePeriodChoice(fields.slice(5)));
  if (!isSet(by)) return change;
  if (!confirms) throw new MalformedBytes("a release has no amount");
  change.by = wire.decodeInt64(by);
  return change;
}

export const NOT_RELEASABLE: CommandRefusal = {
  code: "HOLD_NOT_FOUND",
  detail: "This member was confirmed, or never held anything, so it cannot be given back.",
};

function tryResolveHold(
  transaction: CounterTransaction,
  change: ResolveHold,
  base: number,
): Changed | CommandRefusal {
  const { id, confirms } = change;
  const counter = findCounter(transaction, change);
  if (counter === undefined) return CLOCK_SKEW;
  const wrongType = refuseType(counter.small);
  if (wrongType !== undefined) return wrongType;
  const { isPresent, hold, event } = transaction.writeSet.id(counter, id);
  // An ID that `once` has recorded has no amount to compare.
  const recorded = event?.record?.by;
  const hasOtherAmount = recorded !== undefined && change.by !== undefined && change.by !== recorded;
  if (hasOtherAmount && transaction.behavior.refusesOtherConfirmation) return otherAmount(recorded);
  // Repeating a confirm or release changes nothing.
  if (hold === undefined && isPresent === confirms) return unchanged(counter);
  if (hold === undefined) return confirms ? NO_HOLD : NOT_RELEASABLE;
  if (confirms && hold.at <= transaction.totals.time) return NO_HOLD;
  const held = heldAmount(hold);
  const kept = confirms ? (change.by ?? held) : 0n;
  if (held < 0n ? kept < held || kept > 0n : kept > held || kept < 0n)
    return { code: "HOLD_TOO_SMALL", detail: `The hold is for ${held}, so ${kept} cannot be confirmed.` };
  const closed = confirms ? transaction.refuseWrite(counter, "count") : undefined;
  if (closed !== undefined) return closed;
  const revision = nextRevision(transaction, counter, base);
  if (confirms) {
    transaction.writeSet.write(counter, clampToInt64(counter.value - (held - kept)), revision);
    keepHold(transaction, counter, id, kept);
  } else releaseHold(transaction, counter, hold, revision);
  return changedTo(transaction, counter);
}
