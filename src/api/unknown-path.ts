/** Guesses which route a request for an unknown path was meant for. */

import type { RouteDeclaration } from "./route.ts";

/** The paths that other services use. */
const GUESSES: ReadonlyMap<string, string> = new Map([
  ["count", "GET /v1/counters/KEY reads a counter, and POST /v1/counters/KEY/increment adds to it"],
  ["status", "GET /v1/cluster has the status"],
  ["health", "GET /readyz and GET /livez are the health checks"],
]);

/** Returns a phrase that completes the error message. */
export function adviseOnPath(routes: readonly RouteDeclaration[], method: string, path: string): string {
  const trimmed = path.endsWith("/") ? path.slice(0, -1) : path;
  const meant = [trimmed, `/v1${trimmed}`].find(
    (one) => !one.endsWith("/") && routes.some((route) => matchesRoute(route.path, one)),
  );
  if (meant !== undefined) return `did you mean ${meant.slice(0, 200)}?`;
  if (routes.some((route) => matchesWithSlashes(route, method, path)))
    return "encode a slash in a key as %2F. If you did, a proxy has decoded it: configure the proxy to pass paths unchanged";
  const [, word = ""] = /^(?:\/v1)?\/(count|status|health)z?$/.exec(path) ?? [];
  return GUESSES.get(word) ?? "GET / lists the routes";
}

/** Whether `path` matches `route`. Parameters may be empty here, unlike in the router. */
export function matchesRoute(route: string, path: string): boolean {
  const wanted = route.split("/");
  const given = path.split("/");
  return (
    wanted.length === given.length && wanted.every((part, at) => part.startsWith(":") || part === given[at])
  );
}

/** Whether `path` would match `route` if keys could contain unencoded slashes. */
function matchesWithSlashes(
  { method, path: route }: RouteDeclaration,
  requestMethod: string,
  path: string,
): boolean {
  const [before, after] = route.split(/:(?:key|tenant)/);
  if (
    before === undefined ||
    after === undefined ||
    method !== (requestMethod === "HEAD" ? "GET" : requestMethod)
  )
    return false;
  return path.startsWith(before) && path.endsWith(after) && path.length > before.length + after.length;
}
