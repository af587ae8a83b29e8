/** The apply thread's handle on the flush thread, which is started by the first request. */

import { statSync } from "node:fs";
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import type { StateLoad } from "../types.ts";
import { startThread } from "../worker.ts";
import { type FlushPiece, splitFlush } from "./flush-pieces.ts";
import type { StateFlush } from "./flusher.ts";
import { runTask } from "./state-task.ts";

export type FlushRequest =
  | { readonly kind: "flush"; readonly flush: StateFlush }
  /** Checkpoints SQLite's WAL if it is too large, even if a reader blocked the previous attempt. */
  | { readonly kind: "checkpoint" }
  | { readonly kind: "emptyWal" }
  /** Closes state.db until the next request. */
  | { readonly kind: "release" }
  | { readonly kind: "stop" };

/** The flush thread's reply to a request. Replies arrive in request order. */
export interface FlushReply {
  /** Marks the extra reply that a flush gets before its checkpoint. */
  readonly isCommitted?: true;
  /** The fields that distinguish a storage error from an error that a log entry caused (see `blameEntry`). */
  readonly error?: Pick<NodeJS.ErrnoException, "name" | "message" | "syscall"> & {
    readonly code: string | undefined;
  };
}

export interface FlushWorkerOptions {
  readonly path: string;
  readonly walBytesMax: number;
  /** The memory of the working set, of which the page cache takes a share. */
  readonly cacheBytes?: number | undefined;
  readonly port: MessagePort;
  /** A 32-bit counter of the flush thread's replies. */
  readonly answered: SharedArrayBuffer;
  /** See `StateLoad.flushTask`. */
  readonly task: Int32Array | undefined;
}

interface FlushThreadOptions extends Pick<FlushWorkerOptions, "path" | "walBytesMax" | "cacheBytes"> {
  /** Called for an error that no caller is waiting for. */
  readonly onFailure: (error: unknown) => void;
  /** Overrides {@link POLL_MS} in tests. */
  readonly pollMs?: number;
  readonly load?: StateLoad;
}

/**
 * The timeout of each poll in {@link FlushThread.waitUntilIdle}. That method gives up after a number of polls rather
 * than at a deadline, so that a long pause of the process does not make it fail.
 */
const POLL_MS = 1_000;
/**
 * {@link FlushThread.waitUntilIdle} fails after this many polls without a write to state.db or its WAL. Without the
 * limit, the apply thread would block forever if the flush thread died.
 */
const POLLS_MAX = 60;

export class FlushThread {
  readonly #options: FlushThreadOptions;
  readonly #answered = new Int32Array(new SharedArrayBuffer(4));
  #received = 0;
  #port: MessagePort | undefined;
  /** The completion callbacks of the pending requests, in order. */
  readonly #waiting: (() => void)[] = [];
  readonly #idle: (() => void)[] = [];
  readonly #unsent: (() => FlushRequest | FlushPiece)[] = [];
  #sending: NodeJS.Immediate | undefined;
  /** Called when the running flush is committed. */
  #onCommitted: (() => void) | undefined;

  constructor(options: FlushThreadOptions) {
    this.#options = options;
  }

  get isBusy(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * @param done - called in this thread when the reply arrives, possibly from within {@link waitUntilIdle}. For a flush,
   * that is before its checkpoint.
   */
  send(request: FlushRequest, done: () => void = () => undefined): void {
    this.#port ??= this.#start();
    if (request.kind === "flush") {
      const { rows, pieces } = splitFlush(request.flush.rows);
      this.#unsent.push(...pieces, () => ({ kind: "flush", flush: { ...request.flush, rows } }));
      this.#waiting.push(() => undefined);
      this.#onCommitted = done;
    } else {
      this.#unsent.push(() => request);
      this.#waiting.push(done);
    }
    this.sendPieces(1);
  }

  /** Posts `count` of the unsent messages now, and one more in each later turn of the event loop. */
  sendPieces(count: number): void {
    if (this.#unsent.length === 0) return;
    for (const pack of this.#unsent.splice(0, count)) this.#port?.postMessage(pack());
    clearImmediate(this.#sending);
    if (this.#unsent.length > 0) this.#sending = setImmediate(() => this.sendPieces(1));
  }

  /**
   * Blocks this thread until all pending requests are complete.
   * @throws {Error} if a request failed.
   */
  waitUntilIdle(): void {
    this.#waitWhile(() => this.isBusy);
  }

  /** Like {@link waitUntilIdle}, but waits only for the running flush, and not for the checkpoint after it. */
  waitForFlush(): void {
    this.#waitWhile(() => this.#onCommitted !== undefined);
  }

  #waitWhile(isPending: () => boolean): void {
    this.sendPieces(this.#unsent.length);
    while (isPending()) {
      runTask(this.#options.load, "awaitFlush", () => this.#wait());
      const received = this.#port === undefined ? undefined : receiveMessageOnPort(this.#port);
      if (received !== undefined) this.#onReply(received.message as FlushReply);
    }
  }

  #wait(): void {
    const { path, pollMs = POLL_MS } = this.#options;
    for (let polls = 0, seen = ""; polls < POLLS_MAX; polls++) {
      if (Atomics.wait(this.#answered, 0, this.#received, pollMs) !== "timed-out") return;
      const modified = [path, `${path}-wal`]
        .map((file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs)
        .join();
      if (modified !== seen) [polls, seen] = [0, modified];
    }
    throw new Error("the thread that flushes to state.db is not responding");
  }

  /** Resolves when no request is pending. Never resolves if a request failed. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      if (this.isBusy) this.#idle.push(resolve);
      else resolve();
    });
  }

  /** Makes the flush thread close state.db, and blocks until the file is closed. */
  release(): void {
    if (this.#port === undefined) return;
    this.send({ kind: "release" });
    this.waitUntilIdle();
  }

  /** Stops the thread after its pending requests. Does not wait. */
  stop(): void {
    this.sendPieces(this.#unsent.length);
    this.#port?.postMessage({ kind: "stop" } satisfies FlushRequest);
    this.#port?.unref();
  }

  #start(): MessagePort {
    const { path, walBytesMax, cacheBytes, onFailure, load } = this.#options;
    const { port1, port2 } = new MessageChannel();
    const answered = this.#answered.buffer as SharedArrayBuffer;
    const task = load?.flushTask;
    const workerData = {
      path,
      walBytesMax,
      cacheBytes,
      port: port2,
      answered,
      task,
    } satisfies FlushWorkerOptions;
    const worker = startThread("state/flush-worker", {
      name: "raftally-flush",
      workerData,
      transferList: [port2],
    });
    worker.on("error", onFailure);
    port1.on("message", (reply: FlushReply) => {
      try {
        this.#onReply(reply);
      } catch (error) {
        onFailure(error);
      }
    });
    return port1;
  }

  #onReply({ error, isCommitted }: FlushReply): void {
    this.#received++;
    const done = isCommitted ? this.#onCommitted : this.#waiting.shift();
    if (isCommitted) this.#onCommitted = undefined;
    if (error !== undefined) throw Object.assign(new Error(error.message), error);
    done?.();
    if (this.isBusy) return;
    for (const resolve of this.#idle.splice(0)) resolve();
  }
}
