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
import { Block } from "./block.ts";
import { decide } from "./check.ts";
import { type Limit, limitKey } from "./types.ts";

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
    const mayLiftBlock = behavior.recordsExplainedResets && blockMs !== undefined;
    // A verdict lacks the block while the limit is not enforced, but a reset lifts that block too.
    const block = mayLiftBlock ? new Block(new EntryState(transaction), limitKey(limit), blockMs) : undefined;
    const needsRecord = hasReason || takesAnchor(unit) || block?.until !== undefined;
    return needsRecord ? { ...limit, position, blockedUntil: block?.until } : [];
  });
  if (candidates.length === 0 || !behavior.recordsChanges) return reset();
  const earlier = decide(new EntryState(transaction), rules, { limits });
  const outcome = reset();
  if (outcome.kind !== "done" || "refusal" in earlier) return outcome;
  for (const { policy, subject, position, blockedUntil } of candidates) {
    const before = describeUsage(earlier.verdicts[position], blockedUntil);
    const after = describeUsage(outcome.verdicts?.[position], undefined);
    recordChange(transaction, { kind: "reset", policies: [policy], subject, before, after }, hasReason);
  }
  return outcome;
}

function describeUsage(
  verdict: Verdict | undefined,
  blockedUntil: number | undefined,
): ChangedValue<"reset"> | undefined {
  return verdict && { used: verdict.used - (verdict.held ?? 0n), blockedUntil };
}
