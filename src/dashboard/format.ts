import { formatTimeSpan, visible } from "../base/index.ts";

const INTEGER = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const SCIENTIFIC = new Intl.NumberFormat("en", { notation: "scientific", maximumFractionDigits: 1 });
const SUBJECT_CHARACTERS_MAX = 100;

/** Joins names as in a sentence: "n1", "n1 and n2", "n1, n2 and n3". */
export function formatList(names: readonly string[]): string {
  if (names.length < 2) return names.join("");
  return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** "80% and 100%". */
export function formatPercentages(percentages: readonly number[]): string {
  return formatList(percentages.map((percent) => `${percent}%`));
}

/** Formats the subject of a policy, which is any text: escapes invisible characters, and cuts off a long subject. */
export function formatSubject(subject: string): string {
  const start = [...subject].slice(0, SUBJECT_CHARACTERS_MAX).join("");
  return start === subject ? visible(subject) : `${visible(start)}…`;
}

/** Formats a number with all digits and thousands separators: "12,345". */
export function formatInteger(value: number | bigint): string {
  return INTEGER.format(value);
}

/** Accepts thousands separators, because the page shows numbers with them. */
export function parseInteger(text: string): bigint | undefined {
  const isInteger = /^[+-]?(?:\d{1,30}|\d{1,3}(?:,\d{3}){1,9})$/.test(text);
  return isInteger ? BigInt(text.replaceAll(",", "")) : undefined;
}

/** "2026-12-24 08:15:00 UTC". */
export function formatTimestamp(time: string | number): string {
  return `${new Date(time).toISOString().slice(0, -5).replace("T", " ")} UTC`;
}

/** Abbreviates a large number: "12.3K". Beyond the trillions, which have the last suffix: "4.6E18". */
export function formatCompact(value: number): string {
  return (Math.abs(value) < 1e15 ? COMPACT : SCIENTIFIC).format(value);
}

export function formatRole(role: string): string {
  return role === "preCandidate" ? "asks for votes" : role;
}

/** Formats an age: "just now", "4 s ago". */
export function formatAgo(ms: number): string {
  return ms < 1_000 ? "just now" : `${formatTimeSpan(ms)} ago`;
}

/** Formats a duration that may be below a second: "3.2 ms", "850 ms", "1.4 s", "3 min". */
export function formatDuration(ms: number | undefined): string {
  if (ms === undefined) return "–";
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return ms < 10_000 ? `${(ms / 1_000).toFixed(1)} s` : formatTimeSpan(ms);
}

/** Formats the time of day in the browser's time zone: "14:03:27". */
export function formatTime(atMs: number): string {
  return new Date(atMs).toLocaleTimeString("en-GB");
}

/**
 * Picks a node's colour, `--node-0` to `--node-6`, from the number at the end of its ID, or else from a hash of the
 * ID.
 */
export function nodeHue(id: string): number {
  const digits = /(\d+)$/.exec(id)?.[1];
  if (digits !== undefined) return (Number(digits) + 6) % 7;
  let sum = 0;
  for (const letter of id) sum += letter.codePointAt(0) ?? 0;
  return sum % 7;
}
