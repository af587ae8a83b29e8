/**
 * A queue that serves its callers round-robin, and the items of each caller in their order. A caller's first item
 * therefore waits for at most one item of each other caller, however many items they have queued.
 */
export class FairQueue<Item> {
  /** The items of each caller, in the order of the callers' turns. No list is empty. */
  readonly #lists = new Map<string, Item[]>();
  #lastServed: string | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(caller: string, item: Item): void {
    const list = this.#lists.get(caller);
    if (list === undefined) this.#lists.set(caller, [item]);
    else list.push(item);
    this.#size += 1;
  }

  /**
   * Removes the oldest item of the caller whose turn it is, or that caller's oldest preferred item if it has one.
   * Returns undefined if the queue is empty.
   */
  shift(isPreferred?: (item: Item) => boolean): Item | undefined {
    this.#endTurn();
    const [next] = this.#lists;
    if (next === undefined) return undefined;
    const [caller, list] = next;
    this.#lastServed = caller;
    if (list.length === 1) this.#lists.delete(caller);
    this.#size -= 1;
    const index = isPreferred === undefined ? 0 : list.findIndex(isPreferred);
    return index > 0 ? list.splice(index, 1)[0] : list.shift();
  }

  /** A turn ends only at the next `shift`, so that callers who arrive while an item is being served go first. */
  #endTurn(): void {
    const caller = this.#lastServed;
    const list = caller === undefined ? undefined : this.#lists.get(caller);
    if (caller === undefined || list === undefined) return;
    this.#lists.delete(caller);
    this.#lists.set(caller, list);
  }

  /**
   * Makes room for an item of `caller` in a full queue, by removing the newest item of the caller who has the most.
   * Returns undefined, and removes nothing, if that would leave the other caller with fewer items than `caller`.
   */
  evictFor(caller: string): Item | undefined {
    let longest: Item[] = [];
    for (const list of this.#lists.values()) if (list.length > longest.length) longest = list;
    if (longest.length < (this.#lists.get(caller)?.length ?? 0) + 2) return undefined;
    this.#size -= 1;
    return longest.pop();
  }

  /** Removes and returns the items that satisfy `condition`. */
  remove(condition: (item: Item) => boolean): Item[] {
    const removed: Item[] = [];
    for (const [caller, list] of this.#lists) {
      const kept: Item[] = [];
      for (const item of list) (condition(item) ? removed : kept).push(item);
      if (kept.length === 0) this.#lists.delete(caller);
      else this.#lists.set(caller, kept);
    }
    this.#size -= removed.length;
    return removed;
  }

  drain(): Item[] {
    const items = [...this.#lists.values()].flat();
    this.#lists.clear();
    this.#size = 0;
    return items;
  }
}
