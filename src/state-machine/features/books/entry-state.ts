/** The state as one check of a log entry reads and changes it. */

import { defined } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { type Labels, mergeLabels } from "../../labels.ts";
import type { Wire } from "../../storage/encoding/wire.ts";
import type { Budget } from "../../storage/period-rows/budget-rows.ts";
import { PERIODS, type PeriodKey, type PeriodRows } from "../../storage/period-rows/period-rows.ts";
import type { Referral, StoredPeriod } from "../../storage/period-rows/types.ts";
import { PLANS, type PlanRows } from "../../storage/rules/plan-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import { NEVER, releaseHold } from "../../storage/transaction/expiry.ts";
import type { OpenCounter } from "../../storage/transaction/open-counters.ts";
import { changedTo, nextRevision } from "../../storage/transaction/results.ts";
import type {
  CommandRefusal,
  DirectWrite,
  Transaction,
  WrittenCounter,
} from "../../storage/transaction/transaction.ts";
import { eventsEnd } from "../../storage/working-set/event-timers.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import type { Changed, LabelSum, Slot, SmallValue } from "../../types.ts";
import { isStray } from "../direct-writes/estimated-periods.ts";
import { splitPeriodKey } from "../direct-writes/guards.ts";
import { recordEvent } from "../events/events.ts";
import { setEventsTimer } from "./dropped-events.ts";
import { liveState, putState } from "./limit-states.ts";
import { putNotice } from "./notices.ts";
import { putPeriod } from "./period-writes.ts";
import type { Notice } from "./types.ts";
import type { Change, KnownId, LimitView, LimitWriter, NewEvent } from "./view.ts";

export class EntryState implements LimitView, LimitWriter {
  readonly behavior: Behavior;
  readonly time: number;
  readonly clockResets: number;
  readonly periods: PeriodRows;
  readonly #transaction: Transaction;
  readonly #results: Changed[] = [];
  /** The latest revision before the check's changes. */
  #base = 0;
  /** A check asks for its counter several times, and each lookup would hash the key. */
  #latestKey: string | undefined;
  #latest: OpenCounter | undefined;

  constructor(transaction: Transaction) {
    const { workingSet, totals, behavior } = transaction;
    this.behavior = behavior;
    this.time = totals.time;
    this.clockResets = totals.clockResets ?? 0;
    this.periods = workingSet.rows(PERIODS);
    this.#transaction = transaction;
  }

  get plans(): PlanRows {
    return this.#transaction.workingSet.rows(PLANS);
  }

  get revision(): number {
    return this.#transaction.totals.revision;
  }

  /** Returns the counters that have changed. */
  store(changed: readonly Change[]): readonly Changed[] {
    this.#base = this.#transaction.totals.revision;
    for (const meter of changed) meter.store(this);
    return this.#results;
  }

  refuseWrite(counter: WrittenCounter, write: DirectWrite): CommandRefusal | undefined {
    return this.#transaction.refuseWrite(counter, write);
  }

  isPeriod(key: string): boolean {
    return this.#transaction.isPeriod(key);
  }

  splitKey(key: string): PeriodKey | undefined {
    return splitPeriodKey(this.#transaction.workingSet, key);
  }

  isStray(key: PeriodKey): boolean {
    return isStray(this.#transaction.workingSet, this, key);
  }

  counter(key: string): ReturnType<LimitView["counter"]> {
    const counter = this.#open(key);
    if (!counter.exists || counter.small !== undefined) return undefined;
    return {
      value: counter.value,
      held: this.#transaction.writeSet.held(counter),
      expiresAt: counter.expiry,
    };
  }

  hasDroppedEvents(key: string): boolean {
    return this.#transaction.hasDroppedEvents(this.#open(key));
  }

  sumEvents(key: string): bigint {
    return this.#transaction.writeSet.sum(this.#open(key), "events").amount;
  }

  small(key: string): SmallValue | undefined {
    return this.#open(key).small;
  }

  id(key: string, id: string): KnownId {
    return this.#transaction.writeSet.id(this.#open(key), id);
  }

  budgetUsage(key: string, name: string): LabelSum {
    return this.#transaction.writeSet.budgetUsage(this.#open(key), name);
  }

  state(key: string, time: number = this.time): LimitState | undefined {
    return liveState(this.#transaction.workingSet, key, time);
  }

  putCounter(key: string, value: bigint, expiresAt: number | undefined): void {
    const { writeSet } = this.#transaction;
    const counter = this.#open(key);
    writeSet.write(counter, value, nextRevision(this.#transaction, counter, this.#base));
    if (counter.expiry !== expiresAt) writeSet.setExpiry(counter, expiresAt);
    this.#results.push(changedTo(this.#transaction, counter));
  }

  putEvent(key: string, { id, at, label, labels, requested, heldUntil }: NewEvent, by: bigint): void {
    const { writeSet } = this.#transaction;
    const counter = this.#open(key);
    if (!counter.exists) return;
    // An expired hold that is not undone yet is replaced, and not settled.
    const known = writeSet.id(counter, id);
    const hasExpired = (known.hold?.at ?? NEVER) <= this.time;
    if (hasExpired) writeSet.putId(counter, id, { isPresent: false, hold: undefined });
    if (heldUntil === undefined)
      return recordEvent(this.#transaction, counter, id, { at, label, labels, by, requested });
    const hold = { key, at: heldUntil, hold: { id, by } };
    const event = { at, label, labels: mergeLabels(hasExpired ? undefined : known.event?.labels, labels) };
    writeSet.putId(counter, id, { isPresent: true, hold, event });
  }

  addToLabels(key: string, labels: Labels, by: bigint): void {
    this.#transaction.writeSet.addToLabels(this.#open(key), labels, by, 0n);
  }

  putBudget(owner: PolicySubject, budget: Budget): void {
    this.periods.putBudget(this.#transaction.totals, owner, budget.name, budget);
  }

  putHold(key: string, { id, until }: Slot, by: bigint): void {
    const counter = this.#open(key);
    const hold = until > this.time ? { key, at: until, hold: { id, by } } : undefined;
    if (counter.exists)
      this.#transaction.writeSet.putId(counter, id, { isPresent: hold !== undefined, hold });
  }

  releaseHold(key: string, id: string): void {
    const counter = this.#open(key);
    const hold = defined(this.#transaction.writeSet.id(counter, id).hold, "limit: a released ID is held");
    releaseHold(this.#transaction, counter, hold, nextRevision(this.#transaction, counter, this.#base));
    this.#results.push(changedTo(this.#transaction, counter));
  }

  markEstimates(name: string): void {
    const { workingSet, totals } = this.#transaction;
    const rules = workingSet.rows(RULES);
    const policy = defined(rules.policy(name), "limit: an estimate has a policy");
    rules.putPolicy(totals, name, { ...policy, hasEstimates: true });
  }

  putRow(set: string, id: string, fields: Wire): void {
    this.periods.replace(this.#transaction.totals, set, id, fields);
  }

  putNotice(notice: Notice): void {
    putNotice(this.#transaction, notice);
  }

  noteUsage(key: string, recorded: bigint, at: number | undefined): void {
    const { writeSet } = this.#transaction;
    const counter = this.#open(key);
    const by = counter.value - writeSet.held(counter) - recorded;
    if (by > 0n) writeSet.noteUsage(counter, by, at);
  }

  beginPeriod(key: string): void {
    const counter = this.#open(key);
    if (counter.exists) this.#transaction.beginPeriod(counter);
  }

  putState(row: LimitState): void {
    putState(this.#transaction, row);
  }

  putPeriod(owner: PolicySubject, period: StoredPeriod): void {
    if (this.#needsEventsTimer(owner, period)) setEventsTimer(this.#transaction, owner, period);
    putPeriod(this.#transaction, owner, period);
  }

  putReferral(owner: PolicySubject, referral: Referral): void {
    this.periods.putReferral(this.#transaction.totals, owner, referral);
  }

  /** A period gets its timer with its first counter. Only `apply-expiry` drops the events of an adopted counter that is overdue. */
  #needsEventsTimer(owner: PolicySubject, period: StoredPeriod): boolean {
    const { keepEventsMs } = owner.policy.settings;
    if (keepEventsMs === undefined || !period.hadCounter || period.isEstimated) return false;
    const hadCounter = this.periods.exactPeriod(owner, period.name)?.hadCounter === true;
    return !hadCounter && eventsEnd(period, keepEventsMs) > this.time;
  }

  #open(key: string): OpenCounter {
    if (this.#latest === undefined || key !== this.#latestKey)
      this.#latest = this.#transaction.writeSet.at(key);
    this.#latestKey = key;
    return this.#latest;
  }
}
