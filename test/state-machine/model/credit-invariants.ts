/**
 * The invariants of ledgers and accounts, which src/state-machine/features/billing/DESIGN.md lists. They need no model, and concern only rows of
 * the table `periods`, so an entry can break them only for the subjects whose rows it writes.
 */

import { inspect } from "node:util";
import { OpenAccount } from "../../../src/state-machine/features/books/account.ts";
import type { Account, Draw, Grant, Ledger } from "../../../src/state-machine/features/books/types.ts";
import type { WorkingSet } from "../../../src/state-machine/index.ts";
import { PERIODS, PeriodRows } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { liveId, periodId } from "../../../src/state-machine/storage/period-rows/row-ids.ts";
import { lineageSet, readPast } from "../../../src/state-machine/storage/rules/past.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import type { PolicySubject } from "../../../src/state-machine/storage/rules/types.ts";
import { Violation } from "../../sim/engine/violation.ts";

type FullLedger = Ledger & { readonly draws: readonly Draw[] };

/** The rows of one subject of one policy. */
interface Books {
  readonly account: Account;
  /** Includes the grants that the account no longer lists. */
  readonly grants: readonly Grant[];
  readonly ledgers: readonly FullLedger[];
  /** False if a period may have been removed with its ledger, by its expiry or by an unfinished erasure. */
  readonly hasAllDraws: boolean;
  readonly hasLiveRow: boolean;
  /** The account may have dropped the grants that expire up to this time. */
  readonly droppedUpTo: number;
}

const NEVER = Number.MAX_SAFE_INTEGER;
const PAGE_ROWS = 32;

const total = (parts: readonly { readonly amount: bigint }[]): bigint =>
  parts.reduce((sum, { amount }) => sum + amount, 0n);

function isOrdered<Item>(items: readonly Item[], precedes: (a: Item, b: Item) => boolean): boolean {
  return items.slice(1).every((item, at) => precedes(items[at] as Item, item));
}

const LEDGER_INVARIANTS: Record<string, (ledger: FullLedger, books: Books) => boolean> = {
  "no amount of a ledger is negative": (ledger) =>
    (
      [
        "granted",
        "overage",
        "resetIncluded",
        "resetOverage",
        "resetCarried",
        "spilled",
        "spilledGranted",
      ] as const
    ).every((field) => (ledger[field] ?? 0n) >= 0n),
  "the overage before a reset is a part of the overage": ({ resetOverage, overage }) =>
    resetOverage <= overage,
  "spilled credit is a part of granted": ({ spilledGranted = 0n, granted }) => spilledGranted <= granted,
  "the spans add up to the debt": ({ overages, overage, resetOverage }) =>
    overages === undefined || total(overages) === overage - resetOverage,
  "the spans are ordered and not empty": ({ overages = [], beforeReset }) =>
    [overages, beforeReset?.overages ?? []].every(
      (spans) =>
        spans.every(({ first, last, amount }) => first <= last && amount > 0n) &&
        isOrdered(spans, (a, b) => a.first <= b.first),
    ),
  "each draw takes something from a known grant": ({ draws }, { grants }) =>
    draws.every(({ id, amount }) => amount > 0n && grants.some((grant) => grant.id === id)),
  "the draws add up to granted": ({ draws, granted }, { grants }) =>
    hasRefundsGrant(grants) ? total(draws) >= granted : total(draws) === granted,
};

const ACCOUNT_INVARIANTS: Record<string, (books: Books) => boolean> = {
  "a grant has between 0 and its amount left": ({ grants }) =>
    grants.every(({ left, amount }) => left >= 0n && left <= amount),
  "a grant has spent what the ledgers have drawn": ({ grants, ledgers, hasAllDraws }) => {
    const draws = ledgers.flatMap((ledger) => ledger.draws);
    return grants.every(({ id, amount, left }) => {
      const drawn = total(draws.filter((draw) => draw.id === id));
      return hasAllDraws ? drawn === amount - left : drawn <= amount - left;
    });
  },
  "an account lists exactly the grants that can pay": ({ account, grants, droppedUpTo }) =>
    grants.every(({ id, left, isVoided, expiresAt = NEVER }) => {
      const canPay = left > 0n && !isVoided;
      return account.grants.some((listed) => listed.id === id) ? canPay : !canPay || expiresAt <= droppedUpTo;
    }),
  "grants are listed by expiry and age": ({ account }) =>
    isOrdered(
      account.grants,
      (a, b) => ((a.expiresAt ?? NEVER) - (b.expiresAt ?? NEVER) || a.serial - b.serial) < 0,
    ),
  "the policy knows the latest expiry": ({ account, hasLiveRow }) => hasLiveRow === account.grants.length > 0,
  "an account's ledger belongs to a period": ({ account: { ledger }, ledgers }) =>
    ledger === undefined || ledgers.some(({ name }) => name === ledger.name),
  "a period has at most one claim": ({ account: { claims } }) =>
    new Set(claims.map(({ name }) => name)).size === claims.length,
};

export const CREDIT_INVARIANTS: readonly string[] = Object.keys({
  ...LEDGER_INVARIANTS,
  ...ACCOUNT_INVARIANTS,
});

function hasRefundsGrant(grants: readonly Grant[]): boolean {
  return grants.some(({ id }) => id === "raftally:refunds");
}

/** `POLICY:LINEAGE:SUBJECT` of each account, grant and period that the running entry has changed. A ledger changes with its account. */
let written: Set<string> | undefined;

const { replace } = PeriodRows.prototype;
PeriodRows.prototype.replace = function (totals, set, id, fields) {
  const subject = written && /^([^:]*):[$+=]/.exec(id)?.[1];
  if (subject !== undefined) written?.add(`${set}:${subject}`);
  replace.call(this, totals, set, id, fields);
};

/** For each history, the owners that have lost a ledger and still have grants. */
const LOST_LEDGERS = new WeakMap<object, Set<string>>();
let lostLedgers: Set<string> | undefined;

const { remove } = PeriodRows.prototype;
PeriodRows.prototype.remove = function (totals, owner, period) {
  if (period.hasLedger) lostLedgers?.add(`${lineageSet(owner.policy)}:${owner.subject}`);
  remove.call(this, totals, owner, period);
};

/**
 * Returns the result of `apply`, which applies an entry to the table.
 * @param history - any object that stays the same when the table is reopened.
 * @throws {Violation} if the entry breaks an invariant.
 */
export function checkingCredits<Result>(
  table: WorkingSet,
  apply: () => Result,
  history: object = table,
): Result {
  const owners = new Set<string>();
  written = owners;
  lostLedgers = LOST_LEDGERS.get(history) ?? new Set();
  LOST_LEDGERS.set(history, lostLedgers);
  try {
    const result = apply();
    for (const owner of owners) {
      const [name = "", lineage, subject = ""] = owner.split(":");
      const policy = table.rows(RULES).lineage(name, Number(lineage));
      const books = policy && readBooks(table, { policy, subject });
      if (!books?.grants.length) lostLedgers.delete(owner);
      const broken = books && findBroken(books);
      if (broken !== undefined)
        throw new Violation(
          "credits add up",
          `not true for ${owner}: ${broken}\n${inspect(books, { depth: 5 })}`,
        );
    }
    return result;
  } finally {
    written = undefined;
    lostLedgers = undefined;
  }
}

function findBroken(books: Books): string | undefined {
  for (const [name, holds] of Object.entries(LEDGER_INVARIANTS))
    if (!books.ledgers.every((ledger) => holds(ledger, books))) return name;
  return Object.entries(ACCOUNT_INVARIANTS).find(([, holds]) => !holds(books))?.[0];
}

function readBooks(table: WorkingSet, owner: PolicySubject): Books | undefined {
  const [rows, { policy, subject }, { time, clockResets }] = [table.rows(PERIODS), owner, table.totals()];
  const account = new OpenAccount(rows, owner);
  if (!policy.hasGrants && account.ledger === undefined) return undefined;
  const grants = policy.hasGrants ? readAll((after) => account.page(after, PAGE_ROWS)) : [];
  const [set, prefix] = [lineageSet(policy), periodId(subject, "")];
  const ledgers = readAll((after) =>
    rows.page(set, after || prefix, PAGE_ROWS).filter(({ id }) => id.startsWith(prefix)),
  )
    .map(({ id }) => id.slice(prefix.length))
    .filter((name) => rows.period(owner, name)?.hasLedger)
    .map((name): FullLedger => {
      const ledger = account.readLedger(name);
      const earlier = Array.from({ length: ledger.earlierDraws }, (_, at) => account.readDraw(name, at + 1));
      return { ...ledger, draws: earlier.concat(ledger.lastDraw ?? []) };
    });
  return {
    account,
    grants,
    ledgers,
    hasAllDraws: readPast(policy).removedUntil === 0 && !lostLedgers?.has(`${set}:${subject}`),
    hasLiveRow: rows.has(set, liveId(subject, account.grants.at(-1)?.expiresAt)),
    droppedUpTo: clockResets ? NEVER - 1 : time,
  };
}

function readAll<Row extends { readonly id: string }>(readPage: (after: string) => Row[], after = ""): Row[] {
  const page = readPage(after);
  return page.length < PAGE_ROWS ? page : [...page, ...readAll(readPage, page.at(-1)?.id)];
}
