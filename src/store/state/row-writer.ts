/** Writes a flush of the working set to state.db. The caller manages the transaction. */

import type { Database, Statement } from "better-sqlite3";
import { type Flush, idRowHash, outcomeRowHash, settingRowHash } from "../../counter/index.ts";
import { createExpiryTable, createSettingsTable, hasExpiryTable, hasSettingsTable } from "./sqlite-schema.ts";

/** The rows in one INSERT statement. Running a statement for each row would take twice as long. */
const ROWS_PER_INSERT = 32;

/* INSERT OR REPLACE is used because an upsert (ON CONFLICT DO UPDATE) would look each row up twice. */
const PUT_COUNTERS = "INSERT OR REPLACE INTO counters (key, value, revision, hash)";
const PUT_EXPIRIES = "INSERT OR REPLACE INTO ends (key, member, amount, at, hash)";
const PUT_IDS = "INSERT OR REPLACE INTO members (key, member, hash)";
const PUT_OUTCOMES = "INSERT INTO outcomes (serial, key, fingerprint, at, outcome, hash)";
const PUT_SESSION =
  "INSERT OR REPLACE INTO sessions (id, used_at, first_unanswered, hash, outcomes) VALUES (?, ?, ?, ?, ?)";
const PUT_SETTING = "INSERT OR REPLACE INTO settings (name, value, hash) VALUES (?, ?, ?)";

export class RowWriter {
  readonly #database: Database;
  /** Statements are prepared on first use, because the tables of expiries and settings may not exist yet. */
  readonly #statements = new Map<string, Statement<unknown[]>>();

  constructor(database: Database) {
    this.#database = database;
  }

  write({ counters, expiries, ids, outcomes, sessions, settings }: Flush): void {
    this.#writeCounters(counters);
    this.#writeExpiries(expiries);
    this.#writeIds(ids);
    this.#writeOutcomes(outcomes);
    this.#writeSessions(sessions);
    this.#writeSettings(settings);
  }

  #writeCounters({ keys, values, revisions, hashes }: Flush["counters"]): void {
    const kept: number[] = [];
    for (const at of sortedPositions(keys)) {
      if (revisions[at] === 0) this.#prepared("DELETE FROM counters WHERE key = ?").run(keys[at]);
      else kept.push(at);
    }
    this.#insert(PUT_COUNTERS, kept, (at, to) => to.push(keys[at], values[at], revisions[at], hashes[at]));
  }

  #writeExpiries({ keys, members, amounts, times, hashes }: Flush["expiries"]): void {
    if (keys.length === 0) return;
    if (!hasExpiryTable(this.#database)) createExpiryTable(this.#database);
    const kept: number[] = [];
    for (const at of sortedPositions(keys)) {
      if (times[at] === -1)
        this.#prepared("DELETE FROM ends WHERE key = ? AND member = ?").run(keys[at], members[at]);
      else kept.push(at);
    }
    this.#insert(PUT_EXPIRIES, kept, (at, to) =>
      to.push(keys[at], members[at], amounts[at], times[at], hashes[at]),
    );
  }

  #writeIds({ deletedUpTo, deleted, added }: Flush["ids"]): void {
    for (let at = 0; at < deletedUpTo.length; at += 2)
      this.#prepared("DELETE FROM members WHERE key = ? AND member <= ?").run(
        deletedUpTo[at],
        deletedUpTo[at + 1],
      );
    for (let at = 0; at < deleted.length; at += 2)
      this.#prepared("DELETE FROM members WHERE key = ? AND member = ?").run(deleted[at], deleted[at + 1]);
    const sets = added.filter((_, at) => at % 2 === 0);
    this.#insert(PUT_IDS, sortedPositions(sets), (at, to) => {
      const set = sets[at] as string;
      const id = added[2 * at + 1] as string;
      to.push(set, id, idRowHash(set, id));
    });
  }

  #writeOutcomes(changes: Flush["outcomes"]): void {
    const { firstSerial, keys, fingerprints, times, ends, bytes, deletedBelow, deleted } = changes;
    this.#insert(PUT_OUTCOMES, [...keys.keys()], (position, to) => {
      const row = {
        serial: firstSerial + position,
        key: keys[position] as string,
        fingerprint: fingerprints[position] as number,
        at: times[position] as number,
        outcome: bytes.subarray(ends[position - 1] ?? 0, ends[position]),
      };
      to.push(row.serial, row.key, row.fingerprint, row.at, row.outcome, outcomeRowHash(row));
    });
    this.#prepared("DELETE FROM outcomes WHERE serial < ?").run(deletedBelow);
    for (const serial of deleted) this.#prepared("DELETE FROM outcomes WHERE serial = ?").run(serial);
  }

  #writeSessions({ numbers, ends, bytes, deleted }: Flush["sessions"]): void {
    for (const id of deleted) this.#prepared("DELETE FROM sessions WHERE id = ?").run(id);
    for (const [at, end] of ends.entries())
      this.#prepared(PUT_SESSION).run(
        numbers.slice(4 * at, 4 * at + 4),
        bytes.subarray(ends[at - 1] ?? 0, end),
      );
  }

  #writeSettings(settings: Flush["settings"]): void {
    if (settings.size > 0 && !hasSettingsTable(this.#database)) createSettingsTable(this.#database);
    for (const [name, value] of settings) {
      if (value === undefined) this.#prepared("DELETE FROM settings WHERE name = ?").run(name);
      else this.#prepared(PUT_SETTING).run(name, value, settingRowHash({ name, value }));
    }
  }

  /**
   * Inserts one row for each of `positions`.
   * @param append - appends the columns of one row to the statement's parameters.
   */
  #insert(
    into: string,
    positions: readonly number[],
    append: (position: number, to: unknown[]) => void,
  ): void {
    const row = `(${into.replace(/[^,]/g, "").replaceAll(",", "?, ")}?)`;
    let at = 0;
    for (const rows of [ROWS_PER_INSERT, 1]) {
      if (at + rows > positions.length) continue;
      const statement = this.#prepared(`${into} VALUES ${Array(rows).fill(row).join(", ")}`);
      while (at + rows <= positions.length) {
        const parameters: unknown[] = [];
        for (const end = at + rows; at < end; at++) append(positions[at] as number, parameters);
        statement.run(...parameters);
      }
    }
  }

  #prepared(sql: string): Statement<unknown[]> {
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.#database.prepare(sql);
      this.#statements.set(sql, statement);
    }
    return statement;
  }
}

/** The positions of `keys`, sorted by key. Writing in key order halves the time that SQLite needs to find each row. */
function sortedPositions(keys: readonly string[]): readonly number[] {
  return keys.map((_, at) => at).sort((a, b) => ((keys[a] as string) < (keys[b] as string) ? -1 : 1));
}
