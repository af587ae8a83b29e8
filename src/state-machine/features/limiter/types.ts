/** The limits that a call is checked against. */

import type { Labels } from "../../labels.ts";
import type { PeriodProposal } from "../../storage/period-rows/types.ts";
import type { NamedSubject, Rule } from "../../storage/rules/types.ts";
import type { Expiry, Period } from "../../types.ts";

/** A period in which a subject may be counting. A subject stays in the period of an earlier calendar while it has usage there. */
export interface CandidatePeriod extends Period {
  readonly from: number;
  /** The serial of the period's calendar. */
  readonly calendar: number;
  /** Whether an earlier calendar may have had a period of this name, as after a change of the time zone. */
  readonly mayCollide: boolean;
}

/** The periods of a limit, which the front end resolves. They are not part of the fingerprint. */
export interface ResolvedPeriods {
  /** The limit is refused with POLICY_CHANGED unless this equals `calendarSerial` of its rules. 0 without a policy. */
  readonly serial: number;
  /** The times for which the candidates are right, ms since 1970. */
  readonly from: number;
  readonly until: number;
  /** The latest calendar first. */
  readonly candidates: readonly CandidatePeriod[];
  /** For an event: the other periods that may have its ID. Each ends by `from`, or has a later calendar than the candidates. */
  readonly others?: readonly CandidatePeriod[];
}

interface LimitBase {
  /** A negative cost is a refund. */
  readonly cost: bigint;
  /** The timestamp that selects the period instead of the cluster time, ms since 1970. */
  readonly at?: number | undefined;
  /** For a rule in the request, and for a policy before cluster version 6. */
  readonly periods?: ResolvedPeriods | undefined;
  /** For a policy with periods. */
  readonly proposal?: PeriodProposal | undefined;
  /** Counts an event in the running period if its own is closed. With `proposal`, it needs `running`. */
  readonly ifClosed?: "current" | undefined;
  readonly running?: PeriodProposal | undefined;
  /** The ID of the event. Either all limits of a check have one, or none. */
  readonly event?: string | undefined;
  /** The label of the event. A settlement without one keeps that of its reservation. */
  readonly label?: string | undefined;
  /** Only a policy with periods counts them. They need no event. */
  readonly labels?: Labels | undefined;
  /** The request for an event has no amount, so `cost` is 1. Not in the fingerprint, because release 1.1.0 ignores it. */
  readonly lacksAmount?: true | undefined;
  /** For usage in a sliding window or a bucket: the part of `cost` that its reservation has counted. */
  readonly reserved?: bigint | undefined;
  /** Only a policy's limit has one. */
  readonly intent?: Intent | undefined;
}

/**
 * - `estimate`, in a reservation: a rate limit holds `cost` until the settlement, as a quota does, instead of counting it at once.
 * - `settle`, in usage: a rate limit replaces the ID's estimate with `cost`. Other limits ignore these two.
 * - `cancel`, in usage: ends the ID's estimate, its hold in a quota or its slot, records nothing, and leaves the ID free.
 */
type Intent = (typeof INTENTS)[number];

/** The log stores the index. */
export const INTENTS = ["estimate", "settle", "cancel"] as const;

interface PolicyLimit extends LimitBase, NamedSubject {
  readonly policy: string;
}

interface InlineLimit extends LimitBase {
  readonly key: string;
  readonly rule: Rule;
  /** A result of `perOf`. */
  readonly per?: string | undefined;
}

export type Limit = PolicyLimit | InlineLimit;

export interface Check {
  readonly limits: readonly Limit[];
  /** Makes the whole capacity of the limits available first. The counters keep their values. */
  readonly resets?: true;
  /** Reserves the event until this time, instead of recording it. Without an event, it applies only to slots. See also `FOREVER`. */
  readonly hold?: Expiry;
  /** Each limit is an event of its own, which is recorded whatever the limit's capacity. */
  readonly isUsage?: true;
  /** Counts nothing. `renew` extends the event's slots and holds to `hold`, and `release` frees its slots. */
  readonly change?: "renew" | "release";
}

/** The key of a limit, before the name of a period or `window` is appended. */
export function limitKey(limit: Limit): string {
  return "policy" in limit ? `${limit.policy}:${limit.subject}` : limit.key;
}
