/**
 * The stored periods of policies, and the history of their limits (see billing/limit-history.ts). Each lineage of a policy
 * has one set. A *page* lists a subject's periods that start in a fixed span of time, so every lookup is by ID.
 *
 *     SUBJECT:=NAME    [from, until, nominalUntil, searchFrom, searchUntil, latestAt, clockResets, flags, expiresAt?]
 *     SUBJECT:#PAGE    [[from, name] ...]
 */

import { longestPeriodMs } from "../billing/past.ts";
import type { StoredPeriod } from "../billing/types.ts";
import * as wire from "../encoding/wire.ts";
import type { Policy } from "../limiter/types.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "./packed-rows.ts";

export const PERIODS: PackedTable<PeriodRows> = packedTable(
  "periods",
  "period",
  (table, stored) => new PeriodRows(table, stored),
  5,
);

export interface PolicySubject {
  readonly policy: Policy;
  /** Escaped. */
  readonly subject: string;
}

type Page = readonly (readonly [from: number, name: string])[];

/** A page spans this many of the longest periods. */
const PAGE_PERIODS = 8;

const IS_INFERRED = 1;
const HAD_COUNTER = 2;
const HAS_REFERRALS = 4;
const HAS_EXPIRED = 8;

/** Every check reads its period, so decoded rows are cached. A full cache is emptied. */
const CACHE_BYTES_MAX = 8_388_608;
const CACHED_ROW_BYTES = 300;

export function periodSet({ name, id, past }: Policy): string {
  return `${name}:${past?.lineage ?? id}`;
}

function pageNumber(policy: Policy, time: number): number {
  return Math.floor(time / (PAGE_PERIODS * longestPeriodMs(policy)));
}

export class PeriodRows extends PackedRows {
  readonly #cache = new Map<string, unknown>();
  #cacheBytes = 0;

  period({ policy, subject }: PolicySubject, name: string): StoredPeriod | undefined {
    return this.#cached(policy, `${subject}:=${name}`, (fields) => decodePeriod(name, fields));
  }

  /** Returns at least the periods that overlap or touch any period that can contain `time`. */
  near(owner: PolicySubject, time: number): StoredPeriod[] {
    const { policy } = owner;
    const [first, last] = [time - 2 * longestPeriodMs(policy), time + longestPeriodMs(policy)];
    const periods: StoredPeriod[] = [];
    for (let number = pageNumber(policy, first); number <= pageNumber(policy, last); number++)
      for (const [from, name] of this.#page(owner, number)) {
        const period = from >= first && from <= last ? this.period(owner, name) : undefined;
        if (period !== undefined) periods.push(period);
      }
    return periods;
  }

  put(totals: Digest, owner: PolicySubject, period: StoredPeriod): void {
    const { name, from } = period;
    if (this.period(owner, name) === undefined)
      this.#changePage(totals, owner, from, (page) => [...page, [from, name]]);
    this.#write(totals, owner, `=${name}`, encodePeriod(period));
  }

  remove(totals: Digest, owner: PolicySubject, { name, from }: StoredPeriod): void {
    this.#changePage(totals, owner, from, (page) => page.filter(([, other]) => other !== name));
    this.#write(totals, owner, `=${name}`, undefined);
  }

  #page({ policy, subject }: PolicySubject, number: number): Page {
    return this.#cached(policy, `${subject}:#${number}`, decodePage) ?? [];
  }

  #changePage(totals: Digest, owner: PolicySubject, from: number, change: (page: Page) => Page): void {
    const number = pageNumber(owner.policy, from);
    const page = change(this.#page(owner, number));
    this.#write(totals, owner, `#${number}`, page.length === 0 ? undefined : page);
  }

  #write(totals: Digest, { policy, subject }: PolicySubject, suffix: string, fields: wire.Wire): void {
    const [set, id] = [periodSet(policy), `${subject}:${suffix}`];
    const key = `${set}:${id}`;
    const isNew = this.#cache.get(key) === null && fields !== undefined;
    this.#cache.delete(key);
    if (isNew) this.insert(totals, set, id, fields);
    else this.replace(totals, set, id, fields);
  }

  #cached<Row>(policy: Policy, id: string, decode: (fields: readonly unknown[]) => Row): Row | undefined {
    const set = periodSet(policy);
    const key = `${set}:${id}`;
    const known = this.#cache.get(key) as Row | null | undefined;
    if (known !== undefined) return known ?? undefined;
    const fields = this.fields(set, id);
    const row = fields && decode(fields);
    if (this.#cacheBytes > CACHE_BYTES_MAX) {
      this.#cache.clear();
      this.#cacheBytes = 0;
    }
    this.#cache.set(key, row ?? null);
    this.#cacheBytes += CACHED_ROW_BYTES + key.length;
    return row;
  }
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
    (period.hasExpired ? HAS_EXPIRED : 0);
  return wire.wireTuple([...bounds, period.latestAt, period.clockResets, flags, period.expiresAt]);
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
    hadCounter: (flags & HAD_COUNTER) !== 0,
    hasReferrals: (flags & HAS_REFERRALS) !== 0,
    hasExpired: (flags & HAS_EXPIRED) !== 0,
  };
}
