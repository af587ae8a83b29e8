/** Reads of policies, and checks that change nothing. */

import type { Command } from "../commands.ts";
import { idSetName } from "../id-sets.ts";
import { mayBeRetry } from "../idempotency.ts";
import type { CheckLimits } from "../operations/limit.ts";
import { refused } from "../transaction.ts";
import type { Outcome } from "../types.ts";
import { type OverridePage, RULES } from "../working-set/rule-rows.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import { decide } from "./check.ts";
import type { LimitView } from "./meters.ts";
import { liveState } from "./states.ts";
import type { Override, Policy } from "./types.ts";

export interface LimitCommand extends Command {
  readonly operation: CheckLimits;
}

/** The node sets `time` to the running cluster time, because the time of an idle log stands still. */
export type LimiterQuery =
  | { readonly kind: "limit"; readonly command: LimitCommand; readonly time?: number | undefined }
  | {
      readonly kind: "rules";
      readonly subjects: readonly { readonly policy: string; readonly subject?: string }[];
      readonly time?: number | undefined;
    }
  | { readonly kind: "policies" }
  | {
      readonly kind: "overrides";
      readonly policy: string;
      readonly after?: string | undefined;
      readonly limit: number;
    };

export interface SubjectRules {
  readonly policy: Policy | undefined;
  readonly override: Override | undefined;
}

export type LimiterAnswer =
  /** `isCertain` is false if the command could have another outcome in the log, even at the same time. */
  | { readonly kind: "limit"; readonly outcome: Outcome; readonly isCertain: boolean }
  /** `policies` is the number of all policies. */
  | {
      readonly kind: "rules";
      readonly rules: readonly SubjectRules[];
      readonly policies: number;
      readonly time: number;
    }
  | { readonly kind: "policies"; readonly policies: readonly Policy[] }
  /** `page` is undefined if there is no such policy. */
  | { readonly kind: "overrides"; readonly page: OverridePage | undefined };

/** A counter with more holds than this is assumed to have an expired one, if any row of the state has expired. */
const HOLDS_READ_MAX = 100;

export function isLimiterQuery(query: { readonly kind: string }): query is LimiterQuery {
  const { kind } = query;
  return kind === "limit" || kind === "rules" || kind === "policies" || kind === "overrides";
}

export function runLimiterQuery(workingSet: WorkingSet, query: LimiterQuery): LimiterAnswer {
  const rules = workingSet.rows(RULES);
  if (query.kind === "policies") return { kind: "policies", policies: rules.policies() };
  if (query.kind === "overrides") {
    const policy = rules.policy(query.policy);
    return { kind: "overrides", page: policy && rules.overrides(policy, query.after, query.limit) };
  }
  const time = Math.max(workingSet.totals().time, query.time ?? 0);
  if (query.kind === "limit") {
    const answer = preview(workingSet, query.command, time);
    return query.time === undefined ? { ...answer, isCertain: false } : answer;
  }
  const found = query.subjects.map(({ policy: name, subject }) => {
    const policy = rules.policy(name);
    return {
      policy,
      override: policy && subject !== undefined ? rules.override(policy, subject) : undefined,
    };
  });
  return { kind: "rules", rules: found, policies: rules.policyCount, time };
}

function preview(
  workingSet: WorkingSet,
  command: LimitCommand,
  time: number,
): LimiterAnswer & { readonly kind: "limit" } {
  let isCertain = !mayBeRetry(workingSet, command);
  const view: LimitView = {
    time,
    counter(key) {
      const row = workingSet.read(key);
      if (row === undefined || (row.expiresAt !== undefined && row.expiresAt <= time)) return undefined;
      if (mayHaveExpiredHold(workingSet, key, time)) isCertain = false;
      return row;
    },
    state: (key) => liveState(workingSet, key, time),
  };
  const decision = decide(view, workingSet.rows(RULES), command.operation);
  const outcome: Outcome =
    "refusal" in decision
      ? refused(decision.refusal, decision.position)
      : { kind: "done", results: [], verdicts: decision.verdicts, time, replayed: false };
  return { kind: "limit", outcome, isCertain };
}

/** A log entry would undo an expired hold before it checks the limit. */
function mayHaveExpiredHold(workingSet: WorkingSet, key: string, time: number): boolean {
  const { ends, nextEnd } = workingSet.totals();
  if (ends === 0 || nextEnd > time) return false;
  const { expiryRows } = workingSet;
  const holds = expiryRows.holds(idSetName(key, expiryRows.generation(key)), HOLDS_READ_MAX);
  return holds === undefined || holds.some(({ at }) => at <= time);
}
