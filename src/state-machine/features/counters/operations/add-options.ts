/** The options of an add, and the size and fingerprint that follow from them. */

import { expiryParts } from "../../../storage/encoding/fields.ts";
import { wireInt64 } from "../../../storage/encoding/wire.ts";
import type { Parts } from "../../../storage/transaction/definition.ts";
import type { Expiry, PeriodChoice } from "../../../types.ts";
import { utf8Bytes } from "../../../validate.ts";
import { perBytes, resolvedBytes } from "../period-choice.ts";

/** An absent counter counts as 0. With `per`, a TTL starts at the end of the period. */
export interface Add extends PeriodChoice {
  readonly kind: "add";
  readonly key: string;
  readonly by: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be lower than this. */
  readonly min?: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be higher than this. */
  readonly max?: bigint;
  /**
   * Adds as much as `min` and `max` allow, possibly nothing, instead of refusing. At least one of these limits must be
   * set. A counter outside the limits changes only if the add brings it back inside. The add can still overflow if no
   * limit is set in the direction that it moves.
   */
  readonly saturate?: true;
  /**
   * A deduplication ID of 1 to 512 bytes of UTF-8: the counter applies only the first add with this ID. An add with a
   * new ID creates the counter even if `by` is 0, so that an ID never exists without its counter. If a saturating add
   * adds nothing, the ID is not recorded and may count later.
   */
  readonly once?: string | undefined;
  /**
   * Sets the counter's expiry if the counter has none. With `renews`, replaces an existing expiry too.
   *
   * With `holds`, the add itself expires instead of the counter, and is called a hold. On expiry, its amount is
   * subtracted again and its `once` ID is forgotten. If a hold with this ID exists, `renews` moves that hold's expiry.
   */
  readonly expiry?: Expiry & { readonly renews?: true; readonly holds?: true };
  /**
   * Only for a hold: sets the counter's expiry if the counter has none. If the hold `renews`, replaces an existing expiry
   * too, even when the hold exists already. A hold that outlasts its counter is deleted with the counter.
   */
  readonly counterExpiry?: Expiry;
  /**
   * Follows Redis's INCREX. An ordinary add checks only the limit that it moves towards; a strict add checks both. Adding 0
   * creates the counter. With `saturate`, the counter is set to the limit that the result would exceed. `once` is ignored.
   */
  readonly strict?: true;
  /**
   * Makes `once` the ID of an event (see ../../events/events.ts), which is also searched in the previous period. An add without
   * `holds` settles the event's hold; the limits then apply only to the amount beyond the hold.
   */
  readonly event?: {
    /** The event's timestamp, ms since 1970, for an add without `per`. */
    readonly at?: number;
    /** The add allocates the numbers up to the counter's new value, so only the record of a whole add can repeat it. */
    readonly allocates?: true;
    /** The request has no `by`, so it settles only a hold of 1, and renews only a hold that exists. The fingerprint ignores this. */
    readonly lacksAmount?: true;
  };
}

/** An upper bound for an encoded expiry and the three empty fields of an absent period. */
const EXPIRY_BYTES = 16;
/** An upper bound for the fields of an event, including the previous period in the entry's table of periods. */
const EVENT_BYTES = 128;

type OptionName = Exclude<keyof Add, "kind" | "key" | "by">;

interface Option<Value> {
  /** An upper bound for the encoded size of the value. Omitted if `ITEM_BYTES` covers it. */
  bytes?(value: Value): number;
  /**
   * "always": the option is hashed even if it is not set. "never": a retry may have another value. `wrap` adds parts at
   * both ends. It is called only if the option is set, so requests without the option keep their fingerprints.
   */
  readonly fingerprint: "always" | "never" | { wrap(parts: Parts, value: Value): Parts };
}

/** Fingerprints are replicated state and depend on the order of these rows, so a new option goes at the end. */
const OPTIONS: { readonly [Name in OptionName]: Option<NonNullable<Add[Name]>> } = {
  min: { fingerprint: "always" },
  max: { fingerprint: "always" },
  saturate: { fingerprint: "always" },
  once: { bytes: utf8Bytes, fingerprint: "always" },
  per: {
    bytes: perBytes,
    fingerprint: { wrap: (parts, per) => ["in a period", ...parts, per] },
  },
  strict: { fingerprint: { wrap: (parts) => ["strict", ...parts] } },
  expiry: {
    fingerprint: {
      wrap: (parts, expiry) => [
        expiry.holds === true ? "holding" : "ending",
        ...parts,
        ...expiryParts(expiry),
        expiry.renews === true ? "renewed" : "once",
      ],
    },
  },
  at: { fingerprint: { wrap: (parts, at) => ["at a time", ...parts, at] } },
  resolved: { bytes: resolvedBytes, fingerprint: "never" },
  counterExpiry: {
    bytes: () => EXPIRY_BYTES,
    fingerprint: { wrap: (parts, expiry) => ["in an expiring counter", ...parts, ...expiryParts(expiry)] },
  },
  event: {
    bytes: () => EVENT_BYTES,
    fingerprint: {
      wrap: (parts, { at = "now", allocates }) => [allocates ? "allocation" : "event", ...parts, at],
    },
  },
};

const WRAPPERS = Object.keys(OPTIONS)
  .filter(isOption)
  .flatMap((name) => {
    const { fingerprint }: Option<unknown> = OPTIONS[name];
    return typeof fingerprint === "string" ? [] : [{ name, wrap: fingerprint.wrap }];
  });

/**
 * Whether a field of an add is an option. The functions below visit the fields of an add with `for...in`, which is much
 * faster than looking up each option of the table in the add.
 */
function isOption(field: string): field is OptionName {
  // The comparisons spare most fields the slower lookup.
  return field !== "kind" && field !== "key" && field !== "by" && field in OPTIONS;
}

/**
 * Whether this is a plain add: an add without options, which only an overflow can refuse. An add of 0 is not plain,
 * because it changes nothing and so gets no new revision.
 */
export function isPlain(add: Add): boolean {
  for (const field in add) if (isOption(field) && add[field] !== undefined) return false;
  return add.by !== 0n;
}

export function optionBytes(add: Add): number {
  let bytes = 0;
  for (const field in add) {
    if (!isOption(field) || add[field] === undefined) continue;
    const option: Option<unknown> = OPTIONS[field];
    bytes += option.bytes?.(add[field]) ?? 0;
  }
  return bytes;
}

export function addParts(add: Add): Parts {
  const { key, by, min, max, once = "", saturate } = add;
  const kind = saturate === true ? "add, saturating" : "add";
  let parts: Parts = [kind, key, amountPart(by), amountPart(min), amountPart(max), once];
  for (const { name, wrap } of WRAPPERS) {
    const value = add[name];
    if (value !== undefined) parts = wrap(parts, value);
  }
  return parts;
}

function amountPart(amount: bigint | undefined): string {
  return amount === undefined ? "none" : digits(amount);
}

/** The decimal digits of an integer. Converting a number takes half as long as converting a bigint. */
export function digits(value: bigint): string {
  return `${wireInt64(value)}`;
}
