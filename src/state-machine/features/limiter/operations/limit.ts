/**
 * Checks limits, and counts their costs if all allow the call.
 *
 *     [18, [limit ...], resets?, [event ...]?, hold?, isUsage?]
 *     [32, [limit ...], resets?, [event ...]?, hold?, isUsage?, [[proposal?, ifClosed?, running?, address?, label?, labels?, intent?] ...], isRelease?]   see billing/proposal-codec.ts
 *               A proposal or labels of `true` repeat those of the previous limit.
 *               Both tags can have a ninth and a tenth field, [lacksAmount ...] and [reserved ...].
 *     limit     [cost, at?, periods?, policy, subject] or [cost, at?, periods?, key, per?, ...rule]
 *     periods   [serial, from, until, [name, from, until, calendar, mayCollide] ...]   the candidates, then the others
 */

import { BODY_BYTES_MAX, LIMITS_MAX, memoizeLatest, USAGE_MAX } from "../../../../base/index.ts";
import {
  badKey,
  decodeExpiry,
  decodeMs,
  encodeExpiry,
  ITEM_BYTES,
} from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { decodeOptional, MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import {
  appendParts,
  decodeBoolean,
  decodeLabel,
  decodePolicyName,
  decodeRule,
  decodeSubject,
  encodeRule,
} from "../../../storage/rules/codec.ts";
import { CALENDARS_MAX, ruleProblem } from "../../../storage/rules/rules.ts";
import {
  type Access,
  type Definition,
  firstProblem,
  NO_KEYS,
  sumBytes,
  tupleCodec,
} from "../../../storage/transaction/definition.ts";
import type { Transaction } from "../../../storage/transaction/transaction.ts";
import type { Outcome } from "../../../types.ts";
import { utf8Bytes } from "../../../validate.ts";
import { catchUpSubject } from "../../plans/assignments.ts";
import { counterKeys } from "../charges.ts";
import { applyCheck } from "../check.ts";
import { dateOlderList } from "../listed-labels.ts";
import { recordResets } from "../resets.ts";
import { type CandidatePeriod, type Check, type Limit, limitKey, type ResolvedPeriods } from "../types.ts";
import { recordUsage } from "../usage-events.ts";
import {
  appendFieldParts,
  decodeColumns,
  decodeExtension,
  encodeColumns,
  encodeExtension,
  fieldBytes,
  fieldProblem,
  findFieldVersion,
  hasExtension,
} from "./limit-fields.ts";

/** A call that a limit refuses is done, and counts nothing. Its outcome is not remembered, so a retry is checked again. */
export interface CheckLimits extends Check {
  readonly kind: "limit";
}

const TAG = 18;
const PROPOSING_TAG = 32;
/** An upper bound for the encoded size of a rule. */
const RULE_BYTES = 160;
/** Where the rule begins in the encoding of a limit. */
const RULE_POSITION = 5;

/** The admission of a command and the size of its bundle need the same sum, one after the other. */
const limitsBytes = memoizeLatest((limits: readonly Limit[]): number => sumBytes(limits, limitBytes));

export const LIMIT: Definition<CheckLimits> = {
  tags: [TAG, PROPOSING_TAG],
  version: ({ limits }) => findFieldVersion(limits),
  bytes: ({ limits }) => limitsBytes(limits),
  sizeProblem: ({ limits, isUsage }) =>
    isUsage === true && limitsBytes(limits) > 2 * BODY_BYTES_MAX
      ? "these events are too long for one request; send fewer at a time"
      : undefined,
  textProblem: ({ limits }) => firstProblem(limits, (limit) => badKeys(limit) ?? fieldProblem(limit)),
  ...tupleCodec(encodeCheck, decodeCheck),
  fingerprint(check) {
    const parts = [check.resets === true ? "reset limits" : "limits"];
    for (const limit of check.limits) appendParts(parts, encodeLimit(asRequested(limit)));
    for (const field of encodeEvents(check)) appendParts(parts, field);
    appendFieldParts(parts, check.limits);
    if (check.change !== undefined) parts.push(check.change);
    return parts;
  },
  ...NO_KEYS,
  keysRead: ({ limits }) => limits.flatMap(counterKeys),
  writesKeysRead: true,
  addsRows: ({ limits, change }) =>
    change === undefined &&
    limits.some(({ cost, event, intent }) => intent !== "cancel" && (cost > 0n || event !== undefined)),
  needs: (check) => check.limits.map((limit) => neededAccess(limit, check)),
  apply: applyLimits,
};

/** Undoes what the front end has resolved, which may differ in a retry. */
function asRequested(limit: Limit): Limit {
  const subject = "address" in limit ? limit.address : undefined;
  if (subject === undefined && limit.periods === undefined) return limit;
  return subject === undefined ? { ...limit, periods: undefined } : { ...limit, periods: undefined, subject };
}

function badKeys(limit: Limit): string | undefined {
  // The keys of the counters begin with the limit's key, but "" and "." are invalid only as a whole key.
  const own = "policy" in limit ? undefined : badKey(limit);
  return own ?? firstProblem(counterKeys(limit), (key) => badKey({ key }));
}

/** The outcome of a limit names its counter twice. */
function limitBytes(limit: Limit): number {
  const keyBytes =
    "policy" in limit ? limit.policy.length + 1 + utf8Bytes(limit.subject) : utf8Bytes(limit.key);
  return ITEM_BYTES + RULE_BYTES + 2 * keyBytes + fieldBytes(limit);
}

function neededAccess(limit: Limit, { resets, isUsage, change }: Check): Access<never> {
  if (!("policy" in limit)) return { permission: "count", start: limit.key };
  const start = `${limitKey(limit)}:`;
  if (resets === true) return { permission: "customers", start };
  if (isUsage === true) return { permission: "count", start };
  if (change !== undefined) return { permission: "limit", start };
  return { permission: limit.cost < 0n || limit.at !== undefined ? "count" : "limit", start };
}

/** Whether the check has any field of cluster version 6. */
export function isExtendedCheck({ limits, change, hold }: Check): boolean {
  if (change !== undefined || (hold !== undefined && limits[0]?.event === undefined)) return true;
  return limits.some(hasExtension);
}

function encodeCheck(check: Check): readonly Wire[] {
  const { limits, resets, hold, isUsage, change } = check;
  const isExtended = isExtendedCheck(check);
  return [
    isExtended ? PROPOSING_TAG : TAG,
    limits.map(encodeLimit),
    resets,
    encodeIds(limits),
    encodeExpiry(hold),
    isUsage,
    isExtended ? limits.map((limit, at) => encodeExtension(limit, limits[at - 1])) : undefined,
    change && change === "release",
    ...encodeColumns(limits),
  ];
}

function encodeLimit(limit: Limit): Wire {
  const { cost, at, periods } = limit;
  const amount = wire.wireInt64(cost);
  const resolved = periods && encodePeriods(periods);
  if ("policy" in limit) return [amount, at, resolved, limit.policy, wire.wireString(limit.subject)];
  return wire.wireTuple([
    amount,
    at,
    resolved,
    wire.wireString(limit.key),
    limit.per,
    ...encodeRule(limit.rule),
  ]);
}

function encodePeriods({ serial, from, until, candidates, others = [] }: ResolvedPeriods): Wire {
  const list = [...candidates, ...others].map((one) => [
    one.name,
    one.from,
    one.until,
    one.calendar,
    one.mayCollide,
  ]);
  return [serial, from, until, ...list];
}

function encodeEvents({ limits, hold, isUsage }: Check): readonly Wire[] {
  return wire.wireTuple([encodeIds(limits), encodeExpiry(hold), isUsage]);
}

function encodeIds(limits: readonly Limit[]): Wire {
  if (limits.every(({ event }) => event === undefined)) return undefined;
  return limits.map(({ event }) => (event === undefined ? null : wire.wireString(event)));
}

function decodeCheck(fields: readonly unknown[]): CheckLimits {
  const check = decodeFields(fields);
  for (const limit of check.limits)
    if (limit.intent !== undefined && !fitsIntent(check, limit))
      throw new MalformedBytes(`a limit cannot have the intent ${limit.intent}`);
  return check;
}

function fitsIntent({ hold, change, isUsage }: Check, limit: Limit): boolean {
  const { intent, event, cost, lacksAmount, reserved } = limit;
  if (!("policy" in limit) || event === undefined || cost < 0n || (lacksAmount ?? reserved) !== undefined)
    return false;
  if (intent === "estimate") return hold !== undefined && change === undefined;
  return isUsage === true && (intent === "settle" || cost === 0n);
}

function decodeFields([
  tag,
  list,
  resets,
  ids,
  expiry,
  isUsage,
  extensions,
  isRelease,
  ...columns
]: readonly unknown[]): CheckLimits {
  const fields = wire.decodeArray(list);
  const most = isUsage === true ? USAGE_MAX : LIMITS_MAX;
  if (fields.length === 0 || fields.length > most)
    throw new MalformedBytes(`a check has 1 to ${most} limits`);
  let previous: Limit | undefined;
  const limits = fields.map((value, at): wire.Draft<Limit> => {
    const limit = decodeLimit(value);
    if (tag !== TAG) decodeExtension(limit, wire.decodeArray(extensions)[at], previous);
    previous = limit;
    return limit;
  });
  if (resets === true) {
    if (wire.isSet(ids) || limits.some((limit) => !("policy" in limit) || limit.cost !== 0n))
      throw new MalformedBytes("a reset needs a policy, and has no cost");
    return { kind: "limit", limits, resets };
  }
  const isChange = tag !== TAG && wire.isSet(isRelease);
  if (wire.isSet(ids) || isUsage === true || isChange || (tag === TAG && wire.isSet(expiry))) {
    const events = wire.decodeArray(ids);
    limits.forEach((limit, at) => {
      limit.event = wire.decodeString(events[at]);
    });
    decodeColumns(limits, columns, isUsage === true);
  }
  if (isChange && isRelease === true && wire.isSet(expiry)) throw new MalformedBytes("a release has no hold");
  if (isChange)
    return isRelease === true
      ? { kind: "limit", limits, change: "release" }
      : { kind: "limit", limits, change: "renew", hold: decodeExpiry(expiry) };
  if (!wire.isSet(expiry))
    return isUsage === true ? { kind: "limit", limits, isUsage } : { kind: "limit", limits };
  if (isUsage === true || limits.some(({ cost }) => cost < 0n))
    throw new MalformedBytes("usage and refunds cannot be held");
  return { kind: "limit", limits, hold: decodeExpiry(expiry) };
}

function decodeLimit(value: unknown): Limit {
  const fields = wire.decodeArray(value);
  const [amount, time, resolved, name, second] = fields;
  const cost = wire.decodeInt64(amount);
  const at = decodeOptional(time, decodeMs);
  const periods = decodeOptional(resolved, decodePeriods);
  if (fields.length <= RULE_POSITION)
    return { cost, at, periods, policy: decodePolicyName(name), subject: decodeSubject(second) };
  const per = decodeOptional(second, decodeLabel);
  const rule = decodeRule(fields.slice(RULE_POSITION));
  const problem =
    rule.algorithm === "concurrent"
      ? "the algorithm concurrent needs a policy"
      : ruleProblem(rule, per !== undefined);
  if (problem !== undefined) throw new MalformedBytes(problem);
  if ((per === undefined) !== (periods === undefined)) throw new MalformedBytes("a limit lacks its periods");
  return { cost, at, periods, key: wire.decodeString(name), per, rule };
}

function decodePeriods(value: unknown): ResolvedPeriods {
  const [serial, from, until, ...list] = wire.decodeArray(value);
  if (list.length === 0 || list.length > 4 * CALENDARS_MAX)
    throw new MalformedBytes("a limit has the wrong number of periods");
  const periods = { serial: wire.decodeCount(serial), from: decodeMs(from), until: decodeMs(until) };
  const all = list.map(decodeCandidate);
  const latest = all[0]?.calendar ?? 0;
  const candidates = all.filter((period) => period.until > periods.from && period.calendar <= latest);
  const others = all.filter((period) => !candidates.includes(period));
  if (
    candidates.length === 0 ||
    candidates.some((period) => period.from > periods.from || period.until < periods.until)
  )
    throw new MalformedBytes("a period of a limit does not cover its time");
  if (others.length > 0) return { ...periods, candidates, others };
  return { serial: periods.serial, from: periods.from, until: periods.until, candidates };
}

function decodeCandidate(value: unknown): CandidatePeriod {
  const [name, from, until, calendar, mayCollide] = wire.decodeArray(value);
  return {
    name: decodeLabel(name),
    from: decodeMs(from),
    until: decodeMs(until),
    calendar: wire.decodeCount(calendar),
    mayCollide: decodeBoolean(mayCollide),
  };
}

function applyLimits(transaction: Transaction, check: CheckLimits): Outcome {
  for (const limit of check.limits) {
    if (limit.proposal === undefined || !("policy" in limit)) continue;
    catchUpSubject(transaction, limit);
    dateOlderList(transaction, limit.policy);
  }
  if (check.resets === true)
    return recordResets(transaction, check.limits, () => applyCheck(transaction, check));
  return check.isUsage === true ? recordUsage(transaction, check) : applyCheck(transaction, check);
}
