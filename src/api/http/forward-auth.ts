/**
 * The checks around a forward-auth route, which replace those of gate.ts. A gateway sends such a route the method and the
 * headers of its own client, the end user, and may relay the response to that user.
 */

import type { ErrorCode } from "../../base/index.ts";
import { type ApiContext, type ApiHandler, Call } from "./call.ts";
import type { ProblemFields } from "./error-format.ts";
import { ProblemError, problemResponse } from "./problem.ts";
import type { Throttle } from "./throttle.ts";

/** No CORS preflight allows this header, so a web page cannot send it. */
export const TOKEN_HEADER: string = "raftally-token";

/** @param respondToError - converts a thrown error to its usual response. */
export function guardForwardAuth(
  handler: ApiHandler,
  throttle: Throttle,
  respondToError: (error: Error, context: ApiContext) => Response,
): ApiHandler {
  const serve = async (context: ApiContext, token: string = ""): Promise<Response> => {
    if (token === "") {
      const detail = 'send the header Raftally-Token, with any value such as "none" if authentication is off';
      throw new ProblemError("TOKEN_REQUIRED", detail);
    }
    context.set("gatewayToken", token);
    await throttle.admit(context);
    return await handler(context);
  };
  return async (context) => {
    const call = new Call(context);
    const outgoing = context.env?.outgoing;
    // nginx passes on Content-Length without the body, so the next request of the connection would be read as that body.
    if (outgoing !== undefined && call.announcesBody()) outgoing.shouldKeepAlive = false;
    const response = await serve(context, call.header(TOKEN_HEADER)).catch((error: Error) =>
      respondToError(error, context),
    );
    if (response.status >= 500 || response.headers.get("content-type") !== "application/problem+json")
      return response;
    const problem = (await response.json()) as ProblemFields & { readonly retryAfterMs?: number };
    const wait = problem.retryAfterMs === undefined ? {} : { retryAfterMs: problem.retryAfterMs };
    const detail = `${problem.code}: ${problem.detail}`;
    return problemResponse(toServerError(problem.code), { ...wait, detail }, call.requestId());
  };
}

/** A gateway takes every status below 500 for a decision about the end user. */
function toServerError(code: string): ErrorCode {
  return code === "TOO_MANY_REQUESTS" ? "OVERLOADED" : "GATEWAY_MISCONFIGURED";
}
