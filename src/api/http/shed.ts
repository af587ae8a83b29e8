/** Refuses requests under overload, before they are routed or authorized, so that a refusal costs much less than a response. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { BODY_BYTES_MAX, ERRORS } from "../../base/index.ts";
import type { Admission, Overload, Shedding } from "../../node/service/index.ts";
import { weighText } from "../steps/turns.ts";
import { makeRequestId } from "./call.ts";
import { TOKEN_HEADER } from "./forward-auth.ts";
import { problemText } from "./problem.ts";

/** The requests that check limits or may contain checks, and the opening of the session that a client's checks need. */
const CHECK = /^\/v1\/(?:limit|calls|sessions|policies\/[^/]+\/gate)(?:\?|$)/;
/** The other requests that applications send in numbers. The status, the metrics, the probes and the settings are never refused. */
const COUNTING = /^\/(?:v1\/(?:counters\/|batch|usage$)|hit\/|api\/v1\/increment|increment|items)/;

/** A refusal takes about this share of the CPU time of an increment. */
const REFUSAL_COST = 0.3;
const DETAIL = "This node has more requests than it can serve in time. Nothing was applied; retry later.";

/** Returns "exempt" for a request that is never refused, and undefined for one that must be refused now. */
export function admit(shedding: Shedding, incoming: IncomingMessage): Admission | "exempt" | undefined {
  const { url = "", headers, socket } = incoming;
  const isCheck = CHECK.test(url);
  if (!isCheck && !COUNTING.test(url)) return "exempt";
  // A gateway passes on the Authorization header of its end user.
  const caller = headers[TOKEN_HEADER] ?? headers.authorization ?? socket.remoteAddress;
  const weight = Math.max(1, weighText(Math.min(BODY_BYTES_MAX, Number(headers["content-length"] ?? 0))));
  return shedding.admit({ caller: String(caller), kind: isCheck ? "check" : "usual", weight });
}

export function refuseOverload(
  overload: Overload,
  { url = "" }: IncomingMessage,
  outgoing: ServerResponse,
): void {
  // Released middleware takes OVERLOADED for an outage, and then serves even the subjects that it knows to be blocked. A gateway takes
  // every status below 500 for a decision about its end user.
  const code = CHECK.test(url) && !url.startsWith("/v1/policies/") ? "TOO_MANY_REQUESTS" : "OVERLOADED";
  if (overload.chargeRefusal(REFUSAL_COST)) outgoing.shouldKeepAlive = false;
  const requestId = makeRequestId();
  const body = problemText(code, { detail: DETAIL }, { requestId });
  outgoing.writeHead(ERRORS[code].status, {
    "Content-Type": "application/problem+json",
    "Content-Length": body.length,
    "Cache-Control": "no-store",
    "Retry-After": "1",
    "X-Request-Id": requestId,
  });
  outgoing.end(body);
}
