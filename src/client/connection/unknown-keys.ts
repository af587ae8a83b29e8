const UNKNOWN_KEYS_MAX = 10_000;

/**
 * The idempotency keys of the latest calls that ended with an unknown outcome. A program may repeat such a call, even
 * through a new client that has another token.
 */
export const unknownKeys: Set<string> = new Set();

export function addUnknownKey(key: string): void {
  unknownKeys.add(key);
  if (unknownKeys.size > UNKNOWN_KEYS_MAX) unknownKeys.delete(unknownKeys.values().next().value ?? "");
}
