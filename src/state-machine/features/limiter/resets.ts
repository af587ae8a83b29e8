/** Records the resets of quotas. Applications reset shorter limits at each login, and records would keep those addresses for 400 days. */

import { takesAnchor } from "../../storage/periods/periods.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome, Verdict } from "../../types.ts";
import { EntryState } from "../books/entry-state.ts";
import type { ChangedValue } from "../changes/codec.ts";
import { recordChange } from "../changes/records.ts";
import { decide } from "./check.ts";
import type { Limit } from "./types.ts";

/** Calls `reset`, and records its effect on each weekly, monthly or yearly quota among `limits`. */
export function recordResets(
  transaction: Transaction,
  limits: readonly Limit[],
  reset: () => Outcome,
): Outcome {
  const rules = transaction.workingSet.rows(RULES);
  const quotas = limits.flatMap((limit, position) =>
    "policy" in limit && takesAnchor(rules.policy(limit.policy)?.settings.unit) ? { ...limit, position } : [],
  );
  if (quotas.length === 0 || !transaction.behavior.recordsChanges) return reset();
  const earlier = decide(new EntryState(transaction), rules, { limits });
  const outcome = reset();
  if (outcome.kind !== "done" || "refusal" in earlier) return outcome;
  for (const { policy, subject, position } of quotas)
    recordChange(transaction, {
      kind: "reset",
      policies: [policy],
      subject,
      before: describeUsage(earlier.verdicts[position]),
      after: describeUsage(outcome.verdicts?.[position]),
    });
  return outcome;
}

function describeUsage(verdict: Verdict | undefined): ChangedValue<"reset"> | undefined {
  return verdict && { used: verdict.used - (verdict.held ?? 0n), blockedUntil: verdict.blockedUntil };
}
