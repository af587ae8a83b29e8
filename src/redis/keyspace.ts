/**
 * The commands that search for keys. Glob patterns are matched in a worker thread, never in the thread that serves
 * clients.
 */

import { compileGlob, GLOB_BYTES_MAX, hash52, KEY_BYTES_MAX, PAGE_MAX } from "../base/index.ts";
import type { NodeService } from "../node/service/index.ts";
import { DATABASE_PREFIX } from "../state-machine/index.ts";
import { countKeys, DatabaseSizes } from "./database-sizes.ts";
import { Databases } from "./databases.ts";
import { databasePrefix } from "./keys.ts";
import { type AsyncPlan, CommandError, type CommandInput } from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { array, bulk, bytesOf, integer } from "./replies.ts";
import type { Runner } from "./runner.ts";

const KEYS_MAX = 100_000;
const PAGE_DEFAULT = 10;
/**
 * The maximum number of cached `SCAN` cursors. A cursor is a hash of the key at which the scan continues. For an
 * uncached cursor, that key has to be found by reading and hashing all keys.
 */
const CURSORS_MAX = 10_000;

type Reader = Pick<Runner, "read" | "watchDisconnect">;

interface Pattern {
  readonly database: number;
  /** Every matching key starts with this. */
  readonly prefix: string;
  /** Undefined if every key with the prefix matches, so that the index of keys is enough. */
  readonly match: string | undefined;
  /** The Redis type that the keys must have. */
  readonly type?: string | undefined;
}

const LAST_CHARACTER = "\u{10ffff}";
/** Sorts after every name with the reserved prefix, and before all later names. */
const RESERVED_END = DATABASE_PREFIX + LAST_CHARACTER.repeat(KEY_BYTES_MAX / 4);

export class Keyspace {
  readonly databases: Databases;
  readonly #sizes: DatabaseSizes;
  readonly #service: Pick<NodeService, "status">;
  readonly #cursors = new Map<number, string>();

  constructor(service: Pick<NodeService, "cluster" | "read" | "status">) {
    this.#service = service;
    this.databases = new Databases(service);
    this.#sizes = new DatabaseSizes(service);
  }

  /** The number of keys in each database, for INFO. Needs no leader. @param total - the number of all counters. */
  async sizes(total: number): Promise<readonly number[]> {
    if (total === 0) return [];
    await this.databases.check("stale");
    return this.databases.isEnabled ? await this.#sizes.estimate(total) : [total];
  }

  size({ database }: CommandInput, runner: Reader): AsyncPlan {
    return {
      kind: "ask",
      ask: async () => {
        const read: Reader["read"] = (query) => runner.read(query);
        if (database > 0) return integer(await countKeys(read, databasePrefix(database)));
        // The result of this read is not used. After a linearizable read, this node has applied every acknowledged
        // write, so the number of counters in its status is current. The read starts at the end, to skip no expired keys.
        await readPage(runner, parsePattern("*", database), LAST_CHARACTER, 1);
        const status = await this.#service.status();
        const counters = status.counters + (status.smallValues ?? 0);
        return integer(
          database === 0 ? Math.max(0, counters - (await countKeys(read, DATABASE_PREFIX))) : counters,
        );
      },
    };
  }

  keys({ args, database }: CommandInput, runner: Reader): AsyncPlan {
    const pattern = parsePattern(args[0] ?? "", database);
    return {
      kind: "ask",
      ask: async () => {
        const found: string[] = [];
        for await (const key of readAll(runner, pattern)) {
          if (found.length === KEYS_MAX)
            throw new CommandError(`ERR more than ${KEYS_MAX} keys match; use SCAN`);
          found.push(formatKey(key, database));
        }
        return array(found);
      },
    };
  }

  /**
   * `SCAN cursor [MATCH glob] [COUNT n] [TYPE name]`. The scan is in key order, so a key that exists throughout the
   * scan is returned exactly once. A cursor is a hash of the last key examined. This node caches the key of each
   * cursor, and other nodes find the key by searching.
   */
  scan({ args, database }: CommandInput, runner: Reader): AsyncPlan {
    const cursor = /^[0-9]{1,16}$/.test(args[0] ?? "") ? Number(args[0]) : Number.NaN;
    if (!Number.isSafeInteger(cursor)) throw new CommandError(REDIS_ERRORS.invalidCursor);
    let pattern = parsePattern("*", database);
    let count = PAGE_DEFAULT;
    let type: string | undefined;
    for (let at = 1; at < args.length; at += 2) {
      const word = (args[at] ?? "").toUpperCase();
      const value = args[at + 1];
      if (value === undefined) throw new CommandError(REDIS_ERRORS.syntax);
      if (word === "MATCH") pattern = parsePattern(value, database);
      else if (word === "TYPE") type = value.toLowerCase();
      else if (word === "COUNT" && /^[1-9][0-9]{0,9}$/.test(value)) count = Math.min(Number(value), PAGE_MAX);
      else throw new CommandError(REDIS_ERRORS.syntax);
    }
    return {
      kind: "ask",
      ask: async () => {
        const after = cursor === 0 ? undefined : await this.#keyAt(cursor, runner, pattern);
        const { keys, last } = await readPage(runner, { ...pattern, type }, after, count);
        const next = last === undefined ? 0 : this.#remember(last);
        return array([bulk(`${next}`), array(keys.map((key) => formatKey(key, database)))]);
      },
    };
  }

  #remember(key: string): number {
    const cursor = cursorOf(key);
    this.#cursors.delete(cursor);
    this.#cursors.set(cursor, key);
    const [oldest] = this.#cursors.keys();
    if (this.#cursors.size > CURSORS_MAX && oldest !== undefined) this.#cursors.delete(oldest);
    return cursor;
  }

  /**
   * Resolves a cursor to its key. Returns undefined if that key was deleted: the scan then restarts, so the client may get keys
   * twice but misses none.
   */
  async #keyAt(cursor: number, runner: Reader, pattern: Pattern): Promise<string | undefined> {
    const known = this.#cursors.get(cursor);
    if (known !== undefined) return known;
    if (cursor === cursorOf(RESERVED_END)) return RESERVED_END;
    for await (const key of readAll(runner, { ...pattern, match: undefined }))
      if (cursorOf(key) === cursor) return key;
    return undefined;
  }
}

async function* readAll(runner: Reader, pattern: Pattern): AsyncGenerator<string, void, void> {
  let after: string | undefined;
  let isGone = false;
  const unwatch = runner.watchDisconnect(() => {
    isGone = true;
  });
  try {
    do {
      if (isGone) throw new CommandError("ERR the command was cancelled, because its connection was closed");
      const { keys, last } = await readPage(runner, pattern, after, PAGE_MAX);
      yield* keys;
      after = last;
    } while (after !== undefined);
  } finally {
    unwatch?.();
  }
}

interface Page {
  readonly keys: readonly string[];
  /** The last key that was examined; undefined on the final page. */
  readonly last: string | undefined;
}

/**
 * Examines the next `limit` keys and returns those that match. The cost of a page therefore does not depend on how rare
 * matches are.
 */
async function readPage(
  runner: Reader,
  { database, prefix, match, type }: Pattern,
  after: string | undefined,
  limit: number,
): Promise<Page> {
  const position = after === undefined ? undefined : { key: after, value: 0n };
  const answer = await runner.read(
    match === undefined
      ? { kind: "list", prefix, after, limit, withSmall: true }
      : {
          kind: "scan",
          prefix,
          match,
          order: "key",
          after: position,
          limit,
          limitsExamined: true,
          withSmall: true,
        },
  );
  if (answer.kind === "tooMuch")
    throw new CommandError(
      "ERR matching the pattern took too long; use a simpler one, or SCAN with a small COUNT",
    );
  if (answer.kind !== "list" && answer.kind !== "scan")
    throw new CommandError("ERR the node returned an unexpected result");
  const keys = answer.rows
    .filter((row) => type === undefined || type === (row.type ?? "string"))
    .map(({ key }) => key);
  const lastListed = answer.more ? answer.rows.at(-1)?.key : undefined;
  const last = answer.kind === "scan" ? answer.last : lastListed;
  if (database !== 0) return { keys, last };
  // Database 0 skips the keys of all other databases in one step.
  return {
    keys: keys.filter((key) => !key.startsWith(DATABASE_PREFIX)),
    last: last?.startsWith(DATABASE_PREFIX) ? RESERVED_END : last,
  };
}

function formatKey(name: string, database: number): string {
  return bulk(bytesOf(name.slice(databasePrefix(database).length)));
}

/**
 * Hashes a key to a `SCAN` cursor, which is a safe integer. The result is never 0, because 0 marks the start and the
 * end of a scan.
 */
function cursorOf(key: string): number {
  return hash52([key]) + 1;
}

/** @throws {CommandError} if the pattern is too long. */
function parsePattern(argument: string, database: number): Pattern {
  const start = databasePrefix(database);
  const bytesMax = GLOB_BYTES_MAX - start.length;
  if (argument.length > bytesMax) throw new CommandError(`ERR a pattern has at most ${bytesMax} bytes`);
  const match = start + Buffer.from(argument, "latin1").toString("utf8");
  const { prefix } = compileGlob(match);
  return { database, prefix, match: match === `${prefix}*` ? undefined : match };
}
