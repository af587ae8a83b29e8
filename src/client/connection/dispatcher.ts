/**
 * Sends requests through a dispatcher of undici, the library behind the `fetch` of Node.js. Most of the CPU time of a small
 * `fetch` goes into web streams and other objects that the client does not need.
 */

import { decompress } from "./decompress.ts";
import { type Dispatcher, findGlobalDispatcher } from "./global-dispatcher.ts";
import { withoutHttp2 } from "./http1.ts";
import {
  type Abort,
  BUFFERED_BYTES_MAX,
  fetchTransport,
  type HttpRequest,
  isStream,
  type Reply,
  readText,
  type Transport,
} from "./transport.ts";

/** Next.js 14 caches every other response. `cache: "no-store"` would fail the build of static pages. */
const PAST_NEXT_CACHE: object = { next: { internal: true } };

/** The transport of a client without the options `fetch` and `ca`. */
export function globalTransport(): Transport {
  const send = withoutHttp2();
  return dispatchTransport(findGlobalDispatcher, (input, init) =>
    send(input, { ...init, ...PAST_NEXT_CACHE }),
  );
}

/**
 * @param findDispatcher - returns a dispatcher of version 1.
 * @param fetchFn - sends the requests without a dispatcher, and those for a long stream, which needs back pressure.
 */
export function dispatchTransport(
  findDispatcher: () => Dispatcher | undefined,
  fetchFn: typeof fetch,
): Transport {
  const fallback = fetchTransport(fetchFn);
  return (base, request, abort) => {
    const dispatcher = request.streamed ? undefined : findDispatcher();
    if (dispatcher === undefined) return fallback(base, request, abort);
    return new Promise((resolve, reject) => {
      const { method, path, body } = request;
      const slash = base.indexOf("/", "https://".length);
      const origin = slash < 0 ? base : base.slice(0, slash);
      const accepted = base.startsWith("https:") ? "br, gzip" : "gzip";
      // Some firewalls refuse a request without a user agent.
      const headers = { "user-agent": "node", "accept-encoding": accepted, ...request.headers };
      const options = {
        origin,
        path: base.slice(origin.length) + path,
        method,
        headers,
        body,
        maxRedirections: 0,
      };
      const handler = new Handler(request, abort, resolve, reject);
      if (abort.isAborted) handler.stop();
      else dispatcher.dispatch(options, handler);
    });
  };
}

/** A `Buffer` of Node.js. */
interface Bytes extends Uint8Array {
  toString(encoding?: "latin1"): string;
}

class RawHeaders {
  /** Names and values in turn. */
  readonly #fields: readonly Bytes[];

  constructor(fields: readonly Bytes[]) {
    this.#fields = fields;
  }

  /** @param name - in lower case. */
  get(name: string): string | null {
    let value: string | null = null;
    for (let at = 0; at < this.#fields.length; at += 2) {
      const field = this.#fields[at];
      if (field?.length !== name.length || field.toString("latin1").toLowerCase() !== name) continue;
      value = `${value === null ? "" : `${value}, `}${this.#fields[at + 1]?.toString("latin1")}`;
    }
    return value;
  }
}

class Handler {
  readonly #request: HttpRequest;
  readonly #abort: Abort;
  readonly #resolve: (reply: Reply) => void;
  readonly #reject: (error: unknown) => void;
  readonly #chunks: Bytes[] = [];
  #head: Omit<Reply, "body"> | undefined;
  #stream: ReadableStreamDefaultController<Uint8Array> | undefined;
  #cancel: ((reason: Error) => void) | undefined;
  #stopped: Error | undefined;
  #isComplete = false;

  constructor(
    request: HttpRequest,
    abort: Abort,
    resolve: (reply: Reply) => void,
    reject: (error: unknown) => void,
  ) {
    this.#request = request;
    this.#abort = abort;
    this.#resolve = resolve;
    this.#reject = reject;
    abort.onAbort = () => this.stop();
  }

  /** A request that still waits for its connection ends at once, and is never sent. */
  stop(): void {
    if (this.#isComplete) return;
    this.#stopped ??= new DOMException("This operation was aborted", "AbortError");
    this.#cancel?.(this.#stopped);
    this.onError(this.#stopped);
  }

  onConnect(cancel: (reason: Error) => void): void {
    if (this.#stopped === undefined) this.#cancel = cancel;
    else cancel(this.#stopped);
  }

  onHeaders(status: number, fields: readonly Bytes[]): boolean {
    const head = { status, headers: new RawHeaders(fields) };
    this.#head = head;
    const encoding = status < 200 ? null : head.headers.get("content-encoding");
    if (encoding === null && !isStream(this.#request, head)) return true;
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#stream = controller;
        },
        cancel: () => this.stop(),
      },
      { highWaterMark: BUFFERED_BYTES_MAX, size: ({ length }) => length },
    );
    if (encoding === null) this.#resolve({ ...head, body });
    else void this.#resolveDecoded(head, body, encoding);
    return true;
  }

  async #resolveDecoded(
    head: Omit<Reply, "body">,
    encoded: ReadableStream<Uint8Array>,
    encoding: string,
  ): Promise<void> {
    try {
      const body = decompress(encoded, encoding, this.#abort.signal);
      this.#resolve({
        ...head,
        body: isStream(this.#request, head) ? body : await readText(body),
      });
    } catch (error) {
      this.#reject(error);
      this.stop();
    }
  }

  onData(chunk: Bytes): boolean {
    if (this.#stream === undefined) this.#chunks.push(chunk);
    else if ((this.#stream.desiredSize ?? 0) > 0) this.#stream.enqueue(chunk);
    else this.stop();
    return true;
  }

  onComplete(): void {
    this.#isComplete = true;
    if (this.#stream !== undefined) this.#stream.close();
    else if (this.#head !== undefined) this.#resolve({ ...this.#head, body: decode(this.#chunks) });
  }

  /** Programs find the error code in the same place as after `fetch`. */
  onError(cause: unknown): void {
    const error = this.#stopped ?? new TypeError("fetch failed", { cause });
    if (this.#stream === undefined) this.#reject(error);
    else this.#stream.error(error);
  }
}

function decode(chunks: readonly Bytes[]): string {
  if (chunks.length <= 1) return chunks[0]?.toString() ?? "";
  const decoder = new TextDecoder();
  return chunks.map((chunk) => decoder.decode(chunk, { stream: true })).join("") + decoder.decode();
}
