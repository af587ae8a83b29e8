/** Compares two small values of plain data by content. They must not contain bigints. */
export function isSameJson<T>(a: T, b: T): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}
