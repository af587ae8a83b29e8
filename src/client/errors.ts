/** The errors of a call. Each says whether anything may have changed. */

import type { ErrorCode, ErrorOutcome } from "../base/index.ts";
import type { CallBudget } from "./encoding/wire.ts";

/**
 * The server's error codes, plus two that only the client reports: no node could be reached, or the response did not
 * come from Raftally (but from a proxy, for example).
 */
export type FailureCode = ErrorCode | "UNREACHABLE" | "UNEXPECTED_ANSWER";

/** One attempt of a call. */
export interface Attempt {
  /** The node that the request was sent to. */
  readonly url: string;
  /** A short description of the result. */
  readonly result: string;
}

/** Identifies a write in a client session by the session ID and the write's sequence number. */
export interface Place {
  readonly session: number;
  readonly seq: number;
}

/** The base class of all errors of a call. */
export abstract class RaftallyError extends Error {
  readonly code: FailureCode;
  /** `not-applied`: nothing has changed and nothing will. `unknown`: the write may or may not be applied. */
  abstract readonly outcome: ErrorOutcome;
  /** The last 16 attempts at most, in order. */
  readonly attempts: readonly Attempt[];

  constructor(code: FailureCode, detail: string, attempts: readonly Attempt[], cause?: unknown) {
    super(detail, cause === undefined ? undefined : { cause });
    this.code = code;
    this.attempts = attempts.slice(-16);
  }
}

/** The details of a LIMIT_REACHED refusal. */
export interface LimitMet {
  readonly value: bigint;
  /** The part of `value` that is held. Absent if nothing is held. */
  readonly held?: bigint;
  /** How much could still be added. */
  readonly remaining: bigint;
  /** When the counter expires, so that counting starts again from 0. Undefined if the counter has no TTL. */
  readonly expiresAt: string | undefined;
  /** The time until expiring holds or the reset free enough. Undefined if the amount can never fit. */
  readonly retryAfterMs: number | undefined;
}

/** The cluster refused: nothing has changed, and the same request would be refused again. */
export class Refused extends RaftallyError {
  override readonly name: string = "Refused";
  override readonly outcome = "not-applied";
  /** The zero-based position of the refused operation in a batch, or of the product in a cart. */
  readonly position: number | undefined;
  /** Set for LIMIT_REACHED, unless the server is too old to send the details. */
  readonly limit: LimitMet | undefined;
  /**
   * Set for NOT_ALLOWED: the key prefixes for which the caller has the required permission. Empty if there are none.
   */
  readonly prefixes: readonly string[] | undefined;
  /** True for EVENT_TOO_LATE if the period has expired, so that the event may have been counted before. */
  readonly expired: boolean | undefined;
  /** `recorded` if a hold, a reservation or a release was refused because its ID is recorded: the order or job is done. */
  readonly state: "recorded" | undefined;
  /** Set for LIMIT_REACHED if a budget has refused a resize. */
  readonly budget: CallBudget | undefined;

  constructor(
    code: FailureCode,
    detail: string,
    attempts: readonly Attempt[],
    position?: number,
    limit?: LimitMet,
    prefixes?: readonly string[],
    expired?: boolean,
    state?: "recorded",
    budget?: CallBudget,
  ) {
    super(code, detail, attempts);
    this.position = position;
    this.limit = limit;
    this.prefixes = prefixes;
    this.expired = expired;
    this.state = state;
    this.budget = budget;
  }
}

/** No node could serve the call before its deadline. Nothing has changed; trying later is safe. */
export class Unavailable extends RaftallyError {
  override readonly name: string = "Unavailable";
  override readonly outcome = "not-applied";
}

/**
 * The write may or may not have been applied: an attempt may have reached the cluster, but no response arrived before
 * the deadline. To learn the outcome, repeat the call with this `idempotencyKey` or `place`; the write is applied at
 * most once. A membership change has no key, so check the member list instead.
 */
export class OutcomeUnknown extends RaftallyError {
  override readonly name: string = "OutcomeUnknown";
  override readonly outcome = "unknown";
  /** Undefined for a change to the cluster, for a write in a session, and for usage, which is safe to repeat. */
  readonly idempotencyKey: string | undefined;
  /** Set for a write in a session. Pass it as the option `place` to repeat the write safely and learn its outcome. */
  readonly place: Place | undefined;
  /** For a call that takes several requests: the error that has stopped it after a part of its changes, such as SUBJECT_ACTIVE. */
  readonly stoppedBy: FailureCode | undefined;

  constructor(
    idempotencyKey: string | undefined,
    detail: string,
    attempts: readonly Attempt[],
    cause?: unknown,
    place?: Place,
    stoppedBy?: FailureCode,
  ) {
    super("OUTCOME_UNKNOWN", detail, attempts, cause);
    this.idempotencyKey = idempotencyKey;
    this.place = place;
    this.stoppedBy = stoppedBy;
  }
}
