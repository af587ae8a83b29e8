/** The reads that show what an edit of `max` does to the bills, and the dry run of a rebill. */

import { greater, lesser } from "../../../base/index.ts";
import { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { POLICY_SERIES, planSeries, subjectSeries } from "../../storage/period-rows/row-ids.ts";
import { Series } from "../../storage/period-rows/series.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { lineageSet, longestPeriodMs } from "../../storage/rules/past.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { assignmentAt } from "../../storage/rules/plan-types.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry } from "../../types.ts";
import { findNamedPeriod, type NamedPeriod, type PeriodList } from "../billing/named-periods.ts";
import { readView } from "../billing/queries.ts";
import { readBalance } from "../books/read-balance.ts";
import { periodKey } from "../books/subject-periods.ts";
import { PeriodRebill, type RebillResult, type RebillView } from "./rebill-period.ts";

/** A new `max` for a plan, for the override of an escaped subject, or else for the policy. Undefined removes it. */
export interface MaxEdit {
  readonly plan?: string | undefined;
  readonly subject?: string | undefined;
  readonly max: bigint | undefined;
}

export type EditQuery =
  /** `plan` selects the periods in which the subject has had that plan. */
  | (PeriodList & { readonly kind: "rebill"; readonly isForced: boolean; readonly plan?: string | undefined })
  | (PeriodList & { readonly kind: "writeOff"; readonly edit: MaxEdit })
  | { readonly kind: "earlierMax"; readonly edits: readonly (MaxEdit & { readonly policy: string })[] };

export type EditAnswer =
  /** The read stops early after much work, so it may have fewer results than periods. */
  | { readonly kind: "rebill"; readonly results: readonly (RebillResult | undefined)[] }
  /** For each period, the overage that the edit would include. */
  | { readonly kind: "writeOff"; readonly amounts: readonly bigint[] }
  /** For each edit, whether its `max` was replaced while a period that may still be open was running. */
  | { readonly kind: "earlierMax"; readonly restores: readonly boolean[] };

type Query<Kind> = AsEntry & Extract<EditQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<EditAnswer, { readonly kind: Kind }>;

/* Writes wait while a read runs. */
const GRANTS_READ_MAX = 2_000;
const CHANGES_READ_MAX = 16;

interface OpenPeriod {
  readonly view: RebillView;
  readonly limits: LimitHistory;
  readonly period: StoredPeriod;
}

function periodOpener(
  workingSet: WorkingSet,
  query: AsEntry & PeriodList,
  time: number,
): (named: NamedPeriod) => OpenPeriod | undefined {
  const rules = workingSet.rows(RULES);
  const policy = rules.policy(query.policy);
  const view = {
    ...readView(workingSet, query, time),
    clockResets: workingSet.totals().clockResets ?? 0,
    sumEvents: (key: string) => workingSet.eventLog.sum(key).amount,
  };
  return (named) => {
    if (policy?.settings.unit === undefined) return undefined;
    const owner = { policy, subject: named.subject };
    const period = findNamedPeriod(view, owner, named);
    if (
      period === undefined ||
      period.isEstimated ||
      view.counter(periodKey(owner, named.name)) === undefined
    )
      return undefined;
    return { view, limits: new LimitHistory(view, owner, rules.override(policy, named.subject)), period };
  };
}

export function previewRebill(
  workingSet: WorkingSet,
  query: Query<"rebill">,
  time: number,
): Answer<"rebill"> {
  const open = periodOpener(workingSet, query, time);
  const isSelected = ({ limits, period }: OpenPeriod): boolean =>
    query.plan === undefined ||
    limits.plans(period.from, period.until).some(({ plan }) => plan === query.plan);
  const results: (RebillResult | undefined)[] = [];
  let grantsRead = 0;
  for (const named of query.periods) {
    if (grantsRead > GRANTS_READ_MAX) break;
    const found = open(named);
    const rebill =
      found && isSelected(found)
        ? new PeriodRebill(found.view, found.limits, found.period, query.isForced)
        : undefined;
    results.push(rebill?.decide());
    grantsRead += rebill?.grantsRead ?? 0;
  }
  return { kind: query.kind, results };
}

export function previewWriteOff(
  workingSet: WorkingSet,
  query: Query<"writeOff">,
  time: number,
): Answer<"writeOff"> {
  const open = periodOpener(workingSet, query, time);
  const amounts = query.periods.map((named) => {
    const found = open(named);
    if (found === undefined) return 0n;
    const { debt, spilledOverage, charged, carried } = readBalance(found.view, found.limits, found.period);
    if (debt === 0n) return 0n;
    return lesser(
      debt - spilledOverage,
      greater(0n, findEditedMax(found.limits, query.edit) - charged - carried),
    );
  });
  return { kind: query.kind, amounts };
}

/** The subject's `max` after the edit. */
function findEditedMax({ view, owner, override }: LimitHistory, edit: MaxEdit): bigint {
  const { policy, subject } = owner;
  const isPlanEdited =
    edit.plan !== undefined && assignmentAt(view.plans.assignment(subject), view.time).plan === edit.plan;
  const own = edit.subject === subject ? edit.max : override?.settings?.max;
  const planned = isPlanEdited ? edit.max : view.plans.limit(policy, subject, view.time)?.max;
  const shared = (edit.plan ?? edit.subject) === undefined ? edit.max : undefined;
  return own ?? planned ?? shared ?? policy.settings.max;
}

export function findEarlierMax(
  workingSet: WorkingSet,
  query: Query<"earlierMax">,
  time: number,
): Answer<"earlierMax"> {
  const restores = query.edits.map(({ policy: name, plan, subject, max }) => {
    const policy = workingSet.rows(RULES).policy(name);
    if (policy?.settings.unit === undefined || max === undefined) return false;
    const own = subject === undefined ? POLICY_SERIES : subjectSeries(subject);
    const seriesName = plan === undefined ? own : planSeries(workingSet.rows(PLANS).plan(plan)?.id ?? 0);
    const series = new Series(workingSet.rows(PERIODS), lineageSet(policy), seriesName, policy);
    const earliest = time - longestPeriodMs(policy) - (policy.settings.lateMs ?? 0);
    return Array.from({ length: CHANGES_READ_MAX }, (_, age) => series.read(series.length - age)).some(
      (change) => change?.before === max && change.since > earliest,
    );
  });
  return { kind: query.kind, restores };
}
