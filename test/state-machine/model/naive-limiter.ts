/**
 * The limiter in its simplest form. Usage is an exact fraction that depends on the time, and every wait is found by
 * searching for the first ms that fits. The model derives periods from the history of the rules, and ignores the
 * candidates that a front end has put into a command. It shares only the calendar and the encoding of results with the
 * product. This file has the periods of payload format 4, and naive-periods.ts those of format 5.
 */

import { defined, INT64_MAX } from "../../../src/base/index.ts";
import type { CalendarPeriod } from "../../../src/node/service/calendar.ts";
import type { ApplyExpiry } from "../../../src/state-machine/features/billing/apply-expiry.ts";
import { toBudgetOutcome } from "../../../src/state-machine/features/budgets/operation.ts";
import {
  decodeRebillResults,
  type Rebill,
  toRebillOutcome,
} from "../../../src/state-machine/features/credits/rebill-operation.ts";
import type { Erase } from "../../../src/state-machine/features/erasure/step.ts";
import { toRuleOutcome } from "../../../src/state-machine/features/limiter/operations/policy.ts";
import { toPlanOutcome } from "../../../src/state-machine/features/plans/operations.ts";
import {
  type Assign,
  type BudgetVerdict,
  type Calendar,
  type Changed,
  type CheckLimits,
  EXPIRY_MS_MAX,
  type Expiry,
  FOREVER,
  isRebilled,
  type Labels,
  type Limit,
  LONGEST_PERIOD_MS,
  limitKey,
  type Notice,
  type Operation,
  type Outcome,
  type OverrideSettings,
  type PolicySettings,
  type PutBudget,
  type PutGrant,
  type PutOverride,
  type PutPlan,
  type PutPolicy,
  type RefusalCode,
  type Rule,
  type RuleResult,
  type Verdict,
} from "../../../src/state-machine/index.ts";
import { tombstoneKey } from "../../../src/state-machine/storage/period-rows/row-ids.ts";
import { closingTime } from "../../../src/state-machine/storage/rules/closing.ts";
import { encodedOutcome } from "../../../src/state-machine/storage/transaction/definition.ts";
import type { DirectUsage } from "../../../src/state-machine/storage/transaction/open-counters.ts";
import type { Timer } from "./expiry-trace.ts";
import {
  type Account,
  type Edit,
  holdExpiry,
  type LimiterCounters,
  least,
  most,
  type OpenId,
} from "./naive-account.ts";
import { NaiveAssignments, type Policy, type Stamp } from "./naive-assignments.ts";
import {
  type BudgetCase,
  lacksName,
  type MetBudgets,
  mayHaveBudget,
  mergeLabels,
  NaiveBudgets,
  replacesLabel,
} from "./naive-budgets.ts";
import {
  CALENDARS_MAX,
  type CalendarChange,
  type Era,
  findCalendarPeriod,
  findLeaving,
  findPeriod,
  findUtcPeriod,
  mayHaveHad,
  recordCalendar,
} from "./naive-calendars.ts";
import { NaiveCredits } from "./naive-credits.ts";
import { type DropCase, fitsKeepEvents, NaiveDrops } from "./naive-drops.ts";
import { type ErasureCase, NaiveErasure } from "./naive-erasure.ts";
import { type EstimateCase, type Estimates, openEstimates } from "./naive-estimates.ts";
import {
  type Counter,
  clamped,
  duplicate,
  type EventCase,
  findId,
  type Hold,
  heldField,
  sumHolds,
  timestamp,
  withLine,
  withoutId,
} from "./naive-events.ts";
import { type Measure, type MeasureCase, measuredAmount, refuseForMeasure } from "./naive-measures.ts";
import {
  adoptedPeriod,
  type NaivePeriod,
  NaivePeriods,
  type PeriodCase,
  setExpiry,
} from "./naive-periods.ts";
import { NaivePlans, type PlanCase } from "./naive-plans.ts";
import { fitsPolicy, isConsistent, isResolved, MaxHistory, patched } from "./naive-rules.ts";
import { type Calls, costAfter, spreadCounts, withCall } from "./naive-sliding.ts";
import { slotAccount, stepSlots } from "./naive-slots.ts";

/** The rules of the limiter, which the model reports when they decide an outcome. */
export const LIMITER_CASES = [
  "calls allowed by a fixed window",
  "calls refused by a fixed window",
  "calls allowed by a sliding window",
  "calls refused by a sliding window",
  "calls allowed by a bucket",
  "calls refused by a bucket",
  "calls allowed by a period",
  "calls refused by a period",
  "costs that can never fit",
  "calls over a limit that is not enforced",
  "calls refused by one of several limits",
  "checks under an override",
  "checks with outdated periods",
  "refunds",
  "resets of a subject",
  "policies changed",
  "policies deleted",
  "policy changes refused",
] as const;

/** The rules of payload format 4, which the simulator does not write. */
export const LEGACY_CASES = [
  "checks in the period of an earlier calendar",
  "checks in a period whose name an earlier calendar had",
] as const;

/** These rules need payload format 6. */
export const BLOCK_CASES = ["blocks started", "seats taken"] as const;

/** The simulator reaches these too seldom to require them. */
export const RARE_BLOCK_CASES = [
  "calls that fit, refused by a block",
  "blocks lifted",
  "slots turned into seats",
] as const;

/** These rules need payload format 12. */
export const RESTORE_CASES = ["restored overrides adopted"] as const;

export type LimiterCase =
  | (typeof RESTORE_CASES)[number]
  | (typeof LIMITER_CASES)[number]
  | (typeof LEGACY_CASES)[number]
  | (typeof BLOCK_CASES | typeof RARE_BLOCK_CASES)[number]
  | BudgetCase
  | "budgets that kept their notifyAt"
  | DropCase
  | ErasureCase
  | EstimateCase
  | MeasureCase
  | PeriodCase
  | PlanCase;
type LimiterOperation =
  | CheckLimits
  | PutPolicy
  | PutOverride
  | PutPlan
  | Assign
  | PutGrant
  | PutBudget
  | Rebill
  | Erase
  | ApplyExpiry;

export function isLimiterOperation(operation: Operation): operation is LimiterOperation {
  return [
    "limit",
    "policy",
    "override",
    "plan",
    "assignment",
    "grant",
    "budget",
    "rebill",
    "erase",
    "applyExpiry",
  ].includes(operation.kind);
}

interface DeletedPolicy extends Policy {
  readonly deletedAt: number;
  /** When it last got an override back. */
  readonly restoredAt?: number | undefined;
}

type PolicyRule = Rule & Pick<PolicySettings, "lateMs" | "maxOverage"> & { readonly closedUpTo?: number };

/** Limiter state that is not a count. It is forgotten at `until`. */
interface Note {
  readonly until: number;
  /** The time of the last change. */
  readonly since: number;
  /** The level of a bucket, the offset of a reset, or the serial of the calendar that owns a counter. */
  readonly amount?: bigint;
  /** The end of the period of an owned counter. */
  readonly end?: number;
  readonly rate?: bigint;
  /** The counts of a sliding window, by the number of the window. */
  readonly counts?: ReadonlyMap<number, bigint>;
  readonly calls?: Calls;
}

interface Target {
  readonly key: string;
  readonly period?: Pick<CalendarPeriod, "from" | "until"> & { readonly nominalUntil?: number };
  /** Set for a subject's first count in a period while it has several calendars: the calendar's serial, and the time. */
  readonly claim?: Pick<Note, "amount" | "since">;
}

interface Located extends Target {
  readonly period: CalendarPeriod;
  readonly serial: number;
  /** Whether an earlier calendar may have had a period of this name. */
  readonly isSecond: boolean;
  readonly isUsed: boolean;
  readonly enteredAt: number;
}

interface Opened {
  readonly account: Account;
  readonly closesAt: number;
  readonly isExpired?: boolean;
  /** Whether the period would be open if only the current `lateMs` counted. */
  readonly isReopened?: boolean;
  /** Set if the limit has an event and a counter. */
  readonly id?: OpenId;
  readonly isElsewhere?: boolean;
  readonly measure?: Measure;
  /** Set for a policy with stored periods. */
  readonly period?: NaivePeriod;
  savePeriods?(isCounted: boolean): void;
}

interface Charge extends Opened {
  readonly limit: Limit;
  readonly isEnforced: boolean;
  /** Set for a rate limit whose policy has had estimates. If they are the call's own, `id` is that of its estimate. */
  readonly estimates?: Estimates;
  /** Set if the policy has `blockFor`. The subject is blocked if `until` is in the future. */
  readonly block?: { readonly name: string; readonly ms: number; until: number } | undefined;
}

const DIRECT_WRITES = {
  overwrite: "overwrites of a period refused",
  increment: "increments of a closed period refused",
  expiry: "increments refused for a period's expiry",
  confirmation: "confirmations in a closed period refused",
} as const;

type DirectWrite = keyof typeof DIRECT_WRITES;

/** The bounds of a period that only its name gives. `isLeft`: the subject has left its calendar before its end. */
type Estimate = Readonly<Record<"from" | "until" | "earliestEnd", number> & { isLeft: boolean }>;

function estimatedPeriod(key: string, { from, until }: Estimate, { expiry = NEVER }: Counter): NaivePeriod {
  const base = key.slice(0, key.lastIndexOf(":"));
  return { ...adoptedPeriod(base, key, { from, until, searchFrom: from }, expiry), isEstimated: true };
}

const DAY_MS = 86_400_000;
const NEVER = Number.POSITIVE_INFINITY;

export class NaiveLimiter {
  /** False once the model cannot follow, as after a change that falls into overage which a ledger has merged and then estimates. */
  isExact = true;
  readonly notes: Map<string, Note> = new Map();
  readonly policies: Map<string, Policy> = new Map();
  readonly plans: NaivePlans = new NaivePlans((name) => this.#note(name));
  /** Including those that the product has removed. */
  readonly notices: Notice[] = [];
  /** Counts the refusals that needed a notice, even in a preview. */
  dueRefusals = 0;
  /** The policies that a new one can adopt. */
  readonly deleted: Map<string, DeletedPolicy> = new Map();
  /** When the timers of the periods that no policy has adopted are removed. */
  readonly orphanedTimers: { readonly key: string; readonly at: number }[] = [];
  readonly erasure: NaiveErasure;
  readonly drops: NaiveDrops;
  /** Whether the rules of payload format 4 apply. */
  isLegacy = true;
  /** Whether the rules of payload format 6 apply. */
  hasSubscriptions = false;
  /** Whether the rules of payload format 7 apply. */
  hasLateTimers = false;
  /** Whether the rules of payload format 10 apply. */
  hasSafeDefaults = false;
  /** Whether the rules of payload format 11 apply. */
  hasBillingRecord = false;
  /** Whether the rules of payload format 12 apply. */
  hasFewerGuesses = false;
  /** Whether the rules of payload format 13 apply. */
  hasTightCaps = false;
  /** The cluster time before the running entry. */
  previousTime = 0;
  readonly #assignments = new NaiveAssignments({
    plans: this.plans,
    policies: this.policies,
    note: this.#note.bind(this),
  });
  readonly #counters: LimiterCounters;
  readonly #reached: (name: LimiterCase) => void;
  readonly #reachedInEvents: (name: EventCase) => void;
  readonly #observed = new WeakMap<Rebill, Uint8Array | undefined>();
  /** The periods that the rules in the running request have written. */
  readonly #unsettled: { created: string[]; direct: DirectUsage[] } = { created: [], direct: [] };
  readonly #withEstimates = new WeakSet<Policy>();
  #changes = 0;
  #now = 0;

  constructor(
    counters: LimiterCounters,
    reached: (name: LimiterCase) => void,
    reachedInEvents: (name: EventCase) => void,
  ) {
    this.#reachedInEvents = reachedInEvents;
    this.#counters = counters;
    this.#reached = reached;
    const { policies, deleted, plans, notes, notices, orphanedTimers } = this;
    this.drops = new NaiveDrops(counters, () => [...policies.values(), ...deleted.values()], reached);
    this.erasure = new NaiveErasure({
      drops: this.drops,
      ...{ counters, policies, deleted, plans, notes, notices, orphanedTimers },
      nextSerial: () => ++this.#changes,
      retire: ({ key, from }, { settings: { unit = "day", lateMs = 0 } }) => {
        const until = from + LONGEST_PERIOD_MS[unit] + lateMs;
        const name = tombstoneName(key);
        const isLater = until > (this.#read(name)?.until ?? this.#now);
        if (this.hasSafeDefaults && isLater) this.#write(name, until, {});
      },
      note: this.#note.bind(this),
    });
  }

  get #stamp(): Stamp {
    const { hasSubscriptions: isDated, hasFewerGuesses } = this;
    return { since: this.#now, serial: this.#changes + 1, isDated, hasFewerGuesses };
  }

  removeExpired(time: number): void {
    for (const [name, { until }] of this.notes)
      if (until <= time && !name.startsWith("offset ")) this.notes.delete(name);
    this.#now = time;
    this.drops.runTimers(time);
    this.orphanedTimers.splice(0, NEVER, ...this.orphanedTimers.filter(({ at }) => at > time));
  }

  /** Runs one timer if it is due, or all that are due. */
  runTimers(only?: Timer): void {
    if (only === undefined || "offsetKey" in only) this.#expireOffsets(only?.offsetKey);
    if (only === undefined || "key" in only)
      for (const { periods } of [...this.policies.values(), ...this.deleted.values()])
        periods.sweep(this.#now, only?.key);
    if (only === undefined || "subject" in only)
      this.#changes += this.#assignments.advance(this.#stamp, this.hasLateTimers, only?.subject);
  }

  /** An offset counts until its timer has run, and then lasts as long as the counter that has its key. */
  #expireOffsets(only: string | undefined): void {
    for (const [name, note] of this.notes) {
      const key = name.slice("offset ".length);
      if (!name.startsWith("offset ") || note.until > this.#now || key !== (only ?? key)) continue;
      const counter = this.hasSubscriptions ? this.#counter(key) : undefined;
      if (counter === undefined) this.notes.delete(name);
      else this.notes.set(name, { ...note, until: counter.expiry ?? this.#now + LONGEST_PERIOD_MS.month });
    }
  }

  resetClock(time: number): void {
    this.plans.backdate(time);
    const serial = this.#changes + 1;
    for (const { periods } of [...this.policies.values(), ...this.deleted.values()])
      for (const period of periods.stored) period.knowsTimestamps = false;
    for (const policy of this.policies.values()) {
      this.#backdate(policy, time);
      if (this.isLegacy || (policy.settings.unit === undefined && policy.settings.algorithm !== "bucket"))
        continue;
      policy.resetSerial = serial;
      this.#changes = serial;
    }
  }

  #backdate({ periods, history, changes, budgets }: Policy, time: number): void {
    for (const [name, since] of budgets.listedAt) budgets.listedAt.set(name, Math.min(since, time));
    for (const change of [...periods.retentions, ...(this.isLegacy ? [] : changes)])
      change.since = Math.min(change.since, time);
    if (this.isLegacy) return;
    periods.backdate(time);
    history.backdate(time);
  }

  perform(operation: LimiterOperation, time: number): Outcome {
    this.#now = time;
    if (operation.kind === "limit") return this.#checkAndSettle(operation);
    if (operation.kind === "plan") return this.#putPlan(operation);
    if (operation.kind === "assignment") return this.#assign(operation);
    if (operation.kind === "grant") return this.#grant(operation);
    if (operation.kind === "budget") return this.#putBudget(operation);
    if (operation.kind === "rebill") return this.#rebill(operation);
    if (operation.kind === "erase") return encodedOutcome([this.erasure.erase(operation, time)]);
    if (operation.kind === "applyExpiry") return this.#applyExpiry(operation);
    const result = operation.kind === "policy" ? this.#putPolicy(operation) : this.#putOverride(operation);
    this.#note("policy changes refused", result === "POLICY_CONFLICT");
    if (typeof result === "string") return refusal(result, 0);
    this.#note("rules patched", operation.patch !== undefined);
    return this.isLegacy ? { kind: "done", results: [], replayed: false } : toRuleOutcome(result);
  }

  /** The outcome that a check would have at `time`. In payload format 4, a limit without periods is never out of date. */
  preview(operation: CheckLimits, time: number): Outcome {
    this.#now = time;
    return this.#check(operation, true);
  }

  #applyExpiry(operation: ApplyExpiry): Outcome {
    const policy = this.policies.get(operation.policy);
    if (policy?.settings.unit === undefined) return refusal("POLICY_NOT_FOUND", 0);
    return encodedOutcome(this.erasure.applyExpiry(operation, policy, this.#now));
  }

  #putPlan(operation: PutPlan): Outcome {
    const result = this.plans.put(operation, (name) => this.policies.get(name)?.settings);
    if (typeof result === "string") return refusal(result, 0);
    this.#changes++;
    for (const [name, policy] of this.policies) {
      const [old, current] = [result.before?.get(name), operation.limits?.get(name)];
      // The first limits of a plan also apply to a subject that `asOf` has given it earlier.
      if (old ?? current) this.#recordMax(policy, result.id, current?.max, result.before ? this.#now : 0);
      const isGainedOrLost =
        !current !== !old && result.subjects > 0 && isConsistent({ ...policy.settings, anchor: "" });
      if (isGainedOrLost && this.hasSubscriptions)
        policy.replanned = { since: this.#now, serial: this.#changes };
    }
    return toPlanOutcome(result);
  }

  #assign(operation: Assign): Outcome {
    const repeat = this.hasBillingRecord ? this.#assignments.findRepeat(operation, this.#stamp) : undefined;
    const result = this.#assignments.assign(repeat ?? operation, this.#stamp, this.hasSafeDefaults);
    if (typeof result === "string") return refusal(result, 0);
    if (!result.isReplay) this.#changes++;
    return toPlanOutcome({ ...result, isRepeat: repeat && true });
  }

  /** Why an operation on counters may not make this write, if the key is a period of a live policy. */
  guard(key: string, write: DirectWrite, now: number): RefusalCode | undefined {
    const policy = this.#findOwner(key, now);
    const isCount = write === "increment" || write === "confirmation";
    if (policy?.settings.measure !== undefined) {
      this.#note("direct writes to a measure refused");
      return "POLICY_CONFLICT";
    }
    if (policy !== undefined && this.#isStray(policy, key) && isCount) return undefined;
    if (policy !== undefined && policy.periods.find(key) === undefined) {
      const bounds = this.#estimateBounds(policy, key);
      const isBilled = bounds !== undefined && (!bounds.isLeft || this.#counter(key) !== undefined);
      if (isCount && !(isBilled && closingTime(policy.periods.retentions, bounds.until) <= now))
        return undefined;
      this.#note(`${isCount ? "increments of a closed" : "overwrites of a"} period without a row refused`);
      return "POLICY_CONFLICT";
    }
    const periods = this.hasSafeDefaults ? this.policies.get(key.split(":")[0] ?? "")?.periods : undefined;
    const period = [...(periods?.stored ?? [])].find((one) => one.key === key);
    if (periods === undefined || period === undefined) return undefined;
    const isOpen = closingTime(periods.retentions, period.nominalUntil) > now;
    if (isOpen && (write === "increment" || write === "confirmation")) return undefined;
    this.#note(DIRECT_WRITES[write]);
    return "POLICY_CONFLICT";
  }

  /** Whether an owned counter is on no invoice, and may therefore be deleted. */
  isUnbilled(key: string, now: number): boolean {
    const policy = this.#findOwner(key, now);
    if (policy === undefined) return false;
    if (policy.periods.find(key) !== undefined) return this.#isStray(policy, key);
    const [name = "", subject = "", periodName = ""] = key.split(":");
    const { plan, next } = this.plans.subjects.get(subject) ?? {};
    const isScheduled = next?.anchor !== undefined && this.plans.policiesOf(next.plan ?? plan).includes(name);
    return !isScheduled && !periodName.includes("~") && this.#estimateBounds(policy, key) === undefined;
  }

  #isStray(policy: Policy, key: string): boolean {
    const period = policy.periods.find(key);
    if (!period?.isStray) return false;
    const hasReturned = this.#estimateBounds(policy, key, period.until)?.isLeft === false;
    this.#note("strays whose subject has returned", hasReturned);
    return !hasReturned;
  }

  /** Whether the key names a period of a live policy, from payload format 11. */
  isPeriod(key: string): boolean {
    const [policy = "", , name = "", rest] = key.split(":");
    const unit = this.hasBillingRecord ? this.policies.get(policy)?.settings.unit : undefined;
    return (
      unit !== undefined && rest === undefined && findUtcPeriod(unit, name.split("~")[0] ?? "") !== undefined
    );
  }

  /** From payload format 12, the policy of any key that names one of its periods. */
  #findOwner(key: string, now: number): Policy | undefined {
    this.#now = now;
    return this.isOwned(key) ? this.policies.get(key.split(":")[0] ?? "") : undefined;
  }

  isOwned(key: string): boolean {
    return this.hasFewerGuesses && this.isPeriod(key);
  }

  /** The expiry of an owned counter that an increment creates. */
  findNewExpiry(key: string, now: number): number | undefined {
    const policy = this.#findOwner(key, now);
    const end =
      policy && (policy.periods.find(key)?.nominalUntil ?? this.#estimateBounds(policy, key)?.until);
    const expiry = (end ?? NEVER) + (policy?.settings.keepMs ?? NEVER);
    return now < expiry && expiry < NEVER ? expiry : undefined;
  }

  /** Follows the command whose increment has created an owned counter. */
  storeNewPeriod(key: string, now: number): void {
    const policy = this.#findOwner(key, now);
    const counter = this.#counter(key);
    if (policy === undefined || counter === undefined) return;
    this.#note("increments that got the policy's expiry", counter.expiry !== undefined);
    const stored = policy.periods.find(key);
    if (stored !== undefined && counter.expiry !== undefined) {
      Object.assign(stored, { hadCounter: true, hasExpired: false });
      setExpiry(stored, counter.expiry);
    }
    const bounds = stored === undefined ? this.#estimateBounds(policy, key) : undefined;
    if (bounds === undefined || (!bounds.isLeft && counter.expiry === undefined)) return;
    this.#note("strays stored", bounds.isLeft);
    policy.periods.add({ ...estimatedPeriod(key, bounds, counter), isStray: bounds.isLeft }, now);
  }

  refusesDecrement(key: string, by: bigint): boolean {
    const isRefused = by < 0n && this.isPeriod(key);
    this.#note("decrements of a period refused", isRefused);
    return isRefused;
  }

  /** Returns the budget that refuses the resize. */
  checkResize({ key, hold, labels }: Hold, by: bigint, now: number): BudgetVerdict | undefined {
    this.#now = now;
    return this.#openBudgets(key, labels)?.checkResize(hold?.id ?? "", by);
  }

  /**
   * Returns what the quota has left if it refuses the resize.
   * @param unpaid - the usage of the running batch, which the ledger pays afterwards.
   */
  checkGrowth({ key, hold, eventAt }: Hold, by: bigint, unpaid: bigint, now: number): bigint | undefined {
    const growth = by - (hold?.by ?? 0n);
    const policy = this.hasTightCaps && growth > 0n ? this.#findOwner(key, now) : undefined;
    if (policy === undefined) return undefined;
    const [name = "", subject = ""] = key.split(":");
    const { rule, enforce } = this.#findRule(policy, { policy: name, subject });
    const period = enforce ? this.#findBilledPeriod(policy, key) : undefined;
    if (period === undefined) return undefined;
    const max =
      period.until > now ? rule.max : policy.history.maxAt(subject, period.until - 1, period.nominalUntil);
    const counted = this.#count({ key, period }, { ...rule, max }, true);
    const { value = 0n, held = 0n } = counted;
    const account = policy.credits.attach(counted.showing?.({ value, held: held + unpaid }) ?? counted, {
      ...{ subject, period, now, at: eventAt ?? now, reservedAt: eventAt },
      ...{ notifyAt: [], notifyBelow: undefined },
      reserved: eventAt === undefined ? undefined : hold?.by,
      isBlocked: policy.overrides.get(subject)?.max === 0n,
      maxOverage: rule.maxOverage ?? 0n,
    });
    const left = account.capacity + (account.extraAt?.(now) ?? 0n) - account.usedAt(now);
    const fits = growth <= left || account.fitsLate?.(growth) === true;
    this.#note(fits ? "resizes allowed by a quota" : "resizes refused by a quota");
    return fits ? undefined : clamped(most(0n, left));
  }

  #findBilledPeriod(policy: Policy, key: string): NaivePeriod | undefined {
    const stored = policy.periods.find(key);
    if (stored !== undefined && !stored.isEstimated) return stored;
    const bounds = this.#isStray(policy, key) ? undefined : this.#estimateBounds(policy, key);
    const counter = this.#counter(key);
    return bounds && counter && (stored ?? estimatedPeriod(key, bounds, counter));
  }

  payDirectUsage(change: DirectUsage, now: number): void {
    const [name = "", subject = ""] = change.key.split(":");
    const policy = this.policies.get(name);
    if (!this.hasSubscriptions || policy === undefined) return;
    this.#now = now;
    const stored = policy.periods.find(change.key);
    if (stored?.isStray) stored.isStray = this.#isStray(policy, change.key);
    const isExact = stored !== undefined && !stored.isEstimated;
    const found = isExact ? { period: stored, end: stored.until } : this.#estimate(policy, change.key);
    if (found === undefined) return;
    const { period, end } = found;
    const { notifyAt = [], notifyBelow } = policy.settings;
    const isHeld = change.reserved !== undefined;
    const expiry =
      this.#counter(period.key)?.expiry ?? period.nominalUntil + (policy.settings.keepMs ?? NEVER);
    if (expiry <= now && !(isExact && isHeld)) return;
    const at = (isExact && isHeld ? change.at : undefined) ?? Math.min(change.at ?? now, end - 1);
    const call = { subject, period, now, at, reservedAt: isHeld ? at : undefined, notifyAt, notifyBelow };
    const max = this.#currentMax(name, subject);
    const needsLedger = policy.credits.payDirectUsage(
      { ...call, isBlocked: false, maxOverage: 0n },
      change,
      max,
    );
    period.hasLedger ||= needsLedger;
    if (needsLedger && stored === undefined) policy.periods.add(period, now);
    if (change.by > 0n) this.#openBudgets(change.key, change.labels, period)?.reportThresholds();
  }

  /** The period of a counter that no check has stored, and the earliest time at which it can end. */
  #estimate(policy: Policy, key: string): { readonly period: NaivePeriod; readonly end: number } | undefined {
    const bounds = this.#estimateBounds(policy, key);
    const counter = this.#counter(key);
    if (!bounds || !counter || closingTime(policy.periods.retentions, bounds.until) <= this.#now)
      return undefined;
    const period = policy.periods.find(key) ?? estimatedPeriod(key, bounds, counter);
    return period.isStray ? undefined : { period, end: bounds.earliestEnd };
  }

  #estimateBounds(
    { settings: { unit = "day" } }: Policy,
    key: string,
    returnedBefore = NEVER,
  ): Estimate | undefined {
    const [name = "", subject = "", periodName = ""] = key.split(":");
    const utc = this.isPeriod(key) && !periodName.includes("~") ? findUtcPeriod(unit, periodName) : undefined;
    const calendars = this.#assignments
      .calendars(name, subject)
      .changes.filter((one) => (one.subject ?? subject) === subject);
    const hasShape = calendars.some(({ anchor }) => !anchor !== periodName.includes("@"));
    const leftAt = this.hasFewerGuesses
      ? utc && findLeaving(unit, calendars, periodName, returnedBefore)
      : NEVER;
    if (!utc || !hasShape || leftAt === undefined) return undefined;
    const hoursMs = calendars.some(({ zone = "UTC" }) => zone !== "UTC") ? 3_600_000 : 0;
    const earliestEnd = utc.until - 14 * hoursMs;
    return {
      from: utc.from - 14 * hoursMs,
      until: utc.until + 12 * hoursMs,
      earliestEnd,
      isLeft: leftAt < earliestEnd,
    };
  }

  /**
   * The product may leave out any period, and typos.slow.test.ts checks those decisions. The model divides the others itself, and
   * also the periods that a forced rebill reports as right.
   */
  #rebill(operation: Rebill): Outcome {
    const { policy: name, periods, isForced } = operation;
    const policy = this.policies.get(name);
    if (policy?.settings.unit === undefined) return refusal("POLICY_NOT_FOUND", 0);
    const encoded = this.#observed.get(operation);
    const reported = encoded === undefined ? [] : decodeRebillResults(encoded);
    const results = periods.map(({ subject, name: periodName, inferred }, at) => {
      const key = `${name}:${subject}:${periodName}`;
      const [counter, stored, decided] = [this.#counter(key), policy.periods.find(key), reported[at]];
      const adopted =
        inferred && adoptedPeriod(`${name}:${subject}`, key, inferred, counter?.expiry ?? NEVER);
      const period = stored === undefined || stored.isEstimated ? adopted : stored;
      if (counter === undefined || period === undefined) return undefined;
      const real = defined(decided, "model: a period with a counter has a result");
      const divides = isRebilled(real) || (isForced && real.leftOut === undefined);
      const running = policy.history.runningMax(subject, period.until, this.#currentMax(name, subject));
      const max = period.until > this.#now + 1 ? running : real.max;
      const amounts = policy.credits.rebillPeriod({ subject, period, now: this.#now }, max, {
        divides,
        isForced,
      });
      const result = { ...real, ...amounts, held: sumHolds(counter) };
      const { before, after, leftOut } = result;
      if (isRebilled(result)) policy.periods.add(period, this.#now);
      this.#note("rebills that billed more", after.granted + after.overage > before.granted + before.overage);
      this.#note("rebills that returned credit", after.granted < before.granted);
      this.#note("rebills that changed nothing", !isRebilled(result) && leftOut === undefined);
      this.#note("periods left out of a rebill", leftOut !== undefined);
      return result;
    });
    return toRebillOutcome(results);
  }

  /** Takes the product's outcome of a rebill, before the model performs it. */
  observe(operation: Operation, outcome: Outcome): void {
    if (operation.kind === "rebill" && outcome.kind === "done")
      this.#observed.set(operation, outcome.encoded);
  }

  #currentMax(name: string, subject: string): bigint {
    const policy = this.policies.get(name);
    const planned = this.plans.limit({ policy: name, subject }, this.#now);
    return policy?.overrides.get(subject)?.max ?? planned?.max ?? policy?.settings.max ?? 0n;
  }

  #grant(operation: PutGrant): Outcome {
    const [policy, now] = [this.policies.get(operation.policy), this.#now];
    if (policy === undefined) return refusal("POLICY_NOT_FOUND", 0);
    if (!isResolved(policy.settings, operation)) return refusal("POLICY_CHANGED", 0);
    if (policy.settings.unit === undefined) return refusal("GRANT_CONFLICT", 0);
    if (now === 0) return refusal("CLOCK_SKEW", 0);
    const longest = LONGEST_PERIOD_MS[policy.settings.unit];
    const { policy: name, subject, asOf = now } = operation;
    const all = [...policy.periods.stored].filter(({ base }) => base === `${name}:${subject}`);
    const isNear = ({ from }: NaivePeriod): boolean => from >= now - 2 * longest && from <= now + longest;
    const own = all.filter(({ isEstimated }) => !isEstimated);
    const near = own.filter(isNear);
    const estimates = all
      .filter((period) => period.isEstimated && period.hasLedger && isNear(period))
      .reverse();
    const ended = (asOf < now ? own : near).filter(
      ({ until, nominalUntil }) => until <= now && now < closingTime(policy.periods.retentions, nominalUntil),
    );
    const current = this.#currentMax(name, subject);
    const around = (time: number) =>
      policy.periods
        .near(`${name}:${subject}`, [now, time])
        .filter(({ nominalUntil }) => now < closingTime(policy.periods.retentions, nominalUntil));
    const result = policy.credits.put(
      operation,
      now,
      { near, ended, around, estimates },
      current,
      () => ++this.#changes,
    );
    return typeof result === "string" ? refusal(result, 0) : result;
  }

  #putBudget(operation: PutBudget): Outcome {
    const { subject, name, settings } = operation;
    const policy = this.policies.get(operation.policy);
    if (policy === undefined) return refusal("POLICY_NOT_FOUND", 0);
    const { unit, measure, labels } = policy.settings;
    if (!isResolved(policy.settings, operation)) return refusal("POLICY_CHANGED", 0);
    const before = policy.budgets.find(subject, name);
    const { notifyAt } = (operation.keepsNotifyAt && before) || (settings ?? {});
    const after = settings && { ...settings, notifyAt };
    this.#note("budgets that kept their notifyAt", notifyAt !== settings?.notifyAt);
    const hasChanged = before?.max !== after?.max || `${before?.notifyAt}` !== `${after?.notifyAt}`;
    if (hasChanged && after !== undefined) {
      if (unit === undefined || measure !== undefined) return refusal("POLICY_CONFLICT", 0);
      this.#note("budgets refused for a name that is not listed", !mayHaveBudget(name, labels));
      if (!mayHaveBudget(name, labels)) return refusal("POLICY_CONFLICT", 0);
    }
    if (hasChanged) policy.budgets.put(subject, name, after);
    return toBudgetOutcome({ before, after, hasChanged });
  }

  #openBudgets(key: string, labels: Labels | undefined, known?: NaivePeriod): MetBudgets | undefined {
    const now = this.#now;
    if (labels === undefined && !this.policies.get(key.split(":")[0] ?? "")?.budgets.hadBudgets)
      return undefined;
    const policy = this.#findOwner(key, now);
    const stored = policy?.periods.find(key);
    const period = known ?? (stored?.isEstimated ? undefined : stored);
    return policy?.budgets.open({ key, counter: this.#counter(key), period, now }, labels);
  }

  /** A rule in the request ignores the labels of its call, and a call that counts nothing keeps those of its event. */
  #meetBudgets({ account, limit, id, period }: Charge, mayCount: boolean): MetBudgets | undefined {
    if (account.value === undefined) return undefined;
    const given = "policy" in limit ? limit.labels : undefined;
    const isKnown = id !== undefined && id.state !== "free";
    const stored = isKnown ? (id.line ?? id.hold)?.labels : undefined;
    const labels = isKnown && !mayCount ? stored : mergeLabels(stored, given);
    return this.#openBudgets(account.name, labels, period);
  }

  #lacksName({ limit, id }: Pick<Charge, "limit" | "id">, { isUsage, hold }: CheckLimits): boolean {
    const policy = "policy" in limit ? this.policies.get(limit.policy) : undefined;
    if (policy === undefined || id?.state === "recorded") return false;
    const { labels: listed = [] } = policy.settings;
    if (!isUsage && limit.cost > 0n && id?.state !== "held") {
      this.#note("checks refused for a missing label", lacksName(listed, limit.labels));
      return lacksName(listed, limit.labels);
    }
    if (!this.hasTightCaps || (limit.cost === 0n && !(hold && id))) return false;
    const at = limit.at ?? (id?.state === "held" ? id.at : NEVER);
    const needed = listed.filter((name) => (policy.budgets.listedAt.get(name) ?? this.#now) < at);
    const isRefused = lacksName(needed, limit.labels);
    this.#note("events refused for a missing label", isRefused);
    this.#note("events that preceded the listing of a name", !isRefused && lacksName(listed, limit.labels));
    return isRefused;
  }

  #putPolicy(operation: PutPolicy): RuleResult | RefusalCode {
    const { name, patch, mayCreate } = operation;
    const before = this.policies.get(name);
    if (patch !== undefined && before === undefined) return "POLICY_NOT_FOUND";
    const settings = patch && before ? patched(before.settings, patch) : operation.settings;
    const overrides = before?.overrides.size ?? 0;
    const result = { before: before?.settings, after: settings, overrides, startsPeriod: false };
    if (settings === undefined) {
      if (this.plans.names(name) || before?.credits.hasLiveGrants(this.#now)) {
        this.#note("policies kept for a plan or a grant");
        return "POLICY_CONFLICT";
      }
      this.#note("policies deleted", this.policies.delete(name));
      if (this.isLegacy || before?.settings.unit === undefined) return result;
      before.history.endOverrides(this.#now);
      before.periods.endLegacy(this.#now);
      this.deleted.set(`${name} ${before.settings.unit}`, {
        ...before,
        deletedAt: this.#now,
        restoredAt: undefined,
      });
      return result;
    }
    if (!isConsistent(settings) || !fitsKeepEvents(settings)) return "POLICY_CONFLICT";
    const shape = ({ unit, windowMs, algorithm, subjects }: PolicySettings): string =>
      `${unit} ${windowMs} ${algorithm} ${subjects}`;
    if (this.#refusesMeasure(operation, settings)) return "POLICY_CONFLICT";
    const isAllowed = mayCreate || (operation.adopts && settings.measure !== undefined);
    if (before === undefined ? !isAllowed : shape(before.settings) !== shape(settings))
      return "POLICY_CONFLICT";
    const deleted = this.deleted.get(`${name} ${settings.unit}`);
    if (
      deleted &&
      (operation.adopts || deleted.periods.hasExpiredCounters) &&
      shape(deleted.settings) !== shape(settings)
    )
      return "POLICY_CONFLICT";
    const policy: Policy = before ?? this.#create(operation, settings);
    const { unit = "day", keepMs = NEVER, lateMs = NEVER } = policy.settings;
    const last = { keepMs, until: this.#now + LONGEST_PERIOD_MS[unit] + keepMs };
    if (
      before &&
      [...policy.kept, last].some((one) => one.keepMs <= (settings.lateMs ?? 0) && this.#now < one.until)
    ) {
      this.#reachedInEvents("lateEvents refused because counters would expire first");
      return "POLICY_CONFLICT";
    }
    if (!this.#record(policy.changes, undefined, settings)) return "POLICY_CONFLICT";
    this.#changes++;
    if (keepMs !== NEVER) policy.kept.push(last);
    policy.closedUpTo = Math.max(policy.closedUpTo, this.#now - lateMs);
    this.#note("policies changed", before !== undefined);
    policy.settings = settings;
    if (this.hasTightCaps) policy.budgets.list(settings.labels, this.#now);
    this.policies.set(name, policy);
    policy.periods.retentions.push({
      since: this.#now,
      keepMs: settings.keepMs ?? NEVER,
      lateMs: settings.lateMs,
    });
    this.#recordMax(policy, undefined, settings.max, this.#now);
    if (this.hasSafeDefaults && (settings.keepMs ?? NEVER) > keepMs) this.#extendExpiries(name, policy);
    return result;
  }

  /** A measure never changes, and counts only in the counters that it has written itself. */
  #refusesMeasure({ name, adopts, mayCreate }: PutPolicy, { unit, measure }: PolicySettings): boolean {
    const live = this.policies.get(name);
    if (live !== undefined) {
      this.#note("changes of a measure refused", live.settings.measure !== measure);
      return live.settings.measure !== measure;
    }
    const deleted = this.deleted.get(`${name} ${unit}`);
    const continues = deleted !== undefined && (adopts || deleted.periods.hasExpiredCounters);
    const isRefused = continues ? deleted.settings.measure !== measure : measure !== undefined && !mayCreate;
    this.#note("adoptions by a measure refused", isRefused);
    return isRefused;
  }

  /** Visits all periods at once, in the order of their rows, so a history must not give a policy more than 500 rows. */
  #extendExpiries(name: string, policy: Policy): void {
    const { keepMs = NEVER } = policy.settings;
    const periods = [...policy.periods.stored]
      .filter(({ key, expiry, nominalUntil }) => {
        const { expiry: own = NEVER } = this.#counter(key) ?? { expiry };
        return this.#now < expiry && Math.max(expiry, own) < nominalUntil + keepMs;
      })
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ key }) => ({ subject: key.split(":")[1] ?? "", name: key.split(":")[2] ?? "" }));
    const [updated] = this.erasure.applyExpiry({ policy: name, periods }, policy, this.#now);
    this.#note("expiries extended by a raise", updated > 0);
  }

  #create({ name, adopts }: PutPolicy, settings: PolicySettings): Policy {
    const deleted = this.deleted.get(`${name} ${settings.unit}`);
    const rules = {
      overrides: new Map(),
      assigned: new Map(),
      changes: [],
      restarts: new Map(),
      resetSerial: 0,
    };
    this.deleted.delete(`${name} ${settings.unit}`);
    if ((adopts || deleted?.periods.hasExpiredCounters) && deleted !== undefined) {
      this.#note("deleted policies adopted");
      this.#note("budgets adopted", deleted.budgets.hadBudgets);
      this.#note("restored overrides adopted", deleted.restoredAt !== undefined);
      const adopted = this.#endOverrides(this.#catchUpReset(deleted));
      const forgotten = adopted.changes
        .filter(({ subject }) => subject === undefined)
        .slice(0, 1 - CALENDARS_MAX);
      return { ...adopted, changes: adopted.changes.filter((change) => !forgotten.includes(change)) };
    }
    for (const { key, sweepAt: at } of deleted?.periods.stored ?? []) this.orphanedTimers.push({ key, at });
    const periods = new NaivePeriods(settings.unit ?? "day", this.#counter.bind(this), this.#note.bind(this));
    const history = new MaxHistory(this.plans);
    const credits = new NaiveCredits({
      loseTrack: () => {
        this.isExact = false;
      },
      history,
      notices: this.notices,
      periods: periods.stored,
      closesAt: ({ nominalUntil }) => closingTime(periods.retentions, nominalUntil),
      isStored: ({ key }) => [...periods.stored].some((period) => period.key === key),
      storeFragment: (period) => {
        const { keepMs } = this.policies.get(name)?.settings ?? {};
        periods.add(period, this.#now);
        if (keepMs !== undefined) setExpiry(period, period.nominalUntil + keepMs);
      },
      isClosed: ({ nominalUntil: end }) => {
        const { closedUpTo = 0, settings: { lateMs = NEVER } = {} } = this.policies.get(name) ?? {};
        return end <= closedUpTo || end + lateMs <= this.#now;
      },
      counter: this.#counter.bind(this),
      note: this.#note.bind(this),
      hasMeasure: () => settings.measure !== undefined,
      hasSafeDefaults: () => this.hasSafeDefaults,
      takesExpiredGrants: () => this.hasBillingRecord,
      endsSpillsAtClosing: () => this.hasBillingRecord,
      returnsCredit: () => this.hasLateTimers,
      offset: (key) => this.notes.get(`offset ${key}`)?.amount ?? 0n,
      datesOverage: () => this.hasSubscriptions,
    });
    history.record({ subject: undefined, max: settings.max, since: 0 });
    if (!this.isLegacy && !adopts) periods.endLegacy(0);
    const budgets = new NaiveBudgets({ notices: this.notices, note: this.#note.bind(this) });
    return { settings, ...rules, closedUpTo: 0, kept: [], periods, history, credits, budgets };
  }

  /** A clock reset does not reach a deleted policy. */
  #catchUpReset(deleted: DeletedPolicy): DeletedPolicy {
    if ((deleted.restoredAt ?? deleted.deletedAt) <= this.#now) return deleted;
    this.#backdate(deleted, this.#now);
    return { ...deleted, deletedAt: Math.min(deleted.deletedAt, this.#now), resetSerial: this.#changes + 1 };
  }

  /** Keeps only the restored overrides. */
  #endOverrides(deleted: DeletedPolicy): DeletedPolicy {
    if (deleted.restoredAt !== undefined) return deleted;
    const serial = this.#changes + 1;
    const changes = [...deleted.changes];
    for (const [subject, { zone, anchor }] of new Map(changes.map((one) => [one.subject, one])))
      if (subject !== undefined && (zone ?? anchor)) changes.push({ subject, serial, since: this.#now });
    return { ...deleted, overrides: new Map(), assigned: new Map(), changes, resetSerial: serial };
  }

  /** The generators restore only whole overrides. */
  #restoreOverride(operation: PutOverride): RuleResult | RefusalCode {
    const { subject, settings: after } = operation;
    const id = `${operation.policy} ${operation.deletedUnit}`;
    const deleted = this.deleted.get(id);
    if (deleted === undefined) return "POLICY_NOT_FOUND";
    if (!isResolved(deleted.settings, operation)) return "POLICY_CHANGED";
    if (!fitsPolicy(deleted.settings, subject, after)) return "POLICY_CONFLICT";
    const policy = this.#endOverrides(this.#catchUpReset(deleted));
    const { overrides, changes, history, deletedAt: since } = policy;
    const result = { before: overrides.get(subject), after, overrides: overrides.size, startsPeriod: false };
    const calendar = { subject, zone: after?.zone, anchor: after?.anchor, serial: this.#changes + 1, since };
    if (!recordCalendar(changes, calendar)) return "POLICY_CONFLICT";
    this.#changes++;
    if (after === undefined) overrides.delete(subject);
    else overrides.set(subject, after);
    history.record({ subject, max: after?.max, since });
    this.deleted.set(id, { ...policy, restoredAt: this.#now });
    return result;
  }

  #putOverride(operation: PutOverride): RuleResult | RefusalCode {
    const { subject, patch, newPeriod, resolved } = operation;
    const policy = this.policies.get(operation.policy);
    if (policy === undefined) return this.#restoreOverride(operation);
    if (!isResolved(policy.settings, operation)) return "POLICY_CHANGED";
    const [before, overrides] = [policy.overrides.get(subject), policy.overrides.size];
    const startsPeriod = newPeriod !== undefined;
    if (startsPeriod && newPeriod <= (policy.restarts.get(subject) ?? -1)) {
      this.#note("newPeriod repeated");
      return { before, after: before, overrides, startsPeriod: false };
    }
    const fields = patch && patched<OverrideSettings>(before ?? {}, patch);
    const given =
      fields === undefined ? operation.settings : Object.keys(fields).length > 0 ? fields : undefined;
    const { changes, assigned } = this.#assignments.calendars(operation.policy, subject);
    const isAligned = this.#assignments.isAligned(subject, resolved);
    const running = before?.anchor ?? assigned?.anchor ?? policy.settings.anchor ?? given?.anchor;
    const after = given && isAligned ? { ...given, anchor: running } : given;
    if (!fitsPolicy(policy.settings, subject, after)) return "POLICY_CONFLICT";
    const { zone, anchor, max } = after ?? {};
    const calendar = { zone: zone ?? assigned?.zone, anchor: anchor ?? assigned?.anchor };
    if (!this.#record(changes, subject, calendar)) return "POLICY_CONFLICT";
    policy.changes.splice(0, NEVER, ...changes);
    policy.assigned.set(subject, assigned ?? {});
    this.#changes++;
    if (after === undefined) policy.overrides.delete(subject);
    else policy.overrides.set(subject, after);
    let since = this.#now;
    if (startsPeriod) {
      policy.restarts.set(subject, newPeriod);
      since = this.#assignments.startPeriod(operation.policy, subject, this.#stamp, resolved, isAligned);
    }
    const start = policy.periods.changeStart(`${operation.policy}:${subject}`, this.#now);
    this.#note("overrides that waited for a period's end", start > since && max !== before?.max);
    since = Math.max(since, start);
    this.#recordMax(policy, subject, max, since);
    const near = policy.periods.near(`${operation.policy}:${subject}`, [this.#now]);
    if (max !== before?.max) policy.credits.storeFragments(subject, near, this.#now);
    return { before, after, overrides, startsPeriod };
  }

  #recordMax(policy: Policy, subject: string | undefined, max: bigint | undefined, since: number): void {
    policy.history.record({ subject, max, since: this.isLegacy ? 0 : since });
    if (!this.isLegacy) policy.periods.endLegacy(this.#now);
  }

  #record(changes: CalendarChange[], subject: string | undefined, { zone, anchor }: Calendar): boolean {
    return recordCalendar(changes, { subject, zone, anchor, serial: this.#changes + 1, since: this.#now });
  }

  /** A policy learns of a direct write only after all events of the request. */
  #checkAndSettle(check: CheckLimits): Outcome {
    for (const limit of this.hasTightCaps ? check.limits : []) {
      const policy = "policy" in limit && limit.proposal ? this.policies.get(limit.policy) : undefined;
      policy?.budgets.list(policy.settings.labels, this.previousTime);
    }
    const outcome = this.#check(check, false);
    for (const key of this.#unsettled.created.splice(0)) this.storeNewPeriod(key, this.#now);
    for (const usage of this.#unsettled.direct.splice(0)) this.payDirectUsage(usage, this.#now);
    return outcome;
  }

  #check(check: CheckLimits, isDryRun: boolean): Outcome {
    if (check.isUsage !== true) return this.#decide(check, isDryRun);
    for (const [position, limit] of check.limits.entries()) {
      const opened = this.#open(limit, isDryRun);
      if (typeof opened === "string") return refusal(opened, position);
      const { kind } = opened.account;
      const hasIds =
        kind === "a period" || (!this.isLegacy && (kind === "a fixed window" || kind === "slots"));
      const isPreceded = check.limits.slice(0, position).some(({ event }) => event === limit.event);
      const isMisplaced = limit.reserved !== undefined && (hasIds || !isPreceded);
      this.#note("misplaced excesses refused", isMisplaced);
      if (isMisplaced || (!hasIds && (limit.reserved ?? limit.intent) === undefined))
        return refusal("INVALID_BODY", position);
      const isUndated = this.hasTightCaps && opened.measure !== undefined && limit.at === undefined;
      this.#note("usage of a measure refused without a timestamp", isUndated);
      if (isUndated) return refusal("INVALID_BODY", position);
      if (this.#lacksName({ ...opened, limit }, check)) return refusal("POLICY_CONFLICT", position);
    }
    const [ended, knowing]: [unknown[], unknown[]] = [[], []];
    const forgotten: Limit[] = [];
    const parts = check.limits.map((limit): Outcome => {
      const { cost, reserved } = limit;
      const remembers = this.hasBillingRecord && reserved !== undefined && !knowing.includes(limit.event);
      const results = forgotten
        .filter(({ event }) => remembers && event === limit.event)
        .flatMap((window) => this.#remember(window, isDryRun));
      const isFirst = ended.includes(limit.event) || !knowing.includes(limit.event);
      const by = reserved !== undefined && isFirst && cost > reserved ? cost - reserved : 0n;
      const counted = reserved === undefined ? limit : { ...limit, cost: by, event: undefined };
      const part =
        limit.intent === "cancel"
          ? this.#cancel(limit, isDryRun)
          : this.#decide({ ...check, limits: [counted] }, isDryRun);
      const [verdict] = (part.kind === "done" && part.verdicts) || [];
      const hasForgotten = verdict?.counter !== undefined && verdict.event === undefined && !limit.intent;
      if (reserved === undefined && !hasForgotten) knowing.push(limit.event);
      if (hasForgotten) forgotten.push(limit);
      if (part.kind !== "done" || verdict === undefined) return part;
      const isFreed = verdict.slot !== undefined && verdict.slot.until !== FOREVER;
      if (isFreed || (verdict.event && !verdict.event.isDuplicate)) ended.push(limit.event);
      if (reserved === undefined) return part;
      this.#note(isFirst ? "excesses counted" : "excesses repeated", cost > reserved);
      return {
        ...part,
        results,
        verdicts: [{ ...verdict, event: { isHeld: false, isDuplicate: !isFirst, by, at: undefined } }],
      };
    });
    this.#settleLate(check, parts, isDryRun);
    return { kind: "done", results: [], parts, time: this.#now, replayed: false };
  }

  /** Replaces the part of each ignored settlement whose ID a quota has newly recorded. */
  #settleLate({ limits }: CheckLimits, parts: Outcome[], isDryRun: boolean): void {
    const verdictAt = (at: number) => (parts[at]?.kind === "done" ? parts[at].verdicts?.[0] : undefined);
    const hasCounted = (event: unknown, matches: (other: Limit) => boolean, isDuplicate = false): boolean =>
      limits.some(
        (one, at) => one.event === event && matches(one) && verdictAt(at)?.event?.isDuplicate === isDuplicate,
      );
    const isQuota = ({ proposal }: Limit): boolean => proposal !== undefined;
    const wasBilledBefore = (quota: Limit): boolean =>
      isQuota(quota) && !hasCounted(quota.event, (other) => limitKey(other) === limitKey(quota));
    for (const [at, limit] of limits.entries()) {
      const verdict = verdictAt(at);
      if (limit.intent !== "settle" || limit.proposal || !verdict?.windowMs || verdict.event) continue;
      const isBilled = hasCounted(limit.event, isQuota) && !hasCounted(limit.event, wasBilledBefore, true);
      const isRepeat = hasCounted(limit.event, (other) => limitKey(other) === limitKey(limit));
      if (isBilled)
        this.#note(isRepeat ? "late settlements repeated in their request" : "late settlements counted");
      else this.#note("settlements without an estimate ignored");
      const late = { ...limit, event: undefined, at: undefined };
      if (isBilled && !isRepeat)
        parts[at] = this.#decide({ kind: "limit", limits: [late], isUsage: true }, isDryRun);
    }
  }

  #cancel(limit: Limit, isDryRun: boolean): Outcome {
    const opened = this.#open(limit, isDryRun);
    if (typeof opened === "string") return refusal(opened, 0);
    const { account, id, estimates } = opened;
    const done = (results: Changed[]): Outcome => ({ kind: "done", results, replayed: false });
    this.#note("cancellations ignored", id?.state !== "held");
    if (id?.state !== "held" || isDryRun) return done([]);
    const kind = estimates ? "estimates" : account.kind === "slots" ? "slots" : "holds of a quota";
    this.#note(`${kind} cancelled`);
    const freed = estimates?.with(id, 0n, this.#now) ?? account.occupy?.(id.name, 0n, this.#now);
    if (freed !== undefined) return done(freed.save());
    const { value, expiry } = defined(this.#counter(account.name), "model: a hold has a counter");
    const rest = clamped(value - (id.hold?.hold?.by ?? 0n));
    return done([this.#counters.put(account.name, rest, expiry, (counter) => withoutId(counter, id.name))]);
  }

  /** A reservation replaces the ID's estimate. A settlement ends the estimate, and counts its amount in the rate limit. */
  #stepEstimate(charge: Charge, estimates: Estimates, check: CheckLimits, isDryRun: boolean) {
    const {
      account,
      id,
      limit: { cost },
    } = charge;
    const now = this.#now;
    if (check.isUsage && id?.state === "free") return { after: account, wait: 0, isSkipped: true };
    const wait = this.#waitForBlock(charge, waitMs(charge, check, now), check, isDryRun);
    if (check.hold !== undefined && id !== undefined) {
      if (account.kind !== "a period" && account.kind !== "slots")
        this.#note(`estimates held by ${account.kind}`);
      return {
        wait,
        after: account.isEndless ? { ...account } : account,
        estimates: estimates.with(id, cost, holdExpiry(check.hold, now)),
        event: { isHeld: true, isDuplicate: false, by: cost, at: id.at },
      };
    }
    this.#note("estimates settled", id !== undefined);
    this.#note("settlements above the capacity", cost > account.capacity);
    const owing = estimates.isEnforced ? account.owe : undefined;
    return {
      wait,
      after: cost === 0n ? { ...account } : (owing ?? account.charge)(cost),
      estimates: id === undefined ? estimates : estimates.with(id, 0n, now),
      event: { isHeld: false, isDuplicate: false, by: cost, at: undefined },
    };
  }

  /** Adds a line of 0 to the statement of a fixed window. */
  #remember(limit: Limit, isDryRun: boolean): readonly Changed[] {
    const opened = this.#open(limit, isDryRun);
    if (isDryRun || typeof opened === "string" || opened.id?.state !== "free") return [];
    const { account, id } = opened;
    const expired = id.hold?.hold?.by ?? 0n;
    const amounts = { value: (account.value ?? 0n) - expired, held: (account.held ?? 0n) - expired };
    const line = {
      id: id.name,
      at: id.at,
      by: 0n,
      requested: limit.cost,
      reserved: undefined,
      time: this.#now,
    };
    this.#note("excesses that a window remembered");
    return account.showing?.(amounts, (counter) => withLine(withoutId(counter, id.name), line)).save() ?? [];
  }

  #decide(check: CheckLimits, isDryRun: boolean): Outcome {
    const { limits, resets, hold, isUsage } = check;
    const now = this.#now;
    if (now === 0) return refusal("CLOCK_SKEW", 0);
    const charges: Charge[] = [];
    for (const [position, limit] of limits.entries()) {
      const opened = this.#open(limit, isDryRun);
      if (typeof opened === "string") return refusal(opened, position);
      const misfit = refuseForMeasure(opened.measure, check, limit);
      this.#note("checks that a measure cannot take", misfit === "POLICY_CONFLICT");
      const lacksId = opened.measure === "peak" && limit.event === undefined && limit.cost > 0n;
      this.#note("readings without an ID refused", lacksId && misfit !== undefined);
      this.#note("amounts or labels that a measure cannot take", misfit === "EVENT_CONFLICT");
      if (misfit !== undefined) return refusal(misfit, position);
      if (opened.measure !== undefined && limit.event !== undefined && mergeLabels(limit.labels)) {
        this.#note("labels refused by a measure");
        return refusal("POLICY_CONFLICT", position);
      }
      const lacksIntent = opened.estimates?.isOwn === true && !limit.intent && !check.change;
      this.#note("calls without intent refused for an estimate", lacksIntent);
      if (lacksIntent) return refusal("EVENT_CONFLICT", position);
      const { kind, name, payer = name } = opened.account;
      if (kind === "slots" && limit.cost < 0n) return refusal("INVALID_BODY", position);
      if (charges.some(({ account }) => account.name === name || account.payer === payer))
        return refusal("INVALID_BODY", position);
      const account = resets ? opened.account.clear() : opened.account;
      const isFinal =
        kind === "a fixed window" && account.windowMs && !limit.intent && limits.some(isEstimate);
      const { id: _, ...withoutEvent } = opened;
      charges.push({
        ...(isFinal ? withoutEvent : opened),
        limit,
        account,
        isEnforced: opened.isEnforced && !isUsage,
      });
    }
    const seatless = charges.findIndex(({ account }) => account.kind !== "slots");
    if (this.#isSeat(hold) && seatless >= 0) return refusal("INVALID_BODY", seatless);
    if (check.change !== undefined) return this.#changeHolds(charges, hold, isDryRun);
    if (hold && limits[0]?.event === undefined && charges.every(({ account }) => account.kind !== "slots"))
      return refusal("INVALID_BODY", 0);
    const counters = charges.filter(({ id }) => id !== undefined);
    if (limits[0]?.event !== undefined && counters.length === 0) return refusal("INVALID_BODY", 0);
    const periods = counters.filter(({ account }) => account.kind === "a period");
    const deciding = periods.length > 0 ? periods : counters;
    const other = deciding.find(
      ({ id, limit }) => !hold && (id?.line?.requested ?? limit.cost) !== limit.cost,
    );
    if (other !== undefined) {
      this.#reachedInEvents("checks with another amount");
      return refusal("EVENT_CONFLICT", charges.indexOf(other));
    }
    const vacant = counters.filter(({ account, id }) => account.kind === "slots" && id?.state === "free");
    if (!hold && !isUsage && vacant[0] && vacant.length === counters.length)
      return refusal("HOLD_NOT_FOUND", charges.indexOf(vacant[0]));
    const isRerun = hold && vacant.length > 0 && counters.every(({ id }) => id?.state !== "recorded");
    const isProlonged =
      this.#isSeat(hold) && charges.some(({ account }) => (account.slot?.until ?? FOREVER) < FOREVER);
    this.#note("slots turned into seats", isProlonged);
    let isDuplicate = !isRerun && !isProlonged && deciding.some(({ id }) => isRepeat(id, hold));
    if (isDuplicate && hold && this.hasSafeDefaults) {
      const recorded = charges.filter(({ id }) => id?.state === "recorded");
      const used = charges.findIndex(
        (charge) => recorded.includes(charge) && (!this.hasBillingRecord || deciding.includes(charge)),
      );
      this.#note("repeats of a reservation that only a window had recorded", used < 0 && recorded.length > 0);
      this.#note("reservations of a recorded ID refused", used >= 0);
      if (used >= 0) return refusal("EVENT_CONFLICT", used);
      isDuplicate = periods.every(({ id }) => id?.state === "held");
      this.#note("reservations that replaced a lost hold", !isDuplicate);
      const hasLostEstimate = charges.some(({ limit, id }) => isEstimate(limit) && id?.state === "free");
      this.#note("reservations that replaced a lost estimate", isDuplicate && hasLostEstimate);
      isDuplicate &&= !hasLostEstimate;
      const resized = charges.findIndex(
        ({ id, limit }) =>
          id?.state === "held" &&
          (id.hold?.hold?.by !== limit.cost ||
            ("policy" in limit && replacesLabel(id.hold?.labels, limit.labels))),
      );
      this.#note("reservations with another amount refused", isDuplicate && resized >= 0);
      if (isDuplicate && resized >= 0) return refusal("EVENT_CONFLICT", resized);
    }
    const [
      {
        id: first,
        limit: { labels: given },
      },
    ] = charges as [Charge];
    if (
      isDuplicate &&
      isUsage &&
      this.hasTightCaps &&
      replacesLabel(first?.line?.labels, mergeLabels(given))
    ) {
      this.#note("repeats with another label refused");
      return refusal("EVENT_CONFLICT", 0);
    }
    if (isDuplicate) {
      const verdicts = charges.map((charge) => this.#withBudget(charge, this.#repeat(charge, hold)));
      for (const { id, isElsewhere, savePeriods } of isDryRun ? [] : charges)
        if (isElsewhere && id?.state === "recorded") savePeriods?.(true);
      return { kind: "done", results: [], verdicts, time: now, replayed: false };
    }
    for (const [position, { account, id, closesAt, isExpired, isReopened, limit }] of charges.entries()) {
      const isOwned = !("policy" in limit) && this.guard(account.name, "increment", now);
      if (isOwned) return refusal(isOwned, position);
      if (!("policy" in limit) && this.refusesDecrement(account.name, limit.cost))
        return refusal("POLICY_CONFLICT", position);
      if (closesAt <= now) this.#reachedInEvents("checks refused by a closed period");
      if (isReopened)
        this.#reachedInEvents("checks refused by a period that closed under a shorter lateEvents");
      if (!("policy" in limit) && id?.state === "free" && this.#counter(account.name)?.dropped)
        return refusal("EVENT_TOO_LATE", position);
      if (closesAt <= now || isExpired) return refusal("EVENT_TOO_LATE", position);
      if (this.#refusesSubject(limit, id)) return refusal("EVENT_CONFLICT", position);
      if ((id || account.kind === "slots") && hold && holdExpiry(hold, now) <= now)
        return refusal("EXPIRY_PASSED", position);
    }
    const nameless = charges.findIndex((charge) => this.#lacksName(charge, check));
    if (nameless >= 0) return refusal("POLICY_CONFLICT", nameless);
    const settles =
      !hold &&
      deciding.some(({ id }) => id?.state === "held") &&
      counters.some((one) => one.id?.state === "held" && !this.#keepsSeat(one, check));
    return this.#countAll(charges, check, { settles, isDryRun });
  }

  #refusesSubject(limit: Limit, id: OpenId | undefined): boolean {
    if (!this.hasBillingRecord || !("policy" in limit) || !/^\.{0,2}$/.test(limit.subject)) return false;
    const isRefused =
      this.policies.get(limit.policy)?.settings.lateMs !== undefined &&
      (id ? id.state === "free" : limit.cost > 0n);
    this.#note(
      id === undefined ? "checks refused for their subject" : "events refused for their subject",
      isRefused,
    );
    return isRefused;
  }

  /** Whether a counter refuses an event that it would otherwise count. */
  #refusesEvent({ account, limit, id, estimates }: Charge, { isUsage }: CheckLimits): boolean {
    if (!this.hasSafeDefaults || id === undefined || account.kind === "slots" || estimates?.isOwn)
      return false;
    const { value = 0n, held = 0n, usedElsewhere = 0n } = account;
    const [isBilled, isNew] = [isUsage === true && account.kind === "a period", id.state === "free"];
    const lacksUsage =
      !account.isResetFragment && -limit.cost > this.#refundable(value + usedElsewhere, held);
    const reasons = [
      ["checks refused for a missing amount", limit.lacksAmount && !isNew && id.hold?.hold?.by !== 1n],
      [
        "events refused for their subject",
        isBilled && isNew && "policy" in limit && /^\.{0,2}$/.test(limit.subject),
      ],
      ["events refused as too far ahead", isBilled && isNew && limit.cost > 0n && id.at > this.#now + DAY_MS],
      ["refunds refused for lack of usage", isBilled && lacksUsage],
      [
        "checks' refunds refused for lack of usage",
        this.hasBillingRecord && "policy" in limit && account.kind === "a period" && lacksUsage,
      ],
    ] as const;
    const [reason] = reasons.find(([, applies]) => applies) ?? [];
    if (reason !== undefined) this.#note(reason);
    return reason !== undefined;
  }

  /** The start of the subject's scheduled new period in a monthly policy, if that brings another anchor. */
  #findTrialEnd(policy: string, subject: string, { unit }: PolicySettings): number | undefined {
    const { plan, anchor, next } = this.plans.subjects.get(subject) ?? {};
    if (!this.hasSafeDefaults || unit !== "month" || !next?.newPeriod || next.anchor === anchor)
      return undefined;
    return this.plans.policiesOf(next.plan ?? plan).includes(policy) && next.from > this.#now
      ? next.from
      : undefined;
  }

  #keepsSeat({ account }: Charge, { hold }: CheckLimits): boolean {
    const isKept = this.hasSafeDefaults && !hold && account.slot?.until === FOREVER;
    this.#note("seats kept by a check or an event", isKept);
    return isKept;
  }

  #isSeat(hold: Expiry | undefined): boolean {
    return this.hasSubscriptions && hold !== undefined && "at" in hold && hold.at === FOREVER;
  }

  /** Starts or lifts the limit's block, and returns the wait that includes the block. */
  #waitForBlock(
    { block, limit: { cost }, id, isEnforced, account, estimates }: Charge,
    wait: number | undefined,
    { resets }: CheckLimits,
    isDryRun: boolean,
  ): number | undefined {
    if (block === undefined) return wait;
    const now = this.#now;
    const fitsAlone = estimates && account.usedAt(now) <= (account.capacity - cost) * account.denominator;
    const starts = isEnforced && wait !== 0 && cost > 0n && block.until <= now && !fitsAlone;
    this.#note("blocks started", starts);
    this.#note("blocks lifted", resets === true && block.until > now);
    if (starts || resets) {
      block.until = starts ? now + block.ms : now;
      if (!isDryRun) this.#write(block.name, block.until, {});
    }
    const addsNothing = cost < 0n || (id?.state === "held" && cost <= (id.hold?.hold?.by ?? 0n));
    if (!isEnforced || addsNothing || wait === undefined) return wait;
    this.#note("calls that fit, refused by a block", wait === 0 && block.until > now);
    return Math.max(wait, block.until - now);
  }

  /** Renews the slots and holds of an event, or frees its slots. A renewal never shortens the hold of a quota. */
  #changeHolds(charges: readonly Charge[], hold: Expiry | undefined, isDryRun: boolean): Outcome {
    const now = this.#now;
    const until = hold ? holdExpiry(hold, now) : now;
    if (hold && until <= now) return refusal("EXPIRY_PASSED", 0);
    const lost = charges.findIndex(
      ({ account: { kind }, id, closesAt }) =>
        id?.state === "free" && (kind === "slots" || (kind === "a period" && closesAt > now)),
    );
    if (hold && (lost >= 0 || charges.every(({ id }) => id?.state !== "held")))
      return refusal("HOLD_NOT_FOUND", Math.max(0, lost));
    const results: Changed[] = [];
    const verdicts = charges.map((charge) => {
      const { account, id, closesAt } = charge;
      if (id?.state !== "held" || id.hold?.hold === undefined) return this.#verdict(charge, account, 0);
      if (charge.estimates?.isOwn) {
        const renewed = charge.estimates.with(id, id.hold.hold.by, Math.max(id.hold.at, until));
        this.#note("estimates renewed", hold !== undefined);
        if (!isDryRun && hold) results.push(...renewed.save());
        return this.#verdict(charge, account, 0);
      }
      const after = account.occupy?.(id.name, id.hold.hold.by, until);
      this.#note(hold ? "slots renewed" : "slots released", after !== undefined);
      if (!isDryRun && after) results.push(...after.save());
      else if (!isDryRun)
        this.#counters.moveHold(account.name, id.name, Math.max(id.hold.at, Math.min(until, closesAt)));
      return this.#verdict(charge, after ?? account, 0);
    });
    const described = charges.map((charge, at) => this.#withBudget(charge, verdicts[at] as Verdict));
    return { kind: "done", results, verdicts: described, time: now, replayed: false };
  }

  /** Adds the budget to the verdict of a call that counts nothing. */
  #withBudget(charge: Charge, verdict: Verdict): Verdict {
    const met = this.#meetBudgets(charge, false);
    return this.#withTotal(met?.describe(verdict, 0n, false) ?? verdict, met);
  }

  #withTotal(verdict: Verdict, met: MetBudgets | undefined): Verdict {
    const totalBudget = this.hasTightCaps ? met?.describeTotal() : undefined;
    if (totalBudget === undefined || verdict.budget?.name === totalBudget.name) return verdict;
    this.#note("total budgets reported beside a tighter one");
    return { ...verdict, totalBudget };
  }

  #repeat(charge: Charge, hold: Expiry | undefined): Verdict {
    const { account, id, closesAt } = charge;
    if (id === undefined || id.state === "free") return this.#verdict(charge, account, 0);
    this.#reachedInEvents(`checks that were duplicates${closesAt <= this.#now ? " in a closed period" : ""}`);
    const isUser = charge.measure === "distinct";
    const { limit, isEnforced } = charge;
    const override =
      "policy" in limit ? this.policies.get(limit.policy)?.overrides.get(limit.subject) : undefined;
    if (this.hasTightCaps && isUser && isEnforced && limit.cost > 0n && override?.max === 0n) {
      this.#note("known IDs refused by an override of 0");
      return { ...this.#verdict(charge, account, undefined), event: duplicate(id, id.at) };
    }
    this.#note("known IDs allowed", isUser);
    this.#note("known IDs allowed above the limit", isUser && account.usedAt(this.#now) > account.capacity);
    const original =
      hold === undefined && id.line !== undefined && !isUser ? account.showing?.(id.line) : undefined;
    return { ...this.#verdict(charge, original ?? account, 0), event: duplicate(id, id.at) };
  }

  #countAll(
    charges: readonly Charge[],
    check: CheckLimits,
    { settles, isDryRun }: Readonly<Record<"settles" | "isDryRun", boolean>>,
  ): Outcome {
    const now = this.#now;
    const isSettledLater = charges.some(
      ({ account }) => account.kind === "a period" || account.kind === "slots",
    );
    const steps = charges.map((charge) => {
      const { account, id, limit } = charge;
      if (this.#keepsSeat(charge, check)) return { charge, after: account, wait: 0, isSkipped: true };
      if (account.kind === "slots")
        return { charge, ...stepSlots(charge, check, { settles, isSeat: this.#isSeat(check.hold) }, now) };
      if (charge.estimates?.isOwn)
        return { charge, ...this.#stepEstimate(charge, charge.estimates, check, isDryRun) };
      const isRetry = check.hold && isSettledLater && account.windowEnd && id && id.state !== "free";
      if (isRetry && this.hasBillingRecord)
        return { charge, ...this.#countAgain(charge, id, check, isDryRun) };
      if (this.#skips(charge, check, settles)) return { charge, after: account, wait: 0, isSkipped: true };
      const wait = this.#waitForBlock(charge, waitMs(charge, check, now), check, isDryRun);
      const end = check.hold && isSettledLater && !this.isLegacy ? account.windowEnd : undefined;
      this.#note("holds that last for their window", end !== undefined);
      const booking = end === undefined ? check : { ...check, hold: { at: end } };
      if (id !== undefined) return { charge, wait, ...this.#book(charge, id, booking) };
      return { charge, wait, after: limit.cost === 0n ? account : account.charge(findAmount(charge)) };
    });
    const budgets = steps.map((step) => {
      const met = this.#meetBudgets(step.charge, !("isSkipped" in step));
      if (!("isSkipped" in step)) met?.check(step.charge.limit, step.charge.id, check);
      return met;
    });
    const isAllowed =
      steps.every(({ charge, wait }) => wait === 0 || !charge.isEnforced) &&
      budgets.every((met) => !met?.exceeded.length);
    for (const [position, step] of isAllowed ? steps.entries() : []) {
      const { value = 0n } = step.after;
      const overflows = value !== clamped(value);
      if (overflows && step.charge.limit.cost >= 0n) return refusal("COUNTER_OVERFLOW", position);
      if (!("isSkipped" in step) && this.#refusesEvent(step.charge, check))
        return refusal("EVENT_CONFLICT", position);
      if (overflows) return refusal("COUNTER_OVERFLOW", position);
    }
    const results: Changed[] = [];
    const direct: DirectUsage[] = [];
    const created: string[] = [];
    const verdicts = steps.map((step, position): Verdict => {
      const { charge, wait } = step;
      const { account: before, isEnforced, limit } = charge;
      const account = isAllowed ? step.after : before;
      const isStuck = !isAllowed && wait !== 0 && account.isEndless === true;
      const resets = check.resets && (isAllowed || !this.isLegacy);
      const isNew = !("policy" in limit) && this.isOwned(account.name) && !this.#counter(account.name);
      if (!isDryRun && (resets || account !== before || isStuck)) results.push(...account.save());
      const estimates = (isAllowed && "estimates" in step && step.estimates) || charge.estimates;
      if (!isDryRun) results.push(...(estimates?.save() ?? []));
      const fitsAlone = before.usedAt(now) <= (before.capacity - limit.cost) * before.denominator;
      this.#note(
        "calls refused only because of estimates",
        isEnforced && wait === 1_000 && fitsAlone && Boolean(estimates?.sum),
      );
      if (isNew) created.push(account.name);
      const by = (account.value ?? 0n) - (account.held ?? 0n) - ((before.value ?? 0n) - (before.held ?? 0n));
      if (!isDryRun && !("policy" in limit) && by > 0n && this.isPeriod(account.name)) {
        const recorded = (before.value ?? 0n) - (before.held ?? 0n);
        direct.push({ key: account.name, recorded, by, reserved: undefined, at: charge.id?.at ?? limit.at });
      }
      if (!isDryRun) charge.savePeriods?.(isAllowed && !("isSkipped" in step));
      const isRefused = this.hasFewerGuesses && isEnforced && wait !== 0 && limit.cost > 0n;
      const needed = (step.after.value ?? 0n) - (before.value ?? 0n) + (charge.id?.hold?.hold?.by ?? 0n);
      const met = budgets[position];
      if (met !== undefined && isAllowed && !("isSkipped" in step))
        this.#countLabels(charge, met, {
          by: needed,
          isHeld: "event" in step && step.event.isHeld,
          isDryRun,
        });
      if (met?.exceeded.length) this.#refuseByBudget(charge, met, isDryRun);
      if (isRefused && account.reportRefusal?.(needed, isDryRun)) this.dueRefusals++;
      this.#note(`calls allowed by ${account.kind}`, isAllowed && limit.cost > 0n);
      this.#note(`calls refused by ${account.kind}`, isEnforced && wait !== 0);
      this.#note("calls refused by one of several limits", !isAllowed && wait === 0);
      this.#note("calls over a limit that is not enforced", isAllowed && wait !== 0);
      this.#note("seats taken", isAllowed && this.#isSeat(check.hold));
      this.#note("costs that can never fit", wait === undefined);
      this.#note("refunds", isAllowed && limit.cost < 0n && before.usedAt(now) > 0n);
      if (isAllowed && limit.cost > 0n) this.#noteMeasured(charge, by);
      this.#note("resets of a subject", check.resets === true);
      if (check.isUsage && wait !== 0) this.#reachedInEvents("usage above the limit");
      const verdict = {
        ...this.#verdict(estimates ? { ...charge, estimates } : charge, account, wait),
        ...(isAllowed && "event" in step && { event: step.event }),
      };
      const mayWait = limit.at === undefined && (charge.id?.state !== "held" || check.hold !== undefined);
      return this.#withTotal(met?.describe(verdict, limit.cost, mayWait) ?? verdict, met);
    });
    for (const key of created) {
      const counter = this.#counter(key);
      const expiry = this.findNewExpiry(key, now);
      if (counter !== undefined && expiry !== undefined) Object.assign(counter, { expiry });
    }
    if (!isDryRun) this.#unsettled.created.push(...created);
    this.#unsettled.direct.push(...direct);
    return { kind: "done", results, verdicts, time: now, replayed: false };
  }

  #countLabels(
    { account, id }: Charge,
    met: MetBudgets,
    { by, isHeld, isDryRun }: { readonly by: bigint; readonly isHeld: boolean; readonly isDryRun: boolean },
  ): void {
    const { labels } = met;
    met.count(by, id?.name, isHeld);
    if (id?.state === "held" && id.hold?.labels !== undefined)
      this.#note(`settlements that ${`${labels}` === `${id.hold.labels}` ? "kept" : "changed"} a label`);
    if (isDryRun) return;
    if (id === undefined && labels !== undefined) this.#counters.addCheck(account.name, { labels, by });
    if (by !== 0n || id !== undefined) met.reportThresholds();
  }

  #refuseByBudget({ account, limit, isEnforced }: Charge, met: MetBudgets, isDryRun: boolean): void {
    const listed = this.#findOwner(account.name, this.#now)?.settings.labels;
    const isUnlisted = met.exceeded.some(({ name }) => !mayHaveBudget(name, listed));
    this.#note("checks refused by a budget whose name has left the list", isUnlisted);
    this.#note("checks refused by a budget under a quota that is not enforced", !isEnforced);
    this.#note("rules in a request refused by a budget", !("policy" in limit));
    if (met.reportRefusal(limit.cost, isDryRun)) this.dueRefusals++;
  }

  #noteMeasured({ measure, account, isEnforced }: Charge, by: bigint): void {
    this.#note("new IDs counted", measure === "distinct");
    if (measure !== "peak") return;
    this.#note(by > 0n ? "readings that raised the peak" : "readings below the peak");
    const isAbove = account.usedAt(this.#now) > account.capacity + (account.extraAt?.(this.#now) ?? 0n);
    this.#note("readings allowed above a lowered limit", isEnforced && isAbove && by === 0n);
  }

  /** A fixed window keeps the cost of a job's earlier attempts, and holds only that of the latest. */
  #countAgain(charge: Charge, id: OpenId, check: CheckLimits, isDryRun: boolean) {
    const { account, limit } = charge;
    const earlier = id.hold?.hold?.by ?? 0n;
    const emptied = { ...id, hold: id.hold && { ...id.hold, hold: { id: id.name, by: 0n } } };
    const fresh = { ...charge, id: emptied };
    const wait = this.#waitForBlock(fresh, waitMs(fresh, check, this.#now), check, isDryRun);
    if (id.state === "recorded") {
      this.#note("retries counted by a window that had recorded their ID");
      return { wait, after: account.charge(limit.cost) };
    }
    this.#note("retries that a window counted again");
    const kept = { ...account, held: (account.held ?? 0n) - earlier };
    const booking = { ...check, hold: { at: account.windowEnd ?? 0 } };
    return { wait, ...this.#book({ ...charge, account: kept }, emptied, booking) };
  }

  /** Whether a limit counts nothing for a call that is not a duplicate. */
  #skips({ account, id }: Charge, { hold, isUsage }: CheckLimits, settles: boolean): boolean {
    // A sliding window or a bucket has counted the reservation.
    if (id === undefined) return settles;
    if (this.isLegacy) return isRepeat(id, hold);
    if (!isUsage || account.kind === "a period") return id.state === "recorded";
    this.#note(settles ? "usage that replaced the hold of a window" : "usage that a window ignored");
    return !settles;
  }

  /** The part of a counter that a refund or a reset can take. */
  #refundable(value: bigint, held: bigint): bigint {
    return most(0n, this.isLegacy ? value : value - held);
  }

  /** Reserves or records an event, in place of the hold that its ID has. Only usage can take a counter below 0. */
  #book(
    charge: Charge,
    { name: id, state, hold: old, at }: OpenId,
    { hold, isUsage }: CheckLimits,
  ): { readonly after: Account; readonly event: NonNullable<Verdict["event"]> } {
    const { account, closesAt, measure } = charge;
    const { cost, label } = charge.limit;
    const labels = this.#meetBudgets(charge, true)?.labels;
    const time = this.#now;
    const reserved = old?.hold?.by;
    const value = (account.value ?? 0n) - (reserved ?? 0n);
    const held = (account.held ?? 0n) - (reserved ?? 0n);
    const amount = measuredAmount(measure, account, cost);
    const by =
      isUsage && account.kind === "a period"
        ? amount
        : most(amount, -this.#refundable(value + (account.usedElsewhere ?? 0n), held));
    const wanted = hold && holdExpiry(hold, time);
    const edit: Edit = (counter) => {
      if (wanted === undefined) {
        const settled = state === "held" ? reserved : undefined;
        this.#reachedInEvents(
          settled === undefined ? "checks that recorded an event" : "checks that settled a hold",
        );
        if (settled !== undefined && (account.resetAt ?? NEVER) <= time)
          this.#reachedInEvents("checks that settled in an earlier period");
        // An expired hold that waits for its release does not pass on its label.
        const base = state === "held" ? counter : withoutId(counter, id);
        return withLine(base, { id, at, label, labels, by, requested: cost, reserved: settled, time });
      }
      this.#reachedInEvents(
        wanted > closesAt ? "holds cut short by the closing of their period" : "checks that reserved",
      );
      const { ids, holds = [] } = withoutId(counter, id);
      const made = {
        key: account.name,
        at: Math.min(wanted, closesAt),
        hold: { id, by },
        eventAt: at,
        labels,
        ...(label && { label }),
      };
      return { ...counter, ids: [...ids, id], holds: [...holds, made] };
    };
    const after =
      account.showing?.({ value: value + by, held: hold ? held + by : held }, edit, isUsage) ?? account;
    return { after, event: { isHeld: hold !== undefined, isDuplicate: false, by, at } };
  }

  #verdict(
    { isEnforced, block, measure, estimates }: Charge,
    account: Account,
    wait: number | undefined,
  ): Verdict {
    const { sum: estimated = 0n } = estimates ?? {};
    const { capacity, denominator, windowMs, resetAt, value, name, held = 0n, slot } = account;
    const extra = account.extraAt?.(this.#now) ?? 0n;
    return {
      isExceeded: wait !== 0,
      isEnforced,
      capacity,
      used: least(INT64_MAX, (account.usedAt(this.#now) + denominator - 1n) / denominator + estimated),
      windowMs,
      resetAt,
      retryAfterMs: wait,
      counter: value === undefined ? undefined : name,
      ...heldField(held + estimated),
      ...(extra !== 0n && { extra: clamped(extra) }),
      ...(slot && { slot }),
      ...(measure && { measure }),
      ...(isEnforced &&
        block &&
        block.until > this.#now && {
          blockedUntil: block.until,
          resetAt: Math.max(resetAt ?? 0, block.until),
        }),
    };
  }

  #open(limit: Limit, isDryRun: boolean): Omit<Charge, "limit"> | RefusalCode {
    if (!("policy" in limit)) {
      const eras =
        limit.per === undefined ? [] : [{ per: limit.per, serial: 0, since: 0, start: 0, replacedAt: NEVER }];
      const opened = this.#account(limit, limit.rule, eras);
      return typeof opened === "string" ? opened : { ...opened, isEnforced: true };
    }
    const policy = this.policies.get(limit.policy);
    if (policy === undefined) return "POLICY_NOT_FOUND";
    const { settings, overrides } = policy;
    if (!isResolved(settings, limit)) return "POLICY_CHANGED";
    this.#note(
      "mapped addresses counted by default",
      settings.subjects === "auto" && limit.address !== undefined,
    );
    const { eras, serial: latest } = this.hasLateTimers
      ? this.#assignments.scheduleAt(limit.policy, limit.subject, this.#now)
      : this.#assignments.schedule(limit.policy, limit.subject);
    const serial = settings.unit && latest;
    const resolved = limit.periods ?? limit.proposal;
    const isOtherFormat = (this.isLegacy ? limit.proposal : limit.periods) !== undefined;
    if (isOtherFormat || (resolved?.serial !== serial && !(isDryRun && this.isLegacy && !resolved))) {
      this.#note("checks with outdated periods");
      return "POLICY_CHANGED";
    }
    this.#note("checks under an override", overrides.has(limit.subject));
    this.#note("checks under a plan", this.plans.limit(limit, this.#now) !== undefined);
    const { rule, enforce } = this.#findRule(policy, limit);
    const opened =
      this.isLegacy || eras.length === 0
        ? this.#account(limit, rule, eras)
        : this.#openStored(policy, limit, rule, this.#findDroppedEras(policy, limit) ?? eras);
    return typeof opened === "string"
      ? opened
      : {
          ...opened,
          isEnforced: enforce,
          block: this.#block(limit, settings),
          ...this.#openEstimates(policy, limit, enforce),
        };
  }

  #openEstimates(
    policy: Policy,
    { policy: name, subject, event, at, intent }: Extract<Limit, { policy: string }>,
    isEnforced: boolean,
  ): Pick<Charge, "estimates" | "id"> {
    if (policy.settings.windowMs === undefined || !(intent || this.#withEstimates.has(policy))) return {};
    const [key, now] = [`${name}:${subject}:estimates`, this.#now];
    const counter = this.#counter(key);
    const known = findId(counter, event ?? "");
    const hold = (known.hold?.at ?? 0) > now ? known.hold : undefined;
    const isOwn = intent !== undefined || hold !== undefined;
    const onSave = (): void => void this.#withEstimates.add(policy);
    const estimates = openEstimates(this.#counters, { key, counter, now }, { isOwn, isEnforced, onSave });
    if (!isOwn || event === undefined) return { estimates };
    const state = hold ? "held" : "free";
    return { estimates, id: { ...known, name: event, state, at: timestamp(now, at, hold, NEVER) } };
  }

  #findRule({ settings, overrides, closedUpTo }: Policy, owner: { policy: string; subject: string }) {
    const planned = this.plans.limit(owner, this.#now);
    const {
      max = planned?.max ?? settings.max,
      burst = planned?.burst ?? settings.burst,
      enforce = planned?.enforce ?? settings.enforce,
      maxOverage = planned?.maxOverage ?? settings.maxOverage,
    } = overrides.get(owner.subject) ?? {};
    return { rule: { ...settings, max, burst, maxOverage, closedUpTo }, enforce };
  }

  /** A scheduled anchor that exceeds `CALENDARS_MAX` is dropped without a new serial, so a check in flight can still bring its calendar. */
  #findDroppedEras(
    { dropped }: Policy,
    { subject, proposal, at = this.#now }: Extract<Limit, { policy: string }>,
  ): readonly Era[] | undefined {
    const { eras, serial } = dropped?.get(subject) ?? {};
    const isBrought =
      eras && serial === proposal?.serial && proposal?.name === findCalendarPeriod(eras, at).name;
    return isBrought ? eras : undefined;
  }

  #block(
    { policy, subject }: Extract<Limit, { policy: string }>,
    { blockMs: ms }: PolicySettings,
  ): Charge["block"] {
    if (ms === undefined) return undefined;
    const name = `block ${policy}:${subject}`;
    const { since = NEVER, until = 0 } = this.#read(name) ?? {};
    return { name, ms, until: since <= this.#now ? Math.min(until, since + ms) : 0 };
  }

  #openStored(
    policy: Policy,
    limit: Extract<Limit, { policy: string }>,
    rule: PolicyRule,
    eras: readonly Era[],
  ): Opened | RefusalCode {
    const { periods, history, credits, settings, overrides, changes } = policy;
    const { subject, at, event, proposal, running } = limit;
    const now = this.#now;
    const fits = (range: typeof proposal, time: number): boolean =>
      range === undefined || (range.from <= time && time < range.until);
    if (proposal === undefined || !fits(proposal, at ?? now) || !fits(running, now)) return "POLICY_CHANGED";
    // Until an erasure's last step, a scheduled anchor keeps the serial, so a check in flight can still bring an erased calendar.
    const { next, serial = NEVER } = this.plans.subjects.get(subject) ?? {};
    const isErased = this.erasure.subjects.has(subject) && changes.every((one) => one.subject !== subject);
    const mayBeStale = isErased && next?.anchor && serial === proposal.serial;
    if (mayBeStale && proposal.name !== findCalendarPeriod(eras, at ?? now).name) this.isExact = false;
    const open = (period: NaivePeriod): Opened => {
      const max =
        period.until > now ? rule.max : history.maxAt(subject, period.until - 1, period.nominalUntil);
      return this.#openCounter(limit, { ...rule, max }, { key: period.key, period });
    };
    const placed = periods.place({
      base: `${limit.policy}:${subject}`,
      eras,
      now,
      at,
      event,
      keepMs: rule.keepMs ?? NEVER,
      hasSubscriptions: this.hasSubscriptions,
      proposal,
      running,
      search: settings.measure === undefined ? "near" : limit.cost < 0n ? "covering" : "own",
      trialEnd: this.#findTrialEnd(limit.policy, subject, settings),
      isRetired: (key) => this.#read(tombstoneName(key)) !== undefined,
      isStray: (key) => this.#isStray(policy, key),
      isClosed: (period) => open(period).closesAt <= now,
      hasEvent: (period) => event !== undefined && open(period).id?.state !== "free",
    });
    if (placed === undefined) return "POLICY_CHANGED";
    const opened = open(placed.period);
    this.#note("checks under the limit of an ended period", opened.account.capacity !== rule.max);
    return {
      ...opened,
      account: credits.attach(opened.account, {
        subject,
        period: placed.period,
        now,
        at: opened.id?.at ?? at ?? now,
        reservedAt: opened.id?.state === "held" ? opened.id.hold?.eventAt : undefined,
        reserved: opened.id?.hold?.hold?.by,
        isBlocked: overrides.get(subject)?.max === 0n,
        notifyAt: settings.notifyAt ?? [],
        notifyBelow: settings.notifyBelow,
        hasMeasure: settings.measure !== undefined,
        maxOverage: rule.maxOverage ?? 0n,
      }),
      isExpired: placed.isExpired,
      isElsewhere: placed.isElsewhere,
      measure: settings.measure,
      period: placed.period,
      savePeriods: placed.save,
    };
  }

  #account(limit: Limit, rule: PolicyRule, eras: readonly Era[]): Opened | RefusalCode {
    const hasPolicy = "policy" in limit;
    const key = hasPolicy ? `${limit.policy}:${limit.subject}` : limit.key;
    if (eras.length === 0) {
      const { algorithm, windowMs = 0 } = rule;
      if (limit.at !== undefined && limit.event === undefined) return "INVALID_BODY";
      if (algorithm === "fixed")
        return this.#openCounter(limit, rule, { key: hasPolicy ? `${key}:window` : key });
      if (algorithm === "concurrent") {
        const opened = this.#openCounter(limit, rule, { key: `${key}:slots` });
        return { ...opened, account: slotAccount(this.#counters, opened, this.#now, this.hasSubscriptions) };
      }
      const name = `${algorithm} ${windowMs} ${key}`;
      const [windowed, note] = [{ ...rule, windowMs }, this.#read(name)];
      if (algorithm === "bucket")
        return { account: this.#bucket(name, windowed, this.#refilled(limit, rule, note)), closesAt: NEVER };
      return {
        account: (this.isLegacy ? this.#sliding : this.#timed).call(this, name, windowed, note),
        closesAt: NEVER,
      };
    }
    const time = limit.at ?? this.#now;
    if (limit.periods !== undefined && (time < limit.periods.from || time >= limit.periods.until))
      return "POLICY_CHANGED";
    const known = eras.filter(({ since }, at) => limit.at === undefined || at === 0 || since <= time);
    const later = this.#periodsAt(key, eras, time).filter(
      ({ serial, isUsed }) => isUsed && known.every((era) => era.serial < serial),
    );
    const others =
      limit.event === undefined ? [] : [...this.#recentCounters(key, known, time), ...later.reverse()];
    const chosen = this.#choosePeriod(key, known, time);
    const owner = this.#counter(chosen.key) && this.#read(`owner ${chosen.key}`);
    // An event from before a change may name a counter of the later calendar, which keeps its own end.
    const isLater = hasPolicy && limit.at !== undefined && (owner?.amount ?? 0n) > chosen.serial;
    const first = isLater
      ? { key: chosen.key, period: { ...chosen.period, until: owner?.end ?? 0 } }
      : chosen;
    const targets = [first, ...others].map((one) => this.#openCounter(limit, rule, one));
    return targets.find(({ id }) => id?.state !== "free") ?? (targets[0] as Opened);
  }

  #openCounter(limit: Limit, rule: PolicyRule, target: Target): Opened {
    const now = this.#now;
    const { keepMs = NEVER, lateMs = NEVER, closedUpTo = 0 } = rule;
    const { until = NEVER, nominalUntil: end = until } = target.period ?? {};
    const closesAt = end <= closedUpTo ? 0 : end + lateMs;
    const opened = {
      account: this.#count(target, rule, "policy" in limit),
      closesAt,
      isExpired: end + keepMs <= now,
      isReopened: closesAt <= now && end + lateMs > now,
    };
    if (limit.event === undefined) return opened;
    const known = findId(this.#counter(target.key), limit.event);
    const hold = Math.min(known.hold?.at ?? 0, closesAt) > now ? known.hold : undefined;
    const state = hold ? "held" : known.isKnown && known.hold === undefined ? "recorded" : "free";
    return {
      ...opened,
      id: { ...known, name: limit.event, state, at: timestamp(now, limit.at, hold, until) },
    };
  }

  /** The counters of the running periods, and of those that have ended since the first running period began. */
  #recentCounters(base: string, eras: readonly Era[], time: number): Target[] {
    const running = this.#periodsAt(base, eras, time).reverse();
    const start = Math.min(...running.map(({ period }) => period.from));
    const ended = [...eras.entries()].reverse().flatMap(([at, { per, since, replacedAt }]) => {
      const found: CalendarPeriod[] = [];
      for (let one = findPeriod(per, start - 1); one.until <= time; one = findPeriod(per, one.until))
        if (one.from <= replacedAt && (at === 0 || since < one.until)) found.unshift(one);
      return found.map((period) => this.#locate(base, eras, at, period));
    });
    return [...running, ...ended].filter(({ isUsed }) => isUsed);
  }

  /** The periods in which a subject may be counting at a time, oldest calendar first. */
  #periodsAt(base: string, eras: readonly Era[], time: number): Located[] {
    return eras.flatMap(({ per, replacedAt }, at) => {
      const period = findPeriod(per, time);
      return at < eras.length - 1 && period.from > replacedAt ? [] : [this.#locate(base, eras, at, period)];
    });
  }

  /** Finds the counter for a period of the calendar `eras[at]`. */
  #locate(base: string, eras: readonly Era[], at: number, period: CalendarPeriod): Located {
    const serial = eras[at]?.serial ?? 0;
    const isSecond = eras.slice(0, at).some((earlier) => mayHaveHad(earlier, period.name));
    const [plain, numbered] = [`${base}:${period.name}`, `${base}:${period.name}~${serial}`];
    const owner = (key: string): number => Number(this.#read(`owner ${key}`)?.amount ?? 0n);
    const used = (isSecond ? [numbered, plain] : [plain]).find(
      (key) => this.#counter(key) !== undefined && (isSecond ? owner(key) === serial : owner(key) <= serial),
    );
    const key = used ?? (isSecond && this.#counter(plain) !== undefined ? numbered : plain);
    const enteredAt = (owner(key) === serial ? this.#read(`owner ${key}`)?.since : undefined) ?? NEVER;
    return { key, period, serial, isSecond, isUsed: used !== undefined, enteredAt };
  }

  /**
   * A subject stays in a period in which it has counted, even if the period's calendar has been replaced. It does not return
   * to a period that was running when it began to count in a later calendar.
   */
  #choosePeriod(base: string, eras: readonly Era[], time: number): Located {
    const running = this.#periodsAt(base, eras, time);
    const latest = running.at(-1);
    if (latest === undefined) throw new Error("a limit with periods has a calendar");
    const used = running.filter(({ isUsed }) => isUsed);
    const target =
      used.length === 0
        ? latest
        : used.reduceRight((later, earlier) => (later.enteredAt < earlier.period.until ? later : earlier));
    this.#note("checks in the period of an earlier calendar", target !== latest);
    this.#note("checks in a period whose name an earlier calendar had", target.isSecond);
    const isClaimed = used.length === 0 && (running.length > 1 || latest.isSecond);
    return isClaimed ? { ...target, claim: { amount: BigInt(target.serial), since: time } } : target;
  }

  #count({ key, period, claim }: Target, rule: Rule, hasPolicy: boolean): Account {
    const now = this.#now;
    const mayCap = this.hasBillingRecord && !hasPolicy;
    const periods = this.policies.get(key.split(":")[0] ?? "")?.periods.stored ?? [];
    const isOwned = mayCap && (this.isOwned(key) || [...periods].some((one) => one.key === key));
    const { max, windowMs, keepMs }: Partial<Rule> & Pick<Rule, "max"> = isOwned ? { max: rule.max } : rule;
    const found: Omit<Counter, "revision" | "ids"> = this.#counter(key) ?? { value: 0n };
    const outlastsWindow = mayCap && windowMs !== undefined && (found.expiry ?? 0) > now + windowMs;
    const isShortened = outlastsWindow && !this.hasFewerGuesses;
    this.#note("windows that kept a longer TTL", outlastsWindow && !isShortened);
    const stored = isShortened ? { ...found, expiry: undefined } : found;
    const storedOffset = (hasPolicy ? this.notes.get(`offset ${key}`)?.amount : undefined) ?? 0n;
    const newExpiry =
      period === undefined
        ? windowMs && now + windowMs
        : keepMs && (period.nominalUntil ?? period.until) + keepMs;
    const isEndless =
      !this.isLegacy &&
      windowMs !== undefined &&
      this.#counter(key) !== undefined &&
      stored.expiry === undefined;
    const account = (
      value: bigint,
      wantedOffset: bigint,
      shown?: { held: bigint; edit: Edit | undefined },
    ): Account => {
      const { held = sumHolds(stored), edit } = shown ?? {};
      const isWritten = isEndless || (shown === undefined ? value !== stored.value : edit !== undefined);
      const refundable = this.#refundable(value, held);
      const offset = least(wantedOffset, refundable);
      const expiry = stored.expiry ?? (isWritten ? newExpiry : undefined);
      const end = Math.min(expiry ?? NEVER, period?.until ?? NEVER);
      const resetAt = end !== NEVER ? end : value === 0n && windowMs !== undefined ? now : undefined;
      return {
        kind: period === undefined ? "a fixed window" : "a period",
        name: key,
        capacity: max,
        windowMs: period === undefined ? windowMs : period.until - period.from,
        resetAt,
        value,
        held,
        windowEnd: windowMs && (stored.expiry ?? newExpiry),
        isEndless,
        denominator: 1n,
        usedAt: (time) => (time === now || time < end ? value - offset : 0n),
        charge: (cost, elsewhere = 0n) =>
          account(
            cost > 0n ? value + cost : value - least(-cost, this.#refundable(value + elsewhere, held)),
            offset,
          ),
        // Holds stay in force.
        clear: () => account(value, most(0n, least(value, value - held))),
        showing: (amounts, change) => account(amounts.value, offset, { held: amounts.held, edit: change }),
        save: () => {
          if (offset !== storedOffset)
            this.#write(`offset ${key}`, offset === 0n ? now : (resetAt ?? EXPIRY_MS_MAX), {
              amount: offset,
            });
          if (!isWritten) return [];
          this.#note(isShortened ? "windows shortened" : "windows that got their TTL back", isEndless);
          if (claim !== undefined && period !== undefined)
            this.#write(`owner ${key}`, period.until + (keepMs ?? 400 * DAY_MS), {
              ...claim,
              end: period.until,
            });
          return [this.#counters.put(key, value, expiry, edit)];
        },
      };
    };
    return account(stored.value, storedOffset);
  }

  /** After a clock reset, the counts of a window that has not begun yet are ignored. */
  #sliding(name: string, rule: Rule & { windowMs: number }, note: Note | undefined): Account {
    const { max, windowMs } = rule;
    const now = this.#now;
    const windowAt = (time: number): number => Math.floor(time / windowMs);
    const counts = note !== undefined && windowAt(note.since) <= windowAt(now) ? note.counts : undefined;
    const count = (window: number): bigint => counts?.get(window) ?? 0n;
    const usedAt = (time: number): bigint =>
      count(windowAt(time)) * BigInt(windowMs) +
      count(windowAt(time) - 1) * BigInt(windowMs - (time % windowMs));
    const resetAt = firstTime(now, (time) => usedAt(time) === 0n) ?? NEVER;
    const window = windowAt(now);
    const withCounts = (current: bigint, previous: bigint): Account =>
      this.#sliding(name, rule, {
        since: now,
        until: NEVER,
        counts: new Map([
          [window, least(INT64_MAX, most(0n, current))],
          [window - 1, most(0n, previous)],
        ]),
      });
    return {
      kind: "a sliding window",
      name,
      capacity: max,
      windowMs,
      resetAt,
      denominator: BigInt(windowMs),
      usedAt,
      // A refund that exceeds the count of this window takes the rest from the previous window.
      charge: (cost) => withCounts(count(window) + cost, count(window - 1) + least(0n, count(window) + cost)),
      clear: () => withCounts(0n, 0n),
      save: () => this.#write(name, resetAt, { counts: counts ?? new Map() }),
    };
  }

  /** The sliding window of payload format 5. Even and odd windows each have a note. */
  #timed(name: string, { max, windowMs }: Rule & { windowMs: number }, even: Note | undefined): Account {
    const now = this.#now;
    const window = Math.floor(now / windowMs);
    const earlier =
      even?.counts && even.since < (window + 1) * windowMs ? spreadCounts(even.counts, windowMs) : [];
    const all = [...earlier, even?.calls, this.#read(`odd ${name}`)?.calls];
    const find = (number: number): Calls | undefined =>
      all.find((calls) => calls && costAfter(calls, 0) > 0n && Math.floor(calls.first / windowMs) === number);
    const write = (number: number, calls: Calls | undefined): [] =>
      this.#write(
        number % 2 === 0 ? name : `odd ${name}`,
        calls ? calls.last + windowMs : now,
        calls ? { calls } : {},
      );
    const account = (
      current: Calls | undefined,
      previous: Calls | undefined,
      writesBoth: boolean,
    ): Account => {
      const usedAt = (time: number): bigint =>
        costAfter(current, time - windowMs) + costAfter(previous, time - windowMs);
      const total = costAfter(current, 0);
      return {
        kind: "a sliding window",
        name,
        capacity: max,
        windowMs,
        resetAt: Math.max(now, ((current ?? previous)?.last ?? 0) + windowMs),
        denominator: 1n,
        usedAt,
        charge: (cost) =>
          total + cost < 0n
            ? account(undefined, withCall(previous, total + cost, now), true)
            : account(withCall(current, least(cost, INT64_MAX - total), now), previous, writesBoth),
        clear: () => account(undefined, undefined, true),
        save: () => [...write(window, current), ...(writesBoth ? write(window - 1, previous) : [])],
      };
    };
    return account(find(window), find(window - 1), even?.counts !== undefined);
  }

  /** In payload format 5, a bucket has drained faster whenever its limit was above the rate of its last counted call. */
  #refilled(limit: Limit, { max }: Rule, note: Note | undefined): Note | undefined {
    const now = this.#now;
    if (this.isLegacy || note === undefined || note.since > now) return note;
    const { since, rate = max, amount = 0n } = note;
    const dated =
      "policy" in limit
        ? this.policies.get(limit.policy)?.history.drained(limit.subject, rate, since, now)
        : undefined;
    const drained = dated ?? BigInt(now - since) * most(rate, max);
    this.#note("buckets drained at a raised rate", drained > BigInt(now - since) * rate);
    return { ...note, since: now, amount: amount - drained, rate: most(rate, max) };
  }

  /** The level falls at the rate of the last counted call. */
  #bucket(name: string, rule: Rule & { windowMs: number }, note: Note | undefined): Account {
    const { max, burst = max, windowMs } = rule;
    const now = this.#now;
    const { since = now, rate = max, amount = 0n } = note !== undefined && note.since <= now ? note : {};
    const denominator = BigInt(windowMs);
    const capacity = max === 0n ? 0n : burst;
    const full = capacity * denominator;
    const usedAt = (time: number): bigint => most(0n, amount - BigInt(time - since) * rate);
    const resetAt = firstTime(now, (time) => usedAt(time) === 0n) ?? NEVER;
    const withLevel = (level: bigint): Account =>
      this.#bucket(name, rule, { since: now, until: NEVER, amount: level, rate: max === 0n ? rate : max });
    return {
      kind: "a bucket",
      name,
      capacity,
      windowMs: max === 0n ? windowMs : firstTime(0, (ms) => BigInt(ms) * max >= full),
      resetAt,
      denominator,
      usedAt,
      // A bucket that is not enforced overflows.
      charge: (cost) => withLevel(least(usedAt(now) + cost * denominator, most(full, usedAt(now)))),
      owe: (cost) =>
        withLevel(least(usedAt(now) + cost * denominator, rate > 0n ? INT64_MAX * denominator : full)),
      clear: () => withLevel(0n),
      save: () => this.#write(name, resetAt, { amount: usedAt(now), rate }),
    };
  }

  #counter(key: string): Counter | undefined {
    const counter = this.#counters.get(key);
    return (counter?.expiry ?? NEVER) > this.#now ? counter : undefined;
  }

  #read(name: string): Note | undefined {
    const note = this.notes.get(name);
    return (note?.until ?? 0) > this.#now ? note : undefined;
  }

  #write(name: string, until: number, content: Partial<Note>): [] {
    if (until > this.#now) this.notes.set(name, { since: this.#now, ...content, until });
    else this.notes.delete(name);
    return [];
  }

  #note(name: LimiterCase, isReached: boolean = true): void {
    if (isReached) this.#reached(name);
  }
}

/** Whether the ID is recorded, or is held and the call would reserve it again. */
function isRepeat(id: OpenId | undefined, hold: Expiry | undefined): boolean {
  return id?.state === "recorded" || (id?.state === "held" && hold !== undefined);
}

function findAmount({ measure, account, limit }: Charge): bigint {
  return measuredAmount(measure, account, limit.cost);
}

function waitMs(charge: Charge, { hold }: CheckLimits, now: number): number | undefined {
  const { account, limit, id, measure } = charge;
  const { cost, at } = limit;
  const fits = (time: number, amount: bigint = cost): boolean =>
    account.usedAt(time) <=
    (account.capacity + (account.extraAt?.(time) ?? 0n) - amount) * account.denominator;
  const [beyond, settles] = [findAmount(charge) - (id?.hold?.hold?.by ?? 0n), id?.state === "held"];
  if (measure === "peak" && beyond === 0n) return 0;
  if (
    cost < 0n ||
    (settles && beyond <= 0n) ||
    fits(now, beyond + (charge.estimates?.sum ?? 0n)) ||
    account.fitsLate?.(beyond)
  )
    return 0;
  // An event stays in the period of its timestamp or its hold.
  const time =
    (settles && !hold) || (at !== undefined && account.kind === "a period")
      ? undefined
      : firstTime(now, fits);
  // Any estimate can be cancelled at any moment.
  if (time === now && charge.estimates !== undefined) return 1_000;
  return time === undefined ? undefined : time - now;
}

/** Keys with the same short hash share a tombstone, so a period that was never erased can get a suffix too. */
function tombstoneName(key: string): string {
  const [policy = "", subject = "", name = ""] = key.split(":");
  return `retired ${tombstoneKey({ policy: { name: policy } as never, subject }, name)}`;
}

function isEstimate({ intent }: Limit): boolean {
  return intent === "estimate";
}

/** The first ms from `start` on at which a condition holds that then keeps holding. */
function firstTime(start: number, holds: (time: number) => boolean): number | undefined {
  if (!holds(start + EXPIRY_MS_MAX)) return undefined;
  let [low, high] = [start, start];
  while (!holds(high)) [low, high] = [high + 1, 2 * high - start + 1];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function refusal(code: RefusalCode, position: number): Outcome {
  return { kind: "refused", code, detail: "", position, replayed: false };
}
