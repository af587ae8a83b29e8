/** Checks that change nothing. They are not in `limiter`, because they decode commands and look for retries. */

import { assert } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { liveState } from "../../features/books/limit-states.ts";
import type { KnownId, LimitView } from "../../features/books/view.ts";
import { isStray } from "../../features/direct-writes/estimated-periods.ts";
import { namesPeriod, refuseDirectWrite, splitPeriodKey } from "../../features/direct-writes/guards.ts";
import { findUsageRules } from "../../features/limiter/charges.ts";
import { decide } from "../../features/limiter/check.ts";
import type { CheckLimits } from "../../features/limiter/operations/limit.ts";
import type { Limit } from "../../features/limiter/types.ts";
import { isRefusal } from "../../features/limiter/verdict.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { refused } from "../../storage/transaction/transaction.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import { type AsEntry, NO_LABEL_SUM, type Outcome } from "../../types.ts";
import { decodePayload } from "../operations/codec.ts";
import type { Command } from "../operations/commands.ts";
import type { PackedOutcomes } from "../operations/outcome-columns.ts";
import { packOutcomes } from "../operations/outcome-columns.ts";
import { type Bundle, joinBundles } from "../proposal/bundle.ts";
import { mayBeRetry } from "../retries/idempotency.ts";

export interface LimitCommand extends Command {
  readonly operation: CheckLimits;
}

export type CheckQuery =
  | { readonly kind: "limit"; readonly command: LimitCommand }
  /** Several queries of the kind `limit`, encoded as in the log, which is cheaper to pass between threads. */
  | { readonly kind: "limits"; readonly bundle: Bundle };

export type CheckAnswer =
  /** `isCertain` is false if the command could have another outcome in the log, even at the same time, or is a refusal with an effect. */
  | { readonly kind: "limit"; readonly outcome: Outcome; readonly isCertain: boolean }
  | { readonly kind: "limits"; readonly outcomes: PackedOutcomes; readonly areCertain: readonly boolean[] };

type Query<Kind> = AsEntry & Extract<CheckQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<CheckAnswer, { readonly kind: Kind }>;

/** A counter with more holds than this is assumed to have an expired one, if any row of the state has expired. */
const HOLDS_READ_MAX = 100;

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
    id: (key, id) => (view.counter(key) === undefined ? FREE : storedId(workingSet, key, id, time)),
    hasDroppedEvents: (key) => view.counter(key) !== undefined && workingSet.droppedEvents(key, time) > 0,
    refuseWrite: (counter, write) => refuseDirectWrite(workingSet, view, counter, write),
    isPeriod: (key) => namesPeriod(workingSet, view.behavior, key),
    splitKey: (key) => splitPeriodKey(workingSet, key),
    budgetUsage: (key, name) =>
      view.counter(key) === undefined ? NO_LABEL_SUM : workingSet.budgetUsage(key, name),
    isStray: (key) => isStray(workingSet, view, key),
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

function storedId(workingSet: WorkingSet, key: string, id: string, time: number): KnownId {
  const found = workingSet.findId(key, id, time);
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
