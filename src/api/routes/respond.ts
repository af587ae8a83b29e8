import type { Call } from "../http/call.ts";
import { textResponse } from "../http/text-response.ts";
import { SCHEME } from "../steps/forward.ts";

export function uncached(call: Call, body: string, type = "application/json", status = 200): Response {
  const headers = { "Content-Type": type, "Cache-Control": "no-store", "X-Request-Id": call.requestId() };
  return textResponse(body, headers, status);
}

const HOST = /^[A-Za-z0-9.:[\]-]{1,255}$/;

/** The node's URL as the client used it. @param fallback - replaces a Host header that is missing or malformed. */
export function requestBaseUrl(call: Call, fallback: string): string {
  const host = call.header("host");
  const scheme = call.header(SCHEME) === "https" ? "https" : "http";
  return `${scheme}://${host !== undefined && HOST.test(host) ? host : fallback}`;
}
