/** The text of the fields in which a user enters the expiry of a counter, a grant or a token. */

export const EXPIRY_HINT = "A duration such as 90d, a date such as 2030-01-31 (00:00 UTC), or never.";

/** Rewrites a date, a time as the page shows it, or "Never" in the form of the API. Any other text stays as it is. */
export function normalizeExpiry(text: string): string {
  if (text.toLowerCase() === "never") return "never";
  const [, date, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?: (\d\d:\d\d(?::\d\d)?) UTC)?$/i.exec(text) ?? [];
  return date === undefined ? text : `${date}T${time}Z`;
}

/** Returns a message if the text starts with a date that does not exist. `Date` reads 30 February as 2 March. */
export function findDateProblem(text: string): string | undefined {
  const [date, day] = /^\d{4}-\d\d-(\d\d)/.exec(text) ?? [];
  if (date === undefined || new Date(date).getUTCDate() === Number(day)) return undefined;
  return `The date ${date} does not exist.`;
}

/**
 * Reads a field that is optional. Returns undefined for no expiry.
 * @throws {Error} with a message for the user.
 */
export function parseOptionalExpiry(text: string): string | undefined {
  const problem = findDateProblem(text);
  if (problem !== undefined) throw new Error(problem);
  const expires = normalizeExpiry(text);
  return expires === "" || expires === "never" ? undefined : expires;
}
