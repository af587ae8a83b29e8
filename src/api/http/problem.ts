import { ERRORS, type ErrorCode, type ErrorOutcome } from "../../base/index.ts";
import type { ResponseBody } from "../../node/schemas/index.ts";
import { isExpiredPeriod } from "../../state-machine/index.ts";
import { isRecordedId } from "../steps/refusal-text.ts";
import { exactJson, formatTimestamp } from "../steps/response-bodies.ts";
import { textResponse } from "./text-response.ts";

/** The details of one occurrence of an error. The fixed properties of each error code are in the table `ERRORS`. */
interface ProblemDetails {
  readonly detail: string;
  /** Replaces the code's usual outcome, for a request that has stopped after a part of its changes. */
  readonly outcome?: ErrorOutcome;
  /** Wait this long before a retry. Also sent as `Retry-After`, in whole seconds. */
  readonly retryAfterMs?: number | undefined;
  /** For NO_LEADER: the cluster waits for `raftally resume`. */
  readonly isPaused?: true | undefined;
  /** The zero-based index of the refused operation in a batch. */
  readonly position?: number;
  readonly leader?: { readonly id: string; readonly url: string } | undefined;
  /** For NOT_ALLOWED: the key prefixes that the caller is allowed to use. */
  readonly prefixes?: readonly string[];
  /** The methods that the route takes, for METHOD_NOT_ALLOWED. */
  readonly allow?: string;
  /** Where the request should go instead, for NOT_LEADER. */
  readonly location?: string;
  /** For LIMIT_REACHED: the state of the counter that would have passed its limit. */
  readonly limit?: LimitFields;
  /** Whether this is the stored outcome of an earlier attempt with the same idempotency token. */
  readonly replayed?: boolean;
}

/** The state of a counter after an increment was refused because of its `min` or `max`. */
interface LimitFields {
  readonly value: bigint;
  readonly held?: bigint | undefined;
  /** The amount that could still be added before the limit is reached. */
  readonly remaining: bigint;
  /** When the counter expires, in Unix ms. */
  readonly expiry?: { readonly at: number };
  /** Set if this budget, and not `min` or `max`, has refused a resize. */
  readonly budget?: ResponseBody<"CallBudget"> | undefined;
}

/**
 * Thrown for an invalid request. The error is sent to the client as a problem document, and the request changes
 * nothing, unless its `outcome` is unknown.
 */
export class ProblemError extends Error {
  override readonly name: string = "ProblemError";
  readonly code: ErrorCode;
  readonly details: ProblemDetails;

  constructor(code: ErrorCode, detail: string, details: Omit<ProblemDetails, "detail"> = {}) {
    super(detail);
    this.code = code;
    this.details = { ...details, detail };
  }
}

/** The default for `Retry-After`, ms. */
const RETRY_AFTER_MS = 1_000;

/** The page that explains all error codes, with an anchor for each. */
export const ERRORS_PATH = "/docs/errors";

/**
 * Returns the `type` field of a problem document: a link to the explanation of the error code, valid on every node. The
 * link is a full path (RFC 9457, section 3.1.1) and not an absolute URL, for two reasons: a node does not know the host
 * name that clients use, and a forwarded response must be identical byte for byte. Programs should use the `code`
 * field.
 */
export function problemType(code: ErrorCode): string {
  return PROBLEM_TYPES[code];
}

const PROBLEM_TYPES = Object.fromEntries(
  Object.keys(ERRORS).map((code) => [code, `${ERRORS_PATH}#${errorAnchor(code as ErrorCode)}`]),
) as Readonly<Record<ErrorCode, string>>;

/** Converts a code to its anchor, such as LIMIT_REACHED to `limit-reached`. */
export function errorAnchor(code: ErrorCode): string {
  return code.toLowerCase().replaceAll("_", "-");
}

/** Returns the problem document as JSON. `about.status` overrides the code's usual HTTP status. */
export function problemText(
  code: ErrorCode,
  details: ProblemDetails,
  about: { readonly requestId: string; readonly status?: number },
): string {
  const info = ERRORS[code];
  const limitExpiry = details.limit?.expiry;
  const body: Omit<ResponseBody<"Problem">, "leader"> & Pick<ProblemDetails, "leader"> = {
    type: problemType(code),
    title: info.title,
    status: about.status ?? info.status,
    detail: details.detail,
    instance: about.requestId,
    code,
    outcome: details.outcome ?? info.outcome,
    retryAfterMs: retryAfterMs(code, details),
    position: details.position,
    leader: details.leader,
    paused: details.isPaused,
    prefixes: details.prefixes,
    expired: isExpiredPeriod({ code, detail: details.detail }) || undefined,
    state: isRecordedId(details.detail) ? "recorded" : undefined,
    expiresAt: limitExpiry === undefined ? undefined : formatTimestamp(limitExpiry.at),
    value: details.limit?.value,
    held: details.limit?.held || undefined,
    remaining: details.limit?.remaining,
    budget: details.limit?.budget,
  };
  return details.limit === undefined ? JSON.stringify(body) : exactJson(body);
}

export function problemResponse(code: ErrorCode, details: ProblemDetails, requestId: string): Response {
  const headers: Record<string, string> = {
    "Content-Type": "application/problem+json",
    "Cache-Control": "no-store",
    "X-Request-Id": requestId,
  };
  const wait = retryAfterMs(code, details);
  if (wait !== undefined) headers["Retry-After"] = String(Math.max(1, Math.ceil(wait / 1_000)));
  if (details.allow !== undefined) headers["Allow"] = details.allow;
  if (details.location !== undefined) headers["Location"] = details.location;
  // A 401 response must name the authentication scheme (RFC 9110, section 15.5.2).
  if (ERRORS[code].status === 401) headers["WWW-Authenticate"] = "Bearer";
  if (details.replayed === true) headers["Idempotency-Replayed"] = "true";
  const body = problemText(code, details, { requestId });
  return textResponse(body, headers, ERRORS[code].status);
}

/**
 * Returns how long the client should wait before a retry. A redirect has no delay, because clients should follow it at
 * once. LIMIT_REACHED has a delay only if waiting can help.
 */
function retryAfterMs(code: ErrorCode, details: ProblemDetails): number | undefined {
  if (details.limit !== undefined) return details.retryAfterMs;
  if (!ERRORS[code].retry || code === "NOT_LEADER") return undefined;
  return details.retryAfterMs ?? RETRY_AFTER_MS;
}
