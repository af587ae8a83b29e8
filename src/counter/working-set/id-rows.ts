/** The deduplication (`once`) IDs of counters: the stored sets together with their unflushed changes. */

import { ownerOf } from "../id-sets.ts";
import { compareKeys } from "../key-order.ts";
import type { IdChanges, StoredRows } from "./stored-rows.ts";

/** The memory for an unflushed ID and for a set with unflushed changes, apart from their text. */
const ID_BYTES = 80;
const SET_BYTES = 320;
/** IDs are deleted in pages of this size, so that deleting a million needs no more memory than deleting a few. */
const PAGE_IDS = 1_000;

/** The changes of one set that belong to one flush. */
interface SetChanges {
  /** True for an added ID, false for a deleted one. These changes are later than `deletedUpTo`. */
  readonly ids: Map<string, boolean>;
  /** The set's earlier IDs up to and including this one are deleted. "" deletes nothing, because no ID is empty. */
  deletedUpTo: string;
  /** The added IDs, highest first, without those that `deleteLowest` has passed. Sorted on demand. */
  sorted: string[] | undefined;
}

/** The changes that belong to one flush. */
class Changes {
  readonly sets: Map<string, SetChanges> = new Map();
  /** For each counter, the names of its changed sets that have a generation number. */
  readonly numberedSets: Map<string, string[]> = new Map();
  rows = 0;
  bytes = 0;

  open(set: string): SetChanges {
    const known = this.sets.get(set);
    if (known !== undefined) return known;
    const changes = { ids: new Map(), deletedUpTo: "", sorted: undefined };
    this.sets.set(set, changes);
    this.rows++;
    this.bytes += SET_BYTES + set.length;
    const owner = ownerOf(set);
    if (owner !== set) this.numberedSets.set(owner, [...(this.numberedSets.get(owner) ?? []), set]);
    return changes;
  }
}

export class IdRows {
  readonly #stored: StoredRows;
  #dirty = new Changes();
  #flushing = new Changes();
  /** False in a cluster that has never used `once`, which saves a read from the disk for each deleted counter. */
  #mayHaveIds: boolean;

  constructor(stored: StoredRows) {
    this.#stored = stored;
    this.#mayHaveIds = stored.hasIds();
  }

  get dirtyRows(): number {
    return this.#dirty.rows;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + this.#flushing.bytes;
  }

  /** @param set - the name of a counter's set of IDs (see `idSetName`). */
  has(set: string, id: string): boolean {
    return this.#mayHaveIds && (this.#unflushed(set, id) ?? this.#stored.hasId(set, id));
  }

  add(set: string, id: string): void {
    this.#mayHaveIds = true;
    this.#change(set, id, true);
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
      yield* this.#stored.idSets(`${set}\0`, next);
      set = next;
    }
  }

  /** Deletes up to `limit` IDs of a set, lowest first, and calls `onDelete` for each. Returns how many it deleted. */
  deleteLowest(set: string, limit: number, onDelete: (id: string) => void): number {
    let deleted = 0;
    while (this.#mayHaveIds && deleted < limit) {
      const wanted = Math.min(limit - deleted, PAGE_IDS);
      const ids = this.#lowest(set, wanted);
      const last = ids.at(-1);
      if (last === undefined) break;
      const changes = this.#dirty.open(set);
      if (compareKeys(last, changes.deletedUpTo) > 0) changes.deletedUpTo = last;
      for (const id of ids) {
        changes.ids.delete(id);
        onDelete(id);
      }
      deleted += ids.length;
      if (ids.length < wanted) break;
    }
    return deleted;
  }

  beginFlush(): IdChanges {
    this.#flushing = this.#dirty;
    this.#dirty = new Changes();
    const flush: Record<keyof IdChanges, string[]> = { deletedUpTo: [], deleted: [], added: [] };
    for (const [set, { ids, deletedUpTo }] of this.#flushing.sets) {
      if (deletedUpTo !== "") flush.deletedUpTo.push(set, deletedUpTo);
      for (const [id, isAdded] of ids) (isAdded ? flush.added : flush.deleted).push(set, id);
    }
    return flush;
  }

  endFlush(): void {
    this.#flushing = new Changes();
  }

  #change(set: string, id: string, isAdded: boolean): void {
    const changes = this.#dirty.open(set);
    if (changes.ids.size > 0) this.#dirty.rows++;
    changes.ids.set(id, isAdded);
    changes.sorted = undefined;
    this.#dirty.bytes += ID_BYTES + id.length;
  }

  /** Whether the unflushed changes have added or deleted an ID; undefined if the disk is up to date for this ID. */
  #unflushed(set: string, id: string): boolean | undefined {
    return isAdded(this.#dirty.sets.get(set), id) ?? isAdded(this.#flushing.sets.get(set), id);
  }

  /** The lowest `limit` IDs of a set, in order. */
  #lowest(set: string, limit: number): readonly string[] {
    const found = new Set<string>();
    let after = "";
    for (const changes of [this.#dirty.sets.get(set), this.#flushing.sets.get(set)]) {
      if (changes === undefined) continue;
      if (compareKeys(changes.deletedUpTo, after) > 0) after = changes.deletedUpTo;
      for (const id of this.#lowestAdded(set, changes, limit)) found.add(id);
    }
    for (let wanted = limit; wanted > 0; ) {
      const page = this.#stored.ids(set, after, limit);
      for (const id of page) {
        if (this.#unflushed(set, id) === false) continue;
        found.add(id);
        wanted--;
      }
      if (page.length < limit) break;
      after = page.at(-1) as string;
    }
    return [...found].sort(compareKeys).slice(0, limit);
  }

  /** The lowest `limit` IDs that were added in `changes`, and have not been deleted since. */
  #lowestAdded(set: string, changes: SetChanges, limit: number): readonly string[] {
    changes.sorted ??= [...changes.ids.keys()].sort((a, b) => compareKeys(b, a));
    const { sorted } = changes;
    const found: string[] = [];
    while (found.length < limit && sorted.length > 0) {
      const id = sorted.pop() as string;
      if (this.#unflushed(set, id) === true) found.push(id);
    }
    // Put back only the IDs that still exist, so that later calls do not pass the deleted ones again.
    sorted.push(...found.toReversed());
    return found;
  }
}

function isAdded(changes: SetChanges | undefined, id: string): boolean | undefined {
  if (changes === undefined) return undefined;
  const isInRange = changes.deletedUpTo !== "" && compareKeys(id, changes.deletedUpTo) <= 0;
  return changes.ids.get(id) ?? (isInRange ? false : undefined);
}
