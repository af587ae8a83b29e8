/** Moves credit between a subject's grants and a ledger's stack of draws. */

import { lesser } from "../../../base/index.ts";
import { isLive } from "./account.ts";
import { type NoticeAmounts, notifyIfUsedUp } from "./notifier.ts";
import type { OpenLedger } from "./open-ledger.ts";
import type { Grant } from "./types.ts";

/** One refund undoes this many draws, and returns the rest as one grant. It must be the same on all nodes. */
const REFUNDED_DRAWS_MAX = 50;

type LatestDraw = Pick<Grant, "since" | "amount" | "isVoided">;

/** Returns the part of the amount that the grants cannot pay. */
export function draw(
  open: OpenLedger,
  amount: bigint,
  grants: readonly Grant[],
  amounts: NoticeAmounts,
): bigint {
  const ledger = open.edit();
  const { time } = open.history.view;
  let unpaid = amount;
  let hasSpentLiveGrant = false;
  for (const grant of grants) {
    const drawn = lesser(unpaid, grant.left);
    if (drawn === 0n) break;
    open.account.putGrant({ ...grant, left: grant.left - drawn });
    const last = ledger.lastDraw;
    if (last !== undefined && last.id !== grant.id)
      open.account.putDraw(ledger.name, ++ledger.earlierDraws, last);
    ledger.lastDraw = { id: grant.id, amount: drawn + (last?.id === grant.id ? last.amount : 0n) };
    ledger.granted += drawn;
    unpaid -= drawn;
    hasSpentLiveGrant ||= drawn === grant.left && isLive(grant, time);
  }
  if (hasSpentLiveGrant) notifyIfUsedUp(open, amounts);
  return unpaid;
}

/** Undoes the latest draws first. */
export function undoDraws(open: OpenLedger, amount: bigint): void {
  if (amount === 0n) return;
  const ledger = open.edit();
  const isBounded = open.history.view.behavior.limitsRefundedDraws;
  let rest = amount;
  ledger.granted -= rest;
  for (let undone = 0; ledger.lastDraw !== undefined && rest > 0n; undone++) {
    if (isBounded && (undone === REFUNDED_DRAWS_MAX || open.account.isFull)) {
      open.account.addRefund(rest, Math.min(open.history.view.time, open.period.until - 1));
      break;
    }
    const last = ledger.lastDraw;
    const returned = lesser(rest, last.amount);
    const grant = open.account.grant(last.id);
    if (grant !== undefined) open.account.putGrant({ ...grant, left: grant.left + returned });
    rest -= returned;
    popDraw(open, returned);
  }
}

/** The draws that one refund can undo, each with the time at which its grant was made. */
export function listLatestDraws({ ledger, account }: OpenLedger): LatestDraw[] {
  const draws: LatestDraw[] = [];
  let { lastDraw: next, earlierDraws: number, granted: rest } = ledger;
  while (next !== undefined && rest > 0n && draws.length < REFUNDED_DRAWS_MAX) {
    const { since = 0, isVoided = false } = account.grant(next.id) ?? {};
    draws.push({ since, isVoided, amount: lesser(rest, next.amount) });
    rest -= next.amount;
    next = number > 0 ? account.readDraw(ledger.name, number--) : undefined;
  }
  return draws;
}

/** Removes up to the whole latest draw from the stack. The caller updates `granted` and the grant. */
export function popDraw(open: OpenLedger, amount: bigint): void {
  const ledger = open.edit();
  const last = ledger.lastDraw;
  if (last !== undefined && amount < last.amount)
    ledger.lastDraw = { id: last.id, amount: last.amount - amount };
  else
    ledger.lastDraw =
      ledger.earlierDraws > 0 ? open.account.readDraw(ledger.name, ledger.earlierDraws--) : undefined;
}
