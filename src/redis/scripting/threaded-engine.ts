/**
 * Runs the script engine in a worker thread, which starts at the first script and again after it has died.
 *
 * The engine's own timeout starts a watchdog thread for each round, which costs much more than a typical script. Rounds
 * therefore run without that timeout, supervised by a timer here. If the timer fires, a new thread repeats the round with the
 * timeout, which identifies the slow script.
 */

import { Worker } from "node:worker_threads";
import { heapLimits } from "../../base/index.ts";
import type { GroupResult, ScriptEngine, ScriptRound } from "../../node/service/index.ts";
import { failRound } from "./failed-round.ts";

/** A supervised round is abandoned after this many ms. */
const SUPERVISED_MS = 320;
/** After an abandoned round, the engine uses its own timeout for this many ms, because starting a thread is slow. */
const UNSUPERVISED_MS = 60_000;

interface PendingRound {
  readonly round: ScriptRound;
  readonly resolve: (results: readonly GroupResult[]) => void;
  timer?: NodeJS.Timeout;
}

export class ThreadedScriptEngine implements ScriptEngine {
  #worker: Worker | undefined;
  #pending: PendingRound | undefined;
  #unsupervisedUntilMs = 0;

  run(round: ScriptRound): Promise<readonly GroupResult[]> {
    return new Promise((resolve) => this.#send({ round, resolve }));
  }

  /** Ends the thread. A round that is running fails. */
  async close(): Promise<void> {
    clearTimeout(this.#pending?.timer);
    await this.#worker?.terminate();
  }

  #send(pending: PendingRound): void {
    this.#pending = pending;
    // The first round of a thread also waits for the thread to start.
    const isSupervised = this.#worker !== undefined && performance.now() >= this.#unsupervisedUntilMs;
    try {
      this.#worker ??= this.#start();
      this.#worker.postMessage([pending.round, isSupervised]);
      if (isSupervised) pending.timer = setTimeout(() => this.#repeat(pending), SUPERVISED_MS).unref();
    } catch (cause) {
      this.#finish(failRound(pending.round, cause));
    }
  }

  #repeat(pending: PendingRound): void {
    void this.#worker?.terminate();
    this.#worker = undefined;
    this.#unsupervisedUntilMs = performance.now() + UNSUPERVISED_MS;
    this.#send(pending);
  }

  #finish(results: readonly GroupResult[]): void {
    clearTimeout(this.#pending?.timer);
    this.#pending?.resolve(results);
    this.#pending = undefined;
  }

  #start(): Worker {
    // The entry module is a .ts file in the repository, and a .js file in an installed package.
    const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
    const module = new URL(`./worker.${extension}`, import.meta.url);
    const worker = new Worker(module, { name: "raftally-lua", resourceLimits: heapLimits() });
    let cause: unknown = "its thread has ended";
    worker.on("message", (results: readonly GroupResult[]) => {
      if (worker === this.#worker) this.#finish(results);
    });
    worker.on("error", (error) => {
      cause = error;
    });
    worker.on("exit", () => {
      if (worker !== this.#worker) return;
      this.#worker = undefined;
      if (this.#pending !== undefined) this.#finish(failRound(this.#pending.round, cause));
    });
    worker.unref();
    return worker;
  }
}
