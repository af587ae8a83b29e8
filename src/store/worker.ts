/**
 * Calls to the store's threads. state.db, its scans and whole snapshot files are each worked on in a worker thread,
 * because SQLite blocks the thread that calls it.
 *
 *     const worker = new WorkerClient<StateCalls>({ module: "state/state-worker", … })   // here
 *     await worker.call("apply", [entries, true])
 *     await worker.close()
 *
 *     serveCalls<StateCalls>(() => ({ apply, …, close }), explain)                       // in the thread
 *
 * Calls start in order, and complete in order unless the handler returns a promise. A worker stops at its first error: the
 * failing call and all later calls reject with that error.
 */

import { flushCompileCache } from "node:module";
import { parentPort, Worker, type WorkerOptions } from "node:worker_threads";
import { defined, heapLimits, InvariantViolation } from "../base/index.ts";
import { type Calls, type Handlers, Link } from "../threads/index.ts";
import { EntryFailure, type EntryFailureDetails } from "./entry-failure.ts";
import { CorruptionError, IdentityError, NewerFormatError, StorageFailure } from "./errors.ts";

interface Closable {
  /** Closes all of the worker's files. This is the last call that a worker serves. */
  readonly close: () => void;
}

/** What a worker reports to the thread that started it. */
interface OwnerCalls {
  /** Reports that the worker has failed and is exiting. Every pending call is rejected with `error`. */
  readonly failed: (error: SerializedError) => void;
}

/**
 * Sends each call or reply immediately instead of batching, so that the other thread can start on it while this thread
 * is still busy.
 */
function sendAtOnce(send: () => void): void {
  send();
}

interface WorkerClientOptions {
  /** The module that the thread runs, as a path relative to this folder and without the extension. */
  readonly module: string;
  readonly name: string;
  /** The file or object that the worker operates on, for error messages. */
  readonly subject: string;
  readonly workerData: unknown;
  /** See {@link heapLimits}. */
  readonly semiSpaceMb?: number | undefined;
  /** Called once when the worker fails, even if no call is pending. */
  readonly onFailure?: (failure: Error) => void;
}

/** @param module - a path relative to this folder, without the extension. */
export function startThread(module: string, options: WorkerOptions): Worker {
  // The module is a `.ts` file in the repository, and a `.js` file in an installed package.
  const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
  const url = new URL(`./${module}.${extension}`, import.meta.url);
  return new Worker(url, { resourceLimits: heapLimits(), ...options });
}

/** The parent thread's handle to a worker thread. */
export class WorkerClient<WorkerCalls extends Calls<keyof WorkerCalls> & Closable> {
  readonly #subject: string;
  readonly #onFailure: ((failure: Error) => void) | undefined;
  readonly #link: Link<WorkerCalls>;
  /** The same link. The compiler cannot derive the parameters of `close` from a type parameter. */
  readonly #closable: Pick<Link<Closable>, "call" | "notify">;
  /**
   * Resolves when the worker has exited, which it does by itself after `close` or its first error. `Worker.terminate`
   * is never used, because stopping a thread in the middle of a SQLite call can crash the process.
   */
  readonly #exited: Promise<void>;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;

  constructor({ module, name, subject, workerData, semiSpaceMb, onFailure }: WorkerClientOptions) {
    this.#subject = subject;
    this.#onFailure = onFailure;
    const worker = startThread(module, { workerData, name, resourceLimits: heapLimits(semiSpaceMb) });
    const link = new Link<WorkerCalls & Closable>(worker, sendAtOnce);
    this.#link = link;
    this.#closable = link;
    this.#link.serve<OwnerCalls>({ failed: (error) => this.fail(deserializeError(error)) });
    const lost = (cause: unknown): void => this.fail(new StorageFailure(`continue using ${subject}`, cause));
    worker.on("messageerror", lost);
    worker.on("error", lost);
    this.#exited = new Promise((resolve) => {
      worker.on("exit", (code) => {
        lost(`its worker ended with exit code ${code}`);
        resolve();
      });
    });
  }

  /** The error that stopped the worker permanently; undefined while the worker is usable. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Calls the worker.
   * @param transfer - buffers that are handed over instead of copied.
   */
  call<Name extends keyof WorkerCalls & string>(
    name: Name,
    args: Parameters<WorkerCalls[Name]>,
    transfer: readonly ArrayBuffer[] = [],
  ): Promise<Awaited<ReturnType<WorkerCalls[Name]>>> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return this.#link.callWithTransfer(name, args, transfer);
  }

  /**
   * Stops the worker once all earlier calls have completed. Later calls reject. Calling `close` again is harmless.
   * @throws {Error} (rejects) if `close` fails in the worker. An earlier failure is not thrown again.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Stops the worker with an error, and rejects all pending calls. */
  fail(failure: Error): void {
    // Reject the pending calls even if `#failure` is already set. `close()` sets `#failure` while calls may still be
    // pending.
    this.#link.fail(failure);
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    // Ask the worker to close its files and exit. This is harmless if it has already exited.
    this.#closable.notify("close");
    this.#onFailure?.(failure);
  }

  async #close(): Promise<void> {
    if (this.#failure !== undefined) return await this.#exited;
    const closed = this.#closable.call("close");
    this.#failure = new StorageFailure(`use ${this.#subject}`, "it has been closed");
    try {
      await closed;
    } finally {
      await this.#exited;
    }
  }
}

/**
 * Serves the calls of the parent thread.
 * @param begin - creates the handlers when the first call arrives. Its argument `fail` reports errors that occur outside
 * a call.
 * @param explain - converts a thrown value to a store error, and cancels any scheduled work.
 */
export function serveCalls<WorkerCalls extends Calls<keyof WorkerCalls> & Closable>(
  begin: (fail: (name: string, error: unknown) => void) => WorkerCalls,
  explain: (name: string, error: unknown) => Error,
): void {
  const port = defined(parentPort ?? undefined, "worker: this module runs in one");
  flushCompileCache();
  const link = new Link<OwnerCalls>(port, sendAtOnce);
  let calls: Handlers | undefined;
  /** Lets the thread exit. Replies that were already posted are still delivered. */
  const end = (): void => {
    port.removeAllListeners("message");
    port.unref();
  };
  const fail = (name: string, error: unknown): void => {
    link.notify("failed", serializeError(explain(name, error)));
    end();
  };
  link.listen((name, args) => {
    calls ??= begin(fail) as unknown as Handlers;
    const value = calls[name]?.(...args);
    if (name === "close") end();
    return value;
  }, fail);
}

/** An error in serialized form. Structured cloning would lose its class. */
interface SerializedError {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly file: string;
  readonly code: string;
  readonly entry?: EntryFailureDetails;
}

function serializeError(error: Error): SerializedError {
  const file = error instanceof CorruptionError || error instanceof NewerFormatError ? error.file : "";
  const code = error instanceof IdentityError ? error.code : "";
  const plain = { name: error.name, message: error.message, stack: error.stack, file, code };
  if (!(error instanceof EntryFailure)) return plain;
  // Append the stack of the original exception, because that stack shows where the bug is.
  const cause = error.cause instanceof Error ? `\ncaused by: ${error.cause.stack}` : "";
  return { ...plain, stack: `${error.stack}${cause}`, entry: error.details };
}

function deserializeError(plain: SerializedError): Error {
  const error = emptyError(plain);
  error.message = plain.message;
  if (plain.stack !== undefined) error.stack = plain.stack;
  return error;
}

function emptyError({ name, file, code, entry }: SerializedError): Error {
  if (entry !== undefined) return new EntryFailure(entry);
  switch (name) {
    case "CorruptionError":
      return new CorruptionError({ file, found: "" });
    case "NewerFormatError":
      return new NewerFormatError(file, "");
    case "IdentityError":
      return new IdentityError(code === "otherCluster" ? "otherCluster" : "unreadable", "");
    case "StorageFailure":
      return new StorageFailure("", undefined);
    case "InvariantViolation":
      return new InvariantViolation("");
    default:
      return new Error();
  }
}
