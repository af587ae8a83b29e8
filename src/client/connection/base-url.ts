/** Normalizes a node's base URL so that URLs can be compared: no trailing slash, and a lower-case host. */

/**
 * Returns undefined unless `text` is an http or https URL without a query, a fragment or credentials. `fetch` refuses
 * URLs with credentials.
 */
export function normalizeBaseUrl(text: string): string | undefined {
  if (!URL.canParse(text)) return undefined;
  const { protocol, username, password, search, hash, href } = new URL(text);
  const isHttp = protocol === "http:" || protocol === "https:";
  const isBare = username === "" && password === "" && search === "" && hash === "";
  return isHttp && isBare ? href.replace(/\/+$/, "") : undefined;
}
