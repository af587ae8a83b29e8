/** Named labels and budgets in the naive model. It keeps no sums: each amount is recounted from the counter's events, holds and checks. */

import type {
  BudgetSettings,
  BudgetVerdict,
  CheckLimits,
  Labels,
  Limit,
  Notice,
  Verdict,
} from "../../../src/state-machine/index.ts";
import { most, type OpenId } from "./naive-account.ts";
import { type Counter, clamped } from "./naive-events.ts";
import type { NaivePeriod } from "./naive-periods.ts";

/** These rules need payload format 12. */
export const BUDGET_CASES = [
  "budgets stored",
  "budgets deleted",
  "budgets refused for a name that is not listed",
  "checks refused for a missing label",
  "checks without an event counted in a budget",
  "reservations counted in a budget",
  "checks refused by a label's budget",
  "checks refused by the total budget",
  "checks refused by a budget because of holds",
  "settlements that kept a label",
  "settlements that changed a label",
  "refunds to a budget",
  "usage above a budget",
  "resizes allowed by a budget",
  "resizes refused by a budget",
  "notices of a budget's threshold",
  "notices of a budget's refusal",
] as const;

/** The simulator reaches these too seldom to require them. */
export const RARE_BUDGET_CASES = [
  "checks refused by a budget whose name has left the list",
  "checks refused by a budget under a quota that is not enforced",
  "settlements refused by a budget",
  "settlements within their hold allowed above a budget",
  "rules in a request refused by a budget",
  "budgets adopted",
  "budgets erased",
  "labels refused by a measure",
  "notices of a budget repeated after a change",
] as const;

/** These rules need payload format 13. */
export const CAP_CASES = [
  "total budgets reported beside a tighter one",
  "resizes allowed by a quota",
  "resizes refused by a quota",
  "events refused for a missing label",
  "events that preceded the listing of a name",
  "repeats with another label refused",
] as const;

export type BudgetCase = (typeof BUDGET_CASES | typeof RARE_BUDGET_CASES | typeof CAP_CASES)[number];

const TOTAL = "total";

/** One part of a counter's value. */
interface Amount {
  readonly labels?: Labels | undefined;
  readonly by: bigint;
  /** The ID, if the amount is held. */
  readonly heldBy?: string | undefined;
}

type Usage = Readonly<Record<"used" | "held", bigint>>;

interface Budget extends BudgetSettings {
  /** The notices in the period of the latest one, since the budget was last changed. */
  readonly notified: Set<string>;
}

function nameOf(label: string): string {
  return label.split("=")[0] ?? "";
}

/** A later value of a name replaces an earlier one, and an empty value removes the name. */
export function mergeLabels(...lists: readonly (Labels | undefined)[]): Labels | undefined {
  const latest = new Map(lists.flatMap((labels) => labels ?? []).map((label) => [nameOf(label), label]));
  const labels = [...latest.keys()].sort().flatMap((name) => {
    const label = latest.get(name) ?? "";
    return label === `${name}=` ? [] : label;
  });
  return labels.length === 0 ? undefined : labels;
}

export function replacesLabel(held: Labels = [], given?: Labels): boolean {
  return held.some((label) => !mergeLabels(held, given)?.includes(label));
}

export function lacksName(listed: readonly string[] = [], given: Labels = []): boolean {
  return listed.some((name) => !given.map(nameOf).includes(name));
}

export function mayHaveBudget(name: string, listed: readonly string[] = []): boolean {
  return name === TOTAL || listed.includes(nameOf(name));
}

/** The last amount is the rest of the value, which increments and calls without labels have added. */
function listAmounts(counter: Counter | undefined): Amount[] {
  const { value = 0n, events = [], checks = [], holds = [] } = counter ?? {};
  const known: Amount[] = [
    ...events,
    ...checks,
    ...holds.map(({ labels, hold }) => ({ labels, by: hold?.by ?? 0n, heldBy: hold?.id })),
  ];
  return [...known, { by: known.reduce((rest, { by }) => rest - by, value) }];
}

function addUp(amounts: readonly Amount[], name: string): Usage {
  const usage = { used: 0n, held: 0n };
  for (const { labels, by, heldBy } of amounts)
    if (name === TOTAL || labels?.includes(name)) usage[heldBy === undefined ? "used" : "held"] += by;
  return usage;
}

export function countUsage(counter: Counter | undefined, name: string): Usage {
  return addUp(listAmounts(counter), name);
}

/** The recorded usage by the values of one name. The key `undefined` has the usage without that name. */
export function divideUsage(counter: Counter | undefined, name: string): Map<string | undefined, bigint> {
  const parts = new Map<string | undefined, bigint>();
  for (const { labels, by, heldBy } of listAmounts(counter)) {
    const value = labels?.find((label) => nameOf(label) === name)?.slice(name.length + 1);
    if (heldBy === undefined) parts.set(value, (parts.get(value) ?? 0n) + by);
  }
  return new Map([...parts].filter(([, used]) => used !== 0n));
}

/** A period's counter, before a call changes it. */
export interface BudgetedCounter {
  readonly key: string;
  readonly counter: Counter | undefined;
  /** Undefined if a rule in the request names a period that no call has stored. */
  readonly period: Pick<NaivePeriod, "from" | "until"> | undefined;
  readonly now: number;
}

interface Surroundings {
  readonly notices: Notice[];
  note(name: BudgetCase, isReached?: boolean): void;
}

/** The budgets of one policy. */
export class NaiveBudgets {
  /** By the subject, and then by the name. */
  readonly subjects: Map<string, Map<string, Budget>> = new Map();
  /** True once any subject has had a budget. */
  hadBudgets = false;
  /** When each name of the policy's list was listed, from payload format 13. */
  listedAt: Map<string, number> = new Map();
  readonly #world: Surroundings;
  readonly #everNotified = new Set<string>();

  constructor(world: Surroundings) {
    this.#world = world;
  }

  list(names: readonly string[] | undefined, time: number): void {
    this.listedAt = new Map(names?.map((name) => [name, this.listedAt.get(name) ?? time]));
  }

  find(subject: string, name: string): BudgetSettings | undefined {
    const budget = this.subjects.get(subject)?.get(name);
    return budget && { max: budget.max, notifyAt: budget.notifyAt };
  }

  put(subject: string, name: string, settings: BudgetSettings | undefined): void {
    const own = this.subjects.getOrInsert(subject, new Map());
    this.#world.note(settings === undefined ? "budgets deleted" : "budgets stored");
    this.hadBudgets = true;
    if (settings === undefined) own.delete(name);
    else own.set(name, { ...settings, notified: new Set() });
  }

  forget(subject: string): void {
    this.#world.note("budgets erased", Boolean(this.subjects.get(subject)?.size));
    this.subjects.delete(subject);
  }

  /** The budgets that a call with these labels meets. */
  open(target: BudgetedCounter, labels: Labels | undefined): MetBudgets {
    const own = this.subjects.get(target.key.split(":")[1] ?? "");
    const met = [TOTAL, ...(labels ?? [])].flatMap((name) => {
      const budget = own?.get(name);
      return budget === undefined ? [] : { name, ...budget };
    });
    const notify = (budget: NamedBudget, fields: NoticeFields, isDryRun: boolean): boolean =>
      this.#notify(target, budget, fields, isDryRun);
    return new MetBudgets(target, labels, met, { note: this.#world.note, notify });
  }

  /** Returns whether the notice is due. */
  #notify(
    { key, period, now: time }: BudgetedCounter,
    { name: budget, max, notified }: NamedBudget,
    fields: NoticeFields,
    isDryRun: boolean,
  ): boolean {
    const occasion = `${key} ${budget} ${fields.percent ?? "refused"}`;
    const isRunning = period !== undefined && period.from <= time && time < period.until;
    if (!isRunning || notified.has(occasion)) return false;
    if (isDryRun) return true;
    const { note, notices } = this.#world;
    note(fields.percent === undefined ? "notices of a budget's refusal" : "notices of a budget's threshold");
    note("notices of a budget repeated after a change", this.#everNotified.has(occasion));
    // Two periods run at once only if an increment names a period whose bounds are estimated.
    if (![...notified].every((earlier) => earlier.startsWith(`${key} `))) notified.clear();
    for (const occasions of [notified, this.#everNotified]) occasions.add(occasion);
    const [policy = "", subject = "", name = ""] = key.split(":");
    const absent = { percent: undefined, left: undefined, cost: undefined };
    notices.push({ time, policy, subject, name, max, budget, ...absent, ...fields });
    return true;
  }
}

type NamedBudget = Budget & { readonly name: string };
type NoticeFields = Pick<Notice, "used"> & Partial<Pick<Notice, "percent" | "left" | "cost">>;

interface Reporter extends Pick<Surroundings, "note"> {
  notify(budget: NamedBudget, fields: NoticeFields, isDryRun: boolean): boolean;
}

/** One call, and the budgets that it meets. */
export class MetBudgets {
  readonly labels: Labels | undefined;
  /** The budgets that have refused the call. */
  exceeded: readonly NamedBudget[] = [];
  readonly #target: BudgetedCounter;
  readonly #met: readonly NamedBudget[];
  readonly #reporter: Reporter;
  #amounts: readonly Amount[];

  constructor(
    target: BudgetedCounter,
    labels: Labels | undefined,
    met: readonly NamedBudget[],
    reporter: Reporter,
  ) {
    this.labels = labels;
    this.#target = target;
    this.#met = met;
    this.#reporter = reporter;
    this.#amounts = met.length === 0 ? [] : listAmounts(target.counter);
  }

  /** A budget refuses a check that would leave it overdrawn, unless the check only uses what its hold has in that budget. */
  check({ cost }: Limit, id: OpenId | undefined, { isUsage, resets }: CheckLimits): void {
    const { note } = this.#reporter;
    const after = this.#replace({ by: cost }, id?.name);
    const overdrawn = this.#met.filter((budget) => findLeft(after, budget) < 0n);
    note("usage above a budget", isUsage === true && cost > 0n && overdrawn.length > 0);
    if (isUsage || resets || cost < 0n) return;
    const isSettlement = id?.state === "held";
    this.exceeded = overdrawn.filter(
      (budget) => !isSettlement || findLeft(after, budget) < findLeft(this.#amounts, budget),
    );
    note(
      "settlements within their hold allowed above a budget",
      overdrawn.length > 0 && this.exceeded.length === 0,
    );
    note("settlements refused by a budget", isSettlement && this.exceeded.length > 0);
    for (const { name, max } of this.exceeded) {
      note(name === TOTAL ? "checks refused by the total budget" : "checks refused by a label's budget");
      note("checks refused by a budget because of holds", addUp(after, name).used <= max);
    }
  }

  /** Returns the budget that refuses the resize. */
  checkResize(id: string, by: bigint): BudgetVerdict | undefined {
    const after = this.#replace({ by, heldBy: id }, id);
    const raised = this.#met.filter((budget) => findLeft(after, budget) < findLeft(this.#amounts, budget));
    this.exceeded = raised.filter((budget) => findLeft(after, budget) < 0n);
    const isRefused = this.exceeded.length > 0;
    this.#reporter.note(`resizes ${isRefused ? "refused" : "allowed"} by a budget`, raised.length > 0);
    return isRefused ? this.#describeTightest() : undefined;
  }

  /** Counts the call in place of the hold that its ID has, for the verdict and the notices. */
  count(by: bigint, id: string | undefined, isHeld: boolean): void {
    const { note } = this.#reporter;
    this.#amounts = this.#replace({ by, heldBy: isHeld ? id : undefined }, id);
    if (this.#met.every(({ name }) => name === TOTAL)) return;
    note("checks without an event counted in a budget", id === undefined && by > 0n);
    note("reservations counted in a budget", isHeld);
    note("refunds to a budget", by < 0n);
  }

  reportThresholds(): void {
    for (const budget of this.#met) this.#reportThresholds(budget);
  }

  /** Returns whether a notice is due. Holds may end soon, and a call above the whole budget is a mistake. */
  reportRefusal(cost: bigint, isDryRun: boolean): boolean {
    const due = this.exceeded.filter((budget) => {
      const { used } = addUp(this.#amounts, budget.name);
      const left = most(0n, budget.max - used);
      if (cost <= left || (cost > budget.max && left > 0n)) return false;
      if (!this.#reporter.notify(budget, { used, cost, left }, true)) return false;
      if (isDryRun) return true;
      this.#reportThresholds(budget);
      return this.#reporter.notify(budget, { used, cost, left }, false);
    });
    return due.length > 0;
  }

  /** @param mayWait - false if the call stays in its period. */
  describe(verdict: Verdict, cost: bigint, mayWait: boolean): Verdict {
    const budget = this.#describeTightest();
    if (budget === undefined) return verdict;
    if (!budget.isExceeded) return { ...verdict, budget };
    const { now } = this.#target;
    const { resetAt = 0 } = verdict;
    const fitsNextPeriod = mayWait && this.exceeded.every((one) => cost <= one.max);
    const own = fitsNextPeriod && resetAt > now ? resetAt - now : undefined;
    const ofQuota = verdict.isEnforced ? verdict.retryAfterMs : 0;
    const retryAfterMs = own === undefined || ofQuota === undefined ? undefined : Math.max(own, ofQuota);
    return { ...verdict, budget, isExceeded: true, isEnforced: true, retryAfterMs };
  }

  describeTotal(): BudgetVerdict | undefined {
    const total = this.#met.find(({ name }) => name === TOTAL);
    return total && this.#describeBudget(total);
  }

  #describeTightest(): BudgetVerdict | undefined {
    const isExceeded = this.exceeded.length > 0;
    const [tightest] = (isExceeded ? this.exceeded : this.#met).toSorted((a, b) =>
      Number(findLeft(this.#amounts, a) - findLeft(this.#amounts, b)),
    );
    return tightest && this.#describeBudget(tightest);
  }

  #describeBudget(budget: NamedBudget): BudgetVerdict {
    const { name, max } = budget;
    const isExceeded = this.exceeded.includes(budget);
    const { used, held } = addUp(this.#amounts, name);
    return { name, max, used: clamped(used), held: clamped(held), isExceeded };
  }

  #reportThresholds(budget: NamedBudget): void {
    const { used } = addUp(this.#amounts, budget.name);
    for (const percent of budget.notifyAt ?? [])
      if (budget.max > 0n && 100n * used >= BigInt(percent) * budget.max)
        this.#reporter.notify(budget, { used, percent }, false);
  }

  #replace(amount: Amount, id: string | undefined): Amount[] {
    const others = this.#amounts.filter(({ heldBy }) => id === undefined || heldBy !== id);
    return [...others, { ...amount, labels: this.labels }];
  }
}

function findLeft(amounts: readonly Amount[], { name, max }: NamedBudget): bigint {
  const { used, held } = addUp(amounts, name);
  return max - used - held;
}
