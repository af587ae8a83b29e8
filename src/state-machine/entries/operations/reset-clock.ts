/**
 * Sets the cluster time back: `[17]`. Expired rows are removed lazily and would be valid again at an earlier time, so the time
 * moves only when none is left. Each entry removes a limited number of them, and the caller repeats the reset.
 */

import { hasExpiredStates } from "../../features/books/limit-states.ts";
import { keepsPast } from "../../features/books/max-changes.ts";
import { afterClockReset, backdateClosings } from "../../storage/rules/past.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NOTHING_LEFT, ownerOf } from "../../storage/tables/id-sets.ts";
import { type Definition, NO_KEYS, tupleCodec } from "../../storage/transaction/definition.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Changed, ItemOutcome, Outcome } from "../../types.ts";

/**
 * Sets the cluster time back to `PayloadHead.resetTo`, at the end of the log entry. Refused with CLOCK_SKEW while expired
 * rows remain, or if the entry has no such time. Its outcome is never remembered, because repeating it is harmless.
 */
export interface ResetClock {
  readonly kind: "resetClock";
}

const TAG = 17;

export const RESET_CLOCK: Definition<ResetClock> = {
  tags: [TAG],
  bytes: () => 0,
  textProblem: () => undefined,
  ...tupleCodec<ResetClock>(
    () => [TAG],
    () => ({ kind: "resetClock" }),
  ),
  fingerprint: () => ["resetClock"],
  ...NO_KEYS,
  needs: () => [{ permission: "operate", start: undefined }],
  apply: () => RESET_PENDING,
};

/** The outcome of a reset names at most this many counters and holds. */
const LISTED_EXPIRIES_MAX = 10;

/** The outcome of a `ResetClock`, unless {@link resetClock} replaces it. */
const RESET_PENDING: Outcome = refused({
  code: "CLOCK_SKEW",
  detail: "Expired counters are still being removed, or a majority of the voters has not reported its clock.",
});

/**
 * Runs after the entry's changes are stored, because storing them can leave more rows to remove. The other commands of
 * the entry thus run at the old time, for which the leader has named their periods.
 * @returns the outcomes of the entry, with those of its resets filled in.
 */
export function resetClock(transaction: Transaction, to: number, outcomes: ItemOutcome[]): ItemOutcome[] {
  const { totals } = transaction;
  const byMs = Math.max(0, totals.time - to);
  if (byMs > 0) {
    if (totals.ends > 0 && totals.nextEnd <= totals.time) return outcomes;
    if (hasExpiredStates(transaction)) return outcomes;
    totals.time = to;
    totals.clockResets = (totals.clockResets ?? 0) + 1;
    backdatePolicies(transaction);
  }
  const results = byMs === 0 ? [] : nextExpiries(transaction);
  const reset = { byMs, expiries: byMs === 0 ? 0 : totals.ends };
  const outcome: Outcome = { kind: "done", results, time: totals.time, reset, replayed: false };
  return outcomes.map((item) =>
    item.kind === "command" && item.outcome === RESET_PENDING ? { kind: "command", outcome } : item,
  );
}

function backdatePolicies(transaction: Transaction): void {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const reset = { time: totals.time, serial: (totals.ruleChanges ?? 0) + 1 };
  for (const policy of rules.policies()) {
    if (keepsPast(transaction, policy)) {
      rules.putPolicy(totals, policy.name, afterClockReset(policy, reset));
      totals.ruleChanges = reset.serial;
    } else rules.putPolicy(totals, policy.name, backdateClosings(policy, totals.time));
  }
}

/** The counters and holds that expire first. Their values and revisions are not reported. */
function nextExpiries({ workingSet }: Transaction): Changed[] {
  workingSet.newHolds.storeAll();
  return workingSet.expiryRows.upTo(NOTHING_LEFT - 1, LISTED_EXPIRIES_MAX).map(({ key, at, hold }) => ({
    key: ownerOf(key),
    value: 0n,
    revision: 0,
    changed: false,
    ...(hold === undefined ? { expiresAt: at } : { hold: { by: hold.by, expiresAt: at } }),
  }));
}
