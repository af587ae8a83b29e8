/**
 * The budgets of subjects, as rows of the table `periods`, with a cache.
 *
 *     budget  [settings, [period, percent, hasRefused?]?]   see rules/codec.ts for the settings
 */

import { COUNT, FLAG, TEXT, tuple } from "../encoding/tuple.ts";
import * as wire from "../encoding/wire.ts";
import { BUDGET_SETTINGS } from "../rules/codec.ts";
import { BUDGET_PREFIX, lineageSet } from "../rules/past.ts";
import type { BudgetSettings, Policy, PolicySubject } from "../rules/types.ts";
import type { Digest, PackedRows } from "../tables/packed-rows.ts";
import { type CachedSet, SetCache } from "../tables/set-cache.ts";
import type { WorkingSetOptions } from "../tables/table.ts";
import { budgetId } from "./row-ids.ts";

/** The notices that a budget has sent in one period. */
export interface Notified {
  readonly period: string;
  /** The highest threshold, or 0. */
  readonly percent: number;
  readonly hasRefused?: true | undefined;
}

export interface Budget {
  /** A label, or `TOTAL_BUDGET`. */
  readonly name: string;
  readonly settings: BudgetSettings;
  /** A change of the settings removes this. */
  readonly notified: Notified | undefined;
  /** No lower usage reaches a threshold. It is not stored, and saves each call two multiplications of bigints. */
  readonly notifiesFrom: bigint | undefined;
}

export function createBudget(name: string, settings: BudgetSettings, notified?: Notified): Budget {
  const percent = settings.notifyAt?.[0];
  const notifiesFrom = percent === undefined ? undefined : (BigInt(percent) * settings.max) / 100n;
  return { name, settings, notified, notifiesFrom };
}

const NOTIFIED = tuple<Notified>({ period: TEXT, percent: COUNT, hasRefused: FLAG });

const BUDGET_BYTES = 256;
/** The share of the working set's memory for the cache. The default of 128 MiB then covers 50,000 budgets. */
const CACHE_SHARE = 1 / 8;

export class BudgetRows {
  readonly #rows: PackedRows;
  readonly #cache: SetCache<Budget>;

  constructor(rows: PackedRows, { bytesMax }: WorkingSetOptions) {
    this.#rows = rows;
    this.#cache = new SetCache(bytesMax * CACHE_SHARE);
  }

  /** The subject's budgets by name, until the next call. */
  open(owner: PolicySubject): Pick<CachedSet<Budget>, "get"> {
    if (this.#cache.isFull) this.#cache.clear();
    return this.#cache.find(cacheName(owner)) ?? this.#load(owner);
  }

  /** The subject's first `limit` budgets whose names sort after `after`. */
  list({ policy, subject }: PolicySubject, after: string, limit: number): Budget[] {
    const prefix = budgetId(subject, "");
    return this.#rows
      .pageWithPrefix(lineageSet(policy), prefix, after, limit)
      .map(({ id, values: [bytes] }) => decodeBudget(id.slice(prefix.length), wire.unpackArray(bytes)));
  }

  /** The budgets of all subjects. @param after - `SUBJECT:NAME`. */
  listAll(policy: Policy, after: string, limit: number): (Budget & { readonly subject: string })[] {
    return this.#rows
      .pageWithPrefix(lineageSet(policy), BUDGET_PREFIX, after, limit)
      .map(({ id, values }) => {
        const colon = id.indexOf(":", BUDGET_PREFIX.length);
        const budget = decodeBudget(id.slice(colon + 1), wire.unpackArray(values[0]));
        return { subject: id.slice(BUDGET_PREFIX.length, colon), ...budget };
      });
  }

  /** @param budget - undefined deletes the budget. */
  put(totals: Digest, owner: PolicySubject, name: string, budget: Budget | undefined): void {
    const fields = budget && encodeBudget(budget);
    this.#rows.replace(totals, lineageSet(owner.policy), budgetId(owner.subject, name), fields);
    this.#cache.find(cacheName(owner))?.put(name, budget);
  }

  #load(owner: PolicySubject): CachedSet<Budget> {
    return this.#cache.add(cacheName(owner), {
      get: (name) => {
        const fields = this.#rows.fields(lineageSet(owner.policy), budgetId(owner.subject, name));
        return fields && decodeBudget(name, fields);
      },
      page: (after, limit) => this.list(owner, after, limit).map((budget) => [budget.name, budget]),
      bytes: ({ settings }) => BUDGET_BYTES + (settings.fullSubject?.length ?? 0),
    });
  }
}

function cacheName({ policy, subject }: PolicySubject): string {
  return `${policy.past?.lineage ?? policy.id}:${subject}`;
}

function encodeBudget({ settings, notified }: Budget): wire.Wire {
  return wire.wireTuple([BUDGET_SETTINGS.encode(settings), notified && NOTIFIED.encode(notified)]);
}

function decodeBudget(name: string, [settings, notified]: readonly unknown[]): Budget {
  return createBudget(name, BUDGET_SETTINGS.decode(settings), wire.decodeOptional(notified, NOTIFIED.decode));
}
