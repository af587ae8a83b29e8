/** Rewrites problem documents into the error formats of other counter services. */

import { isAccessError } from "./access.ts";
import type { ApiContext, Call } from "./call.ts";
import { ProblemError, problemResponse } from "./problem.ts";

/** The fields of a problem document that an error format may use. */
export interface ProblemFields {
  readonly status: number;
  readonly code: string;
  readonly outcome: string;
  readonly detail: string;
  readonly position?: number;
}

export interface ErrorFormat {
  /** The name of the shared response schema of the rewritten body. */
  readonly schema: string;
  rewrite(problem: ProblemFields): { readonly status: number; readonly body: unknown };
}

type Serve = (context: ApiContext, call: Call) => Response | Promise<Response>;

/** Wraps `serve` so that the errors that it throws or returns are sent in `format`. */
export function withErrorFormat(format: ErrorFormat, serve: Serve): Serve {
  return async (context, call) => {
    let response: Response;
    try {
      response = await serve(context, call);
    } catch (error) {
      // Access errors stay problem documents, because most of them are raised before the handler runs.
      if (!(error instanceof ProblemError) || isAccessError(error.code)) throw error;
      response = problemResponse(error.code, error.particulars, call.requestId());
    }
    // The leader's response to a forwarded request has already been rewritten.
    if (response.status < 400 || response.headers.get("content-type") !== "application/problem+json") {
      return response;
    }
    const { status, body } = format.rewrite((await response.json()) as ProblemFields);
    const headers = new Headers(response.headers);
    headers.set("Content-Type", "application/json");
    return new Response(JSON.stringify(body), { status, headers });
  };
}
