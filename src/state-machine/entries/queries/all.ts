/** The table of all reads but scans, which belong to the store. It does not compile while a kind of query lacks its row. */

import {
  type ClosedPeriods,
  type ClosedPeriodsQuery,
  listClosedPeriods,
} from "../../features/billing/closed-periods.ts";
import {
  type ExpiringPeriods,
  type ExpiringQuery,
  listExpiringPeriods,
} from "../../features/billing/expiring-periods.ts";
import {
  listPeriodCounters,
  type PeriodCounters,
  type PeriodCountersQuery,
} from "../../features/billing/period-counters.ts";
import {
  listOutdatedPeriods,
  type PeriodAnswer,
  type PeriodQuery,
  previewKeptEvents,
  readPeriodAmounts,
  readStoredPeriods,
} from "../../features/billing/queries.ts";
import {
  type BudgetAnswer,
  type BudgetQuery,
  readBudgets,
  readPolicyBudgets,
} from "../../features/budgets/queries.ts";
import {
  type ChangeRecordsAnswer,
  type ChangeRecordsQuery,
  readChangeRecords,
} from "../../features/changes/queries.ts";
import {
  type CounterAnswer,
  type CounterQuery,
  listCounters,
  readCounter,
  readFewHolds,
  readMany,
} from "../../features/counters/queries.ts";
import {
  type EditAnswer,
  type EditQuery,
  findEarlierMax,
  previewRebill,
  previewWriteOff,
} from "../../features/credits/edit-queries.ts";
import {
  type CreditAnswer,
  type CreditQuery,
  previewVoid,
  readGrants,
  readNotices,
} from "../../features/credits/queries.ts";
import { readStatement, type Statement, type StatementQuery } from "../../features/events/statement.ts";
import {
  type LimiterAnswer,
  type LimiterQuery,
  previewRuleChange,
  readClaims,
  readOverrides,
  readPolicies,
  readRules,
} from "../../features/limiter/queries.ts";
import {
  type PlanAnswer,
  type PlanQuery,
  previewPlanChange,
  readPlans,
} from "../../features/plans/queries.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry } from "../../types.ts";
import { type CheckAnswer, type CheckQuery, previewCheck, previewChecks } from "./checks.ts";

export type StateQuery = AsEntry &
  (
    | CounterQuery
    | StatementQuery
    | LimiterQuery
    | CheckQuery
    | PeriodQuery
    | PeriodCountersQuery
    | ClosedPeriodsQuery
    | ExpiringQuery
    | PlanQuery
    | CreditQuery
    | ChangeRecordsQuery
    | EditQuery
    | BudgetQuery
  );
export type StateAnswer =
  | CounterAnswer
  | Statement
  | LimiterAnswer
  | CheckAnswer
  | PeriodAnswer
  | PeriodCounters
  | ClosedPeriods
  | ExpiringPeriods
  | PlanAnswer
  | CreditAnswer
  | EditAnswer
  | BudgetAnswer
  | ChangeRecordsAnswer;

interface Row<Kind> {
  /** Whether the node must add the fields of `AsEntry`. A follower then asks the leader for the cluster time. */
  readonly needsTime: boolean;
  /** @param time - the query's time, or that of the last applied entry if that is later. */
  readonly run: (
    workingSet: WorkingSet,
    query: Extract<StateQuery, { readonly kind: Kind }>,
    time: number,
  ) => Extract<StateAnswer, { readonly kind: Kind | "tooMuch" }>;
}

const QUERIES: { readonly [Kind in StateQuery["kind"]]: Row<Kind> } = {
  get: { needsTime: false, run: readCounter },
  getMany: { needsTime: false, run: readMany },
  list: { needsTime: false, run: listCounters },
  holds: { needsTime: false, run: (state, query) => ({ kind: "holds", page: readFewHolds(state, query) }) },
  changes: {
    needsTime: false,
    run: (state, { kind, after, limit }) => ({ kind, ...state.changes(after, limit) }),
  },
  settings: { needsTime: false, run: (state, { kind }) => ({ kind, settings: state.settingRows.all() }) },
  statement: { needsTime: false, run: readStatement },
  policies: { needsTime: false, run: readPolicies },
  overrides: { needsTime: false, run: readOverrides },
  claims: { needsTime: false, run: readClaims },
  rules: { needsTime: true, run: readRules },
  ruleChange: { needsTime: true, run: previewRuleChange },
  limit: { needsTime: true, run: previewCheck },
  limits: { needsTime: true, run: previewChecks },
  periodCounters: { needsTime: false, run: listPeriodCounters },
  closedPeriods: { needsTime: true, run: listClosedPeriods },
  storedPeriods: { needsTime: true, run: readStoredPeriods },
  outdatedPeriods: { needsTime: false, run: listOutdatedPeriods },
  keptEvents: { needsTime: true, run: previewKeptEvents },
  expiringPeriods: { needsTime: false, run: listExpiringPeriods },
  periodLimits: { needsTime: true, run: readPeriodAmounts },
  plans: { needsTime: true, run: readPlans },
  planChange: { needsTime: true, run: previewPlanChange },
  grants: { needsTime: true, run: readGrants },
  rebill: { needsTime: true, run: previewRebill },
  writeOff: { needsTime: true, run: previewWriteOff },
  earlierMax: { needsTime: true, run: findEarlierMax },
  void: { needsTime: true, run: previewVoid },
  notices: { needsTime: true, run: readNotices },
  budgets: { needsTime: false, run: readBudgets },
  policyBudgets: { needsTime: false, run: readPolicyBudgets },
  changeRecords: { needsTime: false, run: readChangeRecords },
};

export const QUERY_KINDS: readonly string[] = Object.keys(QUERIES);

export function isStateQuery(query: { readonly kind: string }): query is StateQuery {
  return query.kind in QUERIES;
}

export function isTimedQuery(query: { readonly kind: string }): boolean {
  return isStateQuery(query) && QUERIES[query.kind].needsTime;
}

export function runQuery<Kind extends StateQuery["kind"]>(
  workingSet: WorkingSet,
  query: Extract<StateQuery, { readonly kind: Kind }> & { readonly kind: Kind },
): StateAnswer {
  const row: Row<Kind> = QUERIES[query.kind];
  return row.run(workingSet, query, Math.max(workingSet.totals().time, query.time ?? 0));
}
