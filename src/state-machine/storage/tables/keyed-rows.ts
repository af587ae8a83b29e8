/**
 * Tables of rows that belong to a key. The rows of one key form a set, in which each row has an ID and any number of
 * values. A set is sorted by ID, and can be deleted gradually. Its name is the key, with the generation if the key has
 * one (see `idSetName`).
 */

import { defined } from "../../../base/index.ts";
import { compareKeys } from "../../keys.ts";
import { IdOrder } from "./id-order.ts";
import { ownerOf } from "./id-sets.ts";
import {
  type Columns,
  type ColumnValue,
  type Range,
  type StoredRows,
  sortedPositions,
  type Table,
} from "./table.ts";

type AnyValues = readonly ColumnValue[];

interface KeyedRow<Values> {
  readonly set: string;
  /** Never empty. */
  readonly id: string;
  readonly values: Values;
}

interface KeyedDeclaration<Values>
  extends Pick<Table<KeyedRow<Values>>, "name" | "format" | "schema" | "hasBigints" | "count" | "hash"> {
  readonly columns: readonly [set: string, id: string, ...values: string[]];
  /** Decodes the columns after the ID, as they are stored or as they were added. Returns undefined if one has the wrong type. */
  decodeValues(columns: Columns): Values | undefined;
  /** The estimated memory of a row's values. */
  valueBytes(values: Values): number;
}

export type KeyedTable<Values extends AnyValues> = Table<KeyedRow<Values>, KeyedChanges, KeyedRows<Values>> &
  KeyedDeclaration<Values>;

export interface KeyedChanges {
  /** Pairs of a set and an ID. The rows of the set are deleted up to and including the ID. */
  readonly deletedUpTo: string[];
  /** Pairs of a set and an ID. */
  readonly deleted: string[];
  /** The sets and IDs of the rows that were added or replaced. */
  readonly sets: string[];
  readonly ids: string[];
  /** The values of all these rows in one list, which is faster to clone than a list for each row. */
  readonly values: ColumnValue[];
}

export function keyedTable<Values extends AnyValues>(
  declaration: KeyedDeclaration<Values>,
): KeyedTable<Values> {
  const width = declaration.columns.length - 2;
  const table: KeyedTable<Values> = {
    ...declaration,
    keyColumns: 2,
    decode(columns) {
      const [set, id] = columns;
      const values = table.decodeValues(columns.slice(2));
      return typeof set === "string" && typeof id === "string" ? values && { set, id, values } : undefined;
    },
    open: (stored) => new KeyedRows(table, stored),
    write({ deletedUpTo, deleted, sets, ids, values }, writer) {
      for (let at = 0; at < deletedUpTo.length; at += 2)
        writer.deleteUpTo(deletedUpTo[at], deletedUpTo[at + 1]);
      for (let at = 0; at < deleted.length; at += 2) writer.delete(deleted[at], deleted[at + 1]);
      writer.put(sortedPositions(sets, ids), (at, to) => {
        const own = defined(
          table.decodeValues(values.slice(at * width, (at + 1) * width)),
          "flush: values decode",
        );
        const row = { set: sets[at] as string, id: ids[at] as string, values: own };
        to.push(row.set, row.id, ...row.values, table.hash(row));
      });
    },
  };
  return table;
}

/** The memory for an unflushed ID and for a set with unflushed changes, apart from their text. */
const ID_BYTES = 80;
const SET_BYTES = 320;
/** IDs are deleted in pages of this size, so that deleting a million needs no more memory than deleting a few. */
const PAGE_IDS = 1_000;
/** Most prefixes have fewer IDs than this. */
const FIRST_PAGE_IDS = 16;

/** The changes of one set that belong to one flush. */
interface SetChanges<Values> {
  /** The values of an added row, or false for a deleted row. These changes are later than `deletedUpTo`. */
  readonly ids: Map<string, Values | false>;
  /** The set's earlier IDs up to and including this one are deleted. "" deletes nothing, because no ID is empty. */
  deletedUpTo: string;
  /** The order of the added IDs. Undefined until the set is read in order. */
  order: IdOrder | undefined;
}

class Changes<Values> {
  readonly sets: Map<string, SetChanges<Values>> = new Map();
  /** For each counter, the names of its changed sets that have a generation number. */
  readonly numberedSets: Map<string, string[]> = new Map();
  rows = 0;
  bytes = 0;

  open(set: string): SetChanges<Values> {
    const known = this.sets.get(set);
    if (known !== undefined) return known;
    const changes = { ids: new Map(), deletedUpTo: "", order: undefined };
    this.sets.set(set, changes);
    this.rows++;
    this.bytes += SET_BYTES + set.length;
    const owner = ownerOf(set);
    if (owner !== set) this.numberedSets.set(owner, [...(this.numberedSets.get(owner) ?? []), set]);
    return changes;
  }
}

export class KeyedRows<Values extends AnyValues> {
  protected readonly table: KeyedTable<Values>;
  readonly #byId: Range<KeyedRow<Values>>;
  readonly #bySet: Range<KeyedRow<Values>>;
  readonly #stored: StoredRows;
  #dirty = new Changes<Values>();
  #flushing = new Changes<Values>();
  /** For a set and an ID, a later ID up to which all stored rows have unflushed changes, and need not be read again. */
  readonly #skipped = new Map<string, string>();
  /** False in a cluster that has never used this table, which saves a read from the disk for each deleted counter. */
  #mayHaveIds: boolean;

  constructor(table: KeyedTable<Values>, stored: StoredRows) {
    const [set, id] = table.columns;
    this.table = table;
    this.#byId = { table, equal: [set], order: [id] };
    this.#bySet = { table, equal: [], order: [set], hasEnd: true };
    this.#stored = stored;
    this.#mayHaveIds = stored.hasRows(table);
  }

  get mayHaveRows(): boolean {
    return this.#mayHaveIds;
  }

  get dirtyRows(): number {
    return this.#dirty.rows;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + this.#flushing.bytes;
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  get(set: string, id: string): Values | undefined {
    if (!this.#mayHaveIds) return undefined;
    return (this.#unflushed(set, id) ?? this.read(set, id)) || undefined;
  }

  protected read(set: string, id: string): Values | undefined {
    return this.#stored.get(this.table, set, id)?.values;
  }

  has(set: string, id: string): boolean {
    return this.get(set, id) !== undefined;
  }

  /** Replaces an existing row with this ID. */
  add(set: string, id: string, ...values: Values): void {
    this.#mayHaveIds = true;
    this.#change(set, id, values);
    this.#dirty.bytes += this.table.valueBytes(values);
  }

  delete(set: string, id: string): void {
    this.#change(set, id, false);
  }

  /**
   * The names of a counter's sets that sort before the set `before`, in order. Some of the sets may be empty. The stored
   * names are read on demand, because a counter that is deleted often during a long cleanup can have thousands of sets.
   */
  *setsBefore(key: string, before: string): Generator<string> {
    const numbered = [this.#dirty, this.#flushing].flatMap(({ numberedSets }) => numberedSets.get(key) ?? []);
    const changed = [...new Set(numbered)].filter((set) => compareKeys(set, before) < 0).sort(compareKeys);
    let set = key;
    for (const next of [...changed, before]) {
      yield set;
      for (;;) {
        const [row] = this.#stored.range(this.#bySet, [set, next], 1);
        if (row === undefined) break;
        set = row.set;
        yield set;
      }
      set = next;
    }
  }

  /** The first `limit` rows of a set whose IDs sort after `after`. */
  page(set: string, after: string, limit: number): readonly KeyedRow<Values>[] {
    if (!this.#mayHaveIds) return [];
    const added: KeyedRow<Values>[] = [];
    let start = after;
    for (const changes of [this.#dirty.sets.get(set), this.#flushing.sets.get(set)]) {
      if (changes === undefined) continue;
      start = laterId(start, changes.deletedUpTo);
      changes.order ??= new IdOrder(addedIds(changes));
      for (const id of changes.order.page(after, limit, (one) => Boolean(this.#unflushed(set, one))))
        added.push({ set, id, values: this.#unflushed(set, id) as Values });
    }
    return this.#withStored(added, set, start, limit);
  }

  /** The first `limit` rows of a set whose IDs begin with `prefix`, and sort after `prefix + after`. */
  pageWithPrefix(set: string, prefix: string, after: string, limit: number): readonly KeyedRow<Values>[] {
    let rows: readonly KeyedRow<Values>[] = [];
    // A page continues into the rows of other prefixes, so it grows only while it finds more.
    for (
      let length = Math.min(FIRST_PAGE_IDS, limit);
      length > 0;
      length = Math.min(4 * length, limit - rows.length)
    ) {
      const page = this.page(set, rows.at(-1)?.id ?? prefix + after, length);
      const own = page.filter(({ id }) => id.startsWith(prefix));
      rows = rows.concat(own);
      if (own.length < length) break;
    }
    return rows;
  }

  /** Deletes up to `limit` IDs of a set, lowest first, and calls `onDelete` for each. Returns how many it deleted. */
  deleteLowest(set: string, limit: number, onDelete: (id: string, values: Values) => void): number {
    let deleted = 0;
    while (this.#mayHaveIds && deleted < limit) {
      const wanted = Math.min(limit - deleted, PAGE_IDS);
      const rows = this.page(set, "", wanted);
      const last = rows.at(-1)?.id;
      if (last === undefined) break;
      const changes = this.#dirty.open(set);
      if (compareKeys(last, changes.deletedUpTo) > 0) changes.deletedUpTo = last;
      for (const { id, values } of rows) {
        changes.ids.delete(id);
        onDelete(id, values);
      }
      deleted += rows.length;
      if (rows.length < wanted) break;
    }
    return deleted;
  }

  beginFlush(): KeyedChanges {
    this.#flushing = this.#dirty;
    this.#dirty = new Changes<Values>();
    const flush: KeyedChanges = { deletedUpTo: [], deleted: [], sets: [], ids: [], values: [] };
    for (const [set, { ids, deletedUpTo }] of this.#flushing.sets) {
      if (deletedUpTo !== "") flush.deletedUpTo.push(set, deletedUpTo);
      for (const [id, values] of ids) {
        if (values === false) flush.deleted.push(set, id);
        else {
          flush.sets.push(set);
          flush.ids.push(id);
          flush.values.push(...values);
        }
      }
    }
    return flush;
  }

  endFlush(): void {
    this.#skipped.clear();
    this.#flushing = new Changes<Values>();
  }

  #change(set: string, id: string, values: Values | false): void {
    const changes = this.#dirty.open(set);
    if (changes.ids.size > 0) this.#dirty.rows++;
    if (changes.order !== undefined && values && !changes.ids.get(id)) changes.order.add(id);
    changes.ids.set(id, values);
    this.#dirty.bytes += ID_BYTES + id.length;
  }

  /** The latest unflushed change of a row; undefined if the disk is up to date for this ID. */
  #unflushed(set: string, id: string): Values | false | undefined {
    return findChange(this.#dirty.sets.get(set), id) ?? findChange(this.#flushing.sets.get(set), id);
  }

  /** The lowest `limit` rows among `added` and the stored rows after the ID `start`. */
  #withStored(
    added: readonly KeyedRow<Values>[],
    set: string,
    start: string,
    limit: number,
  ): KeyedRow<Values>[] {
    const found = new Map(added.map((row) => [row.id, row]));
    let after = start;
    let lastFound = start;
    for (let wanted = limit, length = limit; wanted > 0; length = Math.min(2 * length, PAGE_IDS)) {
      const page = this.#stored.range(this.#byId, [set, after], length);
      for (const { id, values } of page) {
        const latest = this.#unflushed(set, id);
        if (latest === false) continue;
        found.set(id, { set, id, values: latest ?? values });
        lastFound = id;
        wanted--;
      }
      if (page.length < length || wanted <= 0) break;
      const from = JSON.stringify([set, lastFound]);
      after = laterId(page.at(-1)?.id ?? after, this.#skipped.get(from) ?? "");
      this.#skipped.set(from, after);
    }
    return [...found.values()].sort((a, b) => compareKeys(a.id, b.id)).slice(0, limit);
  }
}

function addedIds<Values>({ ids }: SetChanges<Values>): readonly string[] {
  const added: string[] = [];
  for (const [id, values] of ids) if (values) added.push(id);
  return added;
}

function laterId(a: string, b: string): string {
  return compareKeys(a, b) > 0 ? a : b;
}

function findChange<Values>(changes: SetChanges<Values> | undefined, id: string): Values | false | undefined {
  if (changes === undefined) return undefined;
  const isInRange = changes.deletedUpTo !== "" && compareKeys(id, changes.deletedUpTo) <= 0;
  return changes.ids.get(id) ?? (isInRange ? false : undefined);
}
