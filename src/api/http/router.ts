/**
 * The router that Hono uses to find a request's route. Unlike Hono's own routers it does not extract path parameters,
 * because the routes parse those from the raw request target. That makes it several times faster.
 */

import type { Result, Router } from "hono/router";

interface Entry<T> {
  readonly pattern: RegExp;
  readonly result: Result<T>;
}

export class PathRouter<T> implements Router<T> {
  readonly name: string = "PathRouter";
  readonly #entries: Map<string, Entry<T>[]> = new Map();

  /** @param path - a segment that begins with `:` matches any non-empty segment. */
  add(method: string, path: string, handler: T): void {
    const source = path.replace(/[^\w/:-]/g, "\\$&").replace(/\/:[^/]+/g, "/[^/]+");
    const entry: Entry<T> = { pattern: new RegExp(`^${source}$`), result: [[[handler, {}]]] };
    this.#entries.getOrInsert(method, []).push(entry);
  }

  /** Returns the first matching route, in the order in which the routes were added. */
  match(method: string, path: string): Result<T> {
    for (const { pattern, result } of this.#entries.get(method) ?? []) if (pattern.test(path)) return result;
    return [[]];
  }
}
