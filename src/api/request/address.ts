/** Describes a valid node id in error messages, after "must be". */
export const NODE_ID_FORM = "1 to 32 characters (a-z, 0-9 and -) without a leading or trailing -";

const HOST_PORT = /^(?:\[[0-9a-fA-F:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?):([0-9]{1,5})$/;
/** The maximum length of host:port. It leaves room for a port after the longest host name, which has 253 characters. */
const ADDRESS_CHARACTERS_MAX = 262;
const URL_CHARACTERS_MAX = 1_024;

/** Returns `text` if it is host:port with a port from 1 to 65535, or else undefined. An IPv6 host is in brackets. */
export function parsePeerAddress(text: string): string | undefined {
  const port = Number(HOST_PORT.exec(text)?.[1] ?? "0");
  return text.length <= ADDRESS_CHARACTERS_MAX && port >= 1 && port <= 65_535 ? text : undefined;
}

/**
 * Returns the URL without trailing slashes. Returns undefined unless it is an http or https URL without credentials,
 * query or fragment.
 */
export function parseBaseUrl(text: string): string | undefined {
  if (text.length > URL_CHARACTERS_MAX || !URL.canParse(text)) return undefined;
  const { protocol, username, password, search, hash, href } = new URL(text);
  const web = protocol === "http:" || protocol === "https:";
  const bare = username === "" && password === "" && search === "" && hash === "" && !/[?#]/.test(text);
  return web && bare ? href.replace(/\/+$/, "") : undefined;
}
