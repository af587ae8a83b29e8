/** The search, order and page of the counter list. They are kept in the URL, so that links and the back button work. */

import { compileGlob } from "../../base/index.ts";
import { escapeGlob } from "../../client/index.ts";

export const ORDERS = ["key", "largest", "smallest", "tree"] as const;
export type Order = (typeof ORDERS)[number];

export interface ListQuery {
  /** A key prefix, or a glob if it has a wildcard. */
  readonly search: string;
  readonly order: Order;
  /** Starts at 1. */
  readonly page: number;
  /** The expanded groups of the tree. */
  readonly open: readonly string[];
}

/** The counters that a search selects and the token may read. */
export interface Scope {
  /** Sorted, and none starts with another. Empty if the token may read no key that the search could match. */
  readonly prefixes: readonly string[];
  readonly match: string | undefined;
}

/** Invalid parameters get their defaults. */
export function parseListQuery(parameters: URLSearchParams): ListQuery {
  const page = parameters.get("page") ?? "";
  return {
    search: parameters.get("search") ?? "",
    order: ORDERS.find((order) => order === parameters.get("order")) ?? "key",
    page: /^[1-9]\d{0,5}$/.test(page) ? Number(page) : 1,
    open: parameters.getAll("open"),
  };
}

export function listAddress({ search = "", order = "key", page = 1, open = [] }: Partial<ListQuery>): string {
  const parameters = new URLSearchParams();
  if (search !== "") parameters.set("search", search);
  if (order !== "key") parameters.set("order", order);
  if (page !== 1) parameters.set("page", String(page));
  for (const prefix of open) parameters.append("open", prefix);
  return parameters.size === 0 ? "/counters" : `/counters?${parameters}`;
}

export function isGlob(search: string): boolean {
  return /[*?[]/.test(search);
}

/** Returns the search for the keys that start with `prefix`, which may contain wildcard characters. */
export function prefixSearch(prefix: string): string {
  return isGlob(prefix) ? `${escapeGlob(prefix)}*` : prefix;
}

/** Intersects a search with the prefixes that the token may read. A node refuses a request for any wider prefix. */
export function findScope(search: string, readable: readonly string[]): Scope {
  const match = isGlob(search) ? search : undefined;
  const wanted = match === undefined ? search : compileGlob(match).prefix;
  if (readable.some((prefix) => wanted.startsWith(prefix))) return { prefixes: [wanted], match };
  const inside = [...new Set(readable)].filter((prefix) => prefix.startsWith(wanted)).sort();
  const isCovered = (prefix: string): boolean =>
    inside.some((other) => other !== prefix && prefix.startsWith(other));
  return { prefixes: inside.filter((prefix) => !isCovered(prefix)), match };
}

export function compileScope({ prefixes, match = "*" }: Scope): (key: string) => boolean {
  const glob = compileGlob(match);
  return (key) => prefixes.some((prefix) => key.startsWith(prefix)) && glob.matches(key);
}
