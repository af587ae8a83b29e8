/** As in "1 counter" and "2,500 counters". */
export function countOf(count: number, noun: string): string {
  return `${String(count).replace(/\B(?=(?:\d{3})+$)/g, ",")} ${noun}${count === 1 ? "" : "s"}`;
}

export function formatBytes(bytes: number): string {
  if (bytes < 1_024) return countOf(Math.round(bytes), "byte");
  if (bytes < 1_024 ** 2) return `${Math.round(bytes / 1_024)} KiB`;
  return bytes < 1_024 ** 3
    ? `${Math.round(bytes / 1_024 ** 2)} MiB`
    : `${(bytes / 1_024 ** 3).toFixed(1)} GiB`;
}
