/**
 * Policies and overrides, as MessagePack. The policies form one set, and are all in memory from their first use. The
 * overrides of each lineage form another.
 *
 *     policy    [id, settings, [calendar ...], overrides, hasSubjectCalendars, [closing ...], past?, plans?, hasGrants?, replanned?, erased?, hasBudgets?, [listing ...]?, hasEstimates?]   see rules/codec.ts for the settings
 *     override  [[calendar ...], settings?, newPeriod?, policy?, assignedZone?, assignedAnchor?]   the ID of the policy, unless it is the lineage
 */

import { compareKeys } from "../../keys.ts";
import { COUNT, list, optional, TEXT, tuple } from "../encoding/tuple.ts";
import * as wire from "../encoding/wire.ts";
import { PERIOD_UNITS, type PeriodUnit } from "../periods/periods.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";
import {
  decodeBoolean,
  decodeOverrideSettings,
  decodePolicySettings,
  encodeOverrideSettings,
  encodePolicySettings,
} from "./codec.ts";
import { lineageSet, readPast } from "./past.ts";
import { POLICIES_MAX } from "./rules.ts";
import type {
  CalendarChange,
  Closing,
  Listing,
  Milestone,
  Override,
  OverrideSettings,
  Policy,
  PolicyPast,
  Stamp,
} from "./types.ts";

export const RULES: PackedTable<RuleRows> = packedTable(
  "rules",
  "rule",
  (table, stored) => new RuleRows(table, stored),
);

const POLICY_SET = "policies";
const DELETED_SET = "deleted";
/** Begins the ID of an override, because a subject can be empty and an ID cannot. */
const SUBJECT_MARK = ":";

export function mayHaveOverrideRows({ overrides, hasSubjectCalendars, past }: Policy): boolean {
  return overrides > 0 || hasSubjectCalendars || Boolean(past?.adoptions.length);
}

export interface OverridePage {
  /** Sorted by subject. A page can be short, or even empty, and still have a next page. */
  readonly overrides: readonly { readonly subject: string; readonly settings: OverrideSettings }[];
  /** The subject after which the next page begins. */
  readonly next: string | undefined;
}

export class RuleRows extends PackedRows {
  #policies: Map<string, Policy> | undefined;

  get policyCount(): number {
    return this.#loaded().size;
  }

  policy(name: string): Policy | undefined {
    return this.#loaded().get(name);
  }

  policies(): Policy[] {
    return [...this.#loaded().values()].sort((a, b) => compareKeys(a.name, b.name));
  }

  override(policy: Policy, subject: string): Override | undefined {
    if (!mayHaveOverrideRows(policy)) return undefined;
    const values = this.get(lineageSet(policy), SUBJECT_MARK + subject);
    return values && decodeOverride(policy, values);
  }

  overrides(policy: Policy, after: string | undefined, limit: number): OverridePage {
    const rows = this.page(lineageSet(policy), after === undefined ? "" : SUBJECT_MARK + after, limit + 1);
    const overrides = rows.slice(0, limit).flatMap(({ id, values }) => {
      const { settings } = decodeOverride(policy, values);
      return settings === undefined ? [] : [{ subject: id.slice(SUBJECT_MARK.length), settings }];
    });
    return {
      overrides,
      next: rows.length > limit ? rows[limit - 1]?.id.slice(SUBJECT_MARK.length) : undefined,
    };
  }

  /** @param policy - undefined deletes the policy. */
  putPolicy(totals: Digest, name: string, policy: Policy | undefined): void {
    if (policy === undefined) this.#loaded().delete(name);
    else this.#loaded().set(name, policy);
    this.replace(totals, POLICY_SET, name, policy && encodePolicy(policy));
  }

  /** @param override - undefined deletes the row. */
  putOverride(
    totals: Digest,
    { policy, subject }: { readonly policy: Policy; readonly subject: string },
    override: Override | undefined,
  ): void {
    this.replace(
      totals,
      lineageSet(policy),
      SUBJECT_MARK + subject,
      override && encodeOverride(policy, override),
    );
  }

  /** Returns a deleted policy with periods, which a new policy of its name and unit can adopt. */
  deletedPolicy(name: string, unit: PeriodUnit): Policy | undefined {
    const values = this.get(DELETED_SET, `${name} ${unit}`);
    return values && decodePolicy(name, values);
  }

  *deletedPolicies(): Generator<Policy> {
    for (let after: string | undefined = ""; after !== undefined;) {
      const rows = this.page(DELETED_SET, after, POLICIES_MAX);
      for (const { id, values } of rows) yield decodePolicy(id.slice(0, id.lastIndexOf(" ")), values);
      after = rows[POLICIES_MAX - 1]?.id;
    }
  }

  putDeletedPolicy(totals: Digest, policy: Policy): void {
    this.replace(totals, DELETED_SET, `${policy.name} ${policy.settings.unit}`, encodePolicy(policy));
  }

  removeDeletedPolicy(totals: Digest, { name, settings }: Policy): void {
    this.replace(totals, DELETED_SET, `${name} ${settings.unit}`, undefined);
  }

  /** Returns the latest policy of a lineage, even if it is deleted. */
  lineage(name: string, lineage: number): Policy | undefined {
    const matches = (policy?: Policy): boolean =>
      policy !== undefined && readPast(policy).lineage === lineage;
    const live = this.policy(name);
    return matches(live) ? live : PERIOD_UNITS.map((unit) => this.deletedPolicy(name, unit)).find(matches);
  }

  #loaded(): Map<string, Policy> {
    this.#policies ??= new Map(
      this.page(POLICY_SET, "", POLICIES_MAX).map(({ id, values }) => [id, decodePolicy(id, values)]),
    );
    return this.#policies;
  }
}

const CALENDARS = list(
  tuple<CalendarChange>({ since: COUNT, serial: COUNT, zone: optional(TEXT), anchor: optional(TEXT) }),
);
const CLOSINGS = list(
  tuple<Closing>({
    since: COUNT,
    lateMs: optional(COUNT),
    keepMs: optional(COUNT),
    keepEventsMs: optional(COUNT),
  }),
);
const STAMP = tuple<Stamp>({ since: COUNT, serial: COUNT });
const LISTINGS = list(tuple<Listing>({ name: TEXT, since: COUNT }));
const MILESTONES = list(tuple<Milestone>({ serial: COUNT, time: COUNT }));
const PAST = tuple<PolicyPast>({
  resets: MILESTONES,
  adoptions: MILESTONES,
  lineage: COUNT,
  legacyUntil: COUNT,
  removedUntil: COUNT,
  firstExpired: COUNT,
  lastExpired: COUNT,
  maxChangedAt: COUNT,
});

function encodePolicy(policy: Policy): wire.Wire {
  const { id, settings, overrides, hasSubjectCalendars } = policy;
  const calendars = CALENDARS.encode(policy.calendars);
  const closings = CLOSINGS.encode(policy.closings);
  const rest = wire.wireTuple([
    policy.past && PAST.encode(policy.past),
    policy.plans,
    policy.hasGrants,
    policy.replanned && STAMP.encode(policy.replanned),
    policy.erased,
    policy.hasBudgets,
    policy.listings && LISTINGS.encode(policy.listings),
    policy.hasEstimates,
  ]);
  return [id, encodePolicySettings(settings), calendars, overrides, hasSubjectCalendars, closings, ...rest];
}

function decodePolicy(name: string, [bytes]: [Uint8Array]): Policy {
  const [
    id,
    settings,
    calendars,
    overrides,
    hasSubjectCalendars,
    closings,
    past,
    plans,
    hasGrants,
    replanned,
    erased,
    hasBudgets,
    listings,
    hasEstimates,
  ] = wire.unpackArray(bytes);
  return {
    name,
    id: wire.decodeCount(id),
    settings: decodePolicySettings(settings),
    calendars: CALENDARS.decode(calendars),
    overrides: wire.decodeCount(overrides),
    hasSubjectCalendars: decodeBoolean(hasSubjectCalendars),
    closings: CLOSINGS.decode(closings),
    ...(wire.isSet(past) && { past: PAST.decode(past) }),
    ...(wire.isSet(plans) && { plans: wire.decodeCount(plans) }),
    ...(hasGrants === true && { hasGrants }),
    ...(wire.isSet(replanned) && { replanned: STAMP.decode(replanned) }),
    ...(wire.isSet(erased) && { erased: wire.decodeCount(erased) }),
    ...(hasBudgets === true && { hasBudgets }),
    ...(wire.isSet(listings) && { listings: LISTINGS.decode(listings) }),
    ...(hasEstimates === true && { hasEstimates }),
  };
}

function encodeOverride(
  { id, past }: Policy,
  { settings, calendars, newPeriod, assigned }: Override,
): wire.Wire {
  return wire.wireTuple([
    CALENDARS.encode(calendars),
    settings && encodeOverrideSettings(settings),
    newPeriod,
    past?.adoptions.length ? id : undefined,
    assigned?.zone,
    assigned?.anchor,
  ]);
}

/** A row from before an adoption reads as an override that was deleted then. */
function decodeOverride({ past }: Policy, [bytes]: [Uint8Array]): Override {
  const [history, settings, newPeriod, policyId, ...assigned] = wire.unpackArray(bytes);
  const [zone, anchor] = assigned.map((field) => wire.decodeOptional(field, wire.decodeString));
  const calendars = [...CALENDARS.decode(history)];
  const stored = {
    settings: wire.decodeOptional(settings, decodeOverrideSettings),
    calendars,
    ...(wire.isSet(newPeriod) && { newPeriod: wire.decodeCount(newPeriod) }),
    ...(assigned.length > 0 && { assigned: { zone, anchor } }),
  };
  const adoption = past?.adoptions.find(({ serial }) => serial > wire.decodeCount(policyId ?? 0));
  if (adoption === undefined) return stored;
  const last = calendars.at(-1);
  if ((last?.zone ?? last?.anchor) !== undefined)
    calendars.push({ since: adoption.time, serial: adoption.serial });
  return { ...stored, settings: undefined, assigned: undefined, endedMax: stored.settings?.max };
}
