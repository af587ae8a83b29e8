/** Credit grants, and how each period's usage is paid. All times are in ms since 1970. */

import type { Wire } from "../../storage/encoding/wire.ts";

/** The most grants of a subject that have something left and have not expired. It must be the same on all nodes. */
export const LIVE_GRANTS_MAX = 100;

export interface Grant {
  readonly id: string;
  readonly amount: bigint;
  /** What was not spent. It is forfeited if the grant has expired or is voided. */
  readonly left: bigint;
  readonly since: number;
  /** The value of `Totals.ruleChanges` after the grant was made. */
  readonly serial: number;
  readonly expiresAt: number | undefined;
  readonly isVoided: boolean;
}

export interface Draw {
  readonly id: string;
  readonly amount: bigint;
}

/** Overage whose usage has timestamps from `first` to `last`. */
export interface Overage {
  readonly first: number;
  readonly last: number;
  readonly amount: bigint;
}

/** Usage that a voided grant no longer pays for. */
export interface ClawedBackUsage extends Overage {
  /** The part that the allowance pays instead. */
  readonly covered: bigint;
  /** Set if the usage was overage that a reset had left due. */
  readonly isBeforeReset?: true;
}

/** The amount that a void has taken back, and the part of it that has become overage. */
export type Clawback = Readonly<Record<"amount" | "overage", bigint>>;

/** How a period's recorded usage is paid. The rest of it is *included* in the allowance. */
export interface Ledger {
  /** The name of the period. */
  readonly name: string;
  readonly granted: bigint;
  /** As of `updatedAt`. A later raise of the allowance writes no ledger, so read the current amount from `Balance`. */
  readonly overage: bigint;
  readonly updatedAt: number;
  /** The included usage and the overage from before a reset, which do not count against the allowance. */
  readonly resetIncluded: bigint;
  readonly resetOverage: bigint;
  /**
   * The number of draws below `lastDraw`, each in its own row. Refunds undo them from the top. A refund that goes to
   * `raftally:refunds` lowers `granted` and leaves its draws, so the stack can add up to more than `granted`.
   */
  readonly earlierDraws: number;
  readonly lastDraw: Draw | undefined;
  /** The notices already sent, such as "80 1000" for 80% of 1,000. After an upgrade, the same percentage is reported again. */
  readonly notified: readonly string[];
  /** The overage since the latest reset, oldest first. Cluster version 6 has only its total. */
  readonly overages?: readonly Overage[] | undefined;
  /** The usage from after the period's end that the next period's limit has covered. Only `asOf` ends a period in the past. */
  readonly spilled?: bigint | undefined;
  /** The usage that the other fragments had included at `updatedAt`. A period without usage stores none. */
  readonly carried?: bigint | undefined;
  /** Likewise for the fragments of the next paid period, with which `spilled` shares its allowance. */
  readonly carriedAfter?: bigint | undefined;
  /** The carried usage from before a reset. Set if a fragment has been reset. */
  readonly resetCarried?: bigint | undefined;
  readonly beforeReset?: BeforeReset | undefined;
  /** The part of `granted` that has paid for usage from after the period's end. */
  readonly spilledGranted?: bigint | undefined;
  /** Set once a higher allowance has covered overage, from cluster version 12. */
  readonly hasWriteOff?: true | undefined;
}

/** The overage that the latest reset has left due, which a request with an earlier `asOf` can still cover. */
export interface BeforeReset {
  readonly at: number;
  /** The usage that counted against this paid period's allowance at the reset. */
  readonly included: bigint;
  /** The same for the next paid period. */
  readonly spilled: bigint;
  readonly overages: readonly Overage[];
}

/** A period whose holds exceed what is left of its allowance, and so reserve credit. */
export interface Claim {
  readonly name: string;
  readonly room: bigint;
}

/** All that a check reads and changes for one subject of one policy, in one row. */
export interface Account {
  /** The grants that have something left, in the order in which they are spent. Expired ones stay for late events. */
  readonly grants: readonly Grant[];
  /** The ledger that was changed last. Its period's own ledger row is missing or stale until another ledger replaces it here. */
  readonly ledger: Ledger | undefined;
  readonly claims: readonly Claim[];
  /** Whether a notice has reported since the latest grant that all grants are used up. */
  readonly isExhausted: boolean;
}

export interface Notice {
  readonly time: number;
  readonly policy: string;
  /** Escaped. */
  readonly subject: string;
  /** The name of the period. */
  readonly name: string;
  readonly used: bigint;
  readonly max: bigint;
  /** The threshold. A notice without `percent` and `left` reports that the last grant was used up. */
  readonly percent: number | undefined;
  /** The rest of the allowance and the grants, which is below the policy's `notifyBelow`. With `cost`, see {@link RefusedCall}. */
  readonly left?: bigint | undefined;
  /** Set if the notice reports a refused call. */
  readonly cost?: bigint | undefined;
  /** The name of the budget that `used`, `max` and `left` describe. The notice then has `percent` or `cost`. */
  readonly budget?: string | undefined;
}

/** A call that does not fit its quota, even without holds. */
export interface RefusedCall {
  /** What the call would have added to the recorded usage. */
  readonly cost: bigint;
  /** The largest cost that fits the allowance, the grants and `maxOverage`. */
  readonly left: bigint;
  readonly maxOverage: bigint;
}

export interface RowWriter {
  /** Writes to the table `periods`. @param fields - undefined deletes the row. */
  putRow(set: string, id: string, fields: Wire): void;
}
