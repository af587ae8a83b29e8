/**
 * Arranges the counters as a tree, by the colon-separated segments of their keys. Only expanded groups are loaded.
 */

/** A group of counters whose keys start with `prefix`, or a single counter whose key equals `prefix`. */
interface TreeGroup {
  readonly prefix: string;
  readonly sum: bigint;
  readonly counters: number;
  /** The expiry time, if this is a single counter with a TTL. */
  readonly expiresAt?: string | undefined;
}

export interface Level {
  readonly groups: readonly TreeGroup[];
  /** Whether the list of groups is truncated. */
  readonly more: boolean;
}

/** One visible row of the tree. */
export interface TreeRow {
  /** Unique among the rows. */
  readonly id: string;
  readonly kind: "group" | "counter" | "more" | "wait";
  readonly prefix: string;
  /** The last segment of the key. */
  readonly name: string;
  readonly depth: number;
  readonly value: bigint | undefined;
  readonly counters: number;
  /** The expiry time, if this is a counter with a TTL. */
  readonly expiresAt?: string | undefined;
  readonly open: boolean;
}

/**
 * Returns the visible rows, in order. A counter with the same name as a group (`items` beside `items:acme`) gets its
 * own row.
 * @param levels - the loaded groups by prefix; "" is the top level.
 * @param live - counter values from the watch, which are newer than the values in `levels`.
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

/** Converts search text to a glob pattern. Text without wildcards matches anywhere in the key. */
export function toSearchPattern(text: string): string {
  return /[*?[]/.test(text) ? text : `*${text.replace(/\\/g, "\\\\")}*`;
}
