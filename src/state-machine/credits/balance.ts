/**
 * Divides one period's recorded usage: the allowance pays first, then grants by expiry and age, and the rest is overage. Refunds
 * undo that in reverse. Usage has the highest allowance from its timestamp to the end of the period, so a raise pays earlier
 * overage. So does a new grant in the running period. Nothing else is reallocated.
 */

import { greater, lesser } from "../../base/index.ts";
import type { Allowance, LimitHistory } from "../billing/limit-history.ts";
import { changeTime } from "../billing/past.ts";
import type { StoredPeriod } from "../billing/types.ts";
import type { Draft } from "../encoding/wire.ts";
import { closingTime } from "../limiter/closing.ts";
import type { LimitWriter } from "../limiter/meters.ts";
import { hasSubscriptionRules } from "../limiter/rules.ts";
import { isLive, OpenAccount } from "./account.ts";
import { addOverage, limitOverages, spansTime, splitOverages, sumOverages } from "./overages.ts";
import type { Grant, Ledger, Notice, Overage } from "./types.ts";

/** A period remembers this many notices. It must be the same on all nodes. */
const NOTIFIED_MAX = 64;
/** Replaces the percentage in `Ledger.notified`. */
const LOW = "low";
/** One refund undoes this many draws, and returns the rest as one grant. It must be the same on all nodes. */
const REFUNDED_DRAWS_MAX = 50;

export type PaidPeriod = Pick<StoredPeriod, "name" | "from" | "until" | "isInferred" | "hasLedger"> &
  Partial<StoredPeriod>;

/** The sums of the other fragments of a paid period. */
export interface Fragments {
  /** The usage that counts against the shared allowance. Refunds can make it negative. */
  readonly included: bigint;
  readonly debt: bigint;
  /** False if a counter has expired. */
  readonly isComplete: boolean;
}

/** Absent for a closed period, whose ledger keeps what it has carried. */
export interface Sharing {
  readonly own?: Fragments | undefined;
  /** Of the paid period into which this period has spilled. */
  readonly next?: Fragments | undefined;
}

/** An expired counter gives no allowance back. */
function updateCarried(stored: bigint, others: Fragments | undefined, reset?: bigint): bigint {
  if (others === undefined) return stored;
  const carried = reset === undefined ? others.included : greater(0n, others.included - reset);
  return others.isComplete ? carried : greater(carried, stored);
}

interface Amounts {
  readonly max: bigint;
  readonly recorded: bigint;
  /** The usage before a reset, which cluster version 5 has made without a ledger. */
  readonly offset: bigint;
  readonly sharing?: Sharing | undefined;
}

/** Changes nothing before {@link store}. A period within its allowance and without notices needs no ledger. */
export class Balance {
  readonly #history: LimitHistory;
  readonly #period: PaidPeriod;
  readonly #max: bigint;
  readonly #carriedAfter: bigint;
  readonly #carriedDebt: bigint;
  readonly #ledger: Draft<Ledger>;
  readonly #notices: Notice[] = [];
  #account: OpenAccount | undefined;
  #recorded: bigint;
  #carried: bigint;
  #hasChanged = false;
  #hasRefund = false;

  constructor(history: LimitHistory, period: PaidPeriod, { max, recorded, offset, sharing }: Amounts) {
    this.#history = history;
    this.#period = period;
    this.#max = max;
    this.#recorded = recorded;
    this.#ledger = period.hasLedger
      ? { ...this.account.readLedger(period.name) }
      : {
          name: period.name,
          granted: 0n,
          // The order of earlier usage is unknown, so all that exceeds the highest allowance counts as overage.
          overage: period.isInferred && recorded - offset > max ? recorded : 0n,
          updatedAt: period.from,
          resetIncluded: offset,
          resetOverage: 0n,
          earlierDraws: 0,
          lastDraw: undefined,
          notified: [],
        };
    this.#limitResets();
    const { carried = 0n, carriedAfter = 0n, resetCarried } = this.#ledger;
    this.#carried = updateCarried(carried, sharing?.own, resetCarried);
    this.#carriedAfter = updateCarried(carriedAfter, sharing?.next);
    this.#carriedDebt = sharing?.own?.debt ?? 0n;
    if (this.#ledger.overage === 0n) return;
    if (this.#datesOverage) this.#coverOverages();
    else this.#applyRaises();
  }

  get #datesOverage(): boolean {
    return hasSubscriptionRules(this.#history.view.format);
  }

  get account(): OpenAccount {
    this.#account ??= new OpenAccount(this.#history.view.periods, this.#history.owner);
    return this.#account;
  }

  get granted(): bigint {
    return this.#ledger.granted;
  }

  get overage(): bigint {
    return this.#ledger.overage;
  }

  get hasRefund(): boolean {
    return this.#hasRefund;
  }

  get carried(): bigint {
    return this.#carried;
  }

  get spilled(): bigint {
    return this.#ledger.spilled ?? 0n;
  }

  /** The usage that counts against this period's own allowance. Refunds can make it negative. */
  get charged(): bigint {
    return this.#included - this.#ledger.resetIncluded - this.spilled;
  }

  /** Like {@link charged}, with the usage from before a reset. */
  get chargedEver(): bigint {
    return this.#included - this.spilled;
  }

  /** The overage since the latest reset, with that of the other fragments. */
  get debt(): bigint {
    return this.#debt + (this.#ledger.resetCarried === undefined ? this.#carriedDebt : 0n);
  }

  get #debt(): bigint {
    return this.#ledger.overage - this.#ledger.resetOverage;
  }

  /** The overage of the usage from after the period's end. */
  get spilledOverage(): bigint {
    return sumOverages(this.#overages().filter(({ last }) => last >= this.#period.until));
  }

  /** The unused part of the allowance. */
  get room(): bigint {
    return this.#roomUnder(this.#max);
  }

  /** The unused allowance for usage with this timestamp, whose allowance may have been higher than the latest. */
  roomAt(at: number): bigint {
    if (!this.#datesOverage || at >= this.#history.view.time) return this.room;
    const first = Math.max(at, this.#period.from);
    return greater(this.room, this.#roomFor({ first, last: first }, this.#allowances(first)));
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
    for (const grant of this.#grants) if (this.#qualifies(grant, at)) credit += grant.left;
    return credit;
  }

  /**
   * @param usedAt - the timestamp of the usage, or of its reservation.
   * @param at - the time at which a grant must not have expired.
   * @param settlesHold - admits grants from after the period, because a later period may have spent the reserved one instead.
   */
  record(by: bigint, usedAt: number, at: number, settlesHold = false): void {
    const { granted, overage } = this.#ledger;
    this.#divide(by, usedAt, at, settlesHold);
    const { notifyBelow } = this.#history.owner.policy.settings;
    if (notifyBelow === undefined || by <= 0n) return;
    const { time } = this.#history.view;
    if (time < this.#period.until) {
      if (this.overage - overage < by) this.#notifyIfLow(notifyBelow, this.room);
    } else if (this.granted > granted) {
      // Late usage concerns the subject only through its grants. The running period has at most its whole allowance left.
      this.#notifyIfLow(notifyBelow, this.#history.maxBefore(time + 1));
    }
  }

  #divide(by: bigint, usedAt: number, at: number, settlesHold: boolean): void {
    const [ledger, { room }] = [this.#ledger, this];
    const covered = by > room ? lesser(by, this.roomAt(usedAt)) : by;
    const isAfterEnd = this.#datesOverage && usedAt >= this.#period.until && usedAt < this.#history.view.time;
    // Refunds can make the included usage negative, and `spilled` is a part of it.
    if (isAfterEnd && by > 0n && this.#included >= 0n)
      this.#spill(lesser(covered, this.#roomFor({ first: usedAt, last: usedAt }, this.#allowances(usedAt))));
    this.#recorded += by;
    if (by < 0n) return this.#refund(-by);
    this.#notifyThresholds(by);
    if (covered === by) return;
    this.#hasChanged = true;
    const unpaid = this.#draw(
      by - covered,
      this.#grants.filter((grant) => this.#qualifies(grant, at, settlesHold)),
    );
    if (unpaid > 0n && this.#datesOverage)
      ledger.overages = addOverage(
        this.#overages(),
        Math.max(usedAt, this.#period.from),
        unpaid,
        this.#history.view.time,
      );
    ledger.overage += unpaid;
  }

  /** Prepares for a change that applies from `time` on. @param usedSince - the usage with this timestamp or a later one. */
  splitOverage(time: number, usedSince: () => bigint): void {
    const overages = this.#overages();
    if (!overages.some((overage) => spansTime(overage, time))) return;
    this.#ledger.overages = splitOverages(overages, time, usedSince());
    this.#hasChanged = true;
  }

  /** Prepares for the period's end at `time`: the usage since then gives its share of the allowance back. Follows {@link splitOverage}. */
  spillSince(time: number, usedSince: bigint): void {
    const unpaid = sumOverages(this.#overages().filter(({ first }) => first >= time));
    // Grants may have paid for that usage, and the share that it never had must not pay for earlier overage.
    const granted = this.#debt > unpaid ? this.granted : 0n;
    const amount = lesser(usedSince - unpaid - granted - this.spilled, this.charged);
    if (amount > 0n) this.#spill(amount);
  }

  /** @param amount - pays the latest overage, up to this much. */
  payOverage(grant: Grant, amount: bigint = this.#ledger.overage): void {
    if (amount === 0n) return;
    this.#hasChanged = true;
    const unpaid = this.#draw(amount, [grant]);
    this.#ledger.overage -= amount - unpaid;
    this.#limitResets();
  }

  forgetLowNotices(): void {
    const notified = this.#ledger.notified.filter((name) => !name.startsWith(LOW));
    this.#hasChanged ||= notified.length < this.#ledger.notified.length;
    this.#ledger.notified = notified;
  }

  /** Makes the whole allowance available again. Grants stay spent, and overage stays due. */
  reset(): void {
    const isUsed = this.#recorded > 0n || this.#carried > 0n || this.#carriedDebt > 0n;
    this.#hasChanged ||= isUsed;
    if (isUsed && this.#period.paidFrom !== undefined) {
      this.#ledger.resetCarried = (this.#ledger.resetCarried ?? 0n) + greater(0n, this.#carried);
      this.#carried = 0n;
    }
    this.#ledger.resetIncluded = greater(0n, this.#included - this.spilled);
    this.#ledger.resetOverage = this.#ledger.overage;
  }

  /** @param period - stored if the ledger is the period's first. */
  store(writer: LimitWriter, period: StoredPeriod): void {
    const { view, owner } = this.#history;
    const ledger = this.#ledger;
    const carried = (this.#recorded !== 0n && this.#carried) || undefined;
    const carriedAfter = (this.#recorded !== 0n && this.#carriedAfter) || undefined;
    if (this.#hasChanged || carried !== ledger.carried || carriedAfter !== ledger.carriedAfter) {
      // Another period of the same check may have stored the account. With grants, `decide` refuses such a check.
      if (!owner.policy.hasGrants) this.#account = undefined;
      if (this.#datesOverage) ledger.overages = this.#debt > 0n ? this.#overages() : undefined;
      ledger.updatedAt = view.time;
      ledger.carried = carried;
      ledger.carriedAfter = carriedAfter;
      this.account.putLedger(ledger);
      if (!period.hasLedger)
        writer.putPeriod(owner, { ...(view.periods.period(owner, period.name) ?? period), hasLedger: true });
    }
    this.#account?.store(writer);
    for (const notice of this.#notices) writer.putNotice(notice);
  }

  get #grants(): readonly Grant[] {
    return this.#history.owner.policy.hasGrants ? this.account.grants : [];
  }

  /** An event that `ifClosed` has moved here cannot use a grant that expired before this period. */
  #qualifies(grant: Grant, at: number, mayBeLater = false): boolean {
    const { from, until } = this.#period;
    return (
      isLive(grant, Math.max(at, from)) &&
      (mayBeLater || grant.since < until || changeTime(this.#history.owner.policy, grant) < until)
    );
  }

  /** Refunds, grants and resets change only the total. The overage of cluster version 6 dates from the ledger's last change. */
  #overages(): readonly Overage[] {
    const { overages = [], updatedAt } = this.#ledger;
    const undated = this.#debt - sumOverages(overages);
    if (undated <= 0n) return undated === 0n ? overages : limitOverages(overages, this.#debt);
    return addOverage(
      overages,
      Math.min(updatedAt, this.#period.until - 1),
      undated,
      this.#history.view.time,
    );
  }

  /** When the allowances stop covering the usage from before the period's end, and from after it. Closing stops both. */
  get #horizons(): readonly [own: number, spilled: number] {
    const { until, nominalUntil = until, searchUntil = until, paidUntil = 0, spillUntil = 0 } = this.#period;
    const closesAt =
      paidUntil + spillUntil > 0 ? closingTime(this.#history.owner.policy.closings, nominalUntil) : 0;
    return [
      Math.max(until, Math.min(paidUntil, closesAt)),
      Math.max(until, searchUntil, Math.min(spillUntil, closesAt)),
    ];
  }

  #allowances(since: number): Allowance[] {
    const end = Math.min(Math.max(...this.#horizons), this.#history.view.time + 1);
    return this.#history.allowances(Math.min(since, end - 1), end);
  }

  /** Usage from after the period's end has the next period's limit, which does not cover earlier usage. */
  #roomFor({ first, last }: Omit<Overage, "amount">, allowances: readonly Allowance[]): bigint {
    const [{ until }, [ownEnd, spilledEnd]] = [this.#period, this.#horizons];
    const [since, end] =
      last < until ? [first, ownEnd] : [Math.min(Math.max(first, until), spilledEnd - 1), spilledEnd];
    let highest = 0n;
    for (const [position, allowance] of allowances.entries())
      if (allowance.since < end && (allowances[position + 1]?.since ?? end + 1) > since)
        highest = greater(highest, allowance.max);
    return last < until ? this.#roomUnder(highest) : greater(0n, highest - this.spilled - this.#carriedAfter);
  }

  #spill(amount: bigint): void {
    this.#ledger.spilled = this.spilled + amount;
    this.#hasChanged = true;
  }

  #limitSpill(): void {
    this.#ledger.spilled &&= lesser(this.#ledger.spilled, greater(0n, this.#included));
  }

  /** One write can raise the allowance of a million subjects, so each ledger learns of that from the history. */
  #coverOverages(): void {
    const overages = this.#overages();
    if (overages[0] === undefined) return;
    const allowances = this.#allowances(overages[0].first);
    this.#ledger.overages = overages.flatMap((overage) => {
      const covered = lesser(overage.amount, this.#roomFor(overage, allowances));
      if (covered === 0n) return [overage];
      this.#hasChanged = true;
      this.#ledger.overage -= covered;
      if (overage.last >= this.#period.until) this.#spill(covered);
      return covered < overage.amount ? [{ ...overage, amount: overage.amount - covered }] : [];
    });
    // Otherwise the room would change when this balance is stored and read again.
    this.#limitSpill();
  }

  /** Like {@link #coverOverages}, by the rules of cluster version 6. */
  #applyRaises(): void {
    const [ledger, history] = [this.#ledger, this.#history];
    const until = Math.min(this.#period.until, history.view.time + 1);
    const since = Math.min(ledger.updatedAt, until - 1);
    // In the last instant of a period that `newPeriod` has ended, `#max` is already the next period's allowance.
    const highest = history.allowances(since, until).reduce((most, { max }) => greater(most, max), 0n);
    const beyond = this.#recorded - ledger.granted - ledger.resetIncluded - highest;
    const overage = lesser(ledger.overage, greater(ledger.resetOverage, beyond));
    this.#hasChanged ||= overage !== ledger.overage;
    ledger.overage = overage;
  }

  /** Returns the part of the amount that the grants cannot pay. */
  #draw(amount: bigint, grants: readonly Grant[]): bigint {
    const [ledger, { time }] = [this.#ledger, this.#history.view];
    let [unpaid, hasSpentLiveGrant] = [amount, false];
    for (const grant of grants) {
      const drawn = lesser(unpaid, grant.left);
      if (drawn === 0n) break;
      this.account.putGrant({ ...grant, left: grant.left - drawn });
      const last = ledger.lastDraw;
      if (last !== undefined && last.id !== grant.id)
        this.account.putDraw(ledger.name, ++ledger.earlierDraws, last);
      ledger.lastDraw = { id: grant.id, amount: drawn + (last?.id === grant.id ? last.amount : 0n) };
      ledger.granted += drawn;
      unpaid -= drawn;
      hasSpentLiveGrant ||= drawn === grant.left && isLive(grant, time);
    }
    if (
      hasSpentLiveGrant &&
      !this.account.isExhausted &&
      !this.account.grants.some((grant) => isLive(grant, time))
    ) {
      this.account.isExhausted = true;
      this.#notify(undefined);
    }
    return unpaid;
  }

  #refund(amount: bigint): void {
    const ledger = this.#ledger;
    const isBounded = hasSubscriptionRules(this.#history.view.format);
    let rest = lesser(ledger.granted, greater(0n, amount - ledger.overage));
    this.#hasRefund = true;
    this.#hasChanged ||= this.#period.hasLedger || this.#period.paidFrom !== undefined;
    ledger.overage = greater(0n, ledger.overage - amount);
    ledger.granted -= rest;
    for (let undone = 0; ledger.lastDraw !== undefined && rest > 0n; undone++) {
      if (isBounded && (undone === REFUNDED_DRAWS_MAX || this.account.isFull)) {
        this.account.addRefund(rest, Math.min(this.#history.view.time, this.#period.until - 1));
        break;
      }
      const last = ledger.lastDraw;
      const [returned, grant] = [lesser(rest, last.amount), this.account.grant(last.id)];
      if (grant !== undefined) this.account.putGrant({ ...grant, left: grant.left + returned });
      rest -= returned;
      if (returned < last.amount) ledger.lastDraw = { id: last.id, amount: last.amount - returned };
      else
        ledger.lastDraw =
          ledger.earlierDraws > 0 ? this.account.readDraw(ledger.name, ledger.earlierDraws--) : undefined;
    }
    this.#limitResets();
  }

  /** Refunds, payments and direct writes can leave less than there was before a reset. */
  #limitResets(): void {
    const ledger = this.#ledger;
    this.#limitSpill();
    if (!this.#period.hasLedger || (ledger.resetIncluded === 0n && ledger.resetOverage === 0n)) return;
    // A fragment can have more overage than usage, if it has the refund for another fragment.
    const most = this.#period.paidFrom === undefined ? greater(0n, this.#recorded) : ledger.overage;
    const overage = lesser(lesser(ledger.resetOverage, ledger.overage), most);
    const included = lesser(ledger.resetIncluded, greater(0n, this.#included));
    this.#hasChanged ||= overage !== ledger.resetOverage || included !== ledger.resetIncluded;
    [ledger.resetOverage, ledger.resetIncluded] = [overage, included];
  }

  #notifyThresholds(by: bigint): void {
    for (const percent of this.#history.owner.policy.settings.notifyAt ?? []) {
      const [threshold, used] = [BigInt(percent) * this.#max, this.#recorded + this.carried];
      if (threshold === 0n || 100n * used < threshold || 100n * (used - by) >= threshold) continue;
      this.#notifyOnce(percent);
    }
  }

  /** The usage need not cross the amount itself, because an expiry or a downgrade may have done so without a notice. */
  #notifyIfLow(notifyBelow: bigint, room: bigint): void {
    let left = room;
    for (const grant of this.#grants) if (isLive(grant, this.#history.view.time)) left += grant.left;
    if (left < notifyBelow) this.#notifyOnce(undefined, left);
  }

  #notifyOnce(percent: number | undefined, left?: bigint): void {
    const name = `${percent ?? LOW} ${this.#max}`;
    if (this.#ledger.notified.includes(name)) return;
    this.#ledger.notified = [...this.#ledger.notified, name].slice(-NOTIFIED_MAX);
    this.#hasChanged = true;
    this.#notify(percent, left);
  }

  #notify(percent: number | undefined, left?: bigint): void {
    const { view, owner } = this.#history;
    const about = { policy: owner.policy.name, subject: owner.subject, name: this.#period.name };
    const used = this.#recorded + this.carried;
    this.#notices.push({ time: view.time, used, max: this.#max, percent, left, ...about });
  }
}
