/** Applies a request with usage events. Each event has its own outcome, unless the request is refused as a whole. */

import { greater } from "../../../base/index.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { done, refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Changed, Outcome, Verdict } from "../../types.ts";
import { EntryState } from "../books/entry-state.ts";
import { type FoundRule, findUsageRules, hasPeriods, openCharge } from "./charges.ts";
import { applyCheck } from "./check.ts";
import { type Check, type Limit, limitKey } from "./types.ts";

export function recordUsage(transaction: Transaction, check: Check): Outcome {
  const { time } = transaction.totals;
  const { limits } = check;
  // For a single event in its own period, `applyCheck` covers every test of `findUsageRules`, and a refusal stores nothing.
  const isSingle =
    limits.length === 1 &&
    limits[0]?.proposal !== undefined &&
    (limits[0].running ?? limits[0].reserved ?? limits[0].intent) === undefined;
  const single = isSingle ? applyCheck(transaction, check) : undefined;
  if (single?.kind === "done") return { kind: "done", results: [], parts: [single], time, replayed: false };
  const found = findUsageRules(new EntryState(transaction), transaction.workingSet.rows(RULES), limits);
  if ("refusal" in found) return refused(found.refusal, found.position);
  const parts = single ? [single] : recordEach(transaction, limits, found);
  if (limits.some((limit, at) => hasMissedEstimate(limit, parts[at]))) settleLate(transaction, limits, parts);
  return { kind: "done", results: [], parts, time, replayed: false };
}

function recordOne(transaction: Transaction, limit: Limit, found?: FoundRule): Outcome {
  if (limit.intent === "cancel") return cancel(transaction, limit, found);
  return applyCheck(transaction, { limits: [limit], isUsage: true }, found);
}

/** The outcome has no verdict. It has a changed counter if the ID was held. */
function cancel(transaction: Transaction, limit: Limit, found: FoundRule | undefined): Outcome {
  const state = new EntryState(transaction);
  const charge = openCharge(state, transaction.workingSet.rows(RULES), limit, found);
  if ("code" in charge) return refused(charge);
  const change = charge.event?.state === "held" ? charge.meter.cancel?.(charge.event) : undefined;
  return done(change === undefined ? [] : state.store([change]));
}

function findVerdict(part: Outcome | undefined): Verdict | undefined {
  return part?.kind === "done" ? part.verdicts?.[0] : undefined;
}

/** Whether a rate limit has ignored a settlement, because the ID holds no estimate. */
function hasMissedEstimate(limit: Limit, part: Outcome | undefined): boolean {
  if (limit.intent !== "settle" || hasPeriods(limit)) return false;
  const verdict = findVerdict(part);
  return verdict?.windowMs !== undefined && verdict.event === undefined;
}

/**
 * A rate limit whose estimate has ended cannot tell a late settlement from a repeat. The settlement counts if a quota has newly
 * recorded its ID in this request, no quota had that ID before the request, and the request has not settled it in the same limit
 * already. Replaces its part.
 */
function settleLate(transaction: Transaction, limits: readonly Limit[], parts: Outcome[]): void {
  const name = (limit: Limit): string => `${limitKey(limit)}\n${limit.event}`;
  const select = (isDuplicate: boolean): Limit[] =>
    limits.filter((_, at) => findVerdict(parts[at])?.event?.isDuplicate === isDuplicate);
  const counted = select(false);
  const settled = new Set(counted.map(name));
  const billed = new Set(counted.filter(hasPeriods).map(({ event }) => event));
  for (const limit of select(true))
    if (hasPeriods(limit) && !settled.has(name(limit))) billed.delete(limit.event);
  for (const [at, limit] of limits.entries()) {
    if (!hasMissedEstimate(limit, parts[at]) || !billed.has(limit.event) || settled.has(name(limit)))
      continue;
    settled.add(name(limit));
    parts[at] = recordOne(transaction, { ...limit, event: undefined, at: undefined });
  }
}

/** The state of one event's settlement, after the earlier limits of its request. */
interface Settlement {
  /**
   * `first`: a limit has newly recorded the event, or freed its slot. `repeat`: limits have been checked, and none has.
   * `unknown`: no limit that could recognize a repeat has been checked.
   */
  state: "unknown" | "first" | "repeat";
  /** The event's fixed windows that no longer have its hold. */
  readonly endedWindows: Limit[];
}

/** Records the limits in order. A limit with `reserved` is an excess, which depends on the earlier limits of its event. */
function recordEach(
  transaction: Transaction,
  limits: readonly Limit[],
  rules: readonly FoundRule[],
): Outcome[] {
  if (limits.every(({ reserved }) => reserved === undefined))
    return limits.map((limit, at) => recordOne(transaction, limit, rules[at]));
  const settlements = new Map<string | undefined, Settlement>();
  return limits.map((limit) => {
    const settlement: Settlement = settlements.get(limit.event) ?? { state: "unknown", endedWindows: [] };
    settlements.set(limit.event, settlement);
    return limit.reserved === undefined
      ? recordAndTrack(transaction, limit, settlement)
      : recordExcess(transaction, limit, limit.reserved, settlement);
  });
}

/** Records the event in one limit, and adds what the result shows to `settlement`. */
function recordAndTrack(transaction: Transaction, limit: Limit, settlement: Settlement): Outcome {
  const part = recordOne(transaction, limit);
  const verdict = findVerdict(part);
  const isFirst = verdict?.event?.isDuplicate === false || verdict?.slot?.until === transaction.totals.time;
  const isEndedWindow = verdict?.counter !== undefined && (verdict.event ?? limit.intent) === undefined;
  if (isEndedWindow) settlement.endedWindows.push(limit);
  else if (isFirst) settlement.state = "first";
  else if (settlement.state === "unknown") settlement.state = "repeat";
  return part;
}

/**
 * Sliding windows and buckets store no IDs, so an excess counts only in the request that settles its event. A fixed window
 * forgets an ID when the window or the hold ends. If nothing else can tell a repeat, the excess counts, because calls often
 * outlast a window, and the running window remembers the ID.
 */
function recordExcess(
  transaction: Transaction,
  limit: Limit,
  reserved: bigint,
  settlement: Settlement,
): Outcome {
  const mustRemember = transaction.behavior.remembersExcess && settlement.state === "unknown";
  const windows = mustRemember ? settlement.endedWindows.splice(0) : [];
  const remembered = windows.flatMap((window) => rememberId(transaction, window));
  const isDuplicate = settlement.state === "repeat";
  const by = isDuplicate ? 0n : greater(0n, limit.cost - reserved);
  const excess = { ...limit, cost: by, event: undefined, at: undefined };
  const part = applyCheck(transaction, { limits: [excess], isUsage: true });
  if (part.kind !== "done") return part;
  const event = { isHeld: false, isDuplicate, by, at: undefined };
  return {
    ...part,
    results: [...remembered, ...part.results],
    verdicts: (part.verdicts ?? []).map((one) => ({ ...one, event })),
  };
}

/** Records the event's ID in a fixed window, with the amount 0. Returns the counter if it has changed. */
function rememberId(transaction: Transaction, window: Limit): readonly Changed[] {
  const state = new EntryState(transaction);
  const charge = openCharge(state, transaction.workingSet.rows(RULES), window);
  if ("code" in charge || charge.event?.state !== "free") return [];
  charge.meter.remember?.(charge.event, window.cost);
  return state.store([charge.meter]);
}
