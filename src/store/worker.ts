/**
 * Calls to the store's threads. state.db, its scans and whole snapshot files are each worked on in a worker thread,
 * because SQLite blocks the thread that calls it.
 *
 *     const worker = new WorkerClient<StateCalls>({ module: "state/state-worker", … })   // here
 *     await worker.call("apply", [entries, true])
 *     await worker.close()
 *
 *     answerCalls<StateCalls>(() => ({ apply, …, close }), explain)                       // in the thread
 *
 * Calls are begun in order, and answered in order unless the thread returns a promise. The first error of a worker is its last: the
 * call that met it rejects with it, and so does every later one.
 */

import { parentPort, Worker, type WorkerOptions } from "node:worker_threads";
import { defined, InvariantViolation } from "../base/index.ts";
import { EntryFailure, type EntryFailureDetails } from "./entry-failure.ts";
import { CorruptionError, IdentityError, NewerFormatError, StorageFailure } from "./errors.ts";

/** What a worker does, by name. Arguments and results are copied between the threads. */
type Calls<Names extends PropertyKey> = {
  readonly [Name in Names]: (...args: never[]) => unknown;
} & {
  /** The last call: lets go of all files. */
  readonly close: () => void;
};

type WorkerRequest = { readonly id: number; readonly name: string; readonly args: readonly unknown[] };
/** An error answers every call that is not answered yet. */
type WorkerReply = { readonly id: number; readonly value: unknown } | { readonly error: PlainError };

interface WorkerClientOptions {
  /** The module that the thread runs: its path below this folder, without its extension. */
  readonly module: string;
  /** The name of the thread. */
  readonly name: string;
  /** What it works on, for errors. */
  readonly subject: string;
  readonly workerData: unknown;
  /** Called once when it fails, even if no call is waiting. */
  readonly onFailure?: (failure: Error) => void;
}

interface WaitingCall {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** @param module its path below this folder, without its extension. */
export function startThread(module: string, options: WorkerOptions): Worker {
  // TypeScript in the repository, JavaScript in an installed package.
  const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
  return new Worker(new URL(`./${module}.${extension}`, import.meta.url), options);
}

/** A worker thread, as the thread that starts it sees it. */
export class WorkerClient<WorkerCalls extends Calls<keyof WorkerCalls>> {
  readonly #subject: string;
  readonly #onFailure: ((failure: Error) => void) | undefined;
  readonly #worker: Worker;
  /**
   * The worker ends by itself, after `close` or its first error. It is never terminated: Node would do so in the middle
   * of a call into SQLite, which could bring down the process.
   */
  readonly #exited: Promise<void>;
  /** Calls without an answer, by their number. */
  readonly #waiting: Map<number, WaitingCall> = new Map();
  #calls = 0;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;

  constructor({ module, name, subject, workerData, onFailure }: WorkerClientOptions) {
    this.#subject = subject;
    this.#onFailure = onFailure;
    this.#worker = startThread(module, { workerData, name });
    const lost = (cause: unknown): void => this.fail(new StorageFailure(`go on with ${subject}`, cause));
    this.#worker.on("message", (reply: WorkerReply) => this.#settle(reply));
    this.#worker.on("messageerror", lost);
    this.#worker.on("error", lost);
    this.#exited = new Promise((resolve) => {
      this.#worker.on("exit", (code) => {
        lost(`its worker ended with exit code ${code}`);
        resolve();
      });
    });
  }

  /** Why it has stopped for good; undefined while it works. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Calls the worker.
   * @param transfer buffers that are handed over instead of copied.
   */
  call<Name extends keyof WorkerCalls & string>(
    name: Name,
    args: Parameters<WorkerCalls[Name]>,
    transfer: readonly ArrayBuffer[] = [],
  ): Promise<Awaited<ReturnType<WorkerCalls[Name]>>> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const id = ++this.#calls;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, {
        resolve: (value) => resolve(value as Awaited<ReturnType<WorkerCalls[Name]>>),
        reject,
      });
      this.#worker.postMessage({ id, name, args } satisfies WorkerRequest, transfer);
    });
  }

  /**
   * Ends the worker after every call made before. Later calls reject. May be called again.
   * @throws {Error} (rejects) if `close` fails in the worker. An earlier failure is not repeated.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Ends the worker because of an error outside it. */
  fail(failure: Error): void {
    // After close(), this is why the last calls have no answer.
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { reject } of waiting) reject(failure);
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    // A worker that has ended ignores it.
    this.#worker.postMessage({ id: 0, name: "close", args: [] } satisfies WorkerRequest);
    this.#onFailure?.(failure);
  }

  async #close(): Promise<void> {
    if (this.#failure !== undefined) return await this.#exited;
    const closed = this.call("close", [] as never);
    this.#failure = new StorageFailure(`use ${this.#subject}`, "it has been closed");
    try {
      await closed;
    } finally {
      await this.#exited;
    }
  }

  #settle(reply: WorkerReply): void {
    if ("error" in reply) return this.fail(reviveError(reply.error));
    this.#waiting.get(reply.id)?.resolve(reply.value);
    this.#waiting.delete(reply.id);
  }
}

/**
 * Answers the calls to this thread.
 * @param begin prepares the worker at its first call. It gets a function that reports an error outside of any call.
 * @param explain turns whatever a call has thrown into an error of the store, and ends what may still be planned.
 */
export function answerCalls<WorkerCalls extends Calls<keyof WorkerCalls>>(
  begin: (fail: (name: string, error: unknown) => void) => WorkerCalls,
  explain: (name: string, error: unknown) => Error,
): void {
  const port = defined(parentPort ?? undefined, "worker: this module runs in one");
  let calls: Readonly<Record<string, (...args: readonly unknown[]) => unknown>> | undefined;
  /** Lets the thread end once its replies are on their way. */
  const end = (): void => {
    port.removeAllListeners("message");
    port.unref();
  };
  const fail = (name: string, error: unknown): void => {
    port.postMessage({ error: plainError(explain(name, error)) } satisfies WorkerReply);
    end();
  };
  port.on("message", ({ id, name, args }: WorkerRequest) => {
    const answer = (value: unknown): void => port.postMessage({ id, value } satisfies WorkerReply);
    try {
      calls ??= begin(fail) as unknown as NonNullable<typeof calls>;
      const value = calls[name]?.(...args);
      if (value instanceof Promise) value.then(answer, (error: unknown) => fail(name, error));
      else answer(value);
      if (name === "close") end();
    } catch (error) {
      fail(name, error);
    }
  });
}

/** An error on its way between threads: structured cloning would lose its class. */
interface PlainError {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly file: string;
  readonly code: string;
  readonly entry?: EntryFailureDetails;
}

function plainError(error: Error): PlainError {
  const file = error instanceof CorruptionError || error instanceof NewerFormatError ? error.file : "";
  const code = error instanceof IdentityError ? error.code : "";
  const plain = { name: error.name, message: error.message, stack: error.stack, file, code };
  if (!(error instanceof EntryFailure)) return plain;
  // The stack of the cause locates the bug.
  const cause = error.cause instanceof Error ? `\ncaused by: ${error.cause.stack}` : "";
  return { ...plain, stack: `${error.stack}${cause}`, entry: error.details };
}

function reviveError(plain: PlainError): Error {
  const error = emptyError(plain);
  error.message = plain.message;
  if (plain.stack !== undefined) error.stack = plain.stack;
  return error;
}

function emptyError({ name, file, code, entry }: PlainError): Error {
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
