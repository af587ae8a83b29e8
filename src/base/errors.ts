/**
 * All error codes, for the server, the client and the documentation.
 */

/**
 * `not-applied`: the request has not changed anything and never will. `unknown`: a write may have been applied, so
 * retry it with the same idempotency key.
 */
export type ErrorOutcome = "not-applied" | "unknown";

export interface ErrorInfo {
  readonly status: number;
  readonly outcome: ErrorOutcome;
  /** Whether the same request may succeed later, unchanged. */
  readonly retry: boolean;
  /**
   * Whether the state of the counters caused the error, as when a limit is reached. The cluster stores such an error
   * under the request's idempotency key, so a retry gets the same error even if the first response was lost.
   */
  readonly byState: boolean;
  /** A human-readable summary, without details of the request. */
  readonly title: string;
}

export type ErrorCode =
  | "INVALID_JSON"
  | "INVALID_BODY"
  | "INVALID_KEY"
  | "INVALID_QUERY"
  | "INVALID_HEADER"
  | "MALFORMED_REQUEST"
  | "INVALID_BATCH"
  | "BODY_TOO_LARGE"
  | "UNSUPPORTED_MEDIA_TYPE"
  | "ROUTE_NOT_FOUND"
  | "METHOD_NOT_ALLOWED"
  | "QUERY_TOO_LARGE"
  | "FOREIGN_ORIGIN"
  | "TOKEN_REQUIRED"
  | "NOT_ALLOWED"
  | "PREFIX_IN_USE"
  | "TOKEN_EXISTS"
  | "TOKEN_NOT_FOUND"
  | "TOO_MANY_REQUESTS"
  | "UPGRADE_PENDING"
  | "WEBHOOK_EXISTS"
  | "WEBHOOK_NOT_FOUND"
  | "COUNTER_NOT_FOUND"
  | "HOLD_NOT_FOUND"
  | "HOLD_TOO_SMALL"
  | "EXPIRY_PASSED"
  | "EVENT_TOO_LATE"
  | "EVENT_CONFLICT"
  | "CLOCK_SKEW"
  | "POLICY_NOT_FOUND"
  | "POLICY_CONFLICT"
  | "PLAN_NOT_FOUND"
  | "PLAN_CONFLICT"
  | "SUBJECT_ACTIVE"
  | "GRANT_NOT_FOUND"
  | "GRANT_CONFLICT"
  | "POLICY_CHANGED"
  | "GATEWAY_MISCONFIGURED"
  | "SETTINGS_LIMIT"
  | "WRONG_TYPE"
  | "COUNTER_HAS_HOLDS"
  | "COUNTER_OVERFLOW"
  | "LIMIT_REACHED"
  | "REVISION_MISMATCH"
  | "IDEMPOTENCY_KEY_REUSED"
  | "IDEMPOTENCY_CAPACITY"
  | "SESSION_EXPIRED"
  | "DISK_FULL"
  | "NOT_LEADER"
  | "NO_LEADER"
  | "OVERLOADED"
  | "SHUTTING_DOWN"
  | "READ_TIMEOUT"
  | "STATE_DIVERGED"
  | "OUTCOME_UNKNOWN"
  | "MEMBER_NOT_FOUND"
  | "MEMBER_UNREACHABLE"
  | "ID_USED"
  | "ALREADY_CHANGING"
  | "WOULD_LOSE_QUORUM"
  | "NOT_CAUGHT_UP"
  | "INVALID_CHANGE"
  | "TRANSFER_FAILED"
  | "INTERNAL";

function refused(status: number, title: string): ErrorInfo {
  return { status, outcome: "not-applied", retry: false, byState: false, title };
}

function decided(status: number, title: string): ErrorInfo {
  return { status, outcome: "not-applied", retry: false, byState: true, title };
}

function later(status: number, title: string): ErrorInfo {
  return { status, outcome: "not-applied", retry: true, byState: false, title };
}

export const ERRORS: Readonly<Record<ErrorCode, ErrorInfo>> = {
  INVALID_JSON: refused(400, "The body is not valid JSON."),
  INVALID_BODY: refused(400, "The request body is not valid."),
  INVALID_KEY: refused(400, "The counter key is not valid."),
  INVALID_QUERY: refused(400, "A query parameter is not valid."),
  INVALID_HEADER: refused(400, "A request header is not valid."),
  MALFORMED_REQUEST: refused(400, "The request is not valid HTTP."),
  INVALID_BATCH: refused(400, "A batch takes 1 to 1,000 commands."),
  BODY_TOO_LARGE: refused(413, "The body is too large."),
  UNSUPPORTED_MEDIA_TYPE: refused(415, "The body must be application/json."),
  ROUTE_NOT_FOUND: refused(404, "There is no such route."),
  METHOD_NOT_ALLOWED: refused(405, "This route does not support this method."),
  QUERY_TOO_LARGE: refused(422, "The query covers too many counters."),
  FOREIGN_ORIGIN: refused(403, "Web pages of this origin may not do this."),
  TOKEN_REQUIRED: refused(401, "A valid token is required."),
  NOT_ALLOWED: refused(403, "The token lacks the required permission."),
  PREFIX_IN_USE: refused(409, "Counters use the prefix that is reserved for Redis databases."),
  TOKEN_EXISTS: refused(409, "A token with this name already exists."),
  TOKEN_NOT_FOUND: refused(404, "No token has this name."),
  TOO_MANY_REQUESTS: later(429, "The request rate limit was exceeded."),
  UPGRADE_PENDING: later(503, "Some members do not run this version yet."),
  WEBHOOK_EXISTS: refused(409, "A webhook with this name already exists."),
  WEBHOOK_NOT_FOUND: refused(404, "No webhook has this name."),
  COUNTER_NOT_FOUND: decided(404, "There is no such counter."),
  HOLD_NOT_FOUND: decided(404, "There is no such hold."),
  HOLD_TOO_SMALL: decided(409, "The hold does not cover this amount."),
  EXPIRY_PASSED: decided(422, "The expiry is in the past."),
  EVENT_TOO_LATE: decided(422, "The event's period is closed, or its counter has expired."),
  EVENT_CONFLICT: decided(409, "The event cannot be counted as it was sent."),
  CLOCK_SKEW: later(503, "This node's clock is too far from the cluster's time."),
  POLICY_NOT_FOUND: refused(404, "There is no such policy."),
  POLICY_CONFLICT: decided(409, "The request conflicts with the rules of a policy."),
  PLAN_NOT_FOUND: refused(404, "There is no such plan."),
  PLAN_CONFLICT: decided(409, "The plan cannot be changed or assigned in this way."),
  SUBJECT_ACTIVE: decided(409, "The subject has a plan, credit, or usage that may be unbilled."),
  GRANT_NOT_FOUND: decided(404, "There is no such grant."),
  GRANT_CONFLICT: decided(409, "The credit cannot be granted."),
  POLICY_CHANGED: later(503, "The policy kept changing during the request."),
  GATEWAY_MISCONFIGURED: refused(500, "The gateway's request for a limit check is not valid."),
  SETTINGS_LIMIT: decided(409, "The setting is too long, or there are too many settings."),
  WRONG_TYPE: decided(409, "The key holds a Redis string or hash."),
  COUNTER_HAS_HOLDS: decided(409, "The set does not say whether its value includes the holds."),
  COUNTER_OVERFLOW: decided(409, "The counter would leave the signed 64-bit range."),
  LIMIT_REACHED: decided(409, "The counter would exceed its limit."),
  REVISION_MISMATCH: decided(412, "The counter has changed since the given revision."),
  IDEMPOTENCY_KEY_REUSED: decided(422, "This idempotency key was used for another request."),
  IDEMPOTENCY_CAPACITY: later(503, "There is no room for another idempotency key."),
  SESSION_EXPIRED: refused(410, "This client session has expired or never existed."),
  DISK_FULL: refused(507, "The cluster has too little disk space for this write."),
  NOT_LEADER: later(307, "This node is not the leader."),
  NO_LEADER: later(503, "No leader is known."),
  OVERLOADED: later(503, "Too many requests are waiting."),
  SHUTTING_DOWN: later(503, "This node is shutting down."),
  READ_TIMEOUT: later(503, "The read could not be confirmed by a majority in time."),
  STATE_DIVERGED: later(503, "This node's state differs from the majority's, so it does not serve."),
  OUTCOME_UNKNOWN: {
    status: 504,
    outcome: "unknown",
    retry: true,
    byState: false,
    title: "The write may or may not have been applied.",
  },
  MEMBER_NOT_FOUND: refused(404, "The cluster has no such member."),
  MEMBER_UNREACHABLE: later(503, "This node cannot reach that member."),
  ID_USED: refused(409, "This id belongs or once belonged to a node of the cluster."),
  ALREADY_CHANGING: later(409, "Another membership change is in progress."),
  WOULD_LOSE_QUORUM: refused(409, "The cluster would have no quorum after this change."),
  NOT_CAUGHT_UP: later(409, "The learner has not caught up with the log."),
  INVALID_CHANGE: refused(422, "This membership change is not valid."),
  TRANSFER_FAILED: later(503, "Leadership was not transferred."),
  INTERNAL: {
    status: 500,
    outcome: "unknown",
    retry: false,
    byState: false,
    title: "An internal error occurred.",
  },
};
