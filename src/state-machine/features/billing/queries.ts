/** The reads with which a usage report describes the counters that it has scanned. */

import { findBehavior } from "../../behavior.ts";
import type { Grouping, Subtotals } from "../../storage/event-log/subtotals.ts";
import { LimitHistory, type PlanPhase } from "../../storage/period-rows/limit-history.ts";
import { PERIODS } from "../../storage/period-rows/period-rows.ts";
import { periodId } from "../../storage/period-rows/row-ids.ts";
import type { PeriodBounds } from "../../storage/period-rows/types.ts";
import { lineageSet, periodExpiry, readPast } from "../../storage/rules/past.ts";
import { PLANS } from "../../storage/rules/plan-rows.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import type { Policy } from "../../storage/rules/types.ts";
import { idSetName } from "../../storage/tables/id-sets.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import type { AsEntry, Measure } from "../../types.ts";
import { findEventsChange } from "../books/dropped-events.ts";
import { liveState } from "../books/limit-states.ts";
import { type BalanceView, readBalance } from "../books/read-balance.ts";
import { findAboveLimit } from "./above-limit.ts";
import { type ExpiryResult, type ExpirySearch, findExpiredPeriod } from "./expired-periods.ts";
import { findNamedPeriod, type NamedPeriod } from "./named-periods.ts";

/** An object selects the values of a named label that sort after `after`. */
export type UsageGrouping = Grouping | { readonly name: string; readonly after?: string | undefined };

export type PeriodQuery =
  /** Examines `limit` rows after the ID `after`, and returns the periods whose expiry is not that of the policy's `expires`. */
  | {
      readonly kind: "outdatedPeriods";
      readonly policy: Policy;
      readonly after: string;
      readonly limit: number;
    }
  /** What `apply-expiry` would do to the events of these periods, which have counters. */
  | { readonly kind: "keptEvents"; readonly policy: Policy; readonly periods: readonly NamedPeriod[] }
  | {
      readonly kind: "storedPeriods";
      readonly policy: Policy;
      readonly counters: readonly { readonly subject: string; readonly name: string }[];
      readonly needsNext: boolean;
    }
  | ({
      readonly kind: "periodLimits";
      readonly policy: Policy;
      readonly periods: readonly UsedPeriod[];
      readonly groupBy?: UsageGrouping | undefined;
    } & ExpirySearch);

interface UsedPeriod extends Pick<PeriodBounds, "from" | "until"> {
  readonly subject: string;
  readonly key: string;
  /** The amounts that the report's scan has read. They are the fallback if the counter has expired since. */
  readonly used: bigint;
  readonly held: bigint;
}

/** The amounts come from one read, so they add up even if usage arrives during the report. */
export interface PeriodAmounts extends Pick<UsedPeriod, "used" | "held"> {
  /** The limit just before the end of the period, or now if it has not ended. */
  readonly max: bigint;
  readonly granted: bigint;
  readonly overage: bigint;
  /** The parts of `granted` and `overage` since the latest reset. */
  readonly grantedSinceReset: bigint;
  readonly debt: bigint;
  readonly carried: bigint;
  /** See above-limit.ts. */
  readonly aboveLimit: bigint;
  readonly plans: readonly PlanPhase[];
  readonly measure?: Measure | undefined;
  /** With `groupBy`. The rest of `used` is in no subtotal. */
  readonly subtotals?: Subtotals | undefined;
  /** For a named label that has more values: the `after` of the next page. */
  readonly nextSubtotal?: string | undefined;
  /** For a named label: the part of `used` that has no value for it. */
  readonly unlabelled?: bigint | undefined;
}

export interface ListedPeriod extends PeriodBounds {
  /** The subject's next stored period, if it starts within a period of this one's end. */
  readonly next?: PeriodBounds | undefined;
}

export type PeriodAnswer =
  | {
      readonly kind: "outdatedPeriods";
      readonly periods: readonly { readonly subject: string; readonly name: string }[];
      /** The `after` of the next query. */
      readonly next: string | undefined;
    }
  | { readonly kind: "keptEvents"; readonly changes: readonly ("updated" | "dropped" | undefined)[] }
  | { readonly kind: "storedPeriods"; readonly periods: readonly (ListedPeriod | undefined)[] }
  | ({
      readonly kind: "periodLimits";
      /** With `groupBy`, the last periods of the query may be missing. */
      readonly amounts: readonly PeriodAmounts[];
    } & ExpiryResult);

/** Writes wait while a read runs, and this many subtotals take about 4 ms. */
const READ_SUBTOTALS_MAX = 1_000;

type Query<Kind> = AsEntry & Extract<PeriodQuery, { readonly kind: Kind }>;
type Answer<Kind> = Extract<PeriodAnswer, { readonly kind: Kind }>;

/** The policy may have changed, or have been deleted, since the report has read it. */
export function findLatest(workingSet: WorkingSet, policy: Policy): Policy {
  const past = readPast(policy);
  // Background work removes the rows of a replaced policy in any order, and behind the caches. The lineage 0 has no rows.
  return (
    workingSet.rows(RULES).lineage(policy.name, past.lineage) ?? { ...policy, past: { ...past, lineage: 0 } }
  );
}

export function readStoredPeriods(
  workingSet: WorkingSet,
  query: Query<"storedPeriods">,
): Answer<"storedPeriods"> {
  const policy = findLatest(workingSet, query.policy);
  const rows = workingSet.rows(PERIODS);
  const periods = query.counters.map(({ subject, name }) => {
    const period = rows.exactPeriod({ policy, subject }, name);
    if (period === undefined || !query.needsNext) return period;
    const later = rows.near({ policy, subject }, period.until).filter(({ from }) => from >= period.until);
    return { ...period, next: later.sort((a, b) => a.from - b.from)[0] };
  });
  return { kind: query.kind, periods };
}

export function listOutdatedPeriods(
  workingSet: WorkingSet,
  query: Query<"outdatedPeriods">,
): Answer<"outdatedPeriods"> {
  const policy = findLatest(workingSet, query.policy);
  const rows = workingSet.rows(PERIODS);
  const page = rows.page(lineageSet(policy), query.after, query.limit);
  const periods = page.flatMap(({ id }) => {
    const subject = id.slice(0, id.indexOf(":"));
    const prefix = periodId(subject, "");
    const period = id.startsWith(prefix)
      ? rows.period({ policy, subject }, id.slice(prefix.length))
      : undefined;
    if (period === undefined || period.hasExpired) return [];
    return period.expiresAt === periodExpiry(policy, period.nominalUntil)
      ? []
      : { subject, name: period.name };
  });
  return { kind: query.kind, periods, next: page[query.limit - 1]?.id };
}

export function previewKeptEvents(
  workingSet: WorkingSet,
  query: Query<"keptEvents">,
  time: number,
): Answer<"keptEvents"> {
  const policy = findLatest(workingSet, query.policy);
  const view = {
    clockResets: workingSet.totals().clockResets ?? 0,
    periods: workingSet.rows(PERIODS),
    counter: (key: string) => workingSet.read(key),
  };
  const changes = query.periods.map((named) => {
    const owner = { policy, subject: named.subject };
    const period = findNamedPeriod(view, owner, named);
    return period && findEventsChange(workingSet, owner, period, { time });
  });
  return { kind: query.kind, changes };
}

export function readView(
  workingSet: WorkingSet,
  query: AsEntry,
  time: number,
): BalanceView & LimitHistory["view"] {
  return {
    behavior: findBehavior(query.format),
    time,
    periods: workingSet.rows(PERIODS),
    plans: workingSet.rows(PLANS),
    counter: (key: string) => workingSet.read(key),
    state: (key: string, at: number = time) => liveState(workingSet, key, at),
  };
}

function readSubtotals(
  workingSet: WorkingSet,
  key: string,
  used: bigint,
  groupBy: UsageGrouping,
): Pick<PeriodAmounts, "subtotals" | "nextSubtotal" | "unlabelled"> {
  if (typeof groupBy === "string") return { subtotals: workingSet.eventLog.subtotals(key, groupBy) };
  // The sums of an expired counter are hidden with it.
  if (workingSet.read(key) === undefined) return { subtotals: new Map(), unlabelled: used };
  const { labelSums, expiryRows } = workingSet;
  const set = idSetName(key, expiryRows.generation(key));
  const found = labelSums.listValues(set, groupBy.name, groupBy.after ?? "", READ_SUBTOTALS_MAX + 1);
  const page = found.slice(0, READ_SUBTOTALS_MAX);
  return {
    subtotals: new Map(page.filter(([, amount]) => amount !== 0n)),
    nextSubtotal: found.length > page.length ? page.at(-1)?.[0] : undefined,
    unlabelled: used - labelSums.usedWithName(set, groupBy.name),
  };
}

export function readPeriodAmounts(
  workingSet: WorkingSet,
  query: Query<"periodLimits">,
  time: number,
): Answer<"periodLimits"> {
  const read = createAmountReader(workingSet, query, time);
  const amounts: PeriodAmounts[] = [];
  let rows = 0;
  for (const period of query.periods) {
    const found = read(period);
    amounts.push(found);
    rows += found.nextSubtotal === undefined ? (found.subtotals?.size ?? 0) : READ_SUBTOTALS_MAX;
    if (rows >= READ_SUBTOTALS_MAX) break;
  }
  const policy = findLatest(workingSet, query.policy);
  return { kind: query.kind, amounts, ...findExpiredPeriod(workingSet, policy, query) };
}

export function createAmountReader(
  workingSet: WorkingSet,
  query: AsEntry & Pick<Query<"periodLimits">, "policy" | "groupBy">,
  time: number,
): (period: UsedPeriod) => PeriodAmounts {
  const rules = workingSet.rows(RULES);
  const rows = workingSet.rows(PERIODS);
  const policy = findLatest(workingSet, query.policy);
  const view = readView(workingSet, query, time);
  return ({ subject, key, from, until, ...scanned }) => {
    const owner = { policy, subject };
    const name = key.slice(key.lastIndexOf(":") + 1);
    const period = rows.exactPeriod(owner, name) ?? {
      name,
      from,
      until,
      isInferred: true,
      hasLedger: rows.period(owner, name)?.hasLedger === true,
    };
    const history = new LimitHistory(view, owner, rules.override(policy, subject)).forReport(period);
    const { value, held = 0n } = workingSet.read(key) ?? {
      value: scanned.used + scanned.held,
      held: scanned.held,
    };
    const used = value - held;
    const balance = readBalance(view, history, period, used);
    const { granted, overage, grantedSinceReset, debt, carried } = balance;
    return {
      used,
      held,
      max: history.maxBefore(until),
      carried,
      aboveLimit: findAboveLimit(history, period, balance),
      granted,
      overage,
      grantedSinceReset,
      debt,
      plans: history.plans(from, until),
      measure: policy.settings.measure,
      ...(query.groupBy && readSubtotals(workingSet, key, used, query.groupBy)),
    };
  };
}
