/**
 * Changes or deletes a policy, or the override of one subject. Both keep every counter.
 *
 *     [19, name, mayCreate, policy?]
 *     [20, policy, subject, override?]
 */

import { LIMITER_VERSION } from "../../base/index.ts";
import { done, refused, type Transaction } from "../apply/transaction.ts";
import { decodeOptional, wireString } from "../encoding/wire.ts";
import { withClosing } from "../limiter/closing.ts";
import {
  decodeBoolean,
  decodeOverrideSettings,
  decodePolicySettings,
  encodeOverrideSettings,
  encodePolicySettings,
  wireParts,
} from "../limiter/codec.ts";
import { NO_POLICY, overrideConflict, policyConflict, withCalendar } from "../limiter/rules.ts";
import { scheduleCleanup } from "../limiter/states.ts";
import type { Calendar, CalendarChange, OverrideSettings, PolicySettings } from "../limiter/types.ts";
import { hasLoneSurrogate, utf8Bytes } from "../proposal/validate.ts";
import type { OpenTotals, Outcome } from "../types.ts";
import { RULES } from "../working-set/rule-rows.ts";
import { type Definition, NO_KEYS, tupleCodec } from "./definition.ts";
import { badKey } from "./fields.ts";
import { decodePolicyName, decodeSubject } from "./limit.ts";

export interface PutPolicy {
  readonly kind: "policy";
  readonly name: string;
  /** Undefined deletes the policy and its overrides. */
  readonly settings: PolicySettings | undefined;
  /** See `policyConflict`. This is not part of the fingerprint, because it may differ when a request is retried. */
  readonly mayCreate: boolean;
}

export interface PutOverride {
  readonly kind: "override";
  readonly policy: string;
  readonly subject: string;
  /** Undefined deletes the override. */
  readonly settings: OverrideSettings | undefined;
}

const POLICY_TAG = 19;
const OVERRIDE_TAG = 20;
/** An upper bound for the encoded size of a policy's name and settings, or of an override without its subject. */
const SETTINGS_BYTES = 360;
const FULL_SUBJECT_BYTES_MAX = 16_384;

export const POLICY: Definition<PutPolicy> = {
  tags: [POLICY_TAG],
  version: () => LIMITER_VERSION,
  bytes: () => SETTINGS_BYTES,
  textProblem: () => undefined,
  ...tupleCodec<PutPolicy>(
    ({ name, mayCreate, settings }) => [
      POLICY_TAG,
      name,
      mayCreate,
      settings && encodePolicySettings(settings),
    ],
    ([, name, mayCreate, settings]) => ({
      kind: "policy",
      name: decodePolicyName(name),
      mayCreate: decodeBoolean(mayCreate),
      settings: decodeOptional(settings, decodePolicySettings),
    }),
  ),
  fingerprint: ({ name, settings }) => [
    "policy",
    name,
    ...wireParts(settings && encodePolicySettings(settings)),
  ],
  ...NO_KEYS,
  needs: ({ name }) => [{ permission: "policies", start: `${name}:` }],
  apply: applyPolicy,
};

export const OVERRIDE: Definition<PutOverride> = {
  tags: [OVERRIDE_TAG],
  version: () => LIMITER_VERSION,
  bytes: ({ subject, settings }) => SETTINGS_BYTES + utf8Bytes(subject + (settings?.fullSubject ?? "")),
  textProblem({ policy, subject, settings: { fullSubject = "" } = {} }) {
    const isValid = !hasLoneSurrogate(fullSubject) && utf8Bytes(fullSubject) <= FULL_SUBJECT_BYTES_MAX;
    if (isValid) return badKey({ key: `${policy}:${subject}` });
    return `the subject of an override must be valid Unicode of at most ${FULL_SUBJECT_BYTES_MAX} bytes`;
  },
  ...tupleCodec<PutOverride>(
    ({ policy, subject, settings }) => [
      OVERRIDE_TAG,
      policy,
      wireString(subject),
      settings && encodeOverrideSettings(settings),
    ],
    ([, policy, subject, settings]) => ({
      kind: "override",
      policy: decodePolicyName(policy),
      subject: decodeSubject(subject),
      settings: decodeOptional(settings, decodeOverrideSettings),
    }),
  ),
  fingerprint: ({ policy, subject, settings }) => [
    "override",
    policy,
    subject,
    ...wireParts(settings && encodeOverrideSettings(settings)),
  ],
  ...NO_KEYS,
  addsRows: ({ settings }) => settings !== undefined,
  needs: ({ policy, subject }) => [{ permission: "policies", start: `${policy}:${subject}:` }],
  apply: applyOverride,
};

function nextChange({ totals }: Transaction, { zone, anchor }: Calendar): CalendarChange {
  return { since: totals.time, serial: (totals.ruleChanges ?? 0) + 1, zone, anchor };
}

function applyPolicy(transaction: Transaction, { name, settings, mayCreate }: PutPolicy): Outcome {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const before = rules.policy(name);
  if (settings === undefined) {
    if (before === undefined) return done([]);
    rules.putPolicy(totals, name, undefined);
    countClosing(totals, before.settings, undefined);
    if (before.overrides > 0 || before.hasSubjectCalendars) scheduleCleanup(transaction, before);
    return done([]);
  }
  const conflict = policyConflict(
    { before, policies: rules.policyCount, time: totals.time },
    { settings, mayCreate },
  );
  if (conflict !== undefined) return refused(conflict);
  const change = nextChange(transaction, settings);
  const calendars = before === undefined ? [change] : withCalendar(before.calendars, change);
  if ("code" in calendars) return refused(calendars);
  const { id = change.serial, overrides = 0, hasSubjectCalendars = false } = before ?? {};
  const closings = withClosing(before?.closings ?? [], settings, totals.time);
  rules.putPolicy(totals, name, { name, id, settings, calendars, overrides, hasSubjectCalendars, closings });
  countClosing(totals, before?.settings, settings);
  totals.ruleChanges = change.serial;
  return done([]);
}

function countClosing(totals: OpenTotals, before?: PolicySettings, after?: PolicySettings): void {
  const change = Number(after?.lateMs !== undefined) - Number(before?.lateMs !== undefined);
  if (change !== 0) totals.closingPolicies = (totals.closingPolicies ?? 0) + change;
}

function applyOverride(transaction: Transaction, { policy: name, subject, settings }: PutOverride): Outcome {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const policy = rules.policy(name);
  if (policy === undefined) return refused(NO_POLICY);
  const conflict = settings && overrideConflict(policy, settings);
  if (conflict !== undefined) return refused(conflict);
  const before = rules.override(policy, subject);
  const change = nextChange(transaction, settings ?? {});
  const calendars = withCalendar(before?.calendars ?? [], change);
  if ("code" in calendars) return refused(calendars);
  const isEmpty = settings === undefined && calendars.length === 0;
  rules.putOverride(totals, { policy, subject }, isEmpty ? undefined : { settings, calendars });
  rules.putPolicy(totals, name, {
    ...policy,
    overrides: policy.overrides + Number(settings !== undefined) - Number(before?.settings !== undefined),
    hasSubjectCalendars: policy.hasSubjectCalendars || calendars.length > 0,
  });
  totals.ruleChanges = change.serial;
  return done([]);
}
