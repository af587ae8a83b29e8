/**
 * The state of a running process: the real working set over the state file of a simulated disk. Like `StateDatabase`
 * and `FlushSchedule`, it writes changes back in the background. A write-back begins, reaches the disk and ends at
 * three different times, and entries are applied and queries answered in between.
 */

import { defined, type Prng } from "../../../src/base/index.ts";
import type { Entry, Index, SnapshotMeta } from "../../../src/raft/index.ts";
import {
  applyPayload,
  type Background,
  decodePayload,
  type Flush,
  findBackground,
  type ItemOutcome,
  isStateQuery,
  type Limits,
  runQuery,
  type StoredRows,
  TABLES,
  type Totals,
  WorkingSet,
} from "../../../src/state-machine/index.ts";
import type { Query, QueryAnswer } from "../../../src/store/index.ts";
import { checkContracts } from "../../state-machine/kits/contracts.ts";
import type { Profile } from "./profile.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { StateMeta } from "./state-file.ts";

/** The events of a state that count toward coverage. */
export const STATE_EVENTS = [
  "evictions",
  "counters read from the disk",
  "counters read from the disk during a write-back",
  "entries applied before a write-back reached the disk",
  "entries applied after a write-back reached the disk",
  "queries during a write-back",
  "applies that waited for memory",
  "scans and snapshots that waited for a write-back",
  "crashes with unflushed rows",
  "crashes before a write-back reached the disk",
  "crashes after a write-back reached the disk",
] as const;

/** Each step of a write-back has this chance to be slow, and then takes up to `SLOW_FACTOR` times as long. */
const CHANCE_OF_SLOW_STEP = 0.05;
const SLOW_FACTOR = 30;

export interface StateSettings extends Pick<Profile, "cacheBytes" | "writeBackDelayMs" | "writeBackMs"> {
  /** A separate random stream, so that write-backs do not change the node's other random choices. */
  readonly prng: Prng;
  readonly count: (event: (typeof STATE_EVENTS)[number]) => void;
}

interface SimStateOptions extends StateSettings {
  readonly disk: SimDisk;
  readonly limits: Limits;
  /** Runs a function in this process after a delay, unless the process has died. */
  readonly later: (delayMs: number, happen: () => void) => void;
}

interface WriteBack extends StateMeta {
  readonly flush: Flush;
  /** Whether the rows have reached the disk. The working set learns this only when the write-back ends. */
  isWritten: boolean;
}

export class SimState {
  /** The work of all applies so far: one row for each item, and the rows that were changed. It ignores the product's costs. */
  touchedRows = 0;
  readonly #options: SimStateOptions;
  readonly #table: WorkingSet;
  #position: SnapshotMeta;
  /** The index of the last entry whose write-back has ended. */
  #flushed: Index;
  #running: WriteBack | undefined;
  #isScheduled = false;
  /** The callers that wait until the entries up to `index` are written back. */
  #waiters: { readonly index: Index; readonly resume: () => void }[] = [];

  constructor(options: SimStateOptions) {
    this.#options = options;
    const { disk, cacheBytes, prng, count } = options;
    const { position, totals, rows } = disk.state;
    this.#position = position;
    this.#flushed = position.index;
    rows.committed(totals);
    const stored = observeCounterReads(rows.stored, () => {
      count("counters read from the disk");
      if (this.#running !== undefined) count("counters read from the disk during a write-back");
    });
    this.#table = new WorkingSet(stored, totals, { bytesMax: cacheBytes, seed: prng.next() });
    observeEvictions(this.#table, () => count("evictions"));
    observeRemovedIds(this.#table, (ids) => {
      this.touchedRows += ids;
    });
  }

  /** The last applied entry. */
  get position(): SnapshotMeta {
    return this.#position;
  }

  totals(): Totals {
    return this.#table.totals();
  }

  background(): Background {
    return findBackground(this.#table, this.#options.limits);
  }

  /** Returns whether an entry may be applied. If not, calls `resume` when the next write-back has ended. */
  hasRoom(resume: () => void): boolean {
    if (!this.#table.isFull) return true;
    this.#options.count("applies that waited for memory");
    this.#wait((this.#running?.position ?? this.#position).index, resume);
    return false;
  }

  /** Returns undefined if the entry has no commands. Call {@link schedule} after the last entry of a batch. */
  apply(entry: Entry): ItemOutcome[] | undefined {
    const { limits, count } = this.#options;
    this.#position = positionAfter(this.#position, entry);
    if (entry.kind !== "command") return undefined;
    if (this.#running !== undefined)
      count(`entries applied ${this.#running.isWritten ? "after" : "before"} a write-back reached the disk`);
    const [{ dirtyRows }, rows] = [this.#table, countRows(this.totals())];
    const outcomes = applyPayload(this.#table, decodePayload(entry.data), limits);
    checkContracts(this.#table);
    // The removal of an unflushed row shows only in the totals.
    this.touchedRows +=
      outcomes.length + Math.max(0, this.#table.dirtyRows - dirtyRows, rows - countRows(this.totals()));
    return outcomes;
  }

  answer(query: Query): QueryAnswer {
    if (this.#running !== undefined) this.#options.count("queries during a write-back");
    if (!isStateQuery(query)) throw new Error(`the simulator has no query of kind ${query.kind}`);
    return runQuery(this.#table, query);
  }

  /** Calls `resume` once the disk has all entries that were applied so far. */
  whenFlushed(resume: () => void): void {
    if (this.#flushed === this.#position.index) return resume();
    this.#options.count("scans and snapshots that waited for a write-back");
    this.#wait(this.#position.index, resume);
  }

  /** Begins a write-back if one is urgent, and otherwise makes sure that one begins later. */
  schedule(): void {
    if (this.#running !== undefined || this.#flushed === this.#position.index) return;
    if (this.#waiters.length > 0 || this.#table.needsFlush) return this.#writeBack();
    if (this.#isScheduled) return;
    const { later, prng, writeBackDelayMs } = this.#options;
    this.#isScheduled = true;
    later(prng.real() * writeBackDelayMs, () => {
      this.#isScheduled = false;
      if (this.#running === undefined && this.#flushed < this.#position.index) this.#writeBack();
    });
  }

  /** Writes all changes at once, as the product does before a restore and at a graceful stop. */
  close(): void {
    while (this.#flushed < this.#position.index) {
      const running = this.#running ?? this.#begin();
      if (!running.isWritten) this.#write(running);
      this.#end(running);
    }
  }

  /** Counts what a crash interrupts. The state must not be used again. */
  crash(): void {
    const { count } = this.#options;
    if (this.#table.dirtyRows > 0) count("crashes with unflushed rows");
    if (this.#running !== undefined)
      count(`crashes ${this.#running.isWritten ? "after" : "before"} a write-back reached the disk`);
  }

  #wait(index: Index, resume: () => void): void {
    this.#waiters.push({ index, resume });
    this.schedule();
  }

  #writeBack(): void {
    const running = this.#begin();
    this.#afterStep(() => {
      this.#write(running);
      this.#afterStep(() => {
        this.#end(running);
        this.schedule();
      });
    });
  }

  /** Runs `happen` after one step of the running write-back, unless {@link close} has finished that write-back. */
  #afterStep(happen: () => void): void {
    const { later, prng, writeBackMs } = this.#options;
    const running = defined(this.#running, "sim: only a running write-back has steps");
    later(prng.real() * writeBackMs * (prng.chance(CHANCE_OF_SLOW_STEP) ? SLOW_FACTOR : 1), () => {
      if (this.#running === running) happen();
    });
  }

  #begin(): WriteBack {
    const flush = this.#table.beginFlush();
    this.#running = { flush, position: this.#position, totals: this.totals(), isWritten: false };
    return this.#running;
  }

  #write(running: WriteBack): void {
    this.#options.disk.writeState(running.flush, running);
    running.isWritten = true;
  }

  #end({ position, totals }: WriteBack): void {
    this.#options.disk.state.rows.committed(totals);
    this.#table.endFlush();
    checkContracts(this.#table);
    this.#running = undefined;
    this.#flushed = position.index;
    const ready = this.#waiters.filter(({ index }) => index <= position.index);
    this.#waiters = this.#waiters.filter(({ index }) => index > position.index);
    for (const { resume } of ready) this.#options.later(0, resume);
  }
}

function observeCounterReads(stored: StoredRows, onRead: () => void): StoredRows {
  return new Proxy(stored, {
    get(target, method: keyof StoredRows) {
      if (method === "counter") onRead();
      return target[method].bind(target);
    },
  });
}

function countRows(totals: Totals): number {
  return TABLES.reduce((sum, table) => sum + (table.count?.(totals) ?? 0), 0);
}

/** The IDs of a deleted counter go as a range, which is one dirty row. */
function observeRemovedIds({ idRows }: WorkingSet, onRemoval: (ids: number) => void): void {
  const deleteLowest = idRows.deleteLowest.bind(idRows);
  idRows.deleteLowest = (...parameters) => {
    const ids = deleteLowest(...parameters);
    onRemoval(ids);
    return ids;
  };
}

function observeEvictions(table: WorkingSet, onEviction: () => void): void {
  const evict = table.evict.bind(table);
  table.evict = () => {
    const { bytes } = table.counterRows;
    evict();
    if (table.counterRows.bytes < bytes) onEviction();
  };
}

function positionAfter(before: SnapshotMeta, entry: Entry): SnapshotMeta {
  const { index, term, chain } = entry;
  const { configuration, configurationIndex } = before;
  if (entry.kind !== "configuration") return { index, term, chain, configuration, configurationIndex };
  return { index, term, chain, configuration: entry.configuration, configurationIndex: index };
}
