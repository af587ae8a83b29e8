/**
 * Every kind of row in the table `periods`. These names are released. A subject is escaped, so it has no colon.
 *
 * | set | ID | content |
 * |---|---|---|
 * | a policy's lineage | `SUBJECT:=NAME` | a period |
 * | | `SUBJECT:#NUMBER` | a *page*: the starts and names of the subject's periods that start in a fixed span of time |
 * | | `SUBJECT:$` | the subject's account |
 * | | `SUBJECT:+ID` | a grant. The row is permanent, and the account has the newer copy while anything is left |
 * | | `:budget SUBJECT:NAME` | a budget. A policy's budgets are adjacent, so that an export reads no other rows |
 * | | `:live COUNTDOWN SUBJECT` | nothing. The first such row has the latest expiry of any grant with something left |
 * | | `SERIES` | the length of a series of changes of `max` |
 * | | `SERIES NUMBER` | one change |
 * | a period | an event's ID | a referral: the name of the period that has counted the event |
 * | | `LEDGER_ID` | the period's ledger, unless the account has a newer copy |
 * | | `drawId` | a draw of that ledger |
 * | `ASSIGNMENT_SET` | as for a series | the plans that a subject has had |
 * | `NOTICE_SET` | a serial | a notice |
 * | `CHANGE_SET` | `recordId` | a record of the history of changes |
 * | `subjectChanges`, `kindChanges` | `recordId` | nothing: the index of a subject's records, or of a kind's records without a subject |
 */

import { hash52 } from "../../../base/index.ts";
import { BUDGET_PREFIX, lineageSet } from "../rules/past.ts";
import type { Policy } from "../rules/types.ts";

export const ASSIGNMENT_SET = ":plans";
export const NOTICE_SET = ":notices";

/** The set is removed with its period. */
export function periodSet(
  { policy, subject }: { readonly policy: Policy; readonly subject: string },
  name: string,
): string {
  return `${lineageSet(policy)}:${subject}:${name}`;
}

/**
 * The key of a *tombstone*: a row of limiter state that marks the name of an erased period as taken. 20 bits identify nobody, and a
 * collision only gives a name a suffix. The hash omits the lineage, because a policy that is created again has the same keys.
 */
export function tombstoneKey({ policy, subject }: Parameters<typeof periodSet>[0], name: string): string {
  return `\u0006${hash52([policy.name, subject, name]) % 2 ** 20}`;
}

export const periodId = (subject: string, name: string): string => `${subject}:=${name}`;
export const pageId = (subject: string, number: number): string => `${subject}:#${number}`;
export const accountId = (subject: string): string => `${subject}:$`;
export const grantId = (subject: string, id: string): string => `${subject}:+${id}`;

export const budgetId = (subject: string, name: string): string => `${BUDGET_PREFIX}${subject}:${name}`;

export const POLICY_SERIES = ":policy";
export const DELETION_SERIES = ":deletions";
export const subjectSeries = (subject: string): string => `${subject}:max`;
export const planSeries = (id: number | bigint): string => `:plan-${id}`;
export const changeId = (series: string, number: number): string => `${series} ${number}`;

/* The IDs of events have no control characters. */
export const LEDGER_ID = "\u0002ledger";
export const drawId = (number: number): string => `\u0002draw ${number}`;

const sortable = (number: number): string => `${number}`.padStart(16, "0");

export const noticeId: (serial: number) => string = sortable;

export const CHANGE_SET = ":changes";
export const subjectChanges = (subject: string): string => `:changes:${subject}`;
export const kindChanges = (kind: string): string => `:changes/${kind}`;
/** The newest record sorts first. */
export const recordId = (serial: number): string => sortable(Number.MAX_SAFE_INTEGER - serial);
export const recordSerial = (id: string): number => Number.MAX_SAFE_INTEGER - Number(id);

export const LIVE_PREFIX = ":live ";

export function liveId(subject: string, expiresAt: number = Number.MAX_SAFE_INTEGER): string {
  return `${LIVE_PREFIX}${sortable(Number.MAX_SAFE_INTEGER - expiresAt)} ${subject}`;
}

/** Returns the expiry in a result of `liveId`, and 0 for any other ID. */
export function parseLiveId(id: string): number {
  return id.startsWith(LIVE_PREFIX) ? Number.MAX_SAFE_INTEGER - Number(id.split(" ")[1]) : 0;
}
