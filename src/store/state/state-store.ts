/**
 * This node's counters on disk, accessed through a worker thread. DESIGN.md explains when applies
 * are flushed, which other threads read state.db, and what a crash leaves behind.
 */

import { AMPLE_MEMORY_BYTES, defined } from "../../base/index.ts";
import type { Configuration, Entry, SnapshotMeta } from "../../raft/index.ts";
import type { Totals } from "../../state-machine/index.ts";
import { fileSize } from "../disk.ts";
import { StorageFailure } from "../errors.ts";
import { SerialQueue } from "../serial-queue.ts";
import type {
  PackedApplied,
  Query,
  QueryAnswer,
  QueryAnswers,
  SnapshotManifest,
  StateDigest,
  StateLoad,
  StateSpace,
} from "../types.ts";
import { WorkerClient } from "../worker.ts";
import { isScanQuery } from "./scan.ts";
import { ScanQueue } from "./scan-queue.ts";
import { createStateLoad } from "./state-load.ts";
import { packEntries, type StateCalls, type StateWorkerOptions } from "./state-protocol.ts";

export const WAL_BYTES_MAX = 16_777_216;

/** Copying a smaller buffer to the worker is cheaper than transferring it. */
const TRANSFER_BYTES_MIN = 16_384;

/**
 * The objects of an entry live until the entry ends, so each collection within it copies them. A list of 1,000 events allocates
 * about 8 MB.
 */
const APPLY_SEMI_SPACE_MB = 16;

export interface StateLimits {
  /** The memory for cached and unflushed rows; 128 MiB by default. */
  readonly cacheBytes?: number | undefined;
  /** The memory limit. By default, the apply thread gets a full heap, and spare memory follows the container or the machine. */
  readonly memoryBytes?: number | undefined;
  /** The time limit for one scan; `SCAN_MS` by default. */
  readonly scanMs?: number | undefined;
  /** The disk space that a scan leaves free, if it is not the default reserve. */
  readonly reserveBytes?: number | undefined;
}

export interface StateStoreOptions extends StateLimits {
  /** The path of state.db. The parent directory must exist. */
  readonly path: string;
  readonly clusterId: string;
  /** The configuration at index 0, used if state.db has to be created. */
  readonly initial: Configuration;
  /** The size of SQLite's WAL that triggers a checkpoint after a flush; 16 MiB by default. */
  readonly walBytesMax?: number;
  /** The time after which other scans may overtake a scan. Only tests set it. */
  readonly longScanMs?: number;
  /** How long a scan may wait for other scans. Only tests set it. */
  readonly scanWaitMs?: number | undefined;
  /** Called once when the store fails, even if no call is waiting. */
  readonly onFailure?: (failure: Error) => void;
}

/**
 * The state machine's rows and applied position. Calls run in order. Any error is fatal: all pending and later calls
 * reject with that error.
 */
export class StateStore {
  /** The last applied entry at the time state.db was opened, and the configuration at that entry. */
  readonly opened: SnapshotMeta;
  readonly load: StateLoad;
  readonly #path: string;
  readonly #worker: WorkerClient<StateCalls>;
  #closing: Promise<void> | undefined;
  readonly #scans: ScanQueue;
  /** Serializes taking and restoring snapshots, which must not use state.db at the same time. */
  readonly #serial = new SerialQueue();
  /** The calls queued behind a pending restore. Undefined while no restore is pending. */
  #held: (() => void)[] | undefined;

  /**
   * Opens state.db, or makes a new one at index 0.
   * @throws {CorruptionError} if it is damaged.
   * @throws {NewerFormatError} if a newer version of Raftally wrote it.
   * @throws {IdentityError} if it belongs to another cluster.
   * @throws {StorageFailure} if it cannot be read or written.
   */
  static async open(options: StateStoreOptions): Promise<StateStore> {
    const { path, clusterId, initial, walBytesMax = WAL_BYTES_MAX, cacheBytes, memoryBytes } = options;
    const limits = { walBytesMax, cacheBytes, memoryBytes };
    const load = createStateLoad();
    let store: StateStore | undefined;
    const worker = new WorkerClient<StateCalls>({
      module: "state/state-worker",
      name: "raftally-state",
      subject: "state.db",
      workerData: { path, clusterId, initial, ...limits, load } satisfies StateWorkerOptions,
      semiSpaceMb:
        memoryBytes === undefined || memoryBytes >= AMPLE_MEMORY_BYTES ? APPLY_SEMI_SPACE_MB : undefined,
      onFailure: (failure) => {
        if (store !== undefined) void store.#scans.close(failure);
        options.onFailure?.(failure);
      },
    });
    try {
      store = new StateStore(worker, options, await worker.call("open", []), load);
      return store;
    } catch (error) {
      await worker.close();
      throw error;
    }
  }

  private constructor(
    worker: WorkerClient<StateCalls>,
    options: StateStoreOptions,
    opened: SnapshotMeta,
    load: StateLoad,
  ) {
    const { path, clusterId, scanMs, reserveBytes, longScanMs, scanWaitMs } = options;
    this.#worker = worker;
    this.#path = path;
    this.load = load;
    this.opened = opened;
    this.#scans = new ScanQueue({
      path,
      clusterId,
      scanMs,
      reserveBytes,
      longScanMs,
      scanWaitMs,
      onGap: () => worker.call("checkpoint", []),
      onFailure: (failure) => worker.fail(failure),
    });
  }

  /** The error that stopped the store permanently, or undefined while it works. */
  get failure(): Error | undefined {
    return this.#worker.failure;
  }

  /**
   * Applies entries that follow the last applied one.
   * @param skip - the index of an entry to treat as empty.
   */
  apply(entries: readonly Entry[], wantOutcomes: boolean, skip?: number): Promise<PackedApplied> {
    const packed = packEntries(entries);
    const [buffer] = packed;
    return this.#call(
      "apply",
      [packed, wantOutcomes, skip],
      buffer.byteLength < TRANSFER_BYTES_MIN ? [] : [buffer],
    );
  }

  /**
   * Runs `queries` on a state that includes all earlier applies. All queries other than scans see the same state. Each
   * scan runs separately and may see a later state. The returned position is that of the oldest state that any query
   * saw.
   */
  query(queries: readonly Query[]): Promise<QueryAnswers> {
    if (!queries.some(isScanQuery)) return this.#call("query", [queries]);
    if (this.#isHolding()) return this.#hold(() => this.query(queries));
    return this.#queryWithScans(queries);
  }

  async #queryWithScans(queries: readonly Query[]): Promise<QueryAnswers> {
    const quick = queries.filter((query) => !isScanQuery(query));
    const others = quick.length === 0 ? undefined : this.#worker.call("query", [quick]);
    const scans = queries
      .filter(isScanQuery)
      .map((query) =>
        this.#scans.run(query, () => this.#worker.call("prepareScan", [query]).catch(() => undefined)),
      );
    const [answered, ...results] = await Promise.all([others, ...scans]);
    const positions = [answered, ...results.map((one) => ("refused" in one ? undefined : one))];
    const lowest = positions.reduce((low, one) => {
      return low === undefined || (one !== undefined && one.index < low.index) ? one : low;
    }, undefined);
    // If every query was a refused scan, no result carries the applied position. Get the position with an empty query.
    const { index, term } = lowest ?? (await this.#worker.call("query", [[]]));
    const given = (answered?.answers ?? []).values();
    const scanned = results.values();
    const answers = queries.map((query): QueryAnswer => {
      if (!isScanQuery(query)) return defined(given.next().value, "state: each query has an answer");
      const result = defined(scanned.next().value, "state: each scan has an answer");
      return "refused" in result
        ? result.refused
        : defined(result.answers[0], "state: each scan has an answer");
    });
    return { answers, index, term };
  }

  totals(): Promise<Totals> {
    return this.#call("totals", []);
  }

  /** The stored state digests, oldest first. A digest is stored at every 1,024th log index, and the latest 64 are kept. */
  digests(): Promise<readonly StateDigest[]> {
    return this.#call("digests", []);
  }

  /**
   * Replaces the state with a copy of a snapshot. The snapshot must not be older than the current state.
   * @param file - the snapshot's file. The caller must protect it from deletion until the promise settles.
   * @throws {CorruptionError} if the file does not match the manifest.
   */
  restore(file: string, manifest: SnapshotManifest): Promise<PackedApplied> {
    if (this.#isHolding()) return this.#hold(() => this.restore(file, manifest));
    // The restore waits in `#serial` until no snapshot is being copied from state.db. SQLite finds the WAL by file
    // name, so it would otherwise mix the old WAL with the new file. While the restore waits, later calls are queued in
    // `#held`, in order.
    this.#held = [];
    return this.#serial.run(async () => {
      await this.#scans.pause();
      const restored = this.#worker.call("restore", [file, manifest]);
      this.#releaseHeld();
      return restored.finally(() => this.#scans.resume());
    });
  }

  /**
   * Runs `work`, which may read state.db. All earlier applies are flushed first, and no restore
   * replaces the file in the meantime.
   */
  shareFile<T>(work: (path: string) => Promise<T>): Promise<T> {
    return this.#serial.run(async () => {
      await this.#worker.call("flush", []);
      return work(this.#path);
    });
  }

  /** Resolves when all earlier applies are flushed to state.db. */
  flush(): Promise<void> {
    return this.#call("flush", []);
  }

  space(): Promise<StateSpace> {
    return this.#call("space", []);
  }

  /** Checkpoints SQLite's WAL and frees its disk space, unless a snapshot or a scan is reading it. */
  emptyWal(): Promise<void> {
    return this.#call("emptyWal", []);
  }

  /** The total size of state.db and its side files, in bytes. */
  async bytes(): Promise<number> {
    const sizes = await Promise.all(
      ["", "-wal", "-shm", ".new"].map((suffix) => fileSize(this.#path + suffix)),
    );
    return sizes.reduce<number>((sum, size = 0) => sum + size, 0);
  }

  /**
   * Finishes and flushes all earlier calls, then stops the worker. Later calls reject. Idempotent.
   * @param hasAbandonedSnapshot - if true, the work of {@link shareFile} is not awaited. A restore that waits behind that work
   * is left to the next start. A restore that has reached the worker is completed.
   * @throws {StorageFailure} (rejects) if the final flush fails. An earlier failure is not thrown again.
   */
  close(hasAbandonedSnapshot = false): Promise<void> {
    this.#closing ??= this.#shutDown(hasAbandonedSnapshot);
    return this.#closing;
  }

  async #shutDown(hasAbandonedSnapshot: boolean): Promise<void> {
    if (!hasAbandonedSnapshot) await this.#serial.drain();
    // Close the scan threads first, so that the apply thread has the last connection to state.db. SQLite removes its WAL
    // when the last connection closes.
    await this.#scans.close(new StorageFailure("use state.db", "it has been closed"));
    await this.#worker.close();
  }

  #call<Name extends keyof StateCalls>(
    name: Name,
    args: Parameters<StateCalls[Name]>,
    transfer: readonly ArrayBuffer[] = [],
  ): Promise<Awaited<ReturnType<StateCalls[Name]>>> {
    const call = (): Promise<Awaited<ReturnType<StateCalls[Name]>>> =>
      this.#worker.call(name, args, transfer);
    return this.#isHolding() ? this.#hold(call) : call();
  }

  #hold<T>(call: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#held?.push(() => call().then(resolve, reject));
    });
  }

  /**
   * Runs the calls that were queued behind a restore. If one of them is another restore, the remaining calls stay
   * queued.
   */
  #releaseHeld(): void {
    const calls = this.#held ?? [];
    this.#held = undefined;
    while (calls.length > 0 && !this.#isHolding()) calls.shift()?.();
    if (calls.length > 0) this.#held = calls;
  }

  #isHolding(): boolean {
    return this.#held !== undefined;
  }
}
