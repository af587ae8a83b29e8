/**
 * The amounts that a counter has recorded and holds under each named label. The rows have the name of the counter's set of IDs, and
 * are removed with those IDs. A sum of nothing has no row.
 *
 *     NAME=VALUE   used, held, reference   0 until an event has the label's text (see event-log/label-references.ts)
 *     NAME=        used, 0, 0              all values of the name together, from which the part `null` follows
 */

import { digestAdd, digestRemove, type Hash52, hash52 } from "../../../base/index.ts";
import { labelName } from "../../labels.ts";
import { type LabelSum, NO_LABEL_SUM, type Totals } from "../../types.ts";
import { wireInt64 } from "../encoding/wire.ts";
import { type KeyedChanges, KeyedRows, type KeyedTable, keyedTable } from "../tables/keyed-rows.ts";
import type { Digest } from "../tables/packed-rows.ts";
import { type CachedSet, SetCache } from "../tables/set-cache.ts";
import { decodeInteger, type StoredRows, type WorkingSetOptions } from "../tables/table.ts";

/** The amounts are text, because they can exceed 64 bits. */
type Values = [used: string, held: string, reference: number];

const INTEGER = /^(?:0|-?[1-9]\d*)$/;
/** The memory of a row's values, and of a cached sum. */
const VALUE_BYTES = 112;
const SUM_BYTES = 160;
/** The share of the working set's memory for the cache. The default of 128 MiB then covers 130,000 sums. */
const CACHE_SHARE = 1 / 4;

const ROWS: KeyedTable<Values> = keyedTable<Values>({
  name: "label_sums",
  format: 7,
  schema: `CREATE TABLE label_sums (
    key TEXT NOT NULL, label TEXT NOT NULL, used TEXT NOT NULL, held TEXT NOT NULL, reference INTEGER NOT NULL,
    hash INTEGER NOT NULL, PRIMARY KEY (key, label)
  ) STRICT, WITHOUT ROWID;`,
  columns: ["key", "label", "used", "held", "reference"],
  decodeValues([used, held, number]) {
    const reference = decodeInteger(number);
    return isInteger(used) && isInteger(held) && reference !== undefined
      ? [used, held, reference]
      : undefined;
  },
  valueBytes: () => VALUE_BYTES,
  hash: ({ set, id, values }) => decodeSum(set, id, values).hash,
});

export const LABEL_SUMS: Omit<KeyedTable<Values>, "open"> & {
  open(stored: StoredRows, totals: Totals, options: WorkingSetOptions): LabelSumRows;
} = { ...ROWS, open: (stored, _, options) => new LabelSumRows(stored, options) };

interface CachedSum {
  readonly label: string;
  used: bigint;
  held: bigint;
  reference: number;
  isNothing: boolean;
  /** 0 for a sum of nothing. */
  hash: Hash52;
  hasRow: boolean;
  /** Whether the row lacks a change. */
  isDirty: boolean;
  /** The sum of the label's name, once it has been needed. */
  ofName: CachedSum | undefined;
}

/** A sum changes in the cache, and gets its row only when a flush or a page needs it. A busy project's sum changes in every entry. */
export class LabelSumRows extends KeyedRows<Values> {
  readonly #cache: SetCache<CachedSum>;
  readonly #dirty = new Map<string, CachedSum[]>();
  #dirtySums = 0;

  constructor(stored: StoredRows, { bytesMax }: WorkingSetOptions) {
    super(LABEL_SUMS, stored);
    this.#cache = new SetCache(bytesMax * CACHE_SHARE);
  }

  override get dirtyRows(): number {
    return super.dirtyRows + this.#dirtySums;
  }

  override get unflushedBytes(): number {
    return super.unflushedBytes + this.#dirtySums * VALUE_BYTES;
  }

  override get bytes(): number {
    return this.unflushedBytes + this.#cache.bytes;
  }

  override get mayHaveRows(): boolean {
    return super.mayHaveRows || this.#dirtySums > 0;
  }

  /** The result is valid until the next change. */
  sum(set: string, label: string): LabelSum {
    return this.#open(set).get(label) ?? NO_LABEL_SUM;
  }

  /** Adds amounts to labels, and updates the digest. Returns the number of new rows. */
  addAll(totals: Digest, set: string, changes: ReadonlyMap<string, LabelSum>): number {
    const sums = this.#open(set);
    let added = 0;
    for (const [label, { used, held }] of changes) {
      if (used === 0n && held === 0n) continue;
      const sum = openSum(sums, label);
      added += this.#change(totals, set, sum, used, held);
      if (used === 0n) continue;
      sum.ofName ??= openSum(sums, nameId(labelName(label)));
      added += this.#change(totals, set, sum.ofName, used, 0n);
    }
    return added;
  }

  /** See `ShareLabel`. The result is valid until the next call of another method. */
  shareLabels(totals: Digest, set: string): (label: string, own: number) => number | undefined {
    const sums = this.#open(set);
    return (label, own) => {
      const sum = sums.get(label);
      if (sum === undefined || sum.isNothing) return undefined;
      if (sum.reference !== 0) return sum.reference;
      sum.reference = own;
      this.#rehash(totals, set, sum);
      return undefined;
    };
  }

  /** The usage that has any value for this name. */
  usedWithName(set: string, name: string): bigint {
    return this.sum(set, nameId(name)).used;
  }

  /** The recorded amounts of a name's first `limit` values after `after`. A value that only has holds has the amount 0. */
  listValues(set: string, name: string, after: string, limit: number): [value: string, used: bigint][] {
    const prefix = nameId(name);
    this.#storeSet(set);
    return this.pageWithPrefix(set, prefix, after, limit).map(({ id, values: [used] }) => [
      id.slice(prefix.length),
      BigInt(used),
    ]);
  }

  /** Removes at most `limit` rows of a set. Returns the number removed. */
  removeLowest(totals: Digest, set: string, limit: number): number {
    this.#storeSet(set);
    this.#cache.forget(set);
    return this.deleteLowest(set, limit, (id, values) => {
      totals.digest = digestRemove(totals.digest, ROWS.hash({ set, id, values }));
    });
  }

  override beginFlush(): KeyedChanges {
    this.#storeAll();
    return super.beginFlush();
  }

  #open(set: string): CachedSet<CachedSum> {
    if (this.#cache.isFull) {
      this.#storeAll();
      this.#cache.clear();
    }
    return this.#cache.find(set) ?? this.#load(set);
  }

  #load(set: string): CachedSet<CachedSum> {
    return this.#cache.add(set, {
      get: (label) => {
        const values = this.get(set, label);
        return values && decodeSum(set, label, values);
      },
      page: (after, limit) =>
        this.page(set, after, limit).map(({ id, values }) => [id, decodeSum(set, id, values)]),
      bytes: () => SUM_BYTES,
    });
  }

  /** Returns 1 if the sum was nothing before, and otherwise 0. */
  #change(totals: Digest, set: string, sum: CachedSum, used: bigint, held: bigint): number {
    const wasNothing = sum.isNothing;
    // Each addition allocates a bigint, which the cache would keep alive.
    if (used !== 0n) sum.used += used;
    if (held !== 0n) sum.held += held;
    sum.isNothing = sum.used === 0n && sum.held === 0n;
    if (sum.isNothing) sum.reference = 0;
    this.#rehash(totals, set, sum);
    return Number(wasNothing);
  }

  #rehash(totals: Digest, set: string, sum: CachedSum): void {
    const hash = sum.isNothing ? 0 : hashSum(set, sum);
    totals.digest = digestAdd(digestRemove(totals.digest, sum.hash), hash);
    sum.hash = hash;
    if (sum.isDirty) return;
    sum.isDirty = true;
    this.#dirty.getOrInsert(set, []).push(sum);
    this.#dirtySums++;
  }

  #storeSet(set: string): void {
    for (const sum of this.#dirty.get(set) ?? []) {
      if (!sum.isNothing) this.add(set, sum.label, `${sum.used}`, `${sum.held}`, sum.reference);
      else if (sum.hasRow) this.delete(set, sum.label);
      sum.hasRow = !sum.isNothing;
      sum.isDirty = false;
      this.#dirtySums--;
    }
    this.#dirty.delete(set);
  }

  #storeAll(): void {
    for (const set of this.#dirty.keys()) this.#storeSet(set);
  }
}

const nameId = (name: string): string => `${name}=`;

function isInteger(column: unknown): column is string {
  return typeof column === "string" && INTEGER.test(column);
}

function openSum(sums: CachedSet<CachedSum>, label: string): CachedSum {
  const known = sums.get(label);
  if (known !== undefined) return known;
  const sum = createSum(label);
  sums.put(label, sum);
  return sum;
}

function createSum(label: string): CachedSum {
  return {
    label,
    used: 0n,
    held: 0n,
    reference: 0,
    isNothing: true,
    hash: 0,
    hasRow: false,
    isDirty: false,
    ofName: undefined,
  };
}

function decodeSum(set: string, label: string, [used, held, reference]: Values): CachedSum {
  const sum = createSum(label);
  sum.used = BigInt(used);
  sum.held = BigInt(held);
  sum.reference = reference;
  sum.isNothing = false;
  sum.hasRow = true;
  sum.hash = hashSum(set, sum);
  return sum;
}

function hashSum(set: string, { label, used, held, reference }: CachedSum): Hash52 {
  return hash52(["label_sums", set, label, toPart(used), toPart(held), reference]);
}

/** `hash52` takes no negative numbers, and formatting every amount would be slow. */
function toPart(amount: bigint): number | string {
  const number = wireInt64(amount);
  return typeof number === "number" && number >= 0 ? number : `${amount}`;
}
