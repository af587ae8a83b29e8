/**
 * Compares the output of a command with what the document shows. Each run has a fresh cluster, so these may differ, and
 * nothing else:
 *
 * - `index` and `term`: each election adds an entry to the log;
 * - `instance`, the id of a request; the period in a key; `expiresAt`, `ageMs`, `atMs` and other times; durations such as `40s` and `12 ms`;
 * - which node leads: the roles in tables, `nN leads`, and the order of a rolling restart;
 * - process ids, and the figures in rows about a node;
 * - in sentences: `index 7`, `term 7`, `up to 7`, `at byte 7`, `append 7`, digests, days and times of day, the id that a
 *   recovered cluster draws, the revision at which it continues, and the number in the name of a segment;
 * - the width of columns, and empty lines (curl is told to end each answer with a line, which JSON answers do not);
 * - a line `…` stands for any number of lines. In wrapped output, `…` stands for any number of words.
 */

const RULES: readonly (readonly [RegExp, string])[] = [
  [/"(index|term|ageMs|atMs|retryAfterMs|resetAfterMs|windowMs|uptimeMs|digest)":-?[0-9.]+/g, '"$1":N'],
  [/"instance":"[^"]*"/g, '"instance":"ID"'],
  [/"(expiresAt|resetAt|at|recordedAt)":"[^"]*"/g, '"$1":"T"'],
  [/(?<=blockFor +)[0-9T:.-]+Z/g, "T"],
  [/"leader":\{[^}]*\}/g, '"leader":{}'],
  [/^ *(n[0-9]+)\s+(?:leader|follower|preCandidate|candidate|voter, leads|voter)\b(.*)$/gm, "$1 ROLE$2"],
  [/^n[0-9]+ (\((?:leader|follower)\): stopped)/gm, "nN $1"],
  [/^(n[0-9]+\s+running\s+)[0-9]+/gm, "$1PID"],
  [/\(process [0-9]+\)/g, "(process PID)"],
  [/\b(index|term|up to|at byte|byte|append|digest|continue at) [0-9]+\b/g, "$1 N"],
  [/(?<=:)[0-9]{4}-[0-9]{2}(?:-[0-9]{2}(?:T[0-9]{2}b?)?)?(?=")/g, "PERIOD"],
  [/(?<=:)2[0-9]{3}(?=","from")/g, "PERIOD"],
  [/\b[0-9]{4}-[0-9]{2}-[0-9]{2}(?: [0-9:.]+)?\b/g, "DATE"],
  [/\brecovered-[0-9a-f]{8}\b/g, "recovered-ID"],
  [/\b[0-9]{20}\.wal\b/g, "SEGMENT.wal"],
  [/^(n[0-9]+ ROLE.*)$/gm, "$1"],
  [/\bn[0-9] (leads|is now the leader)\b/g, "nN $1"],
  [/\b[0-9]+(?:\.[0-9]+)? ?(ms|s|min|h)\b/g, "T $1"],
  [/-{2,}/g, "--"],
];

/** The lines without everything that may differ. */
function normalised(text: string): readonly string[] {
  const ruled = RULES.reduce(
    (changed, [pattern, replacement]) => changed.replace(pattern, replacement),
    text,
  );
  return ruled
    .split("\n")
    .map((line) => figures(line).replace(/\s+/g, " ").trim())
    .filter((line) => line !== "");
}

/** Numbers in a row about a node change from run to run. */
function figures(line: string): string {
  return /^n[0-9]+ ROLE/.test(line) ? line.replace(/(?<![:\w.])[0-9]+\b(?![.\w]*:)/g, "N") : line;
}

/**
 * Explains how an output differs from the document; undefined if it does not.
 * @param wrapped whether the program wraps lines, so that line breaks depend on the length of addresses
 */
export function difference(said: string, printed: string, wrapped = false): string | undefined {
  const parts = (text: string): readonly string[] =>
    wrapped ? normalised(text.replaceAll(/\s+/g, " ")).flatMap((line) => line.split(" ")) : normalised(text);
  const expected = parts(said);
  const actual = parts(printed);
  if (fits(expected, actual)) return undefined;
  const shown = (all: readonly string[]): string => indent(wrapped ? [all.join(" ")] : all);
  return `says\n${shown(expected)}\nbut it prints\n${shown(actual)}\nas it came:\n${printed}`;
}

/** Like {@link difference}, after other pages have run: revisions count the writes of the whole cluster. */
export function differenceOnUsedCluster(said: string, printed: string): string | undefined {
  const mask = (text: string): string => text.replace(/"revision":[0-9]+/g, '"revision":N');
  return difference(mask(said), mask(printed));
}

function fits(expected: readonly string[], actual: readonly string[]): boolean {
  const [first, ...rest] = expected;
  if (first === undefined) return actual.length === 0;
  if (first === "…")
    return Array.from({ length: actual.length + 1 }, (_, at) => at).some((at) =>
      fits(rest, actual.slice(at)),
    );
  return first === actual[0] && fits(rest, actual.slice(1));
}

function indent(lines: readonly string[]): string {
  return lines.map((line) => `    ${line}`).join("\n");
}
