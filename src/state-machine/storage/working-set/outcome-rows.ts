/** The outcomes that are remembered for idempotency keys. */

import { assert, crc32c, type Hash52, hash52 } from "../../../base/index.ts";
import type { RememberedOutcome } from "../../types.ts";
import { KeyIndex } from "../tables/key-index.ts";
import { decodeInteger, type Range, type StoredRows, type Table } from "../tables/table.ts";

export const OUTCOMES: Table<RememberedOutcome, OutcomeChanges, OutcomeRows> = {
  name: "outcomes",
  format: 1,
  schema: `CREATE TABLE outcomes (
    serial INTEGER PRIMARY KEY, key TEXT NOT NULL, fingerprint INTEGER NOT NULL, at INTEGER NOT NULL,
    outcome BLOB NOT NULL, hash INTEGER NOT NULL
  ) STRICT;`,
  columns: ["serial", "key", "fingerprint", "at", "outcome"],
  keyColumns: 1,
  hexColumn: "outcome",
  isPaged: true,
  isInsertOnly: true,
  count: ({ rememberedKeys }) => rememberedKeys,
  decode(columns) {
    const [, key, , , outcome] = columns;
    const serial = decodeInteger(columns[0]);
    const fingerprint = decodeInteger(columns[2]);
    const at = decodeInteger(columns[3]);
    if (serial === undefined || fingerprint === undefined || at === undefined) return undefined;
    if (typeof key !== "string" || !(outcome instanceof Uint8Array)) return undefined;
    return { key, fingerprint, at, serial, outcome };
  },
  hash: outcomeRowHash,
  open: (stored, { outcomeSerial }, { seed }) => new OutcomeRows(stored, outcomeSerial, seed),
  write({ firstSerial, keys, fingerprints, times, ends, bytes, deletedBelow, deleted }, writer) {
    // The new outcomes come first, because the deletions may include them.
    writer.put([...keys.keys()], (position, to) => {
      const row = {
        serial: firstSerial + position,
        key: keys[position] as string,
        fingerprint: fingerprints[position] as number,
        at: times[position] as number,
        outcome: bytes.subarray(ends[position - 1] ?? 0, ends[position]),
      };
      to.push(row.serial, row.key, row.fingerprint, row.at, row.outcome, outcomeRowHash(row));
    });
    writer.deleteUpTo(deletedBelow - 1);
    for (const serial of deleted) writer.delete(serial);
  },
};

const BY_SERIAL: Range<RememberedOutcome> = { table: OUTCOMES, equal: [], order: ["serial"] };

const HASH_TAG = 3;

export function outcomeRowHash(row: RememberedOutcome): Hash52 {
  const { key, fingerprint, at, serial, outcome } = row;
  return hash52([HASH_TAG, key, fingerprint, at, serial, outcome.length, crc32c(outcome)]);
}

interface OutcomeChanges {
  /** The serial of the first new outcome. The others follow without gaps. */
  readonly firstSerial: number;
  readonly keys: readonly string[];
  readonly fingerprints: readonly number[];
  readonly times: readonly number[];
  /** The offset in `bytes` at which each encoded outcome ends. */
  readonly ends: readonly number[];
  readonly bytes: Uint8Array;
  /** All outcomes with a lower serial are deleted. */
  readonly deletedBelow: number;
  /** The serials of other deleted outcomes. */
  readonly deleted: readonly number[];
}

/** The memory for an unflushed outcome, apart from its key and its bytes. */
const ROW_BYTES = 80;
/**
 * The index holds serials modulo this number. The remembered serials are always much closer together, because outcomes
 * expire oldest first and `Limits.capacity` limits their number.
 */
const SERIAL_MODULUS = 2 ** 30;

/** The changes that belong to one flush. New outcomes are kept in columns, which the flush can send as they are. */
class Changes {
  readonly firstSerial: number;
  readonly keys: string[] = [];
  readonly fingerprints: number[] = [];
  readonly times: number[] = [];
  readonly ends: number[] = [];
  buffer: Uint8Array = new Uint8Array(0);
  /** The serials of the outcomes that were deleted while an older outcome existed. */
  readonly deleted: Set<number> = new Set();
  bytes = 0;

  constructor(firstSerial: number) {
    this.firstSerial = firstSerial;
  }

  get nextSerial(): number {
    return this.firstSerial + this.keys.length;
  }

  add({ key, fingerprint, at, outcome }: RememberedOutcome): void {
    const start = this.#start(this.ends.length);
    const end = start + outcome.length;
    if (end > this.buffer.length) {
      const larger = new Uint8Array(2 * end);
      larger.set(this.buffer);
      this.buffer = larger;
    }
    this.buffer.set(outcome, start);
    this.keys.push(key);
    this.fingerprints.push(fingerprint);
    this.times.push(at);
    this.ends.push(end);
    this.bytes += ROW_BYTES + key.length + outcome.length;
  }

  row(serial: number): RememberedOutcome {
    const at = serial - this.firstSerial;
    return {
      key: this.keys[at] as string,
      fingerprint: this.fingerprints[at] as number,
      at: this.times[at] as number,
      serial,
      outcome: this.buffer.slice(this.#start(at), this.ends[at]),
    };
  }

  #start(position: number): number {
    return position === 0 ? 0 : (this.ends[position - 1] as number);
  }
}

export class OutcomeRows {
  readonly #stored: StoredRows;
  /**
   * Maps the idempotency key of every outcome to its serial. An SQLite index is not used, because random keys would
   * dirty a different page for each outcome.
   */
  readonly #index: KeyIndex;
  #dirty: Changes;
  #flushing: Changes;
  /** All outcomes with a lower serial are deleted. */
  #deletedBelow = 0;
  #oldest: RememberedOutcome | undefined;
  /** The stored outcomes that have been read ahead of `#oldest`, newest first. */
  #page: RememberedOutcome[] = [];

  /** @param latestSerial - `Totals.outcomeSerial`. */
  constructor(stored: StoredRows, latestSerial: number, seed: number) {
    this.#stored = stored;
    this.#index = new KeyIndex(seed);
    this.#dirty = new Changes(latestSerial + 1);
    this.#flushing = new Changes(latestSerial + 1);
    // This verifies every outcome. One with a damaged idempotency key would not be found, and a retry would count again.
    for (const { key, serial } of stored.all(OUTCOMES))
      this.#index.add(this.#index.hash(key), indexed(serial));
  }

  get dirtyRows(): number {
    return this.#dirty.keys.length + this.#dirty.deleted.size;
  }

  get unflushedBytes(): number {
    return this.#dirty.bytes + this.#flushing.bytes;
  }

  get bytes(): number {
    return this.unflushedBytes;
  }

  get(key: string): RememberedOutcome | undefined {
    const index = this.#index;
    const hash = index.hash(key);
    for (let bucket = index.next(hash, -1); bucket >= 0; bucket = index.next(hash, bucket)) {
      const latest = this.#dirty.nextSerial - 1;
      const serial = latest - ((indexed(latest) - index.value(bucket) + SERIAL_MODULUS) % SERIAL_MODULUS);
      const row =
        serial < this.#flushing.firstSerial
          ? this.#stored.existing(OUTCOMES, serial)
          : this.#unflushed(serial);
      if (row.key === key) return row;
    }
    return undefined;
  }

  /** Adds an outcome for a key that has none. The outcome's bytes are copied. */
  add(row: RememberedOutcome): void {
    assert(row.serial === this.#dirty.nextSerial, "outcomes: serials have no gaps");
    this.#dirty.add(row);
    this.#index.add(this.#index.hash(row.key), indexed(row.serial));
  }

  /** The outcome with the lowest serial. */
  oldest(): RememberedOutcome | undefined {
    while (this.#oldest === undefined && this.#index.size > 0) {
      const row = this.#nextRow();
      const isDeleted = this.#dirty.deleted.has(row.serial) || this.#flushing.deleted.has(row.serial);
      if (isDeleted) this.#deletedBelow = row.serial + 1;
      else this.#oldest = row;
    }
    return this.#oldest;
  }

  delete({ key, serial }: RememberedOutcome): void {
    this.#index.remove(this.#index.hash(key), indexed(serial));
    if (serial === this.#oldest?.serial) {
      this.#oldest = undefined;
      this.#deletedBelow = serial + 1;
    } else {
      this.#dirty.deleted.add(serial);
      this.#dirty.bytes += ROW_BYTES;
    }
  }

  beginFlush(): OutcomeChanges {
    this.#flushing = this.#dirty;
    this.#dirty = new Changes(this.#flushing.nextSerial);
    const { firstSerial, keys, fingerprints, times, ends, buffer, deleted } = this.#flushing;
    const bytes = buffer.slice(0, ends.at(-1) ?? 0);
    const deletedBelow = this.#deletedBelow;
    return { firstSerial, keys, fingerprints, times, ends, bytes, deletedBelow, deleted: [...deleted] };
  }

  endFlush(): void {
    // The page may have outcomes that the flush has deleted, and those deletions are forgotten now.
    if (this.#flushing.deleted.size > 0) this.#page = [];
    this.#flushing = new Changes(this.#dirty.firstSerial);
  }

  /** The first outcome from `#deletedBelow` on, including outcomes whose deletion has not been flushed. */
  #nextRow(): RememberedOutcome {
    const { firstSerial } = this.#flushing;
    if (this.#deletedBelow >= firstSerial) return this.#unflushed(this.#deletedBelow);
    if (this.#page.length === 0)
      this.#page = this.#stored
        .range(BY_SERIAL, [this.#deletedBelow - 1])
        .filter(({ serial }) => serial < firstSerial)
        .reverse();
    return this.#page.pop() ?? this.#unflushed(firstSerial);
  }

  #unflushed(serial: number): RememberedOutcome {
    assert(serial < this.#dirty.nextSerial, "outcomes: each indexed outcome is stored or in memory");
    return (serial < this.#dirty.firstSerial ? this.#flushing : this.#dirty).row(serial);
  }
}

/** The value that stands for a serial in the index, which takes only positive 32-bit integers. */
function indexed(serial: number): number {
  return (serial & (SERIAL_MODULUS - 1)) + 1;
}
