/**
 * Changes or deletes a policy, or the override of one subject. Both keep every counter.
 *
 *     [19, name, mayCreate, policy?]
 *     [20, policy, subject, override?]
 *     [33, name, mayCreate, policy?, patch?, adopts?, requested?]
 *     [34, policy, subject, override?, patch?, newPeriod?, address?, nil, requested?]
 *     [40, policy, subject, override?, patch?, newPeriod, address?, resolved, requested?]
 *     [46, policy, subject, override?, patch?, nil, address?, nil, requested?, deletedUnit]
 *     result  [overrides, startsPeriod, before?, after?]
 */

import { badKey, decodeMs } from "../../../storage/encoding/fields.ts";
import {
  decodeCount,
  decodeOptional,
  isSet,
  MalformedBytes,
  unpackArray,
  type Wire,
  wireString,
} from "../../../storage/encoding/wire.ts";
import { PERIOD_UNITS } from "../../../storage/periods/periods.ts";
import {
  decodeBoolean,
  decodeChoice,
  decodeOverrideSettings,
  decodePatch,
  decodePolicyName,
  decodePolicySettings,
  decodeSubject,
  encodeOverrideSettings,
  encodePatch,
  encodePolicySettings,
  wireParts,
} from "../../../storage/rules/codec.ts";
import { fullSubjectProblem, nextStamp } from "../../../storage/rules/rules.ts";
import {
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../../storage/transaction/definition.ts";
import { done, refused, type Transaction } from "../../../storage/transaction/transaction.ts";
import type { Outcome } from "../../../types.ts";
import { utf8Bytes } from "../../../validate.ts";
import { RESOLVED_ANCHOR, RESOLVED_ANCHOR_BYTES } from "../../billing/proposal-codec.ts";
import { catchUpSubject } from "../../plans/assignments.ts";
import type { PutOverride, RuleResult } from "../../plans/override-changes.ts";
import { decideRuleChange, type PutPolicy } from "../rule-changes.ts";

const POLICY_TAG = 19;
const OVERRIDE_TAG = 20;
const EXTENDED_POLICY_TAG = 33;
const EXTENDED_OVERRIDE_TAG = 34;
const RESOLVED_OVERRIDE_TAG = 40;
const RESTORED_OVERRIDE_TAG = 46;
/** An upper bound for the encoded size of a policy's name and settings, or of an override without its subject. */
const SETTINGS_BYTES = 390;
/** Likewise for the names of a policy's labels, which an operation can have three times. */
const LABELS_BYTES = 540;

function isExtended(operation: PutPolicy | PutOverride): boolean {
  if (operation.kind === "policy" && operation.settings?.algorithm === "concurrent") return true;
  const option =
    operation.kind === "policy"
      ? (operation.adopts ?? operation.settings?.subjects ?? operation.settings?.notifyAt)
      : (operation.newPeriod ?? operation.address);
  return (operation.patch ?? operation.requested ?? option) !== undefined;
}

function settingsBytes(operation: PutPolicy | PutOverride): number {
  return isExtended(operation) ? 2 * SETTINGS_BYTES : SETTINGS_BYTES;
}

function hasLabels({ settings, requested, patch = {} }: PutPolicy): boolean {
  return (settings?.labels ?? requested?.labels) !== undefined || "labels" in patch;
}

export const POLICY: Definition<PutPolicy> = {
  tags: [POLICY_TAG, EXTENDED_POLICY_TAG],
  bytes: (operation) => settingsBytes(operation) + (hasLabels(operation) ? LABELS_BYTES : 0),
  textProblem: () => undefined,
  ...tupleCodec<PutPolicy>(
    (operation) => {
      const { name, mayCreate, settings, patch, adopts, requested } = operation;
      const tag = isExtended(operation) ? EXTENDED_POLICY_TAG : POLICY_TAG;
      return [
        tag,
        name,
        mayCreate,
        settings && encodePolicySettings(settings),
        patch && encodePatch(patch),
        adopts,
        requested && encodePolicySettings(requested),
      ];
    },
    ([tag, name, mayCreate, settings, patch, adopts, requested]) => ({
      kind: "policy",
      name: decodePolicyName(name),
      mayCreate: decodeBoolean(mayCreate),
      settings: decodeOptional(settings, decodePolicySettings),
      ...(tag !== POLICY_TAG && isSet(patch) && { patch: decodePatch(patch, "policy") }),
      ...(tag !== POLICY_TAG && adopts === true && { adopts }),
      ...(tag !== POLICY_TAG && isSet(requested) && { requested: decodePolicySettings(requested) }),
    }),
  ),
  fingerprint: ({ name, settings, patch, requested = settings }) => [
    patch === undefined ? "policy" : "patch policy",
    name,
    ...wireParts(patch === undefined ? requested && encodePolicySettings(requested) : encodePatch(patch)),
  ],
  ...NO_KEYS,
  needs: ({ name }) => [{ permission: "policies", start: `${name}:` }],
  apply: applyRuleChange,
};

export const OVERRIDE: Definition<PutOverride> = {
  tags: [OVERRIDE_TAG, EXTENDED_OVERRIDE_TAG, RESOLVED_OVERRIDE_TAG, RESTORED_OVERRIDE_TAG],
  bytes: (operation) =>
    settingsBytes(operation) +
    (operation.resolved ? RESOLVED_ANCHOR_BYTES : 0) +
    utf8Bytes(operation.subject + (operation.address ?? "") + (operation.settings?.fullSubject ?? "")),
  textProblem: ({ policy, subject, settings }) =>
    fullSubjectProblem("an override", settings?.fullSubject) ?? badKey({ key: `${policy}:${subject}` }),
  ...tupleCodec(encodeOverride, decodeOverride),
  fingerprint: ({ address, requested, ...operation }) => {
    const given = requested && { settings: { ...requested, fullSubject: operation.settings?.fullSubject } };
    const [, , , settings, patch, newPeriod] = encodeOverride({ ...operation, ...given });
    const rest = isExtended(operation) ? wireParts([patch, newPeriod]) : [];
    return ["override", operation.policy, address ?? operation.subject, ...wireParts(settings), ...rest];
  },
  ...NO_KEYS,
  addsRows: ({ settings }) => settings !== undefined,
  needs: ({ policy, subject }) => [{ permission: "customers", start: `${policy}:${subject}:` }],
  apply: applyRuleChange,
};

function chooseOverrideTag(operation: PutOverride): number {
  if (operation.deletedUnit !== undefined) return RESTORED_OVERRIDE_TAG;
  if (operation.resolved !== undefined) return RESOLVED_OVERRIDE_TAG;
  return isExtended(operation) ? EXTENDED_OVERRIDE_TAG : OVERRIDE_TAG;
}

function encodeOverride(operation: PutOverride): readonly Wire[] {
  const { policy, subject, settings, patch, newPeriod, address, resolved, requested } = operation;
  return [
    chooseOverrideTag(operation),
    policy,
    wireString(subject),
    settings && encodeOverrideSettings(settings),
    patch && encodePatch(patch),
    newPeriod,
    address,
    resolved && RESOLVED_ANCHOR.encode(resolved),
    requested && encodeOverrideSettings({ ...requested, fullSubject: undefined }),
    operation.deletedUnit && PERIOD_UNITS.indexOf(operation.deletedUnit),
  ];
}

function decodeOverride([tag, policy, subject, settings, ...rest]: readonly unknown[]): PutOverride {
  const [patch, newPeriod, address, resolved, requested, unit] = tag === OVERRIDE_TAG ? [] : rest;
  const operation: PutOverride = {
    kind: "override",
    policy: decodePolicyName(policy),
    subject: decodeSubject(subject),
    settings: decodeOptional(settings, decodeOverrideSettings),
    ...(isSet(patch) && { patch: decodePatch(patch, "override") }),
    ...(isSet(newPeriod) && { newPeriod: decodeMs(newPeriod) }),
    ...(isSet(address) && { address: decodeSubject(address) }),
    ...(tag === RESOLVED_OVERRIDE_TAG && { resolved: RESOLVED_ANCHOR.decode(resolved) }),
    ...(isSet(requested) && { requested: decodeOverrideSettings(requested) }),
    ...(tag === RESTORED_OVERRIDE_TAG && { deletedUnit: decodeChoice(unit, PERIOD_UNITS) }),
  };
  if (isSet(newPeriod) && tag === RESTORED_OVERRIDE_TAG)
    throw new MalformedBytes("a deleted policy starts no period");
  if (isSet(newPeriod) && !isSet((operation.patch ?? operation.settings)?.anchor))
    throw new MalformedBytes("a new period needs an anchor");
  return operation;
}

function applyRuleChange(transaction: Transaction, operation: PutPolicy | PutOverride): Outcome {
  const { workingSet, totals, behavior } = transaction;
  if (operation.kind === "override") catchUpSubject(transaction, operation);
  const decision = decideRuleChange(workingSet, nextStamp(totals), operation, behavior);
  if ("code" in decision) return refused(decision);
  decision.store(transaction);
  return behavior.reportsRuleChanges ? toRuleOutcome(decision) : done([]);
}

export function toRuleOutcome({ overrides, startsPeriod, before, after }: RuleResult): Outcome {
  const settings = [before, after].map(
    (one) =>
      one &&
      ("algorithm" in one
        ? encodePolicySettings(one)
        : encodeOverrideSettings({ ...one, fullSubject: undefined })),
  );
  return encodedOutcome([overrides, startsPeriod, ...settings]);
}

export function decodeRuleResult({ kind }: PutPolicy | PutOverride, encoded: Uint8Array): RuleResult {
  const [overrides, startsPeriod, ...settings] = unpackArray(encoded);
  const decode = kind === "policy" ? decodePolicySettings : decodeOverrideSettings;
  const [before, after] = settings.map((one) => decodeOptional<RuleResult["after"]>(one, decode));
  return { before, after, overrides: decodeCount(overrides), startsPeriod: decodeBoolean(startsPeriod) };
}
