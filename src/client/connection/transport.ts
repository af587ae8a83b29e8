/** The lowest layer of the client: sends one HTTP request, and reads its response. */

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  readonly path: string;
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  /** If set, the body of a 2xx response is returned as a stream. */
  readonly streamed?: true;
  /** Whether an attempt may outlast its timeout while the node is ready. */
  readonly isSlow?: true;
  /** A node never redirects a shared request. Its response is returned as a stream if the length is unknown. */
  readonly isShared?: true;
  /**
   * Set if `POST /v1/calls` can carry the request, or `POST /v1/subject-calls` a `subject` request. A proxy may choose the cluster
   * by the path of a `keyed` or `subject` request.
   */
  readonly shareable?: "always" | "keyed" | "subject";
}

export function jsonHeaders({ headers, body }: HttpRequest): Record<string, string> {
  const all: Record<string, string> = { accept: "application/json", ...headers };
  if (body !== undefined) all["content-type"] = "application/json";
  return all;
}

export interface Reply {
  /** {@link HIDDEN_REDIRECT} if a browser has hidden the response. */
  readonly status: number;
  readonly headers: Pick<Headers, "get">;
  readonly body: string | ReadableStream<Uint8Array>;
  /** The final URL, if the runtime has followed a redirect. */
  readonly redirectedTo?: string | undefined;
}

export const HIDDEN_REDIRECT = 0;

/** Rejects if the request fails or is aborted. */
export type Transport = (base: string, request: HttpRequest, abort: Abort) => Promise<Reply>;

/** A transport throws this if it failed before sending the request. */
export class NotSent extends Error {
  override readonly name: string = "NotSent";
}

/** A {@link NotSent} whose cause is permanent, so the call fails without waiting for its deadline. */
export class CannotSend extends NotSent {}

/** Like an `AbortController`, but creates the costly signal only for a transport that needs one. */
export class Abort {
  isAborted = false;
  /** Set by the step of the request that is waiting. */
  onAbort: (() => void) | undefined;
  #controller: AbortController | undefined;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.isAborted) this.#controller.abort();
    return this.#controller.signal;
  }

  readonly abort = (): void => {
    this.isAborted = true;
    this.#controller?.abort();
    this.onAbort?.();
  };
}

export function isStream(
  { streamed, isShared }: HttpRequest,
  { status, headers }: Omit<Reply, "body">,
): boolean {
  const isWanted = streamed ?? (isShared && headers.get("content-length") === null);
  return isWanted === true && status >= 200 && status < 300;
}

/** The most of a decompressed response that is kept in memory, far above any that a node sends. */
export const BUFFERED_BYTES_MAX: number = 64 * 1024 * 1024;

/** @throws {RangeError} beyond {@link BUFFERED_BYTES_MAX}. */
export async function readText(body: ReadableStream<Uint8Array>): Promise<string> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    bytes += chunk.value.length;
    if (bytes > BUFFERED_BYTES_MAX) {
      void reader.cancel().catch(() => undefined);
      throw new RangeError("the response is larger than any node sends");
    }
    text += decoder.decode(chunk.value, { stream: true });
  }
  return text + decoder.decode();
}

export function fetchTransport(fetchFn: typeof fetch): Transport {
  return async (base, request, { signal }) => {
    const init: RequestInit = {
      method: request.method,
      // A program's own `fetch` has always got a `Headers` object from a client with a token.
      headers: "authorization" in request.headers ? new Headers(request.headers) : { ...request.headers },
      signal,
      redirect: "manual",
    };
    // With these two options, `fetch` does not copy the request and its body (Fetch, "HTTP-network-or-cache fetch").
    if (request.isShared) Object.assign(init, { redirect: "error", window: null });
    if (request.body !== undefined) init.body = request.body;
    const response = await fetchFn(base + request.path, init);
    const { status, headers } = response;
    if (response.type === "opaqueredirect") return { status: HIDDEN_REDIRECT, headers, body: "" };
    // The body of node-fetch is no web stream.
    const decoded =
      headers?.get("content-encoding") && response.body instanceof ReadableStream ? response.body : null;
    const body =
      (isStream(request, response) && response.body) ||
      (await (decoded ? readText(decoded) : response.text()));
    return { status, headers, body, redirectedTo: response.redirected ? response.url : undefined };
  };
}
