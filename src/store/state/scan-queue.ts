/**
 * The queue of scans, and the thread that answers them: in order, a bounded number, and never while state.db is being
 * replaced. The thread starts with the first scan.
 */

import type { QueryAnswer, QueryAnswers, ScanQuery } from "../types.ts";
import { WorkerClient } from "../worker.ts";
import type { ScanCalls, ScanWorkerOptions } from "./scan-worker.ts";

/** How long one scan may take, ms. */
const SCAN_MS = 2_000;
/** Scans that may wait for their turn. */
const WAITING_MAX = 32;
/** Maximum wait for its turn, ms. The client has given up by then. */
const WAIT_MS_MAX = 3_000;
/** Interval of the gaps between scans in which SQLite's WAL can be emptied, ms. */
const GAP_EVERY_MS = 1_000;

interface ScanQueueOptions {
  /** The path of state.db. */
  readonly path: string;
  readonly clusterId: string;
  /** How long one scan may take, ms; 2 s by default. */
  readonly scanMs?: number;
  /** Runs while no scan reads: time for a checkpoint. */
  readonly onGap: () => Promise<unknown>;
  /** The thread has failed, which is final. */
  readonly onFailure: (failure: Error) => void;
}

/** What became of a scan; without `answers` it was not tried, and `refused` says why. */
type ScanResult = QueryAnswers | { readonly refused: Extract<QueryAnswer, { kind: "tooMuch" }> };

interface WaitingScan {
  readonly query: ScanQuery;
  /** Resolves when everything asked for before is in the file. Never rejects. */
  readonly ready: Promise<unknown>;
  readonly sinceMs: number;
  readonly resolve: (result: ScanResult) => void;
  readonly reject: (error: Error) => void;
}

export class ScanQueue {
  readonly #options: ScanQueueOptions;
  readonly #stop = new SharedArrayBuffer(4);
  readonly #queue: WaitingScan[] = [];
  #worker: WorkerClient<ScanCalls> | undefined;
  /** Resolves when no scan is running any more; undefined while none is. */
  #round: Promise<void> | undefined;
  #isPaused = false;
  #failure: Error | undefined;
  #gapMs = performance.now();

  constructor(options: ScanQueueOptions) {
    this.#options = options;
  }

  /** Answers a query from the state as it is once `ready` has resolved, or a later one. `ready` never rejects. */
  run(query: ScanQuery, ready: Promise<unknown>): Promise<ScanResult> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#queue.length >= WAITING_MAX)
      return Promise.resolve(
        refused("Too many questions that look at every counter are waiting in this node."),
      );
    return new Promise((resolve, reject) => {
      this.#queue.push({ query, ready, sinceMs: performance.now(), resolve, reject });
      this.#work();
    });
  }

  /** Begins no further scan, and closes the file once the present one has ended. */
  async pause(): Promise<void> {
    this.#isPaused = true;
    await this.#round;
    if (this.#failure === undefined) await this.#worker?.call("release", []);
  }

  /** The file is there again. */
  resume(): void {
    this.#isPaused = false;
    this.#work();
  }

  /** Ends the present scan early, rejects those that wait, and ends the thread. */
  async close(why: Error): Promise<void> {
    this.#failure ??= why;
    Atomics.store(new Int32Array(this.#stop), 0, 1);
    for (const { reject } of this.#queue.splice(0)) reject(this.#failure);
    await this.#round;
    // It only reads, so nothing is lost if it cannot close the file.
    await this.#worker?.close().catch(() => undefined);
  }

  #work(): void {
    if (this.#round !== undefined || this.#isPaused || this.#queue.length === 0) return;
    this.#round = this.#runAll().finally(() => {
      this.#round = undefined;
      this.#work();
    });
  }

  async #runAll(): Promise<void> {
    while (!this.#isPaused && this.#failure === undefined) {
      const next = this.#queue.shift();
      if (next === undefined) return;
      try {
        next.resolve(await this.#runScan(next));
      } catch (error) {
        next.reject(error instanceof Error ? error : new Error(String(error)));
      }
    }
  }

  async #runScan({ query, ready, sinceMs }: WaitingScan): Promise<ScanResult> {
    await ready;
    if (this.#failure !== undefined) throw this.#failure;
    const nowMs = performance.now();
    if (nowMs - sinceMs > WAIT_MS_MAX)
      return refused("Other questions that look at every counter took too long.");
    if (nowMs - this.#gapMs > GAP_EVERY_MS) {
      await this.#options.onGap();
      this.#gapMs = performance.now();
    }
    const limitMs = this.#options.scanMs ?? SCAN_MS;
    this.#worker ??= this.#start();
    return this.#worker.call("scan", [query, limitMs]);
  }

  #start(): WorkerClient<ScanCalls> {
    const { path, clusterId } = this.#options;
    return new WorkerClient({
      module: "state/scan-worker",
      name: "raftally-scan",
      subject: "the scans of state.db",
      workerData: { path, clusterId, stop: this.#stop } satisfies ScanWorkerOptions,
      onFailure: (failure) => this.#fail(failure),
    });
  }

  #fail(failure: Error): void {
    const isFirst = this.#failure === undefined;
    this.#failure ??= failure;
    for (const { reject } of this.#queue.splice(0)) reject(this.#failure);
    if (isFirst) this.#options.onFailure(failure);
  }
}

function refused(detail: string): ScanResult {
  return { refused: { kind: "tooMuch", detail, busy: true } };
}
