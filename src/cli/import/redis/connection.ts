/** Connects to the Redis server that `raftally import` copies from, and explains the server's errors. */

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { RaftallyError } from "../../../client/index.ts";
import { CommandFailure, commandFailure } from "../../shared/index.ts";

export interface RedisSource {
  /** The connection, which has selected `database`. */
  readonly redis: Redis;
  readonly host: string;
  readonly database: number;
  readonly size: number;
  /** The other databases that have keys. Undefined if Redis refuses INFO, as it does for a read-only ACL user. */
  readonly otherDatabases: readonly DatabaseSize[] | undefined;
}

type DatabaseSize = { readonly database: number; readonly keys: number };

interface RedisUrl {
  readonly host: string;
  readonly hostname: string;
  readonly password: string;
  /** The database as the URL gives it, which may not be a number. */
  readonly database: string;
}

const LOADING_POLL_MS = 200;
const STANDALONE = "a standalone Redis; the import cannot read a Redis Cluster";

/** @throws {CommandFailure} if the URL is malformed, the connection fails, or Redis refuses a command. */
export async function withRedis<T>(
  url: string,
  timeoutMs: number,
  use: (source: RedisSource) => Promise<T>,
): Promise<T> {
  const { host, hostname, password, database: given } = parseRedisUrl(url);
  const database = parseDatabase(given);
  const redis = new Redis(url, {
    // ioredis sends no server name, without which a host that chooses by SNI fails.
    ...(url.startsWith("rediss://") &&
      /[a-z]/i.test(hostname) &&
      !hostname.includes(":") && { tls: { servername: hostname } }),
    lazyConnect: true,
    connectTimeout: timeoutMs,
    // A frozen server, or a proxy without one behind it, accepts the connection and then sends nothing.
    socketTimeout: timeoutMs,
    // The ready check prints a warning for users who may not run INFO. `sizeOnceLoaded` replaces it.
    enableReadyCheck: false,
    maxRetriesPerRequest: 1,
    retryStrategy: () => null,
  });
  let firstError: Error | undefined;
  redis.on("error", (error) => {
    firstError ??= error;
  });
  try {
    await redis.connect();
    // ioredis stays in database 0 if its own SELECT fails, so repeat the command and check the reply.
    if (database !== 0) await redis.select(database);
    const size = await sizeOnceLoaded(redis, timeoutMs);
    if (await isCluster(redis))
      throw commandFailure(
        `Redis at ${host} cannot be read.`,
        "It is one node of a Redis Cluster, and has only some of the keys.",
        STANDALONE,
      );
    const otherDatabases = (await listDatabases(redis))?.filter((other) => other.database !== database);
    return await use({ redis, host, database, size, otherDatabases });
  } catch (error) {
    if (!(error instanceof Error) || !isRedisError(error)) throw error;
    throw explainRedisError(firstError ?? error, { host, hostname, password, database: given });
  } finally {
    redis.disconnect();
  }
}

/**
 * Returns the host, password and database of a Redis URL, as ioredis reads them. The URL is validated here because the errors
 * that ioredis throws for a malformed URL contain the password.
 * @throws {CommandFailure} if the URL is malformed.
 */
function parseRedisUrl(text: string): RedisUrl {
  try {
    // Without `//`, as in `redis:6379`, "redis" is a host name and not a scheme.
    const url = new URL(/^rediss?:\/\//.test(text) ? text : `redis://${text}`);
    const query = url.search.replace(/[?&](?:username|password)=[^&]*/g, "");
    // Reject a URL that has an @ after the host. It means that an unescaped `/`, `?` or `#` in the password made the
    // parser take part of the credentials for the host.
    if (!`${url.pathname}${query}${url.hash}`.includes("@")) {
      const [, password] = [url.username, url.password].map(decodeURIComponent);
      return {
        host: url.host,
        hostname: url.hostname,
        password: password || (url.searchParams.get("password") ?? ""),
        database: url.pathname.replace(/^\/|\/$/g, "") || (url.searchParams.get("db") ?? "0"),
      };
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

/** ioredis would read a malformed number, such as the letter O, as database 0. */
function parseDatabase(text: string): number {
  if (/^[0-9]{1,9}$/.test(text)) return Number(text);
  throw commandFailure(
    "The Redis URL is not valid.",
    "The database, which follows the host and port, must be a number.",
    "a URL such as redis://host:6379/1",
  );
}

/** Returns the number of keys. Waits while a Redis that has just started is loading its data. */
async function sizeOnceLoaded(redis: Redis, timeoutMs: number): Promise<number> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await redis.dbsize();
    } catch (error) {
      const isLoading = error instanceof Error && error.message.startsWith("LOADING");
      if (!isLoading || performance.now() > deadline) throw error;
      await sleep(LOADING_POLL_MS);
    }
  }
}

/** A read-only ACL user may not run INFO, and a server before Redis 6.2 lacks this form of HELLO. */
async function isCluster(redis: Redis): Promise<boolean> {
  const replies = await Promise.allSettled([redis.call("HELLO"), redis.info("cluster")]);
  return /"mode"[:,]"cluster"|cluster_enabled:1/.test(
    JSON.stringify(replies.map((one) => "value" in one && one.value)),
  );
}

/** Returns the databases that have keys, or undefined if Redis refuses INFO. */
async function listDatabases(redis: Redis): Promise<readonly DatabaseSize[] | undefined> {
  try {
    const lines = (await redis.info("keyspace")).matchAll(/^db([0-9]+):keys=([1-9][0-9]*)/gm);
    return Array.from(lines, ([, database, keys]) => ({ database: Number(database), keys: Number(keys) }));
  } catch (error) {
    if (error instanceof Error && error.name === "ReplyError") return undefined;
    throw error;
  }
}

/** Whether this is an error reply from Redis, or a failure of the connection to Redis. */
function isRedisError(error: Error): boolean {
  if (error instanceof RaftallyError || error instanceof CommandFailure) return false;
  return ["ReplyError", "MaxRetriesPerRequestError"].includes(error.name) || /connect/i.test(error.message);
}

function explainRedisError(error: Error, { host, password, database }: RedisUrl): CommandFailure {
  // A server that does not know AUTH or HELLO quotes the command's arguments in its error, so mask the password.
  const why =
    password === ""
      ? error.message
      : error.message.replaceAll(`'${password}'`, "'***'").replaceAll(`\`${password}\``, "`***`");
  const isDenied = why.startsWith("NOPERM");
  const unreadable = `Redis at ${host} cannot be read.`;
  if (/^(?:NOAUTH|WRONGPASS)/.test(why))
    return commandFailure(unreadable, why, "a URL with valid credentials: redis://user:password@host:6379");
  if (failedCommand(error) === "select") {
    return commandFailure(
      `Database ${database} of Redis at ${host} cannot be selected. Nothing was imported.`,
      why,
      isDenied
        ? "allow the Redis user to run SELECT: ACL SETUSER NAME +select"
        : "another database number; INFO keyspace in redis-cli lists the databases that have keys",
    );
  }
  if (isDenied)
    return commandFailure(
      unreadable,
      why,
      "a Redis user with +@read, and a --match that fits the user's keys",
    );
  if (/^(?:CROSSSLOT|MOVED|ASK) /.test(why)) return commandFailure(unreadable, why, STANDALONE);
  return commandFailure(unreadable, why, "another URL, such as redis://user:password@host");
}

/** The name of the command that Redis refused, which ioredis attaches to the error. */
function failedCommand(error: Error): unknown {
  const command = "command" in error ? error.command : undefined;
  return typeof command === "object" && command !== null && "name" in command ? command.name : undefined;
}
