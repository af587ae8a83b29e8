/**
 * Patterns for whole keys, as in Redis: `*` matches any text, colons included; `?` one character; `[abc]`, `[a-z]` and
 * `[^a]` one character of a class; a backslash escapes the next character. An unclosed bracket ends with the pattern.
 *
 * Backtracking only returns to the latest `*`, so a match takes at most (length of key) × (length of pattern) steps.
 */

/**
 * The maximum length of a pattern, both in the HTTP API and on the Redis port. It is twice the maximum key length, so
 * that every byte of a key can be escaped.
 */
export const GLOB_BYTES_MAX = 1_024;

export interface Glob {
  /** All matching keys begin with this. */
  readonly prefix: string;
  /** Whether only `prefix` itself matches. */
  readonly isLiteral: boolean;
  matches(key: string): boolean;
}

type Token =
  | { readonly kind: "any" }
  | { readonly kind: "one" }
  | { readonly kind: "char"; readonly char: number }
  | { readonly kind: "class"; readonly negated: boolean; readonly ranges: readonly Range[] };

/** An inclusive range of code points. */
type Range = readonly [low: number, high: number];

const ANY: Token = { kind: "any" };
const ONE: Token = { kind: "one" };

/** Never throws: every text is a valid pattern. */
export function compileGlob(pattern: string): Glob {
  const tokens = tokensOf(Array.from(pattern));
  const firstWild = tokens.findIndex((token) => token.kind !== "char");
  const literal = firstWild < 0 ? tokens : tokens.slice(0, firstWild);
  const prefix = literal.map((token) => (token.kind === "char" ? charText(token.char) : "")).join("");
  return {
    prefix,
    isLiteral: firstWild < 0,
    matches: (key) => key.startsWith(prefix) && matchFrom(tokens, literal.length, key, prefix.length),
  };
}

function charText(char: number): string {
  return String.fromCodePoint(char);
}

function tokensOf(chars: readonly string[]): Token[] {
  const tokens: Token[] = [];
  let at = 0;
  while (at < chars.length) {
    const char = chars[at] ?? "";
    if (char === "[") {
      const { token, end } = classAt(chars, at + 1);
      tokens.push(token);
      at = end;
      continue;
    }
    // A backslash at the very end of the pattern is a literal backslash.
    const isEscape = char === "\\" && at + 1 < chars.length;
    if (isEscape) at++;
    if (!isEscape && char === "*") {
      if (tokens.at(-1) !== ANY) tokens.push(ANY);
    } else if (!isEscape && char === "?") tokens.push(ONE);
    else tokens.push({ kind: "char", char: codeOf(chars[at]) });
    at++;
  }
  return tokens;
}

/**
 * Parses a character class. `from` is the position after its opening bracket; the returned `end` is the position after
 * the class.
 */
function classAt(chars: readonly string[], from: number): { readonly token: Token; readonly end: number } {
  const negated = chars[from] === "^";
  const ranges: Range[] = [];
  let at = negated ? from + 1 : from;
  while (at < chars.length && chars[at] !== "]") {
    if (chars[at] === "\\" && at + 1 < chars.length) at++;
    else if (chars[at + 1] === "-" && at + 2 < chars.length) {
      const ends = [codeOf(chars[at]), codeOf(chars[at + 2])] as const;
      ranges.push([Math.min(...ends), Math.max(...ends)]);
      at += 3;
      continue;
    }
    ranges.push([codeOf(chars[at]), codeOf(chars[at])]);
    at++;
  }
  return { token: { kind: "class", negated, ranges }, end: at + 1 };
}

function codeOf(char: string | undefined): number {
  return char?.codePointAt(0) ?? -1;
}

/** Matches the key, starting at position `from`, against the tokens starting at index `first`. */
function matchFrom(tokens: readonly Token[], first: number, key: string, from: number): boolean {
  let token = first;
  let at = from;
  /**
   * The index of the token after the latest `*` (-1 if there is none), and the position in the key up to which that `*`
   * matches.
   */
  let afterStar = -1;
  let reached = 0;
  while (at < key.length) {
    const wanted = tokens[token];
    if (wanted?.kind === "any") {
      token++;
      afterStar = token;
      reached = at;
      continue;
    }
    const char = key.codePointAt(at) ?? -1;
    if (wanted !== undefined && takes(wanted, char)) {
      token++;
      at += widthOf(char);
      continue;
    }
    if (afterStar < 0) return false;
    // Backtrack: let the latest `*` match one more character of the key, and retry the tokens that follow the `*`.
    reached += widthOf(key.codePointAt(reached) ?? -1);
    at = reached;
    token = afterStar;
  }
  while (tokens[token]?.kind === "any") token++;
  return token === tokens.length;
}

function takes(token: Token, char: number): boolean {
  if (token.kind === "char") return token.char === char;
  if (token.kind !== "class") return token.kind === "one";
  return token.ranges.some(([low, high]) => char >= low && char <= high) !== token.negated;
}

/** The number of UTF-16 code units of a code point. */
function widthOf(char: number): number {
  return char > 0xffff ? 2 : 1;
}
