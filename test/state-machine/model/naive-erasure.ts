/**
 * Erasures and new expiries in the naive model. An erasure deletes the subject from every list of the model, so nothing is left that
 * could treat the name differently from a new one. The model counts only periods toward the limit of a step, so a history must not
 * reach that limit with other items. test/state-machine/features/erasure/interrupted.slow.test.ts does.
 *
 * Two rare histories fail although the product is right. A step that stops after a period keeps that period's referrals, which the
 * model forgets. And a lone step for the plan changes the limit of closed periods, which `PlanAudit` reports.
 */

import type { ApplyExpiry } from "../../../src/state-machine/features/billing/apply-expiry.ts";
import type { Erase, StepResult } from "../../../src/state-machine/features/erasure/step.ts";
import type { Notice } from "../../../src/state-machine/index.ts";
import { PERIOD_UNITS } from "../../../src/state-machine/storage/periods/periods.ts";
import type { LimiterCounters } from "./naive-account.ts";
import type { Policy } from "./naive-assignments.ts";
import type { NaiveDrops } from "./naive-drops.ts";
import type { NaivePeriod } from "./naive-periods.ts";
import { type NaivePlans, takeDue } from "./naive-plans.ts";

export const ERASURE_CASES = [
  "periods erased",
  "periods erased without force",
  "periods of a deleted policy erased",
  "counters without a period erased",
  "windows, buckets or blocks erased",
  "grants erased",
  "overrides erased",
  "plans erased",
  "notices blanked",
  "partial steps",
  "steps stopped by a plan",
  "steps stopped by a grant",
  "steps stopped by a counter",
  "erased names avoided",
  "expiries changed",
  "counters removed by a new expiry",
] as const;

export type ErasureCase = (typeof ERASURE_CASES)[number];

/** A period with a counter that an unforced step has removed. */
export interface ErasedPeriod {
  readonly key: string;
  readonly value: bigint;
}

interface Surroundings {
  readonly counters: LimiterCounters;
  readonly policies: ReadonlyMap<string, Policy>;
  readonly deleted: ReadonlyMap<string, Policy>;
  readonly plans: NaivePlans;
  readonly drops: NaiveDrops;
  readonly notes: Map<string, unknown>;
  readonly notices: Notice[];
  /** The timers of the periods that no policy has adopted, with the keys of their counters. */
  readonly orphanedTimers: { readonly key: string; readonly at: number }[];
  nextSerial(): number;
  /** Keeps the name of an erased period from being used again. */
  retire(period: NaivePeriod, policy: Policy): void;
  note(name: ErasureCase, isReached?: boolean): void;
}

const STEP_PERIODS = 200;
const NEVER = Number.POSITIVE_INFINITY;

/** The model's name for a row of limiter state. */
function nameNote(state: string): string {
  const [key, kind = ""] = state.split("\u0001");
  return `${kind.replace(/^(.*) odd$/, "odd $1").replace("claim", "owner")} ${key}`;
}

export class NaiveErasure {
  readonly unforced: ErasedPeriod[] = [];
  /** The subjects that a step has named. */
  readonly subjects: Set<string> = new Set();
  readonly #world: Surroundings;

  constructor(world: Surroundings) {
    this.#world = world;
  }

  erase(step: Erase, now: number): StepResult {
    const { plans, policies, deleted, note } = this.#world;
    const { subject, policy: name, revision } = step;
    this.subjects.add(subject);
    const live = policies.get(name ?? "");
    const { plan, next } = takeDue(plans.subjects.get(subject) ?? {}, now);
    if (revision !== undefined && (plan ?? next?.plan) !== undefined) return this.#stop("a plan");
    if (revision !== undefined && live?.credits.hasLiveGrants(now, subject)) return this.#stop("a grant");
    if (name === undefined) return this.#erasePlan(subject);
    let periodsLeft = STEP_PERIODS;
    for (const policy of [live, ...PERIOD_UNITS.map((unit) => deleted.get(`${name} ${unit}`))]) {
      if (policy === undefined) continue;
      const periods = [...policy.periods.stored].filter(({ base }) => base === `${name}:${subject}`);
      for (const period of periods.sort((a, b) => (a.key < b.key ? -1 : 1))) {
        const { key } = period;
        const value = this.#world.counters.get(key)?.value;
        if (!this.#removeCounter(key, revision)) return this.#stop("a counter");
        if (revision !== undefined && value !== undefined) this.unforced.push({ key, value });
        policy.periods.stored.delete(period);
        policy.credits.forgetPeriod(key);
        this.#world.retire(period, policy);
        note(policy === live ? "periods erased" : "periods of a deleted policy erased");
        note("periods erased without force", revision !== undefined && value !== undefined);
        note("partial steps", --periodsLeft === 0);
        if (periodsLeft === 0) return "partial";
      }
      this.#eraseRules(policy, subject);
      if (policy === live) this.#outdateCalendars(policy);
    }
    return this.#eraseListed(step);
  }

  /** Returns the numbers of updated and of removed periods, and of those that drop their events, if any. */
  applyExpiry(
    { policy: name, periods: listed, dropsEvents }: Omit<ApplyExpiry, "kind">,
    policy: Policy,
    now: number,
  ): [number, number, ...number[]] {
    const { counters, note } = this.#world;
    let [updated, removed, dropped] = [0, 0, 0];
    for (const { subject, name: periodName, inferred } of listed) {
      const [base, key] = [`${name}:${subject}`, `${name}:${subject}:${periodName}`];
      const counter = counters.get(key);
      const period = policy.periods.findOrAdopt(base, key, counter && inferred, now);
      if (period === undefined || (!counter && (period.hasExpired || period.expiry <= now))) continue;
      const expiry = period.nominalUntil + (policy.settings.keepMs ?? NEVER);
      const ofEvents = dropsEvents && counter && expiry > now && this.#world.drops.apply(policy, period, now);
      if (ofEvents === "dropped") dropped++;
      if (ofEvents === "updated") updated++;
      if (counter && expiry <= now) {
        counters.remove(key);
        removed++;
      } else if (counter && expiry !== (counter.expiry ?? NEVER)) {
        counters.put(key, counter.value, expiry === NEVER ? undefined : expiry);
        if (!ofEvents) updated++;
      }
      if (period.hasExpired || expiry !== period.expiry || expiry <= now) period.sweepAt = expiry;
      Object.assign(period, { expiry, hasExpired: false, hadCounter: period.hadCounter || Boolean(counter) });
      if (expiry <= now) policy.periods.sweep(now, key);
    }
    note("expiries changed", updated > 0);
    note("counters removed by a new expiry", removed > 0);
    return dropped === 0 ? [updated, removed] : [updated, removed, dropped];
  }

  #stop(reason: "a plan" | "a grant" | "a counter"): StepResult {
    this.#world.note(`steps stopped by ${reason}`);
    return "active";
  }

  /** Returns false if the counter has changed after `revision`. */
  #removeCounter(key: string, revision: number = NEVER): boolean {
    const { counters } = this.#world;
    if ((counters.get(key)?.revision ?? 0) > revision) return false;
    counters.remove(key);
    return true;
  }

  #eraseRules(policy: Policy, subject: string): void {
    const { note } = this.#world;
    note("grants erased", policy.credits.grants(subject).length > 0);
    policy.credits.forgetSubject(subject);
    policy.history.forget(subject);
    policy.budgets.forget(subject);
    note("overrides erased", policy.overrides.delete(subject));
    policy.assigned.delete(subject);
    policy.restarts.delete(subject);
    const own = policy.changes.filter((change) => change.subject === subject);
    if (own.length > 0) policy.hadCalendars = true;
    if (own.some(({ serial }) => serial === (policy.erased ?? NEVER) + 1)) policy.erased = undefined;
    policy.changes.splice(0, NEVER, ...policy.changes.filter((change) => !own.includes(change)));
  }

  #eraseListed({ subject, revision, counters, states, notices: serials }: Erase): StepResult {
    const { notes, notices, orphanedTimers, note } = this.#world;
    for (const key of counters) {
      const exists = this.#world.counters.get(key) !== undefined;
      if (!this.#removeCounter(key, revision)) return this.#stop("a counter");
      note("counters without a period erased", exists);
    }
    for (const state of states) {
      note("windows, buckets or blocks erased", notes.delete(nameNote(state)));
      if (state.startsWith("\u0007")) this.#world.drops.timers.delete(state.slice(1));
      const timer = state.replace(/:\d+:/, ":");
      const index = orphanedTimers.findIndex(({ key, at }) => at < NEVER && `\u0002${key}` === timer);
      if (index >= 0) orphanedTimers.splice(index, 1);
    }
    for (const serial of serials) {
      const notice = notices[serial - 1];
      if (notice?.subject !== subject) continue;
      const empty = { policy: "", subject: "", name: "", used: 0n, max: 0n };
      notices[serial - 1] = {
        time: notice.time,
        ...empty,
        percent: undefined,
        left: undefined,
        cost: undefined,
      };
      note("notices blanked");
    }
    return "complete";
  }

  #erasePlan(subject: string): StepResult {
    const { plans, policies, note } = this.#world;
    const { plan, next } = plans.subjects.get(subject) ?? {};
    for (const name of new Set([plan, next?.plan].flatMap((one) => plans.policiesOf(one))))
      this.#outdateCalendars(policies.get(name) as Policy);
    note("plans erased", plan !== undefined);
    plans.forget(subject);
    return "complete";
  }

  /** The serials appear in commands and grants, so the model must take the same ones as the product. */
  #outdateCalendars(policy: Policy): void {
    const { changes, resetSerial, replanned, erased = 0, hadCalendars } = policy;
    if (!hadCalendars && !replanned && changes.every(({ subject }) => subject === undefined)) return;
    const shared = changes.findLast(({ subject }) => subject === undefined)?.serial ?? 0;
    if (erased > Math.max(shared, resetSerial, replanned?.serial ?? 0)) return;
    this.#world.nextSerial();
    policy.erased = this.#world.nextSerial();
  }
}
