/**
 * Checks limits, and counts their costs if all allow the call.
 *
 *     [18, [limit ...], resets?]
 *     limit     [cost, at?, periods?, policy, subject] or [cost, at?, periods?, key, per?, ...rule]
 *     periods   [serial, from, until, [name, from, until, calendar, mayCollide] ...]
 */

import { KEY_BYTES_MAX, LIMITER_VERSION, LIMITS_MAX } from "../../base/index.ts";
import { counterKeys, decide } from "../limiter/check.ts";
import { decodeBoolean, decodeLabel, decodeRule, encodeRule, wireParts } from "../limiter/codec.ts";
import type { LimitView, LimitWriter } from "../limiter/meters.ts";
import { CALENDARS_MAX, POLICY_NAME, ruleProblem, SUBJECT_BYTES_MAX } from "../limiter/rules.ts";
import { liveState, putState } from "../limiter/states.ts";
import { type CandidatePeriod, type Limit, limitKey, type ResolvedPeriods } from "../limiter/types.ts";
import { changedTo, nextRevision } from "../results.ts";
import { refused, type Transaction } from "../transaction.ts";
import type { Changed, Outcome } from "../types.ts";
import { utf8Bytes } from "../validate.ts";
import * as wire from "../wire.ts";
import { decodeOptional, MalformedBytes, type Wire } from "../wire.ts";
import { RULES } from "../working-set/rule-rows.ts";
import { type Access, type Definition, NO_KEYS, tupleCodec } from "./definition.ts";
import { badKey, decodeMs, ITEM_BYTES } from "./fields.ts";
import { firstProblem, sumBytes } from "./group.ts";

/** A call that a limit refuses is done, and changes nothing. Its outcome is not remembered, so a retry is checked again. */
export interface CheckLimits {
  readonly kind: "limit";
  readonly limits: readonly Limit[];
  /** Makes the whole capacity of the limits available first. The counters keep their values. */
  readonly resets?: true;
}

const TAG = 18;
/** An upper bound for the encoded size of a rule or a candidate period. */
const PART_BYTES = 160;

export const LIMIT: Definition<CheckLimits> = {
  tags: [TAG],
  version: () => LIMITER_VERSION,
  // The outcome of a limit names its counter twice.
  bytes: ({ limits }) =>
    sumBytes(
      limits,
      (limit) =>
        ITEM_BYTES +
        2 * utf8Bytes(limitKey(limit)) +
        PART_BYTES * (1 + (limit.periods?.candidates.length ?? 0)),
    ),
  textProblem: ({ limits }) =>
    firstProblem(limits, (limit) =>
      firstProblem([limitKey(limit), ...counterKeys(limit)], (key) => badKey({ key })),
    ),
  ...tupleCodec(({ limits, resets }) => [TAG, limits.map(encodeLimit), resets], decodeCheck),
  fingerprint: ({ limits, resets }) => [
    resets === true ? "reset limits" : "limits",
    ...limits.flatMap((limit) => wireParts(encodeLimit({ ...limit, periods: undefined }))),
  ],
  ...NO_KEYS,
  keysRead: ({ limits }) => limits.flatMap(counterKeys),
  writesKeysRead: true,
  addsRows: ({ limits }) => limits.some(({ cost }) => cost > 0n),
  needs: ({ limits, resets }) => limits.map((limit) => neededAccess(limit, resets)),
  apply: applyCheck,
};

function neededAccess(limit: Limit, resets: true | undefined): Access<never> {
  if (!("policy" in limit)) return { permission: "count", start: limit.key };
  const start = `${limitKey(limit)}:`;
  if (resets === true) return { permission: "policies", start };
  return { permission: limit.cost < 0n || limit.at !== undefined ? "count" : "limit", start };
}

function encodeLimit(limit: Limit): Wire {
  const { cost, at, periods } = limit;
  const target =
    "policy" in limit
      ? [limit.policy, wire.wireString(limit.subject)]
      : [wire.wireString(limit.key), limit.per, ...encodeRule(limit.rule)];
  return wire.wireTuple([wire.wireInt64(cost), at, periods && encodePeriods(periods), ...target]);
}

function encodePeriods({ serial, from, until, candidates }: ResolvedPeriods): Wire {
  const list = candidates.map((one) => [one.name, one.from, one.until, one.calendar, one.mayCollide]);
  return [serial, from, until, ...list];
}

function decodeCheck([, list, resets]: readonly unknown[]): CheckLimits {
  const fields = wire.decodeArray(list);
  if (fields.length === 0 || fields.length > LIMITS_MAX)
    throw new MalformedBytes(`a check has 1 to ${LIMITS_MAX} limits`);
  const limits = fields.map(decodeLimit);
  if (resets !== true) return { kind: "limit", limits };
  if (limits.some((limit) => !("policy" in limit) || limit.cost !== 0n))
    throw new MalformedBytes("a reset needs a policy, and has no cost");
  return { kind: "limit", limits, resets };
}

function decodeLimit(value: unknown): Limit {
  const [amount, time, resolved, name, second, ...rest] = wire.decodeArray(value);
  const cost = wire.decodeInt64(amount);
  const at = decodeOptional(time, decodeMs);
  const periods = decodeOptional(resolved, decodePeriods);
  if (rest.length === 0)
    return { cost, at, periods, policy: decodePolicyName(name), subject: decodeSubject(second) };
  const per = decodeOptional(second, decodeLabel);
  const rule = decodeRule(rest);
  const problem = ruleProblem(rule, per !== undefined);
  if (problem !== undefined) throw new MalformedBytes(problem);
  if ((per === undefined) !== (periods === undefined)) throw new MalformedBytes("a limit lacks its periods");
  return { cost, at, periods, key: wire.decodeString(name), per, rule };
}

export function decodePolicyName(value: unknown): string {
  const name = wire.decodeString(value);
  if (!POLICY_NAME.test(name)) throw new MalformedBytes("a policy has an invalid name");
  return name;
}

export function decodeSubject(value: unknown): string {
  const subject = wire.decodeString(value);
  if (subject.includes(":") || utf8Bytes(subject) > SUBJECT_BYTES_MAX)
    throw new MalformedBytes(`a subject must be one segment of a key of at most ${KEY_BYTES_MAX} bytes`);
  return subject;
}

function decodePeriods(value: unknown): ResolvedPeriods {
  const [serial, from, until, ...list] = wire.decodeArray(value);
  if (list.length === 0 || list.length > 2 * CALENDARS_MAX)
    throw new MalformedBytes("a limit has the wrong number of periods");
  const periods = { serial: wire.decodeCount(serial), from: decodeMs(from), until: decodeMs(until) };
  const candidates = list.map(decodeCandidate);
  if (candidates.some((period) => period.from > periods.from || period.until < periods.until))
    throw new MalformedBytes("a period of a limit does not cover its time");
  return { ...periods, candidates };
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

function applyCheck(transaction: Transaction, operation: CheckLimits): Outcome {
  const { workingSet, writeSet, totals } = transaction;
  const { time } = totals;
  const view: LimitView = {
    time,
    counter(key) {
      const { exists, value, expiry } = writeSet.at(key);
      return !exists ? undefined : expiry === undefined ? { value } : { value, expiresAt: expiry };
    },
    state: (key) => liveState(workingSet, key, time),
  };
  const decision = decide(view, workingSet.rows(RULES), operation);
  if ("refusal" in decision) return refused(decision.refusal, decision.position);
  const base = totals.revision;
  const results: Changed[] = [];
  const writer: LimitWriter = {
    putCounter(key, value, expiresAt) {
      const counter = writeSet.at(key);
      writeSet.write(counter, value, nextRevision(transaction, counter, base));
      if (counter.expiry !== expiresAt) writeSet.setExpiry(counter, expiresAt);
      results.push(changedTo(transaction, counter));
    },
    putState: (row) => putState(transaction, row),
  };
  for (const meter of decision.changed) meter.store(writer);
  return { kind: "done", results, verdicts: decision.verdicts, time, replayed: false };
}
