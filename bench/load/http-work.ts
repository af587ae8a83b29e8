/** Describes HTTP load so that either generator can make it: bare sockets of this process, or wrk. */

/**
 * The header that differs between requests: an idempotency key, or the place in a client session. Caller n uses session
 * n.
 */
export type Numbered =
  | { readonly kind: "key"; readonly prefix: string }
  | { readonly kind: "session"; readonly sessions: readonly number[] };

/** In a request, stands for a random number below {@link HttpWork.keys}. */
export const KEY_MARK = "__rand_int__";
/** In the body of a load with random keys, stands for an ID that no other request of the load has. */
export const ID_MARK = "__fresh_id__";

/** The digits that replace a placeholder. They are as long as the placeholder, so the length of a body stays right. */
export function markDigits(number: number): string {
  return String(number).padStart(KEY_MARK.length, "0");
}

export interface HttpWork {
  /** `http://127.0.0.1:PORT`; the connections are divided evenly between them. */
  readonly urls: readonly string[];
  readonly connections: number;
  readonly method: "GET" | "POST";
  /** Paths, requested in turn. */
  readonly paths: readonly string[];
  /** The number of random keys. If set, there is one path, and it or the body contains {@link KEY_MARK}. */
  readonly keys?: number;
  /** JSON. */
  readonly body?: string;
  /** Operations in one request. */
  readonly weight: number;
  readonly numbered?: Numbered;
}

/** The port of a base URL. */
export function portOf(url: string): number {
  return Number(new URL(url).port);
}

/**
 * The bytes of a request.
 * @param numbered a header line with its line break, or empty
 */
export function requestOf(work: HttpWork, path: string, numbered: string): string {
  const { method, body } = work;
  const content =
    body === undefined
      ? ""
      : `Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\n`;
  const length = method === "POST" && body === undefined ? "Content-Length: 0\r\n" : "";
  return `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${content}${length}${numbered}\r\n${body ?? ""}`;
}
