/**
 * The periods that an operation lists.
 *
 *     [subject, name, from?, until?, searchFrom?]   with bounds for a counter without a stored period
 */

import { badKey } from "../../storage/encoding/fields.ts";
import * as wire from "../../storage/encoding/wire.ts";
import type { InferredPeriod, StoredPeriod } from "../../storage/period-rows/types.ts";
import { decodeSubject } from "../../storage/rules/codec.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import { firstProblem, sumBytes } from "../../storage/transaction/definition.ts";
import { utf8Bytes } from "../../validate.ts";
import { type AdoptionView, adoptCounter } from "../books/subject-periods.ts";
import { decodeInferred, decodePeriodName } from "./proposal-codec.ts";

export interface NamedPeriod {
  /** Escaped. */
  readonly subject: string;
  readonly name: string;
  /** Applies if the period has a counter, but is not stored. */
  readonly inferred?: Omit<InferredPeriod, "name"> | undefined;
}

export interface PeriodList {
  readonly policy: string;
  readonly periods: readonly NamedPeriod[];
}

/* Upper bounds for the encoded size, apart from the subjects. */
const FIXED_BYTES = 80;
const PERIOD_BYTES = 80;

export function periodListBytes({ periods }: PeriodList): number {
  return FIXED_BYTES + sumBytes(periods, ({ subject }) => PERIOD_BYTES + utf8Bytes(subject));
}

export function periodListProblem({ policy, periods }: PeriodList): string | undefined {
  return firstProblem(periods, ({ subject }) => badKey({ key: `${policy}:${subject}` }));
}

export function encodeNamedPeriod({ subject, name, inferred }: NamedPeriod): wire.Wire {
  return [
    wire.wireString(subject),
    name,
    ...(inferred ? [inferred.from, inferred.until, inferred.searchFrom] : []),
  ];
}

export function decodeNamedPeriods(value: unknown, most: number): NamedPeriod[] {
  const periods = wire.decodeArray(value);
  if (periods.length > most) throw new wire.MalformedBytes(`an operation lists at most ${most} periods`);
  return periods.map(decodeNamedPeriod);
}

function decodeNamedPeriod(value: unknown): NamedPeriod {
  const [subject, ...period] = wire.decodeArray(value);
  if (period.length <= 1) return { subject: decodeSubject(subject), name: decodePeriodName(period[0]) };
  const { name, ...inferred } = decodeInferred(period);
  return { subject: decodeSubject(subject), name, inferred };
}

/** Stores nothing. Returns undefined if the period is not stored, and lacks a counter or bounds. No bounds are inferred for a stray. */
export function findNamedPeriod(
  view: AdoptionView,
  owner: PolicySubject,
  { name, inferred }: NamedPeriod,
): StoredPeriod | undefined {
  const stored = view.periods.period(owner, name);
  if (stored?.isEstimated === false || inferred === undefined) return stored;
  return adoptCounter(view, owner, { name, ...inferred }) ?? stored;
}
