/**
 * No allowed check or resize takes a budget above its `max`. This checker shares nothing with the model, and reads no amount from a
 * verdict's `budget`. It adds up the calls in the log, and leaves out what it cannot be sure of, so its sums are never too high.
 */

import {
  type Change,
  type CheckLimits,
  changesOf,
  type Limit,
  type Operation,
  type Outcome,
  type Payload,
  type Verdict,
} from "../../../src/state-machine/index.ts";
import { Violation } from "../engine/violation.ts";
import type { Execution } from "./reference.ts";

export const BUDGET_EVENTS = ["checks that filled a budget", "resizes within a budget"] as const;

type Saw = (name: (typeof BUDGET_EVENTS)[number]) => void;

interface Amount {
  readonly key: string;
  readonly id: string | undefined;
  /** The names of the budgets in which it counts. */
  readonly names: readonly string[];
  readonly by: bigint;
  /** Set for a hold. Its period may close after this time, which ends the hold. */
  readonly heldUntil?: number | undefined;
}

function nameOf(label: string): string {
  return label.split("=")[0] ?? "";
}

class BudgetLedger {
  readonly #saw: Saw;
  /** By the policy, the subject and the name. */
  readonly #budgets = new Map<string, bigint>();
  /** The policies and subjects that an erasure has named. */
  readonly #erased = new Set<string>();
  /** Includes the holds that may have expired, because a settlement keeps their labels if they have not. */
  #amounts: Amount[] = [];
  #time = 0;

  constructor(saw: Saw) {
    this.#saw = saw;
  }

  advance(time: number): void {
    this.#time = Math.max(this.#time, time);
  }

  apply(operation: Operation, outcome: Outcome): void {
    if (outcome.kind === "refused" || outcome.replayed) return;
    if (operation.kind === "limit") this.#check(operation, outcome);
    else if (operation.kind === "erase") this.#erased.add(`${operation.policy}:${operation.subject}`);
    else if (operation.kind === "budget") {
      const id = `${operation.policy}:${operation.subject} ${operation.name}`;
      if (operation.settings === undefined) this.#budgets.delete(id);
      else this.#budgets.set(id, operation.settings.max);
    } else if (operation.kind === "policy" && (operation.settings ?? operation.patch) === undefined) {
      for (const id of this.#budgets.keys())
        if (id.startsWith(`${operation.name}:`)) this.#budgets.delete(id);
    } else for (const change of changesOf(operation)) this.#change(change);
  }

  #check(check: CheckLimits, outcome: Outcome & { kind: "done" }): void {
    const { verdicts = [], parts = [] } = outcome;
    for (const [at, part] of parts.entries())
      this.apply({ ...check, limits: check.limits.slice(at, at + 1) }, part);
    if (check.change || verdicts.some(({ isExceeded, isEnforced }) => isExceeded && isEnforced)) return;
    for (const [at, verdict] of verdicts.entries()) this.#count(check, check.limits[at] as Limit, verdict);
  }

  #count({ hold, isUsage }: CheckLimits, limit: Limit, { counter: key, event, resetAt = 0 }: Verdict): void {
    if (key === undefined || (limit.event !== undefined && event?.isDuplicate !== false)) return;
    const given = ("policy" in limit && limit.labels) || [];
    const earlier = this.#take(key, limit.event);
    const isHeld = earlier !== undefined && this.#counts(earlier);
    const kept = (earlier?.names ?? []).filter((name) => !given.map(nameOf).includes(nameOf(name)));
    const by = event?.by ?? limit.cost;
    // If the hold may have expired, only a refund is taken to have its labels.
    const names = [...new Set(["total", ...(isHeld || by < 0n ? kept : []), ...given])];
    const expiry = hold && ("at" in hold ? hold.at : this.#time + hold.afterMs);
    const heldUntil = event?.isHeld ? Math.min(expiry ?? 0, resetAt) : undefined;
    const amount = { key, id: limit.event, names, by, heldUntil };
    this.#amounts.push(amount);
    if (!isUsage && this.#require(amount, earlier).includes(0n)) this.#saw("checks that filled a budget");
  }

  #change(change: Change): void {
    const id = change.kind === "add" ? change.once : "id" in change ? change.id : undefined;
    const earlier = this.#take(change.key, id);
    if (earlier === undefined) return;
    if (change.kind === "resolveHold" && change.confirms)
      this.#amounts.push({ ...earlier, by: change.by ?? earlier.by, heldUntil: undefined });
    if (change.kind !== "resizeHold") return;
    const resized = { ...earlier, by: change.by };
    this.#amounts.push(resized);
    if (this.#require(resized, earlier).length > 0) this.#saw("resizes within a budget");
  }

  /** Removes the hold of an ID. */
  #take(key: string, id: string | undefined): Amount | undefined {
    const found = this.#amounts.find(
      (one) => one.key === key && one.id === id && one.heldUntil !== undefined,
    );
    this.#amounts = this.#amounts.filter((one) => one !== found);
    return found;
  }

  #counts({ heldUntil = Number.POSITIVE_INFINITY }: Amount): boolean {
    return this.#time < heldUntil;
  }

  /** Returns what is left of each budget that the amount has raised. */
  #require(amount: Amount, replaced: Amount | undefined): bigint[] {
    const owner = amount.key.slice(0, amount.key.lastIndexOf(":"));
    const counted = this.#amounts.filter(
      (one) => one === amount || (one.key === amount.key && this.#counts(one)),
    );
    return amount.names.flatMap((name) => {
      const max = this.#erased.has(owner) ? undefined : this.#budgets.get(`${owner} ${name}`);
      if (max === undefined || amount.by <= (replaced?.names.includes(name) ? replaced.by : 0n)) return [];
      const left = counted.reduce((rest, { names, by }) => (names.includes(name) ? rest - by : rest), max);
      if (left < 0n)
        throw new Violation(
          "no check exceeds a budget",
          `${name} of ${amount.key} has ${max - left} of ${max}`,
        );
      return left;
    });
  }
}

/** The returned function takes each committed entry with commands, in order. */
export function budgetsHold(
  saw: Saw,
): (payload: Pick<Payload, "time">, executions: readonly Pick<Execution, "command" | "outcome">[]) => void {
  const ledger = new BudgetLedger(saw);
  return ({ time = 0 }, executions) => {
    ledger.advance(time);
    for (const { command, outcome } of executions) ledger.apply(command.operation, outcome);
  };
}
