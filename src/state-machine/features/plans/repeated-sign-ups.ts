/**
 * Recognizes a sign-up that arrives again. A webhook's handler that sends `{plan, anchor: now}` has a later anchor in each delivery,
 * and each would otherwise start a period with a whole allowance.
 */

import { DAY_MS } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { parseAnchorTime } from "../../storage/periods/anchor-time.ts";
import type {
  Assignment,
  AssignmentPatch,
  ScheduledChange,
  StoredAssignment,
} from "../../storage/rules/plan-types.ts";

/**
 * Payment providers retry a webhook for up to three days. The limit is exclusive, so that a trial of three days ends with a new period.
 * It must be the same on all nodes.
 */
const REDELIVERY_MS = 3 * DAY_MS;

/** The fields of `Assign` that decide whether it is a repeat. */
interface SignUp {
  readonly patch: AssignmentPatch;
  readonly asOf?: number | undefined;
  readonly impliedPeriod?: number | undefined;
}

function isRedelivered(stored: number, time: number): boolean {
  return stored < time && time < stored + REDELIVERY_MS;
}

/** Without `keepsOnlyAnchor`, a trial that ends "14 days from now" keeps the end of its first delivery. */
function repeatsNext(stored: ScheduledChange, next: ScheduledChange): boolean {
  return next.plan === stored.plan && isRedelivered(stored.from, next.from);
}

/** A customer who pays during a trial of the same plan differs from a repeat only in `next`. A patch with a plan replaces that field. */
function endsTrial({ next }: AssignmentPatch, { next: stored, hasLaterNext }: StoredAssignment): boolean {
  return stored !== undefined && !hasLaterNext && (!next || next.plan !== stored.plan);
}

/**
 * The `hasLaterNext` of a changed assignment. A redelivered trial stores its `next` again, and replaces any `next` of its payment.
 * Neither may count as the end of a trial, or each delivery would start a period.
 */
export function isLaterNext(before: StoredAssignment, after: Assignment): boolean {
  if (after.next === undefined || after.plan !== before.plan) return false;
  if (before.next === undefined) return after.anchor === before.anchor;
  return before.hasLaterNext || after.next.plan !== before.next.plan;
}

/**
 * Returns the fields that replace those of a repeated sign-up, or undefined if the request is no repeat.
 * @param isSuperseded - a request with a later `asOf` has arrived, so this one leaves the stored `next` alone.
 */
export function findRepeat(
  { patch, asOf, impliedPeriod }: SignUp,
  before: StoredAssignment,
  isSuperseded: boolean,
  { keepsOnlyAnchor }: Behavior,
): SignUp | undefined {
  if (impliedPeriod === undefined || !patch.plan || patch.plan !== before.plan) return undefined;
  // An anchor that had begun at `asOf` is the provider's own. Such requests must give the same result in any order, even if a
  // customer cancels and returns on the next day.
  if (asOf !== undefined && impliedPeriod <= asOf) return undefined;
  const anchoredAt = parseAnchorTime(before.anchor ?? "");
  if (anchoredAt === undefined || !isRedelivered(anchoredAt, impliedPeriod)) return undefined;
  if (keepsOnlyAnchor && !isSuperseded && endsTrial(patch, before)) return undefined;
  const keepsNext = !keepsOnlyAnchor && patch.next && before.next && repeatsNext(before.next, patch.next);
  return {
    patch: { ...patch, anchor: undefined, next: keepsNext ? before.next : patch.next },
    // The plan applies only from its anchor, or it would cover the overage of the period before.
    asOf: asOf === undefined ? undefined : Math.max(asOf, anchoredAt),
  };
}
