/** The responses to malformed requests, and to other requests that never reach the application. */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { RequestError } from "@hono/node-server";
import { ERRORS, type ErrorCode } from "../../base/index.ts";
import { makeRequestId } from "./call.ts";
import { TOKEN_HEADER } from "./forward-auth.ts";
import { problemResponse, problemText } from "./problem.ts";

export const HEADER_BYTES_MAX = 16_384;

export interface EarlyRefusal {
  readonly code: ErrorCode;
  readonly detail: string;
  /** Overrides the error code's usual HTTP status, where HTTP requires a specific status. */
  readonly status?: number;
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

/** Redirects to HTTPS on the same port, so that clients that still have an http:// URL keep working. */
export function toHttps({ headers, url = "/" }: IncomingMessage): EarlyRefusal {
  const { host = "" } = headers;
  const detail = "this node serves only https: use a URL that begins with https://";
  // A gateway would relay the redirect to its own client.
  if (headers[TOKEN_HEADER] !== undefined) return { code: "GATEWAY_MISCONFIGURED", detail };
  const refusal = { code: "MALFORMED_REQUEST", detail } as const;
  // A client that follows the redirect would keep sending its token unencrypted, and nobody would notice.
  if (headers.authorization !== undefined) return refusal;
  return HOST.test(host) ? { ...refusal, status: 307, location: `https://${host}${url}` } : refusal;
}

const EXPECTATION_UNKNOWN: EarlyRefusal = {
  code: "INVALID_HEADER",
  detail: "the only supported Expect header is 100-continue",
  status: 417,
};

export function refuseExpectation(_: IncomingMessage, outgoing: ServerResponse): void {
  refuseEarly(outgoing, EXPECTATION_UNKNOWN);
}

/**
 * Checks that a request has exactly one Host header (RFC 9112, section 3.2). An HTTP/1.0 request may omit the header.
 * Duplicates are refused because Node uses the first one, while a proxy may have used another.
 */
export function hostProblem({ headers, httpVersion, rawHeaders }: IncomingMessage): EarlyRefusal | undefined {
  if (headers.host === undefined) return httpVersion === "1.1" ? HOST_MISSING : undefined;
  let hosts = 0;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at];
    if (name?.length === 4 && name.toLowerCase() === "host") hosts += 1;
  }
  return hosts > 1 ? HOST_REPEATED : undefined;
}

export function backslashIn(incoming: IncomingMessage): EarlyRefusal {
  const code = incoming.url?.startsWith("/v1/counters") === true ? "INVALID_KEY" : "ROUTE_NOT_FOUND";
  return { code, detail: "a backslash in the request target has to be percent-encoded, as %5C" };
}

export function refuseEarly(outgoing: ServerResponse, refusal: EarlyRefusal): void {
  const { code, detail, status = ERRORS[code].status, location } = refusal;
  const requestId = makeRequestId();
  const body = problemText(code, { detail }, { requestId, status });
  outgoing.shouldKeepAlive = false;
  if (location !== undefined) outgoing.setHeader("Location", location);
  outgoing.writeHead(status, {
    ...(ERRORS[code].retry && { "Retry-After": "1" }),
    "Content-Type": "application/problem+json",
    "Content-Length": Buffer.byteLength(body),
    "X-Request-Id": requestId,
    // Closing the connection avoids reading the rest of the request.
    Connection: "close",
  });
  outgoing.end(body);
}

/** Handles errors that the application does not catch: an invalid `Host` header, or a thrown value that is not an `Error`. */
export function adapterErrorResponse(error: unknown): Response {
  const requestId = makeRequestId();
  if (error instanceof RequestError) {
    return problemResponse("INVALID_HEADER", { detail: "the Host header is not valid" }, requestId);
  }
  return problemResponse("INTERNAL", { detail: "an unexpected error" }, requestId);
}

/** Errors of Node's parser and timers that get a more specific response than "malformed request". */
const CLIENT_ERRORS: Readonly<Record<string, EarlyRefusal>> = {
  HPE_HEADER_OVERFLOW: {
    code: "INVALID_HEADER",
    detail: `request line and headers together are longer than ${HEADER_BYTES_MAX} bytes`,
    status: 431,
  },
  ERR_HTTP_REQUEST_TIMEOUT: {
    code: "MALFORMED_REQUEST",
    detail: "the request timed out before it was complete",
    status: 408,
  },
  HPE_INVALID_URL: {
    code: "MALFORMED_REQUEST",
    detail: "the request target must be percent-encoded ASCII",
  },
};

/** The error for a client that connects and sends nothing. */
export const SILENCE: ClientError = Object.assign(new Error("no request came"), {
  code: "ERR_HTTP_REQUEST_TIMEOUT",
});

/**
 * The error codes of Node's HTTP parser for an invalid header. Oversized headers are covered by `CLIENT_ERRORS`
 * instead.
 */
const HEADER_ERRORS: ReadonlySet<string> = new Set([
  "HPE_INVALID_HEADER_TOKEN",
  "HPE_INVALID_CONTENT_LENGTH",
  "HPE_UNEXPECTED_CONTENT_LENGTH",
  "HPE_INVALID_TRANSFER_ENCODING",
]);

/** An error of Node's server. `reason` is a fixed phrase of the parser, and never contains bytes of the request. */
export type ClientError = Error & { readonly code?: string; readonly reason?: string };

export function toEarlyRefusal({ code = "", reason }: ClientError): EarlyRefusal {
  const known = CLIENT_ERRORS[code];
  if (known !== undefined) return known;
  const why = reason === undefined || reason === "" ? "" : `: ${reason}`;
  if (HEADER_ERRORS.has(code)) return { code: "INVALID_HEADER", detail: `a header cannot be read${why}` };
  return { code: "MALFORMED_REQUEST", detail: `this is not an HTTP/1.1 request${why}` };
}

/** How long a client has to close its side of the connection after an error response, in ms. */
const LINGER_MS = 1_000;

export function refuseBytes(refusal: EarlyRefusal, socket: Duplex): void {
  socket.end(formatRefusal(refusal));
  // Discard further input for a short time, so that the client can read the response before the socket is destroyed.
  setTimeout(() => socket.destroy(), LINGER_MS).unref();
}

export function formatRefusal(refusal: EarlyRefusal): string {
  const { code, detail, status = ERRORS[code].status } = refusal;
  const requestId = makeRequestId();
  const body = problemText(code, { detail }, { requestId, status });
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    "Content-Type: application/problem+json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    `X-Request-Id: ${requestId}`,
    ...(ERRORS[code].retry ? ["Retry-After: 1"] : []),
    "Connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}
