import { BEARER_TOKEN } from "../../base/index.ts";
import type { ClientOptions } from "../types.ts";
import { NotSent } from "./attempt.ts";
import { ISOLATES_REQUESTS } from "./runtime.ts";

/**
 * Whether to ask followers to redirect requests to the leader. By default a follower proxies authenticated requests
 * instead, because many HTTP clients drop the token on a redirect. This client keeps the token, so a redirect saves a
 * hop. Browsers hide the target of a redirect, so this is false in a browser.
 */
const FOLLOWS_REDIRECTS = !("window" in globalThis || "WorkerGlobalScope" in globalThis);

/**
 * Wraps `fetchFn` to send the token with every request.
 * @throws {RangeError} for an invalid token. The message does not reveal the token.
 */
export function withToken(fetchFn: typeof fetch, token: ClientOptions["token"]): typeof fetch {
  if (token === undefined) return fetchFn;
  const send = (text: string, input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const headers = new Headers(init?.headers);
    headers.set("authorization", `Bearer ${text}`);
    if (FOLLOWS_REDIRECTS && !headers.has("prefer")) headers.set("prefer", "redirect");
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
    // A 401 means that the node did nothing, so the request can be repeated with a new token.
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

/** Calls the program's token provider, and caches the result for all requests. */
class TokenSource {
  readonly #provider: () => string | Promise<string>;
  #latest: Promise<string> | undefined;

  constructor(provider: () => string | Promise<string>) {
    this.#provider = provider;
  }

  latest(): Promise<string> {
    if (this.#latest !== undefined) return this.#latest;
    const pending = Promise.resolve().then(this.#provider).then(checkToken);
    const share = (): void => {
      this.#latest = pending;
    };
    if (!ISOLATES_REQUESTS) share();
    pending.then(share, () => this.drop(pending));
    return pending;
  }

  /** Discards a rejected token, unless it has already been replaced. */
  drop(token: Promise<string>): void {
    if (this.#latest === token) this.#latest = undefined;
  }
}

/** The program's token function threw, or returned an invalid token. */
export class TokenFailure extends NotSent {}

/** @throws {NotSent} if the provider fails, or if the signal aborts first. */
async function awaitToken(token: Promise<string>, signal: AbortSignal | null | undefined): Promise<string> {
  const aborted = new Promise<never>((_, reject) => {
    signal?.addEventListener("abort", () => reject(new Error("it took too long")), { once: true });
  });
  try {
    return await Promise.race([token, aborted]);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    const Failure = signal?.aborted === true ? NotSent : TokenFailure;
    throw new Failure(`the token function failed: ${why}`, { cause });
  }
}
