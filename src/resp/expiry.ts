/** How commands say when a counter ends, and how they hear of it. */

import { EXPIRY_MS_MAX, type Expiry, INT64_MIN } from "../counter/index.ts";
import { CommandError, parseInt64, SYNTAX } from "./plan.ts";

/** Long before the first count. An end that is over takes its counter along. */
const LONG_AGO: Expiry = { at: 1 };

type Unit = "EX" | "PX" | "EXAT" | "PXAT";

const UNITS: Readonly<Record<Unit, { readonly ms: bigint; readonly isTimestamp: boolean }>> = {
  EX: { ms: 1_000n, isTimestamp: false },
  PX: { ms: 1n, isTimestamp: false },
  EXAT: { ms: 1_000n, isTimestamp: true },
  PXAT: { ms: 1n, isTimestamp: true },
};

export function isUnit(word: string): word is Unit {
  return Object.hasOwn(UNITS, word);
}

/** The end that an option such as `EX 60` gives. @throws {CommandError} if it has no value, or not more than 0. */
export function parseExpiry(unit: Unit, argument: string | undefined, command: string): Expiry {
  if (argument === undefined) throw new CommandError(SYNTAX);
  const expiry = parseAnyExpiry(unit, argument, command);
  if (parseInt64(argument) <= 0n) throw invalid(command);
  return expiry;
}

/** As {@link parseExpiry}, but one that is over is no error. */
export function parseAnyExpiry(unit: Unit, argument: string | undefined, command: string): Expiry {
  const { ms, isTimestamp } = UNITS[unit];
  const total = parseInt64(argument) * ms;
  // Redis takes every time that fits into 64 bits of ms. A past one is not stored, so only future ones are limited further.
  if (total > EXPIRY_MS_MAX || total < INT64_MIN) throw invalid(command);
  if (total <= 0n) return LONG_AGO;
  return isTimestamp ? { at: Number(total) } : { afterMs: Number(total) };
}

function invalid(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`);
}

/** What is left at `time`, in ms; as in Redis, -1 without an end and -2 without a counter. */
export function leftMs(
  counter: { readonly revision: number; readonly expiresAt?: number } | undefined,
  time: number,
): number {
  if (counter === undefined || counter.revision === 0) return -2;
  return counter.expiresAt === undefined ? -1 : Math.max(0, counter.expiresAt - time);
}

/** Redis rounds to the nearest second. */
export function inSeconds(ms: number): number {
  return ms < 0 ? ms : Math.floor((ms + 500) / 1_000);
}
