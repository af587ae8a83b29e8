/**
 * The fast lane is a minimal HTTP parser for the most frequent requests: small ones that count or check. Node's
 * own HTTP server would account for more than half of the time spent on such a request.
 *
 * The fast lane handles a request only if it arrives alone, in one chunk or as a head and a body, and no header changes
 * the framing. As soon as any other request arrives, the connection is handed permanently to Node's server, which
 * treats it as a new connection.
 */

import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type RequestListener,
  type ServerResponse,
  STATUS_CODES,
} from "node:http";
import type { Socket } from "node:net";

export interface LaneOptions {
  /** The request handler, which is shared with Node's server. */
  readonly serve: RequestListener;
  /** Hands a connection to Node's server, which continues with the first unread byte. */
  readonly toNode: (socket: Socket) => void;
  /** Called if a new connection sends nothing for `silenceMs`. */
  readonly onSilence: (socket: Socket) => void;
  /** How long a new connection may stay silent, ms. */
  readonly silenceMs: number;
  /** How long a connection may be idle between two requests, ms. */
  readonly idleMs: number;
}

/** A request with more bytes than this is left to Node's HTTP server. */
const REQUEST_BYTES_MAX = 8_192;
/** Python's HTTP clients send the body after the head. A slower body is left to Node's server and its timeouts. */
const BODY_WAIT_MS = 100;

/**
 * Matches the request line of the routes that an application calls, whose responses are bounded. The client reads
 * `/v1/cluster` every second, which would otherwise take each of its connections out of the lane.
 */
const REQUEST_LINE =
  /^(GET|POST|PUT|DELETE) (\/v1\/(?:counters\/[\w.~:@%+,;=!*()/?&-]+|limit|usage|calls|sessions|cluster|policies\/[\w.-]+\/gate\?[\w=&-]+)) HTTP\/1\.1\r\n/;
/**
 * Matches one header line, in the strictest syntax. The value must start with a visible character. Otherwise two parts
 * of the pattern could match the same spaces, and a long run of spaces would cause slow backtracking.
 */
const HEADER = /([A-Za-z][A-Za-z0-9-]*):[\t ]*((?:[!-~][\t -~]*)?)\r\n/y;
/** Matches a character that Node's server refuses in the value of a response header. */
const INVALID_IN_HEADER = /[^\t -~\x80-\xff]/;
const LINE_END = Buffer.from("\r\n");
const KEEP_ALIVE = /^keep-alive$/i;
const LENGTH = /^\d{1,4}$/;
/**
 * A request with one of these headers is left to Node's server, because they change the request's framing or the use of
 * the connection.
 */
const FOR_NODE: ReadonlySet<string> = new Set([
  "expect",
  "proxy-connection",
  "trailer",
  "transfer-encoding",
  "upgrade",
]);

/**
 * An idle connection stays open this many ms longer than the Keep-Alive header announces. Node's server does the same.
 */
const GRACE_MS = 1_000;

export class FastLane {
  readonly #options: LaneOptions;
  readonly #connections = new Set<LaneConnection>();

  constructor(options: LaneOptions) {
    this.#options = options;
  }

  take(socket: Socket): void {
    const connection = new LaneConnection(socket, this.#options, () => this.#connections.delete(connection));
    this.#connections.add(connection);
  }

  /**
   * Closes the connections that have no pending response. As in Node's server, a connection that has not had a request
   * yet stays open, because its first request may be in transit.
   */
  closeIdle(): void {
    for (const connection of this.#connections) if (connection.isIdle) connection.socket.destroy();
  }

  closeAll(): void {
    for (const { socket } of this.#connections) socket.destroy();
  }
}

class LaneConnection {
  readonly socket: Socket;
  readonly #options: LaneOptions;
  readonly #onDetach: () => void;
  #response: LaneResponse | undefined;
  /** Whether more input has arrived while a response is pending. */
  #hasMoreInput = false;
  #hasEnded = false;
  #hasHadRequest = false;
  /** The headers of the previous request, cached because most clients repeat them. */
  #latest: Headers | undefined;
  /** The head of a request whose body has not arrived yet. */
  #head: Buffer | undefined;
  #bodyTimer: NodeJS.Timeout | undefined;

  constructor(socket: Socket, options: LaneOptions, onDetach: () => void) {
    this.socket = socket;
    this.#options = options;
    this.#onDetach = onDetach;
    socket.on("data", this.#onData);
    socket.on("end", this.#onEnd);
    socket.on("close", this.#onClose);
    socket.on("error", ignore);
    socket.on("timeout", this.#onTimeout);
    socket.setTimeout(options.silenceMs);
  }

  get isIdle(): boolean {
    return this.#hasHadRequest && this.#response === undefined && this.#head === undefined;
  }

  readonly #onData = (chunk: Buffer): void => {
    const bytes = this.#head === undefined ? chunk : Buffer.concat([this.#head, chunk]);
    this.#head = undefined;
    if (this.#response !== undefined) {
      this.#hasMoreInput = true;
      return this.#putBack(bytes);
    }
    const request = this.#read(bytes);
    if (request === undefined) {
      this.#putBack(bytes);
      return this.#handOver();
    }
    if (request === "head") {
      this.#head = bytes;
      this.#bodyTimer = this.#bodyTimer?.refresh() ?? setTimeout(this.#onLateBody, BODY_WAIT_MS).unref();
      return;
    }
    if (!this.#hasHadRequest) {
      this.#hasHadRequest = true;
      this.socket.setTimeout(this.#options.idleMs + GRACE_MS);
    }
    const response = new LaneResponse(request, this.#options.idleMs, {
      // During shutdown, the server asks for "Connection: close" on the pending response. This hook lets the response
      // keep the connection open if another request has already arrived and needs an answer too.
      hasMoreInput: () => this.#hasMoreInput,
      onResponded: this.#onResponded,
    });
    this.#response = response;
    this.#options.serve(request as unknown as IncomingMessage, response as unknown as ServerResponse);
  };

  #read(bytes: Buffer): LaneRequest | "head" | undefined {
    if (bytes.length > REQUEST_BYTES_MAX) return undefined;
    const text = bytes.toString("latin1");
    const line = REQUEST_LINE.exec(text);
    if (line === null) return undefined;
    const [{ length: begin }, method = "", url = ""] = line;
    const end = text.indexOf("\r\n\r\n", begin - 2) + 2;
    if (end < begin) return undefined;
    const lines = text.slice(begin, end);
    if (this.#latest?.lines !== lines) this.#latest = parseHeaders(lines, this.#latest?.fields);
    if (this.#latest?.bodyBytes && end + 2 === bytes.length) return "head";
    if (this.#latest === undefined || end + 2 + this.#latest.bodyBytes !== bytes.length) return undefined;
    const { headers, rawHeaders } = this.#latest;
    return new LaneRequest(
      { socket: this.socket, method, url, headers, rawHeaders },
      bytes.subarray(end + 2),
    );
  }

  readonly #onLateBody = (): void => {
    if (this.#head === undefined || this.socket.destroyed) return;
    this.#handOver();
    // `unshift` fails after `end`, so the events are replayed for Node's server.
    this.socket.emit("data", this.#head);
    if (this.#hasEnded) setImmediate(() => this.socket.emit("end"));
  };

  readonly #onResponded = (isLast: boolean): void => {
    this.#response = undefined;
    const { socket } = this;
    if (isLast) socket.destroySoon();
    else if (this.#hasMoreInput) this.#handOver();
    else if (this.#hasEnded) socket.end();
    else if (socket.writableNeedDrain) {
      // Backpressure: stop reading requests until the client has read its responses.
      socket.pause();
      socket.once("drain", () => socket.resume());
    }
  };

  /** Puts bytes back into the socket's read buffer. The socket does not emit `end` until those bytes have been read. */
  #putBack(bytes: Buffer): void {
    this.socket.pause();
    this.socket.unshift(bytes);
  }

  #handOver(): void {
    const { socket } = this;
    this.#onDetach();
    socket.off("data", this.#onData);
    socket.off("end", this.#onEnd);
    socket.off("close", this.#onClose);
    socket.off("timeout", this.#onTimeout);
    socket.setTimeout(0);
    this.#options.toNode(socket);
    socket.off("error", ignore);
    socket.resume();
  }

  /**
   * Handles the client's half-close. The client may still be waiting for a response, so the socket is ended only if no
   * response is pending.
   */
  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    if (this.#response === undefined && this.#head === undefined) this.socket.end();
  };

  readonly #onClose = (): void => {
    this.#onDetach();
    this.#response?.abandon();
  };

  readonly #onTimeout = (): void => {
    if (this.#response !== undefined || this.#head !== undefined) return;
    if (this.#hasHadRequest) this.socket.destroy();
    else this.#options.onSilence(this.socket);
  };
}

interface Headers {
  readonly lines: string;
  readonly fields: readonly Field[];
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly bodyBytes: number;
}

interface Field {
  /** The whole line, with its line break. */
  readonly line: string;
  /** The name as the client wrote it. */
  readonly given: string;
  readonly name: string;
  readonly value: string;
}

/** Parses the header line that begins at `at`. Returns undefined if the line requires Node's server. */
function parseField(lines: string, at: number, previous: Field | undefined): Field | undefined {
  if (previous !== undefined && lines.slice(at, at + previous.line.length) === previous.line) return previous;
  HEADER.lastIndex = at;
  const match = HEADER.exec(lines);
  if (match === null) return undefined;
  const [line, given = "", value = ""] = match;
  // V8 must intern a new string before it can use that string as a property name, so the previous name is reused.
  const name = given === previous?.given ? previous.name : given.toLowerCase();
  return FOR_NODE.has(name) ? undefined : { line, given, name, value: value.trimEnd() };
}

/**
 * Returns undefined if any header requires Node's server.
 * @param previous - the fields of the previous request. Usually only one line has changed, such as the idempotency key.
 */
function parseHeaders(lines: string, previous: readonly Field[] = []): Headers | undefined {
  const fields: Field[] = [];
  const headers: IncomingHttpHeaders = {};
  const rawHeaders: string[] = [];
  for (let at = 0; at < lines.length;) {
    const field = parseField(lines, at, previous[fields.length]);
    if (field === undefined || headers[field.name] !== undefined) return undefined;
    fields.push(field);
    headers[field.name] = field.value;
    rawHeaders.push(field.given, field.value);
    at += field.line.length;
  }
  const { host, connection = "keep-alive", "content-length": length = "0" } = headers;
  if (host === undefined || !KEEP_ALIVE.test(connection) || !LENGTH.test(length)) return undefined;
  return { lines, fields, headers, rawHeaders, bodyBytes: Number(length) };
}

type Head = Pick<IncomingMessage, "socket" | "headers"> & {
  readonly method: string;
  readonly url: string;
  readonly rawHeaders: readonly string[];
};

/** The subset of `IncomingMessage` that the API and `@hono/node-server` use. The body has already been read. */
export class LaneRequest {
  readonly socket: Socket;
  readonly method: string;
  url: string;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly httpVersion: string = "1.1";
  readonly complete: boolean = true;
  readonly readableEnded: boolean = true;
  readonly readableDidRead: boolean = true;
  readonly body: Buffer;

  constructor({ socket, method, url, headers, rawHeaders }: Head, body: Buffer) {
    this.socket = socket;
    this.method = method;
    this.url = url;
    this.headers = headers;
    this.rawHeaders = rawHeaders;
    this.body = body;
  }
}

interface ResponseHooks {
  /** Whether the client has sent more input after this request. */
  readonly hasMoreInput: () => boolean;
  readonly onResponded: (isLast: boolean) => void;
}

/** The subset of `ServerResponse` that the API and `@hono/node-server` use for short responses. */
class LaneResponse {
  readonly req: LaneRequest;
  readonly socket: Socket;
  shouldKeepAlive: boolean = true;
  headersSent: boolean = false;
  writableFinished: boolean = false;
  readonly writable: boolean = true;
  readonly #idleMs: number;
  readonly #hooks: ResponseHooks;
  #onAbandoned: (() => void)[] = [];
  #status: number = 200;
  #headers: OutgoingHttpHeaders = {};
  readonly #written: Uint8Array[] = [];

  constructor(request: LaneRequest, idleMs: number, hooks: ResponseHooks) {
    this.req = request;
    this.socket = request.socket;
    this.#idleMs = idleMs;
    this.#hooks = hooks;
  }

  get destroyed(): boolean {
    return this.socket.destroyed;
  }

  /** Supports only the `close` event, which fires if the client disconnects before the response. */
  on(event: string, listener: () => void): void {
    if (event === "close") this.#onAbandoned.push(listener);
  }

  off(_event: string, listener: () => void): void {
    this.#onAbandoned = this.#onAbandoned.filter((other) => other !== listener);
  }

  abandon(): void {
    for (const listener of this.#onAbandoned) listener();
  }

  writeHead(status: number, headers: OutgoingHttpHeaders = {}): void {
    this.#status = status;
    this.#headers = headers;
  }

  /** Begins a chunked response, as `/v1/calls` does if a call is slow. */
  flushHeaders(): void {
    if (!this.headersSent && !this.socket.destroyed) this.socket.write(this.#head(undefined), "latin1");
  }

  write(bytes: Uint8Array): boolean {
    if (!this.headersSent) this.#written.push(bytes);
    else if (bytes.length > 0 && !this.socket.destroyed)
      this.socket.write(Buffer.concat([Buffer.from(`${bytes.length.toString(16)}\r\n`), bytes, LINE_END]));
    return true;
  }

  end(body: string | Uint8Array = ""): void {
    if (this.writableFinished || this.socket.destroyed) return;
    const { socket } = this;
    if (this.headersSent) {
      this.write(Buffer.from(body as Uint8Array));
      socket.write("0\r\n\r\n");
    } else if (typeof body === "string" && this.#written.length === 0) {
      const bytes = Buffer.byteLength(body);
      // Node writes an ASCII body faster as latin1, which needs no encoding.
      socket.write(this.#head(bytes) + body, bytes === body.length ? "latin1" : "utf8");
    } else {
      const bytes = Buffer.concat([...this.#written, Buffer.from(body as Uint8Array)]);
      socket.cork();
      socket.write(this.#head(bytes.length), "latin1");
      socket.write(bytes);
      socket.uncork();
    }
    this.writableFinished = true;
    this.#hooks.onResponded(!this.shouldKeepAlive);
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** @param bytes - undefined for a chunked body. */
  #head(bytes: number | undefined): string {
    if (this.#hooks.hasMoreInput()) this.shouldKeepAlive = true;
    let head = `HTTP/1.1 ${this.#status} ${STATUS_CODES[this.#status]}\r\n`;
    let hasLength = this.#status === 204 || this.#status === 304;
    for (const name in this.#headers) {
      const value = this.#headers[name];
      if (Array.isArray(value)) for (const one of value) head += formatHeader(name, one);
      else head += formatHeader(name, value);
      if (name.length === 14 && name.toLowerCase() === "content-length") hasLength = true;
    }
    if (!hasLength)
      head += bytes === undefined ? "Transfer-Encoding: chunked\r\n" : `Content-Length: ${bytes}\r\n`;
    this.headersSent = true;
    const keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(this.#idleMs / 1_000)}\r\n`;
    return `${head}Date: ${dateNow()}\r\n${this.shouldKeepAlive ? keepAlive : "Connection: close\r\n"}\r\n`;
  }
}

/** @throws {TypeError} if the value has a character that a header cannot hold, such as a line break. */
function formatHeader(name: string, value: string | number | undefined): string {
  if (typeof value === "string" && INVALID_IN_HEADER.test(value))
    throw new TypeError(`Invalid character in header ${name}`);
  return `${name}: ${value}\r\n`;
}

let dateSecond = 0;
let date = "";

function dateNow(): string {
  const second = Math.floor(Date.now() / 1_000);
  if (second !== dateSecond) {
    dateSecond = second;
    date = new Date(second * 1_000).toUTCString();
  }
  return date;
}

function ignore(): void {
  // Socket errors need no handling here, because a `close` event follows each of them.
}
