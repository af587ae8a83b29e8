/** Prepares a subject's ledgers for a change in the past, and reads the events that date its usage. */

import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import type { PolicySubject } from "../../storage/rules/types.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { Customer, LEDGER_ONLY } from "./customer.ts";
import { countLoggedEvents } from "./dropped-events.ts";
import type { EntryState } from "./entry-state.ts";
import { periodKey } from "./subject-periods.ts";

/** One change of a subject reads at most this many events for overage, and as many for credit. It must be the same on all nodes. */
export const EVENTS_READ_MAX = 20_000;
const PAGE_EVENTS = 100;

/** A time from which a change in the past applies. */
export interface Boundary {
  readonly time: number;
  /** Whether the allowance is taken to rise at `time`. Usage without a timestamp then counts as later, which favours the customer. */
  readonly isRaise: boolean;
}

/** About how many events of a subject {@link Backdating} and late-raises.ts can read for a change with these times. */
export function estimateEventsRead(
  workingSet: WorkingSet,
  owners: readonly PolicySubject[],
  times: readonly number[],
): number {
  const { time } = workingSet.totals();
  let events = 0;
  for (const owner of owners)
    for (const { name } of workingSet.rows(PERIODS).nearAny(owner, times))
      events += countLoggedEvents(workingSet, periodKey(owner, name), time);
  return Math.min(events, EVENTS_READ_MAX) * (owners.some(({ policy }) => policy.hasGrants) ? 2 : 1);
}

/** Prepares the ledgers of a subject's recent periods for a change in the past. */
export class Backdating {
  readonly #transaction: Transaction;
  readonly #reader: EventReader;

  constructor(transaction: Transaction, reader: EventReader) {
    this.#transaction = transaction;
    this.#reader = reader;
  }

  /**
   * Stores the overage that raises have paid so far, which the change must not undo, and splits the rest at the boundaries.
   * @param periodEnd - the boundary at which the change ends a period.
   */
  prepare(owner: PolicySubject, boundaries: readonly Boundary[], periodEnd: number = 0): void {
    const customer = new Customer(this.#transaction, owner);
    const { state } = customer;
    for (const period of customer.openPeriods([state.time, ...boundaries.map(({ time }) => time)])) {
      const isEnding = period.from < periodEnd && periodEnd < period.until && periodEnd <= state.time;
      if (!(period.hasLedger || isEnding || (period.paidFrom ?? period.spillUntil) !== undefined)) continue;
      const balance = customer.balance(period);
      const key = periodKey(owner, period.name);
      for (const boundary of boundaries)
        balance.splitOverage(boundary.time, () => this.#sumSince(state, key, boundary));
      if (isEnding)
        balance.spillSince(periodEnd, this.#sumSince(state, key, { time: periodEnd, isRaise: false }));
      customer.change(period, balance, LEDGER_ONLY);
    }
  }

  #sumSince(state: EntryState, key: string, { time, isRaise }: Boundary): bigint {
    const { events, unknown } = this.#reader.read(state, key, time);
    return events.reduce((sum, { at, by }) => (at >= time ? sum + by : sum), isRaise ? unknown : 0n);
  }
}

/** An event with the timestamp `at`, which was recorded at `time`. */
export interface Usage {
  readonly at: number;
  readonly time: number;
  readonly by: bigint;
}

interface UsagePage {
  readonly events: readonly Usage[];
  /** The serial at which the next page begins. */
  readonly next?: number | undefined;
}

/** Reads events for one change of a subject. It caches them, because the change needs them for each boundary, and again for credit. */
export class EventReader {
  readonly #transaction: Transaction;
  readonly #pages = new Map<number, UsagePage>();
  /** Cached events count too, because the limit affects the result. */
  #eventsLeft = EVENTS_READ_MAX;

  constructor(transaction: Transaction) {
    this.#transaction = transaction;
  }

  resetLimit(): void {
    this.#eventsLeft = EVENTS_READ_MAX;
  }

  /** The events that were recorded from `time` on, newest first. `unknown` is the usage without an event, or beyond the limit. */
  read(state: EntryState, key: string, time: number): { events: Usage[]; unknown: bigint } {
    const { eventLog } = this.#transaction.workingSet;
    const chain = eventLog.chain(key);
    const { value = 0n, held = 0n } = state.counter(key) ?? {};
    const later: Usage[] = [];
    let unread = eventLog.sum(key).amount;
    let undated = value - held - unread;
    // The event log gets this entry's events only at the end of the entry.
    for (const { event, storedEvent } of this.#transaction.writeSet.at(key).ids?.values() ?? []) {
      if (event?.record === undefined || event === storedEvent) continue;
      later.push({ at: event.at, time: state.time, by: event.record.by });
      undated -= event.record.by;
    }
    for (let serial = chain?.links[0]; chain !== undefined && this.#eventsLeft > 0;) {
      const { events, next } = this.#readPage(serial);
      this.#eventsLeft -= events.length;
      for (const event of events) {
        if (event.time >= time) later.push(event);
        unread -= event.by;
      }
      if ((events.at(-1)?.time ?? -1) < time) return { events: later, unknown: undated };
      serial = next;
    }
    return { events: later, unknown: undated + unread };
  }

  #readPage(serial: number | undefined): UsagePage {
    if (serial === undefined) return { events: [] };
    const cached = this.#pages.get(serial);
    if (cached !== undefined) return cached;
    const logged = this.#transaction.workingSet.eventLog.readFrom(serial, PAGE_EVENTS);
    const events = logged.map(({ at, record: { time, by } }) => ({ at, time, by }));
    const page = { events, next: logged.at(-1)?.links[0] };
    this.#pages.set(serial, page);
    return page;
  }
}
