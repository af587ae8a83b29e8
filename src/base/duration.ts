export const DAY_MS = 86_400_000;
/** The accepted spellings of each unit (5s, 5sec, 5 seconds), and the length of the unit in ms. */
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|msecs?|milliseconds?)$/i, 1],
  [/^(?:s|secs?|seconds?)$/i, 1_000],
  [/^(?:m|mins?|minutes?)$/i, 60_000],
  [/^(?:h|hrs?|hours?)$/i, 3_600_000],
  [/^(?:d|days?)$/i, DAY_MS],
  [/^(?:w|wks?|weeks?)$/i, 604_800_000],
];
const PART = /([0-9]{1,9}(?:\.[0-9]{1,3})?) ?([a-z]+) ?/iy;
/** Longer texts are rejected without being parsed. */
const DURATION_CHARACTERS_MAX = 64;

/** Returns the duration in ms, or NaN if the text is not a duration. Several parts add up, as in Go: 1m30s. */
export function durationMs(text: string): number {
  if (text === "" || text.length > DURATION_CHARACTERS_MAX) return Number.NaN;
  let sum = 0;
  for (PART.lastIndex = 0; PART.lastIndex < text.length;) {
    const part = PART.exec(text);
    if (part === null) return Number.NaN;
    const [, count, unit = ""] = part;
    sum += Number(count) * (UNITS.find(([pattern]) => pattern.test(unit))?.[1] ?? Number.NaN);
  }
  return Math.round(sum);
}

/** Matches a capital M as a unit, unless it follows hours or precedes seconds, as in "1H30M", where it must be minutes. */
const CAPITAL_M = /(?<![Hh] ?[0-9.]+ ?)(?<=[0-9] ?)M(?![A-Za-z]| ?[0-9.]+ ?[Ss])/;

/** Whether a valid duration has a capital M that may mean months. {@link durationMs} reads it as minutes. */
export function isAmbiguousDuration(text: string): boolean {
  return text.includes("M") && !Number.isNaN(durationMs(text)) && CAPITAL_M.test(text);
}

/** Formats a long duration, rounded down: "4 s", "3 min", "2 h 5 min", "3 d 4 h". */
export function formatTimeSpan(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`;
  return `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** Like {@link formatTimeSpan}, but rounded up, for an upper limit. */
export function formatTimeSpanUp(ms: number): string {
  const unitMs = ms <= 120_000 ? 1_000 : ms <= 2 * DAY_MS ? 60_000 : 3_600_000;
  return formatTimeSpan(Math.ceil(ms / unitMs) * unitMs);
}

const EXACT_UNITS = [
  ["d", DAY_MS],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1_000],
  ["ms", 1],
] as const;

/** Formats a positive duration so that {@link durationMs} reads it back: "1m", "400d", "1h30m". */
export function formatExactDuration(ms: number): string {
  let text = "";
  let left = ms;
  for (const [unit, unitMs] of EXACT_UNITS) {
    if (left >= unitMs) text += `${Math.floor(left / unitMs)}${unit}`;
    left %= unitMs;
  }
  return text;
}
