/** Parses and prints JSON with exact integers. Counter values use all 64 bits, but a double holds only 53. */

import { parseLongIntegers } from "../base/index.ts";

/** A JSON value. An integer that a double cannot hold exactly is a bigint. */
export type Json =
  | null
  | boolean
  | number
  | bigint
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };

const INTEGER = /^-?[0-9]+$/;
/** Detects 16 digits in a row. An integer with fewer digits is always exact as a double. */
const LONG = /[0-9]{16}/;

/**
 * Parses JSON. Integers outside the safe range become bigints, and all other numbers stay numbers.
 *
 * This needs a runtime whose JSON.parse exposes the source text of a number (Node 22, Chrome 114, Firefox 135, Safari
 * 18.4). An older runtime rejects a number that it cannot read exactly, and never rounds it.
 * @throws {SyntaxError} if `text` is not JSON, or contains a number that this runtime cannot read exactly.
 */
export function parseExact(text: string): Json {
  if (!LONG.test(text)) return JSON.parse(text) as Json;
  return (parseLongIntegers(text) as Json | undefined) ?? parseWithSources(text);
}

/** Like {@link parseExact}, but returns undefined instead of throwing. */
export function tryParse(text: string): Json | undefined {
  if (text === "") return undefined;
  try {
    return parseExact(text);
  } catch {
    return undefined;
  }
}

function parseWithSources(text: string): Json {
  return JSON.parse(text, (_name: string, value: unknown, context?: { source?: string }): unknown => {
    if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
    const source = context?.source;
    if (source === undefined && Number.isInteger(value)) {
      throw new SyntaxError("this runtime cannot read integers beyond 2^53 exactly");
    }
    return source !== undefined && INTEGER.test(source) ? BigInt(source) : value;
  }) as Json;
}

/** Like JSON.stringify, but prints a bigint as a plain integer. Undefined fields are left out. */
export function printExact(value: Json, indent = 0): string {
  return print(value, " ".repeat(indent), indent === 0 ? "" : "\n");
}

/** @param newline - the line break and indentation of the enclosing level, or "" for compact output. */
function print(value: Json, indent: string, newline: string): string {
  if (typeof value === "bigint") return value.toString();
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const inner = newline + indent;
  let parts = "";
  if (isList(value)) {
    for (const item of value) parts += `${parts === "" ? "" : ","}${inner}${print(item, indent, inner)}`;
    return parts === "" ? "[]" : `[${parts}${newline}]`;
  }
  const colon = indent === "" ? ":" : ": ";
  for (const name of Object.keys(value)) {
    const field = value[name];
    if (field === undefined) continue;
    parts += `${parts === "" ? "" : ","}${inner}${JSON.stringify(name)}${colon}${print(field, indent, inner)}`;
  }
  return parts === "" ? "{}" : `{${parts}${newline}}`;
}

function isList(value: object): value is readonly Json[] {
  return Array.isArray(value);
}
