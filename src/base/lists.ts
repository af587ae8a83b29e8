/** Operations on the empty or very short lists of each log entry, for which the built-in methods cost too much. */

const EMPTY: readonly never[] = [];

/** Empties `list`, and returns its former elements. */
export function takeAll<T>(list: T[]): readonly T[] {
  return list.length === 0 ? EMPTY : list.splice(0);
}

export function joined<T>(first: readonly T[], second: readonly T[]): readonly T[] {
  if (first.length === 0) return second;
  return second.length === 0 ? first : [...first, ...second];
}

/** Inserts `value` into a list that is in ascending order. */
export function insertSorted<T extends number>(list: T[], value: T): void {
  let at = list.length;
  for (; at > 0 && (list[at - 1] as T) > value; at--) list[at] = list[at - 1] as T;
  list[at] = value;
}
