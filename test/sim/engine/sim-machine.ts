/**
 * Simulates the worker thread with the state machine. Applies, restores and queries run in order. Scans and
 * snapshots wait for a write-back, and then read the disk concurrently.
 */

import { defined, type Prng } from "../../../src/base/index.ts";
import type { NodeEvent } from "../../../src/node/index.ts";
import type { Entry, SnapshotMeta } from "../../../src/raft/index.ts";
import { type Limits, type PackedOutcomes, packOutcomes } from "../../../src/state-machine/index.ts";
import { CorruptionError } from "../../../src/store/errors.ts";
import type { PackedApplied, Query, QueryAnswer, StateDigest } from "../../../src/store/index.ts";
import { isScanQuery, runScan } from "../../../src/store/state/scan.ts";
import type { EventQueue } from "./event-queue.ts";
import type { SimDisk } from "./sim-disk.ts";
import { SimState, type StateSettings } from "./sim-state.ts";
import { copyStateFile } from "./state-file.ts";

/** Digests are compared more often than in the product (every 1,024 entries), so that short runs test this too. */
const DIGEST_EVERY = 16;

export interface SimMachineOptions {
  readonly disk: SimDisk;
  readonly limits: Limits;
  readonly state: StateSettings;
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly diskMs: number;
  /** Returns the time that an apply takes for each row that it touches, ms. */
  readonly rowMs: () => number;
  /** Returns the additional duration of a batch, ms. */
  readonly batchMs?: ((kind: "apply" | "query") => number) | undefined;
  /** Multiplies the size that is reported for a snapshot. */
  readonly snapshotScale: number;
  /** Returns the duration of a restore, ms. */
  readonly restoreMs: () => number;
  /** Called if the snapshot that the log begins with is damaged. The process cannot continue. */
  readonly damaged: (reason: CorruptionError) => void;
  /** Returns whether there is space for a snapshot. If not, the process has ended. */
  readonly mayWrite: () => boolean;
  /** Runs a function in this process after a delay, unless the process has died. */
  readonly later: (delayMs: number, happen: () => void) => void;
  readonly step: (event: NodeEvent) => void;
  readonly applied: (entry: Entry, digest: number) => void;
}

/** A request to the worker. It returns false if it takes time or has to wait for memory, and is then called again to continue. */
type Job = () => boolean;

export class SimMachine {
  readonly #options: SimMachineOptions;
  /** Undefined while the process is down. */
  #opened: SimState | undefined;
  /** The requests that are due, oldest first. The first is running or waits for memory, and blocks the others. */
  #jobs: Job[] = [];
  #freeAt = 0;
  #saidAt = 0;

  constructor(options: SimMachineOptions) {
    this.#options = options;
  }

  /** Starts the worker with an empty working set. The disk must have been recovered. */
  start(): void {
    this.#freeAt = this.#options.queue.now;
    this.#saidAt = this.#options.queue.now;
    this.#open();
  }

  /** Writes all changes to the disk, at a graceful stop. */
  close(): void {
    this.#state.close();
  }

  /** Drops the working set and all requests. Only what has reached the disk survives. */
  crash(): void {
    this.#opened?.crash();
    this.#opened = undefined;
    this.#jobs = [];
  }

  apply(entries: readonly Entry[], wantOutcomes: boolean): void {
    const { disk, prng, applied, rowMs, later } = this.#options;
    const outcomes: PackedOutcomes[] = [];
    const digests: StateDigest[] = [];
    let done = 0;
    this.#occupy(this.#options.batchMs?.("apply") ?? 0);
    this.#inTurn(() => {
      const state = this.#state;
      while (done < entries.length) {
        if (!state.hasRoom(() => this.#work())) return false;
        const entry = entries[done++] as Entry;
        const { touchedRows } = state;
        const returned = state.apply(entry);
        const { digest } = state.totals();
        applied(entry, digest);
        if (wantOutcomes && returned !== undefined) outcomes.push(packOutcomes(returned));
        if (entry.index % DIGEST_EVERY === 0) digests.push({ index: entry.index, digest });
        const busyMs = (state.touchedRows - touchedRows) * rowMs();
        if (busyMs === 0) continue;
        later(busyMs, () => this.#work());
        return false;
      }
      if (prng.chance(0.1)) disk.keepState();
      state.schedule();
      this.#done({
        index: state.position.index,
        outcomes,
        digests,
        totals: state.totals(),
        background: state.background(),
      });
      return true;
    });
  }

  restore(meta: SnapshotMeta): void {
    // A restore copies and opens a file, so it takes longer than an apply, and later requests wait.
    this.#occupy(this.#options.restoreMs());
    this.#inTurn(() => {
      this.#restore(meta);
      return true;
    });
  }

  query(ticket: number, queries: readonly Query[]): void {
    this.#occupy(this.#options.batchMs?.("query") ?? 0);
    this.#inTurn(() => {
      const state = this.#state;
      const [first] = queries;
      // The reducer gives each scan its own ticket.
      if (first !== undefined && isScanQuery(first)) {
        state.whenFlushed(() => {
          const { position, totals, rows } = this.#options.disk.state;
          this.#answer(ticket, [runScan(first, rows.visible(totals))], position);
        });
      } else {
        const answers = queries.map((query) => state.answer(query));
        this.#answer(ticket, answers, state.position);
      }
      return true;
    });
  }

  /** Copies the state file after a write-back. The copy may be ahead of what the process knows. */
  takeSnapshot(): void {
    const { disk, prng, diskMs, later, step, mayWrite, snapshotScale } = this.#options;
    const copyFile = (): void => {
      const copy = copyStateFile(disk.state);
      later(prng.real() * diskMs * 3, () => {
        if (!mayWrite()) return;
        disk.addSnapshot(copy, "taken");
        // A size would only delay the next snapshot, and the tests need many.
        step({
          kind: "snapshotTaken",
          snapshot: copy.position,
          bytes: snapshotScale * Math.min(500, 5 * copy.position.index),
        });
      });
    };
    later(prng.real() * diskMs, () => this.#state.whenFlushed(copyFile));
  }

  get #state(): SimState {
    return defined(this.#opened, "sim: only a living process has a working set");
  }

  #open(): void {
    const { state, disk, limits, later } = this.#options;
    this.#opened = new SimState({ ...state, disk, limits, later });
  }

  #restore({ index }: SnapshotMeta): void {
    const { disk, damaged } = this.#options;
    this.#state.close();
    try {
      disk.restore(index);
    } catch (error) {
      if (error instanceof CorruptionError) return damaged(error);
      throw error;
    }
    disk.release(index);
    this.#open();
    this.#done({
      index,
      outcomes: [],
      digests: [],
      totals: disk.state.totals,
      background: this.#state.background(),
    });
  }

  #occupy(ms: number): void {
    this.#freeAt = Math.max(this.#freeAt, this.#options.queue.now) + ms;
  }

  #inTurn(job: Job): void {
    const { queue, prng, diskMs, later } = this.#options;
    this.#freeAt = Math.max(this.#freeAt, queue.now) + prng.real() * diskMs * 0.3;
    later(this.#freeAt - queue.now, () => {
      if (this.#jobs.push(job) === 1) this.#work();
    });
  }

  #work(): void {
    while (this.#jobs[0]?.() === true) this.#jobs.shift();
  }

  #answer(ticket: number, answers: readonly QueryAnswer[], { index, term }: SnapshotMeta): void {
    this.#say({ kind: "queried", ticket, answers: { answers, index, term } });
  }

  #done(applied: PackedApplied): void {
    this.#say({ kind: "applied", applied });
  }

  /** Delivers an event from the worker to the process after a short delay, in order. */
  #say(event: NodeEvent): void {
    const { queue, prng, later, step } = this.#options;
    this.#saidAt = Math.max(this.#saidAt, queue.now + prng.real() * 2);
    later(this.#saidAt - queue.now, () => step(event));
  }
}
