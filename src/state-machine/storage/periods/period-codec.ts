/** The fields that select the period of a change: `per?, [name, until, name, until, ...]?, at?`. */

import type { Period, PeriodChoice } from "../../types.ts";
import * as wire from "../encoding/wire.ts";
import { isSet, MalformedBytes, type Wire } from "../encoding/wire.ts";

/** The last timestamp of the year 9999, ms since 1970. Adding the longest TTL to it still gives a valid date. */
const TIMESTAMP_MAX = 253_402_300_799_999;
const RESOLVED_MAX = 4;
/** A name becomes part of a key, so it must be short and free of control characters. */
const NAME = /^[!-~]{1,64}$/;

export function encodePeriodChoice({ per, resolved, at }: PeriodChoice): (Wire | undefined)[] {
  return [per, resolved?.flatMap(({ name, until }) => [name, until]), at];
}

/**
 * @param periodsAt - the number of periods that come with `at`.
 * @throws {MalformedBytes}
 */
export function decodePeriodChoice(
  [per, periods, at]: readonly unknown[],
  periodsAt: number = 1,
): PeriodChoice {
  if (!isSet(periods)) {
    if (isSet(at)) throw new MalformedBytes("an event timestamp lacks its period");
    return isSet(per) ? { per: wire.decodeString(per) } : {};
  }
  const choice = { per: wire.decodeString(per), resolved: decodeResolved(wire.decodeArray(periods)) };
  const { length } = choice.resolved;
  if (isSet(at) ? length !== periodsAt : length < 2 || length > RESOLVED_MAX)
    throw new MalformedBytes("a change has the wrong number of resolved periods");
  return isSet(at) ? { ...choice, at: decodeTimestamp(at) } : choice;
}

function decodeResolved(fields: readonly unknown[]): Period[] {
  const periods: Period[] = [];
  for (let index = 0; index < fields.length; index += 2) {
    const name = wire.decodeString(fields[index]);
    if (!NAME.test(name)) throw new MalformedBytes("a period has an invalid name");
    periods.push({ name, until: decodeTimestamp(fields[index + 1]) });
  }
  return periods;
}

function decodeTimestamp(value: unknown): number {
  const ms = wire.decodeCount(value);
  if (ms > TIMESTAMP_MAX) throw new MalformedBytes("a timestamp must be before the year 10000");
  return ms;
}
