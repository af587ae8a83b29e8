/** Finds duplicate field names in JSON. */

/** No valid body or file is nested deeper than this, so deeper objects are not checked for duplicate names. */
const NAMES_DEPTH_MAX = 8;

const QUOTE = 0x22;
const COLON = 0x3a;
const OPEN = 0x7b;
const CLOSE = 0x7d;

/**
 * Returns the first field name that occurs twice in one object, or undefined if there is none. JSON.parse silently
 * keeps the last value of a duplicate field, so this function scans the text itself.
 * @param text - must be valid JSON. A string that is followed by a colon is then a field name of the innermost object.
 */
export function duplicateName(text: string): string | undefined {
  // The names seen so far in each open object, outermost first. The sets are reused.
  const seen: Set<string>[] = [];
  let depth = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === OPEN) {
      if (depth < NAMES_DEPTH_MAX) {
        const names = seen[depth];
        if (names === undefined) seen.push(new Set());
        else names.clear();
      }
      depth += 1;
    } else if (code === CLOSE) {
      depth -= 1;
    } else if (code === QUOTE) {
      const end = endOfString(text, at);
      const names = seen[depth - 1];
      if (names !== undefined && isFollowedByColon(text, end)) {
        const name = decodeName(text, at, end);
        if (names.has(name)) return name;
        names.add(name);
      }
      at = end;
    }
  }
  return undefined;
}

/** The position of the closing quote of the string that begins at `start`. */
export function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text.charCodeAt(at) !== QUOTE) at += text[at] === "\\" ? 2 : 1;
  return at;
}

function isFollowedByColon(text: string, end: number): boolean {
  let at = end + 1;
  // Skip white space. Outside strings, valid JSON contains no other characters up to 0x20.
  while (text.charCodeAt(at) <= 0x20) at += 1;
  return text.charCodeAt(at) === COLON;
}

function decodeName(text: string, start: number, end: number): string {
  const raw = text.slice(start + 1, end);
  return raw.includes("\\") ? String(JSON.parse(text.slice(start, end + 1))) : raw;
}
