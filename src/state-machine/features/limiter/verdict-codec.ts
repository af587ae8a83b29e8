/**
 * The encoding of a verdict. Absent fields are null.
 *
 *     [isExceeded, isEnforced, capacity, used, windowMs?, resetAt?, retryAfterMs?, counter?, held?, event?, extra?, [slot, until]?, blockedUntil?, measure?, budget?, totalBudget?]
 *     budget  [name, max, used, held, isExceeded]
 */

import { type Field, TEXT, tuple } from "../../storage/encoding/tuple.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { decodeOptional } from "../../storage/encoding/wire.ts";
import type { WireWriter } from "../../storage/encoding/wire-writer.ts";
import { decodeBoolean, decodeChoice } from "../../storage/rules/codec.ts";
import { type BudgetVerdict, MEASURES, type Verdict } from "../../types.ts";
import { decodeEventResult, encodeEventResult } from "../events/event-result.ts";

const INT64: Field<bigint> = { encode: wire.wireInt64, decode: wire.decodeInt64 };

const BUDGET = tuple<BudgetVerdict>({
  name: TEXT,
  max: INT64,
  used: INT64,
  held: INT64,
  isExceeded: { encode: (value) => value, decode: decodeBoolean },
});

export function writeVerdict(out: WireWriter, verdict: Verdict): void {
  const { isExceeded, isEnforced, capacity, used, windowMs, resetAt, retryAfterMs, counter } = verdict;
  const { held, event, extra, slot } = verdict;
  out.tuple([
    isExceeded,
    isEnforced,
    wire.wireInt64(capacity),
    wire.wireInt64(used),
    windowMs,
    resetAt,
    retryAfterMs,
    counter && wire.wireString(counter),
    held && wire.wireInt64(held),
    event && encodeEventResult(event),
    extra && wire.wireInt64(extra),
    slot && [wire.wireString(slot.id), slot.until],
    verdict.blockedUntil,
    verdict.measure && MEASURES.indexOf(verdict.measure),
    verdict.budget && BUDGET.encode(verdict.budget),
    verdict.totalBudget && BUDGET.encode(verdict.totalBudget),
  ]);
}

export function decodeVerdict(value: unknown): Verdict {
  const [
    isExceeded,
    isEnforced,
    capacity,
    used,
    windowMs,
    resetAt,
    retryAfterMs,
    counter,
    held,
    event,
    extra,
    slot,
    blockedUntil,
    measure,
    budget,
    totalBudget,
  ] = wire.decodeArray(value);
  const [id, until] = decodeOptional(slot, wire.decodeArray) ?? [];
  return {
    isExceeded: decodeBoolean(isExceeded),
    isEnforced: decodeBoolean(isEnforced),
    capacity: wire.decodeInt64(capacity),
    used: wire.decodeInt64(used),
    windowMs: decodeOptional(windowMs, wire.decodeCount),
    resetAt: decodeOptional(resetAt, wire.decodeCount),
    retryAfterMs: decodeOptional(retryAfterMs, wire.decodeCount),
    counter: decodeOptional(counter, wire.decodeString),
    ...(wire.isSet(held) && { held: wire.decodeInt64(held) }),
    ...(wire.isSet(event) && { event: decodeEventResult(event) }),
    ...(wire.isSet(extra) && { extra: wire.decodeInt64(extra) }),
    ...(wire.isSet(id) && { slot: { id: wire.decodeString(id), until: wire.decodeCount(until) } }),
    ...(wire.isSet(blockedUntil) && { blockedUntil: wire.decodeCount(blockedUntil) }),
    ...(wire.isSet(measure) && { measure: decodeChoice(measure, MEASURES) }),
    ...(wire.isSet(budget) && { budget: BUDGET.decode(budget) }),
    ...(wire.isSet(totalBudget) && { totalBudget: BUDGET.decode(totalBudget) }),
  };
}
