/** Errors: every one becomes an RFC 9457 problem document here. */

import { ERRORS, type ErrorCode } from "../base/index.ts";
import { formatTimestamp } from "./answers.ts";

/** The details of one error, beyond its row in the error table. */
interface ProblemDetails {
  /** A sentence about this request. */
  readonly detail: string;
  /** Wait this long before a retry. Also sent as `Retry-After`, in whole seconds. */
  readonly retryAfterMs?: number;
  /** The operation of a batch that was refused, from 0. */
  readonly position?: number;
  /** The node that takes writes. */
  readonly leader?: { readonly id: string; readonly url: string };
  /** How the keys begin that the caller may ask for, for NOT_ALLOWED. */
  readonly prefixes?: readonly string[];
  /** The methods that the route takes, for METHOD_NOT_ALLOWED. */
  readonly allow?: string;
  /** Where the request should go instead, for NOT_LEADER. */
  readonly location?: string;
  /** The counter that would have passed its bound, for LIMIT_REACHED. */
  readonly limit?: LimitFields;
  /** Whether this is the outcome of an earlier attempt, given again. */
  readonly replayed?: boolean;
}

/** What is left to whom a bound has refused. */
export interface LimitFields {
  readonly value: bigint;
  /** How much of it could still be added. */
  readonly remaining: bigint;
  /** When the counter ends, and how long that is, ms. */
  readonly expiry?: { readonly at: number; readonly inMs: number };
}

/** Thrown for an invalid request. It becomes the answer, and nothing changes. */
export class ProblemError extends Error {
  override readonly name: string = "ProblemError";
  readonly code: ErrorCode;
  readonly particulars: ProblemDetails;

  constructor(code: ErrorCode, detail: string, particulars: Omit<ProblemDetails, "detail"> = {}) {
    super(detail);
    this.code = code;
    this.particulars = { ...particulars, detail };
  }
}

/** The default for `Retry-After`, ms. */
const RETRY_AFTER_MS = 1_000;

/** Where the explanations of all codes are; each has an anchor of its own. */
export const ERRORS_PATH = "/docs/errors";

/**
 * The `type` of a problem: a link to the explanation of its code, which works on every node. It is a full path, as RFC 9457
 * section 3.1.1 asks, but no absolute URL: a node does not know the name under which clients reach it, and a forwarded
 * answer must be the same byte for byte. Programs use `code`.
 */
export function problemType(code: ErrorCode): string {
  return `${ERRORS_PATH}#${errorAnchor(code)}`;
}

/** LIMIT_REACHED is explained under #limit-reached. */
export function errorAnchor(code: ErrorCode): string {
  return code.toLowerCase().replaceAll("_", "-");
}

/** The problem document as JSON. `status` overrides that of the error table. */
export function problemText(
  code: ErrorCode,
  particulars: ProblemDetails,
  about: { readonly requestId: string; readonly status?: number },
): string {
  const info = ERRORS[code];
  const limitExpiry = particulars.limit?.expiry;
  const text = JSON.stringify({
    type: problemType(code),
    title: info.title,
    status: about.status ?? info.status,
    detail: particulars.detail,
    instance: about.requestId,
    code,
    outcome: info.outcome,
    retryAfterMs: retryAfterMs(code, particulars),
    position: particulars.position,
    leader: particulars.leader,
    prefixes: particulars.prefixes,
    expiresAt: limitExpiry === undefined ? undefined : formatTimestamp(limitExpiry.at),
  });
  if (particulars.limit === undefined) return text;
  // JSON.stringify takes no bigint.
  const { value, remaining } = particulars.limit;
  return `${text.slice(0, -1)},"value":${value},"remaining":${remaining}}`;
}

export function problemResponse(code: ErrorCode, particulars: ProblemDetails, requestId: string): Response {
  const headers: Record<string, string> = {
    "Content-Type": "application/problem+json",
    "Cache-Control": "no-store",
    "X-Request-Id": requestId,
  };
  const wait = retryAfterMs(code, particulars);
  if (wait !== undefined) headers["Retry-After"] = String(Math.max(1, Math.ceil(wait / 1_000)));
  if (particulars.allow !== undefined) headers["Allow"] = particulars.allow;
  if (particulars.location !== undefined) headers["Location"] = particulars.location;
  // RFC 9110, section 15.5.2: a 401 says how to show who one is.
  if (ERRORS[code].status === 401) headers["WWW-Authenticate"] = "Bearer";
  if (particulars.replayed === true) headers["Idempotency-Replayed"] = "true";
  const body = problemText(code, particulars, { requestId });
  return new Response(body, { status: ERRORS[code].status, headers });
}

/**
 * Redirects have none, because clients should follow them at once. A refusal by a bound has one if the counter ends: the next
 * one begins at 0.
 */
function retryAfterMs(code: ErrorCode, particulars: ProblemDetails): number | undefined {
  if (particulars.limit !== undefined) {
    const { expiry } = particulars.limit;
    return expiry === undefined ? undefined : Math.max(0, expiry.inMs);
  }
  if (!ERRORS[code].retry || code === "NOT_LEADER") return undefined;
  return particulars.retryAfterMs ?? RETRY_AFTER_MS;
}
