import type { Call } from "../http/call.ts";
import { pathOf } from "../http/target.ts";
import { renderPage } from "../reference/docs-layout.ts";
import { completePage, MANUAL_HEADERS } from "../reference/docs-text.ts";

const ARTICLE = {
  title: "Page not found",
  id: "page-not-found",
  html: '<p>The manual has no page at this address. Search for the topic, or start at the <a href="/docs">index</a>.</p>',
  contents: [],
};

/** Returns undefined unless a browser has asked for a page of the manual. Other clients get the usual error. */
export function respondToMissingPage(call: Call): Response | undefined {
  const path = pathOf(call.target);
  if (!path.startsWith("/docs/") || !call.header("accept")?.includes("text/html")) return undefined;
  const headers = { ...MANUAL_HEADERS, "X-Request-Id": call.requestId() };
  return new Response(completePage(renderPage(path, ARTICLE, []), "", path), { status: 404, headers });
}
