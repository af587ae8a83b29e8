/** A quoted string, which may contain commas. An unterminated string extends to the end of the header. */
const QUOTED = /"(?:[^"\\]|\\.)*"?/g;

/**
 * Whether the header lists the preference `name`. Names are case-insensitive. Values, parameters and other preferences
 * are ignored.
 * @param name - must be in lower case.
 */
export function prefers(header: string | undefined, name: string): boolean {
  if (header === undefined) return false;
  if (header === name) return true;
  return header
    .replaceAll(QUOTED, '""')
    .split(",")
    .some((preference) => preference.split(/[=;]/, 1)[0]?.trim().toLowerCase() === name);
}
