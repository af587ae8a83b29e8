/** The rules of rate limits and quotas, and the limits that a call is checked against. */

import type { FieldName, SubjectMode } from "../../../base/index.ts";
import type { PeriodProposal, PolicyPast } from "../../storage/period-rows/types.ts";
import type { PeriodUnit } from "../../storage/periods/periods.ts";
import type { Expiry, Period } from "../../types.ts";

export const ALGORITHMS = ["fixed", "sliding", "bucket", "concurrent"] as const;
export type Algorithm = (typeof ALGORITHMS)[number];

export interface Rule {
  /** The total cost that is allowed in one window or period. */
  readonly max: bigint;
  readonly algorithm: Algorithm;
  /** Absent for a period, and for a quota that never resets. */
  readonly windowMs?: number | undefined;
  /** The capacity of a bucket; `max` by default. */
  readonly burst?: bigint | undefined;
  /** How long the counter of a period is kept after the period; forever by default. */
  readonly keepMs?: number | undefined;
}

/** The options that decide where periods begin, as the client wrote them. The state machine only compares them. */
export interface Calendar {
  readonly zone?: string | undefined;
  readonly anchor?: string | undefined;
}

export interface CalendarChange extends Calendar {
  /** The cluster time of the change, ms since 1970. */
  readonly since: number;
  /** The value of `Totals.ruleChanges` after the change. */
  readonly serial: number;
}

/** The time and the serial of a change. */
export type Stamp = Pick<CalendarChange, "since" | "serial">;

export interface PolicySettings extends Rule, Calendar {
  readonly unit?: PeriodUnit | undefined;
  /** If false, every call is allowed and counted. */
  readonly enforce: boolean;
  /** How long after its end a period closes; never by default. */
  readonly lateMs?: number | undefined;
  /** Percentages of the limit, in ascending order. */
  readonly notifyAt?: readonly number[] | undefined;
  readonly notifyBelow?: bigint | undefined;
  /** How far checks may go beyond the allowance and the grants; 0 by default. */
  readonly maxOverage?: bigint | undefined;
  /** Absent for `text`. */
  readonly subjects?: Exclude<SubjectMode, "text"> | undefined;
  /** How long a window or a bucket refuses a subject that has exceeded it. */
  readonly blockMs?: number | undefined;
}

/** The settings that decide how long a period stays open and its counter exists, from the cluster time `since` on. */
export interface Closing extends Pick<PolicySettings, "lateMs" | "keepMs"> {
  readonly since: number;
}

export interface Policy {
  readonly name: string;
  /** The serial of the policy's creation, or of the beginning of its adoption. It tells the policy from a deleted one of the same name. */
  readonly id: number;
  readonly settings: PolicySettings;
  /** Oldest first. The first calendar also applies to all earlier times. */
  readonly calendars: readonly CalendarChange[];
  readonly overrides: number;
  /** Whether any subject has had a calendar of its own. */
  readonly hasSubjectCalendars: boolean;
  /** Oldest first. */
  readonly closings: readonly Closing[];
  /** See `readPast`. */
  readonly past?: PolicyPast;
  /** The number of plans that name the policy; absent if none ever has. */
  readonly plans?: number;
  /** Whether any subject has had a grant. */
  readonly hasGrants?: boolean;
  /** When a plan that had subjects last gained or lost this policy, from cluster version 7. */
  readonly replanned?: Stamp;
  /**
   * A serial that only subjects without a calendar of their own have, from cluster version 10. An erased subject could otherwise
   * keep its `calendarSerial`, and a front end would keep proposing periods by the erased calendar.
   */
  readonly erased?: number;
}

/** The fields to change, by their names in the API and with their stored values. Null removes a field. */
export type RulePatch = Readonly<
  Partial<Record<FieldName, bigint | number | string | boolean | readonly number[] | null>>
>;

/** The settings that replace those of the policy for one subject. */
export interface OverrideSettings extends Calendar {
  readonly max?: bigint | undefined;
  readonly burst?: bigint | undefined;
  readonly enforce?: boolean | undefined;
  readonly maxOverage?: bigint | undefined;
  /** The subject as the client wrote it, if its escaped form is shortened. */
  readonly fullSubject?: string | undefined;
}

export interface Override {
  /** Absent if the override was deleted. The row stays, because its calendars still name the subject's earlier periods. */
  readonly settings?: OverrideSettings | undefined;
  readonly calendars: readonly CalendarChange[];
  /** The anchor of the latest change that has started a period, ms since 1970. */
  readonly newPeriod?: number | undefined;
  /** The calendar that came with the subject's plan. It applies unless `settings` has its own. */
  readonly assigned?: Calendar | undefined;
  /** The `max` of an override that has ended with a deletion of its policy. */
  readonly endedMax?: bigint | undefined;
  /** The calendar of the subject's scheduled change. It is not stored here (see `findOverride`). */
  readonly scheduled?: CalendarChange;
}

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
  /** The request for an event has no amount, so `cost` is 1. Not in the fingerprint, because release 1.1.0 ignores it. */
  readonly lacksAmount?: true | undefined;
  /** For usage in a sliding window or a bucket: the part of `cost` that its reservation has counted. */
  readonly reserved?: bigint | undefined;
}

export interface NamedSubject {
  /** Escaped, so that it is one segment of a key. */
  readonly subject: string;
  /** The client's escaped subject, if `subject` is its network (see ip-subjects.ts). It replaces `subject` in the fingerprint. */
  readonly address?: string;
}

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

/** A row with limiter state that is not a count. meters.ts defines the meaning of its numbers. */
export interface LimitState {
  readonly key: string;
  readonly since: number;
  readonly used: bigint;
  readonly rest: bigint;
  readonly rate?: bigint;
  /** When the row expires, ms since 1970. */
  readonly at: number;
}
