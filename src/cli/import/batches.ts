/** Orders the items of a file, and divides them into requests. */

/** Keeps a request below the size limit, and the limit checks behind it from waiting long. */
const BATCH_CHARACTERS_MAX = 65_536;
/** About this many items are kept in memory to be grouped. */
const GROUPED_ITEMS_MAX = 250_000;

type Chunks<Item> = AsyncIterable<readonly Item[]>;

/** Moves the items of each key together, within long stretches of the file. */
export async function* inGroups<Item>(chunks: Chunks<Item>, toKey: (item: Item) => string): Chunks<Item> {
  let stretch: Item[] = [];
  for await (const chunk of chunks) {
    for (const item of chunk) stretch.push(item);
    if (stretch.length < GROUPED_ITEMS_MAX) continue;
    yield [...Map.groupBy(stretch, toKey).values()].flat();
    stretch = [];
  }
  yield [...Map.groupBy(stretch, toKey).values()].flat();
}

export async function* toBatches<Item extends { readonly identity: string }>(
  chunks: Chunks<Item>,
  itemsMax: number,
): AsyncGenerator<readonly Item[], void, void> {
  let batch: Item[] = [];
  let characters = 0;
  for await (const chunk of chunks)
    for (const item of chunk) {
      characters += item.identity.length;
      if (batch.push(item) < itemsMax && characters < BATCH_CHARACTERS_MAX) continue;
      yield batch;
      batch = [];
      characters = 0;
    }
  if (batch.length > 0) yield batch;
}

/** Divides items into parts that share no key. A part ends with the key that brings it to `partItems`. Each key's items keep their order. */
export function toParts<Item>(
  items: readonly Item[],
  toKey: (item: Item) => string,
  partItems: number,
): Item[][] {
  const parts: Item[][] = [];
  for (const group of Map.groupBy(items, toKey).values()) {
    const last = parts.at(-1);
    if (last !== undefined && last.length < partItems) last.push(...group);
    else parts.push(group);
  }
  return parts;
}
