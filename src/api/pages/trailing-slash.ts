import type { Call } from "../http/call.ts";
import { pathOf } from "../http/target.ts";
import type { RouteDeclaration } from "../route.ts";
import { matchesRoute } from "../unknown-path.ts";
import { acceptsHtml } from "./page.ts";

/**
 * Redirects a browser from `/operations/` to `/operations`, and likewise for every other page. The page cannot be served
 * at both paths, because its links are relative. Returns undefined for all other requests.
 */
export function redirectTrailingSlash(call: Call, routes: readonly RouteDeclaration[]): Response | undefined {
  const path = pathOf(call.target);
  const [, meant, name] = /^(.*\/([\w-]+))\/$/.exec(path) ?? [];
  if (meant === undefined || !acceptsHtml(call.header("accept"))) return undefined;
  if (!routes.some((route) => route.tag === "Pages" && matchesRoute(route.path, meant))) return undefined;
  // The location is relative, so that it works under a proxy's sub-path.
  const headers = {
    Location: `../${name}${call.target.slice(path.length)}`,
    "X-Request-Id": call.requestId(),
  };
  return new Response(null, { status: 302, headers });
}
