/** Refuses requests under overload, before they are routed or authorized, so that a refusal costs much less than a response. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { BODY_BYTES_MAX, ERRORS } from "../../base/index.ts";
import { type Authenticator, fairnessKey } from "../../node/access/index.ts";
import type { Admission, Overload, Shedding } from "../../node/connections/index.ts";
import { parseBearer } from "../steps/access.ts";
import { BULK_BYTES_MIN } from "../steps/bulk-queue.ts";
import { weighText } from "../steps/turns.ts";
import { type DeferredRefusal, makeRequestId } from "./call.ts";
import { TOKEN_HEADER } from "./forward-auth.ts";
import { ProblemError, problemText } from "./problem.ts";

/**
 * When an overloaded node refuses the requests of a route.
 *
 * - `never`: streams, and the rare requests of operators and jobs, such as the status, the settings and exports.
 * - `first`: the writes and reads that applications send in numbers. They get 503.
 * - `last`: requests that finish admitted work, such as the release of a hold, and the checks of gateways. They get 503.
 * - `check`: limit checks, and the sessions that they need. They are shed last, and get 429.
 * - `eachCall`: `/v1/calls`, which is shed last unless all its calls are `first`. Each call gets 429.
 */
export type Shed = "never" | "first" | "last" | "check" | "eachCall";

/** The fields of a route's declaration that shedding needs. */
export interface ShedRule {
  readonly shed: Shed;
  readonly bulk?: true | undefined;
  readonly forwardAuth?: true | undefined;
}

const DETAIL = "This node has more requests than it can serve in time. Nothing was applied; retry later.";

/** A caller may take a 503 for an outage, and then serve even the subjects that it knows to be blocked. */
const CHECK_REFUSAL = new ProblemError("TOO_MANY_REQUESTS", DETAIL);
/** A gateway's check gets this too, because a gateway takes every status below 500 for a decision about its end user. */
const REFUSAL = new ProblemError("OVERLOADED", DETAIL);

interface Admitted {
  readonly admission: Admission;
  readonly deferred?: DeferredRefusal;
}

/** Returns "exempt" for a request that is never refused, and undefined for one that must be refused now. */
export function admit(
  shedding: Shedding,
  access: Authenticator | undefined,
  incoming: IncomingMessage,
  { shed, bulk }: ShedRule,
): Admitted | "exempt" | undefined {
  const { overload } = shedding;
  const bytes = Math.min(BODY_BYTES_MAX, Number(incoming.headers["content-length"] ?? 0));
  // A large list waits in the bulk queue, which has limits of its own.
  if (shed === "never" || (bulk === true && bytes >= BULK_BYTES_MIN)) return "exempt";
  // The caller's name matters only while the node sheds, or just before. Otherwise the lookup of its token is skipped.
  const caller = overload.hasQueue || overload.isShedding ? nameCaller(access, incoming) : "";
  const needsPriority = shed === "eachCall" && !overload.hasRoom({ caller, kind: "usual" });
  const weight = Math.max(1, weighText(bytes));
  const admission = shedding.admit({ caller, kind: shed === "first" ? "usual" : "last", weight });
  if (admission === undefined) return undefined;
  if (!needsPriority) return { admission };
  // The node has room only for requests that are shed last, and only the body tells whether `/v1/calls` is one.
  const findCallsError = (hasPriority: () => boolean): ProblemError | undefined => {
    if (!hasPriority()) overload.takeBack(admission);
    return admission.isTakenBack ? CHECK_REFUSAL : undefined;
  };
  return { admission, deferred: { findCallsError } };
}

function nameCaller(access: Authenticator | undefined, { headers, socket }: IncomingMessage): string {
  // A gateway passes on the Authorization header of its end user.
  const token = headers[TOKEN_HEADER]?.toString() ?? parseBearer(headers.authorization);
  return fairnessKey(access?.findCached(token), socket.remoteAddress);
}

/**
 * Responds with the refusal, or returns it if the request's route must do so.
 * @param detail - replaces the text about overload.
 */
export function refuse(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { shed, forwardAuth }: ShedRule,
  detail?: string,
): DeferredRefusal | undefined {
  const usual = shed === "check" || shed === "eachCall" ? CHECK_REFUSAL : REFUSAL;
  const refusal = detail === undefined ? usual : new ProblemError(usual.code, detail);
  // Each call of `/v1/calls` gets the refusal that it would get alone.
  if (shed === "eachCall") return { findCallsError: () => refusal };
  if (incoming.headers.origin !== undefined && forwardAuth !== true) return { shedError: refusal };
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
  return undefined;
}

/**
 * Like {@link refuse}, but may close the connection. A connection that sends `/v1/calls` stays open: clients limit their shared requests
 * themselves, and would take a failed reconnection for an outage.
 */
export function refuseOverload(
  overload: Overload,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  rule: ShedRule,
): DeferredRefusal | undefined {
  if (rule.shed !== "eachCall" && overload.chargeRefusal()) outgoing.shouldKeepAlive = false;
  return refuse(incoming, outgoing, rule);
}
