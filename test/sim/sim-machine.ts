/**
 * Simulates the worker thread with the state machine. Applies, restores and queries run in order. Snapshots are copied
 * concurrently.
 */

import type { Prng } from "../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  type ItemOutcome,
  type Limits,
  type PackedOutcomes,
  packOutcomes,
  type WorkingSet,
} from "../../src/counter/index.ts";
import type { NodeEvent } from "../../src/node/index.ts";
import type { Entry, SnapshotMeta } from "../../src/raft/index.ts";
import { CorruptionError } from "../../src/store/errors.ts";
import type { PackedApplied, Query, StateDigest } from "../../src/store/index.ts";
import type { EventQueue } from "./event-queue.ts";
import type { SimDisk, StateAt } from "./sim-disk.ts";

/** Digests are compared more often than in the product (every 1,024 entries), so that short runs test this too. */
const DIGEST_EVERY = 16;

export interface SimMachineOptions {
  readonly disk: SimDisk;
  readonly limits: Limits;
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly diskMs: number;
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

export class SimMachine {
  readonly #options: SimMachineOptions;
  #freeAt = 0;
  #saidAt = 0;

  constructor(options: SimMachineOptions) {
    this.#options = options;
  }

  /** Resets the worker after a restart of the process. */
  restart(): void {
    this.#freeAt = this.#options.queue.now;
    this.#saidAt = this.#options.queue.now;
  }

  apply(entries: readonly Entry[], wantOutcomes: boolean): void {
    this.#inTurn(() => this.#apply(entries, wantOutcomes));
  }

  restore(meta: SnapshotMeta): void {
    // A restore copies and opens a file, so it takes longer than an apply, and later requests wait.
    this.#freeAt = Math.max(this.#freeAt, this.#options.queue.now) + this.#options.restoreMs();
    this.#inTurn(() => {
      const { disk, damaged } = this.#options;
      try {
        disk.restore(meta.index);
      } catch (error) {
        if (error instanceof CorruptionError) return damaged(error);
        throw error;
      }
      disk.release(meta.index);
      const { position, table } = disk.state;
      this.#done({ index: position.index, outcomes: [], digests: [], totals: table.totals() });
    });
  }

  query(ticket: number, queries: readonly Query[]): void {
    this.#inTurn(() => {
      const { position, table } = this.#options.disk.state;
      const answers = queries.map((query) => table.answer(query));
      const { index, term } = position;
      this.#say({ kind: "queried", ticket, answers: { answers, index, term } });
    });
  }

  /** Copies the current state, which may be ahead of what the process knows. */
  takeSnapshot(): void {
    const { disk, prng, diskMs, later, step, mayWrite } = this.#options;
    later(prng.real() * diskMs, () => {
      const { position, table } = disk.state;
      const copy: StateAt = { position, table: table.clone() };
      later(prng.real() * diskMs * 3, () => {
        if (!mayWrite()) return;
        disk.addSnapshot(copy, "taken");
        // A size would only delay the next snapshot, and the tests need many.
        step({ kind: "snapshotTaken", snapshot: copy.position, bytes: 0 });
      });
    });
  }

  #inTurn(happen: () => void): void {
    const { queue, prng, diskMs, later } = this.#options;
    this.#freeAt = Math.max(this.#freeAt, queue.now) + prng.real() * diskMs * 0.3;
    later(this.#freeAt - queue.now, happen);
  }

  #apply(entries: readonly Entry[], wantOutcomes: boolean): void {
    const { disk, prng } = this.#options;
    const { table } = disk.state;
    if (prng.chance(0.1)) disk.keepState();
    const outcomes: PackedOutcomes[] = [];
    const digests: StateDigest[] = [];
    let { position } = disk.state;
    table.transact((rows) => {
      for (const entry of entries) {
        const returned = this.#applyEntry(rows, entry);
        if (wantOutcomes && returned !== undefined) outcomes.push(packOutcomes(returned));
        position = positionAfter(position, entry);
        if (entry.index % DIGEST_EVERY !== 0) continue;
        digests.push({ index: entry.index, digest: rows.totals().digest });
      }
      return position;
    });
    disk.state = { position, table };
    this.#done({ index: position.index, outcomes, digests, totals: table.totals() });
  }

  #applyEntry(rows: WorkingSet, entry: Entry): ItemOutcome[] | undefined {
    const { limits, applied } = this.#options;
    const isCommand = entry.kind === "command";
    const outcomes = isCommand ? applyPayload(rows, decodePayload(entry.data), limits) : undefined;
    applied(entry, rows.totals().digest);
    return outcomes;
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

function positionAfter(before: SnapshotMeta, entry: Entry): SnapshotMeta {
  const { index, term, chain } = entry;
  const { configuration, configurationIndex } = before;
  if (entry.kind !== "configuration") return { index, term, chain, configuration, configurationIndex };
  return { index, term, chain, configuration: entry.configuration, configurationIndex: index };
}
