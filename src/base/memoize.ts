const RESULTS_MAX = 256;

/** Caches the results of a pure function, except undefined. A full cache is emptied. */
export function memoize<Key, Result>(compute: (key: Key) => Result): (key: Key) => Result {
  const results = new Map<Key, Result>();
  return (key) => {
    const cached = results.get(key);
    if (cached !== undefined) return cached;
    const result = compute(key);
    if (results.size === RESULTS_MAX) results.clear();
    if (result !== undefined) results.set(key, result);
    return result;
  };
}
