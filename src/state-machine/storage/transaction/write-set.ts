/** The counters that one log entry uses, and how its commands have changed them so far. */

import { assert, digestAdd, digestRemove } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { type ExpiryRow, type LabelSum, NO_AMOUNTS, type OpenTotals, type Sum } from "../../types.ts";
import type { CounterRows } from "../counter-rows/counter-rows.ts";
import { expiryRowHash } from "../counter-rows/expiry-rows.ts";
import { idRowHash } from "../counter-rows/id-rows.ts";
import { valueType } from "../counter-rows/small-value.ts";
import type { SumKind } from "../counter-rows/sum-rows.ts";
import type { RecordedEvent } from "../event-log/event-log.ts";
import { idSetName, NOTHING_LEFT } from "../tables/id-sets.ts";
import type { SmallMap } from "../tables/small-map.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import { ABSENT, type IdState, type OpenCounter, OpenCounters } from "./open-counters.ts";

const NO_CHANGES: NonNullable<OpenCounter["sums"]> = {};

/** A log entry looks each counter up once per command, and updates the counter's row once, however many commands change it. */
export class WriteSet extends OpenCounters {
  protected readonly sumsHolds: boolean;
  readonly #logsEvents: boolean;
  readonly #behavior: Behavior;
  readonly #workingSet: WorkingSet;
  readonly #rows: CounterRows;
  readonly #totals: OpenTotals;
  /**
   * The counters in the order of their first use. That order decides whose IDs are removed first, so it is part of the
   * replicated behaviour. Each row knows its position here.
   */
  readonly #journal: OpenCounter[] = [];
  /** How many more `once` IDs of deleted counters this log entry may remove. */
  idsRemovable: number;
  /* The IDs without a hold and the sums of labels that this entry has stored, and its new holds less those that it has ended. */
  idsAdded = 0;
  holdsAdded = 0;
  #haveExpiriesChanged = false;
  /** The stored hold that is being released. Looking its ID up would cost more than the rest of the release. */
  #dueHold: ExpiryRow | undefined;

  /**
   * @param totals - the totals of the log entry. `totals.time` decides which counters have expired.
   * @param idsRemovable - how many `once` IDs of deleted counters the entry may remove, with `removesIdsGradually`.
   */
  constructor(workingSet: WorkingSet, totals: OpenTotals, idsRemovable: number, behavior: Behavior) {
    super();
    this.sumsHolds = behavior.sumsHolds || totals.heldCounters !== undefined;
    this.#logsEvents = behavior.logsEvents || totals.eventSerial !== undefined;
    this.#behavior = behavior;
    this.#workingSet = workingSet;
    this.#rows = workingSet.counterRows;
    this.#totals = totals;
    this.idsRemovable = behavior.removesIdsGradually ? idsRemovable : Number.POSITIVE_INFINITY;
  }

  /**
   * Loads a counter, which need not exist. If the counter has expired, this removes it and advances the revision.
   * Undoing a refused batch must not undo that removal, so load all counters of a batch before the batch begins.
   */
  at(key: string): OpenCounter {
    const rows = this.#rows;
    const slot = rows.load(key);
    const position = rows.journalPosition(slot);
    const known = position < this.#journal.length ? this.#journal[position] : undefined;
    if (known?.slot === slot) return known;
    const exists = rows.exists(slot);
    const expiry = rows.expiry(slot);
    const counter: OpenCounter = {
      key: rows.key(slot) as string,
      slot,
      existed: exists,
      exists,
      value: rows.value(slot),
      small: rows.type(slot) && this.#workingSet.smallRows.value(key),
      wasSmall: false,
      revision: exists ? rows.revision(slot) : 0,
      cleared: false,
      ids: undefined,
      expired: false,
      expiry,
      set: undefined,
      latestId: undefined,
      latestState: undefined,
      sums: undefined,
      labelChanges: undefined,
      overriddenUntil: undefined,
    };
    rows.setJournalPosition(slot, this.#journal.length);
    this.#journal.push(counter);
    if (expiry !== undefined && expiry <= this.#totals.time) {
      assert(!this.isInBatch, "counter: expired counters are removed before a batch begins");
      this.#totals.revision++;
      this.expire(counter, this.#totals.revision);
    }
    return counter;
  }

  protected storedId(counter: OpenCounter, name: string): IdState {
    if (name !== counter.latestId || counter.latestState === undefined) {
      counter.latestId = name;
      counter.latestState = this.#readId(counter, name);
    }
    return counter.latestState;
  }

  #readId(counter: OpenCounter, name: string): IdState {
    const found = this.#findId(counter, name);
    if (found === undefined) return ABSENT;
    const { hold, event } = found;
    return { isPresent: true, hold, event, isStored: true, storedHold: hold, storedEvent: event };
  }

  #findId(counter: OpenCounter, name: string): ReturnType<WorkingSet["findId"]> {
    const set = this.#setOf(counter);
    const hold = this.#dueHold;
    if (hold?.hold?.id !== name || hold.key !== set)
      return this.#workingSet.findId(counter.key, name, this.#totals.time, set, counter.slot);
    return { hold, event: this.#workingSet.eventRows.event(set, name) };
  }

  protected hasMoreIdsThan(counter: OpenCounter, count: number): boolean {
    // `count` is a number of ended holds, and no logged event is one.
    if (this.#workingSet.eventLog.chain(counter.key) !== undefined) return true;
    return (
      this.#workingSet.idRows.page(this.#workingSet.openIdSet(counter.key), "", count + 1).length > count
    );
  }

  protected storedSum(counter: OpenCounter, kind: SumKind): Sum {
    const { sumRows, eventLog } = this.#workingSet;
    if (kind === "events") return eventLog.sum(counter.key);
    return this.#totals.heldCounters ? sumRows.sum(kind, counter.key) : NO_AMOUNTS;
  }

  protected storedLabelSum(counter: OpenCounter, label: string): LabelSum {
    return this.#workingSet.labelSums.sum(this.#setOf(counter), label);
  }

  protected storedOverriddenUntil({ key }: OpenCounter): number {
    return this.#workingSet.sumRows.overriddenUntil(this.#totals, key);
  }

  /**
   * Removes some of the `once` IDs and sums of labels that were left when a counter was deleted.
   * @param row - the expiry row that tracks this cleanup (see `Generation` in types.ts).
   */
  removeEarlierIds(row: ExpiryRow): void {
    const { key } = row;
    const { idRows, labelSums } = this.#workingSet;
    const current = idSetName(key, row);
    let left = removeFromSets(idRows.setsBefore(key, current), this.#removable(), (set, limit) =>
      this.#removeIds(set, limit),
    );
    // Which empty sets a table lists depends on its flushes, so each table lists its own.
    if (left > 0 && labelSums.mayHaveRows)
      left = removeFromSets(labelSums.setsBefore(key, current), left, (set, limit) =>
        this.#removeLabelSums(set, limit),
      );
    if (left === 0) {
      if (row.at !== this.#dueNow) this.#replaceExpiry(row, { ...row, at: this.#dueNow });
      return;
    }
    const counter = this.at(key);
    // All IDs from before the counter's deletion are gone. If the counter exists again, keep `row`, because it names
    // the counter's current ID set. Otherwise delete `row`, so that future IDs are stored under the plain key again.
    counter.set = undefined;
    this.#replaceExpiry(row, counter.existed ? { ...row, at: NOTHING_LEFT } : undefined);
  }

  /**
   * Takes an expiry row that the table has for a held ID, and returns that ID's hold after this entry's commands so far.
   * Returns undefined if the ID is not held any more, for example because its counter was deleted.
   */
  heldBy(counter: OpenCounter, row: ExpiryRow): ExpiryRow | undefined {
    const { key, hold: { id = "" } = {} } = row;
    this.#dueHold = row;
    if (key === this.#setOf(counter)) return this.id(counter, id).hold;
    // The hold dates from before the counter was deleted, so there is nothing to undo. Delete its
    // expiry row, if the cleanup of old IDs has not already done so.
    this.#replaceExpiry(this.#workingSet.expiryRows.hold(key, id), undefined);
    return undefined;
  }

  /**
   * Puts all changes into the working set and the watch history, and updates the digest and the numbers of rows. The write set
   * is then empty, and can be used again.
   */
  finish(): void {
    const { sumRows, labelSums } = this.#workingSet;
    const changed: OpenCounter[] = [];
    let isSorted = true;
    let latest = 0;
    for (const counter of this.#journal) {
      if (counter.cleared && counter.existed) this.#clear(counter);
      const { holds, events } = counter.sums ?? NO_CHANGES;
      if (holds !== undefined) sumRows.put(this.#totals, "holds", counter.key, holds);
      const overriddenUntil = holds?.count === 0 ? 0 : counter.overriddenUntil;
      if (overriddenUntil !== undefined)
        sumRows.putOverriddenUntil(this.#totals, counter.key, overriddenUntil);
      if (events !== undefined && (counter.cleared || !this.#logsEvents))
        sumRows.put(this.#totals, "events", counter.key, this.#logsEvents ? NO_AMOUNTS : events);
      if (counter.labelChanges !== undefined)
        this.idsAdded += labelSums.addAll(this.#totals, this.#setOf(counter), counter.labelChanges);
      if (counter.ids !== undefined) this.#storeIds(counter, counter.ids);
      if (!this.#storeRow(counter)) continue;
      changed.push(counter);
      isSorted &&= counter.revision > latest;
      latest = counter.revision;
    }
    this.#workingSet.eventLog.endAppends(this.#totals);
    if (!isSorted) changed.sort((a, b) => a.revision - b.revision);
    for (const { slot, expired } of changed) this.#workingSet.history.record(slot, expired);
    if (this.#haveExpiriesChanged) this.#totals.nextEnd = this.#workingSet.nextExpiry;
    this.#haveExpiriesChanged = false;
    this.#dueHold = undefined;
    this.#journal.length = 0;
  }

  /**
   * Removes the `once` IDs and the sums of labels of a deleted counter. If there are too many for this log entry, later entries remove the
   * rest, and new IDs go into a new set (see `Generation` in types.ts).
   */
  #clear(counter: OpenCounter): void {
    const { key } = counter;
    this.#workingSet.eventLog.clear(this.#totals, key);
    const generation = this.#generationOf(key);
    const set = idSetName(key, generation);
    this.#workingSet.newHolds.storeSet(set);
    const limit = this.#removable();
    counter.set = undefined;
    const left = limit - this.#removeIds(set, limit);
    if (this.#removeLabelSums(set, left) === left) {
      const since = this.#totals.revision;
      this.#replaceExpiry(generation, { key, at: this.#dueNow, generation: { since } });
    } else if (generation?.at === NOTHING_LEFT) this.#replaceExpiry(generation, undefined);
  }

  /**
   * The expiry time for a row that is due now. It is at least 1, because `Totals.nextEnd` uses 0 to mean that nothing
   * expires.
   */
  get #dueNow(): number {
    return Math.max(1, this.#totals.time);
  }

  /**
   * How many IDs of a deleted counter may be removed now. The result is at least 1 even if the log entry's work limit is
   * used up, because the caller learns whether IDs are left only by trying to remove one.
   */
  #removable(): number {
    return Math.max(1, this.idsRemovable);
  }

  /** Removes at most `limit` IDs from a set, lowest first, along with their holds. Returns the number removed. */
  #removeIds(set: string, limit: number): number {
    const totals = this.#totals;
    const removed = this.#workingSet.idRows.deleteLowest(set, limit, (id) => {
      totals.digest = digestRemove(totals.digest, idRowHash(set, id));
      const hold = totals.ends === 0 ? undefined : this.#workingSet.expiryRows.hold(set, id);
      if (hold !== undefined) this.#replaceExpiry(hold, undefined);
      this.#workingSet.eventRows.remove(totals, set, id);
    });
    this.idsRemovable -= removed;
    return removed;
  }

  #removeLabelSums(set: string, limit: number): number {
    const { labelSums } = this.#workingSet;
    const removed = labelSums.mayHaveRows ? labelSums.removeLowest(this.#totals, set, limit) : 0;
    this.idsRemovable -= removed;
    return removed;
  }

  #generationOf(key: string): ExpiryRow | undefined {
    return this.#totals.ends === 0 ? undefined : this.#workingSet.expiryRows.generation(key);
  }

  #setOf(counter: OpenCounter): string {
    counter.set ??= idSetName(counter.key, this.#generationOf(counter.key));
    return counter.set;
  }

  #storeIds(counter: OpenCounter, ids: SmallMap<IdState>): void {
    const recorded: RecordedEvent[] = [];
    ids.forEach((state, id) => {
      const { event, storedEvent, isStored } = state;
      if (this.#logsEvents && event?.record !== undefined && event !== storedEvent) {
        recorded.push({ id, at: event.at, label: event.label, labels: event.labels, record: event.record });
        // A settlement removes the rows of its reservation.
        if (isStored) this.#storeId(counter, id, { ...state, isPresent: false, event: undefined });
      } else this.#storeId(counter, id, state);
    });
    if (recorded.length > 1) recorded.sort((a, b) => a.record.position - b.record.position);
    if (recorded.length === 0) return;
    const share =
      counter.labelChanges && this.#workingSet.labelSums.shareLabels(this.#totals, this.#setOf(counter));
    this.#workingSet.eventLog.append(this.#totals, counter.key, recorded, this.#behavior, share);
  }

  #storeId(counter: OpenCounter, name: string, state: IdState): void {
    const { isPresent, hold, event, isStored, storedHold } = state;
    const { newHolds } = this.#workingSet;
    const set = this.#setOf(counter);
    if (isPresent && hold === undefined && (!isStored || storedHold !== undefined)) this.idsAdded++;
    this.holdsAdded += Number(hold !== undefined) - Number(storedHold !== undefined);
    this.#haveExpiriesChanged ||= hold !== storedHold;
    if (isStored && !newHolds.remove(this.#totals, set, name)) this.#changeIdRows(counter, name, state);
    else if (isPresent && hold !== undefined && event?.record === undefined)
      newHolds.add(this.#totals, name, { ...hold, key: set }, event);
    else if (isPresent || hold !== undefined)
      this.#changeIdRows(counter, name, isStored ? { ...ABSENT, isPresent, hold, event } : state);
  }

  #changeIdRows(counter: OpenCounter, name: string, state: IdState): void {
    const set = this.#setOf(counter);
    const { isPresent, hold, event, isStored, storedHold, storedEvent } = state;
    const totals = this.#totals;
    if (event !== storedEvent) this.#workingSet.eventRows.put(totals, set, name, state);
    if (isPresent && !isStored) {
      this.#workingSet.idRows.add(set, name);
      totals.digest = digestAdd(totals.digest, idRowHash(set, name));
    } else if (!isPresent && isStored) {
      this.#workingSet.idRows.delete(set, name);
      totals.digest = digestRemove(totals.digest, idRowHash(set, name));
    }
    if (isPresent !== isStored) this.#rows.setIdRows(counter.slot, isPresent ? "likely" : "unknown");
    if (hold !== storedHold)
      this.#replaceExpiry(storedHold, hold === undefined ? undefined : { ...hold, key: set });
  }

  /** Inserts, replaces or deletes a row in the table of expiries, and updates the totals. */
  #replaceExpiry(before: ExpiryRow | undefined, after: ExpiryRow | undefined): void {
    const totals = this.#totals;
    this.#haveExpiriesChanged = true;
    if (before !== undefined) {
      if (after === undefined) this.#workingSet.expiryRows.delete(before);
      totals.digest = digestRemove(totals.digest, expiryRowHash(before));
      totals.ends--;
    }
    if (after === undefined) return;
    this.#workingSet.expiryRows.put(after);
    totals.digest = digestAdd(totals.digest, expiryRowHash(after));
    totals.ends++;
  }

  /** Updates a key's row and its expiry. Returns whether a counter has changed, which watches must report. */
  #storeRow(counter: OpenCounter): boolean {
    const { key, slot, existed, exists, value, small, revision, expiry } = counter;
    const rows = this.#rows;
    const totals = this.#totals;
    // Every change takes a new revision, so an equal revision means that the counter did not change.
    if (revision === (existed ? rows.revision(slot) : 0)) return false;
    const before = rows.expiry(slot);
    if (expiry !== before) this.#replaceExpiry(expiryRow(key, before), expiryRow(key, expiry));
    if (existed) {
      totals.digest = digestRemove(totals.digest, rows.hash(slot));
      totals.counters--;
    }
    const isStoredSmall = rows.type(slot) !== undefined;
    if (isStoredSmall || small !== undefined)
      this.#workingSet.smallRows.put(totals, key, isStoredSmall, small);
    const isWatched = (existed && !isStoredSmall) || (exists ? small === undefined : !counter.wasSmall);
    // Lists skip stored small values, so they find a counter that replaces one only among the created rows.
    if (!exists || (isStoredSmall && small === undefined)) rows.delete(slot, isWatched ? revision : 0);
    if (exists) {
      rows.setType(slot, small && valueType(small));
      totals.digest = digestAdd(totals.digest, rows.put(slot, value, revision, expiry));
      totals.counters++;
    } else if (!isWatched) this.#workingSet.history.recordSmallDeletion(revision);
    return isWatched;
  }
}

/** Returns the rest of `limit`. @param remove - returns the number of rows that it has removed. */
function removeFromSets(
  sets: Iterable<string>,
  limit: number,
  remove: (set: string, limit: number) => number,
): number {
  let left = limit;
  for (const set of sets) {
    left -= remove(set, left);
    if (left === 0) break;
  }
  return left;
}

function expiryRow(key: string, at: number | undefined): ExpiryRow | undefined {
  return at === undefined ? undefined : { key, at };
}
