/**
 * The choice of a period in cluster version 5. It also serves the rules in requests, which have only one calendar.
 *
 * Chooses the counter of a subject whose anchor or time zone has changed. The subject counts in the period of the earliest
 * calendar in which it has usage, and otherwise in that of the latest calendar. A running period therefore ends on time.
 *
 * A counter that is created during such a change gets a *claim*: a row with the serial of its calendar in `used`, the
 * time of its first count in `since`, and the end of its period in `rest`. The claim settles two things:
 *
 * - The subject has left the periods that were running at that time, even if a late event gives one of them usage.
 * - The counter belongs to this calendar. Names of periods lack the time zone, so two calendars can give different periods
 *   the same name. If an earlier calendar has the counter, the later one appends `~SERIAL` to the key.
 */

import { defined } from "../../../../base/index.ts";
import { keyInPeriod } from "../../../storage/periods/periods.ts";
import { closingTime, periodClosed } from "../../../storage/rules/closing.ts";
import type { Closing } from "../../../storage/rules/types.ts";
import { eventTooLate } from "../../../storage/transaction/results.ts";
import type { CommandRefusal } from "../../../storage/transaction/transaction.ts";
import type { LimitState } from "../../../storage/working-set/limit-state-rows.ts";
import type { LimitView } from "../../books/view.ts";
import { findEvent } from "../limit-events.ts";
import type { OpenEvent } from "../meters.ts";
import { type CounterTarget, stateKey } from "../meters.ts";
import { type CandidatePeriod, type Limit, limitKey, type ResolvedPeriods } from "../types.ts";

/** How long a claim outlasts its period if the counter is kept forever: 400 days, ms. */
const CLAIM_MS = 34_560_000_000;

type PeriodTarget = Omit<CounterTarget, "mayHaveOffset" | "period"> & { readonly period: CandidatePeriod };

interface Usage {
  readonly key: string;
  readonly period: CandidatePeriod;
  readonly claim: LimitState | undefined;
}

export function chooseCandidate(
  view: LimitView,
  limit: Limit,
  { candidates, others = [] }: ResolvedPeriods,
  { keepMs, closings }: { readonly keepMs: number | undefined; readonly closings: readonly Closing[] },
): {
  readonly target: PeriodTarget;
  readonly event: OpenEvent | undefined;
  readonly lateness: CommandRefusal | undefined;
} {
  const { event: id, at } = limit;
  const key = limitKey(limit);
  const closesAt = (until: number): number => closingTime(closings, until);
  const inPeriod = periodTarget(view, { key, time: at ?? view.time }, candidates, keepMs);
  const chosen = at !== undefined && "policy" in limit ? withLaterOwner(view, inPeriod) : inPeriod;
  const existing = (id === undefined ? [] : [...candidates, ...others]).flatMap((period) => {
    const usage = findUsage(view, key, period);
    return usage === undefined || usage.key === chosen.key ? [] : [{ key: usage.key, period }];
  });
  const found =
    id === undefined ? undefined : findEvent(view, { id, given: at }, [chosen, ...existing], closesAt);
  const target = found?.target ?? chosen;
  const { period } = target;
  const hasExpired = keepMs !== undefined && period.until + keepMs <= view.time;
  const closed = closesAt(period.until) <= view.time ? periodClosed(period) : undefined;
  return { target, event: found?.event, lateness: hasExpired ? eventTooLate(period) : closed };
}

/** @param time - the timestamp of the event, or the cluster time. */
function periodTarget(
  view: LimitView,
  { key: base, time }: { readonly key: string; readonly time: number },
  candidates: readonly CandidatePeriod[],
  keepMs: number = CLAIM_MS,
): PeriodTarget {
  const latest = defined(candidates[0], "limit: there is a candidate period");
  const plain = keyInPeriod(base, latest);
  if (candidates.length === 1 && !latest.mayCollide) return { key: plain, period: latest };
  let chosen: Usage | undefined;
  for (const period of candidates) {
    const hasLeft = chosen?.claim !== undefined && chosen.claim.since < period.until;
    if (!hasLeft) chosen = findUsage(view, base, period) ?? chosen;
  }
  if (chosen !== undefined) return { key: chosen.key, period: chosen.period };
  const key = latest.mayCollide && view.counter(plain) !== undefined ? numberedKey(base, latest) : plain;
  const used = BigInt(latest.calendar);
  const at = latest.until + keepMs;
  const rest = BigInt(latest.until);
  return { key, period: latest, claim: { key: stateKey(key, "claim"), since: time, used, rest, at } };
}

/**
 * An event from before a change of time zone can select a counter that the later calendar has created. The counter keeps its
 * claim and its end, so that it closes only once.
 */
function withLaterOwner(view: LimitView, target: PeriodTarget): PeriodTarget {
  const { key, period } = target;
  const claim = view.counter(key) && view.state(stateKey(key, "claim"));
  if (claim === undefined || claim.used <= period.calendar) return target;
  return { key, period: { ...period, until: Number(claim.rest) } };
}

/** The keys of all counters that a period may use. */
export function periodKeys(key: string, period: CandidatePeriod): string[] {
  return period.mayCollide
    ? [numberedKey(key, period), keyInPeriod(key, period)]
    : [keyInPeriod(key, period)];
}

function numberedKey(key: string, period: CandidatePeriod): string {
  return `${keyInPeriod(key, period)}~${period.calendar}`;
}

/** Finds the counter that belongs to a period, if it exists. */
function findUsage(view: LimitView, base: string, period: CandidatePeriod): Usage | undefined {
  for (const key of periodKeys(base, period)) {
    if (view.counter(key) === undefined) continue;
    const claim = view.state(stateKey(key, "claim"));
    const owner = Number(claim?.used ?? 0n);
    if (owner === period.calendar) return { key, period, claim };
    // If no earlier calendar can have had this name, an earlier claim is that of a deleted policy.
    if (owner < period.calendar && !period.mayCollide) return { key, period, claim: undefined };
  }
  return undefined;
}
