/** Parses JSON without rounding. A number that a double cannot hold exactly is never converted to a double. */

import { duplicateName, LONG_DIGITS, parseLongIntegers } from "../../base/index.ts";
import { ProblemError } from "../http/problem.ts";
import { whyNotJson } from "./unreadable.ts";

/** The source text of a JSON number that has a fraction or an exponent, or is too long for a 64-bit integer. */
export class NumberToken {
  readonly source: string;

  constructor(source: string) {
    this.source = source;
  }

  toJSON(): unknown {
    return rawJSON(this.source);
  }
}

/** The ES2023 types lack `JSON.rawJSON`. */
const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** The reverse of {@link parseJson}. @throws {ProblemError} INVALID_JSON. */
export function printJson(value: unknown): string {
  try {
    return JSON.stringify(value, (_, field: unknown) =>
      typeof field === "bigint" ? rawJSON(`${field}`) : field,
    );
  } catch {
    throw new ProblemError("INVALID_JSON", "the body is nested too deeply");
  }
}

/**
 * Matches a number in value position that has a fraction or an exponent, or has too many digits for 64 bits.
 * Its colon follows a name, unlike those in a timestamp.
 */
const NO_INTEGER = /(?:^|"\s*:|[,[])\s*-?(?:[0-9]{20}|[0-9]+[.eE])/;
const INTEGER = /^-?[0-9]+$/;
/** The maximum number of characters in a signed 64-bit integer, including the sign. */
const INTEGER_CHARACTERS_MAX = 20;

type Reviver = (name: string, value: unknown, context: { readonly source?: string }) => unknown;
/**
 * `JSON.parse` with a corrected type. The ES2023 types lack the reviver's third parameter, which holds the source text
 * of a number.
 */
const parseWithSource = JSON.parse as (text: string, reviver: Reviver) => unknown;

/**
 * Parses JSON. A number becomes a safe integer, a `bigint`, or a {@link NumberToken}. `__proto__` is treated like any
 * other field name. Duplicate field names are refused, because parsers differ in which value they take (RFC 8259,
 * section 4).
 * @throws {ProblemError} INVALID_JSON.
 */
export function parseJson(text: string): unknown {
  const value = parseText(text);
  const twice = duplicateName(text);
  if (twice !== undefined) {
    throw new ProblemError("INVALID_JSON", `the field ${shorten(JSON.stringify(twice))} is given twice`);
  }
  return value;
}

function parseText(text: string): unknown {
  try {
    if (NO_INTEGER.test(text)) return parseWithSource(text, reviveNumber);
    if (!LONG_DIGITS.test(text)) return JSON.parse(text) as unknown;
    return parseLongIntegers(text) ?? parseWithSource(text, reviveNumber);
  } catch (error) {
    if (error instanceof RangeError) throw new ProblemError("INVALID_JSON", "the body is nested too deeply");
    const reason = error instanceof Error ? error.message : String(error);
    throw new ProblemError("INVALID_JSON", `the body is not valid JSON: ${whyNotJson(text, reason)}`);
  }
}

function reviveNumber(_name: string, value: unknown, context: { readonly source?: string }): unknown {
  if (typeof value !== "number") return value;
  const source = context.source ?? String(value);
  const whole = INTEGER.test(source) && source.length <= INTEGER_CHARACTERS_MAX;
  return whole ? BigInt(source) : new NumberToken(source);
}

/** A short description of a JSON value, for error messages. */
export function describeJson(value: unknown): string {
  if (value === undefined) return "nothing";
  if (value === null) return "null";
  if (value instanceof NumberToken) return shorten(value.source);
  if (typeof value === "string") return `the string ${shorten(JSON.stringify(value))}`;
  if (Array.isArray(value)) return "an array";
  if (typeof value === "object") return "an object";
  return String(value);
}

function shorten(text: string): string {
  return text.length <= 48 ? text : `${text.slice(0, 40)}… (${text.length} characters)`;
}

/** Returns the own property `name` of `value`, or undefined if `value` is not an object or does not have it. */
export function ownProperty(value: unknown, name: PropertyKey): unknown {
  if (typeof value !== "object" || value === null || !Object.hasOwn(value, name)) return undefined;
  return (value as Readonly<Record<PropertyKey, unknown>>)[name];
}
