/** Plans and their subjects in the naive model, which counts nothing that it can search for. */

import type { PlanResult } from "../../../src/state-machine/features/plans/plan-changes.ts";
import type {
  Assignment,
  PlanLimit,
  PlanLimits,
  PolicySettings,
  PutPlan,
  RefusalCode,
} from "../../../src/state-machine/index.ts";
import type { StoredAssignment } from "../../../src/state-machine/storage/rules/plan-types.ts";

/** The rules of plans, grants, slots and notices, which the model reports when they decide an outcome. */
export const PLAN_CASES = [
  "checks under a plan",
  "scheduled changes of plans",
  "calendars set with a plan",
  "policies kept for a plan or a grant",
  "usage paid by a grant",
  "refunds to a grant",
  "grants repeated",
  "grants voided",
  "calls allowed by slots",
  "calls refused by slots",
  "slots renewed",
  "slots released",
  "notices of a threshold",
  "notices of the last grant",
] as const;

/** A few seconds of a cluster seldom reach these rules. */
export const RARE_PLAN_CASES = [
  "plans kept for their subjects",
  "overage paid by a new grant",
  "overage paid by a raised allowance",
  "usage paid by an expired grant",
  "credit held in another period",
  "thresholds crossed again",
] as const;

/** The rules of payload format 6. */
export const SUBSCRIPTION_CASES = [
  "changes in the past",
  "outdated changes",
  "periods ended at an anchor",
  "periods resumed",
  "anchors on a boundary",
  "calendars of a gained quota",
  "calendars of a scheduled change",
  "late usage under an earlier allowance",
  "usage under the next period's allowance",
  "usage carried from another fragment",
  "holds in another fragment",
  "holds settled without the policy",
  "room for overage",
  "notices of low credit",
] as const;

export const CLAWBACK_CASES = [
  "draws clawed back",
  "clawbacks refused",
  "clawbacks paid by another grant",
] as const;

/** The rules of payload format 10. */
export const SAFE_DEFAULT_CASES = [
  "overwrites of a period refused",
  "increments of a closed period refused",
  "refunds refused for lack of usage",
  "events refused as too far ahead",
  "events refused for their subject",
  "checks refused for a missing amount",
  "new periods implied",
  "implied periods that had begun already",
  "repeated plans refused",
  "notices of a threshold that usage had passed",
  "dated grants",
] as const;

/** These rules of payload format 10 need days, direct holds, or a format below 12. */
export const RARE_SAFE_DEFAULT_CASES = [
  "increments refused for a period's expiry",
  "increments refused for a missing amount",
  "confirmations in a closed period refused",
  "expiries extended by a raise",
  "trials stretched",
  "ended periods paid by a dated grant",
] as const;

/** The rules of payload format 10 for holds, seats and addresses. */
export const JOB_CASES = [
  "holds of a recorded ID refused",
  "holds with another amount refused",
  "second lines of a batch refused",
  "sets over holds refused",
  "reservations of a recorded ID refused",
  "reservations with another amount refused",
  "reservations that replaced a lost hold",
  "seats kept by a check or an event",
  "excesses counted",
  "excesses repeated",
  "misplaced excesses refused",
  "mapped addresses counted by default",
] as const;

/** The rules of payload format 11 for sign-ups and top-ups that arrive again or late. */
export const WEBHOOK_CASES = [
  "sign-ups repeated",
  "dated anchors that moved soon",
  "overage paid by an expired grant",
  "overage left by an expired grant",
] as const;

/** The rules of payload format 12 for assignments. */
export const ASSIGNMENT_CASES = [
  "trials converted soon",
  "later changes replaced by a repeat",
  "trials prolonged by a repeat",
  "repeats with an earlier asOf",
  "assignments that waited for a period's end",
  "dated assignments that waited for a period's end",
  "overrides that waited for a period's end",
] as const;

/** The last two need payload format 11, which no simulated cluster writes. */
export const RARE_WEBHOOK_CASES = [
  "overage from before a reset paid by an expired grant",
  "trials repeated",
  "windows shortened",
] as const;

/** The rules of payload format 11 for jobs that are retried. */
export const RETRY_CASES = [
  "retries that a window counted again",
  "retries counted by a window that had recorded their ID",
  "repeats of a reservation that only a window had recorded",
  "excesses that a window remembered",
] as const;

/** The rule of payload format 12 for a request's fixed window. */
export const WINDOW_CASES = ["windows that kept a longer TTL"] as const;

/** The rules of payload format 11 for increments, checks and rebills. */
export const SLIP_CASES = [
  "increments paid like usage",
  "increments paid by a grant",
  "increments paid without a stored period",
  "estimated periods adopted",
  "decrements of a period refused",
  "checks' refunds refused for lack of usage",
  "checks refused for their subject",
  "rebills that billed more",
  "rebills that returned credit",
  "rebills that changed nothing",
  "periods left out of a rebill",
] as const;

/** The rules of payload format 12 for the keys that name a period. */
export const NAMED_PERIOD_CASES = [
  "overwrites of a period without a row refused",
  "expiries of an increment ignored",
  "increments that got the policy's expiry",
  "strays stored",
] as const;

/** The simulator runs too briefly for these. */
export const RARE_NAMED_PERIOD_CASES = [
  "strays that a check passed over",
  "strays whose subject has returned",
  "counters on no invoice deleted",
  "increments of a closed period without a row refused",
] as const;

/** The rules of payload format 12 for the notice `refused`. */
export const REFUSAL_CASES = [
  "notices of a refusal",
  "refusals reported already",
  "refusals that holds caused",
  "refusals of a call above the whole limit",
  "refusals without a counter",
  "refusals outside the running period",
  "thresholds that a refusal reported",
  "refusals reported again after a grant",
] as const;

/** The simulator runs too briefly for this. */
export const RARE_REFUSAL_CASES = ["notices of a refusal in a fragment without a counter"] as const;

export type PlanCase = (
  | typeof REFUSAL_CASES
  | typeof RARE_REFUSAL_CASES
  | typeof NAMED_PERIOD_CASES
  | typeof RARE_NAMED_PERIOD_CASES
  | typeof SLIP_CASES
  | typeof WINDOW_CASES
  | typeof WEBHOOK_CASES
  | typeof ASSIGNMENT_CASES
  | typeof RARE_WEBHOOK_CASES
  | typeof JOB_CASES
  | typeof RETRY_CASES
  | typeof SAFE_DEFAULT_CASES
  | typeof RARE_SAFE_DEFAULT_CASES
  | typeof CLAWBACK_CASES
  | typeof PLAN_CASES
  | typeof RARE_PLAN_CASES
  | typeof SUBSCRIPTION_CASES
)[number];

interface Phase {
  since: number;
  /** The ID of the plan. */
  readonly plan: string | undefined;
  readonly isScheduled?: boolean;
  /** Set if a request with `asOf` has made it. */
  readonly serial?: number;
  /** Set if it tells nothing new, and so is not one of the `LATER_CHANGES_MAX`. */
  readonly isRepeat?: boolean;
}

/** A request enters the history only if fewer changes than this are later. */
const LATER_CHANGES_MAX = 32;

export class NaivePlans {
  readonly plans: Map<string | undefined, { readonly id: string; readonly limits: PlanLimits }> = new Map();
  readonly subjects: Map<string, StoredAssignment> = new Map();
  #phases: (Phase & { readonly subject: string })[] = [];
  readonly #note: (name: PlanCase) => void;
  #created = 0;

  constructor(note: (name: PlanCase) => void) {
    this.#note = note;
  }

  get scheduled(): number {
    return [...this.subjects.values()].filter(({ next }) => next).length;
  }

  policiesOf(plan: string | null | undefined): string[] {
    return [...(this.plans.get(plan ?? undefined)?.limits.keys() ?? [])];
  }

  names(policy: string): boolean {
    return [...this.plans.values()].some(({ limits }) => limits.has(policy));
  }

  limit(
    { policy, subject }: Readonly<Record<"policy" | "subject", string>>,
    now: number,
  ): PlanLimit | undefined {
    return this.plans.get(takeDue(this.subjects.get(subject) ?? {}, now).plan)?.limits.get(policy);
  }

  timeline(subject: string): readonly Phase[] {
    const { next } = this.subjects.get(subject) ?? {};
    const past = this.#past(subject);
    return next ? [...past, { since: next.from, plan: this.plans.get(next.plan)?.id }] : past;
  }

  #past(subject: string): Phase[] {
    return this.#phases.filter((phase) => phase.subject === subject).sort((a, b) => a.since - b.since);
  }

  /** The `asOf` of the subject's latest request, unless a wrong clock has left it far ahead. */
  lastAsOf(subject: string, now: number): number {
    const { asOf = 0 } = this.subjects.get(subject) ?? {};
    return asOf <= now + 300_000 ? Math.min(now, asOf) : 0;
  }

  /**
   * The starts of the requests that the subject's history remembers.
   * @param findStart - the start of a request that is dated at this time.
   */
  requests(subject: string, now: number, findStart: (time: number) => number): number[] {
    const times = this.#past(subject).flatMap(({ since, isScheduled }) => (isScheduled ? [] : since));
    const last = times.slice(-1).filter((time) => time <= findStart(now) + 300_000);
    return [...times, Math.min(findStart(now), Math.max(findStart(this.lastAsOf(subject, now)), ...last))];
  }

  /** The names of the plans that the subject has had from `time` on. */
  plansSince(subject: string, time: number): string[] {
    const past = this.#past(subject);
    const ids = past
      .slice(
        Math.max(
          0,
          past.findLastIndex(({ since }) => since <= time),
        ),
      )
      .map(({ plan }) => plan);
    return [...this.plans].flatMap(([name = "", { id }]) => (ids.includes(id) ? name : []));
  }

  /** The name of the subject's latest plan, unless that plan is deleted. */
  lastPlan(subject: string): string | undefined {
    const last = this.#past(subject).findLast(({ plan }) => plan)?.plan;
    return [...this.plans].find(([, { id }]) => id === last)?.[0];
  }

  /** Makes a subscription the subject's history from `since` until `until`. A request that is dated `now` would start at `latest`. */
  enter(
    subject: string,
    described: Assignment,
    {
      since,
      until,
      now,
      latest,
      serial,
    }: Readonly<Record<"since" | "until" | "now" | "latest" | "serial", number>>,
  ): void {
    const past = this.#past(subject);
    for (const phase of past) phase.since = Math.min(phase.since, latest);
    if (past.filter((phase) => phase.since > since && !phase.isRepeat).length >= LATER_CHANGES_MAX) return;
    if (until <= latest)
      this.#insert(subject, {
        since: until,
        plan: past.findLast((phase) => phase.since <= until)?.plan,
        serial,
      });
    const later = [...past.map((phase) => phase.since), described.next?.from ?? since].filter(
      (time) => since < time && time < until && time <= now,
    );
    for (const time of [since, ...later.sort((a, b) => a - b)])
      this.#insert(subject, {
        since: time,
        plan: this.plans.get(takeDue(described, Math.min(time, now)).plan)?.id,
        isScheduled: time > since,
        serial,
      });
  }

  #insert(subject: string, phase: Phase): void {
    const last = this.#past(subject).findLast(({ since, isRepeat }) => since <= phase.since && !isRepeat);
    const isKnown = phase.isScheduled === true || (last?.since === phase.since && !last.isScheduled);
    this.#phases.push({ ...phase, subject, isRepeat: isKnown && last?.plan === phase.plan });
  }

  forget(subject: string): void {
    this.subjects.delete(subject);
    this.#phases = this.#phases.filter((phase) => phase.subject !== subject);
  }

  backdate(time: number): void {
    for (const phase of this.#phases) phase.since = Math.min(phase.since, time);
  }

  put(
    { name, limits, policies }: PutPlan,
    findPolicy: (name: string) => PolicySettings | undefined,
  ): (PlanResult & { readonly id: string }) | RefusalCode {
    if (![...this.policiesOf(name), ...(limits?.keys() ?? [])].every((one) => policies.includes(one)))
      return "POLICY_CHANGED";
    const { id = `plan:${++this.#created}`, limits: before } = this.plans.get(name) ?? {};
    const subjects = [...this.subjects.values()].filter(
      ({ plan, next }) => plan === name || next?.plan === name,
    ).length;
    if (limits === undefined && subjects > 0) {
      this.#note("plans kept for their subjects");
      return "PLAN_CONFLICT";
    }
    for (const [policy, { burst }] of limits ?? []) {
      if (findPolicy(policy) === undefined) return "POLICY_NOT_FOUND";
      if (burst !== undefined && findPolicy(policy)?.algorithm !== "bucket") return "PLAN_CONFLICT";
    }
    if (limits === undefined) this.plans.delete(name);
    else this.plans.set(name, { id, limits });
    return { id, before, subjects };
  }

  /** Records the plan unless it is the subject's current one. */
  record(subject: string, plan: string | undefined, since: number, isScheduled = false): void {
    if (plan === this.subjects.get(subject)?.plan) return;
    for (const phase of this.#past(subject)) phase.since = Math.min(phase.since, since);
    this.#phases.push({ subject, since, plan: this.plans.get(plan)?.id, isScheduled });
  }
}

/** The assignment after its scheduled change, if that is due at `time`. */
export function takeDue(assignment: StoredAssignment, time: number): StoredAssignment {
  const { next, ...rest } = assignment;
  return next !== undefined && next.from <= time
    ? { ...rest, plan: next.plan, anchor: next.anchor ?? rest.anchor }
    : assignment;
}
