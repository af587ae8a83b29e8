/**
 * Queues scans and runs them in the scan thread, with the callers taking turns. While a long scan runs, a second thread
 * serves the others, with a short time limit. Each thread starts when it is first needed. The queue has a maximum length,
 * and no scan runs while state.db is being replaced.
 */

import { FairQueue, SCAN_MS } from "../../base/index.ts";
import type { QueryAnswer, QueryAnswers, ScanQuery } from "../types.ts";
import { WorkerClient } from "../worker.ts";
import { isCancelled, SHORT_SCAN_MS } from "./scan-limits.ts";
import type { ScanCalls, ScanWorkerOptions } from "./scan-worker.ts";
import type { ScanRows } from "./state-protocol.ts";

/** A scan counts as long once it has read for this time. */
const LONG_MS = 500;
/** The maximum number of queued scans. In a full queue, a scan evicts the newest scan of the caller with the most scans. */
const WAITING_MAX = 32;
/**
 * The scans of erasures have their own queue, because they are short, and one flush serves all that wait. Each carries all policies,
 * so with over 64 policies the maximum is lower, down to {@link WAITING_MAX}.
 */
const WAITING_INVENTORIES = { max: 512, policiesMax: 32_768 };
/** A scan that has been queued for longer than this is refused, because its client has already given up. */
const WAIT_MS_MAX = 3_000;
/** How often scans pause, so that SQLite's WAL can be checkpointed. */
const GAP_EVERY_MS = 1_000;

interface ScanQueueOptions {
  readonly path: string;
  readonly clusterId: string;
  /** The time limit for one scan. */
  readonly scanMs?: number | undefined;
  readonly reserveBytes?: number | undefined;
  /** Overrides {@link LONG_MS} in tests. */
  readonly longScanMs?: number | undefined;
  /** Overrides {@link WAIT_MS_MAX} in tests. */
  readonly scanWaitMs?: number | undefined;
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
  /** A postponed scan's time limit includes its wait, because the read queue gives up soon after that limit. */
  readonly isPostponed?: true;
  readonly resolve: (result: ScanResult) => void;
  readonly reject: (error: Error) => void;
}

type Lane = "main" | "overtaking";

export class ScanQueue {
  readonly #options: ScanQueueOptions;
  readonly #stop = new Int32Array(new SharedArrayBuffer(4));
  readonly #queue = new FairQueue<WaitingScan>();
  readonly #inventories = new FairQueue<WaitingScan>();
  /** The two queues take turns. */
  #isInventoryNext = false;
  /** The scans that were too slow to overtake, and wait for the main lane. */
  readonly #postponed = new FairQueue<WaitingScan>();
  readonly #workers = new Map<Lane, WorkerClient<ScanCalls>>();
  /** Whether the main lane has a long scan. */
  #isLong = false;
  /** Like `#round`, for the scans that overtake a long scan. */
  #overtaking: Promise<void> | undefined;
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
    for (const { resolve } of this.#queue.remove((scan) => isCancelled(scan.query))) resolve(CANCELLED);
    const queue = query.kind === "inventory" ? this.#inventories : this.#queue;
    if (queue.size >= findWaitingMax(query)) {
      const refusal = refused("Too many queries that scan all counters are waiting on this node.");
      const evicted = queue.evictFor(caller);
      if (evicted === undefined) return Promise.resolve(refusal);
      evicted.resolve(refusal);
    }
    return new Promise((resolve, reject) => {
      queue.push(caller, { query, ready: prepare(), sinceMs: performance.now(), resolve, reject });
      this.#work();
    });
  }

  /** Stops starting scans, and closes the connections to state.db once the running scans have ended. A long scan is aborted. */
  async pause(): Promise<void> {
    this.#isPaused = true;
    this.#work();
    await this.#round;
    if (this.#failure !== undefined) return;
    Atomics.store(this.#stop, 0, 0);
    await Promise.all([...this.#workers.values()].map((worker) => worker.call("release", [])));
  }

  resume(): void {
    this.#isPaused = false;
    this.#work();
  }

  /** Aborts the running scans, rejects the queued ones, and stops the threads. */
  async close(why: Error): Promise<void> {
    this.#failure ??= why;
    Atomics.store(this.#stop, 0, 1);
    for (const { reject } of this.#drain()) reject(this.#failure);
    await this.#round;
    // Ignore errors from closing: the scan threads only read state.db, so no data can be lost.
    await Promise.allSettled([...this.#workers.values()].map((worker) => worker.close()));
  }

  get #queued(): number {
    return this.#queue.size + this.#inventories.size;
  }

  #shift(): WaitingScan | undefined {
    const next =
      (this.#isInventoryNext ? this.#inventories.shift() : undefined) ??
      this.#queue.shift() ??
      this.#inventories.shift();
    this.#isInventoryNext = next?.query.kind !== "inventory";
    return next;
  }

  #drain(): WaitingScan[] {
    return [this.#queue, this.#inventories, this.#postponed].flatMap((queue) => queue.drain());
  }

  #work(): void {
    if (this.#isPaused && this.#isLong) Atomics.store(this.#stop, 0, 1);
    if (this.#isPaused || this.#queued + this.#postponed.size === 0) return;
    this.#round ??= this.#runAll("main").finally(() => {
      this.#round = undefined;
      this.#work();
    });
    if (!this.#isLong || this.#queued === 0) return;
    this.#overtaking ??= this.#runAll("overtaking").finally(() => {
      this.#overtaking = undefined;
      this.#work();
    });
  }

  async #runAll(lane: Lane): Promise<void> {
    while (!this.#isPaused && this.#failure === undefined && (lane === "main" || this.#isLong)) {
      const next = (lane === "main" ? this.#postponed.shift() : undefined) ?? this.#shift();
      if (next === undefined) return;
      try {
        const result = await this.#runScan(next, lane);
        if (result !== undefined) next.resolve(result);
        else this.#postponed.push(next.query.caller ?? "", { ...next, isPostponed: true });
      } catch (error) {
        next.reject(error instanceof Error ? error : new Error(String(error)));
      }
      // A gap needs both lanes to be empty.
      if (lane === "main" && this.#overtaking !== undefined) await this.#overtaking;
    }
  }

  /** Resolves with undefined if the scan needs the main lane. */
  async #runScan(
    { query, ready, sinceMs, isPostponed }: WaitingScan,
    lane: Lane,
  ): Promise<ScanResult | undefined> {
    // Check the age first, because only the wait for other scans is a reason to refuse this one.
    const waitedMs = performance.now() - sinceMs;
    const { scanMs: fullMs = SCAN_MS, scanWaitMs = WAIT_MS_MAX } = this.#options;
    const scanMs = isPostponed === true ? fullMs - waitedMs : fullMs;
    const isLate = isPostponed === true ? scanMs < SHORT_SCAN_MS : waitedMs > scanWaitMs;
    const rows = await ready;
    if (this.#failure !== undefined) throw this.#failure;
    if (isCancelled(query)) return CANCELLED;
    if (isLate) return LATE;
    const mayBeLong = lane === "main" && rows === undefined;
    // A checkpoint waits for the running flush, so do not delay a scan that does not read state.db.
    if (mayBeLong && performance.now() - this.#gapMs > GAP_EVERY_MS) {
      await this.#options.onGap();
      this.#gapMs = performance.now();
    }
    const worker = this.#workers.getOrInsertComputed(lane, () => this.#start());
    const limit = { ms: mayBeLong ? scanMs : Math.min(scanMs, SHORT_SCAN_MS), isConfigured: mayBeLong };
    const scanning = worker.call("scan", [query, limit, rows]);
    const result = await (mayBeLong ? this.#allowOvertaking(scanning) : scanning);
    if (result.answers[0]?.kind !== "tooMuch") return result;
    if (this.#failure !== undefined) throw this.#failure;
    if (Atomics.load(this.#stop, 0) !== 0) return refused("This node is installing a snapshot.");
    if (isCancelled(query)) return CANCELLED;
    return mayBeLong || rows !== undefined ? result : undefined;
  }

  async #allowOvertaking(scanning: Promise<QueryAnswers>): Promise<QueryAnswers> {
    const timer = setTimeout(() => {
      this.#isLong = true;
      this.#work();
    }, this.#options.longScanMs ?? LONG_MS);
    try {
      return await scanning;
    } finally {
      clearTimeout(timer);
      this.#isLong = false;
    }
  }

  #start(): WorkerClient<ScanCalls> {
    const { path, clusterId, reserveBytes } = this.#options;
    return new WorkerClient({
      module: "state/scan-worker",
      name: "raftally-scan",
      subject: "the scans of state.db",
      workerData: { path, clusterId, reserveBytes, stop: this.#stop.buffer } satisfies ScanWorkerOptions,
      onFailure: (failure) => this.#fail(failure),
    });
  }

  #fail(failure: Error): void {
    const isFirst = this.#failure === undefined;
    this.#failure ??= failure;
    for (const { reject } of this.#drain()) reject(this.#failure);
    if (isFirst) this.#options.onFailure(failure);
  }
}

function findWaitingMax(query: ScanQuery): number {
  if (query.kind !== "inventory") return WAITING_MAX;
  const { max, policiesMax } = WAITING_INVENTORIES;
  return Math.max(WAITING_MAX, Math.min(max, policiesMax / query.policies.length));
}

const CANCELLED = refused("The query was cancelled, because its connection was closed.");
const LATE = refused("The query timed out while it waited for other scans.");

function refused(detail: string): ScanResult {
  return { refused: { kind: "tooMuch", detail, busy: true } };
}
