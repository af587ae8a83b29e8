/** A helper for panels that must redraw when their width changes. */

import type { ClusterView } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";

/**
 * Calls `draw` whenever the cluster's state or the size of `root` changes.
 * @returns a function that stops the redrawing and empties `root`.
 */
export function keepDrawn(
  root: HTMLElement,
  store: ClusterStore,
  draw: (view: ClusterView) => void,
): () => void {
  const sizes = new ResizeObserver(() => draw(store.get()));
  sizes.observe(root);
  const unsubscribe = store.subscribe(draw);
  return () => {
    unsubscribe();
    sizes.disconnect();
    root.replaceChildren();
  };
}
