/** The counters as a tree, by the segments of their keys. It contains only groups that were opened. */

/** A group of counters, or a single counter whose key is the prefix. */
export interface TreeGroup {
  readonly prefix: string;
  readonly sum: bigint;
  readonly counters: number;
  /** When a single counter ends. */
  readonly expiresAt?: string | undefined;
}

export interface Level {
  readonly groups: readonly TreeGroup[];
  /** Whether there are more groups than listed. */
  readonly more: boolean;
}

/** One visible row of the tree. */
export interface TreeRow {
  /** Unique among the rows. */
  readonly id: string;
  readonly kind: "group" | "counter" | "more" | "wait";
  readonly prefix: string;
  /** The last segment only. */
  readonly name: string;
  readonly depth: number;
  readonly value: bigint | undefined;
  readonly counters: number;
  /** Of a counter that ends. */
  readonly expiresAt?: string | undefined;
  readonly open: boolean;
}

/**
 * The visible rows, in order. If a group has a counter of the same name (`items` beside `items:acme`), it gets its own
 * row.
 * @param levels the known groups by prefix; "" is the top level.
 * @param live newer values of single counters.
 */
export function treeRows(
  levels: ReadonlyMap<string, Level>,
  open: ReadonlySet<string>,
  live: ReadonlyMap<string, bigint>,
): readonly TreeRow[] {
  const rows: TreeRow[] = [];
  const walk = (prefix: string, depth: number): void => {
    const level = levels.get(prefix);
    if (level === undefined) {
      rows.push(placeholderRow("wait", prefix, depth));
      return;
    }
    for (const group of level.groups) {
      const isGroup = group.prefix.endsWith(":") && group.prefix !== prefix;
      const isOpen = isGroup && open.has(group.prefix);
      rows.push({
        id: `${isGroup ? "g" : "c"}${group.prefix}`,
        kind: isGroup ? "group" : "counter",
        prefix: group.prefix,
        name: group.prefix.slice(prefix.length) || group.prefix,
        depth,
        value: isGroup ? group.sum : (live.get(group.prefix) ?? group.sum),
        counters: group.counters,
        expiresAt: group.expiresAt,
        open: isOpen,
      });
      if (isOpen) walk(group.prefix, depth + 1);
    }
    if (level.more) rows.push(placeholderRow("more", prefix, depth));
  };
  walk("", 0);
  return rows;
}

function placeholderRow(kind: "more" | "wait", prefix: string, depth: number): TreeRow {
  const name = kind === "more" ? "… and more: search for them" : "…";
  return { id: `${kind}${prefix}`, kind, prefix, name, depth, value: undefined, counters: 0, open: false };
}

/** The pattern for a search. Text without wildcards matches anywhere in the key. */
export function toSearchPattern(text: string): string {
  return /[*?[]/.test(text) ? text : `*${text.replace(/\\/g, "\\\\")}*`;
}
