/**
 * Parses the request target (path and query) as the client sent it. `Request.url` cannot be used, because it resolves
 * `.` and `..` and changes the percent-encoding. Two different keys could then become the same key.
 */

import { keyProblem } from "../../state-machine/index.ts";
import { ProblemError } from "./problem.ts";

const COUNTERS_PATH = "/v1/counters/";

const ABSOLUTE = /^https?:\/\/[^/?#]*/i;

/** Returns the path and query of a request target, which may also be an absolute URL (RFC 9112, section 3.2.2). */
export function originForm(target: string): string {
  if (target.charCodeAt(0) === 47) return target;
  const rest = target.replace(ABSOLUTE, "");
  return rest.startsWith("/") ? rest : `/${rest}`;
}

/** Returns the path of a `path?query` target, still percent-encoded. */
export function pathOf(target: string): string {
  const end = target.indexOf("?");
  return end === -1 ? target : target.slice(0, end);
}

/** The query of a target, still encoded, without its `?`. */
export function queryOf(target: string): string {
  const at = target.indexOf("?");
  return at === -1 ? "" : target.slice(at + 1);
}

/**
 * Returns the decoded counter key, which is the path segment after `base`.
 * @throws {ProblemError} INVALID_KEY.
 */
export function parseKey(path: string, base: string = COUNTERS_PATH): string {
  const end = path.indexOf("/", base.length);
  const segment = end === -1 ? path.slice(base.length) : path.slice(base.length, end);
  const key = decodeStrictly(segment);
  if (typeof key === "object") throw new ProblemError("INVALID_KEY", `the key in the path ${key.problem}`);
  const problem = keyProblem(key);
  if (problem !== undefined) throw new ProblemError("INVALID_KEY", `the key ${problem}`);
  return key;
}

/** Matches text that needs no percent-decoding because it has only unreserved characters and `:`. Most keys match. */
const PLAIN = /^[A-Za-z0-9._~:-]*$/;
const BROKEN_ESCAPE = /%(?![0-9A-Fa-f]{2})/;
/** Characters that must be percent-encoded; `#` would start a fragment. */
const UNENCODED = /[^!-~]|[#\\]/;

/** Percent-decodes `text`. If that fails, `problem` is a phrase that completes an error message. */
export function decodeStrictly(text: string): string | { readonly problem: string } {
  if (PLAIN.test(text)) return text;
  if (UNENCODED.test(text)) return { problem: "contains a character that has to be percent-encoded" };
  try {
    return decodeURIComponent(text);
  } catch {
    if (BROKEN_ESCAPE.test(text)) return { problem: "contains a % that is not followed by two hex digits" };
    return { problem: "is not valid UTF-8 after percent-decoding" };
  }
}

/**
 * The parameters of a query, decoded as forms are (`+` is a space).
 * @param known - the names that this route takes.
 * @param lists - collects the values of the names that may be repeated.
 * @throws {ProblemError} INVALID_QUERY for an unknown name, a repeated name, or an encoding error.
 */
export function parseQuery<Name extends string>(
  query: string,
  known: readonly Name[],
  lists?: ReadonlyMap<string, string[]>,
): Readonly<Partial<Record<Name, string>>> {
  const found: Partial<Record<Name, string>> = {};
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const rawName = equals === -1 ? pair : pair.slice(0, equals);
    const written = decodeStrictly(rawName.replaceAll("+", " "));
    const name = known.find((candidate) => candidate === written);
    if (name === undefined) throw unknownParameter(rawName, known);
    if (found[name] !== undefined) throw new ProblemError("INVALID_QUERY", `${name} is given more than once`);
    const value = decodeStrictly(equals === -1 ? "" : pair.slice(equals + 1).replaceAll("+", "%20"));
    if (typeof value === "object") throw new ProblemError("INVALID_QUERY", `${name} ${value.problem}`);
    const list = lists?.get(name);
    if (list === undefined) found[name] = value;
    else list.push(value);
  }
  return found;
}

/** Returns the value of one parameter, still encoded. {@link parseQuery} must have accepted the query. */
export function rawParameter(query: string, name: string): string | undefined {
  for (const pair of query.split("&")) {
    const equals = pair.indexOf("=");
    const rawName = equals === -1 ? pair : pair.slice(0, equals);
    if (decodeStrictly(rawName) === name) return equals === -1 ? "" : pair.slice(equals + 1);
  }
  return undefined;
}

/** @throws {ProblemError} INVALID_QUERY if there is any parameter. */
export function refuseParameters(target: string): void {
  if (target.includes("?")) parseQuery(queryOf(target), []);
}

/** Quotes the first 64 characters of `text` for an error message. */
export function quote(text: string): string {
  return JSON.stringify(text.slice(0, 64));
}

function unknownParameter(name: string, known: readonly string[]): ProblemError {
  const takes = known.length === 0 ? "this route takes none" : `known: ${known.join(", ")}`;
  return new ProblemError("INVALID_QUERY", `unknown query parameter ${quote(name)}; ${takes}`);
}
