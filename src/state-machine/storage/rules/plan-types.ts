/** A plan names limits for several policies. An override beats the plan, which beats the policy. */

import type { FieldName } from "../../../base/index.ts";
import type { Calendar, OverrideSettings } from "./types.ts";

/* The state machine checks these limits, so they must be the same on all nodes. */
export const PLANS_MAX = 1_000;
export const PLAN_LIMITS_MAX = 64;

export type PlanLimit = Pick<OverrideSettings, FieldName<"plan">>;

/** By the name of the policy. */
export type PlanLimits = ReadonlyMap<string, PlanLimit>;

export interface Plan {
  readonly name: string;
  /** The serial of the plan's creation. It tells the plan from a deleted one of the same name. */
  readonly id: number;
  readonly limits: PlanLimits;
  /** The number of subjects that have the plan, or are scheduled to. */
  readonly subjects: number;
}

export interface ScheduledChange {
  /** Undefined ends the subject's plan. */
  readonly plan: string | undefined;
  /** In ms since 1970. */
  readonly from: number;
  /** Replaces the subject's anchor from then on. */
  readonly anchor?: string | undefined;
  /** With `anchor`: ends the running periods at `from`. */
  readonly newPeriod?: true | undefined;
}

/** A subject's plan. The anchor and zone are those that were last set; each policy has its own copy. */
export interface Assignment extends Calendar {
  readonly plan?: string | undefined;
  readonly next?: ScheduledChange | undefined;
  /** The anchor of the latest change that has started periods, ms since 1970. */
  readonly newPeriod?: number | undefined;
}

export interface StoredAssignment extends Assignment {
  /** The time of the latest request, ms since 1970, from cluster version 7. From version 13, it can precede the start of its plan. */
  readonly asOf?: number | undefined;
  /** The serial of that request, which identifies the calendar of its scheduled change. */
  readonly serial?: number | undefined;
  /** From cluster version 13: `next` was added or given another plan after the sign-up, so it is not the end of a trial. */
  readonly hasLaterNext?: true | undefined;
}

/** Null removes a field. `plan` also cancels `next`: a customer who subscribes during a trial must keep the plan when the trial ends. */
export interface AssignmentPatch {
  readonly plan?: string | null | undefined;
  readonly next?: ScheduledChange | null | undefined;
  readonly zone?: string | null | undefined;
  readonly anchor?: string | null | undefined;
}

/** Returns the same object unless the scheduled change is due at `time`. */
export function assignmentAt(assignment: StoredAssignment, time: number): StoredAssignment {
  const { next } = assignment;
  return next === undefined || next.from > time
    ? assignment
    : { ...assignment, plan: next.plan, anchor: next.anchor ?? assignment.anchor, next: undefined };
}
