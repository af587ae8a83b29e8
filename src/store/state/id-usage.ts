/** Finds out whether a stored counter has holds or `once` IDs. */

import type { Database } from "better-sqlite3";
import { CHAINS, EXPIRIES, GENERATION, idSetName } from "../../state-machine/index.ts";
import { type RowReader, selectRows } from "./sqlite-rows.ts";
import { hasTable } from "./sqlite-schema.ts";

export interface IdUsage {
  /** An expired hold counts until it is undone, because until then the counter's value includes its amount. */
  readonly hasHolds: boolean;
  /** Whether the counter remembers an ID that does not belong to a hold. */
  readonly hasOnceIds: boolean;
}

const UNUSED: IdUsage = { hasHolds: false, hasOnceIds: false };
const ANY_ID = "SELECT 1 FROM members m WHERE m.key = +?";
const NOT_HELD = "NOT EXISTS (SELECT 1 FROM ends e WHERE e.key = m.key AND e.member = m.member)";

/** Returns a function that looks up a counter by its key. The database must not change while the function is in use. */
export function idUsageReader(database: Database, reader: RowReader): (key: string) => IdUsage {
  const readMembers = memberUsageReader(database, reader);
  if (
    !hasTable(database, CHAINS) ||
    database.prepare("SELECT 1 FROM event_chains LIMIT 1").get() === undefined
  )
    return readMembers;
  const chain = database.prepare("SELECT 1 FROM event_chains WHERE key = ?");
  return (key) =>
    chain.get(key) === undefined ? readMembers(key) : { ...readMembers(key), hasOnceIds: true };
}

function memberUsageReader(database: Database, reader: RowReader): (key: string) => IdUsage {
  if (database.prepare("SELECT 1 FROM members LIMIT 1").get() === undefined) return () => UNUSED;
  if (!hasTable(database, EXPIRIES)) {
    const anyId = database.prepare(`${ANY_ID} LIMIT 1`);
    return (key) => ({ hasHolds: false, hasOnceIds: anyId.get(key) !== undefined });
  }
  const generation = selectRows(database, EXPIRIES, "WHERE key = ? AND member = ?");
  const anyHold = database.prepare("SELECT 1 FROM ends WHERE key = +? AND member > +? LIMIT 1");
  const anyOnceId = database.prepare(`${ANY_ID} AND ${NOT_HELD} LIMIT 1`);
  return (key) => {
    // The IDs of a deleted counter with the same key may still be stored. They are in the set of an older generation.
    const columns = generation.get(key, GENERATION);
    const set = idSetName(key, columns && reader.row(EXPIRIES, columns));
    return {
      hasHolds: anyHold.get(set, GENERATION) !== undefined,
      hasOnceIds: anyOnceId.get(set) !== undefined,
    };
  };
}
