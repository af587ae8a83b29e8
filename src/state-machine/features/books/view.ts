/** What meters and ledgers may read and write. `EntryState` implements both interfaces, and a dry run only the view. */

import type { Labels } from "../../labels.ts";
import type { Budget } from "../../storage/period-rows/budget-rows.ts";
import type { HistoryView } from "../../storage/period-rows/limit-history.ts";
import type { PeriodKey } from "../../storage/period-rows/period-rows.ts";
import type { Referral, StoredPeriod } from "../../storage/period-rows/types.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { IdState } from "../../storage/transaction/open-counters.ts";
import type { CommandRefusal, DirectWrite, WrittenCounter } from "../../storage/transaction/transaction.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { OFFSET_SUFFIX } from "../../storage/working-set/limit-state-rows.ts";
import type { CounterRow, LabelSum, Slot, SmallValue } from "../../types.ts";
import type { Notice, RowWriter } from "./types.ts";

export type KnownId = Pick<IdState, "isPresent" | "hold" | "event">;

/** An event to record, or to hold until `heldUntil`. It replaces the hold that its ID has. */
export interface NewEvent extends Pick<KnownId, "hold"> {
  readonly id: string;
  readonly at: number;
  readonly label: string | undefined;
  /** As in the request. They are merged with those of the hold. */
  readonly labels?: Labels | undefined;
  readonly requested: bigint;
  readonly heldUntil: number | undefined;
}

/** The state at one cluster time, without the rows that have expired by then. */
export interface LimitView extends HistoryView {
  /** The latest revision of any counter. */
  readonly revision: number;
  readonly clockResets: number;
  counter(
    key: string,
  ): (Pick<CounterRow, "value" | "held"> & { readonly expiresAt?: number | undefined }) | undefined;
  /** A key that holds a small value has no counter. */
  small(key: string): SmallValue | undefined;
  id(key: string, id: string): KnownId;
  /** The amounts of a counter that count in the budget with this name. They ignore resets and the period's other fragments. */
  budgetUsage(key: string, name: string): LabelSum;
  /** See `CounterTransaction`. */
  refuseWrite(counter: WrittenCounter, write: DirectWrite): CommandRefusal | undefined;
  isPeriod(key: string): boolean;
  /** See `splitPeriodKey`. */
  splitKey(key: string): PeriodKey | undefined;
  hasDroppedEvents(key: string): boolean;
  isStray(key: PeriodKey): boolean;
  /** @param time - hides the row if it is due by this time instead. */
  state(key: string, time?: number): LimitState | undefined;
}

export interface LimitWriter extends RowWriter {
  putCounter(key: string, value: bigint, expiresAt: number | undefined): void;
  /** Call this after `putCounter`. `by` is the amount added to the counter. */
  putEvent(key: string, event: NewEvent, by: bigint): void;
  /** Changes a hold, but not the counter's value. A hold that is already due is removed. */
  putHold(key: string, hold: Slot, by: bigint): void;
  /** Undoes a hold, and forgets its ID. */
  releaseHold(key: string, id: string): void;
  /** Sets `Policy.hasEstimates`. */
  markEstimates(policy: string): void;
  /** Counts a call without an event. Call this after `putCounter`. */
  addToLabels(key: string, labels: Labels, by: bigint): void;
  putBudget(owner: PolicySubject, budget: Budget): void;
  putNotice(notice: Notice): void;
  /** Has the ledger pay for what a rule in the request has added to a policy's period. @param recorded - the usage before. */
  noteUsage(key: string, recorded: bigint, at: number | undefined): void;
  /** See `CounterTransaction`. Does nothing if the counter does not exist. */
  beginPeriod(key: string): void;
  /** A row that is already due deletes the state. */
  putState(row: LimitState): void;
  putPeriod(owner: PolicySubject, period: StoredPeriod): void;
  putReferral(owner: PolicySubject, referral: Referral): void;
}

/** A decision that is not stored yet, such as the new state of a meter. */
export interface Change {
  store(writer: LimitWriter): void;
}

/**
 * An offset counts even if its row is due, because the cleanup keeps it as long as the counter. The first call of a new window thus
 * finds the row and removes it, before a late cleanup can take it for that window's.
 */
export function readOffset(
  view: Pick<LimitView, "behavior" | "time" | "state">,
  key: string,
  hasPeriod: boolean,
): bigint {
  const countsIfDue = hasPeriod ? view.behavior.keepsPeriodOffsets : view.behavior.toleratesLateTimers;
  return view.state(key + OFFSET_SUFFIX, countsIfDue ? 0 : view.time)?.used ?? 0n;
}
