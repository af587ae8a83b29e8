/** Finds the Redis keys and hash fields that correspond to the name of a counter. */

import type { Redis } from "ioredis";

export interface HashField {
  readonly key: string;
  readonly field: string;
}

/** The ways to read a name as `key:field`. For `a:b:c`, these are field `b:c` of `a`, and field `c` of `a:b`. */
export function splitsOf(name: string): readonly HashField[] {
  return Array.from(name.matchAll(/:/g), ({ index }) => ({
    key: name.slice(0, index),
    field: name.slice(index + 1),
  }));
}

/** Caches the types of keys, because many names share their first segments. Use a new lookup for each batch. */
export class RedisLookup {
  readonly #redis: Redis;
  readonly #types = new Map<string, Promise<string>>();

  constructor(redis: Redis) {
    this.#redis = redis;
  }

  /** Returns the reply to TYPE, or "denied" if the ACL of the Redis user does not cover the key. */
  type(key: string): Promise<string> {
    return this.#types.getOrInsertComputed(key, () => this.#redis.type(key).catch(ifDenied("denied")));
  }

  /**
   * Returns a hash that has a field whose `key:field` equals `name`. A hash whose fields the Redis user may not read
   * counts as having the field.
   * @param except - a hash to ignore.
   */
  async findHash(name: string, except?: string): Promise<string | undefined> {
    const splits = splitsOf(name).filter(({ key }) => key !== except);
    const exists = await Promise.all(
      splits.map(
        async ({ key, field }) =>
          (await this.type(key)) === "hash" &&
          (await this.#redis.hexists(key, field).catch(ifDenied(1))) === 1,
      ),
    );
    return splits[exists.indexOf(true)]?.key;
  }
}

function ifDenied<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof Error && error.message.startsWith("NOPERM")) return fallback;
    throw error;
  };
}
