/**
 *     proposal  [serial, name, from, until, nominalUntil, mayCollide, [name ...], [end ...], inferred ...]
 *     inferred  [name, from, until, searchFrom]
 */

import { memoizeLatest } from "../../../base/index.ts";
import { decodeMs, TIME } from "../../storage/encoding/fields.ts";
import { COUNT, type Field, optional, TEXT, tuple } from "../../storage/encoding/tuple.ts";
import {
  decodeArray,
  decodeCount,
  decodeString,
  MalformedBytes,
  type Wire,
} from "../../storage/encoding/wire.ts";
import type { InferredPeriod, PeriodProposal, ResolvedAnchor } from "../../storage/period-rows/types.ts";
import { decodeBoolean, decodePolicyName } from "../../storage/rules/codec.ts";

/** With the longest policy, subject and number, the key stays within its limit. */
const NAME = /^[\w@+-]{1,24}(?:~\d{1,16})?$/;
/** Enough for the calendars of a policy and of an override. */
const NEARBY_MAX = 1_024;
const INFERRED_POSITION = 8;
const NUMBER_BYTES = 9;
const NAME_BYTES = 44;

export const RESOLVED_ANCHOR: Field<ResolvedAnchor> = tuple<ResolvedAnchor>({
  policy: { ...TEXT, decode: decodePolicyName },
  start: TIME,
  from: TIME,
  until: TIME,
  alignedWith: optional(COUNT),
});

/** An upper bound for the encoded size. */
export const RESOLVED_ANCHOR_BYTES = 110;

/* Most events share one proposal, which the front end then encodes and checks only once. */
export const encodeProposal: (proposal: PeriodProposal) => Wire = memoizeLatest(toFields);
export const decodeProposal: (value: unknown) => PeriodProposal = memoizeLatest(fromFields);
/** An upper bound for the encoded size. */
export const proposalBytes: (proposal: PeriodProposal) => number = memoizeLatest(countBytes);

function toFields(proposal: PeriodProposal): Wire {
  const { serial, name, from, until, nominalUntil, mayCollide, nearby, legacyEnds } = proposal;
  const inferred = proposal.inferred.map((one) => [one.name, one.from, one.until, one.searchFrom]);
  return [serial, name, from, until, nominalUntil, mayCollide, nearby, legacyEnds, ...inferred];
}

function countBytes(proposal: PeriodProposal): number {
  const { nearby, legacyEnds, inferred } = proposal;
  const names = nearby.reduce((sum, name) => sum + name.length + 2, NAME_BYTES * (1 + inferred.length));
  return names + NUMBER_BYTES * (6 + legacyEnds.length + 3 * inferred.length);
}

function fromFields(value: unknown): PeriodProposal {
  const [serial, name, from, until, nominalUntil, mayCollide, nearby, legacyEnds] = decodeArray(value);
  const inferred = decodeArray(value).slice(INFERRED_POSITION);
  const proposal = {
    serial: decodeCount(serial),
    name: decodePeriodName(name),
    from: decodeMs(from),
    until: decodeMs(until),
    nominalUntil: decodeMs(nominalUntil),
    mayCollide: decodeBoolean(mayCollide),
    nearby: decodeArray(nearby).map(decodePeriodName),
    legacyEnds: decodeArray(legacyEnds).map(decodeMs),
    inferred: inferred.map(decodeInferred),
  };
  if (proposal.until > proposal.nominalUntil || proposal.name.includes("~"))
    throw new MalformedBytes("a proposed period is not part of a period of a calendar");
  if (Math.max(proposal.nearby.length, inferred.length) > NEARBY_MAX)
    throw new MalformedBytes("a limit has the wrong number of periods");
  return proposal;
}

export function decodeInferred(value: unknown): InferredPeriod {
  const [name, from, until, searchFrom] = decodeArray(value);
  const period = {
    name: decodePeriodName(name),
    from: decodeMs(from),
    until: decodeMs(until),
    searchFrom: decodeMs(searchFrom),
  };
  if (period.searchFrom > period.from || period.from >= period.until)
    throw new MalformedBytes("an inferred period has invalid bounds");
  return period;
}

export function decodePeriodName(value: unknown): string {
  const name = decodeString(value);
  if (!NAME.test(name)) throw new MalformedBytes("a period has an invalid name");
  return name;
}
