/**
 * A record of the history of changes:
 *
 *     [time, kind, by?, policies, subject?, before?, after?, asOf?, reason?, name?, newPeriod?, subjects?, isOutdated?]
 *
 * `before` and `after` use the encodings of their own tables, which every later release must read anyway.
 */

import { CHANGE_KINDS, type ChangeKind, defined } from "../../../base/index.ts";
import { COUNT, type Field, FLAG, list, optional, TEXT, tuple } from "../../storage/encoding/tuple.ts";
import type { Wire } from "../../storage/encoding/wire.ts";
import {
  decodeOverrideSettings,
  decodePolicySettings,
  encodeOverrideSettings,
  encodePolicySettings,
  SHOWN_BUDGET,
} from "../../storage/rules/codec.ts";
import { ASSIGNMENT_RESULT, decodePlanLimits, encodePlanLimits } from "../../storage/rules/plan-codec.ts";
import type { Assignment, PlanLimits } from "../../storage/rules/plan-types.ts";
import type { BudgetSettings, OverrideSettings, PolicySettings } from "../../storage/rules/types.ts";
import type { Author } from "../../types.ts";
import { GRANT_ROW } from "../books/codec.ts";
import type { Grant } from "../books/types.ts";

/** Decimal text, because a reset's offset can take `used` beyond 64 bits. */
const AMOUNT: Field<bigint> = { encode: String, decode: (value) => BigInt(TEXT.decode(value)) };

/** The type of `before` and `after` in each kind of change. A setting is JSON text (see settings.ts). */
interface Values {
  policy: PolicySettings;
  plan: PlanLimits;
  override: OverrideSettings;
  assignment: Assignment;
  grant: Grant;
  void: Grant;
  reset: { readonly used: bigint; readonly blockedUntil?: number | undefined };
  erasure: { readonly isForced?: true | undefined };
  appliedExpiry: {
    readonly updated: number;
    readonly removed: number;
    readonly dropped?: number | undefined;
  };
  token: string;
  access: string;
  webhook: string;
  databases: string;
  resume: string;
  rebill: Readonly<Record<"included" | "granted" | "overage", bigint>>;
  budget: BudgetSettings;
}

export type ChangedValue<Kind extends ChangeKind> = Values[Kind];

const FIELDS: { readonly [Kind in ChangeKind]: Field<ChangedValue<Kind>> } = {
  policy: { encode: encodePolicySettings, decode: decodePolicySettings },
  plan: { encode: encodePlanLimits, decode: decodePlanLimits },
  override: {
    encode: (settings) => encodeOverrideSettings({ ...settings, fullSubject: undefined }),
    decode: decodeOverrideSettings,
  },
  assignment: ASSIGNMENT_RESULT,
  grant: GRANT_ROW,
  void: GRANT_ROW,
  reset: tuple<Values["reset"]>({ used: AMOUNT, blockedUntil: optional(COUNT) }),
  erasure: tuple<Values["erasure"]>({ isForced: FLAG }),
  appliedExpiry: tuple<Values["appliedExpiry"]>({ updated: COUNT, removed: COUNT, dropped: optional(COUNT) }),
  token: TEXT,
  access: TEXT,
  webhook: TEXT,
  databases: TEXT,
  resume: TEXT,
  rebill: tuple<Values["rebill"]>({ included: AMOUNT, granted: AMOUNT, overage: AMOUNT }),
  budget: SHOWN_BUDGET,
};

interface Change<Kind, Value> {
  readonly kind: Kind;
  /** The policies that the change concerns. They decide who may read the record. */
  readonly policies: readonly string[];
  /** Escaped. An erasure of this subject removes the record. */
  readonly subject?: string | undefined;
  /** The name of a plan, a token, a webhook, a period or a budget. */
  readonly name?: string | undefined;
  /** Undefined if the change has created the value. */
  readonly before?: Value | undefined;
  /** Undefined if the change has deleted the value. */
  readonly after?: Value | undefined;
  /** The time from which a dated change applies, ms since 1970. */
  readonly asOf?: number | undefined;
  readonly newPeriod?: true | undefined;
  /** The number of a plan's subjects, or of the overrides that were deleted with a policy. */
  readonly subjects?: number | undefined;
  /** A later request had arrived first, so `before` and `after` describe the time `asOf`. */
  readonly isOutdated?: true | undefined;
}

export type NewChange<Kind extends ChangeKind> = Change<Kind, ChangedValue<Kind>>;

export interface ChangeRecord extends Change<ChangeKind, Wire>, Author {
  /** The cluster time of the change's log entry, ms since 1970. */
  readonly time: number;
}

const ENCODED: Field<Wire> = { encode: (value) => value, decode: (value) => (value ?? undefined) as Wire };

export const CHANGE_RECORD: Field<ChangeRecord> = tuple<ChangeRecord>({
  time: COUNT,
  kind: {
    encode: (kind) => CHANGE_KINDS.indexOf(kind),
    decode: (position) => defined(CHANGE_KINDS[COUNT.decode(position)], "changes: a record's kind is known"),
  },
  by: optional(TEXT),
  policies: list(TEXT),
  subject: optional(TEXT),
  before: ENCODED,
  after: ENCODED,
  asOf: optional(COUNT),
  reason: optional(TEXT),
  name: optional(TEXT),
  newPeriod: FLAG,
  subjects: optional(COUNT),
  isOutdated: FLAG,
});

export function encodeChangedValue<Kind extends ChangeKind>(
  kind: Kind,
  value: ChangedValue<Kind> | undefined,
): Wire {
  return value === undefined ? undefined : FIELDS[kind].encode(value);
}

export function decodeChangedValue<Kind extends ChangeKind>(kind: Kind, value: Wire): ChangedValue<Kind> {
  return FIELDS[kind].decode(value);
}
