/**
 * Checks limits, and counts their costs if all allow the call.
 *
 *     [18, [limit ...], resets?, [event ...]?, hold?, isUsage?]
 *     [32, [limit ...], resets?, [event ...]?, hold?, isUsage?, [[proposal?, ifClosed?, running?, address?] ...]]   see billing/proposal-codec.ts
 *     limit     [cost, at?, periods?, policy, subject] or [cost, at?, periods?, key, per?, ...rule]
 *     periods   [serial, from, until, [name, from, until, calendar, mayCollide] ...]   the candidates, then the others
 */

import {
  BODY_BYTES_MAX,
  KEY_BYTES_MAX,
  LIMITER_VERSION,
  LIMITS_MAX,
  STORED_PERIODS_VERSION,
  USAGE_MAX,
} from "../../base/index.ts";
import { NEVER } from "../apply/expiry.ts";
import { changedTo, expiryField, nextRevision } from "../apply/results.ts";
import { refused, type Transaction } from "../apply/transaction.ts";
import { putPeriod } from "../billing/period-writes.ts";
import { decodeProposal, encodeProposal, proposalBytes } from "../billing/proposal-codec.ts";
import * as wire from "../encoding/wire.ts";
import { decodeOptional, MalformedBytes, type Wire } from "../encoding/wire.ts";
import { recordEvent } from "../events/events.ts";
import { counterKeys, usageRefusal } from "../limiter/charges.ts";
import { decide } from "../limiter/check.ts";
import { decodeBoolean, decodeLabel, decodeRule, encodeRule, wireParts } from "../limiter/codec.ts";
import type { LimitView, LimitWriter } from "../limiter/meters.ts";
import {
  CALENDARS_MAX,
  hasLegacyRules,
  POLICY_NAME,
  ruleProblem,
  SUBJECT_BYTES_MAX,
} from "../limiter/rules.ts";
import { liveState, putState } from "../limiter/states.ts";
import {
  type CandidatePeriod,
  type Check,
  type Limit,
  limitKey,
  type ResolvedPeriods,
} from "../limiter/types.ts";
import { utf8Bytes } from "../proposal/validate.ts";
import type { Changed, Outcome } from "../types.ts";
import { PERIODS } from "../working-set/period-rows.ts";
import { RULES } from "../working-set/rule-rows.ts";
import { type Access, type Definition, NO_KEYS, tupleCodec } from "./definition.ts";
import { badId, badKey, decodeExpiry, decodeMs, encodeExpiry, ITEM_BYTES } from "./fields.ts";
import { firstProblem, sumBytes } from "./group.ts";

/** A call that a limit refuses is done, and counts nothing. Its outcome is not remembered, so a retry is checked again. */
export interface CheckLimits extends Check {
  readonly kind: "limit";
}

const TAG = 18;
const PROPOSING_TAG = 32;
/** An upper bound for the encoded size of a rule, and of a period apart from its name. */
const RULE_BYTES = 160;
const PERIOD_BYTES = 32;

export const LIMIT: Definition<CheckLimits> = {
  tags: [TAG, PROPOSING_TAG],
  version: (check) => (hasProposals(check) ? STORED_PERIODS_VERSION : LIMITER_VERSION),
  bytes: ({ limits }) => sumBytes(limits, limitBytes),
  sizeProblem: ({ limits, isUsage }) =>
    isUsage === true && sumBytes(limits, limitBytes) > 2 * BODY_BYTES_MAX
      ? "these events are too long for one request; send fewer at a time"
      : undefined,
  textProblem: ({ limits }) =>
    firstProblem(
      limits,
      (limit) =>
        badKey({ key: limitKey(limit) }) ??
        firstProblem(counterKeys(limit), (key) => badKey({ key })) ??
        badId(limit.event),
    ),
  ...tupleCodec(encodeCheck, decodeCheck),
  fingerprint: (check) => [
    check.resets === true ? "reset limits" : "limits",
    ...check.limits.flatMap((limit) => wireParts(encodeLimit(asRequested(limit)))),
    ...encodeEvents(check).flatMap(wireParts),
    ...check.limits.flatMap(({ ifClosed }, at) => (ifClosed === undefined ? [] : `ifClosed ${at}`)),
  ],
  ...NO_KEYS,
  keysRead: ({ limits }) => limits.flatMap(counterKeys),
  writesKeysRead: true,
  addsRows: ({ limits }) => limits.some(({ cost, event }) => cost > 0n || event !== undefined),
  needs: (check) => check.limits.map((limit) => neededAccess(limit, check)),
  apply: applyLimits,
};

function findAddress(limit: Limit): string | undefined {
  return "address" in limit ? limit.address : undefined;
}

/** Undoes what the front end has resolved, which may differ in a retry. */
function asRequested(limit: Limit): Limit {
  const subject = findAddress(limit);
  return subject === undefined ? { ...limit, periods: undefined } : { ...limit, periods: undefined, subject };
}

/** The outcome of a limit names its counter twice. */
function limitBytes(limit: Limit): number {
  const periods =
    periodBytes(limit.periods?.candidates) +
    periodBytes(limit.periods?.others) +
    proposalBytes(limit.proposal) +
    proposalBytes(limit.running);
  const texts = utf8Bytes(limit.event ?? "") + (findAddress(limit)?.length ?? 0);
  return ITEM_BYTES + RULE_BYTES + 2 * utf8Bytes(limitKey(limit)) + texts + periods;
}

function periodBytes(periods: readonly CandidatePeriod[] | undefined): number {
  return periods === undefined ? 0 : sumBytes(periods, ({ name }) => PERIOD_BYTES + name.length);
}

function neededAccess(limit: Limit, { resets, isUsage }: Check): Access<never> {
  if (!("policy" in limit)) return { permission: "count", start: limit.key };
  const start = `${limitKey(limit)}:`;
  if (resets === true) return { permission: "policies", start };
  if (isUsage === true) return { permission: "count", start };
  return { permission: limit.cost < 0n || limit.at !== undefined ? "count" : "limit", start };
}

export function hasProposals({ limits }: Check): boolean {
  return limits.some((limit) => (limit.proposal ?? limit.ifClosed ?? findAddress(limit)) !== undefined);
}

function encodeCheck(check: Check): readonly Wire[] {
  const [events, hold, isUsage] = encodeEvents(check);
  const fields = [check.limits.map(encodeLimit), check.resets, events, hold, isUsage];
  if (!hasProposals(check)) return [TAG, ...fields];
  const proposals = check.limits.map((limit) =>
    wire.wireTuple([
      limit.proposal && encodeProposal(limit.proposal),
      limit.ifClosed && true,
      limit.running && encodeProposal(limit.running),
      findAddress(limit),
    ]),
  );
  return [PROPOSING_TAG, ...fields, proposals];
}

function withProposals(limit: wire.Draft<Limit>, value: unknown): Limit {
  const [proposal, ifClosed, running, address] = wire.decodeArray(value);
  if (wire.isSet(address) && "policy" in limit) limit.address = decodeSubject(address);
  if (ifClosed === true) limit.ifClosed = "current";
  if (!wire.isSet(proposal)) return limit;
  if (!("policy" in limit)) throw new MalformedBytes("only a policy has stored periods");
  limit.proposal = decodeProposal(proposal);
  if (ifClosed === true) limit.running = decodeProposal(running);
  return limit;
}

function encodeLimit(limit: Limit): Wire {
  const { cost, at, periods } = limit;
  const amount = wire.wireInt64(cost);
  const resolved = periods && encodePeriods(periods);
  if ("policy" in limit)
    return wire.wireTuple([amount, at, resolved, limit.policy, wire.wireString(limit.subject)]);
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
  const hasEvents = limits.some(({ event }) => event !== undefined);
  const events = hasEvents
    ? limits.map(({ event }) => (event === undefined ? null : wire.wireString(event)))
    : undefined;
  return wire.wireTuple([events, encodeExpiry(hold), isUsage]);
}

function decodeCheck([tag, list, resets, ids, expiry, isUsage, proposals]: readonly unknown[]): CheckLimits {
  const fields = wire.decodeArray(list);
  const most = isUsage === true ? USAGE_MAX : LIMITS_MAX;
  if (fields.length === 0 || fields.length > most)
    throw new MalformedBytes(`a check has 1 to ${most} limits`);
  const limits = fields.map((value, at) =>
    tag === TAG ? decodeLimit(value) : withProposals(decodeLimit(value), wire.decodeArray(proposals)[at]),
  );
  if (resets === true) {
    if (wire.isSet(ids) || limits.some((limit) => !("policy" in limit) || limit.cost !== 0n))
      throw new MalformedBytes("a reset needs a policy, and has no cost");
    return { kind: "limit", limits, resets };
  }
  if (!wire.isSet(ids) && !wire.isSet(expiry) && isUsage !== true) return { kind: "limit", limits };
  const events = wire.decodeArray(ids);
  const check = {
    kind: "limit",
    limits: limits.map((limit, at) => ({ ...limit, event: wire.decodeString(events[at]) })),
  } as const;
  if (!wire.isSet(expiry)) return isUsage === true ? { ...check, isUsage } : check;
  if (isUsage === true || limits.some(({ cost }) => cost < 0n))
    throw new MalformedBytes("usage and refunds cannot be held");
  return { ...check, hold: decodeExpiry(expiry) };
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
  if (check.isUsage !== true) return applyCheck(transaction, check);
  const { time } = transaction.totals;
  const found = usageRefusal(openView(transaction), transaction.workingSet.rows(RULES), check.limits);
  if (found !== undefined) return refused(found.refusal, found.position);
  const parts = check.limits.map((limit) => applyCheck(transaction, { limits: [limit], isUsage: true }));
  return { kind: "done", results: [], parts, time, replayed: false };
}

function openView({ workingSet, writeSet, totals, format }: Transaction): LimitView {
  const { time, clockResets = 0 } = totals;
  return {
    time,
    clockResets,
    isLegacy: hasLegacyRules(format),
    periods: workingSet.rows(PERIODS),
    counter(key) {
      const counter = writeSet.at(key);
      if (!counter.exists || counter.small !== undefined) return undefined;
      return { value: counter.value, held: writeSet.held(counter), ...expiryField(counter) };
    },
    small: (key) => writeSet.at(key).small,
    id: (key, id) => writeSet.id(writeSet.at(key), id),
    state: (key) => liveState(workingSet, key, time),
  };
}

function applyCheck(transaction: Transaction, operation: Check): Outcome {
  const { workingSet, writeSet, totals } = transaction;
  const { time } = totals;
  const decision = decide(openView(transaction), workingSet.rows(RULES), operation);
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
    putEvent(key, { id, at, by, requested, heldUntil }) {
      const counter = writeSet.at(key);
      if (!counter.exists) return;
      // An expired hold that is not undone yet is replaced, and not settled.
      if ((writeSet.id(counter, id).hold?.at ?? NEVER) <= time)
        writeSet.putId(counter, id, { isPresent: false, hold: undefined });
      if (heldUntil === undefined) return recordEvent(transaction, counter, id, { at, by, requested });
      const hold = { key, at: heldUntil, hold: { id, by } };
      writeSet.putId(counter, id, { isPresent: true, hold, event: { at } });
    },
    putState: (row) => putState(transaction, row),
    putPeriod: (owner, period) => putPeriod(transaction, owner, period),
    putReferral: (owner, referral) => workingSet.rows(PERIODS).putReferral(totals, owner, referral),
  };
  for (const meter of decision.changed) meter.store(writer);
  return { kind: "done", results, verdicts: decision.verdicts, time, replayed: false };
}
