import { BEARER_TOKEN, BEARER_TOKEN_RULE } from "../../base/index.ts";
import type { ClientOptions } from "../types.ts";
import { ISOLATES_REQUESTS } from "./runtime.ts";
import { type Abort, type HttpRequest, NotSent, type Reply, type Transport } from "./transport.ts";

/**
 * Whether to ask followers to redirect requests to the leader. By default a follower proxies authenticated requests
 * instead, because many HTTP clients drop the token on a redirect. This client keeps the token, so a redirect saves a
 * hop. Browsers hide the target of a redirect, so this is false in a browser.
 */
const FOLLOWS_REDIRECTS = !("window" in globalThis || "WorkerGlobalScope" in globalThis);

/**
 * Wraps `transport` to send the token with every request.
 * @throws {RangeError} for an invalid token. The message does not reveal the token.
 */
export function withToken(transport: Transport, token: ClientOptions["token"]): Transport {
  if (token === undefined) return transport;
  const send = (text: string, base: string, request: HttpRequest, abort: Abort): Promise<Reply> => {
    const headers: Record<string, string> = { authorization: `Bearer ${text}`, ...request.headers };
    if (FOLLOWS_REDIRECTS) headers["prefer"] ??= "redirect";
    return transport(base, { ...request, headers }, abort);
  };
  if (typeof token === "string") {
    const text = checkToken(token);
    return (base, request, abort) => send(text, base, request, abort);
  }
  const source = new TokenSource(token);
  return async (base, request, abort) => {
    const first = source.latest();
    const text = await awaitToken(first, abort);
    const reply = await send(text, base, request, abort);
    // A 401 means that the node did nothing, so the request can be repeated with a new token.
    if (reply.status !== 401) return reply;
    source.drop(first);
    const renewed = await awaitToken(source.latest(), abort).catch(() => text);
    return renewed === text ? reply : send(renewed, base, request, abort);
  };
}

function checkToken(token: string): string {
  // A token that was read from a file ends in a newline, and in JavaScript may be a Buffer.
  const text = String(token).trim();
  if (BEARER_TOKEN.test(text)) return text;
  throw new RangeError(`token must be ${BEARER_TOKEN_RULE}`);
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

/** @throws {NotSent} if the provider fails, or if the request is aborted first. */
async function awaitToken(token: Promise<string>, abort: Abort): Promise<string> {
  const aborted = new Promise<never>((_, reject) => {
    abort.onAbort = () => reject(new Error("it took too long"));
  });
  try {
    return await Promise.race([token, aborted]);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    const Failure = abort.isAborted ? NotSent : TokenFailure;
    throw new Failure(`the token function failed: ${why}`, { cause });
  }
}
