/** Describes a record of the history. `before` and `after` have the fields of the route that reads the same thing. */

import type { ChangeKind } from "../../../base/index.ts";
import type { ResponseBody } from "../../../node/schemas/index.ts";
import { describeSubject } from "../../../node/service/index.ts";
import {
  type ChangedValue,
  decodeChangedValue,
  type ListedChange,
  type RecordedSetting,
} from "../../../state-machine/index.ts";
import { describeSettings } from "../../request/rules.ts";
import { formatTimestamp } from "../../steps/response-bodies.ts";
import { describeGrant } from "../credits/grant-body.ts";
import { describeLimits } from "../plans/plans.ts";
import { describeAssignment } from "../plans/steps.ts";

type Values = ResponseBody<"ChangedValues">;

const DESCRIBE: { readonly [Kind in ChangeKind]: (value: ChangedValue<Kind>, time: number) => Values } = {
  policy: describeSettings,
  plan: (limits) => ({ limits: describeLimits(limits) }),
  override: describeSettings,
  assignment: describeAssignment,
  grant: describeGrant,
  void: describeGrant,
  reset: ({ used, blockedUntil }) => ({ used, blockedUntil: formatOptionalTime(blockedUntil) }),
  erasure: ({ isForced = false }) => ({ forced: isForced }),
  appliedExpiry: (counts) => counts,
  token: describeSetting,
  access: describeSetting,
  webhook: describeSetting,
  databases: describeSetting,
  resume: describeSetting,
  rebill: (amounts) => amounts,
  budget: describeSettings,
};

function describeSetting(text: string): Values {
  const { ends, previousSecretUntil, ...fields }: RecordedSetting = JSON.parse(text);
  return {
    ...fields,
    expiresAt: formatOptionalTime(ends),
    previousSecretUntil: formatOptionalTime(previousSecretUntil),
  };
}

function formatOptionalTime(time: number | undefined): string | undefined {
  return time === undefined ? undefined : formatTimestamp(time);
}

function describeValue<Kind extends ChangeKind>(
  kind: Kind,
  value: ListedChange["before"],
  time: number,
): Values | null {
  return value === undefined ? null : DESCRIBE[kind](decodeChangedValue(kind, value), time);
}

export function describeChange(record: ListedChange): ResponseBody<"ChangeRecord"> {
  const { kind, time, subject } = record;
  return {
    id: record.serial,
    at: formatTimestamp(time),
    by: record.by ?? null,
    reason: record.reason,
    kind,
    policies: record.policies,
    ...(subject !== undefined && describeSubject(subject)),
    name: record.name,
    before: describeValue(kind, record.before, time),
    after: describeValue(kind, record.after, time),
    asOf: formatOptionalTime(record.asOf),
    outdated: record.isOutdated,
    newPeriod: record.newPeriod,
    subjects: record.subjects,
  };
}
