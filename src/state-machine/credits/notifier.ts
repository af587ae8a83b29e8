/** Decides which notices a change of one period's balance causes: a threshold, low credit, or credit that is used up. */

import type { LimitHistory } from "../billing/limit-history.ts";
import type { Draft } from "../encoding/wire.ts";
import { isLive, type OpenAccount } from "./account.ts";
import type { Ledger, Notice } from "./types.ts";

/** A period remembers this many notices. It must be the same on all nodes. */
const NOTIFIED_MAX = 64;
/** Replaces the percentage in `Ledger.notified`. */
const LOW = "low";
/** Ends the name of a notice about the next paid period. */
const NEXT = " next";

export interface NoticeAmounts {
  readonly max: bigint;
  /** The usage before the change, without what other fragments have added. */
  readonly before: bigint;
  readonly used: bigint;
  /** Whether the amounts belong to the next paid period. */
  readonly isNext: boolean;
}

/** The part of `Balance` that can still pay for usage. */
interface Funds {
  readonly account: OpenAccount;
  readonly room: bigint;
  roomAt(at: number): bigint;
  hasEnded(isNext: boolean): boolean;
}

export class Notifier {
  readonly #history: LimitHistory;
  readonly #ledger: Draft<Ledger>;
  /** Undefined until the first notice. */
  notices: Notice[] | undefined;

  constructor(history: LimitHistory, ledger: Draft<Ledger>) {
    this.#history = history;
    this.#ledger = ledger;
  }

  listNotified(isNext: boolean): readonly string[] {
    const { notified } = this.#ledger;
    return isNext
      ? notified.flatMap((name) => (name.endsWith(NEXT) ? name.slice(0, -NEXT.length) : []))
      : notified;
  }

  /** Returns whether the ledger has changed. */
  forgetLowNotices(): boolean {
    const { notified } = this.#ledger;
    this.#ledger.notified = notified.filter((name) => !name.startsWith(LOW));
    return this.#ledger.notified.length < notified.length;
  }

  /** `before` omits carried usage, so a threshold that was crossed before a late webhook is reported with the next usage. */
  notifyThresholds(amounts: NoticeAmounts, notifiedElsewhere: readonly string[] | undefined): void {
    const { max, before, used } = amounts;
    for (const percent of this.#history.owner.policy.settings.notifyAt ?? []) {
      const threshold = BigInt(percent) * max;
      if (threshold === 0n || 100n * used < threshold || 100n * before >= threshold) continue;
      if (!notifiedElsewhere?.includes(`${percent} ${max}`)) this.#notifyOnce(amounts, percent);
    }
  }

  /** The usage need not cross `notifyBelow` itself, because an expiry or a downgrade may have done so without a notice. */
  notifyIfLow(amounts: NoticeAmounts, funds: Funds, usedAt: number, hasDrawn: boolean): void {
    const { view, owner } = this.#history;
    const { notifyBelow } = owner.policy.settings;
    if (notifyBelow === undefined) return;
    let left: bigint;
    if (!funds.hasEnded(amounts.isNext)) left = amounts.isNext ? funds.roomAt(usedAt) : funds.room;
    // A late event of an ended period has spent credit. The running period is not read here, so assume that its allowance is unused.
    else if (hasDrawn) left = this.#history.maxBefore(view.time + 1);
    else return;
    if (owner.policy.hasGrants)
      for (const grant of funds.account.grants) if (isLive(grant, view.time)) left += grant.left;
    if (left < notifyBelow) this.#notifyOnce(amounts, undefined, left);
  }

  notifyIfUsedUp(amounts: NoticeAmounts, account: OpenAccount): void {
    if (account.isExhausted || account.grants.some((grant) => isLive(grant, this.#history.view.time))) return;
    account.isExhausted = true;
    this.#notify(amounts, undefined);
  }

  #notifyOnce(amounts: NoticeAmounts, percent: number | undefined, left?: bigint): void {
    const name = `${percent ?? LOW} ${amounts.max}`;
    const { notified } = this.#ledger;
    if (notified.includes(name) || notified.includes(name + NEXT)) return;
    this.#ledger.notified = [...notified, amounts.isNext ? name + NEXT : name].slice(-NOTIFIED_MAX);
    this.#notify(amounts, percent, left);
  }

  #notify({ used, max }: NoticeAmounts, percent: number | undefined, left?: bigint): void {
    const { view, owner } = this.#history;
    const about = { policy: owner.policy.name, subject: owner.subject, name: this.#ledger.name };
    this.notices ??= [];
    this.notices.push({ time: view.time, used, max, percent, left, ...about });
  }
}
