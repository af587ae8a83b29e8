/** The stored periods of a policy's subjects. All times are in ms since 1970. */

import type { Period } from "../../types.ts";

export interface PeriodBounds extends Period {
  readonly from: number;
  /** The end before any cut. The period closes and expires as if it ended then. */
  readonly nominalUntil: number;
}

/** A period with usage. Its name and bounds never change, except that `newPeriod` can change or schedule `until`. */
export interface StoredPeriod extends PeriodBounds {
  /** The timestamps that the period's events can have. This range exceeds the bounds if the period was ended in the past, or if `latestAt` is unreliable. */
  readonly searchFrom: number;
  readonly searchUntil: number;
  /** The latest timestamp that was in the future when it was counted. */
  readonly latestAt: number;
  /** `Totals.clockResets` when the period was stored. */
  readonly clockResets: number;
  /** When the period loses the IDs of its events. */
  readonly expiresAt: number | undefined;
  /** Whether the counter existed before the row. Only such periods can overlap. */
  readonly isInferred: boolean;
  /** See estimated-periods.ts. Such a period is inferred, and has a ledger or an expiry, or is a stray. */
  readonly isEstimated: boolean;
  /** See new-periods.ts. A stray has no ledger. Its subject may have returned since, so ask the function `isStray`. */
  readonly isStray: boolean;
  readonly hadCounter: boolean;
  readonly hasReferrals: boolean;
  readonly hasExpired: boolean;
  /** See books/types.ts. */
  readonly hasLedger: boolean;
  /**
   * The bounds of the paid period, if a late request may have left it in several stored periods, its *fragments*. These have
   * the same `paidFrom`, and share one allowance. The usage that has spilled from the period before counts against it too.
   */
  readonly paidFrom?: number | undefined;
  readonly paidUntil?: number | undefined;
  /** The end of the paid period that begins at `until`, if a request has ended this period in the past. */
  readonly spillUntil?: number | undefined;
  /** The time of a `newPeriod` request without `asOf`, and the end that it has set. See `findChangeStart`. */
  readonly ending?: readonly [requestedAt: number, end: number] | undefined;
}

/** The event `id`, whose timestamp lies in the period `name`, was counted in the period `target`. */
export interface Referral {
  readonly name: string;
  readonly id: string;
  readonly target: string;
}

/** The bounds that the rules of cluster version 5 give to a counter without a stored period. */
export type InferredPeriod = Pick<StoredPeriod, "name" | "from" | "until" | "searchFrom">;

/**
 * The period that a subject's calendars give to an instant. The front end finds it, because the state machine has no time
 * zone data. It applies only if no stored period has the instant, and is not part of the fingerprint.
 */
export interface PeriodProposal extends PeriodBounds {
  /** The limit is refused with POLICY_CHANGED unless this equals `calendarSerial` of its rules. */
  readonly serial: number;
  /** Whether an earlier calendar may have had a period of this name, as after a change of the time zone. */
  readonly mayCollide: boolean;
  /** The other names that the subject's counters can have in this period, or next to it. */
  readonly nearby: readonly string[];
  /** The ends of the overlapping periods in which cluster version 5 may have counted. */
  readonly legacyEnds: readonly number[];
  /** The limit is refused with POLICY_CHANGED if a named counter has neither a stored period nor an item here. */
  readonly inferred: readonly InferredPeriod[];
}

/** A change of `max`, or of a subject's plan. For a plan, `after` is its ID. */
export interface MaxChange {
  readonly since: number;
  readonly serial: number;
  /** Undefined if the subject or plan has no `max` of its own. */
  readonly before: bigint | undefined;
  readonly after: bigint | undefined;
  /** This and the following fields are set for the plans of subjects, from cluster version 7. `since` can be earlier. */
  readonly madeAt?: number | undefined;
  /** Whether the change comes from `next`, and not from the time of a request. */
  readonly isScheduled?: boolean;
  /** The plan's name, which usage rows still show after the plan is deleted. */
  readonly plan?: string | undefined;
}

/** The rows of a series that have been read, by their numbers. */
export interface CachedSeries {
  length: number | undefined;
  readonly changes: Map<number, MaxChange>;
}

/** A new anchor in one policy. The front end resolves it, like a proposal, and it is not part of the fingerprint. */
export interface ResolvedAnchor {
  readonly policy: string;
  /** The start of the anchor's own period. */
  readonly start: number;
  /** The bounds of the running period by the anchor's calendar. */
  readonly from: number;
  readonly until: number;
  /** Set if `start` is a boundary of the subject's running calendar: the `calendarSerial` of that calendar. */
  readonly alignedWith: number | undefined;
}
