/**
 * Decides a change of a subject's plan or calendar. A scheduled change counts from its time on without a write. Its *timer*, a
 * row of limiter state, later stores it, so that the earlier plan can be deleted.
 */

import { defined } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import type { MaxChange, ResolvedAnchor } from "../../storage/period-rows/types.ts";
import { takesAnchor } from "../../storage/periods/periods.ts";
import { withMaxChange } from "../../storage/rules/past.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import {
  type Assignment,
  type AssignmentPatch,
  assignmentAt,
  type StoredAssignment,
} from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { nextStamp, POLICY_CHANGED } from "../../storage/rules/rules.ts";
import type { Stamp } from "../../storage/rules/types.ts";
import type { CommandRefusal, Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { Customer } from "../books/customer.ts";
import { prepareCreditReturn } from "../books/late-raises.ts";
import { putState } from "../books/limit-states.ts";
import { keepsPast } from "../books/max-changes.ts";
import { endPeriodAt, endRunningPeriod, fitPeriods, keepsRunningPeriod } from "../books/period-writes.ts";
import { Backdating, EventReader } from "../books/stored-balances.ts";
import { recordChange } from "../changes/records.ts";
import {
  type CalendarMove,
  decideCalendars,
  listAligned,
  listAnchored,
  listAnchoredPolicies,
  scheduleCalendars,
  summarizeCalendars,
  unscheduleCalendars,
} from "./calendar-changes.ts";
import type { Decided } from "./override-changes.ts";
import { type Authorized, listPolicies, planConflict } from "./plan-changes.ts";
import { PlanHistory } from "./plan-history.ts";
import { findRepeat, isLaterNext } from "./repeated-sign-ups.ts";

/** Begins the key of a timer, which continues with the subject. */
export const PLAN_TIMER = "\u0004";

export interface Assign extends Authorized {
  readonly kind: "assignment";
  /** Escaped. */
  readonly subject: string;
  readonly patch: AssignmentPatch;
  /**
   * The anchor, ms since 1970. With `asOf`, the periods that contain the anchor end there. Otherwise the running periods end now,
   * and the whole change is void unless this is the latest such anchor.
   */
  readonly newPeriod?: number | undefined;
  /** The time at which the subscription was as the patch describes it, ms since 1970. A later time than now means now. */
  readonly asOf?: number | undefined;
  /** The patch's anchor in each policy that takes one, from cluster version 7. */
  readonly anchors?: readonly ResolvedAnchor[] | undefined;
  /**
   * The `newPeriod` of a request that names a plan and an anchor, and lacks that field. Like `impliesNextPeriod`, it needs no cluster
   * version, because older nodes and entries ignore it, and is not part of the fingerprint, so that a retry is recognized.
   */
  readonly impliedPeriod?: number | undefined;
  /** The same for the `newPeriod` of `patch.next`. */
  readonly impliesNextPeriod?: true | undefined;
}

export interface AssignmentResult {
  readonly before: Assignment;
  readonly after: Assignment;
  readonly startsPeriod: boolean;
  /** From cluster version 7: whether the request is a replay or is outdated, so that it leaves the assignment as it is. */
  readonly isIgnored?: boolean | undefined;
  /** From cluster version 12: set if the request repeats a sign-up, and so keeps the stored anchor. */
  readonly isRepeat?: true | undefined;
}

const NO_PLAN: CommandRefusal = planConflict(
  "An anchor or a zone applies to the policies of the subject's plan, and the subject has no plan.",
);

const REPEATED_PLAN: CommandRefusal = planConflict(
  'The subject has this plan, and a scheduled change. Send "next":null to cancel that change, or omit plan to keep it.',
);

/** An implied `newPeriod` never voids its request, so an upgrade may repeat its anchor. */
function withImpliedPeriods(request: Assign, before: Assignment): Assign {
  const { patch, asOf, impliedPeriod = -1 } = request;
  const isNew = impliedPeriod > ((asOf === undefined ? before.newPeriod : undefined) ?? -1);
  const next =
    request.impliesNextPeriod && patch.next ? { ...patch.next, newPeriod: true as const } : patch.next;
  return { ...request, patch: { ...patch, next }, newPeriod: isNew ? impliedPeriod : request.newPeriod };
}

/** A job that repeats the plan must not undo a cancellation, and a customer who resumes must not keep it. */
function isAmbiguous({ patch: { plan, next }, asOf }: Assign, before: Assignment): boolean {
  const repeatsPlan = plan !== undefined && plan === before.plan;
  return repeatsPlan && before.next !== undefined && next === undefined && asOf === undefined;
}

function listPlans({ plan, next }: AssignmentPatch): string[] {
  return [...new Set([plan, next?.plan])].flatMap((name) => name ?? []);
}

function applyPatch(before: Assignment, { patch, newPeriod }: Assign): Assignment {
  const { plan = before.plan, zone = before.zone, anchor = before.anchor } = patch;
  const { next = patch.plan === undefined ? before.next : undefined } = patch;
  return {
    plan: plan ?? undefined,
    next: next ?? undefined,
    zone: zone ?? undefined,
    anchor: anchor ?? undefined,
    newPeriod: newPeriod === undefined ? before.newPeriod : Math.max(newPeriod, before.newPeriod ?? 0),
  };
}

/** If `asOf` precedes the anchor of `newPeriod`, the plan applies only from the anchor, or it would cover the old period's overage. */
function findSince({ asOf, newPeriod, anchors = [] }: Assign, now: number): number {
  const starts = newPeriod === undefined ? [] : anchors.map(({ start }) => start);
  return Math.min(now, Math.max(asOf ?? now, ...starts));
}

/** A request after its checks. */
interface Change extends CalendarMove {
  readonly operation: Assign;
  readonly before: StoredAssignment;
  /** The caller's `asOf`. The `operation` of a repeated sign-up can have a later one. */
  readonly givenAsOf: number | undefined;
  /** The subscription at `since`, with its scheduled change even if that is due. */
  readonly described: Assignment;
  readonly since: number;
  readonly isOutdated: boolean;
  readonly concerned: readonly string[];
}

function openHistory(
  workingSet: WorkingSet,
  { subject, concerned }: Pick<Change, "subject" | "concerned">,
): PlanHistory {
  return new PlanHistory(workingSet, subject, listAnchoredPolicies(workingSet, concerned));
}

export function decideAssignment(
  workingSet: WorkingSet,
  stamp: Stamp,
  given: Assign,
  behavior: Behavior,
): Decided<AssignmentResult> {
  const before = assignmentAt(workingSet.rows(PLANS).assignment(given.subject), stamp.since);
  const operation = behavior.impliesNewPeriod ? withImpliedPeriods(given, before) : given;
  const { asOf } = given;
  const isSuperseded =
    behavior.ordersRepeatsByAsOf &&
    asOf !== undefined &&
    asOf < new PlanHistory(workingSet, given.subject).lastAsOf(stamp.since);
  const mayRepeat = behavior.keepsSignUpAnchor && given.newPeriod === undefined;
  const repeat = mayRepeat && findRepeat(operation, before, isSuperseded, behavior);
  if (!repeat) return decideChange(workingSet, stamp, { operation, before, givenAsOf: asOf }, behavior);
  const unanchored = { ...operation, ...repeat, newPeriod: undefined, anchors: undefined };
  const request = { operation: unanchored, before, givenAsOf: asOf, isOutdated: isSuperseded };
  const decision = decideChange(workingSet, stamp, request, behavior);
  return "code" in decision ? decision : { ...decision, isRepeat: true };
}

function decideChange(
  workingSet: WorkingSet,
  stamp: Stamp,
  given: Pick<Change, "operation" | "before" | "givenAsOf"> & { readonly isOutdated?: boolean },
  behavior: Behavior,
): Decided<AssignmentResult> {
  const { operation, before } = given;
  const plans = workingSet.rows(PLANS);
  const { subject, patch, newPeriod, asOf, policies } = operation;
  const now = stamp.since;
  const since = findSince(operation, stamp.since);
  const { calendarsFollowPlans, datesAssignments, sharesAllowances } = behavior;
  const named = [before, patch].flatMap(listPlans).map((name) => plans.plan(name));
  const replaced = since < now ? new PlanHistory(workingSet, subject).plansSince(since) : [];
  const concerned = listPolicies(...[...named, ...replaced].map((plan) => plan?.limits));
  const history = openHistory(workingSet, { subject, concerned });
  const owners = calendarsFollowPlans ? listPolicies(history.calendarPlan(before)?.limits) : [];
  if ([...concerned, ...owners].some((policy) => !policies.includes(policy))) return POLICY_CHANGED;
  if (asOf === undefined && newPeriod !== undefined && newPeriod <= (before.newPeriod ?? -1))
    return {
      before,
      after: before,
      startsPeriod: false,
      isIgnored: datesAssignments || undefined,
      store: () => undefined,
    };
  if (behavior.keepsScheduledChange && isAmbiguous(operation, before)) return REPEATED_PLAN;
  const unknown = listPlans(patch).find((name) => plans.plan(name) === undefined);
  if (unknown !== undefined) return { code: "PLAN_NOT_FOUND", detail: `There is no plan ${unknown}.` };
  const described = applyPatch(before, operation);
  // A cancellation can arrive before the webhook that started the subscription, so it may set an anchor without a plan.
  const hasPlan = datesAssignments && (patch.plan !== undefined || described.plan !== undefined);
  if (assignmentAt(described, now).plan === undefined && !hasPlan && (patch.anchor ?? patch.zone))
    return NO_PLAN;
  const isOutdated = given.isOutdated || (asOf !== undefined && history.isOutdated(since, now));
  const request = { ...given, described, since, isOutdated, concerned };
  const change = { ...request, ...findMove(workingSet, request, now, behavior) };
  const calendars = decideCalendars(workingSet, stamp, change);
  for (const decision of calendars) if ("code" in decision) return decision;
  const store = (transaction: Transaction): void => {
    const reader = new EventReader(transaction);
    const credited = since < now && behavior.returnsCreditAfterRaise ? concerned : [];
    const returnCredit = prepareCreditReturn(transaction, reader, credited, subject, since);
    if (since < now || (asOf !== undefined && newPeriod !== undefined))
      prepareLedgers(transaction, reader, change);
    const earlierCalendars = summarizeCalendars(transaction, change);
    for (const decision of calendars) if ("store" in decision) decision.store(transaction);
    const earlierPlan = isOutdated ? history.planAt(history.findStart(since)) : undefined;
    const { isRedated, hasEndedPeriod } = storeChange(transaction, change, stamp);
    recordAssignment(transaction, change, {
      earlierPlan,
      newPeriod: startsPeriod || hasEndedPeriod,
      hasOtherEffect: isRedated || summarizeCalendars(transaction, change) !== earlierCalendars,
    });
    for (const policy of sharesAllowances ? listAnchoredPolicies(workingSet, concerned) : [])
      new Customer(transaction, { policy, subject }).changeFragments([since, now]);
    returnCredit();
  };
  const { after, reached, aligned } = change;
  // If the request arrives after its own `next` is due, the anchor of `next` wins, and the request's anchor moves nothing.
  const isMoved = change.patch.anchor === patch.anchor && reached.some(({ name }) => !aligned.includes(name));
  const isNewAnchor = !datesAssignments || after.anchor !== before.anchor || isMoved;
  const startsPeriod = newPeriod !== undefined && !isOutdated && isNewAnchor;
  return { before, after, startsPeriod, isIgnored: datesAssignments ? isOutdated : undefined, store };
}

function findMove(
  workingSet: WorkingSet,
  { operation, before, described, isOutdated }: Omit<Change, keyof CalendarMove>,
  now: number,
  behavior: Behavior,
): CalendarMove {
  const { calendarsFollowPlans } = behavior;
  const { subject, patch, anchors = [] } = operation;
  const earlier = calendarsFollowPlans ? listAnchored(workingSet, [before.plan]) : undefined;
  // The plan of an outdated request gets the current calendar, as it would if the requests had arrived in order.
  if (isOutdated)
    return {
      subject,
      after: before,
      patch: {},
      reached: listAnchored(workingSet, [described.plan]),
      aligned: [],
      earlier,
    };
  const due = assignmentAt(described, now);
  const dueAnchor = due.next === undefined ? described.next?.anchor : undefined;
  // A request that removes the anchor, the zone or the plan also changes the calendars in the old plan's policies.
  const left = (patch.anchor ?? patch.zone) && due.plan !== undefined ? undefined : before.plan;
  const reached = listAnchored(workingSet, [
    due.plan,
    calendarsFollowPlans ? described.plan : undefined,
    left,
  ]);
  const aligned =
    dueAnchor === undefined ? listAligned(workingSet, subject, anchors, { time: now, behavior }) : [];
  const keepsAnchor = reached.length > 0 && reached.every(({ name }) => aligned.includes(name));
  const after = keepsAnchor ? { ...due, anchor: before.anchor ?? due.anchor } : due;
  return {
    subject,
    after,
    patch: { zone: patch.zone, anchor: dueAnchor ?? patch.anchor },
    reached,
    aligned,
    earlier,
  };
}

function prepareLedgers(transaction: Transaction, reader: EventReader, change: Change): void {
  const { operation, described, subject, since, concerned, reached } = change;
  const { workingSet, totals } = transaction;
  const backdating = new Backdating(transaction, reader);
  const { next } = described;
  const history = openHistory(workingSet, change);
  const ends = [
    history.nextRequest(history.findStart(since), totals.time),
    next?.from ?? Number.POSITIVE_INFINITY,
  ];
  for (const policy of concerned.flatMap((name) => workingSet.rows(RULES).policy(name) ?? [])) {
    if (policy.settings.unit === undefined) continue;
    const anchor = operation.newPeriod === undefined ? undefined : findAnchor(operation, policy.name);
    const starts = [anchor?.start, next?.newPeriod && next.from];
    const boundaries = [
      ...starts.flatMap((time) => (time === undefined ? [] : { time, isRaise: true })),
      ...ends.map((time) => ({ time, isRaise: false })),
    ];
    const periodEnd = reached.some(({ name }) => name === policy.name) ? starts[0] : undefined;
    backdating.prepare(
      { policy, subject },
      boundaries.filter(({ time }) => time <= totals.time),
      periodEnd,
    );
    if (
      anchor &&
      anchor.start < anchor.from &&
      anchor.from <= totals.time &&
      movesPeriods(change, policy.name)
    )
      backdating.prepare({ policy, subject }, [{ time: anchor.from, isRaise: true }], anchor.from);
  }
}

function findAnchor({ anchors }: Assign, policy: string): ResolvedAnchor | undefined {
  return anchors?.find((anchor) => anchor.policy === policy);
}

/** Whether a request with `asOf` and `newPeriod` gives the policy another running period. */
function movesPeriods(change: Change, policy: string): boolean {
  const { operation, described, after, reached, aligned, isOutdated } = change;
  if (operation.asOf === undefined || operation.newPeriod === undefined || isOutdated) return false;
  const isReplaced = after.next === undefined && described.next?.anchor !== undefined;
  return !isReplaced && !aligned.includes(policy) && reached.some(({ name }) => name === policy);
}

/** The time from which a request with `asOf` sets the plan. Without `plan`, only a scheduled change that is due does so. */
function findPlanSince(
  { operation: { asOf, patch }, since, isOutdated }: Change,
  now: number,
): number | undefined {
  if (asOf === undefined) return undefined;
  if (patch.plan !== undefined) return since;
  return patch.next && patch.next.from <= now && !isOutdated ? Math.max(since, patch.next.from) : undefined;
}

interface Effects {
  /** For an outdated request: the plan that the subject had at the request's time. */
  readonly earlierPlan: string | undefined;
  readonly newPeriod: boolean;
  /** The request has changed the plan of a past time, or one of the subject's calendars. */
  readonly hasOtherEffect: boolean;
}

/**
 * An outdated request leaves the assignment alone, but can change an earlier plan or end a period, and with that an invoice.
 * Its record compares the plans at its own time.
 */
function recordAssignment(
  transaction: Transaction,
  change: Change,
  { earlierPlan, newPeriod, hasOtherEffect }: Effects,
): void {
  const { operation, subject, since, isOutdated } = change;
  if (isOutdated && !hasOtherEffect && !newPeriod) return;
  const { next, anchor } = operation.patch;
  const history = openHistory(transaction.workingSet, change);
  const before = isOutdated ? { plan: earlierPlan } : change.before;
  const after = isOutdated
    ? {
        plan: history.planAt(history.findStart(since)),
        next: next ?? undefined,
        anchor: anchor ?? undefined,
      }
    : change.after;
  const record = {
    kind: "assignment",
    policies: change.concerned,
    subject,
    before: { ...before, newPeriod: undefined },
    after: { ...after, newPeriod: undefined },
    asOf: operation.asOf === undefined ? undefined : since,
    newPeriod: newPeriod || undefined,
    isOutdated: isOutdated || undefined,
  } as const;
  recordChange(transaction, record, hasOtherEffect);
}

/** `isRedated` means that the subject has got another plan for a past time. */
function storeChange(
  transaction: Transaction,
  change: Change,
  stamp: Stamp,
): { readonly isRedated: boolean; readonly hasEndedPeriod: boolean } {
  const { workingSet, totals, behavior } = transaction;
  const { subject, described, after, isOutdated } = change;
  const { datesAssignments } = behavior;
  storeScheduledChange(transaction, subject, stamp);
  if (!isOutdated) unscheduleCalendars(transaction, stamp, change);
  const { ends, hasEndedPeriod } = endPeriods(transaction, change);
  totals.ruleChanges = stamp.serial;
  const history = openHistory(workingSet, change);
  const planAsOf = findPlanSince(change, stamp.since);
  const planSince = planAsOf && history.findStart(planAsOf);
  const start = history.findStart(stamp.since);
  let isRedated = false;
  // An outdated request applies only until the latest request, which may start at the same time.
  if (planSince !== undefined && !(isOutdated && planSince >= history.lastRequest(stamp.since))) {
    isRedated = history.enter(totals, stamp, planSince, described);
    noteMaxChange(transaction, change.concerned, start);
  } else if (!isOutdated) {
    const dated = datesAssignments ? { madeAt: stamp.since, isScheduled: false } : undefined;
    recordPlan(transaction, subject, after, { ...stamp, since: Math.max(start, ...ends) }, dated);
  }
  if (isOutdated) return { isRedated, hasEndedPeriod };
  scheduleCalendars(transaction, subject, after);
  const asOf = findStoredAsOf(change, behavior);
  const hasLaterNext = (behavior.keepsOnlyAnchor && isLaterNext(change.before, after)) || undefined;
  const stored = { ...after, asOf, serial: stamp.serial, hasLaterNext };
  putAssignment(transaction, subject, datesAssignments ? stored : after);
  return { isRedated, hasEndedPeriod };
}

function findStoredAsOf(
  { operation, before, givenAsOf, since }: Change,
  behavior: Behavior,
): number | undefined {
  const { plan, next, anchor } = operation.patch;
  // A time zone is not part of the subscription, so its change must not outdate a webhook that is on its way.
  if ([plan, next, anchor, givenAsOf].every((field) => field === undefined)) return before.asOf;
  // If the request has a plan, the history of plans has `since`.
  return behavior.ordersRepeatsByAsOf && plan !== undefined ? Math.min(since, givenAsOf ?? since) : since;
}

/** Ends periods for `newPeriod`. Without `asOf`, `ends` has the start of the new plan's `max` in each policy (see `endRunningPeriod`). */
function endPeriods(
  transaction: Transaction,
  change: Change,
): { readonly ends: readonly number[]; readonly hasEndedPeriod: boolean } {
  const { operation, subject, described, after, reached, aligned, isOutdated } = change;
  const due = isOutdated || after.next !== undefined ? undefined : described.next;
  let isCut = false;
  const ends = reached.flatMap((policy) => {
    const owner = { policy, subject };
    const anchor = findAnchor(operation, policy.name);
    const isAligned = aligned.includes(policy.name);
    if (due?.newPeriod && operation.asOf !== undefined)
      isCut = endPeriodAt(transaction, owner, due.from) || isCut;
    if (operation.asOf === undefined) {
      if (operation.newPeriod === undefined && !due?.newPeriod) return [];
      return !due?.newPeriod && anchor && keepsRunningPeriod(transaction, owner, anchor, isAligned)
        ? []
        : [endRunningPeriod(transaction, owner)];
    }
    if (operation.newPeriod === undefined || anchor === undefined) return [];
    isCut = endPeriodAt(transaction, owner, anchor.start) || isCut;
    if (movesPeriods(change, policy.name)) fitPeriods(transaction, owner, anchor);
    return [];
  });
  return { ends, hasEndedPeriod: isCut || ends.length > 0 };
}

/** Stores a due scheduled change before a command uses the subject's periods, because a backlog can delay the change's timer. */
export function catchUpSubject(
  transaction: Transaction,
  { policy: name, subject }: { readonly policy: string; readonly subject: string },
): void {
  const { workingSet, totals, behavior } = transaction;
  const policy = workingSet.rows(RULES).policy(name);
  if (!policy?.plans || !takesAnchor(policy.settings.unit) || !behavior.toleratesLateTimers) return;
  const next = workingSet.rows(PLANS).scheduled(subject);
  if (next !== undefined && next.from <= totals.time) storeScheduledChange(transaction, subject);
}

/** Does nothing unless the change is due. */
export function storeScheduledChange(
  transaction: Transaction,
  subject: string,
  stamp: Stamp = nextStamp(transaction.totals),
): void {
  const { workingSet, totals, behavior } = transaction;
  const stored = workingSet.rows(PLANS).assignment(subject);
  const { next } = stored;
  if (next === undefined || next.from > stamp.since) return;
  const after = assignmentAt(stored, stamp.since);
  if (behavior.calendarsFollowPlans) {
    const reached = listAnchored(workingSet, [next.plan ?? stored.plan]);
    const earlier = listAnchored(workingSet, [stored.plan]);
    const move = { subject, after, patch: { anchor: next.anchor }, reached, aligned: [], earlier };
    const scheduledAt = behavior.toleratesLateTimers ? next.from : undefined;
    // A timer has no caller to refuse, so a policy in which the subject has reached `CALENDARS_MAX` keeps its calendar.
    for (const decision of decideCalendars(workingSet, stamp, move, scheduledAt))
      if ("store" in decision) decision.store(transaction);
    for (const policy of next.newPeriod ? reached : [])
      endPeriodAt(transaction, { policy, subject }, next.from);
  }
  totals.ruleChanges = stamp.serial;
  recordPlan(
    transaction,
    subject,
    after,
    { ...stamp, since: next.from },
    behavior.datesAssignments ? { madeAt: next.from, isScheduled: true } : undefined,
  );
  putAssignment(transaction, subject, after);
}

function recordPlan(
  transaction: Transaction,
  subject: string,
  { plan }: Assignment,
  stamp: Stamp,
  dated: Pick<MaxChange, "madeAt" | "isScheduled"> | undefined,
): void {
  const { workingSet, totals } = transaction;
  const plans = workingSet.rows(PLANS);
  const earlier = plans.assignment(subject).plan;
  if (earlier === plan) return;
  new PlanHistory(workingSet, subject).append(totals, stamp, plan, dated);
  noteMaxChange(
    transaction,
    listPolicies(plans.plan(earlier)?.limits, plans.plan(plan)?.limits),
    stamp.since,
  );
}

function noteMaxChange(transaction: Transaction, policies: readonly string[], since: number): void {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  for (const policy of policies.flatMap((name) => rules.policy(name) ?? []))
    if (keepsPast(transaction, policy))
      rules.putPolicy(totals, policy.name, withMaxChange(policy, totals.time, since));
}

export function putAssignment(transaction: Transaction, subject: string, after: StoredAssignment): void {
  const { workingSet, totals } = transaction;
  const plans = workingSet.rows(PLANS);
  const countSubject = (name: string, change: 1 | -1): void => {
    const plan = defined(plans.plan(name), "plans: a plan in use exists");
    plans.putPlan(totals, name, { ...plan, subjects: plan.subjects + change });
  };
  for (const name of listPlans(plans.assignment(subject))) countSubject(name, -1);
  for (const name of listPlans(after)) countSubject(name, 1);
  plans.putAssignment(totals, subject, after);
  putState(transaction, {
    key: PLAN_TIMER + subject,
    since: 0,
    used: 0n,
    rest: 0n,
    at: after.next?.from ?? 0,
  });
}
