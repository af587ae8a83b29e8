/** The part of the manual's code that a front-end thread runs. It loads no Markdown parser. */

/** Stands for the node's URL in the example commands of a cached page. It is one word, so that highlighting keeps it whole. */
export const NODE_URL = "URL_OF_THIS_NODE";

export const MANUAL_HEADERS: Readonly<Record<string, string>> = {
  "Content-Type": "text/html; charset=utf-8",
  // The content can change when the node is upgraded.
  "Cache-Control": "no-cache",
  "Content-Security-Policy":
    "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "X-Content-Type-Options": "nosniff",
};

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};

/** Escapes text for use between tags and in attribute values. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => ENTITIES[character] ?? character);
}

/**
 * Adapts a cached page to one request.
 * @param base - the URL of the node in the example commands of the API reference.
 * @param requested - the path of the request. Links are relative to it, so that they work under a proxy's sub-path.
 */
export function completePage(page: string, base: string, requested: string): string {
  return page
    .replace(/ (href|src)="\//g, ` $1="${"../".repeat(requested.split("/").length - 2) || "./"}`)
    .replaceAll(NODE_URL, () => `<span class="node-url">${escapeHtml(base)}</span>`);
}
