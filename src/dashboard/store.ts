/** Holds the latest view of the cluster and notifies the panels. */

import type { ClusterView } from "./model/view.ts";

/**
 * The panels' read-only access to the latest `ClusterView`. Listeners are called at most once per animation frame, and
 * only while the page is visible. A panel with an animation requests its own frames, and stops when nothing moves.
 */
export interface ClusterStore {
  get(): ClusterView;
  /** Calls the listener immediately and after every change. @returns a function that unsubscribes it. */
  subscribe(listener: (view: ClusterView) => void): () => void;
}

export class ViewStore implements ClusterStore {
  #view: ClusterView;
  readonly #listeners = new Set<(view: ClusterView) => void>();
  #frame = 0;

  constructor(view: ClusterView) {
    this.#view = view;
  }

  get(): ClusterView {
    return this.#view;
  }

  subscribe(listener: (view: ClusterView) => void): () => void {
    this.#listeners.add(listener);
    listener(this.#view);
    return () => this.#listeners.delete(listener);
  }

  set(view: ClusterView): void {
    this.#view = view;
    if (this.#frame !== 0) return;
    this.#frame = requestAnimationFrame(() => {
      this.#frame = 0;
      for (const listener of this.#listeners) listener(this.#view);
    });
  }
}
