import { REASON_HEADER, reasonProblem } from "../../base/index.ts";
import { Refused } from "../errors.ts";
import type { ReasonOptions } from "../types.ts";

/** Adds the header for the option `reason` to a request. @throws {Refused} INVALID_HEADER. */
export function withReason<Request extends { readonly headers: object }>(
  request: Request,
  { reason = "" }: ReasonOptions,
): Request {
  const text = reason.trim();
  if (text === "") return request;
  const problem = reasonProblem(text);
  if (problem !== undefined) throw new Refused("INVALID_HEADER", `the reason ${problem}`, []);
  const headers = { ...request.headers, [REASON_HEADER.toLowerCase()]: encodeURIComponent(text) };
  return { ...request, headers };
}
