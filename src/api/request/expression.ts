/** Parses the names in GET /v1/query: literal keys, and `expression`, which is a comma-separated list of keys and globs. */

import { compileGlob, GLOB_BYTES_MAX } from "../../base/index.ts";
import { keyProblem } from "../../state-machine/index.ts";
import { ProblemError } from "../http/problem.ts";
import { decodeStrictly } from "../http/target.ts";

const MISSING = "expression is missing: name counters, such as expression=a,b,items:* or key=a&key=b";

const NAMES_MAX = 100;

interface Names {
  readonly keys: readonly string[];
  readonly globs: readonly string[];
}

/**
 * Splits an expression into keys and globs. Splitting comes before percent-decoding, so that an encoded comma (%2C)
 * stays part of a key. An item is a glob if it contains an unescaped wildcard.
 * @param raw - the parameter's value, still percent-encoded.
 * @param literals - the decoded values of the `key` parameters.
 * @throws {ProblemError} INVALID_QUERY, INVALID_KEY.
 */
export function parseExpression(raw: string | undefined, literals: readonly string[] = []): Names {
  const names = raw === undefined || raw === "" ? [] : raw.split(",", NAMES_MAX + 1);
  if (names.length + literals.length === 0) throw new ProblemError("INVALID_QUERY", MISSING);
  if (names.length + literals.length > NAMES_MAX) {
    const what = literals.length === 0 ? "expression" : "key and expression";
    throw new ProblemError("INVALID_QUERY", `${what} must contain at most ${NAMES_MAX} names`);
  }
  const keys = new Set(literals.map((key) => checkKey(key, "the query")));
  const globs = new Set<string>();
  for (const name of names) {
    const text = decodeStrictly(name.replaceAll("+", "%20"));
    if (typeof text === "object") throw new ProblemError("INVALID_QUERY", `expression ${text.problem}`);
    if (text === "") throw new ProblemError("INVALID_QUERY", "expression contains an empty name");
    if (Buffer.byteLength(text) > GLOB_BYTES_MAX) {
      throw new ProblemError(
        "INVALID_QUERY",
        `a name in expression must be at most ${GLOB_BYTES_MAX} bytes of UTF-8`,
      );
    }
    const { isLiteral, prefix } = compileGlob(text);
    if (!isLiteral) globs.add(text);
    else keys.add(checkKey(prefix, "expression"));
  }
  return { keys: [...keys], globs: [...globs] };
}

function checkKey(name: string, where: string): string {
  const problem = keyProblem(name);
  if (problem === undefined) return name;
  throw new ProblemError(
    "INVALID_KEY",
    `the key ${JSON.stringify(name.slice(0, 64))} in ${where} ${problem}`,
  );
}
