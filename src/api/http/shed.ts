/** Refuses requests under overload, before they are routed or authorized, so that a refusal costs much less than a response. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { BODY_BYTES_MAX, ERRORS, type ErrorCode } from "../../base/index.ts";
import type { Admission, Overload, Shedding } from "../../node/service/index.ts";
import { BULK_BYTES_MIN } from "../steps/bulk-queue.ts";
import { weighText } from "../steps/turns.ts";
import { type ApiContext, makeRequestId } from "./call.ts";
import { TOKEN_HEADER } from "./forward-auth.ts";
import { ProblemError, problemText } from "./problem.ts";

const CALLS = /^\/v1\/calls(?:\?|$)/;
const GATE = /^\/v1\/policies\/[^/]+\/gate(?:\?|$)/;
/** The requests that check limits or may contain checks, and the opening of the session that a client's checks need. */
const CHECK = /^\/v1\/(?:limit|calls|sessions|policies\/[^/]+\/gate)(?:\?|$)/;
/** The other requests that applications send in numbers. The status, the metrics, the probes and the settings are never refused. */
const COUNTING = /^\/(?:v1\/(?:counters\/|batch|usage$)|hit\/|api\/v1\/increment|increment|items)/;

const DETAIL = "This node has more requests than it can serve in time. Nothing was applied; retry later.";

/** The requests that their route refuses, with their error. */
const SHED: WeakMap<IncomingMessage, ProblemError> = new WeakMap();
/** Released middleware takes OVERLOADED for an outage, and then serves even the subjects that it knows to be blocked. */
const CHECK_REFUSAL = new ProblemError("TOO_MANY_REQUESTS", DETAIL);
/** A gateway gets this too, because it takes every status below 500 for a decision about its end user. */
const REFUSAL = new ProblemError("OVERLOADED", DETAIL);

/** Returns "exempt" for a request that is never refused, and undefined for one that must be refused now. */
export function admit(shedding: Shedding, incoming: IncomingMessage): Admission | "exempt" | undefined {
  const { url = "", method, headers, socket } = incoming;
  const bytes = Math.min(BODY_BYTES_MAX, Number(headers["content-length"] ?? 0));
  const isCheck = CHECK.test(url);
  // Bulk requests have a queue of their own, and a browser hides why a preflight has failed.
  if (!isCheck && (bytes >= BULK_BYTES_MIN || !COUNTING.test(url))) return "exempt";
  if (method === "OPTIONS" && !GATE.test(url)) return "exempt";
  // A gateway passes on the Authorization header of its end user.
  const caller = String(headers[TOKEN_HEADER] ?? headers.authorization ?? socket.remoteAddress);
  return shedding.admit({ caller, kind: isCheck ? "check" : "usual", weight: Math.max(1, weighText(bytes)) });
}

export function refusalCode({ url = "" }: IncomingMessage): ErrorCode {
  return (CHECK.test(url) && !GATE.test(url) ? CHECK_REFUSAL : REFUSAL).code;
}

/**
 * Responds with the refusal, or returns false if the request's route must do so. A web page needs the route's CORS headers. A released
 * client sends each call alone once `/v1/calls` has failed as a whole, so that route refuses each of its calls instead.
 */
export function refuseOverload(
  overload: Overload,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): boolean {
  const { url = "", headers } = incoming;
  const isGate = GATE.test(url);
  const refusal = CHECK.test(url) && !isGate ? CHECK_REFUSAL : REFUSAL;
  if (overload.chargeRefusal()) outgoing.shouldKeepAlive = false;
  if (CALLS.test(url) || (headers.origin !== undefined && !isGate)) {
    SHED.set(incoming, refusal);
    return false;
  }
  const requestId = makeRequestId();
  const body = problemText(refusal.code, refusal.details, { requestId });
  outgoing.writeHead(ERRORS[refusal.code].status, {
    "Content-Type": "application/problem+json",
    "Content-Length": body.length,
    "Cache-Control": "no-store",
    "Retry-After": "1",
    "X-Request-Id": requestId,
  });
  outgoing.end(body);
  return true;
}

/**
 * The error with which a route must refuse its request, if {@link refuseOverload} has left that to it.
 * @param what - "calls" for each call of `/v1/calls`, which is never refused as a whole.
 */
export function findShedError({ env }: ApiContext, what: "request" | "calls"): ProblemError | undefined {
  const incoming = env?.incoming;
  const error = incoming && SHED.get(incoming);
  return error && (what === "calls" || !CALLS.test(incoming?.url ?? "")) ? error : undefined;
}
