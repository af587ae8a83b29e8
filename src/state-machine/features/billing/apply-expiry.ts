/**
 * Gives listed periods the expiry that follows from their policy's current `expires`, and with `dropsEvents` its `keepEvents`.
 *
 *     [44, policy, [period ...], dropsEvents?]   see named-periods.ts
 *     result  [updated, removed, dropped?]
 */

import * as wire from "../../storage/encoding/wire.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { decodePolicyName } from "../../storage/rules/codec.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NO_POLICY } from "../../storage/rules/rules.ts";
import type { Policy, PolicySubject } from "../../storage/rules/types.ts";
import {
  type Access,
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import { findEventsChange, setEventsTimer } from "../books/dropped-events.ts";
import { EntryState } from "../books/entry-state.ts";
import { periodKey } from "../books/subject-periods.ts";
import { recordChange } from "../changes/records.ts";
import { changeExpiry } from "./expiry-changes.ts";
import {
  decodeNamedPeriods,
  encodeNamedPeriod,
  findNamedPeriod,
  type PeriodList,
  periodListBytes,
  periodListProblem,
} from "./named-periods.ts";

/** The most periods in one operation. It must be the same on all nodes. */
export const EXPIRY_PERIODS_MAX = 200;

export interface ApplyExpiry extends PeriodList {
  readonly kind: "applyExpiry";
  /** The operations that follow a raise of `expires` lack this, because nobody has asked them to delete anything. */
  readonly dropsEvents?: true;
}

/** Each period counts once. */
export interface ExpiryChanges {
  /** The periods whose counter or events have got another expiry. */
  updated: number;
  /** The periods that were removed, because their new expiry has passed. */
  removed: number;
  /** The periods that drop their events at once. Absent if there are none. */
  dropped?: number | undefined;
}

export type ExpiryChange = keyof ExpiryChanges;

/** Counts the change of a period's counter or that of its events, whichever deletes more. */
export function countExpiryChange(
  changes: ExpiryChanges,
  ofCounter: ExpiryChange | undefined,
  ofEvents: ExpiryChange | undefined,
): void {
  const change = ofCounter === "removed" ? ofCounter : (ofEvents ?? ofCounter);
  if (change !== undefined) changes[change] = (changes[change] ?? 0) + 1;
}

const TAG = 44;

/** The operation can delete counters, which `policies` alone does not permit. */
export function applyExpiryNeeds(policy: string): Access<never>[] {
  return (["policies", "write"] as const).map((permission) => ({ permission, start: `${policy}:` }));
}

export const APPLY_EXPIRY: Definition<ApplyExpiry> = {
  tags: [TAG],
  bytes: periodListBytes,
  textProblem: periodListProblem,
  ...tupleCodec<ApplyExpiry>(
    ({ policy, periods, dropsEvents }) => [TAG, policy, periods.map(encodeNamedPeriod), dropsEvents],
    ([, policy, periods, dropsEvents]) => ({
      kind: "applyExpiry",
      policy: decodePolicyName(policy),
      periods: decodeNamedPeriods(periods, EXPIRY_PERIODS_MAX),
      ...(dropsEvents === true && { dropsEvents }),
    }),
  ),
  fingerprint: ({ policy, periods, dropsEvents }) => [
    dropsEvents ? "apply expiry and keepEvents" : "apply expiry",
    policy,
    ...periods.flatMap(({ subject, name }) => [subject, name]),
  ],
  ...NO_KEYS,
  needs: ({ policy }) => applyExpiryNeeds(policy),
  apply: applyExpiry,
};

export function decodeExpiryChanges(encoded: Uint8Array): ExpiryChanges {
  const [updated, removed, dropped] = wire.unpackArray(encoded);
  return {
    updated: wire.decodeCount(updated),
    removed: wire.decodeCount(removed),
    ...(wire.isSet(dropped) && { dropped: wire.decodeCount(dropped) }),
  };
}

function applyExpiry(transaction: Transaction, { policy: name, periods, dropsEvents }: ApplyExpiry): Outcome {
  const rules = transaction.workingSet.rows(RULES);
  if (rules.policy(name)?.settings.unit === undefined) return refused(NO_POLICY);
  const changes: ExpiryChanges = { updated: 0, removed: 0 };
  for (const named of periods) {
    // The previous period may have changed the policy's past.
    const owner = { policy: rules.policy(name) as Policy, subject: named.subject };
    const period = findNamedPeriod(new EntryState(transaction), owner, named);
    if (period === undefined) continue;
    const ofCounter = changeExpiry(transaction, owner, period);
    countExpiryChange(changes, ofCounter, dropsEvents && applyKeepEvents(transaction, owner, period));
  }
  const { updated, removed, dropped } = changes;
  if (updated + removed + (dropped ?? 0) > 0)
    recordChange(transaction, { kind: "appliedExpiry", policies: [name], after: changes });
  return encodedOutcome(dropped === undefined ? [updated, removed] : [updated, removed, dropped]);
}

function applyKeepEvents(
  transaction: Transaction,
  owner: PolicySubject,
  period: StoredPeriod,
): ExpiryChange | undefined {
  const { workingSet, writeSet, totals } = transaction;
  const counter = writeSet.at(periodKey(owner, period.name));
  if (!counter.exists) return undefined;
  const hasNewEvents = writeSet.sum(counter, "events").count > workingSet.eventLog.sum(counter.key).count;
  const change = findEventsChange(workingSet, owner, period, { time: totals.time, hasNewEvents });
  if (change !== undefined) setEventsTimer(transaction, owner, period);
  return change;
}
