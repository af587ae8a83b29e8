/** The table `periods`, with caches of the stored periods, of series and of budgets. row-ids.ts lists its rows. Every lookup is by ID. */

import * as wire from "../encoding/wire.ts";
import { lineageSet, longestPeriodMs, readPast } from "../rules/past.ts";
import type { Policy, PolicySubject } from "../rules/types.ts";
import type { KeyedTable } from "../tables/keyed-rows.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";
import type { StoredRows, WorkingSetOptions } from "../tables/table.ts";
import { type Budget, BudgetRows } from "./budget-rows.ts";
import { pageId, periodId, periodSet } from "./row-ids.ts";
import { type Slot, SubjectCache } from "./subject-cache.ts";
import type { CachedSeries, MaxChange, Referral, StoredPeriod } from "./types.ts";

export const PERIODS: PackedTable<PeriodRows> = packedTable(
  "periods",
  "period",
  (table, stored, options) => new PeriodRows(table, stored, options),
  5,
);

/** The parts of a counter's key `POLICY:SUBJECT:NAME`. */
export interface PeriodKey extends PolicySubject {
  readonly name: string;
}

type Page = readonly (readonly [from: number, name: string])[];

/** A page spans this many of the longest periods. */
const PAGE_PERIODS = 8;

/** The most series and changes in the cache. A full cache is emptied. */
const SERIES_CACHED_MAX = 16_384;

const IS_INFERRED = 1;
const HAD_COUNTER = 2;
const HAS_REFERRALS = 4;
const HAS_EXPIRED = 8;
const HAS_LEDGER = 16;
const IS_ESTIMATED = 32;
const IS_STRAY = 64;

/** Whether a subject has budgets is cached as an empty page that no time has. The subject is looked up for its periods anyway. */
const BUDGETS_SLOT = Number.NEGATIVE_INFINITY;
const EMPTY_PAGE = Uint8Array.of(0x90);

type Row = StoredPeriod | Page;

/** @param slot - the name of a period, or the number of a page. */
function rowId(subject: string, slot: Slot): string {
  return typeof slot === "string" ? periodId(subject, slot) : pageId(subject, slot);
}

function pageNumber(policy: Policy, time: number): number {
  return Math.floor(time / (PAGE_PERIODS * longestPeriodMs(policy)));
}

export class PeriodRows extends PackedRows {
  readonly budgets: Omit<BudgetRows, "put">;
  readonly #budgets: BudgetRows;
  readonly #cache: SubjectCache<Row>;
  readonly #series = new Map<string, CachedSeries>();
  #seriesCached = 0;

  constructor(table: KeyedTable<[Uint8Array]>, stored: StoredRows, options: WorkingSetOptions) {
    super(table, stored);
    this.#cache = new SubjectCache(options, decodeRow);
    this.#budgets = new BudgetRows(this, options);
    this.budgets = this.#budgets;
  }

  mayHaveBudgets(owner: PolicySubject): boolean {
    const { policy, subject } = owner;
    if (!policy.hasBudgets) return false;
    const known = this.#cache.find(readPast(policy).lineage, subject, BUDGETS_SLOT);
    return known === undefined ? this.#cacheHasBudgets(owner) : known.row !== undefined;
  }

  /** @param budget - undefined deletes the budget. */
  putBudget(totals: Digest, owner: PolicySubject, name: string, budget: Budget | undefined): void {
    this.#budgets.put(totals, owner, name, budget);
    // After a deletion, a stale true costs only a lookup.
    if (budget !== undefined && !this.mayHaveBudgets(owner)) this.#cacheHasBudgets(owner);
  }

  #cacheHasBudgets(owner: PolicySubject): boolean {
    const page = this.#budgets.list(owner, "", 1).length > 0 ? EMPTY_PAGE : undefined;
    return this.#cache.put(readPast(owner.policy).lineage, owner.subject, BUDGETS_SLOT, page) !== undefined;
  }

  /** A subject in overage reads the history of its limit in every check, even in refused ones, so series are cached. */
  cachedSeries(set: string, name: string): CachedSeries {
    if (this.#seriesCached > SERIES_CACHED_MAX) {
      this.#series.clear();
      this.#seriesCached = 0;
    }
    const key = `${set}\0${name}`;
    let cached = this.#series.get(key);
    if (cached === undefined) {
      cached = { length: undefined, changes: new Map() };
      this.#series.set(key, cached);
      this.#seriesCached++;
    }
    return cached;
  }

  /** Must follow a change of the series' rows that `Series` has not made. */
  forgetSeries(set: string, name: string): void {
    this.#series.delete(`${set}\0${name}`);
  }

  cacheChange({ changes }: CachedSeries, number: number, change: MaxChange): void {
    changes.set(number, change);
    this.#seriesCached++;
  }

  period(owner: PolicySubject, name: string): StoredPeriod | undefined {
    return this.#row(owner, name) as StoredPeriod | undefined;
  }

  /** Like {@link period}, but ignores a period whose bounds are estimated. */
  exactPeriod(owner: PolicySubject, name: string): StoredPeriod | undefined {
    const period = this.period(owner, name);
    return period?.isEstimated ? undefined : period;
  }

  /** Returns the name of the period that has counted an event of the period `name`. */
  referral(owner: PolicySubject, name: string, id: string): string | undefined {
    return wire.decodeOptional(this.fields(periodSet(owner, name), id)?.[0], wire.decodeString);
  }

  putReferral(totals: Digest, owner: PolicySubject, { name, id, target }: Referral): void {
    this.replace(totals, periodSet(owner, name), id, [target]);
  }

  /** Returns at least the periods that overlap or touch any period that can contain `time`. */
  near(owner: PolicySubject, time: number): StoredPeriod[] {
    return this.#near(owner, time, false);
  }

  /** Like {@link near}, for the periods that have estimated bounds and a ledger. */
  estimatesNear(owner: PolicySubject, time: number): StoredPeriod[] {
    return this.#near(owner, time, true).filter(({ hasLedger }) => hasLedger);
  }

  #near(owner: PolicySubject, time: number, isEstimated: boolean): StoredPeriod[] {
    const { policy } = owner;
    const first = time - 2 * longestPeriodMs(policy);
    const last = time + longestPeriodMs(policy);
    const periods: StoredPeriod[] = [];
    for (let number = pageNumber(policy, first); number <= pageNumber(policy, last); number++)
      for (const [from, name] of this.#page(owner, number)) {
        const period = from >= first && from <= last ? this.period(owner, name) : undefined;
        if (period?.isEstimated === isEstimated) periods.push(period);
      }
    return periods;
  }

  nearAny(owner: PolicySubject, times: readonly number[]): StoredPeriod[] {
    const near = times.flatMap((time) => this.near(owner, time));
    return [...new Map(near.map((period) => [period.name, period])).values()];
  }

  put(totals: Digest, owner: PolicySubject, period: StoredPeriod): void {
    const { name, from } = period;
    const before = this.period(owner, name);
    const isMoved = before?.isEstimated === true && before.from !== from;
    if (isMoved)
      this.#changePage(totals, owner, before.from, (page) => page.filter(([, other]) => other !== name));
    if (before === undefined || isMoved)
      this.#changePage(totals, owner, from, (page) => [...page, [from, name]]);
    this.#write(totals, owner, name, encodePeriod(period));
  }

  remove(totals: Digest, owner: PolicySubject, { name, from }: StoredPeriod): void {
    this.#changePage(totals, owner, from, (page) => page.filter(([, other]) => other !== name));
    this.#write(totals, owner, name, undefined);
  }

  #page(owner: PolicySubject, number: number): Page {
    return (this.#row(owner, number) as Page | undefined) ?? [];
  }

  #changePage(totals: Digest, owner: PolicySubject, from: number, change: (page: Page) => Page): void {
    const number = pageNumber(owner.policy, from);
    const page = change(this.#page(owner, number));
    this.#write(totals, owner, number, page.length === 0 ? undefined : page);
  }

  #write(totals: Digest, owner: PolicySubject, slot: Slot, fields: wire.Wire): void {
    const set = lineageSet(owner.policy);
    const id = rowId(owner.subject, slot);
    if (this.#row(owner, slot) === undefined && fields !== undefined) this.insert(totals, set, id, fields);
    else this.replace(totals, set, id, fields);
    this.#cache.put(readPast(owner.policy).lineage, owner.subject, slot, this.get(set, id)?.[0]);
  }

  #row({ policy, subject }: PolicySubject, slot: Slot): Row | undefined {
    const { lineage } = readPast(policy);
    const known = this.#cache.find(lineage, subject, slot);
    if (known !== undefined) return known.row;
    return this.#cache.put(lineage, subject, slot, this.get(lineageSet(policy), rowId(subject, slot))?.[0]);
  }
}

function decodeRow(slot: Slot, bytes: Uint8Array): Row {
  const fields = wire.unpackArray(bytes);
  return typeof slot === "string" ? decodePeriod(slot, fields) : decodePage(fields);
}

function decodePage(fields: readonly unknown[]): Page {
  return fields
    .map(wire.decodeArray)
    .map(([from, name]) => [wire.decodeCount(from), wire.decodeString(name)]);
}

function encodePeriod(period: StoredPeriod): wire.Wire {
  const bounds = [period.from, period.until, period.nominalUntil, period.searchFrom, period.searchUntil];
  const flags =
    (period.isInferred ? IS_INFERRED : 0) |
    (period.hadCounter ? HAD_COUNTER : 0) |
    (period.hasReferrals ? HAS_REFERRALS : 0) |
    (period.hasExpired ? HAS_EXPIRED : 0) |
    (period.hasLedger ? HAS_LEDGER : 0) |
    (period.isEstimated ? IS_ESTIMATED : 0) |
    (period.isStray ? IS_STRAY : 0);
  const { latestAt, clockResets, expiresAt, paidFrom, paidUntil, spillUntil } = period;
  return wire.wireTuple([
    ...bounds,
    latestAt,
    clockResets,
    flags,
    expiresAt,
    paidFrom,
    paidUntil,
    spillUntil,
    period.ending,
  ]);
}

function decodePeriod(name: string, fields: readonly unknown[]): StoredPeriod {
  const number = (at: number): number => wire.decodeCount(fields[at]);
  const flags = number(7);
  return {
    name,
    from: number(0),
    until: number(1),
    nominalUntil: number(2),
    searchFrom: number(3),
    searchUntil: number(4),
    latestAt: number(5),
    clockResets: number(6),
    expiresAt: wire.decodeOptional(fields[8], wire.decodeCount),
    isInferred: (flags & IS_INFERRED) !== 0,
    isEstimated: (flags & IS_ESTIMATED) !== 0,
    isStray: (flags & IS_STRAY) !== 0,
    hadCounter: (flags & HAD_COUNTER) !== 0,
    hasReferrals: (flags & HAS_REFERRALS) !== 0,
    hasExpired: (flags & HAS_EXPIRED) !== 0,
    hasLedger: (flags & HAS_LEDGER) !== 0,
    paidFrom: wire.decodeOptional(fields[9], wire.decodeCount),
    paidUntil: wire.decodeOptional(fields[10], wire.decodeCount),
    spillUntil: wire.decodeOptional(fields[11], wire.decodeCount),
    ending: wire.decodeOptional(fields[12], decodeEnding),
  };
}

function decodeEnding(value: unknown): StoredPeriod["ending"] {
  const [requestedAt, end] = wire.decodeArray(value);
  return [wire.decodeCount(requestedAt), wire.decodeCount(end)];
}
