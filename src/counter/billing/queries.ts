/** The reads with which a usage report describes the counters that it has scanned. */

import { hasExpiredStates } from "../limiter/states.ts";
import type { Policy } from "../limiter/types.ts";
import { PERIODS } from "../working-set/period-rows.ts";
import { RULES } from "../working-set/rule-rows.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import { LimitHistory } from "./limit-history.ts";
import { mayHaveExpired, readPast } from "./past.ts";
import type { PeriodBounds } from "./types.ts";

export type PeriodQuery =
  | {
      readonly kind: "storedPeriods";
      readonly policy: Policy;
      readonly counters: readonly { readonly subject: string; readonly name: string }[];
      readonly needsNext: boolean;
    }
  | {
      readonly kind: "periodLimits";
      readonly policy: Policy;
      readonly periods: readonly { readonly subject: string; readonly until: number }[];
      /** The first and the last `nominalUntil` that the report selects. */
      readonly ends: readonly [number, number];
    };

export interface ListedPeriod extends PeriodBounds {
  /** The subject's next stored period, if it starts within a period of this one's end. */
  readonly next?: PeriodBounds | undefined;
}

export type PeriodAnswer =
  | { readonly kind: "storedPeriods"; readonly periods: readonly (ListedPeriod | undefined)[] }
  | { readonly kind: "periodLimits"; readonly limits: readonly bigint[]; readonly mayHaveExpired: boolean };

export function runPeriodQuery(workingSet: WorkingSet, query: PeriodQuery): PeriodAnswer {
  const [rules, rows] = [workingSet.rows(RULES), workingSet.rows(PERIODS)];
  const policy = rules.lineage(query.policy.name, readPast(query.policy).lineage) ?? query.policy;
  if (query.kind === "storedPeriods") {
    const periods = query.counters.map(({ subject, name }) => {
      const period = rows.period({ policy, subject }, name);
      if (period === undefined || !query.needsNext) return period;
      const later = rows.near({ policy, subject }, period.until).filter(({ from }) => from >= period.until);
      return { ...period, next: later.sort((a, b) => a.from - b.from)[0] };
    });
    return { kind: query.kind, periods };
  }
  const history = new LimitHistory(rows, policy);
  const limits = query.periods.map(({ subject, until }) =>
    history.maxBefore(until, subject, rules.override(policy, subject)),
  );
  const totals = workingSet.totals();
  const { firstExpired, lastExpired, legacyUntil } = readPast(policy);
  const [first, last] = query.ends;
  const hasExpired = lastExpired > 0 && Math.max(first, firstExpired) <= Math.min(last, lastExpired);
  // The policy learns of an expiry from the period's timer, which may be waiting, and which older counters lack.
  const unknownUntil = hasExpiredStates({ workingSet, totals }) ? totals.time : legacyUntil;
  return {
    kind: query.kind,
    limits,
    mayHaveExpired: hasExpired || mayHaveExpired(policy, query.ends, totals.time, unknownUntil),
  };
}
