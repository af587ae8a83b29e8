/** The schema of state.db, and its metadata: cluster id, applied position, totals and digests. */

import Sqlite, { type Database, type Statement } from "better-sqlite3";
import { digestAdd, digestRemove, type Hash52, hash52 } from "../../base/index.ts";
import { EMPTY_TOTALS, settingRowHash, type Totals } from "../../counter/index.ts";
import { type Configuration, index, type SnapshotMeta, term } from "../../raft/index.ts";
import { IdentityError, NewerFormatError, stateDamage } from "../errors.ts";
import { configurationText, countField, parseConfiguration, parseJsonText, parseObject } from "../json.ts";
import type { StateDigest } from "../types.ts";
import { type Columns, counterRows, outcomeRows, RowReader } from "./sqlite-rows.ts";

/**
 * The format versions of state.db, stored in SQLite's `user_version`. A file starts at format 1. Storing the first
 * expiry raises the format to 2, and storing the first setting raises it to 3. Each format includes the tables of the
 * earlier ones.
 */
const STATE_FORMAT = 1;
const FORMAT_WITH_EXPIRY = 2;
const FORMAT_WITH_SETTINGS = 3;
/** "RAFT" in ASCII. This id is stored in SQLite's file header, so that no other database is mistaken for state.db. */
const APPLICATION_ID = 0x52414654;
/**
 * The state's digest is stored at every log index that is a multiple of this number, so that nodes can compare digests
 * at the same indexes.
 */
export const DIGEST_INTERVAL = 1_024;
const DIGESTS_KEPT = 64;
/**
 * How long SQLite waits for a lock on state.db. Waits are normally far shorter, because snapshots and scans only read,
 * and hold a lock for microseconds.
 */
export const BUSY_MS = 5_000;

const TABLES = `
  CREATE TABLE counters (
    key TEXT PRIMARY KEY, value INTEGER NOT NULL, revision INTEGER NOT NULL, hash INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE TABLE members (
    key TEXT NOT NULL, member TEXT NOT NULL, hash INTEGER NOT NULL, PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;
  CREATE TABLE outcomes (
    serial INTEGER PRIMARY KEY, key TEXT NOT NULL, fingerprint INTEGER NOT NULL, at INTEGER NOT NULL,
    outcome BLOB NOT NULL, hash INTEGER NOT NULL
  ) STRICT;
  CREATE TABLE sessions (
    id INTEGER PRIMARY KEY, used_at INTEGER NOT NULL, first_unanswered INTEGER NOT NULL,
    outcomes BLOB NOT NULL, hash INTEGER NOT NULL
  ) STRICT;
  CREATE INDEX sessions_by_use ON sessions (used_at, id);
  CREATE TABLE digests (
    at INTEGER PRIMARY KEY, digest INTEGER NOT NULL, hash INTEGER NOT NULL
  ) STRICT;
  CREATE TABLE meta (
    one INTEGER PRIMARY KEY CHECK (one = 1), cluster_id TEXT NOT NULL, applied INTEGER NOT NULL,
    term INTEGER NOT NULL, chain INTEGER NOT NULL, configuration TEXT NOT NULL,
    configuration_index INTEGER NOT NULL, totals TEXT NOT NULL, hash INTEGER NOT NULL
  ) STRICT;
  PRAGMA application_id = ${APPLICATION_ID};
  PRAGMA user_version = ${STATE_FORMAT};
`;

/**
 * The table of expiry times. If a row is the expiry of a counter, its `member` column is "". If a row is the expiry of
 * a hold (a temporary increment), `member` is the hold's ID. See `GENERATION` for the third kind of row.
 */
const EXPIRY_TABLE = `
  CREATE TABLE ends (
    key TEXT NOT NULL, member TEXT NOT NULL, amount INTEGER NOT NULL, at INTEGER NOT NULL, hash INTEGER NOT NULL,
    PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX ends_by_time ON ends (at, hash);
  PRAGMA user_version = ${FORMAT_WITH_EXPIRY};
`;

const SETTINGS_TABLE = `
  CREATE TABLE settings (
    name TEXT PRIMARY KEY, value TEXT NOT NULL, hash INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  PRAGMA user_version = ${FORMAT_WITH_SETTINGS};
`;

function readFormat(database: Database): number {
  return Number(database.pragma("user_version", { simple: true }));
}

export function hasExpiryTable(database: Database): boolean {
  return readFormat(database) >= FORMAT_WITH_EXPIRY;
}

export function hasSettingsTable(database: Database): boolean {
  return readFormat(database) >= FORMAT_WITH_SETTINGS;
}

/**
 * Creates the expiry table and raises the file's format. Call this only in the transaction that writes the first
 * expiry, so that older releases can open the file until then.
 */
export function createExpiryTable(database: Database): void {
  database.exec(EXPIRY_TABLE);
}

/**
 * Creates the settings table, and the expiry table if it is missing. Call this only in the transaction that writes the
 * first setting, so that older releases can open the file until then.
 */
export function createSettingsTable(database: Database): void {
  if (!hasExpiryTable(database)) createExpiryTable(database);
  database.exec(SETTINGS_TABLE);
}

/**
 * Counts the counters that have expired by `time` (ms since 1970) but have not been removed yet.
 */
export function countExpired(database: Database, time: number): number {
  if (!hasExpiryTable(database)) return 0;
  const count = database.prepare("SELECT count(*) FROM ends WHERE member = '' AND at <= ?").pluck();
  return Number(count.get(time));
}

function expiryRows(database: Database): Iterable<Columns> {
  const select = "SELECT key, member, amount, at, hash FROM ends";
  return database.prepare<unknown[], Columns>(select).raw().safeIntegers().iterate();
}

/**
 * Returns the columns for `RowReader.setting`, sorted by name.
 * @param expected - the expected number of rows. At most one more is returned, because a damaged file
 *   could yield rows forever.
 */
export function settingRows(database: Database, expected: number): readonly Columns[] {
  if (!hasSettingsTable(database)) return [];
  return database
    .prepare<unknown[], Columns>("SELECT name, value, hash FROM settings ORDER BY name LIMIT ?")
    .raw()
    .all(expected + 1);
}

/**
 * Removes the settings whose names start with `prefix`. Call this only on a state.db that no node uses yet, because
 * replicas must stay identical.
 * @returns the names of all settings before the removal.
 */
export function removeSettings(database: Database, prefix: string | undefined): readonly string[] {
  const reader = new RowReader(database.name);
  const { totals, ...meta } = readMeta(database);
  const rows = settingRows(database, totals.settings).map((columns) => reader.setting(columns));
  const gone = prefix === undefined ? [] : rows.filter(({ name }) => name.startsWith(prefix));
  if (gone.length > 0) {
    const digest = gone.reduce((sum, row) => digestRemove(sum, settingRowHash(row)), totals.digest);
    const settings = totals.settings - gone.length;
    const settingsChanged = totals.settingsChanged + gone.length;
    const remove = database.prepare("DELETE FROM settings WHERE name = ?");
    database.transaction(() => {
      for (const { name } of gone) remove.run(name);
      new MetaWriter(database).write({ ...meta, totals: { ...totals, digest, settings, settingsChanged } });
    })();
  }
  return rows.map(({ name }) => name);
}

/** The metadata of a state: its cluster, applied position and totals. */
export interface StateMeta {
  readonly clusterId: string;
  readonly position: SnapshotMeta;
  readonly totals: Totals;
}

/** Opens an existing database read-only. Creates no files, unless the database is in WAL mode. */
export function openToRead(file: string): Database {
  const database = new Sqlite(file, { readonly: true, fileMustExist: true, timeout: BUSY_MS });
  database.pragma("trusted_schema = OFF");
  return database;
}

/**
 * Opens state.db for writing. If the file is missing, creates an empty one, which {@link createState} must then
 * initialise.
 */
export function openToWrite(file: string): Database {
  const database = new Sqlite(file, { timeout: BUSY_MS });
  database.pragma("trusted_schema = OFF");
  database.pragma("cell_size_check = ON");
  database.pragma("journal_mode = WAL");
  // With `synchronous = NORMAL` a power failure may lose commits, but they are replayed from the Raft log. Set the
  // pragma at every open, because its default depends on how SQLite was built.
  database.pragma("synchronous = NORMAL");
  // Turn off automatic checkpoints, which would run inside a commit. `Committer` runs checkpoints between commits
  // instead.
  database.pragma("wal_autocheckpoint = 0");
  database.pragma("cache_size = -65536");
  return database;
}

/** Whether the file is new, or a crash has left it without tables. */
export function isBlank(database: Database): boolean {
  return database.prepare("SELECT count(*) FROM sqlite_schema").pluck().get() === 0;
}

/** Creates the tables of an empty state at index 0. */
export function createState(database: Database, clusterId: string, initial: Configuration): void {
  const position: SnapshotMeta = {
    index: index(0),
    term: term(0),
    chain: 0,
    configuration: initial,
    configurationIndex: index(0),
  };
  database.transaction(() => {
    database.exec(TABLES);
    new MetaWriter(database).write({ clusterId, position, totals: EMPTY_TOTALS });
  })();
}

/**
 * Reads and verifies the metadata of a state.
 * @throws {CorruptionError} if the file is not a Raftally state, or is damaged.
 * @throws {NewerFormatError} if a newer version wrote it.
 * @throws {IdentityError} if `clusterId` is given and the state belongs to another cluster.
 */
export function readMeta(database: Database, clusterId?: string): StateMeta {
  const file = database.name;
  const format = readFormat(database);
  if (database.pragma("application_id", { simple: true }) !== APPLICATION_ID) {
    throw stateDamage(file, "it is not a Raftally state file");
  }
  if (format > FORMAT_WITH_SETTINGS)
    throw new NewerFormatError(file, `format ${format} is above ${FORMAT_WITH_SETTINGS}`);
  if (format < STATE_FORMAT) throw stateDamage(file, `format ${format} never existed`);
  const columns = database
    .prepare<unknown[], Columns>(
      "SELECT cluster_id, applied, term, chain, configuration, configuration_index, totals, hash FROM meta",
    )
    .raw()
    .get();
  if (columns === undefined) throw stateDamage(file, "its meta row is missing");
  const meta = parseMeta(file, columns);
  if (clusterId !== undefined && meta.clusterId !== clusterId) {
    const message = `${file} belongs to cluster ${meta.clusterId}, and this node to ${clusterId}: use a data directory of this node's cluster.`;
    throw new IdentityError("otherCluster", message);
  }
  return meta;
}

function parseMeta(file: string, columns: Columns): StateMeta {
  const [clusterId, applied, atTerm, chain, configuration, configurationIndex, totals, hash] = columns;
  const typed = typeof clusterId === "string" && typeof configuration === "string";
  if (!typed || typeof totals !== "string") throw stateDamage(file, "its meta row is damaged");
  const parts = [clusterId, Number(applied), Number(atTerm), Number(chain), configuration];
  if (hash52([...parts, Number(configurationIndex), totals]) !== hash) {
    throw stateDamage(file, "its meta row does not match its hash");
  }
  return {
    clusterId,
    position: {
      index: index(Number(applied)),
      term: term(Number(atTerm)),
      chain: Number(chain),
      configuration: parseConfiguration(parseJsonText(configuration)),
      configurationIndex: index(Number(configurationIndex)),
    },
    totals: parseTotals(totals),
  };
}

function parseTotals(text: string): Totals {
  const fields = parseObject(parseJsonText(text), "totals");
  const count = (name: keyof Totals): number => countField(fields, name);
  // Fields that the first release did not write default to 0.
  const later = (name: keyof Totals): number => (fields.has(name) ? count(name) : 0);
  return {
    revision: count("revision"),
    logTime: count("logTime"),
    digest: count("digest"),
    counters: count("counters"),
    rememberedKeys: count("rememberedKeys"),
    outcomeSerial: count("outcomeSerial"),
    sessions: count("sessions"),
    sessionsOpened: count("sessionsOpened"),
    idempotencyWindowMs: count("idempotencyWindowMs"),
    time: later("time"),
    ends: later("ends"),
    nextEnd: later("nextEnd"),
    holdsEnded: later("holdsEnded"),
    settings: later("settings"),
    settingsChanged: later("settingsChanged"),
    ...(fields.has("clockResets") && { clockResets: count("clockResets") }),
  };
}

/** Writes the `meta` row and the digests. The caller manages the transaction. */
export class MetaWriter {
  readonly #put: Statement<unknown[]>;
  readonly #putDigest: Statement<unknown[]>;
  readonly #pruneDigests: Statement<unknown[]>;
  /** Caches the configuration's JSON, which is written with every commit but rarely changes. */
  #configuration: Configuration | undefined;
  #text = "";

  constructor(database: Database) {
    this.#put = database.prepare(
      "INSERT OR REPLACE INTO meta (one, cluster_id, applied, term, chain, configuration, configuration_index, " +
        "totals, hash) VALUES (1, ?, ?, ?, ?, ?, ?, ?, ?)",
    );
    this.#putDigest = database.prepare("INSERT OR REPLACE INTO digests (at, digest, hash) VALUES (?, ?, ?)");
    this.#pruneDigests = database.prepare("DELETE FROM digests WHERE at <= ?");
  }

  write({ clusterId, position, totals }: StateMeta): void {
    if (position.configuration !== this.#configuration) {
      this.#configuration = position.configuration;
      this.#text = configurationText(position.configuration);
    }
    const text = JSON.stringify(totals);
    const { index: applied, term: atTerm, chain, configurationIndex } = position;
    const hash = hash52([clusterId, applied, atTerm, chain, this.#text, configurationIndex, text]);
    this.#put.run(clusterId, applied, atTerm, chain, this.#text, configurationIndex, text, hash);
  }

  /** Stores a digest, and deletes all but the latest {@link DIGESTS_KEPT}. */
  writeDigest({ index: at, digest }: StateDigest): void {
    this.#putDigest.run(at, digest, hash52([at, digest]));
    this.#pruneDigests.run(at - DIGESTS_KEPT * DIGEST_INTERVAL);
  }
}

/**
 * Returns the stored digests, oldest first.
 * @param file - the name to use in error messages, if the database is a copy.
 * @throws {CorruptionError} if a digest is damaged.
 */
export function readDigests(database: Database, file: string = database.name): StateDigest[] {
  const rows = database.prepare<unknown[], Columns>("SELECT at, digest, hash FROM digests ORDER BY at").raw();
  return rows.all().map(([at, digest, hash]) => {
    if (hash52([Number(at), Number(digest)]) !== hash) {
      throw stateDamage(file, "a row of digests does not match its hash");
    }
    return { index: index(Number(at)), digest: Number(digest) };
  });
}

/**
 * Reads every row, and compares the row counts and the digest with the totals.
 * @param file - the name to use in error messages, if the database is a copy.
 * @throws {CorruptionError} if a row is damaged, missing or unexpected.
 */
export function verifyRows(database: Database, totals: Totals, file: string = database.name): void {
  const rows = new RowReader(file);
  const scan = (sql: string): Iterable<Columns> => database.prepare<unknown[], Columns>(sql).raw().iterate();
  let digest: Hash52 = 0;
  // Verifies each row with `read`, adds the row's hash (its last column) to `digest`, and returns the number of rows.
  const sum = (found: Iterable<Columns>, read: (columns: Columns) => unknown): number => {
    let count = 0;
    for (const columns of found) {
      read(columns);
      digest = digestAdd(digest, Number(columns.at(-1)));
      count += 1;
    }
    return count;
  };
  const counters = sum(counterRows(database, totals.counters), (columns) => rows.counter(columns));
  sum(scan("SELECT key, member, hash FROM members"), (columns) => rows.id(columns));
  const ends = hasExpiryTable(database) ? sum(expiryRows(database), (columns) => rows.expiry(columns)) : 0;
  const outcomes = sum(outcomeRows(database, totals.rememberedKeys), (columns) => rows.outcome(columns));
  const sessions = sum(
    scan("SELECT id, used_at, first_unanswered, outcomes, hash FROM sessions"),
    (columns) => rows.session(columns),
  );
  const settings = sum(settingRows(database, totals.settings), (columns) => rows.setting(columns));
  const counted =
    counters === totals.counters &&
    ends === totals.ends &&
    outcomes === totals.rememberedKeys &&
    sessions === totals.sessions &&
    settings === totals.settings;
  if (!counted || digest !== totals.digest) {
    throw stateDamage(file, "its rows do not match its digest, so it has missing or extra rows");
  }
  // The state's digest and row counts do not cover the `digests` table, so verify that table separately.
  readDigests(database, file);
}
