/**
 * The fields that several kinds of operations have: their size, validation, encoding and fingerprint.
 *
 *     expiry      a timestamp in ms since 1970, or [ms] for a TTL
 *     ifRevision  a revision, 0: must not exist, -1: must exist
 *     accepts     an index into `ACCEPTS`
 */

import type { Accepts, ExpectedRevision, Expiry } from "../../types.ts";
import { idProblem, keyProblem, utf8Bytes } from "../../validate.ts";
import { COUNT, type Field } from "./tuple.ts";
import * as wire from "./wire.ts";
import { MalformedBytes, type Wire } from "./wire.ts";

/** The values that are hashed into a fingerprint. */
export type Parts = (number | string)[];

/**
 * The maximum for both a timestamp and a TTL, ms. The sum of the largest timestamp and the largest TTL is still a valid
 * JavaScript date (ECMA-262, "Time Values and Time Range").
 */
export const EXPIRY_MS_MAX = 4_000_000_000_000_000;

/** An upper bound for the encoded size of an item or a change, not counting its strings. */
export const ITEM_BYTES = 48;

export function keyBytes({ key }: { readonly key: string }): number {
  return ITEM_BYTES + utf8Bytes(key);
}

/** The maximum size of the small values that one command writes, in addition to its keys. */
export const VALUE_BYTES_MAX = 400_000;

export function valueBytesProblem(bytes: number): string | undefined {
  return bytes > VALUE_BYTES_MAX ? `at most ${VALUE_BYTES_MAX / 1_000} KB of strings and hashes` : undefined;
}

/** Keys and IDs must not contain control characters, because the store uses those as separators. */
export function badKey({ key }: { readonly key: string }): string | undefined {
  const problem = keyProblem(key);
  return problem === undefined ? undefined : `the key ${problem}`;
}

export function badId(id: string | undefined): string | undefined {
  const problem = id === undefined ? undefined : idProblem(id);
  return problem === undefined ? undefined : `the once ID ${problem}`;
}

export function encodeAmount(amount: bigint | undefined): Wire | undefined {
  return amount === undefined ? undefined : wire.wireInt64(amount);
}

export function encodeExpiry(expiry: Expiry | undefined): Wire | undefined {
  if (expiry === undefined) return undefined;
  return "at" in expiry ? expiry.at : [expiry.afterMs];
}

export function decodeExpiry(value: unknown): Expiry {
  return Array.isArray(value) ? { afterMs: decodeMs(value[0]) } : { at: decodeMs(value) };
}

export function decodeMs(ms: unknown): number {
  if (typeof ms === "number" && (ms < 0 || ms > EXPIRY_MS_MAX))
    throw new MalformedBytes(`an expiry must be between 0 and ${EXPIRY_MS_MAX} ms`);
  return wire.decodeCount(ms);
}

export function expiryParts(expiry: Expiry | undefined): Parts {
  if (expiry === undefined) return ["never", 0];
  return "at" in expiry ? ["at", expiry.at] : ["after", expiry.afterMs];
}

/**
 * The encoding of `ifRevision: "any"`, which requires the counter to exist. The constant is negative, so that an older
 * decoder rejects it instead of taking it for a revision.
 */
const MUST_EXIST = -1;

export function encodeExpected(expected: ExpectedRevision | undefined): Wire | undefined {
  return expected === "any" ? MUST_EXIST : expected;
}

export function decodeExpected(value: unknown): ExpectedRevision {
  return value === MUST_EXIST ? "any" : wire.decodeCount(value);
}

const ACCEPTS: readonly Accepts[] = ["counters", "strings", "all"];

export function encodeAccepts(accepts: Accepts | undefined): Wire | undefined {
  return accepts && ACCEPTS.indexOf(accepts);
}

/** Ignores an invalid value, because older releases ignore the whole field. */
export function decodeAccepts(value: unknown): { readonly accepts: Accepts } | undefined {
  const accepts = typeof value === "number" ? ACCEPTS[value] : undefined;
  return accepts && { accepts };
}

export const TIME: Field<number> = { ...COUNT, decode: decodeMs };
