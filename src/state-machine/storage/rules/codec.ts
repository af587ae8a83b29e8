/**
 * The encodings of rules, which operations and rows share. Absent fields are null.
 *
 *     rule      max, algorithm, windowMs?, burst?, keepMs?                   `algorithm` is an index into `ALGORITHMS`
 *     policy    [unit?, enforce, zone?, anchor?, ...rule, lateMs?, hasIpSubjects?, notifyAt?, maxOverage?, notifyBelow?, blockMs?, measure?, keepEventsMs?, labels?]
 *     override  [max?, burst?, enforce?, zone?, anchor?, fullSubject?, maxOverage?]
 *     budget    [max, notifyAt?, fullSubject?]
 *     patch     [[name, value?] ...]                                         sorted by the names of the API
 */

import {
  DURATION_MS_MAX,
  type FieldScope,
  fieldNames,
  KEY_BYTES_MAX,
  POLICY_FIELDS,
} from "../../../base/index.ts";
import { MEASURES } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { decodeLabelNames } from "../encoding/label-codec.ts";
import { type Field, optional, TEXT, tuple } from "../encoding/tuple.ts";
import * as wire from "../encoding/wire.ts";
import { decodeOptional, MalformedBytes, type Wire } from "../encoding/wire.ts";
import { PERIOD_UNITS } from "../periods/periods.ts";
import { POLICY_NAME, policyProblem, SUBJECT_BYTES_MAX } from "./rules.ts";
import {
  ALGORITHMS,
  type BudgetSettings,
  type OverrideSettings,
  type PolicySettings,
  type Rule,
  type RulePatch,
} from "./types.ts";

/** A time zone, an anchor, a value of `per`, or the name of a period. */
const LABEL = /^[ -~]{1,96}$/;

export function decodeBoolean(value: unknown): boolean {
  if (typeof value !== "boolean") throw new MalformedBytes("a boolean was expected");
  return value;
}

export function decodeLabel(value: unknown): string {
  const text = wire.decodeString(value);
  if (!LABEL.test(text)) throw new MalformedBytes("a zone, an anchor or a period must be short and in ASCII");
  return text;
}

function decodeAtLeast(value: unknown, least: bigint): bigint {
  const amount = wire.decodeInt64(value);
  if (amount < least) throw new MalformedBytes(`a limit must be at least ${least}`);
  return amount;
}

export const decodeMax = (value: unknown): bigint => decodeAtLeast(value, 0n);
const decodePositive = (value: unknown): bigint => decodeAtLeast(value, 1n);
export const encodeAmount = (amount: bigint | undefined): Wire =>
  amount === undefined ? undefined : wire.wireInt64(amount);

function decodeDuration(value: unknown): number {
  const ms = wire.decodeCount(value);
  if (ms < 1 || ms > DURATION_MS_MAX)
    throw new MalformedBytes("a duration must be between 1 ms and 100 years");
  return ms;
}

export const THRESHOLDS_MAX = 10;
export const PERCENT_MAX = 1_000;

function decodePercentages(value: unknown): number[] {
  const list = wire.decodeArray(value).map(wire.decodeCount);
  const isAscending = list.every((percent, at) => percent > (list[at - 1] ?? 0) && percent <= PERCENT_MAX);
  if (isAscending && list.length > 0 && list.length <= THRESHOLDS_MAX) return list;
  throw new MalformedBytes(
    `notifyAt must have 1 to ${THRESHOLDS_MAX} ascending percentages from 1 to ${PERCENT_MAX}`,
  );
}

/** Plans are named like policies. */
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

export function decodeChoice<Word>(value: unknown, words: readonly Word[]): Word {
  const word = words[wire.decodeCount(value)];
  if (word === undefined) throw new MalformedBytes("an algorithm or a period is unknown");
  return word;
}

const RULE_FIELDS = 5;

export function encodeRule({ max, algorithm, windowMs, burst, keepMs }: Rule): Wire[] {
  return [
    wire.wireInt64(max),
    ALGORITHMS.indexOf(algorithm),
    windowMs,
    burst && wire.wireInt64(burst),
    keepMs,
  ];
}

export function decodeRule([max, algorithm, windowMs, burst, keepMs]: readonly unknown[]): Rule {
  return {
    max: decodeMax(max),
    algorithm: decodeChoice(algorithm, ALGORITHMS),
    windowMs: decodeOptional(windowMs, decodeDuration),
    burst: decodeOptional(burst, decodePositive),
    keepMs: decodeOptional(keepMs, decodeDuration),
  };
}

export function encodePolicySettings(settings: PolicySettings): Wire {
  const { unit, enforce, zone, anchor, lateMs, subjects, notifyAt, maxOverage, notifyBelow } = settings;
  const rule = encodeRule(settings);
  return wire.wireTuple([
    unit && PERIOD_UNITS.indexOf(unit),
    enforce,
    zone,
    anchor,
    ...rule,
    lateMs,
    subjects === "ip" || subjects,
    notifyAt,
    encodeAmount(maxOverage),
    encodeAmount(notifyBelow),
    settings.blockMs,
    settings.measure && MEASURES.indexOf(settings.measure),
    settings.keepEventsMs,
    settings.labels,
  ]);
}

export function decodePolicySettings(value: unknown): PolicySettings {
  const [unit, enforce, zone, anchor, ...rule] = wire.decodeArray(value);
  const settings = {
    ...decodeRule(rule),
    unit: decodeOptional(unit, (index) => decodeChoice(index, PERIOD_UNITS)),
    enforce: decodeBoolean(enforce),
    zone: decodeOptional(zone, decodeLabel),
    anchor: decodeOptional(anchor, decodeLabel),
    lateMs: decodeOptional(rule[RULE_FIELDS], decodeDuration),
    ...(rule[RULE_FIELDS + 1] === true && { subjects: "ip" as const }),
    ...(rule[RULE_FIELDS + 1] === "auto" && { subjects: "auto" as const }),
    ...(wire.isSet(rule[RULE_FIELDS + 2]) && { notifyAt: decodePercentages(rule[RULE_FIELDS + 2]) }),
    ...(wire.isSet(rule[RULE_FIELDS + 3]) && { maxOverage: decodeMax(rule[RULE_FIELDS + 3]) }),
    ...(wire.isSet(rule[RULE_FIELDS + 4]) && { notifyBelow: decodePositive(rule[RULE_FIELDS + 4]) }),
    ...(wire.isSet(rule[RULE_FIELDS + 5]) && { blockMs: decodeDuration(rule[RULE_FIELDS + 5]) }),
    ...(wire.isSet(rule[RULE_FIELDS + 6]) && { measure: decodeChoice(rule[RULE_FIELDS + 6], MEASURES) }),
    ...(wire.isSet(rule[RULE_FIELDS + 7]) && { keepEventsMs: decodeDuration(rule[RULE_FIELDS + 7]) }),
    ...(wire.isSet(rule[RULE_FIELDS + 8]) && { labels: decodeLabelNames(rule[RULE_FIELDS + 8]) }),
  };
  const problem = policyProblem(settings);
  if (problem !== undefined) throw new MalformedBytes(problem);
  return settings;
}

export function encodeOverrideSettings({
  max,
  burst,
  enforce,
  zone,
  anchor,
  fullSubject,
  maxOverage,
}: OverrideSettings): Wire {
  const text = fullSubject && wire.wireString(fullSubject);
  return wire.wireTuple([
    encodeAmount(max),
    burst && wire.wireInt64(burst),
    enforce,
    zone,
    anchor,
    text,
    encodeAmount(maxOverage),
  ]);
}

export function decodeOverrideSettings(value: unknown): OverrideSettings {
  const [max, burst, enforce, zone, anchor, fullSubject, maxOverage] = wire.decodeArray(value);
  return {
    max: decodeOptional(max, decodeMax),
    burst: decodeOptional(burst, decodePositive),
    enforce: decodeOptional(enforce, decodeBoolean),
    zone: decodeOptional(zone, decodeLabel),
    anchor: decodeOptional(anchor, decodeLabel),
    fullSubject: decodeOptional(fullSubject, wire.decodeString),
    ...(wire.isSet(maxOverage) && { maxOverage: decodeMax(maxOverage) }),
  };
}

const BUDGET_FIELDS = {
  max: { encode: wire.wireInt64, decode: decodeMax },
  notifyAt: optional<readonly number[]>({ encode: (percentages) => percentages, decode: decodePercentages }),
};

export const BUDGET_SETTINGS: Field<BudgetSettings> = tuple<BudgetSettings>({
  ...BUDGET_FIELDS,
  fullSubject: optional(TEXT),
});

/** A budget in a result or in a record of a change. */
export const SHOWN_BUDGET: Field<BudgetSettings> = tuple<Omit<BudgetSettings, "fullSubject">>(BUDGET_FIELDS);

export function encodePatch(patch: RulePatch): Wire {
  return Object.entries(patch)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => [name, typeof value === "bigint" ? wire.wireInt64(value) : value]);
}

export function decodePatch(list: unknown, scope: FieldScope): RulePatch {
  const entries = wire
    .decodeArray(list)
    .map(wire.decodeArray)
    .map(([text, value]) => {
      const name = fieldNames(scope).find((known) => known === text);
      if (name === undefined) throw new MalformedBytes("a patch has an unknown field");
      const isRequired = scope === "policy" && ["max", "algorithm", "enforce"].includes(name);
      if (!isRequired && !wire.isSet(value)) return [name, null];
      const { kind, min = 0n, choices = PERIOD_UNITS } = POLICY_FIELDS[name];
      if (kind === "amount") return [name, decodeAtLeast(value, min)];
      if (kind === "duration") return [name, decodeDuration(value)];
      if (kind === "percentages") return [name, decodePercentages(value)];
      if (kind === "names") return [name, decodeLabelNames(value)];
      if (kind === "boolean") return [name, decodeBoolean(value)];
      const label = decodeLabel(value);
      return [
        name,
        kind === "zone" || kind === "anchor" ? label : decodeChoice(choices.indexOf(label), choices),
      ];
    });
  return Object.fromEntries(entries);
}

/** The values of an encoding as parts of a fingerprint. */
export function wireParts(value: Wire): string[] {
  const parts: string[] = [];
  appendParts(parts, value);
  return parts;
}

export function appendParts(parts: string[], value: Wire): void {
  if (Array.isArray(value)) {
    parts.push(`[${value.length}`);
    for (let at = 0; at < value.length; at++) appendParts(parts, value[at]);
  } else parts.push(typeof value === "string" ? value : `${value ?? ""}`);
}
