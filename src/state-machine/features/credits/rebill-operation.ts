/**
 * Divides the usage of listed periods again: see rebill-period.ts.
 *
 *     [45, policy, [period ...], isForced]   see billing/named-periods.ts
 *     result  [[max, used, held, granted, overage, granted after, overage after, voided, beyondMaxOverage, largerMax?, reason?, amount?]? ...]
 */

import * as wire from "../../storage/encoding/wire.ts";
import { decodeBoolean, decodePolicyName, encodeAmount } from "../../storage/rules/codec.ts";
import { RULES } from "../../storage/rules/rule-rows.ts";
import { NO_POLICY } from "../../storage/rules/rules.ts";
import type { Policy } from "../../storage/rules/types.ts";
import {
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { refused, type Transaction } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import {
  decodeNamedPeriods,
  encodeNamedPeriod,
  findNamedPeriod,
  type NamedPeriod,
  type PeriodList,
  periodListBytes,
  periodListProblem,
} from "../billing/named-periods.ts";
import { SUM } from "../books/codec.ts";
import { Customer, LEDGER_ONLY, WITH_CLAIMS } from "../books/customer.ts";
import { EntryState } from "../books/entry-state.ts";
import { periodKey } from "../books/subject-periods.ts";
import { recordChange } from "../changes/records.ts";
import { isRebilled, LEFT_OUT_REASONS, PeriodRebill, type RebillResult } from "./rebill-period.ts";

/** The most periods in one operation. It must be the same on all nodes. */
export const REBILL_PERIODS_MAX = 100;

export interface Rebill extends PeriodList {
  readonly kind: "rebill";
  /** See `PeriodRebill`. */
  readonly isForced: boolean;
}

const TAG = 45;

export const REBILL: Definition<Rebill> = {
  tags: [TAG],
  bytes: periodListBytes,
  textProblem: periodListProblem,
  ...tupleCodec<Rebill>(
    ({ policy, periods, isForced }) => [TAG, policy, periods.map(encodeNamedPeriod), isForced],
    ([, policy, periods, isForced]) => ({
      kind: "rebill",
      policy: decodePolicyName(policy),
      periods: decodeNamedPeriods(periods, REBILL_PERIODS_MAX),
      isForced: decodeBoolean(isForced),
    }),
  ),
  fingerprint: ({ policy, periods, isForced }) => [
    isForced ? "rebill periods, forced" : "rebill periods",
    policy,
    ...periods.flatMap(({ subject, name }) => [subject, name]),
  ],
  ...NO_KEYS,
  needs: ({ policy, periods }) =>
    periods.length === 0
      ? [{ permission: "customers", start: `${policy}:` }]
      : periods.map(({ subject }) => ({ permission: "customers", start: `${policy}:${subject}:` })),
  apply(transaction, operation) {
    if (transaction.workingSet.rows(RULES).policy(operation.policy)?.settings.unit === undefined)
      return refused(NO_POLICY);
    return toRebillOutcome(operation.periods.map((named) => rebillNamed(transaction, operation, named)));
  },
};

/** Returns undefined if the period or its counter is gone. */
function rebillNamed(
  transaction: Transaction,
  operation: Rebill,
  named: NamedPeriod,
): RebillResult | undefined {
  const rules = transaction.workingSet.rows(RULES);
  const state = new EntryState(transaction);
  // The previous period may have changed the policy's past.
  const owner = { policy: rules.policy(operation.policy) as Policy, subject: named.subject };
  const period = findNamedPeriod(state, owner, named);
  if (
    period === undefined ||
    period.isEstimated ||
    state.counter(periodKey(owner, period.name)) === undefined
  )
    return undefined;
  const customer = new Customer(transaction, owner, state);
  const rebill = new PeriodRebill(state, customer.limits, period, operation.isForced);
  const result = rebill.decide();
  if (!isRebilled(result)) return result;
  if (state.periods.exactPeriod(owner, period.name) === undefined) state.putPeriod(owner, period);
  customer.change(period, rebill.balance, owner.policy.hasGrants ? WITH_CLAIMS : LEDGER_ONLY);
  const [before, after] = [result.before, result.after].map((billed) => ({
    ...billed,
    included: result.used - billed.granted - billed.overage,
  }));
  // Another grant can replace a voided one, which leaves all three amounts as they were.
  recordChange(
    transaction,
    {
      kind: "rebill",
      policies: [operation.policy],
      subject: named.subject,
      name: period.name,
      before,
      after,
    },
    true,
  );
  return result;
}

export function toRebillOutcome(results: readonly (RebillResult | undefined)[]): Outcome {
  return encodedOutcome(results.map((result) => (result === undefined ? null : encodeResult(result))));
}

function encodeResult(result: RebillResult): wire.Wire {
  const { max, used, held, before, after, voided, beyondMaxOverage, largerMax, leftOut } = result;
  const amounts = [
    max,
    used,
    held,
    before.granted,
    before.overage,
    after.granted,
    after.overage,
    voided,
    beyondMaxOverage,
  ];
  return wire.wireTuple([
    ...amounts.map(SUM.encode),
    encodeAmount(largerMax),
    leftOut && LEFT_OUT_REASONS.indexOf(leftOut.reason),
    leftOut && SUM.encode(leftOut.amount),
  ]);
}

export function decodeRebillResults(encoded: Uint8Array): (RebillResult | undefined)[] {
  return wire.unpackArray(encoded).map((value) => wire.decodeOptional(value, decodeResult));
}

function decodeResult(value: unknown): RebillResult {
  const [
    max,
    used,
    held,
    granted,
    overage,
    grantedAfter,
    overageAfter,
    voided,
    beyond,
    largerMax,
    index,
    amount,
  ] = wire.decodeArray(value);
  const reason = wire.isSet(index) ? LEFT_OUT_REASONS[wire.decodeCount(index)] : undefined;
  return {
    max: SUM.decode(max),
    used: SUM.decode(used),
    held: SUM.decode(held),
    before: { granted: SUM.decode(granted), overage: SUM.decode(overage) },
    after: { granted: SUM.decode(grantedAfter), overage: SUM.decode(overageAfter) },
    voided: SUM.decode(voided),
    beyondMaxOverage: SUM.decode(beyond),
    largerMax: wire.decodeOptional(largerMax, wire.decodeInt64),
    leftOut: reason && { reason, amount: SUM.decode(amount) },
  };
}
