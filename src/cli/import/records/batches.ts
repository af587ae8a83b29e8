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

/** Divides items into parts of at most `keysMax` keys. A part has all items of its keys, in their order. */
export function toParts<Item>(
  items: readonly Item[],
  toKey: (item: Item) => string,
  keysMax: number,
): Item[][] {
  const groups = [...Map.groupBy(items, toKey).values()];
  return Array.from({ length: Math.ceil(groups.length / keysMax) }, (_, part) =>
    groups.slice(part * keysMax, (part + 1) * keysMax).flat(),
  );
}
