/** The `curl`, TypeScript and `redis-cli` code for a counter. Commands are quoted for a POSIX shell. */

import { visible } from "../../base/index.ts";
import type { PeriodRange } from "../../client/index.ts";

export type SnippetRequest =
  | { readonly kind: "read" | "add"; readonly key: string }
  | { readonly kind: "history"; readonly key: string; readonly range: PeriodRange };

export interface SnippetTarget {
  /** The URL at which the page reaches the cluster. */
  readonly url: string;
  /** Whether the code sends a token. It reads the token from RAFTALLY_TOKEN. */
  readonly hasToken: boolean;
  /** A node with an open Redis port. Undefined if the page knows of none. */
  readonly redis: RedisNode | undefined;
}

export interface RedisNode {
  /** The address on which the node listens, which may be a wildcard. */
  readonly redisAddress: string;
  readonly apiUrl: string;
  /** Whether the databases 1 to 15 are known to be enabled. */
  readonly hasDatabases: boolean;
}

/** `code` is absent if the tool cannot make the request, and `note` then says why. */
export interface Snippet {
  readonly code?: string;
  readonly note?: string;
}

const LOOPBACK = /^(?:127\.[\d.]+|::1|localhost)$/;
const WILDCARD = /^(?:0\.0\.0\.0|::)$/;
/** Redis clients cannot reach `.` and `..` in a database either, because the Redis port renames these keys. */
const IN_DATABASE = /^__db:([1-9]|1[0-5]):(?!\.{1,2}$)(.+)$/s;

function quote(word: string): string {
  return /^[\w:./@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** A POSIX shell has no escapes in strings, so `printf` produces a key that has invisible characters. */
function quoteKey(key: string): string {
  if (visible(key) === key) return quote(key);
  const octal = (text: string): string =>
    Array.from(new TextEncoder().encode(text), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `"$(printf '${key.replace(/[^\w:.]+/g, octal)}')"`;
}

function stringLiteral(key: string): string {
  const literal = JSON.stringify(key);
  if (visible(key) === key) return literal;
  return literal.replace(/[^ -~]/gu, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);
}

export function curlCommand(hasToken: boolean): string {
  return hasToken ? 'curl -H "Authorization: Bearer $RAFTALLY_TOKEN"' : "curl";
}

export function curlSnippet(request: SnippetRequest, { url, hasToken }: SnippetTarget): Snippet {
  const counter = `${url}/v1/counters/${encodeURIComponent(request.key).replaceAll("%3A", ":")}`;
  const words = [curlCommand(hasToken)];
  if (request.kind === "history") {
    const query = new URLSearchParams(
      Object.entries(request.range).map(([name, value]) => [name, `${value}`]),
    );
    words.push(quote(`${counter}/history?${query}`));
  } else if (request.kind === "add") words.push("-L -X POST", quote(`${counter}/increment`));
  else words.push(quote(counter));
  return { code: words.join(" ") };
}

export function typeScriptSnippet(request: SnippetRequest, { url, hasToken }: SnippetTarget): Snippet {
  const token = hasToken ? ", token: process.env.RAFTALLY_TOKEN" : "";
  const key = stringLiteral(request.key);
  let call = request.kind === "add" ? `increment(${key})` : `get(${key})`;
  if (request.kind === "history") {
    const fields = Object.entries(request.range).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
    call = `history(${key}, { ${fields.join(", ")} })`;
  }
  const lines = [
    'import { RaftallyClient } from "raftally-client";',
    `const client = new RaftallyClient({ urls: [${JSON.stringify(url)}]${token} });`,
    `console.log(await client.${call});`,
  ];
  return { code: lines.join("\n") };
}

export function redisSnippet({ kind, key }: SnippetRequest, { hasToken, redis }: SnippetTarget): Snippet {
  if (kind === "history") return { note: "Redis clients read each period's counter by its own key." };
  if (redis === undefined) return { note: "No node has reported a Redis port to this page." };
  const [, database, name = key] = IN_DATABASE.exec(key) ?? [];
  if (database === undefined && key.startsWith("__db:"))
    return {
      note: "Redis clients cannot reach this key, because the prefix __db: is reserved for databases.",
    };
  const { redisAddress, apiUrl, hasDatabases } = redis;
  const colon = redisAddress.lastIndexOf(":");
  const bound = withoutBrackets(redisAddress.slice(0, colon));
  const api = new URL(apiUrl);
  const words = [
    ...(hasToken ? ['REDISCLI_AUTH="$RAFTALLY_TOKEN"'] : []),
    `redis-cli -h ${quote(WILDCARD.test(bound) ? withoutBrackets(api.hostname) : bound)}`,
    `-p ${quote(redisAddress.slice(colon + 1))}`,
    ...(api.protocol === "https:" ? ["--tls"] : []),
    ...(database === undefined ? [] : [`-n ${database}`]),
    `${kind === "add" ? "INCR" : "GET"} ${quoteKey(name)}`,
  ];
  const notes = [
    ...(LOOPBACK.test(bound) ? ["Only the node's own machine can reach this port."] : []),
    ...(database === undefined || hasDatabases
      ? []
      : ["Run raftally databases enable first, or redis-cli falls back to database 0."]),
  ];
  return { code: words.join(" "), ...(notes.length > 0 && { note: notes.join(" ") }) };
}

function withoutBrackets(host: string): string {
  return host.replace(/^\[|\]$/g, "");
}
