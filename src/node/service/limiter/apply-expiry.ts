/**
 * Gives a policy's periods its current expiry and `keepEvents`. The first phase visits the policy's counters. The second phase
 * visits its stored periods, some of which have no counter. It is a generator of reads and writes, so that the simulator can run it.
 */

import {
  commandProblem,
  countExpiryChange,
  decodeExpiryChanges,
  EXPIRY_PERIODS_MAX,
  type ExpiryChanges,
  type NamedPeriod,
  type Policy,
  periodExpiry,
} from "../../../state-machine/index.ts";
import { Interrupted, type Reads, readAnswer, type Steps, writeStep } from "../read-steps.ts";
import { resolveCounters } from "./usage-report.ts";

export interface ExpiryPosition {
  readonly phase: "counters" | "periods";
  /** A counter's key, or the ID of a row. "" is the start of the phase. */
  readonly after: string;
}

export interface ExpiryRequest {
  /** A policy with periods, and the cluster time at which it was read, ms since 1970. */
  readonly policy: Policy;
  readonly time: number;
  readonly isDryRun: boolean;
  readonly from: ExpiryPosition | undefined;
  /** Ends the request after the running step. */
  isLate(): boolean;
}

interface Page {
  readonly periods: readonly NamedPeriod[];
  /** The changes that the periods need. */
  readonly expected: ExpiryChanges;
  readonly next: ExpiryPosition | undefined;
}

/** Follows a linearizable read. @throws {Interrupted} */
export function* applyExpiry(request: ExpiryRequest): Steps<ExpiryChanges & Pick<Page, "next">> {
  const { policy, isDryRun, from = { phase: "counters", after: "" } } = request;
  const total: ExpiryChanges = { updated: 0, removed: 0 };
  let position: ExpiryPosition | undefined = from;
  do {
    const { periods, expected, next }: Page =
      position.phase === "counters"
        ? yield* listCounters(request, position.after)
        : yield* listPeriods(policy, position.after);
    const operation = { kind: "applyExpiry", policy: policy.name, periods } as const;
    const dropsEvents = position.phase === "counters" && policy.settings.keepEventsMs !== undefined;
    const changes: ExpiryChanges =
      isDryRun || periods.length === 0
        ? expected
        : decodeExpiryChanges(yield* writeStep({ ...operation, ...(dropsEvents && { dropsEvents }) }));
    total.updated += changes.updated;
    total.removed += changes.removed;
    if (changes.dropped !== undefined) total.dropped = (total.dropped ?? 0) + changes.dropped;
    // Only counters are counted, so a dry run needs no second phase.
    position = isDryRun && next?.phase === "periods" ? undefined : next;
  } while (position !== undefined && !request.isLate());
  return { ...total, next: position };
}

function* listCounters({ policy, time }: ExpiryRequest, after: string): Reads<Page> {
  const range = { prefix: `${policy.name}:`, after: after || undefined, low: "", high: "\u007f" };
  const { rows, next } = yield* readAnswer({ kind: "periodCounters", ...range, limit: EXPIRY_PERIODS_MAX });
  const counters = yield* resolveCounters(policy, rows, false);
  if ("kind" in counters) throw new Interrupted(counters.detail);
  const found: { readonly named: NamedPeriod; readonly change: "updated" | "removed" | undefined }[] = [];
  const keepsEvents = policy.settings.keepEventsMs === undefined;
  for (const { row, subject, period } of counters) {
    if (period === undefined) continue;
    const { name, from, until, nominalUntil = until, searchFrom = from } = period;
    const expiresAt = periodExpiry(policy, nominalUntil);
    if (row.expiresAt === expiresAt && keepsEvents) continue;
    const named = {
      subject,
      name,
      inferred: period.nominalUntil === undefined ? { from, until, searchFrom } : undefined,
    };
    // A direct write can create a counter such as `2026-01~old`, whose period cannot be stored.
    if (
      named.inferred &&
      commandProblem({ operation: { kind: "applyExpiry", policy: policy.name, periods: [named] } })
    )
      continue;
    const change = expiresAt !== undefined && expiresAt <= time ? "removed" : "updated";
    found.push({ named, change: row.expiresAt === expiresAt ? undefined : change });
  }
  const { changes: ofEvents = [] } = keepsEvents
    ? {}
    : yield* readAnswer({ kind: "keptEvents", policy, periods: found.map(({ named }) => named) });
  const expected: ExpiryChanges = { updated: 0, removed: 0 };
  for (const [at, { change }] of found.entries()) countExpiryChange(expected, change, ofEvents[at]);
  return {
    periods: found.flatMap(({ named, change }, at) => ((change ?? ofEvents[at]) ? named : [])),
    expected,
    next: { phase: next === undefined ? "periods" : "counters", after: next ?? "" },
  };
}

function* listPeriods(policy: Policy, after: string): Reads<Page> {
  const { periods, next } = yield* readAnswer({
    kind: "outdatedPeriods",
    policy,
    after,
    limit: EXPIRY_PERIODS_MAX,
  });
  return {
    periods,
    expected: { updated: 0, removed: 0 },
    next: next === undefined ? undefined : { phase: "periods", after: next },
  };
}
