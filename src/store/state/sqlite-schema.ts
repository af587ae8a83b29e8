/** The tables of state.db, and what they hold besides rows: cluster, applied position, totals, digests. */

import Sqlite, { type Database, type Statement } from "better-sqlite3";
import { digestAdd, digestRemove, type Hash52, hash52 } from "../../base/index.ts";
import { EMPTY_TOTALS, settingRowHash, type Totals } from "../../counter/index.ts";
import { type Configuration, index, type SnapshotMeta, term } from "../../raft/index.ts";
import { IdentityError, NewerFormatError, stateDamage } from "../errors.ts";
import { configurationText, countField, parseConfiguration, parseJsonText, parseObject } from "../json.ts";
import type { StateDigest } from "../types.ts";
import { type Columns, counterRows, outcomeRows, RowReader } from "./sqlite-rows.ts";

/**
 * Written into the header of the file (`user_version`). The first end of a counter raises it to the second format, the first
 * setting to the third. Each has the tables of those before.
 */
const STATE_FORMAT = 1;
const FORMAT_WITH_EXPIRY = 2;
const FORMAT_WITH_SETTINGS = 3;
/** "RAFT": written into the header of the file, so that no other database is taken for a state. */
const APPLICATION_ID = 0x52414654;
/** A digest is kept at every index that this divides, so that nodes have some at equal indexes. */
export const DIGEST_INTERVAL = 1_024;
/** Digests kept. */
const DIGESTS_KEPT = 64;
/** Maximum wait of SQLite for a lock, ms. Snapshots and scans only read, and hold one for microseconds. */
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

/** The end of a counter itself has no member: "". That of a generation of members has `GENERATION`. */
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

/** Whether there is a table of ends. */
export function hasExpiryTable(database: Database): boolean {
  return readFormat(database) >= FORMAT_WITH_EXPIRY;
}

/** Whether there is a table of settings. */
export function hasSettingsTable(database: Database): boolean {
  return readFormat(database) >= FORMAT_WITH_SETTINGS;
}

/** Within the transaction that writes the first end: until then the release before can open the file. */
export function createExpiryTable(database: Database): void {
  database.exec(EXPIRY_TABLE);
}

/** Within the transaction that writes the first setting, for the same reason. Makes room for ends as well. */
export function createSettingsTable(database: Database): void {
  if (!hasExpiryTable(database)) createExpiryTable(database);
  database.exec(SETTINGS_TABLE);
}

/** How many counters have ended by a moment, ms since 1970, and are still there. */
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
 * Columns for `RowReader.setting`, in the order of their names.
 * @param expected how many there should be. At most one more is given: a damaged file could go on for ever.
 */
export function settingRows(database: Database, expected: number): readonly Columns[] {
  if (!hasSettingsTable(database)) return [];
  return database
    .prepare<unknown[], Columns>("SELECT name, value, hash FROM settings ORDER BY name LIMIT ?")
    .raw()
    .all(expected + 1);
}

/**
 * Removes the settings whose names begin with `prefix`, from a state that belongs to no node yet: replicas must stay equal.
 * @returns the names of all settings that there were.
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

/** How far a state has been applied, and all of it that is not a row. */
export interface StateMeta {
  readonly clusterId: string;
  readonly position: SnapshotMeta;
  readonly totals: Totals;
}

/** Opens a file to read it; it must exist. Creates nothing, unless the file is in WAL mode. */
export function openToRead(file: string): Database {
  const database = new Sqlite(file, { readonly: true, fileMustExist: true, timeout: BUSY_MS });
  database.pragma("trusted_schema = OFF");
  return database;
}

/** Opens state.db to write it, or creates an empty file, which still needs {@link createState}. */
export function openToWrite(file: string): Database {
  const database = new Sqlite(file, { timeout: BUSY_MS });
  database.pragma("trusted_schema = OFF");
  database.pragma("cell_size_check = ON");
  database.pragma("journal_mode = WAL");
  // After a power failure the log replays what is lost here. Set at every open: the default depends on the build.
  database.pragma("synchronous = NORMAL");
  // Checkpoints are made between two applies, never inside a commit.
  database.pragma("wal_autocheckpoint = 0");
  database.pragma("cache_size = -65536");
  return database;
}

/** Whether the file is new, or a crash has left it without tables. */
export function isBlank(database: Database): boolean {
  return database.prepare("SELECT count(*) FROM sqlite_schema").pluck().get() === 0;
}

/** Makes the tables of a state that has applied nothing. */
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
 * Reads and checks everything but the rows.
 * @throws {CorruptionError} if this is not a state, or it is damaged.
 * @throws {NewerFormatError} if a newer version wrote it.
 * @throws {IdentityError} if it belongs to another cluster than `clusterId`, where that is given.
 */
export function readMeta(database: Database, clusterId?: string): StateMeta {
  const file = database.name;
  const format = readFormat(database);
  if (database.pragma("application_id", { simple: true }) !== APPLICATION_ID) {
    throw stateDamage(file, "it is not a state of Raftally");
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
  if (columns === undefined) throw stateDamage(file, "its row of meta is missing");
  const meta = parseMeta(file, columns);
  if (clusterId !== undefined && meta.clusterId !== clusterId) {
    const message = `${file} belongs to cluster ${meta.clusterId}, and this node to ${clusterId}: use the directory of this node's own cluster.`;
    throw new IdentityError("otherCluster", message);
  }
  return meta;
}

function parseMeta(file: string, columns: Columns): StateMeta {
  const [clusterId, applied, atTerm, chain, configuration, configurationIndex, totals, hash] = columns;
  const typed = typeof clusterId === "string" && typeof configuration === "string";
  if (!typed || typeof totals !== "string") throw stateDamage(file, "its row of meta is damaged");
  const parts = [clusterId, Number(applied), Number(atTerm), Number(chain), configuration];
  if (hash52([...parts, Number(configurationIndex), totals]) !== hash) {
    throw stateDamage(file, "its row of meta does not match its hash");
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
  // The first release does not write these.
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
  };
}

/** Writes the row of meta and the digests, inside a transaction of its owner. */
export class MetaWriter {
  readonly #put: Statement<unknown[]>;
  readonly #putDigest: Statement<unknown[]>;
  readonly #pruneDigests: Statement<unknown[]>;
  /** The latest configuration and its text: written with every commit, and hardly ever changed. */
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

  /** Keeps a digest, and of the older ones the latest {@link DIGESTS_KEPT} with it. */
  writeDigest({ index: at, digest }: StateDigest): void {
    this.#putDigest.run(at, digest, hash52([at, digest]));
    this.#pruneDigests.run(at - DIGESTS_KEPT * DIGEST_INTERVAL);
  }
}

/**
 * The digests kept, oldest first.
 * @param file what to call the database in the sentence, if it is a copy of another.
 * @throws {CorruptionError} if one is damaged.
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
 * Reads every row and compares their number and digest with the totals.
 * @param file what to call the database in the sentence, if it is a copy of another.
 * @throws {CorruptionError} if a row is damaged, missing, or one too many.
 */
export function verifyRows(database: Database, totals: Totals, file: string = database.name): void {
  const rows = new RowReader(file);
  const scan = (sql: string): Iterable<Columns> => database.prepare<unknown[], Columns>(sql).raw().iterate();
  let digest: Hash52 = 0;
  // Every row ends in its hash, which it was held against when it was read.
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
    throw stateDamage(file, "its rows do not add up to its digest, so some are missing or too many");
  }
  // No total covers them.
  readDigests(database, file);
}
