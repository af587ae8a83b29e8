/** Refuses requests under overload, before they are routed or authorized, so that a refusal costs much less than a response. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { BODY_BYTES_MAX, ERRORS } from "../../base/index.ts";
import { type Authenticator, fairnessKey } from "../../node/access/index.ts";
import type { Admission, Overload, Shedding } from "../../node/connections/index.ts";
import { parseBearer } from "../steps/access.ts";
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

/** Returns the error with which a request's route must refuse it, if any. */
const DEFERRED: WeakMap<IncomingMessage, (hasCheck: () => boolean) => ProblemError | undefined> =
  new WeakMap();
/** Released middleware takes OVERLOADED for an outage, and then serves even the subjects that it knows to be blocked. */
const CHECK_REFUSAL = new ProblemError("TOO_MANY_REQUESTS", DETAIL);
/** A gateway gets this too, because it takes every status below 500 for a decision about its end user. */
const REFUSAL = new ProblemError("OVERLOADED", DETAIL);

/** Returns "exempt" for a request that is never refused, and undefined for one that must be refused now. */
export function admit(
  shedding: Shedding,
  access: Authenticator | undefined,
  incoming: IncomingMessage,
): Admission | "exempt" | undefined {
  const { url = "", method, headers } = incoming;
  const { overload } = shedding;
  const bytes = Math.min(BODY_BYTES_MAX, Number(headers["content-length"] ?? 0));
  const isCheck = CHECK.test(url);
  // Bulk requests have a queue of their own, and a browser hides why a preflight has failed.
  if (!isCheck && (bytes >= BULK_BYTES_MIN || !COUNTING.test(url))) return "exempt";
  if (method === "OPTIONS" && !GATE.test(url)) return "exempt";
  // A queue stands before any request is shed, so ordinary requests are spared the lookup.
  const caller = overload.hasQueue || overload.isShedding ? nameCaller(access, incoming) : "";
  const needsCheck = !overload.hasRoom({ caller, kind: "usual" }) && CALLS.test(url);
  const weight = Math.max(1, weighText(bytes));
  const admission = shedding.admit({ caller, kind: isCheck ? "check" : "usual", weight });
  // Only the body tells whether a shared request has a check.
  if (admission !== undefined && needsCheck)
    DEFERRED.set(incoming, (hasCheck) => {
      if (!hasCheck()) overload.takeBack(admission);
      return admission.isTakenBack ? CHECK_REFUSAL : undefined;
    });
  return admission;
}

function nameCaller(access: Authenticator | undefined, { headers, socket }: IncomingMessage): string {
  // A gateway passes on the Authorization header of its end user.
  const token = headers[TOKEN_HEADER]?.toString() ?? parseBearer(headers.authorization);
  return fairnessKey(access?.findCached(token), socket.remoteAddress);
}

function findRefusal({ url = "" }: IncomingMessage): ProblemError {
  return CHECK.test(url) && !GATE.test(url) ? CHECK_REFUSAL : REFUSAL;
}

/**
 * Responds with the refusal, or returns false if the request's route must do so. A web page needs the route's CORS headers. A released
 * client sends each call alone once `/v1/calls` has failed as a whole, so that route refuses each of its calls instead.
 * @param detail - replaces the text about overload.
 */
export function refuse(incoming: IncomingMessage, outgoing: ServerResponse, detail?: string): boolean {
  const { url = "", headers } = incoming;
  const usual = findRefusal(incoming);
  const refusal = detail === undefined ? usual : new ProblemError(usual.code, detail);
  if (CALLS.test(url) || (headers.origin !== undefined && !GATE.test(url))) {
    DEFERRED.set(incoming, () => refusal);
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

/** Like {@link refuse}. Clients limit their shared requests themselves, and would take a failed reconnection for an outage. */
export function refuseOverload(
  overload: Overload,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): boolean {
  if (!CALLS.test(incoming.url ?? "") && overload.chargeRefusal()) outgoing.shouldKeepAlive = false;
  return refuse(incoming, outgoing);
}

/** The error with which a route must refuse its request, if {@link refuse} has left that to it. `/v1/calls` is never refused as a whole. */
export function findShedError({ env }: ApiContext): ProblemError | undefined {
  const decide = env?.incoming && DEFERRED.get(env.incoming);
  return decide === undefined || CALLS.test(env?.incoming?.url ?? "") ? undefined : decide(() => false);
}

/** The error with which `/v1/calls` must refuse each of its calls. */
export function findCallsError({ env }: ApiContext, calls: readonly unknown[]): ProblemError | undefined {
  const decide = env?.incoming && DEFERRED.get(env.incoming);
  return decide?.(() => calls.some((call) => CHECK.test(String(Object(call).path))));
}
