/** Reads of policies, and checks that change nothing. */

import { assert } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { decodePayload } from "../../entries/operations/codec.ts";
import type { Command } from "../../entries/operations/commands.ts";
import { type PackedOutcomes, packOutcomes } from "../../entries/operations/outcome-columns.ts";
import { type Bundle, joinBundles } from "../../entries/proposal/bundle.ts";
import { mayBeRetry } from "../../entries/retries/idempotency.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { findOverrideAt } from "../../storage/rules/plan-calendars.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import type { PlanLimit } from "../../storage/rules/plan-types.ts";
import { type OverridePage, RULES } from "../../storage/rules/rule-rows.ts";
import { namesPeriod, refuseDirectWrite, splitPeriodKey } from "../../storage/transaction/direct-writes.ts";
import { refused } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, Outcome } from "../../types.ts";
import { liveState } from "../books/limit-states.ts";
import { findUsageRules } from "./charges.ts";
import { decide } from "./check.ts";
import { type KnownId, type LimitView, stateKey } from "./meters.ts";
import type { CheckLimits } from "./operations/limit.ts";
import { toRuleOutcome } from "./operations/policy.ts";
import { decideRuleChange, nextStamp, type PutOverride, type PutPolicy } from "./rule-changes.ts";
import type { Limit, LimitState, Override, Policy } from "./types.ts";
import { isRefusal } from "./verdict.ts";

export interface LimitCommand extends Command {
  readonly operation: CheckLimits;
}

export type LimiterQuery =
  | { readonly kind: "limit"; readonly command: LimitCommand }
  /** Several queries of the kind `limit`, encoded as in the log, which is cheaper to pass between threads. */
  | { readonly kind: "limits"; readonly bundle: Bundle }
  | {
      readonly kind: "rules";
      readonly subjects: readonly { readonly policy: string; readonly subject?: string }[];
    }
  | { readonly kind: "ruleChange"; readonly operation: PutPolicy | PutOverride }
  /** `withDeleted` appends the deleted policies whose periods are still stored. */
  | { readonly kind: "policies"; readonly withDeleted?: true }
  /** Reads the claims of counters (see period-target.ts). `skipsStored` leaves out the counters with a stored period. */
  | { readonly kind: "claims"; readonly keys: readonly string[]; readonly skipsStored?: true }
  | {
      readonly kind: "overrides";
      readonly policy: string;
      readonly after?: string | undefined;
      readonly limit: number;
    };

export interface SubjectRules {
  readonly policy: Policy | undefined;
  readonly override: Override | undefined;
  readonly planned?: PlanLimit | undefined;
}

export type LimiterAnswer =
  | { readonly kind: "ruleChange"; readonly outcome: Outcome }
  /** `isCertain` is false if the command could have another outcome in the log, even at the same time, or is a refusal with an effect. */
  | { readonly kind: "limit"; readonly outcome: Outcome; readonly isCertain: boolean }
  | { readonly kind: "limits"; readonly outcomes: PackedOutcomes; readonly areCertain: readonly boolean[] }
  /** No later entry has a time before `appliedTime`, unless the clock is reset. */
  | {
      readonly kind: "rules";
      readonly rules: readonly SubjectRules[];
      readonly time: number;
      readonly appliedTime: number;
    }
  /** Has only the counters that exist, and are no strays. */
  | { readonly kind: "claims"; readonly claims: ReadonlyMap<string, LimitState | undefined> }
  | { readonly kind: "policies"; readonly policies: readonly Policy[] }
  /** `page` is undefined if there is no such policy. */
  | { readonly kind: "overrides"; readonly page: OverridePage | undefined };

/** A counter with more holds than this is assumed to have an expired one, if any row of the state has expired. */
const HOLDS_READ_MAX = 100;

type Query<Kind> = AsEntry & Extract<LimiterQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<LimiterAnswer, { readonly kind: Kind }>;

export function readPolicies(
  workingSet: WorkingSet,
  { kind, withDeleted }: Query<"policies">,
): Answer<"policies"> {
  const rules = workingSet.rows(RULES);
  return {
    kind,
    policies: withDeleted ? [...rules.policies(), ...rules.deletedPolicies()] : rules.policies(),
  };
}

export function readOverrides(workingSet: WorkingSet, query: Query<"overrides">): Answer<"overrides"> {
  const rules = workingSet.rows(RULES);
  const policy = rules.policy(query.policy);
  return { kind: "overrides", page: policy && rules.overrides(policy, query.after, query.limit) };
}

export function readClaims(workingSet: WorkingSet, query: Query<"claims">, time: number): Answer<"claims"> {
  const isSkipped = (key: string): boolean => {
    const split = splitPeriodKey(workingSet, key);
    const period = split && workingSet.rows(PERIODS).period(split, split.name);
    return period !== undefined && (period.isStray || (query.skipsStored === true && !period.isEstimated));
  };
  const keys = query.keys.filter((key) => workingSet.read(key) !== undefined && !isSkipped(key));
  const claim = (key: string): LimitState | undefined => liveState(workingSet, stateKey(key, "claim"), time);
  return { kind: "claims", claims: new Map(keys.map((key) => [key, claim(key)])) };
}

export function readRules(workingSet: WorkingSet, query: Query<"rules">, time: number): Answer<"rules"> {
  const rows = workingSet.rows(RULES);
  const behavior = findBehavior(query.format);
  const rules = query.subjects.map(({ policy: name, subject }) => {
    const policy = rows.policy(name);
    if (policy === undefined || subject === undefined)
      return { policy, override: undefined, planned: undefined };
    const planned = policy.plans ? workingSet.rows(PLANS).limit(policy, subject, time) : undefined;
    return {
      policy,
      override: findOverrideAt(rows, workingSet.rows(PLANS), { policy, subject }, { time, behavior }),
      planned,
    };
  });
  return {
    kind: "rules",
    rules,
    time,
    appliedTime: workingSet.totals().time,
  };
}

export function previewRuleChange(
  workingSet: WorkingSet,
  query: Query<"ruleChange">,
  time: number,
): Answer<"ruleChange"> {
  const { operation, format } = query;
  const decision = decideRuleChange(
    workingSet,
    nextStamp({ ...workingSet.totals(), time }),
    operation,
    findBehavior(format),
  );
  return { kind: query.kind, outcome: "code" in decision ? refused(decision) : toRuleOutcome(decision) };
}

export function previewCheck(workingSet: WorkingSet, query: Query<"limit">, time: number): Answer<"limit"> {
  const answer = preview(workingSet, query.command, time, query);
  return query.time === undefined ? { ...answer, isCertain: false } : answer;
}

export function previewChecks(
  workingSet: WorkingSet,
  query: Query<"limits">,
  time: number,
): Answer<"limits"> {
  const answers = decodeChecks(query.bundle).map((command) => preview(workingSet, command, time, query));
  const outcomes = packOutcomes(answers.map(({ outcome }) => ({ kind: "command", outcome })));
  const areCertain = answers.map(({ isCertain }) => isCertain && query.time !== undefined);
  return { kind: "limits", outcomes, areCertain };
}

function decodeChecks(bundle: Bundle): LimitCommand[] {
  return decodePayload(joinBundles({ elapsed: 0 }, [bundle])).items.map((item) => {
    assert(
      item.kind === "command" && item.command.operation.kind === "limit",
      "limits: each item is a check",
    );
    return item.command as LimitCommand;
  });
}

function preview(
  workingSet: WorkingSet,
  command: LimitCommand,
  time: number,
  { format }: AsEntry,
): Answer<"limit"> {
  let isCertain = !mayBeRetry(workingSet, command);
  isCertain &&= !command.operation.limits.some((limit) => awaitsNewPeriod(workingSet, limit, time));
  const view: LimitView = {
    behavior: findBehavior(format),
    time,
    clockResets: workingSet.totals().clockResets ?? 0,
    periods: workingSet.rows(PERIODS),
    plans: workingSet.rows(PLANS),
    revision: workingSet.totals().revision,
    counter(key) {
      const row = workingSet.read(key);
      if (row === undefined || (row.expiresAt !== undefined && row.expiresAt <= time)) return undefined;
      if (mayHaveExpiredHold(workingSet, key, time)) isCertain = false;
      return row;
    },
    small(key) {
      const row = workingSet.totals().smallValues ? workingSet.readKey(key) : undefined;
      return (row?.expiresAt ?? time + 1) > time ? row?.small : undefined;
    },
    id: (key, id) => (view.counter(key) === undefined ? FREE : storedId(workingSet, key, id)),
    refuseWrite: (counter, write) => refuseDirectWrite(workingSet, view, counter, write),
    isPeriod: (key) => namesPeriod(workingSet, view.behavior, key),
    state: (key, at = time) => liveState(workingSet, key, at),
  };
  const { operation } = command;
  const rules = workingSet.rows(RULES);
  // A read can only refuse usage as a whole.
  const result = operation.isUsage
    ? findUsageRules(view, rules, operation.limits)
    : decide(view, rules, operation);
  const decision = Array.isArray(result) ? { verdicts: [], changed: [] } : result;
  if ("changed" in decision && decision.changed.length > 0 && decision.verdicts.some(isRefusal))
    isCertain = false;
  const outcome: Outcome =
    "refusal" in decision
      ? refused(decision.refusal, decision.position)
      : { kind: "done", results: [], verdicts: decision.verdicts, time, replayed: false };
  return { kind: "limit", outcome, isCertain };
}

const FREE: KnownId = { isPresent: false, hold: undefined };

function storedId(workingSet: WorkingSet, key: string, id: string): KnownId {
  const found = workingSet.findId(key, id);
  return found === undefined ? FREE : { isPresent: true, ...found };
}

/** A log entry would first store the subject's scheduled change, which can end the running period. */
function awaitsNewPeriod(workingSet: WorkingSet, limit: Limit, time: number): boolean {
  if (!("policy" in limit && limit.proposal && workingSet.rows(RULES).policy(limit.policy)?.plans))
    return false;
  const next = workingSet.rows(PLANS).scheduled(limit.subject);
  return next?.newPeriod === true && next.from <= time;
}

/** A log entry would undo an expired hold before it checks the limit. */
function mayHaveExpiredHold(workingSet: WorkingSet, key: string, time: number): boolean {
  const { ends, nextEnd } = workingSet.totals();
  if (ends === 0 || nextEnd > time) return false;
  const holds = workingSet.expiryRows.holds(workingSet.openIdSet(key), HOLDS_READ_MAX);
  return holds === undefined || holds.some(({ at }) => at <= time);
}
