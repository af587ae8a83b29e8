/**
 * Queues scans and runs them in the scan thread, with the callers taking turns. That thread is started by the first
 * scan. The queue has a maximum length, and no scan runs while state.db is being replaced.
 */

import { FairQueue } from "../../base/index.ts";
import type { QueryAnswer, QueryAnswers, ScanQuery } from "../types.ts";
import { WorkerClient } from "../worker.ts";
import type { ScanCalls, ScanWorkerOptions } from "./scan-worker.ts";
import type { ScanRows } from "./state-protocol.ts";

const SCAN_MS = 2_000;
/** The maximum number of queued scans. In a full queue, a scan evicts the newest scan of the caller with the most scans. */
const WAITING_MAX = 32;
/** A scan that has been queued for longer than this is refused, because its client has already given up. */
const WAIT_MS_MAX = 3_000;
/** How often scans pause, so that SQLite's WAL can be checkpointed. */
const GAP_EVERY_MS = 1_000;

interface ScanQueueOptions {
  readonly path: string;
  readonly clusterId: string;
  /** The time limit for one scan; 2 s by default. */
  readonly scanMs?: number;
  /** Called between two scans, when no scan is reading state.db and a WAL checkpoint can therefore complete. */
  readonly onGap: () => Promise<unknown>;
  /** Called if the scan thread fails, which is fatal. */
  readonly onFailure: (failure: Error) => void;
}

/** The result of a scan, or the reason why it was refused without running. */
type ScanResult = QueryAnswers | { readonly refused: Extract<QueryAnswer, { kind: "tooMuch" }> };

interface WaitingScan {
  readonly query: ScanQuery;
  /** Resolves to the scan's rows, or to undefined once all earlier applies are flushed to state.db. Never rejects. */
  readonly ready: Promise<ScanRows | undefined>;
  readonly sinceMs: number;
  readonly resolve: (result: ScanResult) => void;
  readonly reject: (error: Error) => void;
}

export class ScanQueue {
  readonly #options: ScanQueueOptions;
  readonly #stop = new SharedArrayBuffer(4);
  readonly #queue = new FairQueue<WaitingScan>();
  #worker: WorkerClient<ScanCalls> | undefined;
  /** Resolves when the running scans have finished. Undefined while no scan is running. */
  #round: Promise<void> | undefined;
  #isPaused = false;
  #failure: Error | undefined;
  #gapMs = performance.now();

  constructor(options: ScanQueueOptions) {
    this.#options = options;
  }

  /**
   * Queues a scan.
   * @param prepare - called at once, unless the scan is refused. See `WaitingScan.ready` for its result.
   */
  run(query: ScanQuery, prepare: () => WaitingScan["ready"]): Promise<ScanResult> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const { caller = "" } = query;
    if (this.#queue.size >= WAITING_MAX) {
      const refusal = refused("Too many queries that scan all counters are waiting on this node.");
      const evicted = this.#queue.evictFor(caller);
      if (evicted === undefined) return Promise.resolve(refusal);
      evicted.resolve(refusal);
    }
    return new Promise((resolve, reject) => {
      this.#queue.push(caller, { query, ready: prepare(), sinceMs: performance.now(), resolve, reject });
      this.#work();
    });
  }

  /** Stops starting scans, and closes the scan thread's connection to state.db once the current scan has finished. */
  async pause(): Promise<void> {
    this.#isPaused = true;
    await this.#round;
    if (this.#failure === undefined) await this.#worker?.call("release", []);
  }

  resume(): void {
    this.#isPaused = false;
    this.#work();
  }

  /** Aborts the current scan, rejects the queued ones, and stops the thread. */
  async close(why: Error): Promise<void> {
    this.#failure ??= why;
    Atomics.store(new Int32Array(this.#stop), 0, 1);
    for (const { reject } of this.#queue.drain()) reject(this.#failure);
    await this.#round;
    // Ignore errors from closing: the scan thread only reads state.db, so no data can be lost.
    await this.#worker?.close().catch(() => undefined);
  }

  #work(): void {
    if (this.#round !== undefined || this.#isPaused || this.#queue.size === 0) return;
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
    // Check the age first, because only the wait for other scans is a reason to refuse this one.
    const isLate = performance.now() - sinceMs > WAIT_MS_MAX;
    const rows = await ready;
    if (this.#failure !== undefined) throw this.#failure;
    if (isLate) return refused("The query timed out while it waited for other scans.");
    // A checkpoint waits for the running flush, so do not delay a scan that does not read state.db.
    if (rows === undefined && performance.now() - this.#gapMs > GAP_EVERY_MS) {
      await this.#options.onGap();
      this.#gapMs = performance.now();
    }
    const limitMs = this.#options.scanMs ?? SCAN_MS;
    this.#worker ??= this.#start();
    return this.#worker.call("scan", [query, limitMs, rows]);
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
    for (const { reject } of this.#queue.drain()) reject(this.#failure);
    if (isFirst) this.#options.onFailure(failure);
  }
}

function refused(detail: string): ScanResult {
  return { refused: { kind: "tooMuch", detail, busy: true } };
}
