/**
 * `raftally import redis://…`: copies the integer keys of a Redis server. A repeated run writes only the counters that
 * differ.
 */

import { Redis } from "ioredis";
import { visible } from "../../base/index.ts";
import type { Operation, RaftallyClient } from "../../client/index.ts";
import { INT64_MAX, INT64_MIN, keyProblem } from "../../counter/index.ts";
import { commandFailure } from "../backup.ts";
import { knownCounters } from "./known.ts";

/** The number of keys to read in one batch. */
const PAGE = 1_000;
/**
 * Expiries this close together count as equal. Before version 7, Redis reports only the remaining TTL, so the computed
 * timestamp differs slightly on every read.
 */
const EXPIRY_TOLERANCE_MS = 2_000;

interface Found {
  readonly key: string;
  readonly value: bigint;
  /** The expiry, ms since 1970. */
  readonly ends: number | undefined;
}

export interface Copied {
  /** The number of integer keys in Redis. */
  readonly found: number;
  /** The number of counters that differed and were written. */
  readonly written: number;
  /** The keys that are not integers, each with the reason. */
  readonly skipped: readonly string[];
}

export interface Copying {
  /** A pattern that limits the import to matching keys. */
  readonly match: string | undefined;
  readonly timeoutMs: number;
}

/**
 * Returns the host and password of a Redis URL, as ioredis reads them. The URL is validated here because the errors
 * that ioredis throws for a malformed URL contain the password.
 * @throws {CommandFailure} if the URL is malformed.
 */
function parseRedisUrl(text: string): { readonly host: string; readonly password: string } {
  try {
    // Without `//`, as in `redis:6379`, "redis" is a host name and not a scheme.
    const url = new URL(/^rediss?:\/\//.test(text) ? text : `redis://${text}`);
    const query = url.search.replace(/[?&](?:username|password)=[^&]*/g, "");
    // Reject a URL that has an @ after the host. It means that an unescaped `/`, `?` or `#` in the password made the
    // parser take part of the credentials for the host.
    if (!`${url.pathname}${query}${url.hash}`.includes("@")) {
      const [, password] = [url.username, url.password].map(decodeURIComponent);
      return { host: url.host, password: password || (url.searchParams.get("password") ?? "") };
    }
  } catch {
    // Fall through to the error below, which does not quote the URL and its password.
  }
  throw commandFailure(
    "The Redis URL is not valid.",
    "It must have the form redis://user:password@host:port, with the user and password percent-encoded.",
    "%23 for #, %2F for /, %3F for ? and %25 for % in the password",
  );
}

/**
 * Connects to Redis, runs `use`, and disconnects.
 * @throws {CommandFailure} if it cannot connect.
 */
export async function withRedis<T>(
  url: string,
  timeoutMs: number,
  use: (redis: Redis) => Promise<T>,
): Promise<T> {
  const { host, password } = parseRedisUrl(url);
  const redis = new Redis(url, {
    lazyConnect: true,
    connectTimeout: timeoutMs,
    maxRetriesPerRequest: 1,
    retryStrategy: () => null,
  });
  let why: Error | undefined;
  redis.on("error", (error) => {
    why ??= error;
  });
  try {
    await redis.connect();
    return await use(redis);
  } catch (error) {
    if (!(error instanceof Error) || !isOfRedis(error)) throw error;
    const { message } = why ?? error;
    throw commandFailure(
      `Redis at ${host} cannot be read.`,
      // A server that does not know AUTH or HELLO quotes the command's arguments in its error, so mask the password.
      password === ""
        ? message
        : message.replaceAll(`'${password}'`, "'***'").replaceAll(`\`${password}\``, "`***`"),
      "another URL, such as redis://user:password@host",
    );
  } finally {
    redis.disconnect();
  }
}

/**
 * Whether this is a connection error or an error reply from Redis. Other errors come from this program or from the
 * cluster.
 */
function isOfRedis(error: Error): boolean {
  return (
    error.name === "ReplyError" ||
    error.name === "MaxRetriesPerRequestError" ||
    /connection|connect/i.test(error.message)
  );
}

export async function copyIntegers(
  redis: Redis,
  client: RaftallyClient,
  { match }: Pick<Copying, "match">,
  onFound: (found: number) => void,
): Promise<Copied> {
  const skipped: string[] = [];
  let [found, written] = [0, 0];
  const pages = redis.scanStream({ count: PAGE, ...(match === undefined ? {} : { match }) });
  for await (const keys of pages as AsyncIterable<readonly string[]>) {
    // A page of SCAN may list a key twice, and may be longer than requested.
    const unique = [...new Set(keys)];
    for (let at = 0; at < unique.length; at += PAGE) {
      const integers = await integersOf(redis, unique.slice(at, at + PAGE), skipped);
      found += integers.length;
      written += await writeDifferent(integers, client);
      onFound(found);
    }
  }
  return { found, written, skipped };
}

const INTEGER = /^-?(?:0|[1-9][0-9]{0,18})$/;

async function integersOf(
  redis: Redis,
  keys: readonly string[],
  skipped: string[],
): Promise<readonly Found[]> {
  const [values = [], times = []] = await Promise.all([redis.mget([...keys]), readExpiries(redis, keys)]);
  const found: Found[] = [];
  const others: string[] = [];
  for (const [at, key] of keys.entries()) {
    const text = values[at];
    if (text === null || text === undefined) {
      others.push(key);
      continue;
    }
    const ends = times[at];
    // The key has expired since its value was read. Skip it, or it would become a counter that never expires.
    if (ends === "ended") continue;
    const problem = key.includes("\ufffd") ? "is not valid UTF-8" : keyProblem(key);
    const value = INTEGER.test(text) ? BigInt(text) : undefined;
    if (problem !== undefined) skipped.push(`${visible(key)}: the key ${problem}`);
    else if (value === undefined || value < INT64_MIN || value > INT64_MAX)
      skipped.push(`${visible(key)}: no integer`);
    else found.push({ key, value, ends });
  }
  const types = await Promise.all(others.map((key) => redis.type(key)));
  // Report the keys that are not strings. The type "none" means that the key no longer exists, so it is not reported.
  for (const [at, key] of others.entries())
    if (types[at] !== "none") skipped.push(`${visible(key)}: a ${types[at]}`);
  return found;
}

/**
 * Returns the expiry of each key in Unix ms, undefined for a key without a TTL, or "ended" for a key that no longer
 * exists.
 */
async function readExpiries(
  redis: Redis,
  keys: readonly string[],
): Promise<readonly (number | undefined | "ended")[]> {
  const lives = await Promise.all(keys.map((key) => redis.pttl(key)));
  const now = Date.now();
  // PTTL returns -1 for a key without an expiry, and -2 for a missing key.
  return lives.map((ms) => (ms >= 0 ? now + ms : ms === -2 ? "ended" : undefined));
}

/** Writes the counters that differ from those in the cluster, and returns their number. */
async function writeDifferent(integers: readonly Found[], client: RaftallyClient): Promise<number> {
  const counters = await knownCounters(
    integers.map(({ key }) => key),
    client,
  );
  const known = new Map(
    counters.map(({ key, value, expiresAt }) => [key, { value, ends: parseTimestamp(expiresAt) }]),
  );
  const different = integers.filter(({ key, value, ends }) => {
    const own = known.get(key);
    return own === undefined || own.value !== value || !isSameExpiry(own.ends, ends);
  });
  const operations = different.map(
    ({ key, value, ends }): Operation => ({
      op: "set",
      key,
      value,
      ...(ends === undefined ? {} : { expires: new Date(ends) }),
    }),
  );
  if (operations.length > 0) await client.batch(operations);
  return operations.length;
}

function parseTimestamp(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Date.parse(text);
}

function isSameExpiry(a: number | undefined, b: number | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Math.abs(a - b) < EXPIRY_TOLERANCE_MS;
}
