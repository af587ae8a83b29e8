/** Scans a Redis database. Every matching key and hash field is a counter, a small value, or reported as skipped. */

import { isUtf8 } from "node:buffer";
import type { Redis } from "ioredis";
import { INT64_MAX, INT64_MIN, TIMESTAMP_MS_MAX, visible } from "../../../base/index.ts";
import { encodeHash, isSmallValue, keyProblem, SMALL_BYTES_MAX } from "../../../state-machine/index.ts";
import { RedisLookup } from "./lookup.ts";

/** The number of keys or hash fields to read with one command. */
const PAGE_SIZE = 1_000;
/** The number of hashes that are read concurrently. Each holds a page of fields in memory. */
const HASHES_MAX = 50;
/** PTTL and HPTTL return this for a key or field that does not exist, and -1 for one without a TTL. */
const TTL_MISSING = -2;
const INTEGER = /^-?(?:0|[1-9][0-9]{0,18})$/;

export const NOT_INTEGER = "not a 64-bit integer";
export const LONG_STRING = "a string of more than 4 KiB";
export const IS_HASH = "a hash of more than 4 KiB";

/** Which keys to import, and how to name their counters. */
export interface RedisSelection {
  /** A glob for the Redis keys. */
  readonly match: string | undefined;
  readonly keyPrefix: string;
  readonly hashFields: boolean;
}

export interface RedisCounter {
  /** The counter's key, which includes the key prefix. */
  readonly key: string;
  readonly value: bigint;
  /** Unix ms. */
  readonly expiresAt: number | undefined;
}

export interface RedisSmallValue {
  /** Includes the key prefix. */
  readonly key: string;
  /** The name for reports. */
  readonly label: string;
  /** A string, or the fields of a hash, with one character per byte. */
  readonly value: string | readonly (readonly [name: string, value: string])[];
  /** Unix ms. */
  readonly expiresAt: number | undefined;
}

export interface Skipped {
  /** The printable name of the key or hash field. */
  readonly name: string;
  readonly reason: string;
}

interface HashCursor {
  readonly key: string;
  cursor: string;
}

interface Candidate {
  /** The Redis key, or `key:field`. */
  readonly name: string;
  /** The name for reports. */
  readonly label: string;
  readonly text: string;
  /** The TTLs in ms that apply to the value: that of the key and, for a hash field, that of the field. */
  readonly ttls: readonly number[];
  /** When the TTLs were read, in Unix ms. */
  readonly readAt: number;
}

/** One pass over the database. Keys that are deleted or expire during the pass are left out without a report. */
export class RedisScan {
  readonly skipped: Skipped[] = [];
  /** The number of matching keys that the scan has seen, of any type. */
  keys = 0;
  /** The small values that the scan has found. The caller takes them out. */
  readonly smallValues: RedisSmallValue[] = [];
  readonly #redis: Redis;
  readonly #selection: RedisSelection;
  /** Hash fields have their own TTLs since Redis 7.4. This becomes false once the server has rejected HPTTL. */
  #hasFieldTtls = true;

  constructor(redis: Redis, selection: RedisSelection) {
    this.#redis = redis;
    this.#selection = selection;
  }

  /** Yields the counters in groups of any size. Like SCAN, it may repeat a key while Redis resizes its tables. */
  async *counters(): AsyncGenerator<readonly RedisCounter[], void, void> {
    const { match } = this.#selection;
    // Read the keys as bytes. A key that is not UTF-8 could not be found again after decoding.
    const pages = this.#redis.scanBufferStream({
      count: PAGE_SIZE,
      ...(match === undefined ? {} : { match }),
    });
    for await (const page of pages as AsyncIterable<readonly Buffer[]>) {
      this.keys += page.length;
      for (const key of page) if (!isUtf8(key)) this.#skip(escapeBytes(key), "the key is not valid UTF-8");
      const keys = [...new Set(page.filter((key) => isUtf8(key)).map(String))];
      // A page of SCAN may be longer than requested.
      for (let at = 0; at < keys.length; at += PAGE_SIZE)
        yield* this.#readKeys(keys.slice(at, at + PAGE_SIZE));
    }
  }

  async *#readKeys(keys: readonly string[]): AsyncGenerator<readonly RedisCounter[], void, void> {
    const redis = this.#redis;
    const [texts, ttls] = await Promise.all([
      redis.mgetBuffer([...keys]),
      Promise.all(keys.map((key) => redis.pttl(key))),
    ]);
    const readAt = Date.now();
    yield keys.flatMap((name, at) => {
      const text = texts[at]?.toString("latin1");
      if (text === undefined) return [];
      const source = { name, label: visible(name), ttls: [ttls[at] ?? -1], readAt };
      if (text.length > SMALL_BYTES_MAX) return this.#skip(source.label, LONG_STRING);
      return isSmallValue(`s${text}`)
        ? this.#addSmallValue(source, text)
        : this.#toCounter({ ...source, text });
    });
    const others = keys.filter((_, at) => texts[at] === null);
    const types = await Promise.all(others.map((key) => redis.type(key)));
    const hashes: string[] = [];
    for (const [at, key] of others.entries()) {
      const type = types[at];
      if (type === "hash") hashes.push(key);
      else if (type === "string") this.#skip(visible(key), "changed while it was read; run the import again");
      else if (type !== "none") this.#skip(visible(key), `a ${type}`);
    }
    for (let at = 0; at < hashes.length; at += HASHES_MAX) {
      const some = hashes.slice(at, at + HASHES_MAX);
      if (this.#selection.hashFields) yield* this.#readHashes(some);
      else await Promise.all(some.map((key) => this.#readSmallHash(key)));
    }
    yield [];
  }

  async #readSmallHash(name: string): Promise<readonly never[]> {
    const redis = this.#redis;
    const label = visible(name);
    // Each field takes at least four bytes.
    if ((await redis.hlen(name)) > SMALL_BYTES_MAX / 4) return this.#skip(label, IS_HASH);
    // A hash of a cache can have megabytes in a few fields, so measure the values before reading them.
    const lengths = await Promise.all(
      (await redis.hkeysBuffer(name)).map((field) => redis.hstrlen(name, field)),
    );
    if (lengths.reduce((sum, length) => sum + length, 0) > SMALL_BYTES_MAX) return this.#skip(label, IS_HASH);
    const [texts, ttl] = await Promise.all([
      redis.callBuffer("HGETALL", name) as Promise<readonly Buffer[]>,
      redis.pttl(name),
    ]);
    const readAt = Date.now();
    const names = texts.filter((_, at) => at % 2 === 0);
    const fields = names.map(
      (one, at) => [one.toString("latin1"), texts[2 * at + 1]?.toString("latin1") ?? ""] as const,
    );
    if (fields.length === 0) return [];
    if (!isSmallValue(encodeHash(fields))) return this.#skip(label, IS_HASH);
    if ((await this.#fieldTtls(name, names)).some((ms) => ms >= 0))
      return this.#skip(label, "a hash whose fields have TTLs");
    return this.#addSmallValue({ name, label, ttls: [ttl], readAt }, fields);
  }

  async *#readHashes(keys: readonly string[]): AsyncGenerator<readonly RedisCounter[], void, void> {
    let open: readonly HashCursor[] = keys.map((key) => ({ key, cursor: "0" }));
    while (open.length > 0) {
      const lookup = new RedisLookup(this.#redis);
      yield (await Promise.all(open.map((hash) => this.#readFields(hash, lookup)))).flat();
      open = open.filter(({ cursor }) => cursor !== "0");
    }
  }

  /** Reads the next page of a hash, and advances its cursor. */
  async #readFields(hash: HashCursor, lookup: RedisLookup): Promise<readonly RedisCounter[]> {
    const { key } = hash;
    const [cursor, pairs] = await this.#redis.hscanBuffer(key, hash.cursor, "COUNT", PAGE_SIZE);
    hash.cursor = String(cursor);
    const fields = pairs.filter((_, at) => at % 2 === 0);
    const [keyTtl, fieldTtls] = await Promise.all([this.#redis.pttl(key), this.#fieldTtls(key, fields)]);
    const readAt = Date.now();
    const counters = fields.map(async (field, at) => {
      const label = `${visible(key)} (field ${isUtf8(field) ? visible(String(field)) : escapeBytes(field)})`;
      if (!isUtf8(field)) return this.#skip(label, "the field is not valid UTF-8");
      const name = `${key}:${String(field)}`;
      const text = String(pairs[2 * at + 1]);
      const counter = this.#toCounter({ name, label, text, ttls: [keyTtl, fieldTtls[at] ?? -1], readAt });
      const collision = counter.length === 0 ? undefined : await findCollision(name, key, lookup);
      return collision === undefined ? counter : this.#skip(label, collision);
    });
    return (await Promise.all(counters)).flat();
  }

  async #fieldTtls(key: string, fields: readonly Buffer[]): Promise<readonly number[]> {
    if (!this.#hasFieldTtls || fields.length === 0) return [];
    try {
      const ttls = await this.#redis.call("HPTTL", [key, "FIELDS", fields.length, ...fields]);
      return Array.isArray(ttls) ? ttls.map(Number) : [];
    } catch (error) {
      if (!(error instanceof Error && /unknown command/i.test(error.message))) throw error;
      this.#hasFieldTtls = false;
      return [];
    }
  }

  /** Returns a list with one counter, or an empty list if the value is skipped or has expired. */
  #toCounter({ text, ...source }: Candidate): readonly RedisCounter[] {
    const value = INTEGER.test(text) ? BigInt(text) : undefined;
    return this.#toTarget(source).flatMap((target) =>
      value === undefined || value < INT64_MIN || value > INT64_MAX
        ? this.#skip(source.label, NOT_INTEGER)
        : { ...target, value },
    );
  }

  #addSmallValue(source: Omit<Candidate, "text">, value: RedisSmallValue["value"]): readonly never[] {
    for (const target of this.#toTarget(source))
      this.smallValues.push({ ...target, label: source.label, value });
    return [];
  }

  /** Returns an empty list if the key is skipped or has expired. */
  #toTarget({ name, label, ttls, readAt }: Omit<Candidate, "text">): readonly Omit<RedisCounter, "value">[] {
    // The key has expired since its value was read. Importing it would create a counter that never expires.
    if (ttls.includes(TTL_MISSING)) return [];
    const key = this.#selection.keyPrefix + name;
    const problem = keyProblem(key);
    if (problem !== undefined) return this.#skip(label, `the key ${problem}`);
    const running = ttls.filter((ms) => ms >= 0);
    const expiresAt =
      running.length === 0 ? undefined : Math.min(readAt + Math.min(...running), TIMESTAMP_MS_MAX);
    return [{ key, expiresAt }];
  }

  #skip(name: string, reason: string): readonly never[] {
    this.skipped.push({ name, reason });
    return [];
  }
}

/**
 * Returns why a field of `hash` cannot have the counter `name`, or undefined if it can. Redis itself is queried, so the
 * result depends neither on the order of the scan nor on --match.
 */
async function findCollision(name: string, hash: string, lookup: RedisLookup): Promise<string | undefined> {
  const [type, other] = await Promise.all([lookup.type(name), lookup.findHash(name, hash)]);
  if (type === "string") return `collides with the string key ${visible(name)}`;
  return other === undefined ? undefined : `collides with a field of the hash ${visible(other)}`;
}

/** Writes the bytes that are not printable ASCII as `\xff`, as redis-cli does. */
function escapeBytes(bytes: Buffer): string {
  return bytes
    .toString("latin1")
    .replace(/[^ -~]/g, (byte) => `\\x${Buffer.from(byte, "latin1").toString("hex")}`);
}
