/** Runs the script engine in a worker thread, which starts at the first script and again after it has died. */

import { Worker } from "node:worker_threads";
import type { GroupResult, ScriptEngine, ScriptRound } from "../../service/index.ts";
import { failRound } from "./failed-round.ts";

export class ThreadedScriptEngine implements ScriptEngine {
  #worker: Worker | undefined;
  #pending:
    | { readonly round: ScriptRound; readonly resolve: (results: readonly GroupResult[]) => void }
    | undefined;

  run(round: ScriptRound): Promise<readonly GroupResult[]> {
    return new Promise((resolve) => {
      this.#pending = { round, resolve };
      try {
        this.#worker ??= this.#start();
        this.#worker.postMessage(round);
      } catch (cause) {
        this.#finish(failRound(round, cause));
      }
    });
  }

  /** Ends the thread. A round that is running fails. */
  async close(): Promise<void> {
    await this.#worker?.terminate();
  }

  #finish(results: readonly GroupResult[]): void {
    this.#pending?.resolve(results);
    this.#pending = undefined;
  }

  #start(): Worker {
    // The entry module is a .ts file in the repository, and a .js file in an installed package.
    const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
    const worker = new Worker(new URL(`./worker.${extension}`, import.meta.url), { name: "raftally-lua" });
    let cause: unknown = "its thread has ended";
    worker.on("message", (results: readonly GroupResult[]) => this.#finish(results));
    worker.on("error", (error) => {
      cause = error;
    });
    worker.on("exit", () => {
      this.#worker = undefined;
      if (this.#pending !== undefined) this.#finish(failRound(this.#pending.round, cause));
    });
    worker.unref();
    return worker;
  }
}
