/** The rows of the state machine in SQLite. */

import { randomInt } from "node:crypto";
import type { Database, Statement } from "better-sqlite3";
import { assert, digestAdd, hash52 } from "../../base/index.ts";
import {
  CounterCache,
  type CounterRow,
  type DeletedIds,
  type ExpiryRow,
  expiryRowHash,
  idRowHash,
  type RememberedOutcome,
  type SessionRow,
  type SettingRow,
  sessionBytes,
  settingRowHash,
  type Table,
  type Totals,
} from "../../counter/index.ts";
import { stateDamage } from "../errors.ts";
import { ChangeHistory } from "./change-history.ts";
import { type Deleted, type PackedRows, packRows, RowWriter, UnwrittenRows } from "./changed-rows.ts";
import { compareKeys } from "./scan.ts";
import { type Columns, GENERATION, outcomeRows, RowReader } from "./sqlite-rows.ts";
import {
  createExpiryTable,
  createSettingsTable,
  hasExpiryTable,
  hasSettingsTable,
  settingRows,
} from "./sqlite-schema.ts";
import { VisibleCounters } from "./visible-counters.ts";

type RowQuery = Statement<unknown[], Columns>;

/** The size of the cache of recently used counters: about 600,000 counters with typical keys. */
const CACHE_BYTES_MAX = 67_108_864;
/** The maximum number of recently used sessions that are cached in memory. */
const RECENT_SESSIONS_MAX = 4_096;
/** The maximum total size of the cached sessions' responses. */
const RECENT_SESSIONS_BYTES_MAX = 33_554_432;

interface TableOptions {
  /** Called before individual rows are read from SQLite. */
  readonly beforeRead?: () => void;
  /**
   * Called before each write that goes straight to SQLite instead of being buffered. The callback must ensure that a
   * transaction is open and that no other thread is writing.
   */
  readonly beforeWrite?: () => void;
  /** Overrides {@link CACHE_BYTES_MAX} in tests. */
  readonly cacheBytesMax?: number;
}

/**
 * The state machine's table, backed by SQLite. Changed counters, sessions and outcomes are buffered in memory until the
 * caller writes them, either with {@link flush} or in another thread between {@link beginFlush} and {@link endFlush}.
 * Expiries, settings and `once` IDs (which deduplicate increments) are written immediately, because they are looked up
 * with SQL. The caller writes the totals, together with the applied index.
 */
export class SqliteTable implements Table {
  /** Changes of counters since this table was opened. */
  readonly changes: ChangeHistory;
  readonly #rows: RowReader;
  readonly #sql: ReturnType<typeof prepareAll>;
  readonly #database: Database;
  readonly #visible: VisibleCounters;
  /** The prepared statements for expiries. Undefined until the first expiry is stored, which creates their table. */
  #expiries: ReturnType<typeof prepareExpiries> | undefined;
  /** The prepared statements for settings. Undefined until the first setting is stored, which creates their table. */
  #settings: ReturnType<typeof prepareSettings> | undefined;
  readonly #writer: RowWriter;
  readonly #beforeRead: () => void;
  readonly #beforeWrite: () => void;
  #totals: Totals;
  /** The rows changed since the last {@link beginFlush}. */
  #latest: UnwrittenRows = new UnwrittenRows();
  /** The rows that are being flushed. */
  #flushing: UnwrittenRows | undefined;
  /**
   * Recently used counters. The cache includes every change up to the last {@link beginFlush}, but may lack later ones.
   */
  readonly #cache: CounterCache;
  /**
   * The keys changed more than once since the last {@link beginFlush}. Their current values are in
   * {@link #latest}, but not in the cache.
   */
  readonly #repeated = new Set<string>();
  /** Counter changes that have not been added to {@link changes} yet. */
  readonly #unpublished = new Map<string, CounterRow | Deleted>();
  /**
   * Finds the outcomes stored in SQLite by idempotency key. Outcomes that are still buffered in memory are not indexed,
   * and are newer than all indexed ones.
   */
  readonly #byKey = new OutcomeIndex();
  /**
   * The serial number at which to start searching for the oldest outcome. Outcomes in SQLite with a lower serial number
   * are about to be deleted.
   */
  #outcomesFrom = 0;
  /** The number of writes since the last commit that went straight to SQLite instead of being buffered. */
  #written = 0;
  /** Caches sessions as they were last flushed, least recently used first. */
  readonly #recentSessions = new Map<number, SessionRow>();
  #recentSessionBytes = 0;
  /**
   * A lower bound on the time at which any session was last used. The time is in ms, and comes from the timestamps in
   * log entries.
   */
  #sessionsUsedSince = 0;
  /** Caches the stored outcome with the lowest serial. Undefined if it has to be looked up. */
  #oldestOutcome: RememberedOutcome | undefined;

  constructor(database: Database, totals: Totals, options: TableOptions = {}) {
    const { beforeRead = () => undefined, beforeWrite = () => undefined } = options;
    this.#database = database;
    this.#beforeRead = beforeRead;
    this.#beforeWrite = beforeWrite;
    this.#cache = new CounterCache(options.cacheBytesMax ?? CACHE_BYTES_MAX);
    this.#writer = new RowWriter(database);
    this.#rows = new RowReader(database.name);
    this.#visible = new VisibleCounters(database, this.#rows);
    this.#sql = prepareAll(database);
    if (hasExpiryTable(database)) this.#expiries = prepareExpiries(database);
    if (hasSettingsTable(database)) this.#settings = prepareSettings(database);
    this.#totals = totals;
    this.changes = new ChangeHistory(totals.revision);
    // Verify every stored outcome while building the `#byKey` index. Otherwise an outcome with a damaged idempotency
    // key would not be found, and a retry of its operation would be applied again.
    for (const columns of outcomeRows(database, totals.rememberedKeys)) {
      const { key, serial } = this.#rows.outcome(columns);
      this.#byKey.add(key, serial);
    }
    if (this.#byKey.size !== totals.rememberedKeys) {
      throw stateDamage(
        database.name,
        "it has other outcomes than it counts, so some are missing or too many",
      );
    }
  }

  /** Adds the latest change of each modified counter to {@link changes}. Call this at the end of an apply. */
  publishChanges(): void {
    for (const [key, row] of this.#unpublished) {
      if ("deletedAt" in row) {
        const deletion = { key, value: 0n, revision: row.deletedAt, deleted: true };
        this.changes.note(row.expired ? { ...deletion, expired: true } : deletion);
      } else this.changes.note({ key, value: row.value, revision: row.revision, deleted: false });
    }
    this.#unpublished.clear();
    this.changes.commit();
  }

  /** Writes the buffered rows to SQLite. Call it before committing. */
  flush(): void {
    this.#writer.write(this.beginFlush());
    this.endFlush();
  }

  /**
   * Returns the buffered rows, for the caller to write. Nothing else may be written to SQLite until
   * {@link endFlush}.
   */
  beginFlush(): PackedRows {
    assert(this.#flushing === undefined, "state: one commit at a time");
    this.publishChanges();
    const flushing = this.#latest;
    this.#flushing = flushing;
    this.#latest = new UnwrittenRows();
    for (const key of this.#repeated) {
      const row = flushing.counters.get(key);
      if (row !== undefined && "value" in row) this.#cache.update(key, row.value, row.revision);
    }
    this.#repeated.clear();
    for (const [id, row] of flushing.sessions) {
      this.#uncacheSession(id);
      if (row !== null) this.#cacheSession(row);
    }
    return packRows(flushing);
  }

  /** Ends a flush. Call this once the rows from {@link beginFlush} and all earlier unbuffered writes are in SQLite. */
  endFlush(): void {
    this.#written = 0;
    for (const { key, serial } of this.#flushing?.outcomes.values() ?? []) this.#byKey.add(key, serial);
    this.#flushing = undefined;
  }

  /** The number of uncommitted rows. */
  get unwritten(): number {
    return this.#latest.size + this.#written;
  }

  counter(key: string): CounterRow | undefined {
    const kept = this.#latest.counters.get(key) ?? this.#cache.row(key) ?? this.#flushing?.counters.get(key);
    if (kept !== undefined) return "deletedAt" in kept ? undefined : kept;
    this.#beforeRead();
    const columns = this.#sql.counter.get(key);
    if (columns === undefined) return undefined;
    const row = this.#rows.counter(columns);
    this.#cache.set(key, row.value, row.revision);
    return row;
  }

  /**
   * Buffers a changed counter. A new counter is cached only on its first read, so that an import does not evict the
   * cached counters.
   */
  putCounter(row: CounterRow): void {
    if (this.#latest.counters.has(row.key)) this.#repeated.add(row.key);
    else this.#cache.update(row.key, row.value, row.revision);
    this.#latest.counters.set(row.key, row);
    this.#unpublished.set(row.key, row);
  }

  deleteCounter(key: string, revision: number, expired: boolean): void {
    const gone = { deletedAt: revision, expired };
    this.#cache.delete(key);
    this.#latest.counters.set(key, gone);
    this.#unpublished.set(key, gone);
  }

  hasId(set: string, id: string): boolean {
    this.#beforeRead();
    const columns = this.#sql.id.get(set, id);
    if (columns === undefined) return false;
    this.#rows.id(columns);
    return true;
  }

  /** Prepares and counts a write that goes straight to SQLite. Must be called before each such write. */
  #write(): void {
    this.#beforeWrite();
    this.#written++;
  }

  addId(set: string, id: string): void {
    this.#write();
    this.#sql.addId.run(set, id, idRowHash(set, id));
  }

  deleteId(set: string, id: string): void {
    this.#write();
    this.#sql.deleteId.run(set, id);
  }

  /**
   * Deletes up to `limit` `once` IDs (which deduplicate increments) from the ID sets whose names are in the range
   * [from, to). Also deletes the holds (temporary increments) with those IDs. The rows are streamed, so that memory use
   * does not grow with the number of IDs.
   */
  deleteIds(from: string, to: string, limit: number): DeletedIds {
    let [ids, holds, hash] = [0, 0, 0];
    let last: Columns | undefined;
    const noLimit = -1;
    for (const columns of this.#sql.ids.iterate(from, to, Number.isFinite(limit) ? limit : noLimit)) {
      hash = digestAdd(hash, this.#rows.id(columns));
      ids++;
      last = columns;
    }
    if (last === undefined) return { ids, holds, hash };
    this.#write();
    const upToLast = [from, last[0], last[1]];
    for (const columns of this.#expiries?.holds.iterate(...upToLast) ?? []) {
      hash = digestAdd(hash, expiryRowHash(this.#rows.expiry(columns)));
      holds++;
    }
    if (holds > 0) this.#expiries?.removeHolds.run(...upToLast);
    this.#sql.deleteIds.run(...upToLast);
    return { ids, holds, hash };
  }

  expiry(key: string): number | undefined {
    return this.#expiryRow(key, "")?.at;
  }

  hold(set: string, id: string): ExpiryRow | undefined {
    return this.#expiryRow(set, id);
  }

  generation(key: string): ExpiryRow | undefined {
    return this.#expiryRow(key, GENERATION);
  }

  #expiryRow(key: string, id: string): ExpiryRow | undefined {
    if (this.#expiries === undefined) return undefined;
    this.#beforeRead();
    const columns = this.#expiries.one.get(key, id);
    return columns === undefined ? undefined : this.#rows.expiry(columns);
  }

  putExpiry(row: ExpiryRow): void {
    this.#write();
    if (this.#expiries === undefined) {
      createExpiryTable(this.#database);
      this.#expiries = prepareExpiries(this.#database);
    }
    const { key, at, hold, generation } = row;
    const amount = generation?.since ?? hold?.by ?? 0n;
    this.#expiries.put.run(key, memberColumn(row), amount, at, expiryRowHash(row));
  }

  deleteExpiry(row: ExpiryRow): void {
    this.#write();
    this.#expiries?.remove.run(row.key, memberColumn(row));
  }

  expiriesUpTo(time: number, limit: number): readonly ExpiryRow[] {
    return (this.#expiries?.upTo.all(time, limit) ?? []).map((columns) => this.#rows.expiry(columns));
  }

  firstExpiry(): number | undefined {
    const [first] = this.expiriesUpTo(Number.MAX_SAFE_INTEGER, 1);
    return first?.at;
  }

  /** Returns a counter as clients see it, or undefined if it has expired. */
  read(key: string): CounterRow | undefined {
    const row = this.counter(key);
    const ends = row === undefined || this.#totals.ends === 0 ? undefined : this.expiry(key);
    if (row === undefined || ends === undefined) return row;
    return ends <= this.#totals.time ? undefined : { ...row, expiresAt: ends };
  }

  outcome(key: string): RememberedOutcome | undefined {
    const kept = this.#latest.outcomes.get(key) ?? this.#flushing?.outcomes.get(key);
    if (kept !== undefined) return kept;
    return this.#byKey.find(key, (serial) => {
      this.#beforeRead();
      const columns = this.#sql.outcome.get(serial);
      if (columns === undefined) throw this.#rows.missing("outcomes", key);
      const row = this.#rows.outcome(columns);
      return row.key === key ? row : undefined;
    });
  }

  putOutcome(row: RememberedOutcome): void {
    this.#latest.outcomes.set(row.key, row);
  }

  oldestOutcome(): RememberedOutcome | undefined {
    this.#oldestOutcome ??=
      this.#oldestWritten() ?? first(this.#flushing?.outcomes) ?? first(this.#latest.outcomes);
    return this.#oldestOutcome;
  }

  #oldestWritten(): RememberedOutcome | undefined {
    if (this.#byKey.size === 0) return undefined;
    this.#beforeRead();
    for (;;) {
      const columns = this.#sql.oldestOutcome.get(this.#outcomesFrom);
      if (columns === undefined) return undefined;
      const row = this.#rows.outcome(columns);
      this.#outcomesFrom = row.serial;
      const isGone =
        this.#latest.goneOutcomes.has(row.serial) || this.#flushing?.goneOutcomes.has(row.serial);
      if (isGone !== true) return row;
      this.#outcomesFrom++;
    }
  }

  deleteOutcome({ key, serial }: RememberedOutcome): void {
    if (!remove(this.#latest.outcomes, key, serial)) {
      this.#latest.goneOutcomes.add(serial);
      if (!remove(this.#flushing?.outcomes, key, serial)) this.#byKey.remove(key, serial);
    }
    if (this.#oldestOutcome?.key === key) this.#oldestOutcome = undefined;
  }

  session(id: number): SessionRow | undefined {
    const latest = this.#latest.sessions.get(id);
    const kept = latest === undefined ? this.#flushing?.sessions.get(id) : latest;
    if (kept !== undefined) return kept ?? undefined;
    const recent = this.#recentSessions.get(id);
    if (recent !== undefined) return recent;
    this.#beforeRead();
    const columns = this.#sql.session.get(id);
    return columns === undefined ? undefined : this.#rows.session(columns);
  }

  putSession(row: SessionRow): void {
    this.#latest.sessions.set(row.id, row);
  }

  deleteSession(id: number): void {
    this.#latest.sessions.set(id, null);
  }

  oldestSession(): SessionRow | undefined {
    // Flush the buffered sessions first, because only SQLite sorts sessions by last use.
    if (this.#latest.sessions.size + (this.#flushing?.sessions.size ?? 0) > 0) {
      this.#write();
      const { unwritten } = this;
      this.flush();
      this.#written = unwritten;
    }
    const columns = this.#sql.oldestSession.get();
    const oldest = columns === undefined ? undefined : this.#rows.session(columns);
    // Remember the oldest time of use. It remains a lower bound for all sessions, because opening or using a session
    // always records a later time.
    this.#sessionsUsedSince = oldest?.usedAt ?? this.#totals.logTime;
    return oldest;
  }

  sessionsUsedSince(): number {
    return this.#sessionsUsedSince;
  }

  setting(name: string): SettingRow | undefined {
    const columns = this.#settings?.one.get(name);
    return columns === undefined ? undefined : this.#rows.setting(columns);
  }

  putSetting(row: SettingRow): void {
    this.#write();
    if (this.#settings === undefined) {
      createSettingsTable(this.#database);
      this.#expiries ??= prepareExpiries(this.#database);
      this.#settings = prepareSettings(this.#database);
    }
    this.#settings.put.run(row.name, row.value, settingRowHash(row));
  }

  deleteSetting(name: string): void {
    this.#write();
    this.#settings?.remove.run(name);
  }

  /** Returns all settings, sorted by the bytes of their names. */
  settings(): ReadonlyMap<string, string> {
    const rows = settingRows(this.#database, this.#totals.settings).map((columns) =>
      this.#rows.setting(columns),
    );
    return new Map(rows.map(({ name, value }) => [name, value]));
  }

  totals(): Totals {
    return this.#totals;
  }

  putTotals(totals: Totals): void {
    this.#totals = totals;
  }

  /**
   * Returns the counters whose key starts with `prefix` and sorts after `after`, in UTF-8 byte order.
   * @param limit - the maximum number of rows; at least 1.
   */
  list(prefix: string, after: string | undefined, limit: number): readonly CounterRow[] {
    const changed = this.#changedKeys(prefix, after).values();
    let next = changed.next();
    const found: CounterRow[] = [];
    const add = (row: CounterRow | undefined): void => {
      if (row !== undefined && found.length < limit) found.push(row);
    };
    // Open the read transaction now, because one cannot be opened while iterating over rows.
    this.#beforeRead();
    for (const row of this.#visible.rows(prefix, after, this.#totals)) {
      while (next.done !== true && compareKeys(next.value, row.key) < 0) {
        add(this.read(next.value));
        next = changed.next();
      }
      if (next.done === true || next.value !== row.key) add(row);
      if (found.length === limit) return found;
    }
    for (; next.done !== true && found.length < limit; next = changed.next()) add(this.read(next.value));
    return found;
  }

  /** Returns the keys of the counters with buffered changes, in UTF-8 byte order. */
  #changedKeys(prefix: string, after: string | undefined): readonly string[] {
    const keys = new Set([...this.#latest.counters.keys(), ...(this.#flushing?.counters.keys() ?? [])]);
    return [...keys]
      .filter((key) => key.startsWith(prefix) && (after === undefined || compareKeys(key, after) > 0))
      .sort(compareKeys);
  }

  #cacheSession(row: SessionRow): void {
    const recent = this.#recentSessions;
    recent.set(row.id, row);
    this.#recentSessionBytes += sessionBytes(row);
    for (const id of recent.keys()) {
      if (recent.size <= RECENT_SESSIONS_MAX && this.#recentSessionBytes <= RECENT_SESSIONS_BYTES_MAX) return;
      this.#uncacheSession(id);
    }
  }

  #uncacheSession(id: number): void {
    const row = this.#recentSessions.get(id);
    if (row !== undefined) this.#recentSessionBytes -= sessionBytes(row);
    this.#recentSessions.delete(id);
  }
}

function first<Value>(values: ReadonlyMap<unknown, Value> | undefined): Value | undefined {
  return values?.values().next().value;
}

function remove(outcomes: UnwrittenRows["outcomes"] | undefined, key: string, serial: number): boolean {
  return outcomes?.get(key)?.serial === serial && outcomes.delete(key);
}

const COUNTER = "SELECT key, value, revision, hash FROM counters";
const OUTCOME = "SELECT serial, key, fingerprint, at, outcome, hash FROM outcomes";
const SESSION = "SELECT id, used_at, first_unanswered, outcomes, hash FROM sessions";

function prepareAll(database: Database) {
  const read = (sql: string): RowQuery => database.prepare<unknown[], Columns>(sql).raw();
  const write = (sql: string): Statement<unknown[]> => database.prepare(sql);
  return {
    counter: read(`${COUNTER} WHERE key = ?`).safeIntegers(),
    id: read("SELECT key, member, hash FROM members WHERE key = ? AND member = ?"),
    ids: read(
      "SELECT key, member, hash FROM members WHERE key >= ? AND key < ? ORDER BY key, member LIMIT ?",
    ),
    addId: write("INSERT INTO members (key, member, hash) VALUES (?, ?, ?)"),
    deleteId: write("DELETE FROM members WHERE key = ? AND member = ?"),
    deleteIds: write("DELETE FROM members WHERE key >= ? AND (key, member) <= (?, ?)"),
    outcome: read(`${OUTCOME} WHERE serial = ?`),
    oldestOutcome: read(`${OUTCOME} WHERE serial >= ? ORDER BY serial LIMIT 1`),
    session: read(`${SESSION} WHERE id = ?`),
    oldestSession: read(`${SESSION} ORDER BY used_at, id LIMIT 1`),
  };
}

/**
 * Selects the expiries of holds (temporary increments) in a key range. `member > char(1)` excludes the other kinds of
 * row, whose `member` is "" or char(1). A hold's ID never starts with a control character.
 */
const HOLDS_UP_TO = "key >= ? AND (key, member) <= (?, ?) AND member > char(1)";

function memberColumn({ hold, generation }: ExpiryRow): string {
  return generation === undefined ? (hold?.id ?? "") : GENERATION;
}

function prepareExpiries(database: Database) {
  const read = (where: string): RowQuery =>
    database
      .prepare<unknown[], Columns>(`SELECT key, member, amount, at, hash FROM ends WHERE ${where}`)
      .raw()
      .safeIntegers();
  return {
    one: read("key = ? AND member = ?"),
    holds: read(HOLDS_UP_TO),
    upTo: read("at <= ? ORDER BY at, hash LIMIT ?"),
    put: database.prepare(
      "INSERT OR REPLACE INTO ends (key, member, amount, at, hash) VALUES (?, ?, ?, ?, ?)",
    ),
    remove: database.prepare("DELETE FROM ends WHERE key = ? AND member = ?"),
    removeHolds: database.prepare(`DELETE FROM ends WHERE ${HOLDS_UP_TO}`),
  };
}

function prepareSettings(database: Database) {
  return {
    one: database.prepare<unknown[], Columns>("SELECT name, value, hash FROM settings WHERE name = ?").raw(),
    put: database.prepare("INSERT OR REPLACE INTO settings (name, value, hash) VALUES (?, ?, ?)"),
    remove: database.prepare("DELETE FROM settings WHERE name = ?"),
  };
}

/** The initial number of slots in the hash table of {@link OutcomeIndex}. It must be a power of 2. */
const SLOTS_MIN = 1_024;
/** The load factor at which the number of slots doubles. */
const LOAD_MAX = 0.7;

/**
 * An in-memory index from an idempotency key to the serial number of its stored outcome. It takes 24 MiB for a million
 * outcomes. An SQLite index is not used, because random keys would dirty a different page for each outcome. The index
 * is a hash table with open addressing and linear probing (Knuth, TAOCP 6.4, algorithms L and R).
 */
export class OutcomeIndex {
  /** The hash seed is random, so that no client can choose keys that collide. */
  readonly #seed = randomInt(2 ** 32);
  /** The low 32 bits of the key's hash, for each slot. */
  #hashes = new Uint32Array(SLOTS_MIN);
  /** The serial in each slot; 0 marks a free slot. */
  #serials = new Float64Array(SLOTS_MIN);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** @param serial - must be at least 1 and not in the index yet. */
  add(key: string, serial: number): void {
    assert(Number.isSafeInteger(serial) && serial > 0, "outcomes: serials begin at 1");
    if (this.#size >= this.#serials.length * LOAD_MAX) this.#grow();
    this.#put(this.#hash(key), serial);
    this.#size++;
  }

  /** @param serial - must be in the index under this key. */
  remove(key: string, serial: number): void {
    let slot = this.#homeSlot(this.#hash(key));
    while (this.#serials[slot] !== serial) {
      assert(this.#serials[slot] !== 0, "outcomes: a removed outcome is in the index");
      slot = this.#after(slot);
    }
    this.#free(slot);
    this.#size--;
  }

  /**
   * Calls `read` with each serial number whose hash matches `key`, and returns the first result that is not undefined.
   */
  find<T>(key: string, read: (serial: number) => T | undefined): T | undefined {
    const hash = this.#hash(key);
    for (let slot = this.#homeSlot(hash); ; slot = this.#after(slot)) {
      const serial = this.#serials[slot] ?? 0;
      if (serial === 0) return undefined;
      if (this.#hashes[slot] !== hash) continue;
      const found = read(serial);
      if (found !== undefined) return found;
    }
  }

  #hash(key: string): number {
    return hash52([this.#seed, key]) % 2 ** 32;
  }

  #homeSlot(hash: number): number {
    // The mask works because the number of slots is a power of 2.
    return hash & (this.#serials.length - 1);
  }

  #after(slot: number): number {
    return (slot + 1) & (this.#serials.length - 1);
  }

  #put(hash: number, serial: number): void {
    let slot = this.#homeSlot(hash);
    while (this.#serials[slot] !== 0) slot = this.#after(slot);
    this.#hashes[slot] = hash;
    this.#serials[slot] = serial;
  }

  /** Frees a slot, and shifts back the later entries that the gap would hide from probing. */
  #free(free: number): void {
    let gap = free;
    for (let slot = this.#after(gap); this.#serials[slot] !== 0; slot = this.#after(slot)) {
      const hash = this.#hashes[slot] ?? 0;
      const mask = this.#serials.length - 1;
      // Move the entry only if a probe from its home slot would reach the gap first.
      const isBehind = ((slot - this.#homeSlot(hash)) & mask) >= ((slot - gap) & mask);
      if (!isBehind) continue;
      this.#hashes[gap] = hash;
      this.#serials[gap] = this.#serials[slot] ?? 0;
      gap = slot;
    }
    this.#serials[gap] = 0;
  }

  #grow(): void {
    const [hashes, serials] = [this.#hashes, this.#serials];
    this.#hashes = new Uint32Array(2 * hashes.length);
    this.#serials = new Float64Array(2 * serials.length);
    for (const [slot, serial] of serials.entries()) {
      if (serial !== 0) this.#put(hashes[slot] ?? 0, serial);
    }
  }
}
