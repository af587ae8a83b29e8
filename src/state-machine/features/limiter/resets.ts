/**
 * Records resets in the history of changes. Applications reset short limits at each login, and records would keep those addresses
 * for 400 days. So the reset of such a limit is recorded only if it has a reason, or lifts a block.
 */

import { takesAnchor } from "../../storage/periods/periods.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome, Verdict } from "../../types.ts";
import { EntryState } from "../books/entry-state.ts";
import type { ChangedValue } from "../changes/codec.ts";
import { recordChange } from "../changes/records.ts";
import { decide } from "./check.ts";
import type { Limit } from "./types.ts";

/** Calls `reset`, and records its effect on each of `limits` that needs a record. */
export function recordResets(
  transaction: Transaction,
  limits: readonly Limit[],
  reset: () => Outcome,
): Outcome {
  const { workingSet, behavior, author } = transaction;
  const rules = workingSet.rows(RULES);
  const hasReason = behavior.recordsExplainedResets && author?.reason !== undefined;
  const candidates = limits.flatMap((limit, position) => {
    if (!("policy" in limit)) return [];
    const { unit, blockMs } = rules.policy(limit.policy)?.settings ?? {};
    const needsRecord = hasReason || takesAnchor(unit);
    const mayLiftBlock = behavior.recordsExplainedResets && blockMs !== undefined;
    return needsRecord || mayLiftBlock ? { ...limit, position, needsRecord } : [];
  });
  if (candidates.length === 0 || !behavior.recordsChanges) return reset();
  const earlier = decide(new EntryState(transaction), rules, { limits });
  const outcome = reset();
  if (outcome.kind !== "done" || "refusal" in earlier) return outcome;
  for (const { policy, subject, position, needsRecord } of candidates) {
    const before = describeUsage(earlier.verdicts[position]);
    const after = describeUsage(outcome.verdicts?.[position]);
    if (needsRecord || before?.blockedUntil !== undefined)
      recordChange(transaction, { kind: "reset", policies: [policy], subject, before, after }, hasReason);
  }
  return outcome;
}

function describeUsage(verdict: Verdict | undefined): ChangedValue<"reset"> | undefined {
  return verdict && { used: verdict.used - (verdict.held ?? 0n), blockedUntil: verdict.blockedUntil };
}
