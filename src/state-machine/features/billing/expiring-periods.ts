/**
 * Finds the periods that a raise of `expires` must reach first. The sweep visits periods by subject, and can take minutes. This search
 * reads their timers in the order in which they fall due.
 */

import { DAY_MS } from "../../../base/index.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { lineageSet } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Policy } from "../../storage/rules/types.ts";
import type { LimitState } from "../../storage/working-set/limit-state-rows.ts";
import { LIMIT_STATES } from "../../storage/working-set/limit-state-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { EXPIRY_SWEEP } from "../books/limit-states.ts";
import { PERIOD_TIMER } from "../books/period-writes.ts";
import type { TimerPosition } from "./expired-periods.ts";
import { isExtendable } from "./expiry-changes.ts";
import type { NamedPeriod } from "./named-periods.ts";

/** A cluster that stops right after the raise loses no period if it is back within this time. */
const SAFE_MS = DAY_MS;
/** Most rows can be those of other policies, such as sliding windows, and take about 3 µs each. */
const READ_ROWS_MAX = 1_000;

export interface ExpiringQuery {
  readonly kind: "expiringPeriods";
  readonly policy: string;
  /** The `next` of the previous read. */
  readonly after?: TimerPosition | undefined;
}

export interface ExpiringPeriods {
  readonly kind: "expiringPeriods";
  /** The periods that still have a shorter expiry than their policy's, soonest first. */
  readonly periods: readonly NamedPeriod[];
  readonly next?: TimerPosition | undefined;
}

export function listExpiringPeriods(workingSet: WorkingSet, query: ExpiringQuery): ExpiringPeriods {
  const { kind, after } = query;
  const policy = workingSet.rows(RULES).policy(query.policy);
  if (policy === undefined || !mayHaveSweep(workingSet, policy)) return { kind, periods: [] };
  const states = workingSet.rows(LIMIT_STATES);
  const { time } = workingSet.totals();
  const from = after ?? { at: time + 1, key: "", dueBy: time + SAFE_MS };
  const { dueBy } = from;
  // Timers that are set during the search have the new expiry, so only its first read needs the unflushed rows.
  const unflushed = after === undefined ? states.unflushedUpTo(dueBy) : [];
  const stored = states.storedAfter(from, READ_ROWS_MAX).filter(({ at }) => at <= dueBy);
  const periods = [...unflushed, ...stored]
    .sort((a, b) => a.at - b.at)
    .flatMap((timer) => findExtendable(workingSet, policy, timer) ?? []);
  const last = stored[READ_ROWS_MAX - 1];
  return { kind, periods, next: last && { at: last.at, key: last.key, dueBy } };
}

/** A sweep that has ended can have its cursor on the disk until the next flush. */
function mayHaveSweep(workingSet: WorkingSet, policy: Policy): boolean {
  const states = workingSet.rows(LIMIT_STATES);
  const prefix = `${EXPIRY_SWEEP}${lineageSet(policy)}:`;
  const cursors = [...states.unflushedUpTo(0), ...states.storedAfter({ at: 0, key: prefix }, 1)];
  return cursors.some(({ key }) => key.startsWith(prefix));
}

function findExtendable(
  workingSet: WorkingSet,
  policy: Policy,
  { key }: LimitState,
): NamedPeriod | undefined {
  const prefix = `${PERIOD_TIMER}${lineageSet(policy)}:`;
  if (!key.startsWith(prefix)) return undefined;
  const [subject = "", name = ""] = key.slice(prefix.length).split(":");
  const owner = { policy, subject };
  const period = workingSet.rows(PERIODS).period(owner, name);
  const readExpiry = (counterKey: string): number => {
    const counter = workingSet.read(counterKey);
    return counter === undefined ? 0 : (counter.expiresAt ?? Infinity);
  };
  return period && isExtendable(owner, period, workingSet.totals().time, readExpiry)
    ? { subject, name }
    : undefined;
}
