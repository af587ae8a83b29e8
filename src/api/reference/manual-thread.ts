/** Gets the manual and the OpenAPI document from a worker thread, because rendering one page can take a second. */

import { Worker } from "node:worker_threads";
import { heapLimits } from "../../base/index.ts";
import { Link } from "../../threads/index.ts";

/** The thread ends after this time without a call, to free its memory. */
const IDLE_MS = 10_000;

export const DOCUMENT_PATH = "/openapi.json";
export const SEARCH_PATH = "/docs/search.json";
/** Stands for every path that the manual lacks. No request has this path. */
export const MISSING_PATH = "missing";

/** The HTML of a page, or the bytes of any other file. The search index is gzipped. */
export type Rendered = string | Uint8Array<ArrayBuffer>;

export interface ManualCalls {
  /** Returns undefined if the manual has no such path. */
  readonly render: (path: string) => Promise<Rendered | undefined>;
}

export class ManualThread {
  readonly #version: string;
  readonly #idleMs: number;
  /** Also holds the pending results. Failures and unknown paths are not kept. */
  readonly #results: Map<string, Promise<Rendered | undefined>> = new Map();
  #render: ManualCalls["render"] | undefined;

  constructor(version: string, idleMs: number = IDLE_MS) {
    this.#version = version;
    this.#idleMs = idleMs;
  }

  async read(path: string): Promise<Rendered | undefined> {
    const result = this.#results.getOrInsertComputed(path, () => (this.#render ?? this.#start())(path));
    if ((await result.catch(() => undefined)) === undefined) this.#results.delete(path);
    return await result;
  }

  #start(): ManualCalls["render"] {
    const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
    const module = new URL(`./manual-worker.${extension}`, import.meta.url);
    const options = { name: "raftally-manual", workerData: this.#version, resourceLimits: heapLimits() };
    const worker = new Worker(module, options);
    const link = new Link<ManualCalls>(worker, queueMicrotask);
    let pending = 0;
    const stop = (error?: Error): void => {
      if (this.#render === render) this.#render = undefined;
      if (error !== undefined) link.fail(error);
      void worker.terminate();
    };
    const idleTimer = setTimeout(() => pending === 0 && stop(), this.#idleMs).unref();
    const render: ManualCalls["render"] = (path) => {
      if (pending++ === 0) worker.ref();
      return link.call("render", path).finally(() => {
        if (--pending === 0) worker.unref();
        idleTimer.refresh();
      });
    };
    link.serve({});
    worker.on("error", stop);
    this.#render = render;
    return render;
  }
}
