/** A table in memory, for the simulator and tests. */

import { assert, digestAdd, type Hash52 } from "../../src/base/index.ts";
import {
  type CounterRow,
  counterRowHash,
  type DeletedIds,
  EMPTY_TOTALS,
  type ExpiryRow,
  expiryRowHash,
  idRowHash,
  outcomeRowHash,
  type RememberedOutcome,
  type SessionRow,
  type SettingRow,
  sessionRowHash,
  settingRowHash,
  type Table,
  type Totals,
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

/** No key holds a zero byte, and no member begins with a control character. */
function endKey({ key, hold, generation }: Omit<ExpiryRow, "at">): string {
  if (generation !== undefined) return `${key}\0\u0001`;
  return hold === undefined ? key : `${key}\0${hold.id}`;
}

/** Whether the UTF-8 bytes of `a` come before those of `b`, or are the same. */
function inOrder(a: string, b: string): boolean {
  let at = 0;
  while (at < a.length && a.codePointAt(at) === b.codePointAt(at)) at++;
  return (a.codePointAt(at) ?? -1) <= (b.codePointAt(at) ?? -1);
}

/** One set of members. Only the owner may add to the set; other tables copy it first. */
interface MemberSet {
  readonly owner: object;
  readonly ids: Set<string>;
}

/** Copies are cheap: each kind of row is copied at the first write. */
export class MemoryTable implements Table {
  #counters: SharedMap<string, CounterRow> = new SharedMap();
  #members: SharedMap<string, MemberSet> = new SharedMap();
  /** Marks member sets that no copy shares. */
  #owner: object = {};
  #ends: SharedMap<string, ExpiryRow> = new SharedMap();
  /** Ordered by serial, since serials only rise. */
  #outcomes: SharedMap<string, RememberedOutcome> = new SharedMap();
  /** Ordered by latest use, since log time only rises. */
  #sessions: SharedMap<number, SessionRow> = new SharedMap();
  #settings: SharedMap<string, SettingRow> = new SharedMap();
  #totals: Totals = EMPTY_TOTALS;

  clone(): MemoryTable {
    const copy = new MemoryTable();
    copy.#counters = this.#counters.share();
    copy.#members = this.#members.share();
    copy.#ends = this.#ends.share();
    copy.#outcomes = this.#outcomes.share();
    copy.#sessions = this.#sessions.share();
    copy.#settings = this.#settings.share();
    copy.#totals = this.#totals;
    this.#owner = {};
    return copy;
  }

  counter(key: string): CounterRow | undefined {
    return this.#counters.read.get(key);
  }

  putCounter(row: CounterRow): void {
    this.#counters.write.set(row.key, row);
  }

  deleteCounter(key: string, _revision?: number, _expired?: boolean): void {
    this.#counters.write.delete(key);
  }

  counters(): Iterable<CounterRow> {
    return this.#counters.read.values();
  }

  /** A counter as readers see it: with its end, and not if it has ended. */
  read(key: string): CounterRow | undefined {
    const [row, ends] = [this.counter(key), this.expiry(key)];
    if (row === undefined || ends === undefined) return row;
    return ends <= this.#totals.time ? undefined : { ...row, expiresAt: ends };
  }

  /** All counters as readers see them. */
  *shown(): Generator<CounterRow> {
    for (const key of this.#counters.read.keys()) {
      const row = this.read(key);
      if (row !== undefined) yield row;
    }
  }

  hasId(set: string, id: string): boolean {
    return this.#members.read.get(set)?.ids.has(id) === true;
  }

  addId(set: string, id: string): void {
    assert(!this.hasId(set, id), "table: a member is added once");
    const present = this.#members.read.get(set);
    if (present?.owner === this.#owner) present.ids.add(id);
    else this.#members.write.set(set, { owner: this.#owner, ids: new Set(present?.ids).add(id) });
  }

  deleteId(set: string, id: string): void {
    const ids = new Set(this.#members.read.get(set)?.ids);
    ids.delete(id);
    if (ids.size === 0) this.#members.write.delete(set);
    else this.#members.write.set(set, { owner: this.#owner, ids });
  }

  deleteIds(from: string, to: string, limit: number): DeletedIds {
    const rows = [...this.#members.read]
      .filter(([set]) => inOrder(from, set) && !inOrder(to, set))
      .flatMap(([set, { ids }]) => [...ids].map((id) => ({ set, id })));
    rows.sort((a, b) => (inOrder(`${a.set}\0${a.id}`, `${b.set}\0${b.id}`) ? -1 : 1));
    let [hash, holds] = [0, 0];
    const removed = rows.slice(0, limit);
    for (const { set, id } of removed) {
      const hold = this.hold(set, id);
      if (hold !== undefined) {
        this.deleteExpiry(hold);
        hash = digestAdd(hash, expiryRowHash(hold));
        holds++;
      }
      this.deleteId(set, id);
      hash = digestAdd(hash, idRowHash(set, id));
    }
    return { ids: removed.length, holds, hash };
  }

  expiry(key: string): number | undefined {
    return this.#ends.read.get(endKey({ key }))?.at;
  }

  hold(set: string, id: string): ExpiryRow | undefined {
    return this.#ends.read.get(endKey({ key: set, hold: { id, by: 0n } }));
  }

  generation(key: string): ExpiryRow | undefined {
    return this.#ends.read.get(endKey({ key, generation: { since: 0 } }));
  }

  putExpiry(row: ExpiryRow): void {
    this.#ends.write.set(endKey(row), row);
  }

  deleteExpiry(row: ExpiryRow): void {
    this.#ends.write.delete(endKey(row));
  }

  expiriesUpTo(time: number, limit: number): readonly ExpiryRow[] {
    const due = [...this.#ends.read.values()].filter(({ at }) => at <= time);
    return due.sort((a, b) => a.at - b.at || expiryRowHash(a) - expiryRowHash(b)).slice(0, limit);
  }

  firstExpiry(): number | undefined {
    let first: number | undefined;
    for (const { at } of this.#ends.read.values()) if (first === undefined || at < first) first = at;
    return first;
  }

  outcome(key: string): RememberedOutcome | undefined {
    return this.#outcomes.read.get(key);
  }

  putOutcome(row: RememberedOutcome): void {
    assert(!this.#outcomes.read.has(row.key), "table: an outcome is remembered once");
    this.#outcomes.write.set(row.key, row);
  }

  oldestOutcome(): RememberedOutcome | undefined {
    const [oldest] = this.#outcomes.read.values();
    return oldest;
  }

  deleteOutcome({ key }: RememberedOutcome): void {
    this.#outcomes.write.delete(key);
  }

  session(id: number): SessionRow | undefined {
    return this.#sessions.read.get(id);
  }

  putSession(row: SessionRow): void {
    const sessions = this.#sessions.write;
    sessions.delete(row.id);
    sessions.set(row.id, row);
  }

  deleteSession(id: number): void {
    this.#sessions.write.delete(id);
  }

  oldestSession(): SessionRow | undefined {
    let oldest: SessionRow | undefined;
    for (const row of this.#sessions.read.values()) {
      if (oldest !== undefined && row.usedAt > oldest.usedAt) break;
      if (oldest === undefined || row.id < oldest.id) oldest = row;
    }
    return oldest;
  }

  sessionsUsedSince(): number {
    return this.oldestSession()?.usedAt ?? this.#totals.logTime;
  }

  setting(name: string): SettingRow | undefined {
    return this.#settings.read.get(name);
  }

  putSetting(row: SettingRow): void {
    this.#settings.write.set(row.name, row);
  }

  deleteSetting(name: string): void {
    this.#settings.write.delete(name);
  }

  /** In the order of the names' bytes. */
  settings(): ReadonlyMap<string, string> {
    const rows = [...this.#settings.read.values()].sort((a, b) => (inOrder(a.name, b.name) ? -1 : 1));
    return new Map(rows.map(({ name, value }) => [name, value]));
  }

  totals(): Totals {
    return this.#totals;
  }

  putTotals(totals: Totals): void {
    this.#totals = totals;
  }

  /** Must equal `totals().digest`. */
  digestOfRows(): Hash52 {
    return digestOfRows({
      counters: this.counters(),
      ids: this.#allMembers(),
      ends: this.#ends.read.values(),
      outcomes: this.#outcomes.read.values(),
      sessions: this.#sessions.read.values(),
      settings: this.#settings.read.values(),
    });
  }

  *#allMembers(): Generator<readonly [string, string]> {
    for (const [key, { ids }] of this.#members.read) {
      for (const id of ids) yield [key, id];
    }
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
