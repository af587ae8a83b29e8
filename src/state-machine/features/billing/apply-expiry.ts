/**
 * Gives listed periods the expiry that follows from their policy's current `expires`.
 *
 *     [44, policy, [period ...]]   see named-periods.ts
 *     result  [updated, removed]
 */

import * as wire from "../../storage/encoding/wire.ts";
import { decodePolicyName } from "../../storage/rules/codec.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NO_POLICY } from "../../storage/rules/rules.ts";
import type { Policy } from "../../storage/rules/types.ts";
import {
  type Access,
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import { EntryState } from "../books/entry-state.ts";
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
}

/** The numbers of counters that have got another expiry, and of those that were removed because it has passed. */
export type ExpiryChanges = Record<"updated" | "removed", number>;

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
    ({ policy, periods }) => [TAG, policy, periods.map(encodeNamedPeriod)],
    ([, policy, periods]) => ({
      kind: "applyExpiry",
      policy: decodePolicyName(policy),
      periods: decodeNamedPeriods(periods, EXPIRY_PERIODS_MAX),
    }),
  ),
  fingerprint: ({ policy, periods }) => [
    "apply expiry",
    policy,
    ...periods.flatMap(({ subject, name }) => [subject, name]),
  ],
  ...NO_KEYS,
  needs: ({ policy }) => applyExpiryNeeds(policy),
  apply: applyExpiry,
};

export function decodeExpiryChanges(encoded: Uint8Array): ExpiryChanges {
  const [updated, removed] = wire.unpackArray(encoded);
  return { updated: wire.decodeCount(updated), removed: wire.decodeCount(removed) };
}

function applyExpiry(transaction: Transaction, { policy: name, periods }: ApplyExpiry): Outcome {
  const rules = transaction.workingSet.rows(RULES);
  if (rules.policy(name)?.settings.unit === undefined) return refused(NO_POLICY);
  const changes: ExpiryChanges = { updated: 0, removed: 0 };
  for (const named of periods) {
    // The previous period may have changed the policy's past.
    const owner = { policy: rules.policy(name) as Policy, subject: named.subject };
    const period = findNamedPeriod(new EntryState(transaction), owner, named);
    const change = period && changeExpiry(transaction, owner, period);
    if (change !== undefined) changes[change]++;
  }
  if (changes.updated + changes.removed > 0)
    recordChange(transaction, { kind: "appliedExpiry", policies: [name], after: changes });
  return encodedOutcome([changes.updated, changes.removed]);
}
