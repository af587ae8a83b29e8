/** The socket side of the interface: listening, limits against slow or greedy clients, and an orderly end. */

import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
  STATUS_CODES,
} from "node:http";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { getRequestListener, RequestError } from "@hono/node-server";
import { ERRORS, type ErrorCode, ListenError } from "../base/index.ts";
import { type Certificate, SecurePort } from "../service/index.ts";
import { type Api, BODY_BYTES_MAX, makeRequestId } from "./call.ts";
import { FastLane } from "./fast-lane.ts";
import { SCHEME } from "./forward.ts";
import { hasQueuedRequests, isQueued, keepParsing, runInTurn } from "./pipelining.ts";
import { problemResponse, problemText } from "./problem.ts";
import { Slices } from "./slices.ts";
import { endStreamOf } from "./sse.ts";
import { originForm } from "./target.ts";

export interface ServeOptions {
  /** The address to listen on, such as 127.0.0.1. */
  readonly host: string;
  /** 0 lets the system choose. */
  readonly port: number;
  /** Shares the port with other threads that ask for the same. The system spreads connections among them. */
  readonly reusePort?: boolean;
  /** Answers https too. */
  readonly tls?: ServerTls | undefined;
  /** Hears of trouble while listening, such as running out of file descriptors; serving goes on. */
  readonly onError?: (error: Error) => void;
  /** Replaces some of the default limits. */
  readonly limits?: Partial<ServerLimits>;
}

export interface ServerTls {
  readonly certificate: Certificate;
  /** Redirects plain HTTP to https, except for health checks. */
  readonly only: boolean;
}

/** Limits of one connection: times in ms, sizes in bytes. */
export interface ServerLimits {
  /** All headers have to be here by then: no slow loris. */
  readonly headersTimeout: number;
  /** The whole request has to be here by then. */
  readonly requestTimeout: number;
  /** How often the two above are looked at. */
  readonly connectionsCheckingInterval: number;
  /** Longer than a load balancer's usual minute, so that it closes first and no request meets a closed door. */
  readonly keepAliveTimeout: number;
  /** Request line and headers together. */
  readonly maxHeaderSize: number;
}

export interface ApiServer {
  readonly port: number;
  /** Replaces the certificate for new connections. Does nothing without TLS. */
  renew(certificate: Certificate): void;
  /**
   * Stops accepting, lets requests in flight finish for up to `graceMs`, closes connections as they fall idle,
   * and cuts those that are left. Resolves when all are closed; calling it again waits for the same end.
   */
  close(graceMs: number): Promise<void>;
}

const LIMITS: ServerLimits = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  connectionsCheckingInterval: 1_000,
  keepAliveTimeout: 65_000,
  maxHeaderSize: 16_384,
};

/**
 * Serves `api` over HTTP/1.1, with or without TLS.
 * @throws {ListenError} if the address cannot be listened on.
 */
export async function serveApi(api: Api, options: ServeOptions): Promise<ApiServer> {
  let closing = false;
  const latest: LatestRequests = new Map();
  const { tls } = options;
  /** Passes each request to `respond` when the earlier requests of its connection have been answered. */
  const inOrder =
    (respond: RequestListener): RequestListener =>
    (incoming, outgoing) => {
      keepParsing(incoming.socket);
      // The response could not be delivered (RFC 9112, section 9.6). The request still counts towards the queue's limit.
      if (isOver(incoming.socket, latest))
        return isQueued(outgoing) ? runInTurn(outgoing, ignore) : undefined;
      latest.set(incoming.socket, outgoing);
      if (closing) outgoing.shouldKeepAlive = false;
      if (!isQueued(outgoing)) return respond(incoming, outgoing);
      runInTurn(outgoing, () => {
        const refusal = BROKEN_WHILE_QUEUED.get(outgoing);
        if (refusal === undefined) respond(incoming, outgoing);
        else refuseEarly(outgoing, refusal);
      });
    };
  const route = routeTo(api, tls);
  const serve = inOrder(route);
  // Node's own check of the Host answers without a word, so it is made here instead.
  const settings = { ...LIMITS, ...options.limits, noDelay: true, requireHostHeader: false };
  // By default Node closes a connection as soon as the client half-closes it, and drops the pending responses.
  const server = Object.assign(createServer(settings, serve), { httpAllowHalfOpen: true });
  const continueAndRoute: RequestListener = (incoming, outgoing) => {
    // Without "100 Continue" a client that announced too much keeps it to itself.
    if (!(Number(incoming.headers["content-length"]) > BODY_BYTES_MAX)) outgoing.writeContinue();
    route(incoming, outgoing);
  };
  server.on("checkContinue", inOrder(continueAndRoute));
  server.on("checkExpectation", inOrder(refuseExpectation));
  server.on("clientError", clientErrorListener(latest, settings.requestTimeout));
  const toNode = connectionListener(server);
  const lane = new FastLane({
    serve,
    toNode,
    onSilence: (socket) => handleClientError(SILENCE, socket, latest),
    silenceMs: settings.headersTimeout,
    idleMs: settings.keepAliveTimeout,
  });
  const accept = (socket: Socket): void => {
    socket.once("close", () => latest.delete(socket));
    // Those who have to come back by https are told so by Node's server.
    if (tls?.only === true && !(socket instanceof TLSSocket)) toNode(socket);
    else lane.take(socket);
  };
  // `take` hears of a connection only when requests can be read from it.
  const secure =
    tls === undefined
      ? undefined
      : new SecurePort({
          certificate: tls.certificate,
          handshakeMs: settings.headersTimeout,
          onPlain: accept,
          onSecure: accept,
        });
  server.on("connection", secure?.accept ?? accept);
  await listen(server, options);
  server.on("error", (error) => options.onError?.(error));
  let closed: Promise<void> | undefined;
  return {
    port: (server.address() as AddressInfo).port,
    renew: (certificate) => secure?.renew(certificate),
    close: (graceMs) => {
      closing = true;
      // An answer still to come tells its client that the connection ends with it.
      // One that has been sent said that it goes on, so a request may come that is still to be answered.
      for (const outgoing of latest.values()) {
        if (!outgoing.headersSent) outgoing.shouldKeepAlive = false;
      }
      closed ??= closeServer(server, graceMs, { latest, lane, secure });
      return closed;
    },
  };
}

/** Checks the head of a request, and passes the request to `api`. */
function routeTo(api: Api, tls: ServerTls | undefined): RequestListener {
  const handle = getRequestListener(api.fetch, { hostname: "localhost", errorHandler: adapterErrorResponse });
  const slices = new Slices();
  return (incoming, outgoing) => {
    const host = hostProblem(incoming);
    if (host !== undefined) return refuseEarly(outgoing, host);
    if (!prepareTarget(incoming)) return refuseEarly(outgoing, backslashIn(incoming));
    if (tls !== undefined && !recordScheme(incoming, tls)) return refuseEarly(outgoing, toHttps(incoming));
    slices.run(() => {
      // The client has gone, and nothing has been done for it yet.
      if (incoming.socket.destroyed) return;
      // It never rejects: what the application throws becomes an answer in it or in answerOutside.
      void handle(incoming, outgoing);
    });
  };
}

function refuseExpectation(_: IncomingMessage, outgoing: ServerResponse): void {
  refuseEarly(outgoing, EXPECTATION_UNKNOWN);
}

function ignore(): void {
  // The connection closes without a response to this request.
}

/** Takes from Node's server what it does with a new connection. */
function connectionListener(server: Server): (socket: Socket) => void {
  const listeners = server.listeners("connection") as ((socket: Socket) => void)[];
  server.removeAllListeners("connection");
  return (socket) => {
    for (const listener of listeners) listener.call(server, socket);
  };
}

/** Load balancers and supervisors ask these by http, and learn nothing else. */
const PROBES = /^\/(?:livez|readyz)(?:\?|$)/;

/** Tells the routes how the request came. False if it should have come by https. */
function recordScheme(incoming: IncomingMessage, { only }: ServerTls): boolean {
  const isSecure = incoming.socket instanceof TLSSocket;
  incoming.headers[SCHEME] = isSecure ? "https" : "http";
  return isSecure || !only || PROBES.test(incoming.url ?? "");
}

/**
 * Brings the target into origin form. False if it holds what no URI may hold: a `Request` made from it would
 * show a path that nobody asked for.
 */
function prepareTarget(incoming: IncomingMessage): boolean {
  const target = incoming.url ?? "/";
  if (target.charCodeAt(0) !== 47) incoming.url = originForm(target);
  return !target.includes("\\");
}

/** A refusal of a request that the application does not get to see. */
interface EarlyRefusal {
  readonly code: ErrorCode;
  readonly detail: string;
  /** Where HTTP asks for another status than the table has. */
  readonly status?: number;
  /** Where the client is sent. */
  readonly location?: string;
}

const HOST_MISSING: EarlyRefusal = {
  code: "INVALID_HEADER",
  detail: "an HTTP/1.1 request needs a Host header",
};

const HOST_REPEATED: EarlyRefusal = {
  code: "INVALID_HEADER",
  detail: "the Host header is given more than once",
};

const HOST = /^[\w.:[\]-]{1,255}$/;

/** The same port answers it. Clients that were given a URL before the node refused http find their way. */
function toHttps({ headers: { host = "" }, url = "/" }: IncomingMessage): EarlyRefusal {
  const detail = "this node answers https only: use a URL that begins with https://";
  const refusal = { code: "MALFORMED_REQUEST", detail } as const;
  return HOST.test(host) ? { ...refusal, status: 307, location: `https://${host}${url}` } : refusal;
}

const EXPECTATION_UNKNOWN: EarlyRefusal = {
  code: "INVALID_HEADER",
  detail: "the only Expect header that is understood is 100-continue",
  status: 417,
};

/**
 * RFC 9112, section 3.2: exactly one Host. HTTP/1.0 does not ask for one. Of several, Node shows the first, and whoever
 * passed the request on may have gone by another.
 */
function hostProblem({ headers, httpVersion, rawHeaders }: IncomingMessage): EarlyRefusal | undefined {
  if (headers.host === undefined) return httpVersion === "1.1" ? HOST_MISSING : undefined;
  let hosts = 0;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at];
    if (name?.length === 4 && name.toLowerCase() === "host") hosts += 1;
  }
  return hosts > 1 ? HOST_REPEATED : undefined;
}

function backslashIn(incoming: IncomingMessage): EarlyRefusal {
  const code = incoming.url?.startsWith("/v1/counters") === true ? "INVALID_KEY" : "ROUTE_NOT_FOUND";
  return { code, detail: "a backslash in the request target has to be percent-encoded, as %5C" };
}

function refuseEarly(outgoing: ServerResponse, refusal: EarlyRefusal): void {
  const { code, detail, status = ERRORS[code].status, location } = refusal;
  const requestId = makeRequestId();
  const body = problemText(code, { detail }, { requestId, status });
  outgoing.shouldKeepAlive = false;
  if (location !== undefined) outgoing.setHeader("Location", location);
  outgoing.writeHead(status, {
    "Content-Type": "application/problem+json",
    "Content-Length": Buffer.byteLength(body),
    "X-Request-Id": requestId,
    // What of the request has not been read is not worth reading.
    Connection: "close",
  });
  outgoing.end(body);
}

/** Errors from outside the application: a `Host` that is none, or something thrown that is no `Error`. */
function adapterErrorResponse(error: unknown): Response {
  const requestId = makeRequestId();
  if (error instanceof RequestError) {
    return problemResponse("INVALID_HEADER", { detail: "the Host header is not valid" }, requestId);
  }
  return problemResponse("INTERNAL", { detail: "an unexpected error" }, requestId);
}

/** What Node's parser and timers refuse before there is a request, where there is more to say than "malformed". */
const CLIENT_ERRORS: Readonly<Record<string, EarlyRefusal>> = {
  HPE_HEADER_OVERFLOW: {
    code: "INVALID_HEADER",
    detail: `request line and headers together are longer than ${LIMITS.maxHeaderSize} bytes`,
    status: 431,
  },
  ERR_HTTP_REQUEST_TIMEOUT: {
    code: "MALFORMED_REQUEST",
    detail: "the request did not arrive whole in time",
    status: 408,
  },
  HPE_INVALID_URL: {
    code: "MALFORMED_REQUEST",
    detail: "the request target must be percent-encoded ASCII",
  },
};

/** The error for a client that has connected and says nothing. */
const SILENCE: ClientError = Object.assign(new Error("no request came"), {
  code: "ERR_HTTP_REQUEST_TIMEOUT",
});

/** The parser's codes for a header that is at fault, other than by its size. */
const HEADER_ERRORS: ReadonlySet<string> = new Set([
  "HPE_INVALID_HEADER_TOKEN",
  "HPE_INVALID_CONTENT_LENGTH",
  "HPE_UNEXPECTED_CONTENT_LENGTH",
  "HPE_INVALID_TRANSFER_ENCODING",
]);

/** An error of Node's server; `reason` is the parser's own fixed phrase, without a byte of the request. */
type ClientError = Error & { readonly code?: string; readonly reason?: string };

function toEarlyRefusal({ code = "", reason }: ClientError): EarlyRefusal {
  const known = CLIENT_ERRORS[code];
  if (known !== undefined) return known;
  const why = reason === undefined || reason === "" ? "" : `: ${reason}`;
  if (HEADER_ERRORS.has(code)) return { code: "INVALID_HEADER", detail: `a header cannot be read${why}` };
  return { code: "MALFORMED_REQUEST", detail: `this is not an HTTP/1.1 request${why}` };
}

/** The latest request of each open connection, by what will answer it or has. */
type LatestRequests = Map<Duplex, ServerResponse>;

/** Connections on which something was refused before there was a request. */
const REFUSED: WeakSet<Duplex> = new WeakSet();

/** Queued requests whose body turned out to be malformed. They are refused when their turn comes. */
const BROKEN_WHILE_QUEUED: WeakMap<ServerResponse, EarlyRefusal> = new WeakMap();

/** Whether the last answer of a connection has been given: what still comes is not carried out. */
function isOver(socket: Duplex, latest: LatestRequests): boolean {
  const before = latest.get(socket);
  return before === undefined ? REFUSED.has(socket) : !before.shouldKeepAlive;
}

/**
 * Handles the errors of Node's parser and timers. The server may stop reading in the middle of a request while earlier
 * ones are queued. That delay is not the client's fault, so the request gets another `requestMs`.
 */
function clientErrorListener(
  latest: LatestRequests,
  requestMs: number,
): (error: ClientError, socket: Duplex) => void {
  const onError = (error: ClientError, socket: Duplex): void => {
    if (error.code === "ERR_HTTP_REQUEST_TIMEOUT" && hasQueuedRequests(socket)) extend(error, socket);
    else handleClientError(error, socket, latest);
  };
  // Node reports the timeout of a request only once.
  const extend = (error: ClientError, socket: Duplex): void => {
    const before = latest.get(socket)?.req;
    const wasComplete = before?.complete;
    const check = (): void => {
      const request = latest.get(socket)?.req;
      if (request === undefined) return;
      if (request === before && request.complete === wasComplete) onError(error, socket);
      else if (!request.complete) extend(error, socket);
    };
    setTimeout(check, requestMs).unref();
  };
  return onError;
}

/**
 * Answers what is no request, if the client will take the answer for that: while an earlier request is under
 * way, the next answer on the connection would pass for the outcome of that one.
 */
function handleClientError(error: ClientError, socket: Duplex, latest: LatestRequests): void {
  const pending = latest.get(socket);
  if (error.code === "ECONNRESET" || !socket.writable) {
    socket.destroy();
  } else if (pending === undefined || pending.writableFinished) {
    // A request that was only late may still come, and must not be carried out after it was refused.
    if (pending === undefined) REFUSED.add(socket);
    else pending.shouldKeepAlive = false;
    refuseBytes(toEarlyRefusal(error), socket);
  } else if (pending.req.complete) {
    // It has arrived whole and may be done by now: its own answer is the last on this connection.
    pending.shouldKeepAlive = false;
  } else if (isQueued(pending)) {
    BROKEN_WHILE_QUEUED.set(pending, toEarlyRefusal(error));
  } else if (!pending.headersSent) {
    // Broken inside its body, so it has not been acted upon, and no other answer is due before its own. If it was only
    // late, its handler does not get to see the rest.
    pending.req.pause();
    pending.shouldKeepAlive = false;
    refuseBytes(toEarlyRefusal(error), socket);
  } else {
    socket.destroy();
  }
}

/** How long a client that was refused may take to close its side, ms. */
const LINGER_MS = 1_000;

function refuseBytes(refusal: EarlyRefusal, socket: Duplex): void {
  const { code, detail, status = ERRORS[code].status } = refusal;
  const requestId = makeRequestId();
  const body = problemText(code, { detail }, { requestId, status });
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    "Content-Type: application/problem+json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    `X-Request-Id: ${requestId}`,
    "Connection: close",
  ];
  socket.end(`${head.join("\r\n")}\r\n\r\n${body}`);
  // What is still coming is dropped for a moment, so that the client gets to see the answer; then it is cut off.
  setTimeout(() => socket.destroy(), LINGER_MS).unref();
}

/**
 * Connections that may wait until they are accepted; the system may allow fewer (net.core.somaxconn). All clients of a
 * leader that died come at once, and what finds no room here tries again only after a second. Node.js itself allows 511.
 */
const BACKLOG = 4_096;

function listen(server: Server, { host, port, reusePort = false }: ServeOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const refuse = (error: Error): void => reject(new ListenError({ host, port }, error));
    server.once("error", refuse);
    server.listen({ port, host, backlog: BACKLOG, reusePort }, () => {
      server.off("error", refuse);
      resolve();
    });
  });
}

/**
 * How often streams to end and connections that fell idle are looked for while closing, in ms. Those are few: of requests
 * that were on their way, and of answers that could not say that the connection ends, because their headers were sent.
 */
const IDLE_CHECK_MS = 20;

interface Connections {
  readonly latest: LatestRequests;
  readonly lane: FastLane;
  readonly secure: SecurePort | undefined;
}

async function closeServer(
  server: Server,
  graceMs: number,
  { latest, lane, secure }: Connections,
): Promise<void> {
  const closeIdleAndStreams = (): void => {
    for (const outgoing of latest.values()) endStreamOf(outgoing);
    server.closeIdleConnections();
    lane.closeIdle();
    secure?.dropWaiting();
  };
  // A connection counts as idle while its request has arrived but was not read. After two turns it was.
  for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
  await new Promise<void>((resolve) => {
    const idle = setInterval(closeIdleAndStreams, IDLE_CHECK_MS);
    const cut = setTimeout(() => {
      server.closeAllConnections();
      lane.closeAll();
    }, graceMs);
    server.close(() => {
      clearInterval(idle);
      clearTimeout(cut);
      resolve();
    });
    closeIdleAndStreams();
  });
}
