/** Checks and encodes the fields of policies, overrides and quotas. */

import { type FieldName, type FieldScope, KEPT_FIELDS, mapFields } from "../../base/index.ts";
import { PERIOD } from "../counters/period.ts";
import { formatTime, type Int64, int64 } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { BOOLEAN, CHECKED_LATER, DURATION, type FieldType, orNull, STRING } from "../encoding/shape.ts";
import type { Patch, PolicySettings } from "./policy-types.ts";

const PERCENTAGES: FieldType = {
  expected: "an array of whole numbers, such as [80, 100]",
  accepts: (value) =>
    Array.isArray(value) && value.every((item) => typeof item === "bigint" || Number.isSafeInteger(item)),
};
const TYPES = {
  ...PERIOD,
  amount: CHECKED_LATER,
  duration: DURATION,
  boolean: BOOLEAN,
  choice: STRING,
  percentages: PERCENTAGES,
  names: CHECKED_LATER,
};

export function fieldTypes<Scope extends FieldScope>(scope: Scope): Record<FieldName<Scope>, FieldType> {
  return mapFields(scope, (_, { kind }) => TYPES[kind]);
}

function isKept(name: string): boolean {
  return KEPT_FIELDS.some((kept) => kept === name);
}

export function putTypes<Scope extends FieldScope>(scope: Scope): Record<FieldName<Scope>, FieldType> {
  return mapFields(scope, (name, { kind }) => (isKept(name) ? orNull(TYPES[kind]) : TYPES[kind]));
}

export function patchTypes<Scope extends FieldScope>(scope: Scope): Record<FieldName<Scope>, FieldType> {
  return mapFields(scope, (_, { kind }) => orNull(TYPES[kind]));
}

/** @throws {Refused} INVALID_BODY. */
export function encodeFields(
  scope: FieldScope,
  settings: Patch<PolicySettings>,
  isPatch: boolean = false,
): Record<string, Json | undefined> {
  return mapFields(scope, (name, { kind }) => {
    const value = settings[name];
    if ((value === null || value === undefined) && (isPatch || isKept(name))) return value;
    const isRequired = name === "max" && (scope === "policy" || scope === "rule");
    if (kind === "amount" && (value !== undefined || isRequired)) return int64(name, value as Int64);
    return value instanceof Date ? formatTime(value, name) : value;
  });
}
