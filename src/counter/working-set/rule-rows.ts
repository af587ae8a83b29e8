/**
 * Policies and overrides, as MessagePack. The policies form one set, and are all in memory from their first use. The
 * overrides of each policy form another.
 *
 *     policy    [id, settings, [calendar ...], overrides, hasSubjectCalendars]      see limiter/codec.ts for the settings
 *     override  [[calendar ...], settings?]
 *     calendar  [since, serial, zone?, anchor?]
 */

import { crc32c, digestAdd, digestRemove, hash52 } from "../../base/index.ts";
import { compareKeys } from "../key-order.ts";
import {
  decodeBoolean,
  decodeOverrideSettings,
  decodePolicySettings,
  encodeOverrideSettings,
  encodePolicySettings,
} from "../limiter/codec.ts";
import { POLICIES_MAX } from "../limiter/rules.ts";
import type { CalendarChange, Override, OverrideSettings, Policy } from "../limiter/types.ts";
import type { OpenTotals } from "../types.ts";
import * as wire from "../wire.ts";
import { WireWriter } from "../wire-writer.ts";
import { KeyedRows, type KeyedTable, keyedTable } from "./keyed-rows.ts";
import type { StoredRows } from "./table.ts";

type Values = [Uint8Array];
type Digest = Pick<OpenTotals, "digest">;

/** The memory of a `Uint8Array`, apart from its bytes. */
const ARRAY_BYTES = 200;

const ROWS: KeyedTable<Values> = keyedTable<Values>({
  name: "rules",
  format: 4,
  schema: `CREATE TABLE rules (
    key TEXT NOT NULL, member TEXT NOT NULL, rule BLOB NOT NULL, hash INTEGER NOT NULL, PRIMARY KEY (key, member)
  ) STRICT, WITHOUT ROWID;`,
  columns: ["key", "member", "rule"],
  decodeValues: ([rule]) => (rule instanceof Uint8Array ? [rule] : undefined),
  valueBytes: ([rule]) => ARRAY_BYTES + rule.length,
  hash: ({ set, id, values: [rule] }) => hash52(["rules", set, id, rule.length, crc32c(rule)]),
});

export const RULES: Omit<KeyedTable<Values>, "open"> & { open(stored: StoredRows): RuleRows } = {
  ...ROWS,
  open: (stored) => new RuleRows(RULES, stored),
};

const POLICY_SET = "policies";
/** Begins the ID of an override, because a subject can be empty and an ID cannot. */
const SUBJECT_MARK = ":";

export function overrideSet({ name, id }: Policy): string {
  return `${name}:${id}`;
}

export interface OverridePage {
  /** Sorted by subject. A page can be short, or even empty, and still have a next page. */
  readonly overrides: readonly { readonly subject: string; readonly settings: OverrideSettings }[];
  /** The subject after which the next page begins. */
  readonly next: string | undefined;
}

const scratch = new WireWriter();

export class RuleRows extends KeyedRows<Values> {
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
    if (policy.overrides === 0 && !policy.hasSubjectCalendars) return undefined;
    const values = this.get(overrideSet(policy), SUBJECT_MARK + subject);
    return values && decodeOverride(values);
  }

  overrides(policy: Policy, after: string | undefined, limit: number): OverridePage {
    const rows = this.page(overrideSet(policy), after === undefined ? "" : SUBJECT_MARK + after, limit + 1);
    const overrides = rows.slice(0, limit).flatMap(({ id, values }) => {
      const { settings } = decodeOverride(values);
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
    this.#replace(totals, POLICY_SET, name, policy && encodePolicy(policy));
  }

  /** @param override - undefined deletes the row. */
  putOverride(
    totals: Digest,
    { policy, subject }: { readonly policy: Policy; readonly subject: string },
    override: Override | undefined,
  ): void {
    this.#replace(totals, overrideSet(policy), SUBJECT_MARK + subject, override && encodeOverride(override));
  }

  /** Removes at most `limit` rows of a set. Returns the number removed. */
  removeOverrides(totals: Digest, set: string, limit: number): number {
    return this.deleteLowest(set, limit, (id, values) => {
      totals.digest = digestRemove(totals.digest, ROWS.hash({ set, id, values }));
    });
  }

  #replace(totals: Digest, set: string, id: string, fields: wire.Wire): void {
    const before = this.get(set, id);
    if (before !== undefined) {
      totals.digest = digestRemove(totals.digest, ROWS.hash({ set, id, values: before }));
      if (fields === undefined) this.delete(set, id);
    }
    if (fields === undefined) return;
    scratch.clear();
    scratch.value(fields);
    const bytes = scratch.take();
    this.add(set, id, bytes);
    totals.digest = digestAdd(totals.digest, ROWS.hash({ set, id, values: [bytes] }));
  }

  #loaded(): Map<string, Policy> {
    this.#policies ??= new Map(
      this.page(POLICY_SET, "", POLICIES_MAX).map(({ id, values }) => [id, decodePolicy(id, values)]),
    );
    return this.#policies;
  }
}

function encodePolicy({ id, settings, calendars, overrides, hasSubjectCalendars }: Policy): wire.Wire {
  return [id, encodePolicySettings(settings), calendars.map(encodeCalendar), overrides, hasSubjectCalendars];
}

function decodePolicy(name: string, [bytes]: Values): Policy {
  const [id, settings, calendars, overrides, hasSubjectCalendars] = wire.unpackArray(bytes);
  return {
    name,
    id: wire.decodeCount(id),
    settings: decodePolicySettings(settings),
    calendars: wire.decodeArray(calendars).map(decodeCalendar),
    overrides: wire.decodeCount(overrides),
    hasSubjectCalendars: decodeBoolean(hasSubjectCalendars),
  };
}

function encodeOverride({ settings, calendars }: Override): wire.Wire {
  return wire.wireTuple([calendars.map(encodeCalendar), settings && encodeOverrideSettings(settings)]);
}

function decodeOverride([bytes]: Values): Override {
  const [calendars, settings] = wire.unpackArray(bytes);
  return {
    settings: wire.decodeOptional(settings, decodeOverrideSettings),
    calendars: wire.decodeArray(calendars).map(decodeCalendar),
  };
}

function encodeCalendar({ since, serial, zone, anchor }: CalendarChange): wire.Wire {
  return wire.wireTuple([since, serial, zone, anchor]);
}

function decodeCalendar(value: unknown): CalendarChange {
  const [since, serial, zone, anchor] = wire.decodeArray(value);
  return {
    since: wire.decodeCount(since),
    serial: wire.decodeCount(serial),
    zone: wire.decodeOptional(zone, wire.decodeString),
    anchor: wire.decodeOptional(anchor, wire.decodeString),
  };
}
