import type { Database, Statement } from "better-sqlite3";
import type { SubjectKeys } from "../../state-machine/index.ts";
import { NoticeIndex } from "./notice-index.ts";
import { upperBound } from "./scan.ts";
import { AFTER_ALL_KEYS } from "./visible-counters.ts";

/** A page is short, because the search wants only the first of a subject's keys. */
const PAGE_KEYS = 16;

/**
 * Reads rows without checking their hashes. A scan only suggests names, whose data other queries or the state machine read.
 * The result can serve all scans of the connection.
 */
export function subjectKeys(database: Database): SubjectKeys {
  const statements = new Map<string, Statement>();
  const prepare = (sql: string): Statement =>
    statements.getOrInsertComputed(sql, () => database.prepare(sql));
  let tables = new Set<unknown>();
  // A table does not exist before its first row.
  const exists = (table: string): boolean => {
    if (!tables.has(table)) tables = new Set(prepare("SELECT name FROM sqlite_schema").pluck().all());
    return tables.has(table);
  };
  const notices = new NoticeIndex(prepare);
  return {
    page({ table, set }, prefix, from) {
      if (!exists(table)) return [];
      const [column, inSet] = set === undefined ? ["key", "? IS NULL"] : ["member", "key = ?"];
      const sql = `SELECT ${column} FROM ${table} WHERE ${inSet} AND ${column} >= ? AND ${column} < CAST(? AS TEXT) ORDER BY 1 LIMIT ${PAGE_KEYS}`;
      return prepare(sql)
        .pluck()
        .all(set ?? null, from, upperBound(prefix) ?? AFTER_ALL_KEYS) as string[];
    },
    assignment: ({ set }, id) =>
      prepare("SELECT plan FROM plans WHERE key = ? AND member = ?").pluck().get(set, id) as Uint8Array,
    notices: (subject) => (exists("periods") ? notices.find(subject) : []),
  };
}
