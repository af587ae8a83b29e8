/**
 * Background work: releasing expired holds, and removing the rows that no command can see any more. A million rows can fall due at
 * midnight, so each entry does only as much as its work limit allows. The due rows that are left are the *backlog*.
 */

import { defined } from "../../../base/index.ts";
import { expireNotices } from "../../features/books/notices.ts";
import { PERIOD_TIMER } from "../../features/books/period-writes.ts";
import { expireChange } from "../../features/changes/records.ts";
import { expireState } from "../../features/limiter/cleanup.ts";
import { PLAN_TIMER } from "../../features/plans/assignments.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { expireRow, NEVER } from "../../storage/transaction/expiry.ts";
import { expireSessions, storeSessions } from "../../storage/transaction/sessions.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { EVENTS_TIMER } from "../../storage/working-set/event-timers.ts";
import { LIMIT_STATES } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { Limits } from "../../types.ts";
import type { DecodedPayload } from "../operations/commands.ts";
import { expireOutcomes } from "../retries/idempotency.ts";
import { listSetKeys, selectWithExpiredHolds } from "./sets-after-holds.ts";

/** What one row takes from the work limit: about its CPU time in µs. A change needs a new payload format. */
const COSTS = {
  hold: 50,
  counter: 20,
  limitState: 10,
  periodTimer: 60,
  eventsTimer: 100,
  planTimer: 60,
  /** For each limit of the plans between which a subject moves. */
  planLimit: 20,
  /** A row of a set that goes as a whole: the IDs of a counter, or the overrides of a policy. */
  setRow: 10,
  outcome: 5,
  session: 20,
  notice: 20,
  change: 30,
  event: 10,
} as const;

/** Whatever its work limit, an entry may remove this many due rows of a kind for each row of that kind that it adds. */
const FLOOR_FACTOR = 2;

type State = Pick<Transaction, "workingSet" | "totals" | "limits">;

export type BackgroundKind =
  "holds" | "counters" | "limiter" | "retries" | "sessions" | "notices" | "events" | "changes";

interface Work {
  readonly kind: BackgroundKind;
  /** The cluster time at which the next row is due. */
  dueAt(state: State): number | undefined;
  /** The cost of the next row. */
  cost(state: State): number;
  /** Removes the next row. If it stands for a set, removes up to `setRows` rows of that set, and returns their number. */
  step(transaction: Transaction, setRows: number): number | undefined;
  /** A count that grows with each row that a command adds. */
  rows(transaction: Transaction): number;
}

const HOLDS: Work = {
  kind: "holds",
  dueAt: ({ workingSet, totals }) =>
    totals.heldCounters && totals.nextEnd <= totals.time ? workingSet.expiryRows.firstHold()?.at : undefined,
  cost: () => COSTS.hold,
  step: (transaction) => void expireRow(transaction, due(transaction.workingSet.expiryRows.firstHold())),
  rows: ({ writeSet }) => writeSet.holdsAdded,
};

/** In order of priority. Holds come first, because an expired hold counts until it is released. */
const WORK: readonly Work[] = [
  HOLDS,
  {
    kind: "counters",
    dueAt: ({ totals }) => (totals.ends === 0 ? undefined : totals.nextEnd),
    cost: () => COSTS.counter,
    step: (transaction) => void expireRow(transaction, due(transaction.workingSet.expiryRows.first())),
    rows: ({ totals, writeSet }) => totals.ends - writeSet.holdsAdded + writeSet.idsAdded,
  },
  {
    kind: "limiter",
    // The removal of a set has the time 0.
    dueAt: ({ workingSet, totals }) =>
      totals.limitStates ? workingSet.rows(LIMIT_STATES).first()?.at || totals.time : undefined,
    cost: ({ workingSet }) => stateCost(workingSet, due(workingSet.rows(LIMIT_STATES).first()).key),
    step: (transaction, setRows) =>
      expireState(transaction, due(transaction.workingSet.rows(LIMIT_STATES).first()), setRows),
    rows: ({ totals }) => totals.limitStates ?? 0,
  },
  {
    kind: "retries",
    dueAt: (state) => expiredAt(state, state.workingSet.outcomeRows.oldest()?.at),
    cost: () => COSTS.outcome,
    step: (transaction) => void expireOutcomes(transaction, 1),
    rows: ({ totals }) => totals.rememberedKeys,
  },
  {
    kind: "sessions",
    dueAt(state) {
      const { sessionRows } = state.workingSet;
      if (expiredAt(state, sessionRows.usedSince) === undefined) return undefined;
      return expiredAt(state, sessionRows.oldest()?.usedAt);
    },
    cost: () => COSTS.session,
    step: (transaction) => void expireSessions(transaction, 1),
    rows: ({ totals }) => totals.sessions,
  },
  {
    kind: "notices",
    dueAt: ({ totals }) => totals.noticeExpiry || undefined,
    cost: () => COSTS.notice,
    step: (transaction) => void expireNotices(transaction, 1),
    // `putNotice` limits the number of notices.
    rows: () => 0,
  },
  {
    kind: "events",
    dueAt: ({ totals }) => (totals.deadChains ? totals.time : undefined),
    cost: () => COSTS.event,
    // A counter's last event takes its subtotals along.
    step: ({ workingSet, totals }) => workingSet.eventLog.removeDead(totals, 1) - 1,
    rows: ({ totals }) => totals.eventSerial ?? 0,
  },
  {
    kind: "changes",
    dueAt: ({ totals }) => totals.changeExpiry || undefined,
    cost: () => COSTS.change,
    step: (transaction) => void expireChange(transaction),
    rows: ({ totals }) => totals.changes ?? 0,
  },
];

function due<Row>(row: Row | undefined): Row {
  return defined(row, "background: a row is due");
}

function stateCost(workingSet: WorkingSet, key: string): number {
  if (key.startsWith(PERIOD_TIMER)) return COSTS.periodTimer;
  if (key.startsWith(EVENTS_TIMER)) return COSTS.eventsTimer;
  if (!key.startsWith(PLAN_TIMER)) return COSTS.limitState;
  const plans = workingSet.rows(PLANS);
  const { plan, next } = plans.assignment(key.slice(PLAN_TIMER.length));
  const limits = [plan, next?.plan].reduce((sum, name) => sum + (plans.plan(name)?.limits.size ?? 0), 0);
  return COSTS.planTimer + limits * COSTS.planLimit;
}

/** The cluster time at which an outcome or a session has expired. Undefined until then, because only entries advance the log time. */
function expiredAt({ totals, limits }: State, usedAt: number = NEVER): number | undefined {
  const overdueMs = totals.logTime - usedAt - limits.windowMs;
  return overdueMs > 0 ? totals.time - overdueMs : undefined;
}

interface Entry extends Pick<DecodedPayload, "items"> {
  readonly workLimit: number;
}

/** Spends the work limit, and runs the entry's commands. If the work limit was too small, then removes due rows in proportion to the added rows. */
export function withBackgroundWork<T>(
  transaction: Transaction,
  { workLimit, items }: Entry,
  runCommands: () => T,
): T {
  const left = WORK.reduce((rest, work) => spend(transaction, work, rest), workLimit);
  if (left <= 0 && transaction.behavior.setsOverrideExpiredHolds) releaseHoldsBeforeSets(transaction, items);
  transaction.writeSet.idsRemovable = Math.ceil(left / COSTS.setRow);
  if (left > 0) return runCommands();
  const before = WORK.map((work) => ({ work, rows: work.rows(transaction) }));
  const result = runCommands();
  storeSessions(transaction);
  const added = before.map(({ work, rows }) => ({ work, rows: work.rows(transaction) - rows }));
  for (const { work, rows } of added) spend(transaction, work, FLOOR_FACTOR * rows, 1);
  return result;
}

/** A set must come after the holds that expired before it. If there are too many to release now, the set overrides them. */
function releaseHoldsBeforeSets(transaction: Transaction, items: Entry["items"]): void {
  if (!isDue(transaction, HOLDS)) return;
  const keys = selectWithExpiredHolds(transaction, listSetKeys(transaction, items));
  if (keys.size === 0) return;
  spend(transaction, HOLDS, transaction.limits.expiredRemoved * COSTS.hold);
  if (isDue(transaction, HOLDS))
    transaction.writeSet.keysWithExpiredHolds = selectWithExpiredHolds(transaction, keys.keys());
}

function isDue(state: State, work: Work): boolean {
  return (work.dueAt(state) ?? NEVER) <= state.totals.time;
}

/**
 * Returns the rest of the work limit. The last row may overdraw it, so that any work limit makes progress.
 * @param flatCost - replaces the costs of all rows.
 */
function spend(transaction: Transaction, work: Work, workLimit: number, flatCost?: number): number {
  const { writeSet } = transaction;
  const setCost = flatCost ?? COSTS.setRow;
  let left = workLimit;
  while (left > 0 && isDue(transaction, work)) {
    const setRows = Math.ceil(left / setCost);
    left -= flatCost ?? work.cost(transaction);
    // Any step may load an expired counter, which takes its IDs along.
    writeSet.idsRemovable = setRows;
    const removed = work.step(transaction, setRows) ?? 0;
    writeSet.finish();
    left -= (removed + setRows - writeSet.idsRemovable) * setCost;
  }
  return left;
}

export interface Background {
  /** The earliest cluster time at which any work is due, or infinity. */
  readonly nextDue: number;
  /** For each kind that has due rows, when the oldest fell due. Rows without such a time report about the current time. */
  readonly backlog: Readonly<Partial<Record<BackgroundKind, number>>> | undefined;
}

export function findBackground(workingSet: WorkingSet, limits: Limits): Background {
  const state = { workingSet, totals: workingSet.totals(), limits };
  let nextDue = NEVER;
  let backlog: Partial<Record<BackgroundKind, number>> | undefined;
  for (const work of WORK) {
    const at = work.dueAt(state) ?? NEVER;
    nextDue = Math.min(nextDue, at);
    if (at > state.totals.time) continue;
    backlog ??= {};
    backlog[work.kind] = at;
  }
  return { nextDue, backlog };
}
