/**
 * The thread that commits to state.db, as the thread that applies sees it. It starts with the first request.
 *
 * Only one of the two may write at a time. Before the thread that applies writes, it waits here until the other is done: it must not
 * overtake what it has handed over.
 */

import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { startThread } from "../worker.ts";
import type { Commit } from "./committer.ts";

export type CommitRequest =
  | { readonly kind: "commit"; readonly commit: Commit }
  /** `isPutOff`: a reader that held up the latest one has ended. */
  | { readonly kind: "checkpoint"; readonly isDeferred: boolean }
  /** Lets go of the file until the next request. */
  | { readonly kind: "release" }
  | { readonly kind: "stop" };

/** What the thread answers, in order. */
export interface CommitReply {
  readonly error?: { readonly message: string; readonly code: unknown };
}

export interface CommitWorkerOptions {
  /** The path of state.db. */
  readonly path: string;
  readonly walBytesMax: number;
  readonly port: MessagePort;
  /** One 32-bit number: how many requests were answered. */
  readonly answered: SharedArrayBuffer;
}

interface CommitThreadOptions extends Pick<CommitWorkerOptions, "path" | "walBytesMax"> {
  /** Something has failed that nobody waited for. */
  readonly onFailure: (error: unknown) => void;
  /** Shorter in tests. */
  readonly pollMs?: number;
}

/** How often {@link CommitThread.waitUntilIdle} looks whether it has waited too long, ms. A pause of the process counts as one look. */
const POLL_MS = 1_000;
/** Nobody hears of a thread that has died while this one waits for it. No commit takes as long. */
const POLLS_MAX = 60;

export class CommitThread {
  readonly #options: CommitThreadOptions;
  readonly #answered = new Int32Array(new SharedArrayBuffer(4));
  #received = 0;
  #port: MessagePort | undefined;
  /** What to do once each request is done, in order. */
  readonly #waiting: (() => void)[] = [];
  /** Who waits until everything is done. */
  readonly #idle: (() => void)[] = [];

  constructor(options: CommitThreadOptions) {
    this.#options = options;
  }

  get isBusy(): boolean {
    return this.#waiting.length > 0;
  }

  /** @param done is called in this thread, by {@link waitUntilIdle} if that comes first. */
  send(request: CommitRequest, done: () => void = () => undefined): void {
    this.#port ??= this.#start();
    this.#waiting.push(done);
    this.#port.postMessage(request);
  }

  /**
   * Blocks this thread until everything that was asked for is done.
   * @throws {Error} if something has failed.
   */
  waitUntilIdle(): void {
    while (this.isBusy) {
      this.#wait();
      const received = this.#port === undefined ? undefined : receiveMessageOnPort(this.#port);
      if (received !== undefined) this.#onReply(received.message as CommitReply);
    }
  }

  #wait(): void {
    for (let polls = 0; polls < POLLS_MAX; polls++)
      if (Atomics.wait(this.#answered, 0, this.#received, this.#options.pollMs ?? POLL_MS) !== "timed-out")
        return;
    throw new Error("the thread that commits to state.db does not answer");
  }

  /** Resolves when nothing is left to do. Never, if something has failed. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      if (this.isBusy) this.#idle.push(resolve);
      else resolve();
    });
  }

  /** Lets go of the file. */
  release(): void {
    if (this.#port === undefined) return;
    this.send({ kind: "release" });
    this.waitUntilIdle();
  }

  /** Ends the thread after everything that was asked for. Waits for nothing. */
  stop(): void {
    this.#port?.postMessage({ kind: "stop" } satisfies CommitRequest);
    this.#port?.unref();
  }

  #start(): MessagePort {
    const { path, walBytesMax, onFailure } = this.#options;
    const { port1, port2 } = new MessageChannel();
    const answered = this.#answered.buffer as SharedArrayBuffer;
    const workerData = { path, walBytesMax, port: port2, answered } satisfies CommitWorkerOptions;
    const worker = startThread("state/commit-worker", {
      name: "raftally-commit",
      workerData,
      transferList: [port2],
    });
    worker.on("error", onFailure);
    port1.on("message", (reply: CommitReply) => {
      try {
        this.#onReply(reply);
      } catch (error) {
        onFailure(error);
      }
    });
    return port1;
  }

  #onReply({ error }: CommitReply): void {
    this.#received++;
    const done = this.#waiting.shift();
    if (error !== undefined) throw Object.assign(new Error(error.message), { code: error.code });
    done?.();
    if (this.isBusy) return;
    for (const resolve of this.#idle.splice(0)) resolve();
  }
}
