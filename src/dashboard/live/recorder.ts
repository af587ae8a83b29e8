/** Records the data of the cluster's charts for as long as the page is open, whichever view it shows. */

import { type ChartSeries, History } from "../model/history.ts";
import type { ClusterStore } from "../store.ts";

const SAMPLE_MS = 1_000;

export class Recorder {
  readonly #history = new History();
  readonly #listeners = new Set<() => void>();

  constructor(store: ClusterStore) {
    store.subscribe((view) => this.#history.observe(view));
    setInterval(() => {
      this.#history.sample(store.get());
      if (document.visibilityState === "visible") for (const listener of this.#listeners) listener();
    }, SAMPLE_MS);
  }

  series(seconds: number): ChartSeries {
    return this.#history.series(seconds);
  }

  /** Calls the listener after each sample while the page is visible. @returns a function that unsubscribes it. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
