/** A fake of state.db for the working set: rows in memory. */

import { assert, defined, digestAdd, type Hash52 } from "../../src/base/index.ts";
import {
  type CounterRow,
  compareKeys,
  counterRowHash,
  type ExpiryRow,
  expiryMember,
  expiryRowHash,
  type Flush,
  GENERATION,
  idRowHash,
  outcomeRowHash,
  type RememberedOutcome,
  type SessionRow,
  type SettingRow,
  type StoredRows,
  sessionRowHash,
  settingRowHash,
  unpackResponses,
} from "../../src/counter/index.ts";

/** A copy-on-write map. */
class SharedMap<K, V> {
  #map: Map<K, V>;
  #shared = false;

  constructor(map: Map<K, V> = new Map()) {
    this.#map = map;
  }

  get read(): ReadonlyMap<K, V> {
    return this.#map;
  }

  get write(): Map<K, V> {
    if (this.#shared) {
      this.#map = new Map(this.#map);
      this.#shared = false;
    }
    return this.#map;
  }

  share(): SharedMap<K, V> {
    const copy = new SharedMap(this.#map);
    copy.#shared = true;
    this.#shared = true;
    return copy;
  }
}

/** One set of IDs. Only the owner may change the set; other disks copy it first. */
interface IdSet {
  readonly owner: object;
  readonly ids: Set<string>;
}

/** The length of a page. It is short, so that small tests read several pages. */
const PAGE_ROWS = 3;

function compareExpiries(a: ExpiryRow, b: ExpiryRow): number {
  if (a.at !== b.at) return a.at - b.at;
  const byHash = expiryRowHash(a) - expiryRowHash(b);
  return byHash || compareKeys(a.key, b.key) || compareKeys(expiryMember(a), expiryMember(b));
}

function compareSessions(a: SessionRow, b: SessionRow): number {
  return a.usedAt - b.usedAt || a.id - b.id;
}

/** The rows after `after` in order. The first page is short, and the second has all other rows. */
function page<Row>(rows: Iterable<Row>, after: Row | undefined, compare: (a: Row, b: Row) => number): Row[] {
  if (after !== undefined) return [...rows].filter((row) => compare(row, after) > 0).sort(compare);
  let first: Row[] = [];
  for (const row of rows)
    if (first.length < PAGE_ROWS || compare(row, first.at(-1) as Row) < 0)
      first = [...first, row].sort(compare).slice(0, PAGE_ROWS);
  return first;
}

function pairs(list: readonly string[]): (readonly [set: string, id: string])[] {
  return Array.from({ length: list.length / 2 }, (_, at) => [list[2 * at] ?? "", list[2 * at + 1] ?? ""]);
}

/** Copies are cheap: each kind of row is copied at the first write. */
export class MemoryDisk implements StoredRows {
  #counters: SharedMap<string, CounterRow> = new SharedMap();
  #ids: SharedMap<string, IdSet> = new SharedMap();
  /** Marks the ID sets that no copy shares. */
  #owner: object = {};
  #expiries: SharedMap<string, ExpiryRow> = new SharedMap();
  /** Ordered by serial, since serials only rise. */
  #outcomes: SharedMap<number, RememberedOutcome> = new SharedMap();
  #sessions: SharedMap<number, SessionRow> = new SharedMap();
  #settings: SharedMap<string, SettingRow> = new SharedMap();

  clone(): MemoryDisk {
    const copy = new MemoryDisk();
    copy.#counters = this.#counters.share();
    copy.#ids = this.#ids.share();
    copy.#expiries = this.#expiries.share();
    copy.#outcomes = this.#outcomes.share();
    copy.#sessions = this.#sessions.share();
    copy.#settings = this.#settings.share();
    this.#owner = {};
    return copy;
  }

  counter(key: string): CounterRow | undefined {
    const row = this.#counters.read.get(key);
    const expiresAt = this.expiry(key, "")?.at;
    return row === undefined || expiresAt === undefined ? row : { ...row, expiresAt };
  }

  counters(prefix: string, after: string | undefined): Iterable<CounterRow> {
    return [...this.#counters.read.keys()]
      .filter((key) => key.startsWith(prefix) && (after === undefined || compareKeys(key, after) > 0))
      .sort(compareKeys)
      .flatMap((key) => this.counter(key) ?? []);
  }

  /** The counters without their expiries, in no particular order. */
  get counterRows(): ReadonlyMap<string, CounterRow> {
    return this.#counters.read;
  }

  expiry(key: string, member: string): ExpiryRow | undefined {
    return this.#expiries.read.get(`${key}\0${member}`);
  }

  expiries(after: ExpiryRow | undefined): readonly ExpiryRow[] {
    return page(this.#expiries.read.values(), after, compareExpiries);
  }

  holds(set: string, limit: number): readonly ExpiryRow[] {
    return [...this.#expiries.read.values()]
      .filter(({ key, hold }) => key === set && hold !== undefined)
      .sort((a, b) => compareKeys(expiryMember(a), expiryMember(b)))
      .slice(0, limit);
  }

  hasGenerations(): boolean {
    return [...this.#expiries.read.values()].some(({ generation }) => generation !== undefined);
  }

  hasIds(): boolean {
    return this.#ids.read.size > 0;
  }

  hasId(set: string, id: string): boolean {
    return this.#ids.read.get(set)?.ids.has(id) === true;
  }

  ids(set: string, after: string, limit: number): readonly string[] {
    const later = [...(this.#ids.read.get(set)?.ids ?? [])].filter((id) => compareKeys(id, after) > 0);
    return later.sort(compareKeys).slice(0, limit);
  }

  idSets(from: string, to: string): Iterable<string> {
    return [...this.#ids.read.keys()]
      .filter((set) => compareKeys(from, set) <= 0 && compareKeys(set, to) < 0)
      .sort(compareKeys);
  }

  outcome(serial: number): RememberedOutcome {
    return defined(this.#outcomes.read.get(serial), "disk: an indexed outcome exists");
  }

  outcomes(after: number): readonly RememberedOutcome[] {
    const found: RememberedOutcome[] = [];
    for (const row of this.#outcomes.read.values())
      if (row.serial > after && found.push(row) === PAGE_ROWS) break;
    return found;
  }

  allOutcomes(): Iterable<RememberedOutcome> {
    return this.#outcomes.read.values();
  }

  session(id: number): SessionRow | undefined {
    return this.#sessions.read.get(id);
  }

  sessions(after: SessionRow | undefined): readonly SessionRow[] {
    return page(this.#sessions.read.values(), after, compareSessions);
  }

  settings(): readonly SettingRow[] {
    return [...this.#settings.read.values()];
  }

  write({ counters, expiries, ids, outcomes, sessions, settings }: Flush): void {
    for (const [at, key] of counters.keys.entries()) {
      const row = { key, value: counters.values[at] ?? 0n, revision: counters.revisions[at] ?? 0 };
      assert(
        row.revision === 0 || counters.hashes[at] === counterRowHash(row),
        "disk: a counter has its hash",
      );
      if (row.revision === 0) this.#counters.write.delete(key);
      else this.#counters.write.set(key, row);
    }
    this.#writeExpiries(expiries);
    this.#writeIds(ids);
    this.#writeOutcomes(outcomes);
    this.#writeSessions(sessions);
    for (const [name, value] of settings) {
      if (value === undefined) this.#settings.write.delete(name);
      else this.#settings.write.set(name, { name, value });
    }
  }

  #writeExpiries({ keys, members, amounts, times }: Flush["expiries"]): void {
    for (const [position, key] of keys.entries()) {
      const [id, by, at] = [members[position] ?? "", amounts[position] ?? 0n, times[position] ?? 0];
      const extra =
        id === GENERATION ? { generation: { since: Number(by) } } : id === "" ? {} : { hold: { id, by } };
      if (at === -1) this.#expiries.write.delete(`${key}\0${id}`);
      else this.#expiries.write.set(`${key}\0${id}`, { key, at, ...extra });
    }
  }

  #writeIds({ deletedUpTo, deleted, added }: Flush["ids"]): void {
    const change = (set: string, act: (ids: Set<string>) => void): void => {
      const present = this.#ids.read.get(set);
      const ids = present?.owner === this.#owner ? present.ids : new Set(present?.ids);
      act(ids);
      if (ids.size === 0) this.#ids.write.delete(set);
      else this.#ids.write.set(set, { owner: this.#owner, ids });
    };
    for (const [set, last] of pairs(deletedUpTo))
      change(set, (ids) => {
        for (const id of ids) if (compareKeys(id, last) <= 0) ids.delete(id);
      });
    for (const [set, id] of pairs(deleted)) change(set, (ids) => ids.delete(id));
    for (const [set, id] of pairs(added)) change(set, (ids) => ids.add(id));
  }

  #writeOutcomes(changes: Flush["outcomes"]): void {
    const { firstSerial, keys, fingerprints, times, ends, bytes, deletedBelow, deleted } = changes;
    for (const [position, key] of keys.entries()) {
      const [serial, fingerprint, at] = [
        firstSerial + position,
        fingerprints[position] ?? 0,
        times[position] ?? 0,
      ];
      const outcome = bytes.subarray(ends[position - 1] ?? 0, ends[position]);
      this.#outcomes.write.set(serial, { key, fingerprint, at, serial, outcome });
    }
    for (const serial of this.#outcomes.read.keys()) {
      if (serial >= deletedBelow) break;
      this.#outcomes.write.delete(serial);
    }
    for (const serial of deleted) this.#outcomes.write.delete(serial);
  }

  #writeSessions({ numbers, ends, bytes, deleted }: Flush["sessions"]): void {
    for (const id of deleted) this.#sessions.write.delete(id);
    for (const [at, end] of ends.entries()) {
      const [id = 0, usedAt = 0, firstUnanswered = 0] = numbers.slice(4 * at, 4 * at + 3);
      const unpacked = defined(
        unpackResponses(bytes.subarray(ends[at - 1] ?? 0, end)),
        "disk: responses are whole",
      );
      this.#sessions.write.set(id, { id, usedAt, firstUnanswered, ...unpacked });
    }
  }

  /** Must equal the digest in the totals of the last flush. */
  digestOfRows(): Hash52 {
    return digestOfRows({
      counters: this.#counters.read.values(),
      ids: [...this.#ids.read].flatMap(([set, { ids }]) => [...ids].map((id) => [set, id] as const)),
      ends: this.#expiries.read.values(),
      outcomes: this.#outcomes.read.values(),
      sessions: this.#sessions.read.values(),
      settings: this.#settings.read.values(),
    });
  }
}

interface AllRows {
  readonly counters: Iterable<CounterRow>;
  /** Pairs of key and member. */
  readonly ids: Iterable<readonly [key: string, id: string]>;
  readonly ends: Iterable<ExpiryRow>;
  readonly outcomes: Iterable<RememberedOutcome>;
  readonly sessions: Iterable<SessionRow>;
  readonly settings: Iterable<SettingRow>;
}

/** Computes the digest from all rows, to check `Totals.digest`. */
export function digestOfRows(rows: AllRows): Hash52 {
  let digest: Hash52 = 0;
  for (const row of rows.counters) digest = digestAdd(digest, counterRowHash(row));
  for (const [key, id] of rows.ids) digest = digestAdd(digest, idRowHash(key, id));
  for (const row of rows.ends) digest = digestAdd(digest, expiryRowHash(row));
  for (const row of rows.outcomes) digest = digestAdd(digest, outcomeRowHash(row));
  for (const row of rows.sessions) digest = digestAdd(digest, sessionRowHash(row));
  for (const row of rows.settings) digest = digestAdd(digest, settingRowHash(row));
  return digest;
}
