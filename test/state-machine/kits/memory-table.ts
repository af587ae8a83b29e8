/** The real working set over a fake disk, flushed after each entry, with methods that let tests inspect its rows. */

import type { Hash52 } from "../../../src/base/index.ts";
import {
  COUNTERS,
  type CounterRow,
  EMPTY_TOTALS,
  EXPIRIES,
  type ExpiryRow,
  GENERATION,
  idSetName,
  type RememberedOutcome,
  type SessionRow,
  type SubjectKeys,
  type Totals,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import { IDS } from "../../../src/state-machine/storage/counter-rows/id-rows.ts";
import { SESSIONS } from "../../../src/state-machine/storage/working-set/session-rows.ts";
import { MemoryDisk } from "./memory-disk.ts";
import { memorySubjectKeys } from "./subject-keys.ts";

export class MemoryTable extends WorkingSet {
  readonly #disk: MemoryDisk;

  constructor(disk: MemoryDisk = new MemoryDisk(), totals: Totals = EMPTY_TOTALS) {
    super(disk, totals, { bytesMax: Number.POSITIVE_INFINITY, seed: 1 });
    this.#disk = disk;
  }

  override putTotals(totals: Totals): void {
    super.putTotals(totals);
    this.#disk.write(this.beginFlush());
    this.endFlush();
  }

  clone(): MemoryTable {
    return new MemoryTable(this.#disk.clone(), this.totals());
  }

  /** A counter without its expiry, even if it has expired. */
  counter(key: string): CounterRow | undefined {
    return this.#disk.get(COUNTERS, key);
  }

  counters(): Iterable<CounterRow> {
    return this.#disk.all(COUNTERS);
  }

  /** All counters as readers see them. */
  shown(withSmall = false): CounterRow[] {
    return [...this.counters()].flatMap(({ key }) => (withSmall ? this.readKey(key) : this.read(key)) ?? []);
  }

  hasId(set: string, id: string): boolean {
    return this.#disk.get(IDS, set, id) !== undefined;
  }

  expiry(key: string): number | undefined {
    return this.#disk.get(EXPIRIES, key, "")?.at;
  }

  hold(set: string, id: string): ExpiryRow | undefined {
    return this.#disk.get(EXPIRIES, set, id);
  }

  /** The holds of a counter, sorted by ID. */
  holds(key: string): readonly ExpiryRow[] {
    const set = idSetName(key, this.generation(key));
    return [...this.#disk.all(EXPIRIES)].filter((row) => row.key === set && row.hold !== undefined);
  }

  generation(key: string): ExpiryRow | undefined {
    return this.#disk.get(EXPIRIES, key, GENERATION);
  }

  outcome(key: string): RememberedOutcome | undefined {
    return this.outcomeRows.get(key);
  }

  session(id: number): SessionRow | undefined {
    return this.#disk.get(SESSIONS, id);
  }

  settings(): ReadonlyMap<string, string> {
    return this.settingRows.all();
  }

  subjectKeys(): SubjectKeys {
    return memorySubjectKeys(this.#disk);
  }

  /** See `MemoryDisk.search`. */
  search(text: string): string[] {
    return this.#disk.search(text);
  }

  /** Must equal `totals().digest`. */
  digestOfRows(): Hash52 {
    return this.#disk.digestOfRows();
  }
}
