/** The counters as operations see and change them, whether in a log entry or in a script. */

import { assert, TOTAL_BUDGET } from "../../../base/index.ts";
import type { Labels } from "../../labels.ts";
import {
  type EventState,
  type ExpiryRow,
  type LabelSum,
  NO_AMOUNTS,
  NO_LABEL_SUM,
  type SmallValue,
  type Sum,
} from "../../types.ts";
import type { SumKind } from "../counter-rows/sum-rows.ts";
import type { Draft } from "../encoding/wire.ts";
import { SmallMap } from "../tables/small-map.ts";

/**
 * The state of a `once` ID. `isPresent`, `hold` and `event` include the commands applied so far. The other fields are
 * what the working set contains.
 */
export interface IdState {
  readonly isPresent: boolean;
  /** Set if the add with this ID is a hold. */
  readonly hold: ExpiryRow | undefined;
  readonly event?: EventState | undefined;
  readonly isStored: boolean;
  readonly storedHold: ExpiryRow | undefined;
  readonly storedEvent?: EventState | undefined;
}

type Sums = Partial<Readonly<Record<SumKind, Sum | undefined>>>;

const NO_SUMS: Sums = { holds: NO_AMOUNTS, events: NO_AMOUNTS };

export const ABSENT: IdState = {
  isPresent: false,
  hold: undefined,
  event: undefined,
  isStored: false,
  storedHold: undefined,
  storedEvent: undefined,
};

/** A counter as changed by the commands of the current log entry so far. Only {@link OpenCounters} changes it. */
export interface OpenCounter {
  readonly key: string;
  /** The counter's row in the working set. Until the entry is finished, the row has the state from before the entry. */
  readonly slot: number;
  /** Whether the counter existed before this log entry. */
  readonly existed: boolean;
  exists: boolean;
  /** 0 if the counter does not exist. */
  value: bigint;
  /** Set if the key holds a small value instead of a counter. `value` is then 0. */
  small: SmallValue | undefined;
  /** Whether the key held a small value when it was last removed. */
  wasSmall: boolean;
  /** The revision of the latest change, deletions included; 0 if there was none. */
  revision: number;
  /** Whether the counter was deleted during this log entry. If so, its stored `once` IDs no longer count. */
  cleared: boolean;
  /** The `once` IDs that this log entry has changed. Reset when the counter is deleted. */
  ids: SmallMap<IdState> | undefined;
  /** Whether the counter was removed because it expired. */
  expired: boolean;
  /** When the counter expires, ms since 1970; undefined if it has no expiry. */
  expiry: number | undefined;
  /** The name of the counter's stored ID set, cached after the first lookup. */
  set: string | undefined;
  /** The ID that was looked up last, and its stored state. A command looks its ID up several times. */
  latestId?: string | undefined;
  latestState?: IdState | undefined;
  /** The sums that this log entry has changed. */
  sums: Sums | undefined;
  /** What this log entry has added to the sums of labels. Reset when the counter is deleted. */
  labelChanges: Map<string, Draft<LabelSum>> | undefined;
  /** Set if this log entry has changed {@link OpenCounters.overriddenUntil}. */
  overriddenUntil: number | undefined;
}

/** An increment of a policy's period, or a settled or resized hold on any counter, without a check of the policy. */
export interface DirectUsage {
  readonly key: string;
  /** The counter's value without its holds, before the change. */
  readonly recorded: bigint;
  /** The amount that the change has recorded. */
  readonly by: bigint;
  /** The amount of the hold. For a confirmation, this equals `by`. Undefined for an increment. */
  readonly reserved: bigint | undefined;
  /** The timestamp of the increment, or of the reservation if the hold is that of an event. */
  readonly at: number | undefined;
  /** The labels of that reservation. */
  readonly labels?: Labels | undefined;
}

type Undo =
  | { readonly kind: "label"; readonly change: Draft<LabelSum>; readonly before: LabelSum }
  | { readonly kind: "row"; readonly counter: OpenCounter; readonly before: OpenCounter }
  | {
      readonly kind: "id";
      readonly counter: OpenCounter;
      readonly name: string;
      readonly before: IdState | undefined;
    };

export abstract class OpenCounters {
  /** The undo log of the batch that is being applied; undefined outside a batch. */
  #undoLog: Undo[] | undefined;
  /** Whether this log entry has changed a sum of holds. */
  hasChangedHolds = false;
  /** The counters that this log entry sets, and whose expired holds are left for later entries. Only with `setsOverrideExpiredHolds`. */
  keysWithExpiredHolds: ReadonlyMap<string, boolean> | undefined;
  /** The changes of the running command. They reach the grants only afterwards, because a batch can undo only counters. */
  readonly directUsage: DirectUsage[] = [];
  /** The keys of the periods whose counters the running command has created, even in a batch that was then refused. */
  readonly newPeriods: string[] = [];

  /** Loads a counter, which need not exist. Each call with the same key returns the same object. */
  abstract at(key: string): OpenCounter;

  /** The state of an ID before the current log entry. */
  protected abstract storedId(counter: OpenCounter, name: string): IdState;

  /** Whether the counter had more IDs than this before the current log entry. */
  protected abstract hasMoreIdsThan(counter: OpenCounter, count: number): boolean;

  /** A sum before the current log entry. */
  protected abstract storedSum(counter: OpenCounter, kind: SumKind): Sum;

  protected abstract storedLabelSum(counter: OpenCounter, label: string): LabelSum;

  protected abstract storedOverriddenUntil(counter: OpenCounter): number;

  /** False while the holds of earlier payload formats have not been added up. */
  protected abstract readonly sumsHolds: boolean;

  protected get isInBatch(): boolean {
    return this.#undoLog !== undefined;
  }

  expire(counter: OpenCounter, revision: number): void {
    this.remove(counter, revision);
    counter.expired = true;
  }

  /** Sets the value and revision of a counter, and creates the counter if it does not exist. */
  write(counter: OpenCounter, value: bigint, revision: number, small?: SmallValue): void {
    assert(revision > 0, "counter: a change has a revision");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = true;
    counter.value = value;
    counter.small = small;
    counter.revision = revision;
  }

  /** Removes the counter and all its `once` IDs. */
  remove(counter: OpenCounter, revision: number): void {
    assert(counter.exists, "counter: only an existing counter is removed");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = false;
    counter.value = 0n;
    counter.wasSmall = counter.small !== undefined;
    counter.small = undefined;
    counter.revision = revision;
    counter.expiry = undefined;
    counter.expired = false;
    counter.cleared = true;
    // Drop the map of IDs instead of emptying it, because undoing a refused batch restores the same map object.
    counter.ids = undefined;
    counter.labelChanges = undefined;
    counter.sums = NO_SUMS;
  }

  /** Sets or removes the counter's expiry. The caller must also call `write`, so that the change gets a revision. */
  setExpiry(counter: OpenCounter, expiry: number | undefined): void {
    assert(counter.exists, "counter: only an existing counter gets an expiry");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.expiry = expiry;
  }

  id(counter: OpenCounter, name: string): IdState {
    return (
      counter.ids?.get(name) ?? (counter.existed && !counter.cleared ? this.storedId(counter, name) : ABSENT)
    );
  }

  hasIds(counter: OpenCounter): boolean {
    if (!counter.exists || counter.small !== undefined) return false;
    let removed = 0;
    for (const { isPresent, isStored } of counter.ids?.values() ?? []) {
      if (isPresent) return true;
      if (isStored) removed++;
    }
    return counter.existed && !counter.cleared && this.hasMoreIdsThan(counter, removed);
  }

  sum(counter: OpenCounter, kind: SumKind): Sum {
    return counter.sums?.[kind] ?? (counter.existed ? this.storedSum(counter, kind) : NO_AMOUNTS);
  }

  held(counter: OpenCounter): bigint {
    return this.sum(counter, "holds").amount;
  }

  /** See `BudgetView`. */
  budgetUsage(counter: OpenCounter, name: string): LabelSum {
    if (name === TOTAL_BUDGET) {
      const held = this.held(counter);
      return { used: counter.value - held, held };
    }
    const stored = counter.existed && !counter.cleared ? this.storedLabelSum(counter, name) : NO_LABEL_SUM;
    const change = counter.labelChanges?.get(name);
    return change === undefined
      ? stored
      : { used: stored.used + change.used, held: stored.held + change.held };
  }

  mayHaveExpiredHolds(counter: OpenCounter): boolean {
    return this.keysWithExpiredHolds?.has(counter.key) === true && this.sum(counter, "holds").count > 0;
  }

  /** Only for a counter that this log entry sets. */
  mayHaveLiveHolds(counter: OpenCounter, time: number): boolean {
    if (this.keysWithExpiredHolds?.get(counter.key) !== true) return this.sum(counter, "holds").count > 0;
    return [...(counter.ids?.values() ?? [])].some(({ hold }) => hold !== undefined && hold.at > time);
  }

  /** A set has overridden the counter's holds that had expired by this time, so their release leaves the value alone. */
  overriddenUntil(counter: OpenCounter): number {
    return counter.overriddenUntil ?? this.storedOverriddenUntil(counter);
  }

  setOverriddenUntil(counter: OpenCounter, time: number): void {
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.overriddenUntil = time;
  }

  /**
   * Records or removes a `once` ID. An ID that stays keeps its event, unless `next` has one. The caller must also call
   * `write` for the counter, unless the only change is the expiry of a hold.
   */
  putId(counter: OpenCounter, name: string, next: Pick<IdState, "isPresent" | "hold" | "event">): void {
    assert(counter.exists, "counter: an ID belongs to a counter that exists");
    const before = counter.ids?.get(name);
    const current = before ?? this.id(counter, name);
    const { isStored, storedHold, storedEvent } = current;
    const { isPresent, hold, event = isPresent ? current.event : undefined } = next;
    this.#undoLog?.push({ kind: "id", counter, name, before });
    if (counter.ids === undefined) counter.ids = new SmallMap();
    counter.ids.set(name, { isPresent, hold, event, isStored, storedHold, storedEvent });
    if (hold !== current.hold && this.sumsHolds) {
      this.hasChangedHolds = true;
      const count = Number(hold !== undefined) - Number(current.hold !== undefined);
      this.#addToSum(counter, "holds", count, (hold?.hold?.by ?? 0n) - (current.hold?.hold?.by ?? 0n));
    }
    if (next.event?.record !== undefined) this.#addToSum(counter, "events", 1, next.event.record.by);
    // Every operation that makes, resizes, settles or releases a hold comes through here.
    if (current.event?.labels !== undefined)
      this.addToLabels(counter, current.event.labels, 0n, -(current.hold?.hold?.by ?? 0n));
    if (event?.labels !== undefined)
      this.addToLabels(counter, event.labels, next.event?.record?.by ?? 0n, hold?.hold?.by ?? 0n);
  }

  /** Only a call without an event needs this. {@link putId} counts the labels of events. */
  addToLabels(counter: OpenCounter, labels: Labels, used: bigint, held: bigint): void {
    counter.labelChanges ??= new Map();
    for (const label of labels) {
      let change = counter.labelChanges.get(label);
      if (change === undefined) {
        change = { used: 0n, held: 0n };
        counter.labelChanges.set(label, change);
      }
      this.#undoLog?.push({ kind: "label", change, before: { ...change } });
      if (used !== 0n) change.used += used;
      if (held !== 0n) change.held += held;
    }
  }

  /** Follows the change of the counter and its ID. */
  noteUsage(counter: OpenCounter, by: bigint, at?: number, reserved?: bigint, labels?: Labels): void {
    const recorded = counter.value - this.held(counter) - by;
    this.directUsage.push({ key: counter.key, recorded, by, reserved, at, labels });
  }

  #addToSum(counter: OpenCounter, kind: SumKind, count: number, amount: bigint): void {
    const before = this.sum(counter, kind);
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    const sum = { count: before.count + count, amount: before.amount + amount };
    const { sums } = counter;
    counter.sums =
      kind === "holds" ? { holds: sum, events: sums?.events } : { holds: sums?.holds, events: sum };
  }

  /** Runs `act`, and undoes all its changes if it returns false. */
  atomically(act: () => boolean): boolean {
    assert(this.#undoLog === undefined, "counter: batches do not nest");
    const undoLog: Undo[] = [];
    this.#undoLog = undoLog;
    const { length } = this.directUsage;
    const kept = act();
    this.#undoLog = undefined;
    if (!kept) undoLog.reverse().forEach(undo);
    if (!kept) this.directUsage.length = length;
    return kept;
  }
}

function undo(step: Undo): void {
  if (step.kind === "row") Object.assign(step.counter, step.before);
  else if (step.kind === "label") Object.assign(step.change, step.before);
  else if (step.before === undefined) step.counter.ids?.delete(step.name);
  else step.counter.ids?.set(step.name, step.before);
}
