/** The counter of a policy's period, together with the subject's grants. */

import { greater, lesser } from "../../../base/index.ts";
import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { periodExpiry } from "../../storage/rules/past.ts";
import type { PolicySettings, Rule } from "../../storage/rules/types.ts";
import type { EventRecord } from "../../types.ts";
import { Balance } from "../books/balance.ts";
import { claimedCredit } from "../books/claims.ts";
import { Customer, type Effects, LEDGER_ONLY } from "../books/customer.ts";
import { readSharing } from "../books/read-balance.ts";
import { periodKey } from "../books/subject-periods.ts";
import type { Change, LimitView, LimitWriter, NewEvent } from "../books/view.ts";
import { type Call, CounterMeter, type OpenEvent } from "./meters.ts";

interface Quota {
  readonly key: string;
  readonly period: StoredPeriod;
  readonly history: LimitHistory;
  /** The timestamp of the call. */
  readonly at: number;
  /** The timestamp of the reservation that the call settles. */
  readonly reservedAt: number | undefined;
  /** The amount of that reservation. */
  readonly reserved: bigint | undefined;
}

const WITH_GRANTS: Effects = { claims: true, fragments: "refund" };
const WITHOUT_GRANTS: Effects = { claims: false, fragments: "refund" };

export class QuotaMeter extends CounterMeter {
  readonly #view: LimitView;
  readonly #quota: Quota;
  readonly #balance: Balance;
  /** A check needs a grant that has expired neither at the call's timestamp nor now. */
  readonly #checkedAt: number;
  readonly #hasGrants: boolean;
  readonly #maxOverage: bigint;
  /** A duplicate event reports the usage as of its first delivery. Grants have no history, so `remaining` needs the current holds. */
  #heldBeforeRewind: bigint | undefined;
  /** The amount of the call's reservation, until the call settles it. */
  #reserved: bigint | undefined;

  constructor(view: LimitView, quota: Quota, rule: Rule & Pick<PolicySettings, "maxOverage">) {
    super(view, quota, rule, true);
    this.#view = view;
    this.#quota = quota;
    this.#reserved = quota.reserved;
    this.#checkedAt = Math.max(quota.at, view.time);
    this.#hasGrants = quota.history.owner.policy.hasGrants === true;
    this.#maxOverage = rule.maxOverage ?? 0n;
    this.#balance = Balance.read(quota.history, quota.period, {
      max: rule.max,
      recorded: this.value - this.held,
      offset: this.value - super.used,
      sharing: readSharing(view, quota.history, quota.period),
    });
  }

  override get used(): bigint {
    return super.used + this.#balance.carried;
  }

  protected override get countsLabels(): boolean {
    return true;
  }

  get account(): string | undefined {
    return this.#hasGrants ? periodKey(this.#quota.history.owner, "") : undefined;
  }

  override get extra(): bigint {
    const balance = this.#balance;
    const at = this.#usedAt;
    if (balance.isAfterEnd(at) && !this.isBlocked) return this.#lateExtra(balance.roomAt(at));
    return (this.#mayExceed ? this.#extra(balance.room, false) : 0n) - balance.heldElsewhere(at);
  }

  fitsLate(amount: bigint): boolean {
    if (this.isBlocked) return false;
    const room = this.#balance.roomAt(this.#usedAt);
    return room > this.#balance.room && amount <= this.capacity + this.#lateExtra(room) - this.used;
  }

  #lateExtra(room: bigint): bigint {
    return this.#extra(room, true) - this.#balance.heldElsewhere(this.#usedAt);
  }

  protected override get usedElsewhere(): bigint {
    return this.#balance.usedElsewhere;
  }

  /** After a reset, `usedElsewhere` lacks the other fragments' earlier usage, so any refund may be justified. */
  protected override exceedsUsage(refund: bigint): boolean {
    return !this.#balance.isResetFragment && super.exceedsUsage(refund);
  }

  get #usedAt(): number {
    return this.#quota.reservedAt ?? this.#quota.at;
  }

  #extra(room: bigint, isLate: boolean): bigint {
    const balance = this.#balance;
    const { history, period } = this.#quota;
    let credit = balance.credit(this.#checkedAt);
    const usesGrants = credit > 0n || balance.granted > 0n;
    if (!usesGrants && this.#maxOverage === 0n && !isLate) return 0n;
    const isAfterEnd = balance.isAfterEnd(this.#usedAt);
    const paidFrom = isAfterEnd ? period.spillUntil && period.until : period.paidFrom;
    for (const claim of usesGrants ? balance.account.claims : [])
      if (claim.name !== period.name) credit -= claimedCredit(this.#view, history, claim, paidFrom);
    const held = this.#heldBeforeRewind ?? this.held;
    // A late webhook has ended this period before the call. Other holds use its room first, and only their rest takes from
    // the next allowance.
    const taken = isAfterEnd ? greater(this.#reserved ?? 0n, held - balance.room) : held;
    const payable = room + greater(0n, credit);
    // `credit` is negative if usage has spent credit that another period's holds had claimed. Those holds will settle as
    // overage, so the shortfall counts against `maxOverage` here.
    const overageLeft = greater(0n, this.#maxOverage + lesser(0n, credit)) - balance.debtAt(this.#usedAt);
    return (
      (payable > 0n ? payable + greater(0n, overageLeft) : overageLeft) - taken - (this.capacity - this.used)
    );
  }

  /** An override of 0 blocks a subject, whatever it has paid. */
  protected get isBlocked(): boolean {
    return this.#quota.history.override?.settings?.max === 0n;
  }

  get #mayExceed(): boolean {
    return (this.#hasGrants || this.#maxOverage > 0n) && !this.isBlocked;
  }

  override fitsAt(cost: bigint): number | undefined {
    return super.fitsAt(
      cost - (this.#mayExceed ? this.#balance.credit(this.#quota.period.until) + this.#maxOverage : 0n),
    );
  }

  reportRefusal({ event }: Call, amount: bigint): Change | undefined {
    const { history, period } = this.#quota;
    const { policy } = history.owner;
    if ((policy.settings.notifyAt ?? policy.settings.notifyBelow) === undefined || !this.#isInUse)
      return undefined;
    const cost = amount + (event?.hold?.hold?.by ?? 0n);
    const left = this.#leftWithoutHolds;
    // This includes the checks that cost 0, with which a grant or a new period begins.
    const isTemporary = cost <= left;
    // A call that exceeds the whole limit is itself at fault, and smaller calls still pass. A refused reading always exceeds it.
    const isOversized =
      policy.settings.measure === undefined && left > 0n && cost > left + this.used - this.held;
    if (isTemporary || isOversized) return undefined;
    if (!this.#balance.notifyRefusal({ cost, left, maxOverage: this.#maxOverage })) return undefined;
    // A fragment without a counter may get its row here, and the row needs a timer that removes it.
    const expiring = { ...period, expiresAt: periodExpiry(policy, period.nominalUntil) };
    return {
      store: (writer) => Customer.change(this.#view, writer, history, expiring, this.#balance, LEDGER_ONLY),
    };
  }

  /** Whether the period is running, and has a counter or usage in another fragment. A made-up subject must leave no rows. */
  get #isInUse(): boolean {
    const { from, until } = this.#quota.period;
    const { time } = this.#view;
    if (time < from || time >= until) return false;
    return this.#view.counter(this.key) !== undefined || this.usedElsewhere > 0n;
  }

  /** The largest cost that would fit if the subject had no holds, in this period or in any other. */
  get #leftWithoutHolds(): bigint {
    const balance = this.#balance;
    const unused = greater(0n, this.capacity - this.used + this.held);
    if (this.isBlocked) return unused;
    const credit = balance.credit(this.#checkedAt);
    const room = balance.roomAt(this.#usedAt);
    if (credit + balance.granted + this.#maxOverage === 0n && room === balance.room) return unused;
    return room + credit + greater(0n, this.#maxOverage - balance.debtAt(this.#usedAt));
  }

  protected override add(cost: bigint): void {
    const before = this.value;
    super.add(cost);
    this.#balance.record(this.value - before, this.#usedAt, this.#checkedAt);
  }

  protected override addEvent(event: NewEvent, isUsage: boolean): bigint {
    const by = super.addEvent(event, isUsage);
    const { at, reservedAt = isUsage ? at : this.#checkedAt } = this.#quota;
    if (event.heldUntil === undefined) this.#balance.record(by, this.#usedAt, reservedAt, this.#reserved);
    this.#reserved = undefined;
    return by;
  }

  cancel({ id }: OpenEvent): Change {
    return { store: (writer) => writer.releaseHold(this.key, id) };
  }

  override rewind(record: EventRecord): void {
    this.#heldBeforeRewind = this.held;
    super.rewind(record);
  }

  override reset(): void {
    super.reset();
    this.#balance.reset();
  }

  override store(writer: LimitWriter): void {
    super.store(writer);
    const { history, period } = this.#quota;
    const effects = this.#hasGrants ? WITH_GRANTS : WITHOUT_GRANTS;
    Customer.change(this.#view, writer, history, period, this.#balance, effects);
  }
}
