/** Changes of subjects' plans and calendars in the naive model. */

import type { AssignmentResult } from "../../../src/state-machine/features/plans/assignments.ts";
import type {
  Assign,
  Assignment,
  AssignmentPatch,
  Calendar,
  OverrideSettings,
  PolicySettings,
  RefusalCode,
  ResolvedAnchor,
} from "../../../src/state-machine/index.ts";
import type { NaiveBudgets } from "./naive-budgets.ts";
import { CALENDARS_MAX, type CalendarChange, type Era, listEras, recordCalendar } from "./naive-calendars.ts";
import type { NaiveCredits } from "./naive-credits.ts";
import type { NaivePeriods } from "./naive-periods.ts";
import { type NaivePlans, type PlanCase, takeDue } from "./naive-plans.ts";
import { isConsistent, type MaxHistory, patched } from "./naive-rules.ts";

export interface Policy {
  settings: PolicySettings;
  readonly overrides: Map<string, OverrideSettings>;
  readonly changes: CalendarChange[];
  /** The periods that end by this time have closed under earlier settings. This does not allow for a clock reset. */
  closedUpTo: number;
  /** Each earlier `keepMs`, and when the last counter that may have it expires. */
  readonly kept: { readonly keepMs: number; readonly until: number }[];
  readonly periods: NaivePeriods;
  readonly history: MaxHistory;
  readonly credits: NaiveCredits;
  readonly budgets: NaiveBudgets;
  /** The calendars that came with the plans of subjects. */
  readonly assigned: Map<string, Calendar>;
  /** The latest `newPeriod` of each subject. */
  readonly restarts: Map<string, number>;
  /** A clock reset or an adoption outdates the proposals of front ends, like a change with this serial. */
  resetSerial: number;
  /** When a plan with subjects last gained or lost the policy. */
  replanned?: Pick<Stamp, "since" | "serial">;
  /** An erasure outdates the proposals for subjects without calendars, like a change with this serial. */
  erased?: number | undefined;
  /** The schedule of each subject before a timer dropped its scheduled anchor, because its calendar had changed too often. */
  dropped?: Map<string, { readonly eras: readonly Era[]; readonly serial: number }>;
  /** Whether a subject has had a calendar that `changes` lacks, because it was erased or only scheduled. */
  hadCalendars?: true;
}

interface Surroundings {
  readonly plans: NaivePlans;
  readonly policies: ReadonlyMap<string, Policy>;
  note(name: PlanCase, isReached?: boolean): void;
}

export interface Stamp {
  readonly since: number;
  readonly serial: number;
  /** Whether the rules of payload format 6 apply. */
  readonly isDated: boolean;
  /** Whether the rules of payload format 12 apply. */
  readonly hasFewerGuesses?: boolean;
}

/** A repeated sign-up also has the `asOf` that its caller has sent. */
type Request = Assign & { readonly sentAsOf?: number | undefined; readonly isSuperseded?: boolean };

interface Move {
  readonly subject: string;
  readonly patch: Pick<AssignmentPatch, "zone" | "anchor">;
  readonly before: Assignment;
  readonly after: Assignment;
  readonly reached: readonly string[];
  /** From payload format 7: the time of a scheduled change. */
  readonly scheduledAt?: number;
}

const NEVER = Number.POSITIVE_INFINITY;

function closedUpTo({ closedUpTo, settings: { lateMs = NEVER } }: Policy, now: number): number {
  return Math.max(closedUpTo, now - lateMs);
}

function differs(own: Calendar | undefined, { zone, anchor }: Calendar): boolean {
  return (zone ?? anchor) !== undefined && (own?.zone !== zone || own?.anchor !== anchor);
}

export class NaiveAssignments {
  readonly #world: Surroundings;

  constructor(world: Surroundings) {
    this.#world = world;
  }

  /** The subject's calendars in a policy, with one that a gained quota has brought. */
  calendars(
    name: string,
    subject: string,
  ): { changes: CalendarChange[]; assigned: Calendar | undefined; isGained: boolean } {
    const { plans } = this.#world;
    const policy = this.#policy(name);
    const [{ replanned, changes }, assigned] = [policy, policy.assigned.get(subject)];
    const assignment = plans.subjects.get(subject) ?? {};
    const isGained =
      replanned !== undefined &&
      plans.policiesOf(assignment.plan).includes(name) &&
      changes.every((change) => change.subject !== subject || change.serial < replanned.serial) &&
      differs(assigned, assignment);
    if (!isGained) return { changes: [...changes], assigned, isGained };
    const { zone = assignment.zone, anchor = assignment.anchor } = policy.overrides.get(subject) ?? {};
    const all = [...changes, { ...replanned, subject, zone, anchor }].sort((a, b) => a.serial - b.serial);
    return { changes: all, assigned: assignment, isGained };
  }

  schedule(name: string, subject: string): { eras: Era[]; serial: number } {
    const { plans, note } = this.#world;
    const { settings, overrides, resetSerial, replanned, erased = 0 } = this.#policy(name);
    const { changes: all, isGained } = this.calendars(name, subject);
    const changes = all.filter((change) => change.subject === undefined || change.subject === subject);
    const [eras, serial] = [
      listEras(settings, changes),
      Math.max(changes.at(-1)?.serial ?? 0, resetSerial, replanned?.serial ?? 0),
    ];
    const { plan, next, zone, serial: scheduled = 0 } = plans.subjects.get(subject) ?? {};
    note("calendars of a gained quota", isGained);
    if (next?.anchor === undefined || !this.#anchored(next.plan ?? plan).includes(name))
      return {
        eras,
        serial: changes.some((one) => one.subject === subject) ? serial : Math.max(serial, erased),
      };
    note("calendars of a scheduled change");
    const own = { subject, zone: overrides.get(subject)?.zone ?? zone, anchor: next.anchor };
    const shared = changes.findLast((change) => change.subject === undefined);
    const [era] = listEras(settings, [
      { ...own, zone: own.zone ?? shared?.zone, since: next.from, serial: scheduled },
    ]);
    const later = era && era.per !== eras.at(-1)?.per ? [{ ...era, start: next.from }] : [];
    return { eras: [...eras, ...later], serial: Math.max(serial, scheduled) };
  }

  /** The schedule that a read finds at `time`. A scheduled change that is due is made in a copy of the calendars. */
  scheduleAt(name: string, subject: string, time: number): { eras: Era[]; serial: number } {
    const { plans, policies } = this.#world;
    const before = plans.subjects.get(subject) ?? {};
    const { next } = before;
    if (next === undefined || next.from > time) return this.schedule(name, subject);
    const copies = [...policies].map(([key, one]): [string, Policy] => [
      key,
      {
        ...one,
        changes: [...one.changes],
        assigned: new Map(one.assigned),
        overrides: new Map(one.overrides),
      },
    ]);
    const copy = new NaiveAssignments({ ...this.#world, policies: new Map(copies) });
    const [after, reached] = [takeDue(before, time), this.#anchored(next.plan ?? before.plan)];
    const move = { subject, patch: { anchor: next.anchor }, before, after, reached, scheduledAt: next.from };
    for (const store of copy.#move(move, { since: time, serial: 0, isDated: true })) store?.();
    plans.subjects.set(subject, after);
    const schedule = copy.schedule(name, subject);
    plans.subjects.set(subject, before);
    return schedule;
  }

  isAligned(subject: string, anchor: ResolvedAnchor | undefined): boolean {
    const isAligned =
      anchor !== undefined && this.schedule(anchor.policy, subject).serial === anchor.alignedWith;
    this.#world.note("anchors on a boundary", isAligned);
    return isAligned;
  }

  /** Ends the running period unless it belongs to the anchor's calendar. Returns the time from which the next limit applies. */
  startPeriod(
    name: string,
    subject: string,
    { since: now, hasFewerGuesses = false }: Stamp,
    anchor?: ResolvedAnchor,
    isAligned = false,
  ): number {
    const [{ periods }, base] = [this.#policy(name), `${name}:${subject}`];
    const from = periods.running(base, now)?.from;
    if (
      anchor &&
      (from === undefined ? isAligned : from >= anchor.start && (isAligned || from < anchor.start + 1_000))
    )
      return now;
    periods.endPaid(base, now + 1, closedUpTo(this.#policy(name), now));
    return Math.max(
      now + 1,
      ...periods.endRunning(base, now, hasFewerGuesses).filter((end) => end - now <= 300_000),
    );
  }

  /** Makes the scheduled changes that are due, and returns their number. */
  advance(stamp: Stamp, hasLateTimers: boolean, only?: string): number {
    const { plans, note } = this.#world;
    const due = [...plans.subjects]
      .filter(([subject]) => subject === (only ?? subject))
      .flatMap(([subject, before]) =>
        before.next && before.next.from <= stamp.since ? { subject, before, next: before.next } : [],
      )
      .sort((a, b) => a.next.from - b.next.from || (a.subject < b.subject ? -1 : 1));
    for (const [position, { subject, before, next }] of due.entries()) {
      note("scheduled changes of plans");
      const [after, reached] = [takeDue(before, stamp.since), this.#anchored(next.plan ?? before.plan)];
      const move = {
        subject,
        patch: { anchor: next.anchor },
        before,
        after,
        reached,
        ...(hasLateTimers && { scheduledAt: next.from }),
      };
      for (const name of reached) this.#rememberDropped(name, subject);
      for (const store of this.#move(move, { ...stamp, serial: stamp.serial + position })) store?.();
      for (const name of next.newPeriod ? reached : []) this.#endAt(name, subject, next.from, stamp.since);
      plans.record(subject, after.plan, next.from, stamp.isDated);
      plans.subjects.set(subject, after.plan || after.zone || after.anchor || after.newPeriod ? after : {});
    }
    return due.length;
  }

  /** `isReplay` is true if the change repeats a `newPeriod`, and so takes no serial. */
  assign(
    request: Request,
    stamp: Stamp,
    hasSafeDefaults: boolean,
  ): (AssignmentResult & { readonly isReplay?: true }) | RefusalCode {
    const operation = hasSafeDefaults ? this.#imply(request) : request;
    const { plans, note } = this.#world;
    const { subject, patch, newPeriod, asOf, anchors = [] } = operation;
    const { since: now, isDated } = stamp;
    const starts = newPeriod === undefined ? [] : anchors.map(({ start }) => start);
    const since = Math.min(now, Math.max(asOf ?? now, ...starts));
    const before = plans.subjects.get(subject) ?? {};
    const named = [before.plan, before.next?.plan, patch.plan, patch.next?.plan];
    const concerned = [
      ...new Set(
        [...named, ...(since < now ? plans.plansSince(subject, since) : [])].flatMap((plan) =>
          plans.policiesOf(plan),
        ),
      ),
    ];
    const hasLeft = isDated && !before.plan && (before.anchor || before.zone);
    const owners = hasLeft ? plans.policiesOf(plans.lastPlan(subject)) : [];
    if (![...concerned, ...owners].every((one) => operation.policies.includes(one))) return "POLICY_CHANGED";
    if (asOf === undefined && newPeriod !== undefined && newPeriod <= (before.newPeriod ?? -1))
      return { before, after: before, startsPeriod: false, isIgnored: isDated || undefined, isReplay: true };
    const isRepeated = before.plan !== undefined && patch.plan === before.plan;
    if (hasSafeDefaults && isRepeated && before.next && asOf === undefined && patch.next === undefined) {
      note("repeated plans refused");
      return "PLAN_CONFLICT";
    }
    if (named.some((plan) => plan && !plans.plans.has(plan))) return "PLAN_NOT_FOUND";
    const latest = newPeriod === undefined ? undefined : Math.max(newPeriod, before.newPeriod ?? 0);
    const fields = [before, patch.plan === undefined ? {} : { next: null }, patch, { newPeriod: latest }]
      .flatMap((part) => Object.entries(part))
      .filter(([, value]) => value !== undefined);
    const described: Assignment = Object.fromEntries(
      fields.map(([name, value]) => [name, value ?? undefined]),
    );
    const current = takeDue(described, now);
    const isCancelled = isDated && (patch.plan === null || described.plan !== undefined);
    if (!current.plan && !isCancelled && (patch.anchor || patch.zone)) return "PLAN_CONFLICT";
    const findStart = (time: number): number =>
      Math.max(
        time,
        ...concerned.map((name) => this.#policy(name).periods.changeStart(`${name}:${subject}`, time)),
      );
    const requests = plans.requests(subject, now, findStart);
    const until = Math.min(...requests.filter((time) => time > findStart(since)));
    const lastRequest = requests.at(-1) ?? 0;
    const isOutdated =
      request.isSuperseded === true ||
      (asOf !== undefined && (since < plans.lastAsOf(subject, now) || findStart(since) < lastRequest));
    const due = isOutdated || current === described ? undefined : described.next;
    const left = (patch.anchor || patch.zone) && current.plan ? undefined : before.plan;
    const reached = isOutdated
      ? this.#anchored(described.plan)
      : this.#anchored(current.plan, isDated ? described.plan : undefined, left);
    const anchorIn = (name: string) => anchors.find(({ policy }) => policy === name);
    const moved = reached.filter(
      (name) => isOutdated || due?.anchor || !this.isAligned(subject, anchorIn(name)),
    );
    const keepsAnchor = reached.length > 0 && moved.length === 0;
    const after = isOutdated
      ? before
      : { ...current, anchor: (keepsAnchor && before.anchor) || current.anchor };
    const calendar = isOutdated ? {} : { zone: patch.zone, anchor: due?.anchor ?? patch.anchor };
    const moves = this.#move({ subject, patch: calendar, before, after, reached: moved }, stamp);
    if (moves.includes(undefined)) return "POLICY_CONFLICT";
    const fitted = asOf === undefined || newPeriod === undefined || isOutdated || due?.anchor ? [] : moved;
    const returns = (since < now ? concerned : []).map((name) => {
      const { periods, credits } = this.#policy(name);
      return credits.prepareReturn(subject, periods.near(`${name}:${subject}`, [since, now]), since, now);
    });
    note("changes in the past", since < now);
    note("outdated changes", isOutdated);
    for (const name of since < now || (asOf !== undefined && newPeriod !== undefined) ? concerned : []) {
      const raises = [
        newPeriod === undefined ? undefined : anchorIn(name)?.start,
        described.next?.newPeriod && described.next.from,
      ];
      this.#prepareBills(
        name,
        subject,
        now,
        raises,
        [until, described.next?.from],
        reached.includes(name) ? raises[0] : undefined,
      );
      const { start = 0, from = 0 } = anchorIn(name) ?? {};
      if (fitted.includes(name) && start < from && from <= now)
        this.#prepareBills(name, subject, now, [from], [], from);
    }
    for (const store of moves) store?.();
    for (const name of isOutdated ? [] : this.#scheduled(before))
      note(
        "periods resumed",
        this.#policy(name).periods.resume(`${name}:${subject}`, before.next?.from ?? 0),
      );
    for (const name of isOutdated ? [] : this.#scheduled(before)) {
      const { changes } = this.#policy(name);
      const own = changes.filter((change) => change.subject === subject);
      if (
        !this.#scheduled(after).includes(name) &&
        own.length < CALENDARS_MAX &&
        own.at(-1)?.serial !== stamp.serial
      )
        changes.push({ ...own.at(-1), subject, since: now, serial: stamp.serial });
    }
    let begins = findStart(now);
    note(
      "assignments that waited for a period's end",
      asOf === undefined && begins > now && after.plan !== before.plan,
    );
    for (const name of reached) {
      const anchor = anchorIn(name);
      if (asOf === undefined && (newPeriod !== undefined || due?.newPeriod))
        begins = Math.max(
          begins,
          this.startPeriod(name, subject, stamp, due?.newPeriod ? undefined : anchor, !moved.includes(name)),
        );
      if (asOf !== undefined && due?.newPeriod) this.#endAt(name, subject, due.from, now);
      if (asOf === undefined || newPeriod === undefined || anchor === undefined) continue;
      this.#endAt(name, subject, anchor.start, now);
      if (!fitted.includes(name)) continue;
      for (const end of [anchor.from, anchor.until]) this.#endAt(name, subject, end, now);
      const policy = this.#policy(name);
      policy.periods.prolong(`${name}:${subject}`, anchor, closedUpTo(policy, now), policy.settings.keepMs);
    }
    const from = patch.plan === undefined ? Math.max(since, (patch.next && due?.from) ?? NEVER) : since;
    if (asOf !== undefined && from <= now && (!isOutdated || findStart(from) < lastRequest)) {
      note("dated assignments that waited for a period's end", findStart(from) > from);
      plans.enter(subject, described, {
        since: findStart(from),
        until,
        now,
        latest: findStart(now),
        serial: stamp.serial,
      });
      for (const policy of this.#world.policies.values())
        policy.history.closedBefore.set(stamp.serial, closedUpTo(policy, now));
    } else if (!isOutdated) plans.record(subject, after.plan, begins);
    const storeFragments = (): void => {
      for (const name of isDated ? concerned : []) {
        const { periods, credits } = this.#policy(name);
        credits.storeFragments(subject, periods.near(`${name}:${subject}`, [since, now]), now);
      }
      for (const returnCredit of returns) returnCredit();
    };
    if (isOutdated) {
      storeFragments();
      return { before, after, startsPeriod: false, isIgnored: true };
    }
    for (const name of after.next?.newPeriod ? this.#scheduled(after) : [])
      this.#endAt(name, subject, after.next?.from ?? 0, now, true);
    if (after.next && (after.zone ?? after.anchor ?? after.next.anchor))
      for (const name of this.#anchored(after.next.plan ?? after.plan))
        this.#policy(name).hadCalendars = true;
    const isEmpty = !(after.plan || after.next || after.zone || after.anchor || after.newPeriod);
    const isZoneOnly = [asOf, patch.plan, patch.next, patch.anchor].every((field) => field === undefined);
    const sentAsOf =
      stamp.hasFewerGuesses && patch.plan !== undefined ? (request.sentAsOf ?? asOf) : undefined;
    const isSignUp = after.plan !== before.plan || (!before.next && after.anchor !== before.anchor);
    const keepsTrial = before.next && !before.hasLaterNext && before.next.plan === after.next?.plan;
    plans.subjects.set(
      subject,
      isEmpty
        ? {}
        : isDated
          ? {
              ...after,
              asOf: isZoneOnly ? before.asOf : Math.min(since, sentAsOf ?? NEVER),
              serial: stamp.serial,
              hasLaterNext: stamp.hasFewerGuesses && !isSignUp && !keepsTrial ? true : undefined,
            }
          : after,
    );
    storeFragments();
    const startsPeriod =
      newPeriod !== undefined &&
      (!isDated || after.anchor !== before.anchor || (moved.length > 0 && calendar.anchor === patch.anchor));
    return { before, after, startsPeriod, isIgnored: isDated ? false : undefined };
  }

  /** If the request repeats a sign-up, returns it without its anchor. */
  findRepeat(request: Assign, { since: now, hasFewerGuesses = false }: Stamp): Request | undefined {
    const { plans, note } = this.#world;
    const { patch, asOf, newPeriod, impliedPeriod: time = -1 } = request;
    const { plan, anchor = "", next, hasLaterNext } = plans.subjects.get(request.subject) ?? {};
    const isSoonAfter = (first: number, second: number): boolean =>
      second > first && second - first < 259_200_000;
    if (newPeriod !== undefined || !plan || patch.plan !== plan || !isSoonAfter(Date.parse(anchor), time))
      return undefined;
    note("dated anchors that moved soon", asOf !== undefined && asOf >= time);
    if (asOf !== undefined && asOf >= time) return undefined;
    const isSuperseded = hasFewerGuesses && (asOf ?? now) < plans.lastAsOf(request.subject, now);
    const hasSameNextPlan = next && patch.next && next.plan === patch.next.plan;
    if (hasFewerGuesses && next && !hasSameNextPlan && !isSuperseded) {
      note(hasLaterNext ? "later changes replaced by a repeat" : "trials converted soon");
      if (!hasLaterNext) return undefined;
    }
    const delaysNext = Boolean(hasSameNextPlan && isSoonAfter(next.from, patch.next.from));
    const keepsNext = delaysNext && !hasFewerGuesses;
    note("sign-ups repeated");
    note("trials repeated", keepsNext);
    note("trials prolonged by a repeat", delaysNext && hasFewerGuesses && !isSuperseded);
    note("repeats with an earlier asOf", isSuperseded);
    return {
      ...request,
      sentAsOf: asOf,
      isSuperseded,
      patch: { ...patch, anchor: undefined, ...(keepsNext && { next }) },
      asOf: asOf && Math.max(asOf, Date.parse(anchor)),
      anchors: undefined,
      impliedPeriod: undefined,
      ...(keepsNext && { impliesNextPeriod: undefined }),
    };
  }

  /** The request as if it had asked for the periods that it implies, unless that would void it. */
  #imply(request: Assign): Assign {
    const { plans, note } = this.#world;
    const { subject, patch, asOf, impliedPeriod, impliesNextPeriod } = request;
    const next =
      patch.next && impliesNextPeriod ? { ...patch.next, newPeriod: impliesNextPeriod } : patch.next;
    const explicit = { ...request, patch: { ...patch, next } };
    if (impliedPeriod === undefined) return explicit;
    const hasBegun = asOf === undefined && impliedPeriod <= (plans.subjects.get(subject)?.newPeriod ?? -1);
    note(hasBegun ? "implied periods that had begun already" : "new periods implied");
    return hasBegun ? explicit : { ...explicit, newPeriod: impliedPeriod };
  }

  #prepareBills(
    name: string,
    subject: string,
    now: number,
    raises: readonly (number | undefined)[],
    ends: readonly (number | undefined)[],
    periodEnd: number | undefined,
  ): void {
    const policy = this.#policy(name);
    const boundaries = [...raises, ...ends].flatMap((time = NEVER, at) =>
      time <= now ? { time, isRaise: at < raises.length } : [],
    );
    for (const period of policy.periods.near(`${name}:${subject}`, [
      now,
      ...boundaries.map(({ time }) => time),
    ]))
      if (period.nominalUntil > closedUpTo(policy, now))
        policy.credits.split({ subject, period, now }, boundaries, periodEnd);
  }

  /** Returns a function that stores each change of a calendar, or undefined if that calendar has changed too often. */
  #move(
    { subject, patch, before, after, reached, scheduledAt }: Move,
    { since, serial, isDated }: Stamp,
  ): ((() => void) | undefined)[] {
    const earlier = this.#anchored(before.plan);
    const replaced = { ...(patch.anchor && { anchor: null }), ...(patch.zone && { zone: null }) };
    return [...new Set([...reached, ...earlier])].map((name) => {
      const [policy, { changes, assigned }] = [this.#policy(name), this.calendars(name, subject)];
      const isGained = isDated && !earlier.includes(name) && differs(assigned, after);
      const moves =
        reached.includes(name) && (isGained || patch.anchor !== undefined || patch.zone !== undefined);
      const own = patched<OverrideSettings>(policy.overrides.get(subject) ?? {}, replaced);
      const calendar = { zone: own.zone ?? after.zone, anchor: own.anchor ?? after.anchor };
      const stamp =
        scheduledAt === undefined
          ? { since, serial }
          : { since: scheduledAt, serial: this.schedule(name, subject).serial + 1 };
      if (moves && !recordCalendar(changes, { subject, ...calendar, ...stamp })) return undefined;
      return () => {
        policy.changes.splice(0, NEVER, ...changes);
        policy.assigned.set(subject, moves ? after : (assigned ?? {}));
        if (!moves) return;
        this.#world.note("calendars set with a plan");
        if (Object.keys(own).length > 0) policy.overrides.set(subject, own);
        else policy.overrides.delete(subject);
      };
    });
  }

  #rememberDropped(name: string, subject: string): void {
    const policy = this.#policy(name);
    if (policy.changes.filter((change) => change.subject === subject).length < CALENDARS_MAX) return;
    policy.dropped ??= new Map();
    policy.dropped.set(subject, this.schedule(name, subject));
  }

  #endAt(name: string, subject: string, end: number, now: number, isScheduled = false): void {
    const policy = this.#policy(name);
    this.#world.note(
      "periods ended at an anchor",
      policy.periods.endAt(`${name}:${subject}`, end, now, closedUpTo(policy, now), isScheduled),
    );
  }

  /** The policies whose calendars the scheduled change moves. */
  #scheduled({ plan, next }: Assignment): string[] {
    return next?.anchor === undefined ? [] : this.#anchored(next.plan ?? plan);
  }

  #anchored(...plans: readonly (string | undefined)[]): string[] {
    const names = new Set(plans.flatMap((plan) => this.#world.plans.policiesOf(plan)));
    return [...names].filter((name) => isConsistent({ ...this.#policy(name).settings, anchor: "" }));
  }

  #policy(name: string): Policy {
    return this.#world.policies.get(name) as Policy;
  }
}
