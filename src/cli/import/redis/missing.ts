/**
 * Finds and deletes the counters that are missing from Redis. The cluster does not record where a counter came from, so
 * a counter that was never in Redis looks the same as one whose key was deleted there.
 */

import type { Redis } from "ioredis";
import { BATCH_MAX, compileGlob, REDIS_EXPIRY_TOLERANCE_MS } from "../../../base/index.ts";
import { type Counter, escapeGlob, type RaftallyClient, Refused } from "../../../client/index.ts";
import { DATABASE_PREFIX } from "../../../state-machine/index.ts";
import { RedisLookup, splitsOf } from "./lookup.ts";
import type { RedisSelection } from "./scan.ts";

/** The prefix of the counters that record the progress of a file import. */
const MARKER_PREFIX = "raftally-import:";

/** A counter or a small value. */
export type StoredKey = Pick<Counter, "key" | "revision" | "expiresAt">;

export interface Missing {
  /** The counters that start with the key prefix and whose remaining name fits --match. Only these may be deleted. */
  readonly inside: readonly StoredKey[];
  /** The counters that do not fit --match themselves, but are named like a field of a hash that does. */
  readonly outside: readonly StoredKey[];
}

/** Lists the selected counters for which Redis has neither a string key nor a hash field, and the small values that it lacks. */
export async function findMissing(
  redis: Redis,
  client: RaftallyClient,
  { match = "*", keyPrefix, hashFields }: RedisSelection,
): Promise<Missing> {
  const glob = compileGlob(match);
  const reserved = [DATABASE_PREFIX, MARKER_PREFIX].filter((prefix) => !keyPrefix.startsWith(prefix));
  const nameInRedis = ({ key }: StoredKey): string => key.slice(keyPrefix.length);
  const isInside = (counter: StoredKey): boolean => glob.matches(nameInRedis(counter));
  const isSelected = (counter: StoredKey): boolean =>
    !reserved.some((prefix) => counter.key.startsWith(prefix)) &&
    (isInside(counter) ||
      (hashFields && splitsOf(nameInRedis(counter)).some(({ key }) => glob.matches(key))));
  const listing = {
    prefix: keyPrefix + glob.prefix,
    match: `${escapeGlob(keyPrefix)}${match}${hashFields ? "*" : ""}`,
    limit: BATCH_MAX,
  };
  const missing: StoredKey[] = [];
  let cursor: string | undefined;
  do {
    const page = await client.list({ ...listing, ...(cursor === undefined ? {} : { cursor }) });
    const selected = page.counters.filter(isSelected);
    const lookup = new RedisLookup(redis);
    const exists = await Promise.all(selected.map((counter) => mayExist(nameInRedis(counter), lookup)));
    missing.push(...selected.filter((counter, at) => exists[at] === false && !isExpiring(counter)));
    cursor = page.cursor;
  } while (cursor !== undefined);
  do {
    const page = await client.smallValueKeys(listing.prefix, cursor);
    const selected = page.keys.filter((one) => isSelected(one) && isInside(one));
    const lookup = new RedisLookup(redis);
    const types = await Promise.all(selected.map((one) => lookup.type(nameInRedis(one))));
    missing.push(...selected.filter((one, at) => types[at] === "none" && !isExpiring(one)));
    cursor = page.next;
  } while (cursor !== undefined);
  return { inside: missing.filter(isInside), outside: missing.filter((counter) => !isInside(counter)) };
}

/** A key may expire in Redis slightly before its counter does. That is not a deletion. */
function isExpiring({ expiresAt }: StoredKey): boolean {
  return expiresAt !== undefined && Date.parse(expiresAt) < Date.now() + REDIS_EXPIRY_TOLERANCE_MS;
}

/** Hashes are checked even without --hash-fields, so that forgetting the option does not delete their counters. */
async function mayExist(name: string, lookup: RedisLookup): Promise<boolean> {
  return (
    ["string", "denied"].includes(await lookup.type(name)) || (await lookup.findHash(name)) !== undefined
  );
}

/**
 * Deletes the counters that are still as they were listed. A counter that has changed since then is in use, and is kept.
 * @returns the counters that were not deleted.
 */
export async function deleteUnchanged(
  counters: readonly StoredKey[],
  client: RaftallyClient,
  onDeleted?: () => void,
): Promise<readonly StoredKey[]> {
  const changed: StoredKey[] = [];
  for (let at = 0; at < counters.length; at += BATCH_MAX) {
    const batch = counters.slice(at, at + BATCH_MAX);
    while (batch.length > 0) {
      try {
        await client.batch(batch.map(({ key, revision }) => ({ op: "delete", key, ifRevision: revision })));
        onDeleted?.();
        break;
      } catch (error) {
        const isChanged = error instanceof Refused && error.code === "REVISION_MISMATCH";
        if (!isChanged || error.position === undefined) throw error;
        changed.push(...batch.splice(error.position, 1));
      }
    }
  }
  return changed;
}
