/** Formats a count with its noun, as in "1 counter" and "2,500 counters". */

export function countOf(count: number, noun: string): string {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}
