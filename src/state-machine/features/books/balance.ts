/**
 * Divides one period's recorded usage, which is its counter's value without holds. The terms are those of
 * ../billing/DESIGN.md and ../billing/RARE-CASES.md.
 *
 *     recorded = included + granted + overage             the allowance pays first, then grants by expiry and age
 *     charged  = included - spilled - resetIncluded       `reset…` is the part from before the latest reset
 *     debt     = overage - resetOverage
 *     room     = max(0, allowance - charged - carried)
 *
 * The ledger stores `granted` and `overage`, so `included` is the remainder. A refund undoes overage first, then draws, then included
 * usage. Usage has the highest allowance from its timestamp to the end of the period, so a raise pays earlier overage. So does a new
 * grant in the running period. Only late-raises.ts, clawback.ts, rebill-period.ts and a refund in another fragment move usage off its grant.
 */

import { greater, lesser } from "../../../base/index.ts";
import type { Allowance, LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { changeTime } from "../../storage/rules/past.ts";
import { isLive, type OpenAccount } from "./account.ts";
import {
  findHorizons,
  highestAllowance,
  listAllowances,
  listChanges,
  type PaidPeriod,
} from "./allowances.ts";
import { draw, listLatestDraws, popDraw, undoDraws } from "./draws.ts";
import {
  forgetShortages,
  type NoticeAmounts,
  notifyIfLow,
  notifyRefusal,
  notifyThresholds,
} from "./notifier.ts";
import { OpenLedger } from "./open-ledger.ts";
import {
  addOverage,
  addSpan,
  limitOverages,
  payOverages,
  spansTime,
  splitOverages,
  sumOverages,
} from "./overages.ts";
import type { ClawedBackUsage, Grant, Ledger, Overage, RefusedCall } from "./types.ts";
import type { LimitWriter } from "./view.ts";

/** Dated changes split the overage into at most this many spans. The number must be the same on all nodes. */
const SPANS_MAX = 64;
/** The same for the overage from before a reset. */
const RESET_SPANS_MAX = 16;

/** The sums of the other fragments of a paid period. */
export interface Fragments {
  /** The usage that counts against the shared allowance. Refunds can make it negative. */
  readonly included: bigint;
  readonly debt: bigint;
  readonly granted: bigint;
  readonly held: bigint;
  /** See `Ledger.notified`. */
  readonly notified: readonly string[];
  /** False if a counter has expired. */
  readonly isComplete: boolean;
}

/** The fragments that share an allowance with this period. Absent for a closed period, whose ledger has its carried usage. */
export interface Sharing {
  readonly own?: Fragments | undefined;
  /** The fragments of the paid period into which this period has spilled. */
  readonly next?: Fragments | undefined;
}

/** If another fragment's counter has expired, its usage is missing from `others`, so the stored sum is the minimum. */
function updateCarried(stored: bigint, others: Fragments | undefined, reset?: bigint): bigint {
  if (others === undefined) return stored;
  const carried = reset === undefined ? others.included : greater(0n, others.included - reset);
  return others.isComplete ? carried : greater(carried, stored);
}

interface Amounts {
  readonly max: bigint;
  readonly recorded: bigint;
  /** The usage before the latest reset. Cluster version 5 has made resets without a ledger. */
  readonly offset: bigint;
  readonly sharing?: Sharing | undefined;
}

/** The facts from which late-raises.ts finds out when a period has spent its credit. */
export interface Spending
  extends Readonly<
    Record<"recorded" | "offset" | "granted" | "spilledGranted" | "carried" | "resetCarried", bigint>
  > {
  readonly until: number;
  /** The allowances of the period's own usage, and of its spilled usage. */
  readonly own: readonly Allowance[];
  readonly spilled: readonly Allowance[];
  /** The credit that has paid for the usage from before the latest reset. */
  readonly resetGranted: bigint;
  readonly draws: ReturnType<typeof listLatestDraws>;
}

/** Changes nothing before {@link store}. A period within its allowance and without notices needs no ledger. */
export class Balance {
  readonly #history: LimitHistory;
  readonly #period: PaidPeriod;
  readonly #allowance: bigint;
  readonly #usageAtReset: bigint;
  readonly #carriedAfter: bigint;
  readonly #sharing: Sharing | undefined;
  readonly #open: OpenLedger;
  readonly #ledger: Ledger;
  #recorded: bigint;
  #carried: bigint;
  #refundRest: bigint | undefined;

  /** Reads the ledger, and applies the direct writes and the raises that have happened since it was stored. */
  static read(history: LimitHistory, period: PaidPeriod, amounts: Amounts): Balance {
    const balance = new Balance(history, period, amounts);
    balance.#clampResetAmounts();
    balance.#applyRaises();
    return balance;
  }

  private constructor(
    history: LimitHistory,
    period: PaidPeriod,
    { max, recorded, offset, sharing }: Amounts,
  ) {
    this.#history = history;
    this.#period = period;
    this.#allowance = max;
    this.#usageAtReset = offset;
    this.#recorded = recorded;
    // A counter that predates its stored period and exceeds the allowance starts as overage. `read` covers what the highest allowance can.
    const overage = period.isInferred && recorded - offset > max ? recorded : 0n;
    this.#open = new OpenLedger(history, period, overage, offset);
    this.#ledger = this.#open.ledger;
    const { carried = 0n, carriedAfter = 0n, resetCarried } = this.#ledger;
    this.#carried = updateCarried(carried, sharing?.own, resetCarried);
    this.#carriedAfter = updateCarried(carriedAfter, sharing?.next);
    this.#sharing = sharing;
  }

  get #datesOverage(): boolean {
    return this.#history.view.behavior.datesOverage;
  }

  get account(): OpenAccount {
    return this.#open.account;
  }

  get notified(): readonly string[] {
    return this.#ledger.notified;
  }

  get granted(): bigint {
    return this.#ledger.granted;
  }

  get overage(): bigint {
    return this.#ledger.overage;
  }

  get hasWriteOff(): boolean {
    return this.#ledger.hasWriteOff === true;
  }

  get latestDraws(): ReturnType<typeof listLatestDraws> {
    return listLatestDraws(this.#open);
  }

  /** The part of the latest refund that has undone neither overage nor a draw. */
  get refundRest(): bigint | undefined {
    return this.#refundRest;
  }

  get carried(): bigint {
    return this.#carried;
  }

  get spilled(): bigint {
    return this.#ledger.spilled ?? 0n;
  }

  get spilledGranted(): bigint {
    return this.#ledger.spilledGranted ?? 0n;
  }

  /** The usage in the other fragments that a refund can take. */
  get usedElsewhere(): bigint {
    return this.#carried + this.#carriedDebt + (this.#sharing?.own?.granted ?? 0n);
  }

  get isResetFragment(): boolean {
    return this.#ledger.resetCarried !== undefined;
  }

  /** The usage that counts against this period's own allowance. Refunds can make it negative. */
  get charged(): bigint {
    return this.#included - this.#ledger.resetIncluded - this.spilled;
  }

  /** Like {@link charged}, with the usage from before a reset. */
  get chargedEver(): bigint {
    return this.#included - this.spilled;
  }

  /** The overage since the latest reset. */
  get debt(): bigint {
    return this.#ledger.overage - this.#ledger.resetOverage;
  }

  /** The credit that has been spent since the latest reset. */
  get grantedSinceReset(): bigint {
    const drawn = this.#recorded - this.#usageAtReset - this.charged - this.spilled - this.debt;
    return greater(0n, lesser(drawn, this.granted));
  }

  /** The overage of the other fragments, unless this fragment has been reset. */
  get #carriedDebt(): bigint {
    return (this.#ledger.resetCarried === undefined && this.#sharing?.own?.debt) || 0n;
  }

  /** The overage of the paid period that contains this timestamp. */
  debtAt(at: number): bigint {
    return this.isAfterEnd(at)
      ? this.spilledOverage + (this.#sharing?.next?.debt ?? 0n)
      : this.debt + this.#carriedDebt;
  }

  /** Whether usage with this timestamp belongs to the next paid period, because a late request has ended this period before it. */
  isAfterEnd(at: number): boolean {
    return at >= this.#period.until && at < this.#history.view.time && this.#datesOverage;
  }

  /** Whether this period has ended, or with `isNext` the paid period into which it has spilled. */
  hasEnded(isNext: boolean): boolean {
    return (
      this.#history.view.time >= (isNext ? findHorizons(this.#history, this.#period)[1] : this.#period.until)
    );
  }

  /** The overage of the usage from after the period's end. */
  get spilledOverage(): bigint {
    return sumOverages(this.#debtSpans().filter(({ last }) => last >= this.#period.until));
  }

  /** The unused part of the allowance. */
  get room(): bigint {
    return this.#roomUnder(this.#allowance);
  }

  /** The unused allowance for usage with this timestamp, whose allowance may have been higher than the latest. */
  roomAt(at: number): bigint {
    if (!this.#datesOverage || at >= this.#history.view.time) return this.room;
    const first = Math.max(at, this.#period.from);
    const room = this.#roomFor({ first, last: first }, listAllowances(this.#history, this.#period, first));
    return this.isAfterEnd(at) ? room : greater(this.room, room);
  }

  /** The holds of the other fragments that share the allowance of usage with this timestamp. */
  heldElsewhere(at: number): bigint {
    return (this.isAfterEnd(at) ? this.#sharing?.next : this.#sharing?.own)?.held ?? 0n;
  }

  #roomUnder(max: bigint): bigint {
    return greater(0n, max - this.charged - this.#carried);
  }

  get #included(): bigint {
    return this.#recorded - this.#ledger.granted - this.#ledger.overage;
  }

  /** The unspent part of the grants that can pay for usage with this timestamp. */
  credit(at: number): bigint {
    let credit = 0n;
    for (const grant of this.#grants) if (this.#canPay(grant, at)) credit += grant.left;
    return credit;
  }

  /**
   * @param usedAt - the timestamp of the usage, or of its reservation.
   * @param at - the time at which a grant must not have expired.
   * @param reserved - the amount of the hold that the usage settles. A settlement can spend grants from after the period, because a
   * later period may have spent the reserved grant instead.
   */
  record(by: bigint, usedAt: number, at: number, reserved?: bigint): void {
    if (by < 0n) return this.#refund(-by, usedAt);
    if (by === 0n) return;
    const { granted } = this.#ledger;
    const amounts = this.#noticeAmounts(by, usedAt);
    const others = amounts.isNext ? this.#sharing?.next : this.#sharing?.own;
    notifyThresholds(this.#open, amounts, others?.notified);
    const unpaid = this.#payUsage(by, at, reserved, amounts);
    if (unpaid < by) notifyIfLow(this.#open, amounts, this, this.granted > granted);
  }

  #noticeAmounts(by: bigint, usedAt: number): NoticeAmounts {
    const history = this.#history;
    const isNext = this.isAfterEnd(usedAt);
    const max = isNext
      ? history.maxBefore(Math.min(findHorizons(this.#history, this.#period)[1], history.view.time + 1))
      : this.#allowance;
    const own = isNext ? this.spilled + this.spilledOverage : this.#recorded;
    const used = own + (isNext ? this.#carriedAfter : this.#carried);
    return { max, before: lesser(own, used), used: used + by, usedAt, isNext };
  }

  /** Returns the part that an allowance covers. */
  #coverByAllowance(by: bigint, usedAt: number, reserved: bigint): bigint {
    if (!this.isAfterEnd(usedAt)) return by > this.room ? lesser(by, this.roomAt(usedAt)) : by;
    // A reservation between an anchor and its late request was checked against this period's allowance. That allowance therefore
    // pays for the settlement if other calls have used or reserved the next allowance.
    const own = lesser(this.room, reserved);
    const next = this.roomAt(usedAt);
    const covered = lesser(by, greater(own, next));
    const unheld = greater(0n, next - this.heldElsewhere(usedAt));
    // After a refund of another fragment's usage, the included usage can be negative. Nothing spills then, as `spilled` is a part of it.
    if (this.#included >= 0n) this.#addSpilled(greater(covered - own, lesser(covered, unheld)));
    return covered;
  }

  /** Pays from the allowance, and then from grants. Returns the rest, which has become overage. */
  #payUsage(by: bigint, at: number, reserved: bigint | undefined, amounts: NoticeAmounts): bigint {
    const { usedAt } = amounts;
    const covered = this.#coverByAllowance(by, usedAt, greater(0n, reserved ?? 0n));
    this.#recorded += by;
    if (covered === by) return 0n;
    const ledger = this.#open.edit();
    const unpaid = draw(
      this.#open,
      by - covered,
      this.#grants.filter((grant) => this.#canPay(grant, at, reserved !== undefined)),
      amounts,
    );
    if (amounts.isNext) this.#addSpilledGranted(by - covered - unpaid);
    if (unpaid > 0n && this.#datesOverage)
      ledger.overages = addOverage(
        this.#debtSpans(),
        Math.max(usedAt, this.#period.from),
        unpaid,
        this.#history.view.time,
      );
    ledger.overage += unpaid;
    return unpaid;
  }

  /** Splits the spans of overage at the `time` of a dated change. @param usedSince - the usage with this timestamp or a later one. */
  splitOverage(time: number, usedSince: () => bigint): void {
    const overages = this.#debtSpans();
    const { beforeReset } = this.#ledger;
    if (![...overages, ...(beforeReset?.overages ?? [])].some((overage) => spansTime(overage, time))) return;
    const used = usedSince();
    const ledger = this.#open.edit();
    if (overages.length < SPANS_MAX) ledger.overages = splitOverages(overages, time, used);
    if (beforeReset !== undefined && beforeReset.overages.length < RESET_SPANS_MAX)
      ledger.beforeReset = { ...beforeReset, overages: splitOverages(beforeReset.overages, time, used) };
  }

  /** Prepares for the period's end at `time`: the usage since then gives its share of the allowance back. Follows {@link splitOverage}. */
  spillSince(time: number, usedSince: bigint): void {
    const unpaid = sumOverages(this.#debtSpans().filter(({ first }) => first >= time));
    // If the period has spent credit, the draws count as its latest usage. That usage is paid, so it takes none of the next allowance.
    const amount = lesser(usedSince - unpaid - this.granted - this.spilled, this.charged);
    if (amount > 0n) this.#addSpilled(amount);
    this.#addSpilledGranted(greater(0n, lesser(this.granted, usedSince - unpaid) - this.spilledGranted));
  }

  /** @param amount - pays the latest overage, up to this much. */
  payOverage(grant: Grant, amount: bigint = this.#ledger.overage): void {
    if (amount === 0n) return;
    const unpaid = draw(this.#open, amount, [grant], this.#noticeAmounts(0n, this.#period.from));
    this.#addSpilledGranted(lesser(amount - unpaid, this.spilledOverage));
    this.#open.edit().overage -= amount - unpaid;
    this.#clampResetAmounts();
  }

  /**
   * Like {@link payOverage}, for a grant that has expired: it pays only the spans that end before its expiry.
   * @param from - excludes the spans that end before this time.
   */
  payOverageBeforeExpiry(grant: Grant, from: number): void {
    const isPayable = ({ last }: Overage): boolean => last >= from && isLive(grant, last);
    const { beforeReset, resetOverage } = this.#ledger;
    const debt = this.#debtSpans();
    const due = limitOverages(beforeReset?.overages ?? [], resetOverage);
    const paidDebt = lesser(grant.left, sumOverages(debt.filter(isPayable)));
    const paidDue = lesser(grant.left - paidDebt, sumOverages(due.filter(isPayable)));
    if (paidDebt + paidDue === 0n) return;
    const { spilledOverage } = this;
    draw(this.#open, paidDebt + paidDue, [grant], this.#noticeAmounts(0n, this.#period.from));
    const ledger = this.#open.edit();
    ledger.overages = payOverages(debt, paidDebt, isPayable);
    ledger.beforeReset = beforeReset && { ...beforeReset, overages: payOverages(due, paidDue, isPayable) };
    ledger.overage -= paidDebt + paidDue;
    ledger.resetOverage -= paidDue;
    this.#addSpilledGranted(spilledOverage - this.spilledOverage);
  }

  /** Undefined if the period has spent no credit. */
  describeSpending(): Spending | undefined {
    const { granted, spilledGranted, carried } = this;
    if (granted === 0n) return undefined;
    const history = this.#history;
    const { from, until } = this.#period;
    const [ownEnd, spilledEnd] = findHorizons(history, this.#period);
    return {
      until,
      granted,
      spilledGranted,
      carried,
      recorded: this.#recorded,
      offset: this.#usageAtReset,
      resetGranted: granted - this.grantedSinceReset,
      resetCarried: this.#ledger.resetCarried ?? 0n,
      own: listChanges(history, from, ownEnd),
      spilled: listChanges(history, until, spilledEnd),
      draws: this.latestDraws,
    };
  }

  /**
   * Moves usage from the latest draws to the allowance at `at`, after a late raise or a refund in another fragment. Returns the amount.
   * @param isBeforeReset - a reset has cleared the usage, so it needs no room.
   */
  returnCredit(most: bigint, at: number, isBeforeReset: boolean = false): bigint {
    const isAfterEnd = this.isAfterEnd(at);
    const drawn = isAfterEnd ? this.spilledGranted : this.granted - this.spilledGranted;
    const amount = lesser(lesser(most, drawn), isBeforeReset ? most : this.roomAt(at));
    if (amount === 0n) return 0n;
    undoDraws(this.#open, amount);
    if (isBeforeReset) this.#open.edit().resetIncluded += amount;
    else if (isAfterEnd) this.#addSpilled(amount);
    if (isAfterEnd) this.#addSpilledGranted(-amount);
    this.#clampSpilled();
    return amount;
  }

  /** Turns a part of the latest draw into included usage and overage. Returns the new overage. */
  takeBackDraw({ first, last, amount, covered, isBeforeReset }: ClawedBackUsage): bigint {
    if (amount === 0n) return 0n;
    const ledger = this.#open.edit();
    const unpaid = amount - covered;
    popDraw(this.#open, amount);
    if (isBeforeReset) ledger.resetOverage += unpaid;
    else if (unpaid > 0n)
      ledger.overages = addSpan(this.#debtSpans(), { first, last, amount: unpaid }, this.#history.view.time);
    ledger.granted -= amount;
    ledger.overage += unpaid;
    if (last >= this.#period.until) {
      this.#addSpilled(covered);
      this.#addSpilledGranted(-amount);
    }
    this.#clampSpilled();
    return unpaid;
  }

  /**
   * Divides the usage again under the latest allowance. The period must have neither fragments nor a reset.
   * @param at - the new date of all overage. It must follow each higher allowance, which would cover the overage again.
   * @param drawn - also pays this much of the latest draws again.
   */
  rebill(at: number, drawn: bigint): void {
    const excess = greater(0n, this.charged - this.#allowance);
    const undone = greater(drawn && this.overage + drawn, lesser(this.room, this.overage + this.granted));
    if (undone > 0n) this.#refund(undone, at);
    this.#recorded -= excess;
    this.#payUsage(undone + excess, at, undefined, this.#noticeAmounts(undone + excess, at));
    const ledger = this.#open.edit();
    ledger.overages = this.debt > 0n ? [{ first: at, last: at, amount: this.debt }] : undefined;
    ledger.hasWriteOff = undefined;
  }

  /** Returns whether there is a notice to store. The period must be running. */
  notifyRefusal(call: RefusedCall): boolean {
    const amounts = this.#noticeAmounts(0n, this.#history.view.time);
    return notifyRefusal(this.#open, amounts, call, this.#sharing?.own?.notified);
  }

  forgetShortages(): void {
    forgetShortages(this.#open);
  }

  /** Makes the whole allowance available again. Grants stay spent, and overage stays due. */
  reset(): void {
    const isUsed = this.#recorded > 0n || this.#carried > 0n || (this.#sharing?.own?.debt ?? 0n) > 0n;
    const ledger = isUsed ? this.#open.edit() : this.#open.adjust();
    if (this.debt > 0n && this.#datesOverage)
      ledger.beforeReset = {
        at: this.#history.view.time,
        included: this.charged + this.#carried,
        spilled: this.spilled + this.#carriedAfter,
        overages: this.#debtSpans(),
      };
    if (isUsed && this.#period.paidFrom !== undefined) {
      // If this fragment has refunded another fragment's usage, that allowance is back already, and the reset clears only the rest.
      const cleared = greater(0n, this.#carried + lesser(0n, this.chargedEver));
      ledger.resetCarried = (this.#ledger.resetCarried ?? 0n) + cleared;
      this.#carried = greater(0n, this.#carried - cleared);
    }
    ledger.resetIncluded = greater(0n, this.#included - this.spilled);
    ledger.resetOverage = this.#ledger.overage;
  }

  storeLedger(writer: LimitWriter, period: StoredPeriod): void {
    const open = this.#open;
    const carried = (this.#recorded !== 0n && this.#carried) || undefined;
    const carriedAfter = (this.#recorded !== 0n && this.#carriedAfter) || undefined;
    if (carried !== this.#ledger.carried) open.edit().carried = carried;
    if (carriedAfter !== this.#ledger.carriedAfter) open.edit().carriedAfter = carriedAfter;
    if (open.isEdited && this.#datesOverage)
      open.edit().overages = this.debt > 0n ? this.#debtSpans() : undefined;
    open.storeLedger(writer, period);
  }

  get #grants(): readonly Grant[] {
    return this.#history.owner.policy.hasGrants ? this.account.grants : [];
  }

  /** An event that `ifClosed` has moved here cannot use a grant that expired before this period. */
  #canPay(grant: Grant, at: number, mayBeLater = false): boolean {
    const { from, until, paidUntil = until } = this.#period;
    const end = Math.max(until, paidUntil);
    return (
      isLive(grant, Math.max(at, from)) &&
      (mayBeLater || grant.since < end || changeTime(this.#history.owner.policy, grant) < end)
    );
  }

  /**
   * The debt as spans of time. A refund, a grant or a reset lowers only the total, so the stored spans are cut to it here. Cluster
   * version 6 has stored no spans, and its overage gets the time of the ledger's last change.
   */
  #debtSpans(): readonly Overage[] {
    const { overages = [], updatedAt } = this.#ledger;
    const undated = this.debt - sumOverages(overages);
    if (undated <= 0n) return undated === 0n ? overages : limitOverages(overages, this.debt);
    return addOverage(
      overages,
      Math.min(updatedAt, this.#period.until - 1),
      undated,
      this.#history.view.time,
    );
  }

  #roomFor(span: Omit<Overage, "amount">, allowances: readonly Allowance[]): bigint {
    const highest = highestAllowance(this.#history, this.#period, span, allowances);
    return span.last < this.#period.until
      ? this.#roomUnder(highest)
      : greater(0n, highest - this.spilled - this.#carriedAfter);
  }

  #addSpilled(amount: bigint): void {
    this.#open.edit().spilled = this.spilled + amount;
  }

  #addSpilledGranted(amount: bigint): void {
    if (amount !== 0n)
      this.#open.edit().spilledGranted = greater(0n, this.spilledGranted + amount) || undefined;
  }

  #clampSpilled(): void {
    this.#open.adjust().spilled &&= lesser(this.spilled, greater(0n, this.#included));
  }

  /** One write can raise the allowance of a million subjects, so it changes no ledger. Each read finds the raises in the history. */
  #applyRaises(): void {
    if (this.#ledger.overage === 0n) return;
    if (!this.#datesOverage) return this.#coverUndatedOverage();
    this.#coverBeforeReset();
    this.#coverOverages();
  }

  #coverOverages(): void {
    const overages = this.#debtSpans();
    if (overages[0] === undefined) return;
    const allowances = listAllowances(this.#history, this.#period, overages[0].first);
    this.#open.adjust().overages = overages.flatMap((overage) => {
      const covered = lesser(overage.amount, this.#roomFor(overage, allowances));
      if (covered === 0n) return [overage];
      this.#open.edit().overage -= covered;
      // Without a ledger, an inferred period starts with all its usage as overage.
      if (this.#period.hasLedger && this.#history.view.behavior.marksWriteOffs)
        this.#open.edit().hasWriteOff = true;
      if (overage.last >= this.#period.until) this.#addSpilled(covered);
      return covered < overage.amount ? [{ ...overage, amount: overage.amount - covered }] : [];
    });
    // After a refund, `spilled` can now exceed `included`. The next read would clamp it, and then disagree with this read about the room.
    this.#clampSpilled();
  }

  /** A reset leaves overage due, unless a late request raises the allowance that it had before the reset. */
  #coverBeforeReset(): void {
    const { beforeReset, resetOverage } = this.#ledger;
    if (beforeReset === undefined) return;
    const { overages: spans, ...reset } = beforeReset;
    const history = listAllowances(this.#history, this.#period, spans[0]?.first ?? reset.at);
    const overages = limitOverages(spans, resetOverage).flatMap((overage) => {
      const allowances = history.filter(({ since }) => since < reset.at || since <= overage.first);
      const side = overage.last < this.#period.until ? "included" : "spilled";
      const highest = highestAllowance(this.#history, this.#period, overage, allowances);
      const covered = lesser(overage.amount, greater(0n, highest - reset[side]));
      if (covered === 0n) return [overage];
      const ledger = this.#open.edit();
      reset[side] += covered;
      ledger.overage -= covered;
      ledger.resetOverage -= covered;
      ledger.resetIncluded += covered;
      return covered < overage.amount ? [{ ...overage, amount: overage.amount - covered }] : [];
    });
    this.#open.adjust().beforeReset = overages.length > 0 ? { ...reset, overages } : undefined;
    this.#clampResetAmounts();
  }

  /** Like {@link #coverOverages}, by the rules of cluster version 6. */
  #coverUndatedOverage(): void {
    const ledger = this.#ledger;
    const history = this.#history;
    const until = Math.min(this.#period.until, history.view.time + 1);
    const since = Math.min(ledger.updatedAt, until - 1);
    // In the last instant of a period that `newPeriod` has ended, `#allowance` is already the next period's allowance.
    const highest = history.allowances(since, until).reduce((most, { max }) => greater(most, max), 0n);
    const beyond = this.#recorded - ledger.granted - ledger.resetIncluded - highest;
    const overage = lesser(ledger.overage, greater(ledger.resetOverage, beyond));
    if (overage !== ledger.overage) this.#open.edit().overage = overage;
  }

  #refund(amount: bigint, usedAt: number): void {
    // A refund creates a ledger only in a fragment, where it can cancel the usage of another fragment.
    const needsLedger = this.#period.hasLedger || this.#period.paidFrom !== undefined;
    const ledger = needsLedger ? this.#open.edit() : this.#open.adjust();
    // If usage has spilled, a refund that is dated before the period's end leaves the overage and the draws of the spilled usage.
    const overages = this.#datesOverage ? this.#debtSpans() : [];
    const { until } = this.#period;
    const isOwn = usedAt < until && amount <= this.#recorded - this.spilledOverage - this.spilledGranted;
    const kept = overages.filter(({ last }) => isOwn && last >= until);
    const overage = lesser(amount, ledger.overage - sumOverages(kept));
    const drawn = lesser(ledger.granted - (isOwn ? this.spilledGranted : 0n), amount - overage);
    if (!isOwn) this.#addSpilledGranted(-drawn);
    this.#recorded -= amount;
    this.#refundRest = amount - overage - drawn;
    ledger.overage -= overage;
    if (kept.length > 0) {
      const own = overages.filter((span) => !kept.includes(span));
      ledger.resetOverage = lesser(ledger.resetOverage, ledger.overage - sumOverages(kept));
      ledger.overages = [...limitOverages(own, this.debt - sumOverages(kept)), ...kept];
    }
    undoDraws(this.#open, drawn);
    this.#clampResetAmounts();
  }

  /** Lowers the amounts from before a reset if a refund, a new grant or a direct write has left smaller totals. */
  #clampResetAmounts(): void {
    const ledger = this.#ledger;
    this.#clampSpilled();
    if (!this.#period.hasLedger || (ledger.resetIncluded === 0n && ledger.resetOverage === 0n)) return;
    // A fragment can have more overage than usage, if it has the refund for another fragment.
    const most = this.#period.paidFrom === undefined ? greater(0n, this.#recorded) : ledger.overage;
    const overage = lesser(lesser(ledger.resetOverage, ledger.overage), most);
    const included = lesser(ledger.resetIncluded, greater(0n, this.#included));
    if (overage !== ledger.resetOverage) this.#open.edit().resetOverage = overage;
    if (included !== ledger.resetIncluded) this.#open.edit().resetIncluded = included;
  }
}
