/** The notices of all policies, numbered from 1 in one set of the table `periods`. */

import { unpackArray } from "../../storage/encoding/wire.ts";
import { PERIODS, type PeriodRows } from "../../storage/period-rows/period-rows.ts";
import { NOTICE_SET, noticeId } from "../../storage/period-rows/row-ids.ts";
import type { Transaction } from "../../storage/transaction/transaction.ts";
import { NOTICE } from "./codec.ts";
import type { Notice } from "./types.ts";

/* The state machine applies these limits, so they must be the same on all nodes. */
export const NOTICES_KEPT = 100_000;
/** 30 days. */
export const NOTICE_KEPT_MS = 2_592_000_000;

type Target = Pick<Transaction, "workingSet" | "totals">;

export function readNotice(rows: PeriodRows, serial: number): Notice {
  return NOTICE.decode(rows.fields(NOTICE_SET, noticeId(serial)));
}

export function decodeNotice(bytes: Uint8Array): Notice {
  return NOTICE.decode(unpackArray(bytes));
}

export function putNotice(transaction: Target, notice: Notice): void {
  const { workingSet, totals } = transaction;
  totals.notices = (totals.notices ?? 0) + 1;
  totals.noticeExpiry ||= notice.time + NOTICE_KEPT_MS;
  workingSet.rows(PERIODS).insert(totals, NOTICE_SET, noticeId(totals.notices), NOTICE.encode(notice));
  if (totals.notices - (totals.noticesRemoved ?? 0) > NOTICES_KEPT) removeOldest(transaction);
}

/** An erasure leaves a *blank* in place of a notice, because cursors and the expiry need each serial and its time. */
export function isBlank({ policy }: Notice): boolean {
  return policy === "";
}

/** Returns false unless the notice exists, and is about this subject. */
export function blankNotice({ workingSet, totals }: Target, serial: number, subject: string): boolean {
  const rows = workingSet.rows(PERIODS);
  const isKept = serial > (totals.noticesRemoved ?? 0) && serial <= (totals.notices ?? 0);
  const notice = isKept ? readNotice(rows, serial) : undefined;
  if (notice?.subject !== subject) return false;
  const blank = {
    time: notice.time,
    policy: "",
    subject: "",
    name: "",
    used: 0n,
    max: 0n,
    percent: undefined,
  };
  rows.replace(totals, NOTICE_SET, noticeId(serial), NOTICE.encode(blank));
  return true;
}

export function expireNotices(transaction: Target, rowsMax: number): void {
  const { totals } = transaction;
  for (let left = rowsMax; left > 0 && totals.noticeExpiry && totals.noticeExpiry <= totals.time; left--)
    removeOldest(transaction);
}

function removeOldest({ workingSet, totals }: Target): void {
  const rows = workingSet.rows(PERIODS);
  const serial = (totals.noticesRemoved ?? 0) + 1;
  rows.replace(totals, NOTICE_SET, noticeId(serial), undefined);
  totals.noticesRemoved = serial;
  totals.noticeExpiry = serial === totals.notices ? 0 : readNotice(rows, serial + 1).time + NOTICE_KEPT_MS;
}
