/** Decides which notices one period's balance causes: a threshold, low credit, credit that is used up, or a refusal. */

import { isLive } from "./account.ts";
import type { OpenLedger } from "./open-ledger.ts";
import type { Notice, RefusedCall } from "./types.ts";

/** A period remembers this many notices. It must be the same on all nodes. */
const NOTIFIED_MAX = 64;
/* These replace the percentage in `Ledger.notified`. */
const LOW = "low";
const REFUSED = "refused";
/** Ends the name of a notice about the next paid period. */
const NEXT = " next";

export interface NoticeAmounts {
  readonly max: bigint;
  /** The usage before the change, without what other fragments have added. */
  readonly before: bigint;
  readonly used: bigint;
  readonly usedAt: number;
  /** Whether the amounts belong to the next paid period. */
  readonly isNext: boolean;
}

/** The part of `Balance` that can still pay for usage. */
interface Funds {
  readonly room: bigint;
  roomAt(at: number): bigint;
  hasEnded(isNext: boolean): boolean;
}

export function listNotified(notified: readonly string[], isNext: boolean): readonly string[] {
  return isNext
    ? notified.flatMap((name) => (name.endsWith(NEXT) ? name.slice(0, -NEXT.length) : []))
    : notified;
}

/** After a new grant, low credit and a refusal are reported again. */
export function forgetShortages(open: OpenLedger): void {
  const kept = open.ledger.notified.filter((name) => !name.startsWith(LOW) && !name.startsWith(REFUSED));
  if (kept.length < open.ledger.notified.length) open.edit().notified = kept;
}

/** The usage need not cross a threshold itself, because a lower limit or a late webhook may have done so without a notice. */
export function notifyThresholds(
  open: OpenLedger,
  amounts: NoticeAmounts,
  notifiedElsewhere: readonly string[] | undefined,
): void {
  const { max, before, used } = amounts;
  for (const percent of open.history.owner.policy.settings.notifyAt ?? []) {
    const threshold = BigInt(percent) * max;
    if (threshold === 0n || 100n * used < threshold) continue;
    if (!open.history.view.behavior.notifiesAboveThreshold && 100n * before >= threshold) continue;
    if (!notifiedElsewhere?.includes(`${percent} ${max}`)) notifyOnce(open, amounts, percent);
  }
}

/** The usage need not cross `notifyBelow` itself, because an expiry or a downgrade may have done so without a notice. */
export function notifyIfLow(open: OpenLedger, amounts: NoticeAmounts, funds: Funds, hasDrawn: boolean): void {
  const { view, owner } = open.history;
  const { notifyBelow } = owner.policy.settings;
  if (notifyBelow === undefined) return;
  let left: bigint;
  if (!funds.hasEnded(amounts.isNext)) left = amounts.isNext ? funds.roomAt(amounts.usedAt) : funds.room;
  // An event for an ended period lowers what is left now only if it spends credit. The running allowance then counts as unused.
  else if (hasDrawn) left = open.history.maxBefore(view.time + 1);
  else return;
  if (owner.policy.hasGrants)
    for (const grant of open.account.grants) if (isLive(grant, view.time)) left += grant.left;
  if (left < notifyBelow) notifyOnce(open, amounts, undefined, left);
}

export function notifyIfUsedUp(open: OpenLedger, amounts: NoticeAmounts): void {
  const { account } = open;
  if (account.isExhausted || account.grants.some((grant) => isLive(grant, open.history.view.time))) return;
  account.isExhausted = true;
  notify(open, amounts, { percent: undefined });
}

/** Returns false, and leaves the ledger unchanged, if a refusal under these limits has been reported. */
export function notifyRefusal(
  open: OpenLedger,
  amounts: NoticeAmounts,
  { cost, left, maxOverage }: RefusedCall,
  notifiedElsewhere: readonly string[] | undefined,
): boolean {
  const name = `${REFUSED} ${amounts.max} ${maxOverage}`;
  if (open.ledger.notified.includes(name)) return false;
  // If a lower limit has cut the subject off, no usage follows that would report the thresholds.
  notifyThresholds(open, amounts, notifiedElsewhere);
  remember(open, name);
  notify(open, amounts, { percent: undefined, left, cost });
  return true;
}

function notifyOnce(
  open: OpenLedger,
  amounts: NoticeAmounts,
  percent: number | undefined,
  left?: bigint,
): void {
  const name = `${percent ?? LOW} ${amounts.max}`;
  const { notified } = open.ledger;
  if (notified.includes(name) || notified.includes(name + NEXT)) return;
  remember(open, amounts.isNext ? name + NEXT : name);
  notify(open, amounts, { percent, left });
}

function remember(open: OpenLedger, name: string): void {
  open.edit().notified = [...open.ledger.notified, name].slice(-NOTIFIED_MAX);
}

function notify(
  open: OpenLedger,
  { used, max }: NoticeAmounts,
  { percent, left, cost }: Pick<Notice, "percent" | "left" | "cost">,
): void {
  const { view, owner } = open.history;
  const about = { policy: owner.policy.name, subject: owner.subject, name: open.ledger.name };
  open.notices ??= [];
  open.notices.push({ time: view.time, used, max, percent, left, cost, ...about });
}
