/** The bearer token that goes with every request of a client. */

import { NotSent } from "./attempt.ts";
import type { ClientOptions } from "./types.ts";

/** What RFC 6750, section 2.1, takes for one. */
const BEARER_TOKEN = /^[A-Za-z0-9._~+/-]+=*$/;

/**
 * Nodes pass requests with a token on to the leader, for clients that drop it when they follow a redirect. This client keeps it,
 * and saves the detour. Browsers hide redirects, so there nodes pass all requests on.
 */
const FOLLOWS_REDIRECTS = !("window" in globalThis || "WorkerGlobalScope" in globalThis);

/** `fetchIt` with a bearer token in every request. @throws {RangeError} without showing the token. */
export function withToken(fetchFn: typeof fetch, token: ClientOptions["token"]): typeof fetch {
  if (token === undefined) return fetchFn;
  const send = (text: string, input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const headers = new Headers(init?.headers);
    headers.set("authorization", `Bearer ${text}`);
    if (FOLLOWS_REDIRECTS) headers.set("prefer", "redirect");
    return fetchFn(input, { ...init, headers });
  };
  if (typeof token === "string") {
    const text = checkToken(token);
    return (input, init) => send(text, input, init);
  }
  const source = new TokenSource(token);
  return async (input, init) => {
    const first = source.latest();
    const text = await awaitToken(first, init?.signal);
    const response = await send(text, input, init);
    // A node that does not know the token has done nothing.
    if (response.status !== 401) return response;
    source.drop(first);
    const renewed = await awaitToken(source.latest(), init?.signal).catch(() => text);
    if (renewed === text) return response;
    await response.body?.cancel();
    return send(renewed, input, init);
  };
}

function checkToken(token: string): string {
  if (BEARER_TOKEN.test(token)) return token;
  throw new RangeError("token must be a bearer token: letters, digits and - . _ ~ + / =");
}

/** Asks the program for a token once for all requests that need it. */
class TokenSource {
  readonly #provider: () => string | Promise<string>;
  #latest: Promise<string> | undefined;

  constructor(provider: () => string | Promise<string>) {
    this.#provider = provider;
  }

  latest(): Promise<string> {
    if (this.#latest !== undefined) return this.#latest;
    const pending = Promise.resolve().then(this.#provider).then(checkToken);
    this.#latest = pending;
    pending.catch(() => this.drop(pending));
    return pending;
  }

  /** The next request needs another one than `token`, unless there is one already. */
  drop(token: Promise<string>): void {
    if (this.#latest === token) this.#latest = undefined;
  }
}

/** @throws {NotSent} if there is no token before the signal aborts. */
async function awaitToken(token: Promise<string>, signal: AbortSignal | null | undefined): Promise<string> {
  const aborted = new Promise<never>((_, reject) => {
    signal?.addEventListener("abort", () => reject(new Error("it took too long")), { once: true });
  });
  try {
    return await Promise.race([token, aborted]);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new NotSent(`the function token gave none: ${why}`, { cause });
  }
}
