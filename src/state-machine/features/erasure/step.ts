/**
 * One step of a subject's erasure. No row marks the subject, so any command can follow a step, and each step must leave a valid
 * state. A row is therefore removed only after the rows that refer to it, and each step starts from the top.
 */

import { defined } from "../../../base/index.ts";
import { PERIODS, type PeriodRows } from "../../storage/period-rows/period-rows.ts";
import { ASSIGNMENT_SET, periodId, subjectSeries, tombstoneKey } from "../../storage/period-rows/row-ids.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { PERIOD_UNITS } from "../../storage/periods/periods.ts";
import { lineageSet, longestPeriodMs } from "../../storage/rules/past.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { assignmentAt } from "../../storage/rules/plan-types.ts";
import { RULES, type RuleRows } from "../../storage/rules/rule-rows.ts";
import { calendarSerial, nextStamp } from "../../storage/rules/rules.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { LIMIT_STATES } from "../../storage/working-set/limit-state-rows.ts";
import { isLive, OpenAccount } from "../books/account.ts";
import { liveState, putState, removeState } from "../books/limit-states.ts";
import { blankNotice } from "../books/notices.ts";
import { removePeriod } from "../books/period-writes.ts";
import { periodKey } from "../books/subject-periods.ts";
import { eraseChanges, recordChange } from "../changes/records.ts";
import { hasAdoptionBegun } from "../limiter/adoption.ts";
import { putAssignment, storeScheduledChange } from "../plans/assignments.ts";
import { listPolicies } from "../plans/plan-changes.ts";

/** A step removes at most this many items, and each of its lists has at most as many. It must be the same on all nodes. */
export const ERASED_ITEMS_MAX = 200;

/** A subject's data in the live and deleted policies of one name, or its plan. */
export interface SubjectPart {
  /** Escaped, and not empty. */
  readonly subject: string;
  /** Undefined selects the subject's assignment, its history of plans, and its records in the history of changes. */
  readonly policy: string | undefined;
  /* A scan has found these items. The state machine cannot list them, because the result would depend on its flushes. */
  readonly counters: readonly string[];
  /** Keys of `limit_states`. */
  readonly states: readonly string[];
  /** The sets of periods, with their ledgers, draws and referrals. */
  readonly sets: readonly string[];
  readonly notices: readonly number[];
}

export interface Erase extends SubjectPart {
  readonly kind: "erase";
  /** The step stops at a plan, a live grant, or a counter that has changed after this revision. Undefined forces the step. */
  readonly revision: number | undefined;
}

/** `partial`: the step has reached `ERASED_ITEMS_MAX`, and must be repeated. `active`: it has stopped (see `Erase.revision`). */
export type StepResult = "complete" | "partial" | "active";

export class EraseStep {
  readonly #transaction: Transaction;
  readonly #operation: Erase;
  readonly #rows: PeriodRows;
  readonly #rules: RuleRows;
  #itemsLeft: number = ERASED_ITEMS_MAX;
  #isActive = false;

  constructor(transaction: Transaction, operation: Erase) {
    this.#transaction = transaction;
    this.#operation = operation;
    this.#rows = transaction.workingSet.rows(PERIODS);
    this.#rules = transaction.workingSet.rows(RULES);
  }

  run(): StepResult {
    const { subject, policy, revision } = this.#operation;
    // A late timer would store calendars after this step has removed them, and front ends may have derived those already.
    storeScheduledChange(this.#transaction, subject);
    if (revision !== undefined && (this.#hasPlan() || this.#hasCredit())) return "active";
    const { totals } = this.#transaction;
    const before = { ...totals };
    if (policy === undefined) this.#removePlan();
    else this.#removeFromPolicy(policy);
    // A counter leaves the digest only at the end of the entry, but takes a revision now.
    if (totals.digest !== before.digest || totals.revision !== before.revision) this.#record();
    if (this.#isActive) return "active";
    return this.#hasStopped ? "partial" : "complete";
  }

  /** An unfinished erasure shows in the subject's history. The last step removes that history, and leaves a record without the name. */
  #record(): void {
    const { subject, policy, revision } = this.#operation;
    recordChange(this.#transaction, {
      kind: "erasure",
      policies: policy === undefined ? [] : [policy],
      subject: policy === undefined && !this.#hasStopped ? undefined : subject,
      after: { isForced: revision === undefined || undefined },
    });
  }

  get #hasStopped(): boolean {
    return this.#isActive || this.#itemsLeft <= 0;
  }

  #hasPlan(): boolean {
    const { workingSet, totals } = this.#transaction;
    const { plan, next } = assignmentAt(
      workingSet.rows(PLANS).assignment(this.#operation.subject),
      totals.time,
    );
    return (plan ?? next?.plan) !== undefined;
  }

  #hasCredit(): boolean {
    const { policy: name = "", subject } = this.#operation;
    const policy = this.#rules.policy(name);
    const grants = policy === undefined ? [] : new OpenAccount(this.#rows, { policy, subject }).grants;
    return grants.some((grant) => isLive(grant, this.#transaction.totals.time));
  }

  #removeFromPolicy(name: string): void {
    const deleted = PERIOD_UNITS.map((unit) => this.#rules.deletedPolicy(name, unit));
    for (const policy of [this.#rules.policy(name), ...deleted]) {
      if (policy === undefined) continue;
      const owner = { policy, subject: this.#operation.subject };
      this.#removePeriods(owner);
      if (!this.#hasStopped) this.#removeGrantsAndSeries(owner);
      if (!this.#hasStopped && policy.hasBudgets) this.#removeBudgets(owner);
      if (this.#hasStopped) return;
      this.#removeOverride(owner);
    }
    this.#removeListed();
  }

  /** The policy's past stays as it is. It would refuse the late events of other subjects, and warn the invoice job. */
  #removePeriods(owner: PolicySubject): void {
    const prefix = periodId(owner.subject, "");
    for (const id of this.#listIds(lineageSet(owner.policy), prefix)) {
      const period = defined(
        this.#rows.period(owner, id.slice(prefix.length)),
        "erase: a listed period exists",
      );
      this.#removeCounter(periodKey(owner, period.name));
      if (this.#isActive) return;
      removePeriod(this.#transaction, owner, period);
      if (this.#transaction.behavior.retiresErasedNames) this.#retireName(owner, period);
      this.#itemsLeft--;
    }
  }

  /** A customer who returns while the period could still count usage must not get its key, which is an invoice's number. */
  #retireName(owner: PolicySubject, { name, from }: StoredPeriod): void {
    const key = tombstoneKey(owner, name);
    const until = from + longestPeriodMs(owner.policy) + (owner.policy.settings.lateMs ?? 0);
    // Another name may have the same hash.
    const at = Math.max(until, liveState(this.#transaction.workingSet, key, 0)?.at ?? 0);
    putState(this.#transaction, { key, since: 0, used: 0n, rest: 0n, at });
  }

  #removeGrantsAndSeries(owner: PolicySubject): void {
    const account = new OpenAccount(this.#rows, owner);
    account.clear();
    account.store({ putRow: (...row) => this.#rows.replace(this.#transaction.totals, ...row) });
    this.#removeRows(lineageSet(owner.policy));
  }

  #removeBudgets(owner: PolicySubject): void {
    const budgets = this.#rows.budgets.list(owner, "", this.#itemsLeft);
    for (const { name } of budgets) this.#rows.putBudget(this.#transaction.totals, owner, name, undefined);
    this.#itemsLeft -= budgets.length;
  }

  #removeOverride(owner: PolicySubject): void {
    const { totals } = this.#transaction;
    const { policy, subject } = owner;
    const { settings, calendars = [] } = this.#rules.override(policy, subject) ?? {};
    this.#rules.putOverride(totals, owner, undefined);
    const recounted = { ...policy, overrides: policy.overrides - 1 };
    if (this.#rules.policy(policy.name) !== policy) {
      if (settings && hasAdoptionBegun(this.#rows, policy)) this.#rules.putDeletedPolicy(totals, recounted);
      return;
    }
    if (settings) this.#rules.putPolicy(totals, policy.name, recounted);
    // A returning subject could derive the same serial for another calendar.
    const isDerived = calendars.some(({ serial }) => serial - 1 === policy.erased);
    this.#outdateCalendars(policy.name, isDerived);
  }

  /** No period refers to these items now. An item that is gone costs nothing, so that a repeated step makes progress. */
  #removeListed(): void {
    const { workingSet, totals } = this.#transaction;
    const { subject, counters, states, sets, notices } = this.#operation;
    const removeEach = <Item>(items: readonly Item[], remove: (item: Item) => number | boolean): void => {
      for (const item of items) if (!this.#hasStopped) this.#itemsLeft -= Number(remove(item));
    };
    removeEach(counters, (key) => this.#removeCounter(key));
    removeEach(states, (key) => {
      const row = workingSet.rows(LIMIT_STATES).get(key);
      if (row !== undefined) removeState(this.#transaction, row);
      return row !== undefined;
    });
    // Background work must not remove a set, because a returning customer gets the same names.
    removeEach(sets, (set) => this.#rows.removeLowest(totals, set, this.#itemsLeft));
    removeEach(notices, (serial) => blankNotice(this.#transaction, serial, subject));
  }

  #removePlan(): void {
    const { subject } = this.#operation;
    const plans = this.#transaction.workingSet.rows(PLANS);
    const { plan, next } = plans.assignment(subject);
    for (const name of listPolicies(plans.plan(plan)?.limits, plans.plan(next?.plan)?.limits))
      this.#outdateCalendars(name);
    putAssignment(this.#transaction, subject, {});
    this.#removeRows(ASSIGNMENT_SET);
    if (!this.#hasStopped) this.#itemsLeft -= eraseChanges(this.#transaction, subject, this.#itemsLeft);
  }

  /** Stores `Policy.erased`. Each new value costs the policy's other subjects a retry, so a value stays while it is the latest serial. */
  #outdateCalendars(name: string, mustRenew: boolean = false): void {
    const { totals } = this.#transaction;
    const policy = this.#rules.policy(name);
    if (!policy?.hasSubjectCalendars) return;
    if (!mustRenew && calendarSerial(policy, undefined) === policy.erased) return;
    // `scheduledStamp` may have given the next serial to a calendar.
    totals.ruleChanges = nextStamp(totals).serial + 1;
    this.#rules.putPolicy(totals, name, { ...policy, erased: totals.ruleChanges });
  }

  /** Returns whether it has removed a counter. Background work removes the counter's events and IDs. */
  #removeCounter(key: string): boolean {
    const { writeSet, totals } = this.#transaction;
    const counter = writeSet.at(key);
    if (!counter.exists) return false;
    this.#isActive = counter.revision > (this.#operation.revision ?? counter.revision);
    if (!this.#isActive) writeSet.remove(counter, ++totals.revision);
    return !this.#isActive;
  }

  /** Removes the lowest IDs first. A series' length sorts before its changes, so the series is empty before it has a gap. */
  #removeRows(set: string): void {
    const { subject } = this.#operation;
    const ids = this.#listIds(set, `${subject}:`);
    for (const id of ids) this.#rows.replace(this.#transaction.totals, set, id, undefined);
    this.#rows.forgetSeries(set, subjectSeries(subject));
    this.#itemsLeft -= ids.length;
  }

  #listIds(set: string, prefix: string): string[] {
    return this.#rows.pageWithPrefix(set, prefix, "", this.#itemsLeft).map(({ id }) => id);
  }
}
