/** Starts the worker of thread.ts, and sends it entries. */

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Entry } from "../../src/raft/index.ts";
import type { ThreadCost, ThreadOptions, ThreadRequest } from "./thread.ts";

/** The number of increments between two flushes. */
export const FLUSH_INCREMENTS = 100_000;
/** Three semi-spaces, as in the apply thread of a node with ample memory. Every commit gets this size. */
const YOUNG_GENERATION_MB = 48;

export class ApplyThread {
  readonly #worker: Worker;
  readonly #exited: Promise<unknown>;

  constructor(options: ThreadOptions) {
    this.#worker = new Worker(new URL("./thread.ts", import.meta.url), {
      workerData: options,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    });
    this.#exited = new Promise((resolve) => this.#worker.once("exit", resolve));
  }

  /** @param flushes - whether a flush follows the entries. */
  async apply(entries: readonly Entry[], flushes: boolean): Promise<ThreadCost> {
    this.#worker.postMessage({ entries, flushes } satisfies ThreadRequest);
    const [cost] = await once(this.#worker, "message");
    return cost;
  }

  async close(): Promise<void> {
    this.#worker.postMessage("close" satisfies ThreadRequest);
    await this.#exited;
  }
}
