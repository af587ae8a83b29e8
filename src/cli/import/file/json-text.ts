/**
 * Splits a JSON document into its members, and parses one member at a time. `JSON.parse` needs up to 25 bytes of memory
 * for each bracket, so it only receives text that is within the limits below.
 */

import { endOfString } from "../../../base/index.ts";
import { type Json, parseExact } from "../../../client/index.ts";
import { ImportError } from "../report/findings.ts";

const DEPTH_LEVELS_MAX = 100;
/** Converting a longer number to a bigint and back takes more than linear time. */
const NUMBER_DIGITS_MAX = 1_000;
/** The size limit for one row. Strings are not counted, because parsing does not enlarge them. */
const STRUCTURE_BYTES_MAX = 1_048_576;

export const EXAMPLE = 'objects such as {"key":"visits","value":5}';

/**
 * Returns undefined if the text is not JSON.
 * @throws {ImportError} if the text exceeds a limit.
 */
export function parseMember(text: string): Json | undefined {
  if (text.length > DEPTH_LEVELS_MAX) findMemberEnd(text, 0, STRUCTURE_BYTES_MAX);
  try {
    return parseExact(text);
  } catch {
    return undefined;
  }
}

/** Yields the text of each member of a list or an object. `text` must be trimmed. */
export function* splitMembers(text: string): Generator<string, void, void> {
  let end = 0;
  do {
    const start = end + 1;
    end = findMemberEnd(text, start, Number.POSITIVE_INFINITY);
    if (text[end] !== "," && (end !== text.length - 1 || !["[]", "{}"].includes(`${text[0]}${text[end]}`)))
      throw notJson();
    const member = text.slice(start, end).trim();
    if (member !== "" || text[end] === ",") yield member;
  } while (text[end] === ",");
}

/** Yields the name and the text of each field of an object. Unlike `JSON.parse`, it keeps duplicate names. */
export function* splitFields(text: string): Generator<readonly [string, string], void, void> {
  for (const member of splitMembers(text)) {
    const end = endOfString(member, 0) + 1;
    const name = parseMember(member.slice(0, end));
    const rest = member.slice(end).trimStart();
    if (typeof name !== "string" || !rest.startsWith(":")) throw notJson();
    yield [name, rest.slice(1).trimStart()];
  }
}

function notJson(): ImportError {
  return new ImportError(
    "The file is not valid JSON.",
    "check that the file is complete, or use --format csv",
  );
}

/** Returns the position of the comma or bracket after the member, or the length of the text if there is none. */
function findMemberEnd(text: string, start: number, bytesMax: number): number {
  let depth = 0;
  let digits = 0;
  let bytes = 0;
  for (let at = start; at < text.length; at += 1) {
    const character = text.charAt(at);
    if (character === '"') at = endOfString(text, at);
    else if (character === "[" || character === "{") depth += 1;
    else if (character === "]" || character === "}") depth -= 1;
    if (depth < 0 || (depth === 0 && character === ",")) return at;
    digits = character >= "0" && character <= "9" ? digits + 1 : 0;
    bytes += 1;
    if (depth > DEPTH_LEVELS_MAX) throw tooLarge(`is nested more than ${DEPTH_LEVELS_MAX} levels deep`);
    if (digits > NUMBER_DIGITS_MAX) throw tooLarge(`has a number of more than ${NUMBER_DIGITS_MAX} digits`);
    if (bytes > bytesMax) throw tooLarge("has a row of more than 1 MB, not counting its strings");
  }
  return text.length;
}

function tooLarge(what: string): ImportError {
  return new ImportError(`The JSON ${what}.`, EXAMPLE);
}

const LONG_DECIMAL = /[0-9.]{17}/;
/** The closing quote is optional, so that a line which lacks it takes linear time. */
const STRING_OR_FRACTION = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?[0-9]+(?:\.[0-9]+(?:e[+-]?[0-9]+)?)?/gi;

/** Turns the fractions that have more digits than a double into strings, so that parsing the JSON keeps all of them. */
export function quoteLongFractions(json: string): string {
  if (!LONG_DECIMAL.test(json)) return json;
  return json.replace(STRING_OR_FRACTION, (token) =>
    !token.startsWith('"') && token.includes(".") && LONG_DECIMAL.test(token) ? `"${token}"` : token,
  );
}
