/** The arguments and results of `client.plans` and `client.subjects`. */

import type * as wire from "../encoding/wire.ts";
import type { OverridePatch, OverrideSettings, PolicyChange } from "../limiter/policy-types.ts";
import type { CallOptions } from "../types.ts";

/** A field that a plan lacks comes from the policy. */
export type PlanLimit = Pick<OverrideSettings, "max" | "burst" | "enforce" | "maxOverage">;

export interface PlanSettings {
  /** 1 to 64 limits, by the name of the policy. */
  readonly limits: Readonly<Record<string, PlanLimit>>;
}

export interface ScheduledChange {
  /** Null ends the subject's plan. */
  readonly plan: string | null;
  readonly from: string | Date;
  /** The subject's anchor from then on. */
  readonly anchor?: string | Date;
  /** Ends the running periods at `from`, as at the end of a trial. Needs `anchor`, and is the default if that equals `from`. */
  readonly newPeriod?: boolean;
}

/** A missing field keeps its value, and null removes a field. */
export interface SubjectPatch extends Pick<OverridePatch, "zone" | "anchor"> {
  /**
   * Ends the running periods at `anchor`. A plan with an anchor that has begun implies this, unless it is false. Without it, the
   * current plan with an anchor less than three days after the stored one is a repeated sign-up, and keeps that anchor,
   * unless the patch removes the `next` that came with the sign-up, or changes its plan. Set this for a new purchase of the
   * same plan.
   */
  readonly newPeriod?: boolean;
  /** Another plan cancels a scheduled change. While a change is scheduled, the current plan needs `next` or `asOf`. */
  readonly plan?: string | null;
  readonly next?: ScheduledChange | null;
  /**
   * The time at which the subscription was as the patch describes it. The change applies from then on in every open period, and
   * such changes may arrive in any order. The default is now.
   */
  readonly asOf?: string | Date;
}

export type Plan = Omit<wire.Plan, keyof PolicyChange>;
export type Assignment = Omit<wire.Assignment, keyof PolicyChange>;
export type Subject = wire.Subject;
export type SubjectLimit = wire.SubjectLimit;
export type FoundSubjects = wire.FoundSubjects;
export type SubjectRefusals = wire.SubjectRefusals;

export interface SubjectOptions extends CallOptions {
  /** With `false`, the result's `limits` is empty, which is faster. */
  readonly limits?: boolean;
}
