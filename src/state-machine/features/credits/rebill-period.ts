/**
 * Divides the usage of an open period again, as if its present `max` had always applied. If the result could differ from that of
 * such a history, the period is *left out*. A log entry and a dry run share this code.
 */

import { greater, lesser } from "../../../base/index.ts";
import type { HistoryView, LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { closingTime } from "../../storage/rules/closing.ts";
import { longestPeriodMs } from "../../storage/rules/past.ts";
import { findAboveLimit } from "../billing/above-limit.ts";
import { isLive } from "../books/account.ts";
import type { Balance } from "../books/balance.ts";
import { type BalanceView, readBalance } from "../books/read-balance.ts";
import { periodKey } from "../books/subject-periods.ts";
import type { Grant } from "../books/types.ts";
import { type LimitView, readOffset } from "../books/view.ts";

/** An outcome stores the index of its reason, so a new reason goes at the end. */
export const LEFT_OUT_REASONS = [
  "closed",
  "editedAfterEnd",
  "reset",
  "fragments",
  "ownChange",
  "blocked",
  "expiredGrant",
  "voidedGrant",
  "manyGrants",
  "laterPeriod",
  "maxOverage",
] as const;
export type LeftOutReason = (typeof LEFT_OUT_REASONS)[number];

/** The usage that the allowance does not include. */
export type BilledUsage = Readonly<Record<"granted" | "overage", bigint>>;

export interface RebillResult {
  /** The present `max`. */
  readonly max: bigint;
  readonly used: bigint;
  readonly held: bigint;
  readonly before: BilledUsage;
  readonly after: BilledUsage;
  /** The usage that voided grants no longer pay for. */
  readonly voided: bigint;
  /** The new overage that checks would have refused. */
  readonly beyondMaxOverage: bigint;
  /** The `max` of a larger plan or override that the subject had in the period, if usage under it is billed too. */
  readonly largerMax: bigint | undefined;
  /** `amount` is the usage that is still to be billed, or if negative, to be credited. */
  readonly leftOut: { readonly reason: LeftOutReason; readonly amount: bigint } | undefined;
}

export interface RebillView extends BalanceView, HistoryView, Pick<LimitView, "clockResets"> {
  /** The part of a counter's usage that has events. */
  sumEvents(key: string): bigint;
}

export function isRebilled({
  before,
  after,
  voided,
}: Pick<RebillResult, "before" | "after" | "voided">): boolean {
  return before.granted !== after.granted || before.overage !== after.overage || voided > 0n;
}

/* These limits must be the same on all nodes. */
const GRANTS_READ_MAX = 1_000;
/** The search for a later period that has needed credit covers this many periods. */
const LATER_PERIODS_MAX = 32;

/** The limits that a subject has had in a period. `lowest` and `highest` are those of its plans and overrides as they are now. */
interface Limits extends Readonly<Record<"lowest" | "highest", bigint>> {
  /** Whether a plan or the policy had another `max` than it has now. */
  readonly isEdited: boolean;
  /** The present `max` of each plan or policy whose `max` was higher while the subject had it. */
  readonly corrected: readonly bigint[];
  readonly wasLower: boolean;
  readonly hasVaried: boolean;
}

/** Changes only its own {@link balance}, which the caller stores if the result {@link isRebilled}. */
export class PeriodRebill {
  readonly balance: Balance;
  /** Measures the work, so that a read can stop early. */
  grantsRead = 0;
  readonly #view: RebillView;
  readonly #history: LimitHistory;
  readonly #period: StoredPeriod;
  readonly #isForced: boolean;
  readonly #key: string;
  /** The latest instant of the period so far. */
  readonly #last: number;
  readonly #unchanged: RebillResult;

  /** @param isForced - declares that the subject's own changes of plan or override, and its voided grants, were mistakes. */
  constructor(view: RebillView, limits: LimitHistory, period: StoredPeriod, isForced: boolean) {
    this.#view = view;
    this.#history = limits.forPeriod(period);
    this.#period = period;
    this.#isForced = isForced;
    this.#key = periodKey(limits.owner, period.name);
    this.#last = Math.max(period.from, Math.min(view.time, period.until - 1));
    this.balance = readBalance(view, limits, period);
    const { value = 0n, held = 0n } = view.counter(this.#key) ?? {};
    const before = this.#billed;
    this.#unchanged = {
      max: this.#presentMax(period.until),
      used: value - held,
      held,
      before,
      after: before,
      voided: 0n,
      beyondMaxOverage: 0n,
      largerMax: undefined,
      leftOut: undefined,
    };
  }

  decide(): RebillResult {
    const { balance } = this;
    const { max, before } = this.#unchanged;
    if (before.granted + before.overage === 0n && balance.chargedEver + balance.carried <= max)
      return this.#mayHaveSavedCredit()
        ? this.#leaveOut(this.#findObstacle() ?? "ownChange", 0n)
        : this.#unchanged;
    const limits = this.#readLimits();
    if (!this.#isForced && !limits.isEdited && findAboveLimit(this.#history, this.#period, balance) === 0n)
      return this.#unchanged;
    const { drawn, voided } = this.#findVoidedDraws();
    const amount = this.#findCorrection(limits) + voided;
    const obstacle = this.#findObstacle();
    if (obstacle === undefined) return this.#divide(limits, { amount, drawn, voided });
    // The correction of a period with a reset or with fragments is only an estimate.
    const isEstimate = limits.hasVaried && (obstacle === "reset" || obstacle === "fragments");
    return amount !== 0n || isEstimate ? this.#leaveOut(obstacle, amount) : this.#unchanged;
  }

  #divide(
    limits: Limits,
    { amount, drawn, voided }: Record<"amount" | "drawn" | "voided", bigint>,
  ): RebillResult {
    const { max, used, before } = this.#unchanged;
    const grants = this.#readGrants();
    if (grants === undefined) return this.#leaveOut("manyGrants", amount);
    if (!this.#isForced && this.#hasOwnChange(limits, grants)) return this.#leaveOut("ownChange", amount);
    if (this.#history.override?.settings?.max === 0n) return this.#leaveOut("blocked", 0n);
    this.balance.rebill(this.#last, drawn);
    const after = this.#billed;
    const added = greater(0n, after.overage - before.overage);
    const result = {
      ...this.#unchanged,
      after,
      voided,
      beyondMaxOverage: lesser(added, this.#findExcessOverage()),
      largerMax: limits.highest > max && amount > voided ? limits.highest : undefined,
    };
    if (!isRebilled(result) && !limits.hasVaried) return result;
    const lapsed = after.granted + after.overage > 0n ? this.#listLapsed(grants, limits) : [];
    if (lapsed[0] !== undefined) {
      const forfeited = lapsed.reduce((sum, { left }) => sum + left, 0n);
      const certain = amount > 0n ? greater(0n, amount - forfeited) : amount;
      return this.#leaveOut(lapsed[0].isVoided ? "voidedGrant" : "expiredGrant", certain);
    }
    if (grants.length > 0 && this.#competesWithLater(added > 0n, after.granted < before.granted))
      return this.#leaveOut("laterPeriod", amount);
    // Checks with an event look like recorded usage, which no limit refuses.
    if (!this.#isForced && result.beyondMaxOverage > 0n && this.#view.sumEvents(this.#key) !== used)
      return this.#leaveOut("maxOverage", amount);
    return result;
  }

  get #billed(): BilledUsage {
    return { granted: this.balance.granted, overage: this.balance.overage };
  }

  #leaveOut(reason: LeftOutReason, amount: bigint): RebillResult {
    return { ...this.#unchanged, leftOut: { reason, amount } };
  }

  /** The `max` that the subject's plan or override of the instant before `time` has now. */
  #presentMax(time: number): bigint {
    return this.#history.maxBefore(time, this.#view.time + 1);
  }

  #readLimits(): Limits {
    const { from, paidFrom = from } = this.#period;
    const { max } = this.#unchanged;
    const had = this.#history.allowances(Math.min(paidFrom, from), this.#last + 1);
    const unedited = had.map(({ since }) => this.#presentMax(since + 1));
    return {
      lowest: unedited.reduce(lesser, max),
      highest: unedited.reduce(greater, max),
      isEdited: had.some((one, at) => one.max !== unedited[at]),
      corrected: unedited.filter((present, at) => (had[at]?.max ?? 0n) > present),
      wasLower: had.some((one) => one.max < max),
      hasVaried: had.some((one) => one.max !== max),
    };
  }

  /** `drawn` is the top of the stack of draws, down to the last draw on a voided grant. */
  #findVoidedDraws(): Record<"drawn" | "voided", bigint> {
    const sums = { drawn: 0n, voided: 0n };
    let depth = 0n;
    for (const { amount, isVoided } of this.#isForced ? this.balance.latestDraws : []) {
      depth += amount;
      if (!isVoided) continue;
      sums.drawn = depth;
      sums.voided += amount;
    }
    return sums;
  }

  /** How much more usage the present limits would bill, whichever of the subject's plans it was used under. */
  #findCorrection({ lowest, highest }: Limits): bigint {
    const { balance } = this;
    const { max, before } = this.#unchanged;
    const correct = (used: bigint, billed: bigint): bigint => {
      const least = greater(0n, used - (this.#isForced ? max : highest));
      const most = greater(0n, used - (this.#isForced ? max : lowest));
      return greater(least, lesser(billed, most)) - billed;
    };
    const sinceReset = balance.debt + balance.grantedSinceReset;
    const own = greater(0n, sinceReset - balance.spilledOverage - balance.spilledGranted);
    const billedBefore = before.granted + before.overage - sinceReset;
    const usedBefore = balance.chargedEver - balance.charged + billedBefore;
    return correct(balance.charged + balance.carried + own, own) + correct(usedBefore, billedBefore);
  }

  /** Why the ledger cannot be changed, or keeps too little to divide the usage again. */
  #findObstacle(): LeftOutReason | undefined {
    const { until, nominalUntil, paidFrom, spillUntil } = this.#period;
    if (readOffset(this.#view, this.#key, true) > 0n || this.balance.isResetFragment) return "reset";
    if ((paidFrom ?? spillUntil) !== undefined || this.balance.spilled > 0n) return "fragments";
    if (closingTime(this.#history.owner.policy.closings, nominalUntil) <= this.#view.time) return "closed";
    return this.#history.maxBefore(until) === this.#unchanged.max ? undefined : "editedAfterEnd";
  }

  /** After a downgrade, included usage stays included. After an upgrade, spent credit stays spent. */
  #hasOwnChange({ lowest, highest }: Limits, grants: readonly Grant[]): boolean {
    const { max } = this.#unchanged;
    if (highest > max || (lowest < max && grants.length > 0)) return true;
    return this.#history.hasBackdatedDowngrade(this.#period.from, this.#last + 1, max);
  }

  /** Usage that fits the present plan may have exceeded a smaller plan before an upgrade, and would have spent credit without a mistaken raise. */
  #mayHaveSavedCredit(): boolean {
    if (this.#isForced || !this.#history.owner.policy.hasGrants || this.balance.account.grants.length === 0)
      return false;
    return this.#readLimits().corrected.some((max) => max < this.balance.chargedEver);
  }

  /** All grants that the subject has ever had. Undefined if there are too many. */
  #readGrants(): Grant[] | undefined {
    const grants: Grant[] = [];
    // A page also reads the rows that follow the subject's grants, so the first pages are small.
    for (let limit = 4; this.#history.owner.policy.hasGrants; limit = grants.length) {
      const page = this.balance.account.page(grants.at(-1)?.id ?? "", limit);
      grants.push(...page);
      this.grantsRead += limit;
      if (page.length < limit) break;
      if (grants.length > GRANTS_READ_MAX) return undefined;
    }
    return grants;
  }

  /** Draws have no dates, so nothing tells what a grant would have paid before it expired or was voided. */
  #listLapsed(grants: readonly Grant[], { wasLower }: Limits): Grant[] {
    const { from, until } = this.#period;
    return grants
      .filter((grant) => grant.since < until && isLive(grant, from))
      .filter((grant) => (grant.isVoided ? !this.#isForced : !isLive(grant, this.#last)))
      .map((grant) => this.balance.account.grant(grant.id) ?? grant)
      .filter(({ left }) => left > 0n || wasLower);
  }

  /** Whether a later period has spent the credit that this one lacks, or lacks the credit that this one returns. */
  #competesWithLater(lacksCredit: boolean, returnsCredit: boolean): boolean {
    const { owner } = this.#history;
    const { until } = this.#period;
    if (!lacksCredit && !returnsCredit) return false;
    const stepMs = longestPeriodMs(owner.policy);
    const length = 1 + Math.max(0, Math.ceil((this.#view.time - until) / stepMs));
    if (length > LATER_PERIODS_MAX) return true;
    const times = Array.from({ length }, (_, step) => until + step * stepMs);
    return this.#view.periods.nearAny(owner, times).some((later) => {
      if (later.from < until || !later.hasLedger) return false;
      const { granted, overage } = readBalance(this.#view, this.#history, later);
      return (lacksCredit && granted > 0n) || (returnsCredit && overage > 0n);
    });
  }

  /** The overage beyond `maxOverage`, if the subject's limit is enforced. */
  #findExcessOverage(): bigint {
    const { owner, override } = this.#history;
    const { settings } = owner.policy;
    const planned = this.#view.plans.limit(owner.policy, owner.subject, this.#view.time);
    if (!(override?.settings?.enforce ?? planned?.enforce ?? settings.enforce)) return 0n;
    const maxOverage = override?.settings?.maxOverage ?? planned?.maxOverage ?? settings.maxOverage ?? 0n;
    return greater(0n, this.balance.overage - maxOverage);
  }
}
