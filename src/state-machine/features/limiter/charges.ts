/** Finds the rule of a limit, and the meter that it counts in. */

import { defined } from "../../../base/index.ts";
import { refuseType } from "../../storage/counter-rows/small-value.ts";
import { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { keyInPeriod } from "../../storage/periods/periods.ts";
import { isSubjectOutdated } from "../../storage/rules/ip-subjects.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import type { RuleRows } from "../../storage/rules/rule-rows.ts";
import { calendarSerial, NO_POLICY, POLICY_CHANGED } from "../../storage/rules/rules.ts";
import type { Override, PolicySettings, PolicySubject, Rule } from "../../storage/rules/types.ts";
import { eventsDropped } from "../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../storage/transaction/transaction.ts";
import { SubjectPeriods } from "../books/subject-periods.ts";
import type { LimitView } from "../books/view.ts";
import { DECREMENTED_PERIOD } from "../direct-writes/guards.ts";
import { refuseNameless } from "../events/event-rules.ts";
import { Block } from "./block.ts";
import { CallBudgets, usesLabels } from "./call-budgets.ts";
import { ESTIMATES_SUFFIX, withEstimates } from "./estimates.ts";
import { chooseCandidate, periodKeys } from "./legacy/period-target.ts";
import { WeightedWindow } from "./legacy/weighted-window.ts";
import { findEvent } from "./limit-events.ts";
import { lacksListedName, refuseEventWithoutLabel } from "./listed-labels.ts";
import { findQuotaMeter, refuseUndatedUsage } from "./measures.ts";
import type { OpenEvent } from "./meters.ts";
import { Bucket, CounterMeter, type CounterTarget, type Meter } from "./meters.ts";
import { PeriodCharge, type PeriodWrites } from "./period-charge.ts";
import { SlidingWindow } from "./sliding-window.ts";
import { SLOTS_SUFFIX, SlotMeter } from "./slots.ts";
import { type Limit, limitKey } from "./types.ts";

/** The last segment of the counter of a policy's fixed window. */
const WINDOW_SUFFIX = ":window";

const NEEDS_PERIODS: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "A timestamp can only select a period, and this limit has a window.",
};
const NO_REFUND: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "A concurrency limit takes no negative cost. Release the slot instead.",
};
export const NO_USAGE: CommandRefusal = {
  code: "INVALID_BODY",
  detail: "Usage is recorded in periods, and this policy has a window.",
};

const MISPLACED_EXCESS: CommandRefusal = {
  code: "INVALID_BODY",
  detail:
    "reserved needs a sliding window or a bucket, and an earlier event of the request that settles the same ID.",
};

export interface Charge extends PeriodWrites {
  readonly limit: Limit;
  readonly meter: Meter;
  isEnforced: boolean;
  /** Set if the limit has an event and a counter. */
  readonly event?: OpenEvent | undefined;
  /** Why the period takes no more usage. A duplicate is recognized nevertheless. */
  readonly lateness?: CommandRefusal | undefined;
  /** Set if the policy has `blockFor`. It applies only if the limit is enforced. */
  readonly block?: Block;
  /** Set if the counter is a period of a policy, and the policy or the call uses labels or budgets. */
  readonly budgets?: CallBudgets | undefined;
}

interface ChosenCounter extends Pick<Charge, "event" | "lateness">, PeriodWrites {
  readonly target: CounterTarget;
}

export interface FoundRule {
  readonly rule: Rule & Pick<PolicySettings, "maxOverage">;
  readonly isEnforced: boolean;
  /** Absent for a rule in the request. */
  readonly owner?: PolicySubject;
  readonly history?: LimitHistory | undefined;
}

export function hasPeriods({ periods, proposal }: Limit): boolean {
  return periods !== undefined || proposal !== undefined;
}

/** The keys of the counters that a limit may use. With a proposal, a stored period can have yet another key. */
export function counterKeys(limit: Limit): string[] {
  const key = limitKey(limit);
  if (limit.proposal !== undefined) return [keyInPeriod(key, limit.proposal)];
  if (limit.intent !== undefined) return [key + WINDOW_SUFFIX, key + ESTIMATES_SUFFIX];
  if (limit.periods === undefined) return ["policy" in limit ? key + WINDOW_SUFFIX : key];
  const { candidates, others = [] } = limit.periods;
  const keys: string[] = [];
  for (const period of candidates) keys.push(...periodKeys(key, period));
  for (const period of others) keys.push(...periodKeys(key, period));
  return keys;
}

/** Returns the rule of each event, or why the request is refused as a whole before any of its events is recorded. */
export function findUsageRules(
  view: LimitView,
  rules: RuleRows,
  limits: readonly Limit[],
): FoundRule[] | { readonly refusal: CommandRefusal; readonly position: number } {
  const usageRules: FoundRule[] = [];
  for (let position = 0; position < limits.length; position++) {
    const limit = limits[position] as Limit;
    const found = findRule(view, rules, limit);
    if ("code" in found) return { refusal: found, position };
    const { owner, rule } = found;
    const mayHaveHolds =
      view.behavior.holdsInWindows && (rule.algorithm === "fixed" || rule.algorithm === "concurrent");
    if (limit.reserved !== undefined) {
      const isFirst = limits.findIndex(({ event }) => event === limit.event) === position;
      if (mayHaveHolds || isFirst) return { refusal: MISPLACED_EXCESS, position };
    } else if (!hasPeriods(limit) && !mayHaveHolds && limit.intent === undefined)
      return { refusal: NO_USAGE, position };
    for (const proposal of [limit.proposal, limit.running])
      if (owner && proposal && !new SubjectPeriods(view, owner).adopt(proposal))
        return { refusal: POLICY_CHANGED, position };
    const incomplete = refuseIncomplete(view, limit, found);
    if (incomplete !== undefined) return { refusal: incomplete, position };
    usageRules.push(found);
  }
  return usageRules;
}

/** An event that lacks a field fails its whole request. As a conflict in a list it would get the HTTP status 200, and be overlooked. */
function refuseIncomplete(view: LimitView, limit: Limit, found: FoundRule): CommandRefusal | undefined {
  const policy = found.owner?.policy;
  if (policy === undefined) return undefined;
  const undated = refuseUndatedUsage(view.behavior, policy.settings.measure, limit);
  if (undated !== undefined) return undated;
  if (limit.cost === 0n || !lacksListedName(policy, limit)) return undefined;
  const charge = openMeter(view, limit, found);
  return refuseEventWithoutLabel(view, policy, limit, "code" in charge ? undefined : charge.event);
}

/** @param earlier - the limit's rule from {@link findUsageRules}. Its periods are not reused, because earlier events can change them. */
export function openCharge(
  view: LimitView,
  rules: RuleRows,
  limit: Limit,
  earlier?: FoundRule,
): Charge | CommandRefusal {
  const found = earlier !== undefined && isCurrent(earlier, rules) ? earlier : findRule(view, rules, limit);
  if ("code" in found) return found;
  const policy = found.owner?.policy;
  const opened = openMeter(view, limit, found);
  const mayHaveEstimates = policy?.settings.windowMs !== undefined && (policy.hasEstimates ?? limit.intent);
  const charge = mayHaveEstimates && !("code" in opened) ? withEstimates(view, policy, opened) : opened;
  const blockMs = policy?.settings.blockMs;
  if (blockMs === undefined || "code" in charge) return charge;
  return { block: new Block(view, limitKey(limit), blockMs), ...charge };
}

/** An event changes no override or plan, but the first period of a policy changes the policy's row. */
function isCurrent({ owner }: FoundRule, rules: RuleRows): boolean {
  return owner === undefined || rules.policy(owner.policy.name) === owner.policy;
}

function openMeter(view: LimitView, limit: Limit, found: FoundRule): Charge | CommandRefusal {
  const { rule, isEnforced } = found;
  if (!hasPeriods(limit) && limit.at !== undefined && limit.event === undefined) return NEEDS_PERIODS;
  if (rule.algorithm === "fixed") return openCounter(view, limit, found);
  if (rule.algorithm === "concurrent") return openSlots(view, limit, found);
  const key = limitKey(limit);
  const windowMs = defined(rule.windowMs, "limit: only a fixed limit lacks a window");
  const meter =
    rule.algorithm === "bucket"
      ? new Bucket(view, key, rule, windowMs, (since) => listRates(view, found, since))
      : new (view.behavior.slidesByCallTimes ? SlidingWindow : WeightedWindow)(view, key, rule.max, windowMs);
  return { limit, isEnforced, meter };
}

function isOutside(
  time: number,
  range: { readonly from: number; readonly until: number } | undefined,
): boolean {
  return range !== undefined && (time < range.from || time >= range.until);
}

function findRule(view: LimitView, rules: RuleRows, limit: Limit): FoundRule | CommandRefusal {
  const { time: now, behavior } = view;
  const { at: time = now, periods, proposal, running } = limit;
  if (!("policy" in limit))
    return isOutside(time, periods) ? POLICY_CHANGED : { rule: limit.rule, isEnforced: true };
  const policy = rules.policy(limit.policy);
  if (policy === undefined) return NO_POLICY;
  const { settings } = policy;
  if (isSubjectOutdated(settings, limit)) return POLICY_CHANGED;
  const { subject } = limit;
  const owner = { policy, subject };
  const override = findOverrideAt(rules, view.plans, owner, view);
  // The cluster version may have changed since the front end resolved the periods.
  const resolved = behavior.storesPeriods ? proposal : periods;
  const ofOtherVersion = behavior.storesPeriods ? periods : proposal;
  if (ofOtherVersion !== undefined || isOutside(time, resolved) || isOutside(now, running))
    return POLICY_CHANGED;
  if (resolved?.serial !== (settings.unit && calendarSerial(policy, override))) return POLICY_CHANGED;
  return findSubjectRule(view, owner, override);
}

/** Each setting comes from the subject's override, or else from its plan, or else from the policy. */
export function findSubjectRule(
  view: LimitView,
  owner: PolicySubject,
  override: Override | undefined,
): FoundRule & { readonly history: LimitHistory } {
  const { policy, subject } = owner;
  const { settings } = policy;
  const own = override?.settings;
  const planned = policy.plans ? view.plans.limit(policy, subject, view.time) : undefined;
  const rule =
    (own ?? planned) === undefined
      ? settings
      : {
          ...settings,
          max: own?.max ?? planned?.max ?? settings.max,
          burst: own?.burst ?? planned?.burst ?? settings.burst,
          maxOverage: own?.maxOverage ?? planned?.maxOverage ?? settings.maxOverage,
        };
  return {
    rule,
    isEnforced: own?.enforce ?? planned?.enforce ?? settings.enforce,
    owner,
    history: new LimitHistory(view, owner, override),
  };
}

function findMaxBefore(
  view: LimitView,
  { rule, history }: Pick<FoundRule, "rule" | "history">,
  time: number,
): bigint {
  return history === undefined || time > view.time ? rule.max : history.maxBefore(time);
}

/** A period that has ended keeps the `max` that it had last. */
export function ruleInPeriod(
  view: LimitView,
  rule: FoundRule["rule"],
  history: LimitHistory | undefined,
  period: CounterTarget["period"],
): FoundRule["rule"] {
  const max = findMaxBefore(view, { rule, history }, period?.until ?? Number.POSITIVE_INFINITY);
  return max === rule.max ? rule : { ...rule, max };
}

function listRates(view: LimitView, found: FoundRule, since: number): { since: number; max: bigint }[] {
  const changes = found.history?.changesBetween(since, view.time + 1) ?? [];
  return [since, ...changes].map((since) => ({ since, max: findMaxBefore(view, found, since + 1) }));
}

function openSlots(view: LimitView, limit: Limit, { rule, isEnforced }: FoundRule): Charge | CommandRefusal {
  const key = limitKey(limit) + SLOTS_SUFFIX;
  const { event: id, at } = limit;
  const refusal = limit.cost < 0n ? NO_REFUND : refuseType(view.small(key));
  if (refusal !== undefined) return refusal;
  const event =
    id === undefined
      ? undefined
      : findEvent(view, { id, given: at }, [{ key }], () => Number.POSITIVE_INFINITY).event;
  return { limit, isEnforced, meter: new SlotMeter(view, key, rule.max, event), event };
}

function openCounter(view: LimitView, limit: Limit, found: FoundRule): Charge | CommandRefusal {
  const chosen = chooseCounter(view, limit, found);
  if (chosen === undefined) return POLICY_CHANGED;
  const { target, event, adopt, needsReferral } = chosen;
  const { owner } = found;
  const { lateness, store, named }: Guarded =
    owner === undefined
      ? guardPolicyPeriod(view, limit, chosen)
      : { lateness: chosen.lateness ?? refuseSubject(view, owner, limit, event), store: chosen.store };
  const wrongType = refuseType(view.small(target.key));
  if (wrongType !== undefined) return wrongType;
  const { isEnforced } = found;
  // Only its policy may let a period expire.
  const keepsExpiry =
    owner === undefined && view.behavior.capsWindowExpiry && view.refuseWrite(target, "expire") !== undefined;
  const rule = keepsExpiry ? { ...found.rule, windowMs: undefined, keepMs: undefined } : found.rule;
  const history = target.period && found.history?.forPeriod(target.period);
  const dated = ruleInPeriod(view, rule, history, target.period);
  const { key, period } = target;
  const reservedAt = event?.state === "held" ? event.event?.at : undefined;
  const reserved = reservedAt === undefined ? undefined : event?.hold?.hold?.by;
  const meter =
    history !== undefined && isStored(period)
      ? new (findQuotaMeter(history.owner.policy.settings.measure))(
          view,
          { key, period, history, at: event?.at ?? limit.at ?? view.time, reservedAt, reserved },
          dated,
        )
      : new CounterMeter(view, target, dated, "policy" in limit);
  let budgets: CallBudgets | undefined;
  if (owner !== undefined && usesLabels(owner, limit) && isStored(period))
    budgets = new CallBudgets(view, { owner, period, meter, limit, event });
  else if (named?.policy.hasBudgets)
    budgets = new CallBudgets(view, {
      owner: named,
      period: view.periods.exactPeriod(named, named.name),
      meter,
      limit,
      event,
    });
  return { limit, meter, isEnforced, event, lateness, adopt, store, needsReferral, budgets };
}

interface Guarded extends Pick<Charge, "lateness" | "store"> {
  /** The period of a policy that a rule in the request names. */
  readonly named?: PeriodKey | undefined;
}

/** A rule in the request can name the counters of a policy. It then follows the rules for increments, but must fit the budgets. */
function guardPolicyPeriod(view: LimitView, { cost, at }: Limit, chosen: ChosenCounter): Guarded {
  const { key } = chosen.target;
  const counter = view.counter(key);
  const closed = view.refuseWrite({ key, exists: counter !== undefined }, "count");
  if (closed !== undefined) return { lateness: closed };
  if (chosen.event?.state === "free" && view.hasDroppedEvents(key)) return { lateness: eventsDropped(key) };
  if (!view.isPeriod(key)) return chosen;
  const { value = 0n, held = 0n } = counter ?? {};
  return {
    lateness: cost < 0n ? DECREMENTED_PERIOD : chosen.lateness,
    named: view.splitKey(key),
    store(writer) {
      if (counter === undefined) writer.beginPeriod(key);
      writer.noteUsage(key, value - held, chosen.event?.at ?? at);
    },
  };
}

/** A policy with `lateEvents` is invoiced, so it takes no new usage for a subject that cannot be erased. */
function refuseSubject(
  { behavior }: LimitView,
  { policy, subject }: PolicySubject,
  { cost }: Limit,
  event: OpenEvent | undefined,
): CommandRefusal | undefined {
  const isNew = event === undefined ? cost > 0n : event.state === "free";
  return isNew && policy.settings.lateMs !== undefined && behavior.checksLikeUsage
    ? refuseNameless(subject)
    : undefined;
}

function isStored(period: CounterTarget["period"]): period is StoredPeriod {
  return period !== undefined && "hasLedger" in period;
}

function chooseCounter(view: LimitView, limit: Limit, { rule, owner }: FoundRule): ChosenCounter | undefined {
  const { proposal, periods, event: id, at } = limit;
  if (owner !== undefined && proposal !== undefined)
    return new PeriodCharge(view, owner, limit).open(proposal);
  if (periods !== undefined)
    return chooseCandidate(view, limit, periods, {
      keepMs: rule.keepMs,
      closings: owner?.policy.closings ?? [],
    });
  const target = { key: limitKey(limit) + (owner === undefined ? "" : WINDOW_SUFFIX) };
  return id === undefined
    ? { target }
    : findEvent(view, { id, given: at }, [target], () => Number.POSITIVE_INFINITY);
}
