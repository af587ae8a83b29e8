/**
 * Packs outcomes into typed arrays to pass them between threads. That is ten times as fast as cloning the objects,
 * which takes a third of a millisecond for a full batch. Outcomes that do not fit the columns are cloned.
 */

import { assert, defined } from "../base/index.ts";
import type { Changed, ItemOutcome } from "./types.ts";

/** With fewer results than this, cloning the objects is faster than packing them. */
const RESULTS_MIN = 8;

/* The values of the `kinds` column. */

/**
 * A run of combined adds that all succeeded. It takes two rows: one with the result of the first add, and one with `by`
 * and the number of adds.
 */
const RUN = 0;
/** An outcome that is kept as an object in `others`. */
const OTHER = 1;
/** A successful command has the kind DONE plus its number of results. */
const DONE = 2;

interface OutcomeColumns {
  /** The number of items in each log entry. */
  readonly entries: readonly number[];
  /** The kind of each item's outcome: RUN, OTHER, or DONE and above. */
  readonly kinds: Int32Array<ArrayBuffer>;
  /** The outcomes of kind OTHER, which do not fit the columns, in order. */
  readonly others: readonly ItemOutcome[];
  /** The keys of all results, concatenated. `keyEnds` has the offset at which each key ends. */
  readonly keys: string;
  readonly keyEnds: Int32Array<ArrayBuffer>;
  readonly values: BigInt64Array<ArrayBuffer>;
  readonly revisions: Float64Array<ArrayBuffer>;
  readonly changed: Uint8Array<ArrayBuffer>;
}

export type PackedOutcomes = OutcomeColumns | { readonly plain: readonly (readonly ItemOutcome[])[] };

/** @param outcomes - for each entry, the outcome of each of its items. */
export function packOutcomes(outcomes: readonly (readonly ItemOutcome[])[]): PackedOutcomes {
  const results = outcomes.reduce(
    (sum, items) => sum + items.reduce((count, item) => count + rowsOf(item), 0),
    0,
  );
  if (results < RESULTS_MIN) return { plain: outcomes };
  const packer = new Packer(results);
  const kinds = outcomes.flatMap((items) => items.map((item) => packer.add(item)));
  return packer.take(
    outcomes.map(({ length }) => length),
    kinds,
  );
}

/** Reverses {@link packOutcomes}. */
export function unpackOutcomes(packed: PackedOutcomes): readonly (readonly ItemOutcome[])[] {
  if ("plain" in packed) return packed.plain;
  const rows = new Rows(packed);
  let item = 0;
  return packed.entries.map((length) => {
    const items: ItemOutcome[] = [];
    for (let at = 0; at < length; at++) {
      items.push(rows.outcome(defined(packed.kinds[item], "outcomes: each item has a kind")));
      item++;
    }
    return items;
  });
}

/** The number of rows that an outcome takes in the columns. */
function rowsOf(item: ItemOutcome): number {
  if (item.kind === "run") return isWhole(item) ? 2 : 0;
  return item.kind === "command" && isPlain(item) ? item.outcome.results.length : 0;
}

type Plain = { readonly outcome: { readonly results: readonly Changed[] } };

function isPlain(item: Extract<ItemOutcome, { kind: "command" }>): item is typeof item & Plain {
  const { outcome } = item;
  if (outcome.kind !== "done" || outcome.replayed) return false;
  if (outcome.session !== undefined || outcome.parts !== undefined) return false;
  return outcome.results.every(({ applied, expiresAt }) => applied === undefined && expiresAt === undefined);
}

/** Whether a run of combined adds fits the columns: all its adds succeeded, and the counter has no expiry. */
function isWhole({ refusal, first }: Extract<ItemOutcome, { kind: "run" }>): boolean {
  return refusal === undefined && first.expiresAt === undefined;
}

class Packer {
  #keys = "";
  readonly #others: ItemOutcome[] = [];
  readonly #keyEnds: Int32Array<ArrayBuffer>;
  readonly #values: BigInt64Array<ArrayBuffer>;
  readonly #revisions: Float64Array<ArrayBuffer>;
  readonly #changed: Uint8Array<ArrayBuffer>;
  #row = 0;

  constructor(results: number) {
    this.#keyEnds = new Int32Array(results);
    this.#values = new BigInt64Array(results);
    this.#revisions = new Float64Array(results);
    this.#changed = new Uint8Array(results);
  }

  /** Appends an outcome, and returns its value for the `kinds` column. */
  add(item: ItemOutcome): number {
    if (item.kind === "run" && isWhole(item)) {
      const { first, by, applied } = item;
      this.#addRow(first);
      this.#addRow({ key: "", value: by, revision: applied, changed: false });
      return RUN;
    }
    if (item.kind === "command" && isPlain(item)) {
      for (const result of item.outcome.results) this.#addRow(result);
      return DONE + item.outcome.results.length;
    }
    this.#others.push(item);
    return OTHER;
  }

  take(entries: readonly number[], kinds: readonly number[]): OutcomeColumns {
    assert(this.#row === this.#values.length, "outcomes: every row of the columns is filled");
    return {
      entries,
      kinds: Int32Array.from(kinds),
      others: this.#others,
      keys: this.#keys,
      keyEnds: this.#keyEnds,
      values: this.#values,
      revisions: this.#revisions,
      changed: this.#changed,
    };
  }

  #addRow({ key, value, revision, changed }: Changed): void {
    const at = this.#row++;
    this.#keys += key;
    this.#keyEnds[at] = this.#keys.length;
    this.#values[at] = value;
    this.#revisions[at] = revision;
    this.#changed[at] = changed ? 1 : 0;
  }
}

/** Reads the outcomes back from the columns, in order. */
class Rows {
  readonly #columns: OutcomeColumns;
  #row = 0;
  #keyStart = 0;
  #other = 0;

  constructor(columns: OutcomeColumns) {
    this.#columns = columns;
  }

  outcome(kind: number): ItemOutcome {
    if (kind === RUN) {
      const first = this.#next();
      const { value: by, revision: applied } = this.#next();
      return { kind: "run", first, by, applied, refusal: undefined };
    }
    if (kind === OTHER)
      return defined(
        this.#columns.others[this.#other++],
        "outcomes: each outcome of kind OTHER is in the list",
      );
    const results: Changed[] = [];
    for (let left = kind - DONE; left > 0; left--) results.push(this.#next());
    return { kind: "command", outcome: { kind: "done", results, replayed: false } };
  }

  #next(): Changed {
    const { keys, keyEnds, values, revisions, changed } = this.#columns;
    const at = this.#row++;
    const start = this.#keyStart;
    this.#keyStart = keyEnds[at] ?? start;
    return {
      key: keys.slice(start, this.#keyStart),
      value: values[at] ?? 0n,
      revision: revisions[at] ?? 0,
      changed: changed[at] === 1,
    };
  }
}
