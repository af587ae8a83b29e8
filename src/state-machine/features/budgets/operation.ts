/**
 * Sets or deletes a budget.
 *
 *     [47, policy, subject, name, settings?, address?, keepsNotifyAt?]   see rules/codec.ts for the settings
 *     result  [hasChanged, before?, after?]
 */

import { KEPT_THRESHOLDS_VERSION } from "../../../base/index.ts";
import { budgetNameProblem } from "../../labels.ts";
import { badKey } from "../../storage/encoding/fields.ts";
import { optional } from "../../storage/encoding/tuple.ts";
import * as wire from "../../storage/encoding/wire.ts";
import {
  BUDGET_SETTINGS,
  decodePolicyName,
  decodeSubject,
  SHOWN_BUDGET,
  wireParts,
} from "../../storage/rules/codec.ts";
import { fullSubjectProblem } from "../../storage/rules/rules.ts";
import {
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { type CommandRefusal, refused } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { type BudgetResult, decideBudget, type PutBudget } from "./budget-changes.ts";

const TAG = 47;
/** An upper bound for the encoded size, apart from the subject and the name. */
const FIXED_BYTES = 192;

const SETTINGS = optional(BUDGET_SETTINGS);
const SHOWN = optional(SHOWN_BUDGET);

export const BUDGET: Definition<PutBudget> = {
  tags: [TAG],
  version: ({ keepsNotifyAt }) => (keepsNotifyAt ? KEPT_THRESHOLDS_VERSION : 0),
  bytes: ({ subject, name, address = "", settings }) =>
    FIXED_BYTES + utf8Bytes(subject + name + address + (settings?.fullSubject ?? "")),
  textProblem: ({ policy, subject, settings }) =>
    fullSubjectProblem("a budget", settings?.fullSubject) ?? badKey({ key: `${policy}:${subject}` }),
  ...tupleCodec<PutBudget>(
    ({ policy, subject, name, settings, address, keepsNotifyAt }) => [
      TAG,
      policy,
      wire.wireString(subject),
      name,
      SETTINGS.encode(settings),
      address,
      keepsNotifyAt,
    ],
    ([, policy, subject, name, settings, address, keepsNotifyAt]) => ({
      kind: "budget",
      policy: decodePolicyName(policy),
      subject: decodeSubject(subject),
      name: decodeBudgetName(name),
      settings: SETTINGS.decode(settings),
      ...(wire.isSet(address) && { address: decodeSubject(address) }),
      ...(keepsNotifyAt === true && { keepsNotifyAt }),
    }),
  ),
  // A request gains `keepsNotifyAt` when the cluster is upgraded, and its retry must still match.
  fingerprint: ({ policy, subject, address, name, settings }) => [
    "budget",
    ...wireParts([policy, address ?? subject, name, SHOWN.encode(settings)]),
  ],
  ...NO_KEYS,
  addsRows: ({ settings }) => settings !== undefined,
  needs: ({ policy, subject }) => [{ permission: "customers", start: `${policy}:${subject}:` }],
  apply(transaction, operation) {
    const decision = decideBudget(transaction.workingSet, operation);
    if ("store" in decision) decision.store(transaction);
    return toBudgetOutcome(decision);
  },
};

function decodeBudgetName(value: unknown): string {
  const name = wire.decodeString(value);
  if (budgetNameProblem(name) !== undefined) throw new wire.MalformedBytes("a budget has an invalid name");
  return name;
}

export function toBudgetOutcome(result: BudgetResult | CommandRefusal): Outcome {
  if ("code" in result) return refused(result);
  return encodedOutcome([result.hasChanged, SHOWN.encode(result.before), SHOWN.encode(result.after)]);
}

export function decodeBudgetResult(encoded: Uint8Array): BudgetResult {
  const [hasChanged, before, after] = wire.unpackArray(encoded);
  return { before: SHOWN.decode(before), after: SHOWN.decode(after), hasChanged: hasChanged === true };
}
