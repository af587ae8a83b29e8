/** The working state while one log entry is applied: its time, the totals, and the counters changed so far. */

import { assert } from "../../../base/index.ts";
import { type Behavior, findBehavior } from "../../behavior.ts";
import type { Labels } from "../../labels.ts";
import type {
  Author,
  Changed,
  Limits,
  MetLimit,
  OpenTotals,
  Outcome,
  PayloadHead,
  RefusalCode,
  SessionResponse,
  SessionRow,
} from "../../types.ts";
import { PERIODS } from "../period-rows/period-rows.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import {
  type DirectWrite,
  findNewExpiry,
  namesPeriod,
  refuseDirectWrite,
  splitPeriodKey,
  type WrittenCounter,
} from "./direct-writes.ts";
import { type MetBudget, meetBudgets } from "./met-budgets.ts";
import type { OpenCounter, OpenCounters } from "./open-counters.ts";
import { WriteSet } from "./write-set.ts";

/** All that an operation on counters may use. Both a log entry and a script's `ScratchView` provide it. */
export interface CounterTransaction {
  readonly behavior: Behavior;
  readonly periods: PayloadHead["periods"];
  readonly totals: Pick<OpenTotals, "time" | "revision" | "ends" | "holdsEnded" | "heldCounters">;
  readonly writeSet: OpenCounters;
  /** See `refuseDirectWrite`. */
  refuseWrite(counter: WrittenCounter, write: DirectWrite): CommandRefusal | undefined;
  /** See `namesPeriod`. */
  isPeriod(key: string): boolean;
  /** Whether `keepEvents` has dropped events of the counter, so that an unknown ID may be a duplicate. */
  hasDroppedEvents(counter: OpenCounter): boolean;
  /** Follows an increment that has created the counter of a period, and gives it the policy's expiry. See also new-periods.ts. */
  beginPeriod(counter: OpenCounter): void;
  /** See `meetBudgets`. A counter that is no period of a policy has none. */
  meetBudgets(counter: OpenCounter, labels: Labels | undefined): readonly MetBudget[];
}

export interface Transaction extends CounterTransaction {
  readonly workingSet: WorkingSet;
  readonly limits: Limits;
  /** The log time of this entry: the sum of `PayloadHead.elapsed` over all entries up to and including this one, ms. */
  readonly now: number;
  readonly totals: OpenTotals;
  readonly writeSet: WriteSet;
  readonly sessions: Map<number, OpenSessionRow>;
  /** The author of the command that is being applied. */
  author: Author | undefined;
}

export function beginTransaction(
  workingSet: WorkingSet,
  { format, elapsed, time = 0, periods }: PayloadHead,
  limits: Limits,
): Transaction {
  const behavior = findBehavior(format ?? 1);
  assert(Number.isSafeInteger(elapsed) && elapsed >= 0, "apply: log time does not run backwards");
  const before = workingSet.totals();
  const now = before.logTime + elapsed;
  const totals = { ...before, logTime: now, time: Math.max(before.time, time) };
  const writeSet = new WriteSet(workingSet, totals, limits.idsRemoved, behavior);
  const rulesTime = { behavior, time: totals.time };
  return {
    workingSet,
    limits,
    behavior,
    periods,
    now,
    totals,
    writeSet,
    sessions: new Map(),
    author: undefined,
    refuseWrite: (counter, write) => refuseDirectWrite(workingSet, rulesTime, counter, write),
    isPeriod: (key) => namesPeriod(workingSet, behavior, key),
    hasDroppedEvents: ({ key, exists, cleared }) =>
      exists && !cleared && workingSet.droppedEvents(key, totals.time) > 0,
    beginPeriod(counter) {
      if (!behavior.ownsNamedPeriods) return;
      writeSet.setExpiry(counter, findNewExpiry(workingSet, rulesTime, counter.key));
      writeSet.newPeriods.push(counter.key);
    },
    meetBudgets(counter, labels) {
      const owner = splitPeriodKey(workingSet, counter.key);
      if (!owner?.policy.hasBudgets || !namesPeriod(workingSet, behavior, counter.key)) return [];
      const budgetUsage = (_: string, name: string) => writeSet.budgetUsage(counter, name);
      return meetBudgets({ periods: workingSet.rows(PERIODS), budgetUsage }, owner, counter.key, labels);
    },
  };
}

export interface OpenSessionRow {
  readonly id: number;
  readonly tenant: string | undefined;
  /** The session as it is stored; undefined for a new session. */
  stored: SessionRow | undefined;
  usedAt: number;
  firstUnanswered: number;
  readonly outcomes: Map<number, SessionResponse>;
  /** Caches `sessionBytes`, which each call of a shared request needs. */
  bytes?: number | undefined;
  changed: boolean;
}

export interface CommandRefusal {
  readonly code: RefusalCode;
  /**
   * A human-readable explanation. It is remembered with the outcome, so it is part of the replicated state and must not
   * change.
   */
  readonly detail: string;
  readonly limit?: MetLimit;
}

export function done(results: readonly Changed[]): Outcome {
  return { kind: "done", results, replayed: false };
}

export function refused({ code, detail, limit }: CommandRefusal, position: number = 0): Outcome {
  const refusal = { kind: "refused", code, detail, position, replayed: false } as const;
  return limit === undefined ? refusal : { ...refusal, limit };
}
