/**
 * Streams of server-sent events, with a heartbeat and a limited buffer. All streams end when the server stops. Events
 * are written directly to Node's `ServerResponse`; the `ReadableStream` that the handler returns only keeps the
 * response open.
 */

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { type ApiContext, Call } from "../http/call.ts";
import { problemResponse } from "../http/problem.ts";
import { pathOf } from "../http/target.ts";

export interface SseOptions {
  /** An idle stream gets a heartbeat (an SSE comment line) after this many ms; {@link HEARTBEAT_MS} by default. */
  readonly heartbeatMs?: number;
  /**
   * A client is disconnected if more bytes than this are waiting to be sent to it; 1 MiB by default. The client can
   * reconnect and resume.
   */
  readonly bufferBytesMax?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** Called once when the stream has ended, for whatever reason. */
  readonly onEnd?: () => void;
}

/** One server-sent event. Only `data` may contain line breaks. */
interface SseEvent {
  readonly event?: string;
  readonly id?: string;
  /** How long the client should wait before it reconnects, in ms. */
  readonly retryMs?: number;
  readonly data: string;
}

/**
 * The default heartbeat interval. It is well below the idle timeouts of load balancers: 60 s for nginx
 * (proxy_read_timeout) and AWS, 50 s for Debian's HAProxy, and 15 s in strict setups.
 */
export const HEARTBEAT_MS = 10_000;
const BUFFER_BYTES_MAX = 1_048_576;
/** The first bytes of every stream. They tell clients to wait 1 s before reconnecting. */
const PREAMBLE = Buffer.from("retry: 1000\n\n");
const HEARTBEAT = Buffer.from(": heartbeat\n\n");
const LINE_BREAK = /\r\n|\r|\n/;

/** No cache may store a stream, and no proxy may buffer it. */
const HEADERS: Readonly<Record<string, string>> = {
  "Content-Type": "text/event-stream",
  "Cache-Control": "no-store",
  "X-Accel-Buffering": "no",
};

export function eventText({ event, id, retryMs, data }: SseEvent): string {
  let text = "";
  if (event !== undefined) text += `event: ${event}\n`;
  if (id !== undefined) text += `id: ${id}\n`;
  if (retryMs !== undefined) text += `retry: ${retryMs}\n`;
  // Nearly all data is JSON without line breaks, and needs no splitting.
  const lines = LINE_BREAK.test(data) ? data.split(LINE_BREAK) : [data];
  for (const line of lines) text += `data: ${line}\n`;
  return `${text}\n`;
}

/** Refuses a HEAD request, which streams do not support. Returns undefined for GET. */
export function refuseHead(call: Call): Response | undefined {
  if (call.method === "GET") return undefined;
  const detail = `${call.method} is not allowed for ${pathOf(call.target).slice(0, 200)}; allowed: GET`;
  return problemResponse("METHOD_NOT_ALLOWED", { detail, allow: "GET" }, call.requestId());
}

/** The open stream of each connection. A connection runs one request at a time, so it has at most one stream. */
const streams: WeakMap<Socket, SseStream> = new WeakMap();

/** Ends the stream on the connection of `outgoing`, if there is one. */
export function endStreamOf(outgoing: ServerResponse): void {
  streams.get(outgoing.req.socket)?.end();
}

export class SseStream {
  readonly response: Response;
  readonly #outgoing: ServerResponse | undefined;
  readonly #bufferBytesMax: number;
  readonly #onEnd: (() => void) | undefined;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Buffers events until the response headers have been written; undefined after that. */
  #held: Uint8Array[] | undefined;
  readonly #heartbeat: NodeJS.Timeout;
  #isOver = false;

  constructor(context: ApiContext, options: SseOptions = {}) {
    const env: ApiContext["env"] | undefined = context.env;
    this.#outgoing = env?.outgoing;
    this.#bufferBytesMax = options.bufferBytesMax ?? BUFFER_BYTES_MAX;
    this.#onEnd = options.onEnd;
    // Events bypass this body, which stays empty and only controls the response's lifetime. @hono/node-server cancels
    // the body when the client disconnects, and ends the response when the body is closed.
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        this.#controller = controller;
      },
      cancel: () => this.#finish(),
    });
    const requestId = new Call(context).requestId();
    const headers = { ...HEADERS, "X-Request-Id": requestId, ...options.headers };
    this.response = new Response(body, { headers });
    const heartbeatMs = options.heartbeatMs ?? HEARTBEAT_MS;
    this.#heartbeat = setInterval(() => this.#write(HEARTBEAT), heartbeatMs).unref();
    if (this.#outgoing !== undefined) {
      streams.set(this.#outgoing.req.socket, this);
      this.#held = [];
      setImmediate(() => this.#release());
    }
    this.#write(PREAMBLE);
    if (this.#outgoing?.destroyed === true) this.#finish();
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** The number of bytes that are buffered in this process for the client. */
  get bufferedBytes(): number {
    const held = this.#held?.reduce((sum, { length }) => sum + length, 0) ?? 0;
    return held + (this.#outgoing?.writableLength ?? 0);
  }

  /**
   * Sends an event from {@link eventText}. The event may be given as bytes, which many streams can share. A client that
   * reads too slowly is disconnected. Returns false if the stream has ended.
   */
  send(text: string | Uint8Array): boolean {
    if (this.#isOver) return false;
    this.#write(typeof text === "string" ? Buffer.from(text) : text);
    // Any event postpones the next heartbeat.
    this.#heartbeat.refresh();
    return !this.#isOver;
  }

  /** Ends the stream cleanly. The client may reconnect. */
  end(): void {
    if (this.#isOver) return;
    this.#finish();
    // If the headers are not written yet, the buffered events are passed to @hono/node-server, which writes them after
    // the headers.
    for (const bytes of this.#held ?? []) this.#controller?.enqueue(bytes);
    this.#held = undefined;
    this.#controller?.close();
  }

  #write(bytes: Uint8Array): void {
    if (this.#isOver) return;
    if (this.#outgoing === undefined) this.#controller?.enqueue(bytes);
    else if (this.#outgoing.destroyed) return;
    else if (this.#held === undefined) this.#outgoing.write(bytes);
    else this.#held.push(bytes);
    if (this.bufferedBytes > this.#bufferBytesMax) this.#abort();
  }

  /** Destroys the connection, and discards the buffered events. */
  #abort(): void {
    this.#finish();
    this.#outgoing?.destroy();
  }

  /**
   * Writes the buffered events once @hono/node-server has written the response headers, which takes a few turns of the
   * event loop.
   */
  #release(): void {
    const outgoing = this.#outgoing;
    if (outgoing === undefined || outgoing.destroyed) return;
    if (!outgoing.headersSent) {
      setImmediate(() => this.#release());
      return;
    }
    const held = this.#held ?? [];
    this.#held = undefined;
    if (!outgoing.writableEnded) for (const bytes of held) outgoing.write(bytes);
    if (this.#isOver) return;
    const { socket } = outgoing.req;
    if (socket.readableEnded) this.end();
    else socket.once("end", this.#onHalfClose);
  }

  /** TCP does not distinguish a half-close from a client that has gone, so both end the stream. */
  readonly #onHalfClose = (): void => this.end();

  #finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearInterval(this.#heartbeat);
    if (this.#outgoing !== undefined) {
      const { socket } = this.#outgoing.req;
      streams.delete(socket);
      socket.off("end", this.#onHalfClose);
    }
    this.#onEnd?.();
  }
}
