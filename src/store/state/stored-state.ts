/** Reads the rows of state.db for the working set. Every row is checked against its hash. */

import type { Database, Statement } from "better-sqlite3";
import {
  type CounterRow,
  type ExpiryRow,
  expiryMember,
  expiryRowHash,
  GENERATION,
  NOTHING_LEFT,
  type RememberedOutcome,
  type SessionRow,
  type SettingRow,
  type StoredRows,
  type Totals,
} from "../../counter/index.ts";
import { stateDamage } from "../errors.ts";
import {
  type Columns,
  outcomeRows,
  PAGE_ROWS,
  RowReader,
  SELECT_OUTCOMES,
  withBytes,
} from "./sqlite-rows.ts";
import { settingRows } from "./sqlite-schema.ts";
import { VisibleCounters } from "./visible-counters.ts";

const COUNTER = "SELECT key, value, revision, hash FROM counters WHERE key = ?";
const COUNTER_WITH_EXPIRY =
  "SELECT c.key, c.value, c.revision, c.hash, e.at, e.hash FROM counters c " +
  "LEFT JOIN ends e ON e.key = c.key AND e.member = '' WHERE c.key = ?";
const EXPIRIES = "SELECT key, member, amount, at, hash FROM ends";
const EXPIRY = `${EXPIRIES} WHERE key = ? AND member = ?`;
const HOLDS = `${EXPIRIES} WHERE key = ? AND member > ? ORDER BY member LIMIT ?`;
const NEXT_EXPIRIES = `${EXPIRIES} WHERE (at, hash, key, member) > (?, ?, ?, ?) ORDER BY at, hash, key, member LIMIT ${PAGE_ROWS}`;
const ANY_GENERATION = "SELECT 1 FROM ends WHERE at BETWEEN ? AND ? AND member = ? LIMIT 1";
const ANY_ID = "SELECT 1 FROM members LIMIT 1";
const ID = "SELECT key, member, hash FROM members WHERE key = ? AND member = ?";
const NEXT_IDS = "SELECT key, member, hash FROM members WHERE key = ? AND member > ? ORDER BY member LIMIT ?";
const FIRST_ID = "SELECT key, member, hash FROM members WHERE key >= ? AND key < ? ORDER BY key LIMIT 1";
const OUTCOME = `${SELECT_OUTCOMES} WHERE serial = ?`;
const NEXT_OUTCOMES = `${SELECT_OUTCOMES} WHERE serial > ? ORDER BY serial LIMIT ${PAGE_ROWS}`;
const SESSIONS = "SELECT id, used_at, first_unanswered, outcomes, hash FROM sessions";
const SESSION = `${SESSIONS} WHERE id = ?`;
/** The pages are short, because a session can take 4 MiB. */
const NEXT_SESSIONS = `${SESSIONS} WHERE (used_at, id) > (?, ?) ORDER BY used_at, id LIMIT 4`;

/** The queries that read counter values or amounts, which need all 64 bits. */
const WITH_BIGINTS: readonly string[] = [COUNTER, COUNTER_WITH_EXPIRY, EXPIRY, HOLDS, NEXT_EXPIRIES];

export class StoredState implements StoredRows {
  readonly #database: Database;
  readonly #rows: RowReader;
  readonly #visible: VisibleCounters;
  /** Statements are prepared on first use, because the table of expiries may not exist yet. */
  readonly #statements = new Map<string, Statement<unknown[], Columns>>();
  readonly #begin: Statement;
  readonly #end: Statement;
  /**
   * The totals of the last commit that is known to have finished. If they count no expiries, there is no need to read
   * any: those of a later commit are still in the working set.
   */
  #totals: Totals;
  #isReading = false;

  constructor(database: Database, totals: Totals) {
    this.#database = database;
    this.#totals = totals;
    this.#rows = new RowReader(database.name);
    this.#visible = new VisibleCounters(database, this.#rows);
    this.#begin = database.prepare("BEGIN");
    this.#end = database.prepare("COMMIT");
  }

  /** Makes later reads see a commit that has finished. */
  committed(totals: Totals): void {
    this.endReading();
    this.#totals = totals;
  }

  /** Ends the read transaction, which would keep SQLite from restarting its WAL. Call this after each apply or query. */
  endReading(): void {
    if (this.#isReading) this.#end.run();
    this.#isReading = false;
  }

  counter(key: string): CounterRow | undefined {
    const columns = this.#query(this.#totals.ends === 0 ? COUNTER : COUNTER_WITH_EXPIRY).get(key);
    return columns && this.#rows.counter(columns);
  }

  counters(prefix: string, after: string | undefined): Iterable<CounterRow> {
    return this.#visible.rows(prefix, after, this.#totals);
  }

  expiry(key: string, member: string): ExpiryRow | undefined {
    const columns = this.#totals.ends === 0 ? undefined : this.#query(EXPIRY).get(key, member);
    return columns && this.#rows.expiry(columns);
  }

  expiries(after: ExpiryRow | undefined): readonly ExpiryRow[] {
    if (this.#totals.ends === 0) return [];
    const from =
      after === undefined
        ? [-1, 0, "", ""]
        : [after.at, expiryRowHash(after), after.key, expiryMember(after)];
    return this.#query(NEXT_EXPIRIES)
      .all(...from)
      .map((columns) => this.#rows.expiry(columns));
  }

  holds(set: string, limit: number): readonly ExpiryRow[] {
    if (this.#totals.ends === 0) return [];
    // IDs have no control characters, so they sort after the members of a key's other expiry rows.
    return this.#query(HOLDS)
      .all(set, GENERATION, limit)
      .map((columns) => this.#rows.expiry(columns));
  }

  hasGenerations(): boolean {
    const { ends, time } = this.#totals;
    const hasOne = (from: number, to: number): boolean =>
      this.#query(ANY_GENERATION).get(from, to, GENERATION) !== undefined;
    // A generation's row is either due or never due, so the index on the time finds it without a scan of the table.
    return ends > 0 && (hasOne(NOTHING_LEFT, NOTHING_LEFT) || hasOne(0, Math.max(1, time)));
  }

  hasIds(): boolean {
    return this.#query(ANY_ID).get() !== undefined;
  }

  hasId(set: string, id: string): boolean {
    const columns = this.#query(ID).get(set, id);
    if (columns !== undefined) this.#rows.id(columns);
    return columns !== undefined;
  }

  ids(set: string, after: string, limit: number): readonly string[] {
    return this.#query(NEXT_IDS)
      .all(set, after, limit)
      .map((columns) => this.#rows.id(columns).id);
  }

  *idSets(from: string, to: string): Generator<string> {
    for (let columns = this.#query(FIRST_ID).get(from, to); columns !== undefined; ) {
      const { set } = this.#rows.id(columns);
      yield set;
      columns = this.#query(FIRST_ID).get(`${set}\0`, to);
    }
  }

  outcome(serial: number): RememberedOutcome {
    const columns = this.#query(OUTCOME).get(serial);
    if (columns === undefined) throw this.#rows.missing("outcomes", serial);
    return this.#rows.outcome(withBytes(columns));
  }

  outcomes(after: number): readonly RememberedOutcome[] {
    return this.#query(NEXT_OUTCOMES)
      .all(after)
      .map((columns) => this.#rows.outcome(withBytes(columns)));
  }

  /** Verifies every outcome. An outcome with a damaged idempotency key would not be found, and a retry would count again. */
  *allOutcomes(): Generator<RememberedOutcome> {
    const expected = this.#totals.rememberedKeys;
    let count = 0;
    for (const columns of outcomeRows(this.#database, expected)) {
      yield this.#rows.outcome(columns);
      count++;
    }
    if (count !== expected)
      throw stateDamage(
        this.#database.name,
        "its number of remembered responses is wrong, so it has missing or extra rows",
      );
  }

  session(id: number): SessionRow | undefined {
    const columns = this.#query(SESSION).get(id);
    return columns && this.#rows.session(columns);
  }

  sessions(after: SessionRow | undefined): readonly SessionRow[] {
    return this.#query(NEXT_SESSIONS)
      .all(after?.usedAt ?? -1, after?.id ?? 0)
      .map((columns) => this.#rows.session(columns));
  }

  settings(): readonly SettingRow[] {
    return settingRows(this.#database, this.#totals.settings).map((columns) => this.#rows.setting(columns));
  }

  #query(sql: string): Statement<unknown[], Columns> {
    // Outside a transaction, each read would take four times as long.
    if (!this.#isReading) this.#begin.run();
    this.#isReading = true;
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      statement = this.#database
        .prepare<unknown[], Columns>(sql)
        .raw()
        .safeIntegers(WITH_BIGINTS.includes(sql));
      this.#statements.set(sql, statement);
    }
    return statement;
  }
}
