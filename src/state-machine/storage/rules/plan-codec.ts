/**
 *     limits  [[policy, override] ...]                     sorted by policy; see rules/codec.ts
 *     patch   [plan?, next?, zone?, anchor?]               false removes a field
 */

import { compareKeys } from "../../keys.ts";
import { TIME } from "../encoding/fields.ts";
import { COUNT, type Field, FLAG, optional, TEXT, tuple } from "../encoding/tuple.ts";
import { decodeArray, decodeOptional, MalformedBytes, type Wire, wireTuple } from "../encoding/wire.ts";
import { decodeLabel, decodeOverrideSettings, decodePolicyName, encodeOverrideSettings } from "./codec.ts";
import {
  type Assignment,
  type AssignmentPatch,
  PLAN_LIMITS_MAX,
  type PlanLimits,
  type ScheduledChange,
  type StoredAssignment,
} from "./plan-types.ts";

export function encodePlanLimits(limits: PlanLimits): Wire {
  return [...limits]
    .sort(([a], [b]) => compareKeys(a, b))
    .map(([name, limit]) => [name, encodeOverrideSettings(limit)]);
}

export function decodePlanLimits(value: unknown): PlanLimits {
  const list = decodeArray(value).map(decodeArray);
  if (list.length === 0 || list.length > PLAN_LIMITS_MAX)
    throw new MalformedBytes(`a plan has 1 to ${PLAN_LIMITS_MAX} limits`);
  return new Map(
    list.map(([name, settings]) => {
      // Names the fields that a plan lacks, so that a new field is kept.
      const { zone, anchor, fullSubject, ...limit } = decodeOverrideSettings(settings);
      return [decodePolicyName(name), limit];
    }),
  );
}

const NAME = optional({ ...TEXT, decode: decodePolicyName });
const LABEL = optional({ ...TEXT, decode: decodeLabel });
const NEXT = tuple<ScheduledChange>({
  from: TIME,
  plan: NAME,
  anchor: LABEL,
  newPeriod: FLAG,
});

const ASSIGNMENT_FIELDS = {
  plan: NAME,
  next: optional(NEXT),
  zone: LABEL,
  anchor: LABEL,
  newPeriod: optional(TIME),
};

export const ASSIGNMENT_RESULT: Field<Assignment> = tuple<Assignment>(ASSIGNMENT_FIELDS);

export const ASSIGNMENT_ROW: Field<StoredAssignment> = tuple<StoredAssignment>({
  ...ASSIGNMENT_FIELDS,
  asOf: optional(TIME),
  serial: optional(COUNT),
  hasLaterNext: FLAG,
});

export function encodeAssignmentPatch({ plan, next, zone, anchor }: AssignmentPatch): Wire {
  return wireTuple(
    [plan, next && NEXT.encode(next), zone, anchor].map((field) => (field === null ? false : field)),
  );
}

export function decodeAssignmentPatch(value: unknown): AssignmentPatch {
  const fields = decodeArray(value);
  const field = <Value>(at: number, decode: (value: unknown) => Value): Value | null | undefined =>
    fields[at] === false ? null : decodeOptional(fields[at], decode);
  return {
    plan: field(0, decodePolicyName),
    next: field(1, decodeNext),
    zone: field(2, decodeLabel),
    anchor: field(3, decodeLabel),
  };
}

/** Omits absent fields, so that an entry of release 0.5.0 decodes to the same object as in that release. */
function decodeNext(value: unknown): ScheduledChange {
  const { anchor, newPeriod, ...next } = NEXT.decode(value);
  const anchored = anchor === undefined ? next : { ...next, anchor };
  return newPeriod ? { ...anchored, newPeriod } : anchored;
}
