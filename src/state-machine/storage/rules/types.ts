/** The rules of rate limits and quotas: policies and overrides. */

import type { FieldName, SubjectMode } from "../../../base/index.ts";
import type { Measure } from "../../types.ts";
import type { PeriodUnit } from "../periods/periods.ts";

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
  readonly measure?: Measure | undefined;
  /** How long after its end a period keeps its events; as long as its counter by default. */
  readonly keepEventsMs?: number | undefined;
  /** The names of the labels that a call must give; never empty. */
  readonly labels?: readonly string[] | undefined;
}

export interface BudgetSettings
  extends Pick<PolicySettings, "notifyAt">,
    Pick<OverrideSettings, "fullSubject"> {
  readonly max: bigint;
}

/** The settings that decide how long a period stays open, and keeps its counter and its events, from the cluster time `since` on. */
export interface Closing extends Pick<PolicySettings, "lateMs" | "keepMs" | "keepEventsMs"> {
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
  /** Whether any subject has had a budget. */
  readonly hasBudgets?: true;
  /** Whether the rate limit has ever held an estimate. The checks of other policies look for none. */
  readonly hasEstimates?: true;
  /** When a plan that had subjects last gained or lost this policy, from cluster version 7. */
  readonly replanned?: Stamp;
  /**
   * A serial that only subjects without a calendar of their own have, from cluster version 10. An erased subject could otherwise
   * keep its `calendarSerial`, and a front end would keep proposing periods by the erased calendar.
   */
  readonly erased?: number;
  /** One for each name in `settings.labels`. A list from before cluster version 14 has none until `dateOlderList`. */
  readonly listings?: readonly Listing[] | undefined;
}

/** A label's name, and the cluster time since which its policy lists it. */
export interface Listing {
  readonly name: string;
  readonly since: number;
}

/** The fields to change, by their names in the API and with their stored values. Null removes a field. */
export type RulePatch = Readonly<
  Partial<
    Record<FieldName, bigint | number | string | boolean | readonly number[] | readonly string[] | null>
  >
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

export interface NamedSubject {
  /** Escaped, so that it is one segment of a key. */
  readonly subject: string;
  /** The client's escaped subject, if `subject` is its network (see ip-subjects.ts). It replaces `subject` in the fingerprint. */
  readonly address?: string;
}

/** A clock reset or an adoption. */
export interface Milestone {
  /** A change of rules with a lower serial happened by `time`, even if a wrong clock has dated it later. */
  readonly serial: number;
  readonly time: number;
}

/** The summary of a policy's stored periods and earlier limits. */
export interface PolicyPast {
  /** The ID of the policy, or the lineage of the deleted policy that it has adopted. */
  readonly lineage: number;
  /** Counters without stored periods were written until this time; 0 if none were. */
  readonly legacyUntil: number;
  /** The latest end of a removed period. Every earlier instant without a stored period has expired. */
  readonly removedUntil: number;
  /** The lowest and highest `nominalUntil` of the expired counters; 0 if there are none. */
  readonly firstExpired: number;
  readonly lastExpired: number;
  /** The `max` of the policy and of its overrides has not changed after this time. */
  readonly maxChangedAt: number;
  readonly resets: readonly Milestone[];
  /** Each adoption has ended the overrides of the deleted policy. */
  readonly adoptions: readonly Milestone[];
}

export interface PolicySubject {
  readonly policy: Policy;
  /** Escaped. */
  readonly subject: string;
}
