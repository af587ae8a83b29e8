/** Checks a customer's invoices against its contract. Shares no code with `src` or with the naive models. */

import assert from "node:assert/strict";
import { allowance, type Contract, type Moment, monthAt, type Period, type Plan } from "./contract.ts";

export interface Row {
  readonly key: string;
  readonly start: string;
  readonly end: string;
  readonly used: number;
  readonly held: number;
  readonly limit: number;
  readonly closed: boolean;
  readonly included: number;
  readonly granted: number;
  readonly overage: number;
  readonly carried?: number;
  readonly plans?: readonly { readonly plan: Plan; readonly from: string }[];
}

export interface Call {
  readonly event: string;
  readonly at: number;
  readonly by: number;
  /** When Raftally first got the call's event or reservation. */
  arrived?: Moment;
  /** The `limit` when the call was recorded, if a webhook was overdue then. */
  staleLimit?: number;
  /** The time of the oldest overdue webhook then. The plan before it still counted. */
  staleSince?: number;
  isReserved?: boolean;
}

export interface Invoice extends Period {
  readonly row: Row;
  readonly plans: readonly Plan[];
  /** In the order of recording. */
  readonly calls: readonly Call[];
}

export interface Books {
  readonly contract: Contract;
  readonly invoices: readonly Invoice[];
  readonly calls: readonly Call[];
  /** With the time of each payment, however late its webhook was. */
  readonly topUps: readonly { readonly tokens: number; readonly time: number }[];
  readonly unspentCredit: number;
  /** From each second whose changes have no order, until its webhooks have arrived. */
  readonly ties: readonly Period[];
  /** The scheduled ends of trials that passed while a webhook, which may have cancelled them, was overdue. */
  readonly staleEnds: ReadonlySet<number>;
  saw(name: string): void;
}

const sum = (amounts: readonly number[]): number => amounts.reduce((total, amount) => total + amount, 0);
const overlap = (a: Period, b: Period): boolean => a.start < b.end && b.start < a.end;

export function audit(books: Books): void {
  const { invoices, calls } = books;
  const ids = (list: readonly Call[]): string[] => list.map(({ event }) => event).sort();
  assert.deepEqual(ids(invoices.flatMap((invoice) => invoice.calls)), ids(calls), "each call is billed once");
  for (const [position, invoice] of invoices.entries()) {
    const { key, used, included, granted, overage } = invoice.row;
    assert.equal(used, sum(invoice.calls.map(({ by }) => by)), `${key} bills its calls`);
    assert.equal(used, included + granted + overage, `${key} adds up`);
    assert(invoice.start >= (invoices[position - 1]?.end ?? 0), `${key} overlaps no period`);
    auditPeriod(books, invoice);
    auditAllowance(books, invoice);
    auditPlans(books, invoice);
  }
  auditSharing(books);
  auditCredit(books);
}

/** Raftally follows the previous calendar from an anchor until it learns about that anchor or, if it never does, a later one. */
function listLearned({ calendars }: Contract) {
  return calendars.map(({ anchor, learned }, position) => ({
    anchor,
    learned: calendars.slice(position).find((one) => one.learned)?.learned ?? assert.fail(),
    // An outdated request does not change the calendar.
    isMissed: calendars
      .slice(position + 1)
      .some((later) => later.learned && later.learned.time <= (learned?.time ?? Infinity)),
  }));
}

/** One paid period has one invoice, with the calls that were made in it. */
function auditPeriod({ contract, staleEnds, saw }: Books, { row, start, end, calls }: Invoice): void {
  const { calendars } = contract;
  const unaware = listLearned(contract);
  const paid = contract.periodAt(start);
  if (paid.start === start && paid.end === end)
    saw(end - start < 60_000 ? "very short period" : "paid period");
  else {
    const isBoundary = (time: number): boolean =>
      contract.periodAt(time).start === time ||
      staleEnds.has(time) ||
      (unaware.some(({ anchor, learned }) => anchor <= time && time <= learned.time) &&
        calendars.some(({ anchor }) => monthAt(anchor, time).start === time));
    assert(isBoundary(start) && isBoundary(end), `${row.key} has the bounds of a paid period`);
    for (let time = paid.end; time < end; time = contract.periodAt(time).end)
      assert(
        unaware.some(({ anchor, learned, isMissed }) => isMissed && anchor <= time && time <= learned.time),
        `${row.key} has one paid period`,
      );
    saw("period of a late anchor");
  }
  for (const { event, at, arrived = assert.fail() } of calls) {
    if (at === start) saw("call at a first instant");
    if (at >= start && at < end) continue;
    const isEarly = unaware.some(({ anchor, learned }) => anchor <= at && arrived.step < learned.step);
    assert(at >= end && isEarly, `${event} is billed in its period, not in ${row.key}`);
    saw("call before its anchor's webhook");
  }
}

/** Returns how much of the calls is included, if each can fill the period up to its own allowance. */
function fill(calls: readonly Call[], limit: (call: Call) => number): number {
  return calls.reduce((total, call) => Math.max(total, Math.min(total + call.by, limit(call))), 0);
}

/**
 * A call is covered by the allowance at its time, or by a higher one later in its period. The order of arrival may favor
 * the customer, but never covers less than the order in which the calls were made.
 */
function auditAllowance(books: Books, invoice: Invoice): void {
  const [{ contract, ties, staleEnds, saw }, { row, end, calls }] = [books, invoice];
  const promised = ({ at }: Call): number => {
    const times = [at, ...contract.changes.map(({ from }) => from).filter((from) => from > at && from < end)];
    const isTied = (time: number): boolean =>
      ties.some((tie) => overlap(tie, { start: time, end: time + 1 }));
    const isCertain = (time: number): boolean => !isTied(time) || !isTied(Math.max(time, end - 1));
    return Math.max(...times.map((time) => allowance(isCertain(time) ? contract.planAt(time) : null)));
  };
  const possible = ({ at, staleLimit = 0, staleSince = at }: Call): number => {
    const learned =
      at < end ? 0 : (listLearned(contract).find(({ anchor }) => anchor === end)?.learned.time ?? 0);
    const period = { start: at, end: Math.max(end, contract.periodAt(at).end, learned + 1) };
    if ([...staleEnds].some((time) => time >= at && time < period.end)) return allowance("pro");
    if (ties.some((tie) => overlap(tie, { ...period, end: period.end + 1 }))) return allowance("pro");
    // A change is dated to the start of its second, so a call of that second may have come first.
    return Math.max(
      staleLimit,
      ...contract.plansIn(Math.min(at, staleSince) - 1_000, period.end).map(allowance),
    );
  };
  // Calls that have stayed in the period before their own have the new plan's allowance to themselves.
  const groups = [calls.filter(({ at }) => at < end), calls.filter(({ at }) => at >= end)];
  const elsewhere = sum(listCallsElsewhere(books, invoice).map(({ by }) => by));
  const least = sum(
    groups.map((group) =>
      fill(
        group.toSorted((a, b) => a.at - b.at),
        (call) => promised(call) - (call.at < end ? elsewhere : 0),
      ),
    ),
  );
  const most = sum(
    groups.map((group) =>
      fill(
        group.toSorted((a, b) => possible(a) - possible(b)),
        possible,
      ),
    ),
  );
  // Credit that was spent before a raise stays spent.
  assert(row.included + row.granted >= least, `${row.key} covers at least ${least}`);
  assert(row.included <= most, `${row.key} includes at most ${most}`);
  const lowest = Math.min(
    ...calls.map(({ at, arrived, staleLimit }) =>
      Math.min(
        staleLimit ?? Infinity,
        allowance(contract.planAt(at)),
        allowance(contract.planAt(Math.min(at, arrived?.time ?? at) - 1_000)),
      ),
    ),
  );
  if (!ties.some((tie) => overlap(tie, { start: Date.parse(row.start), end })))
    assert(
      row.included >= Math.min(lowest - elsewhere, row.used),
      `${row.key} spends its allowance before credit`,
    );
  if (row.overage > 0) saw(least === most ? "exact overage" : "overage");
}

/** The calls of other invoices that use up the allowance of this invoice's paid period. */
function listCallsElsewhere({ contract, invoices }: Books, own: Invoice): Call[] {
  const paid = contract.periodAt(own.start);
  return invoices.flatMap((other) =>
    other === own
      ? []
      : other.calls.filter(({ at }) => (other.end === paid.start ? at >= paid.start : overlap(paid, other))),
  );
}

/**
 * A paid period has one allowance, even if a late webhook has left its calls in several invoices. Checks could not count
 * on the reservations that an earlier invoice had then.
 */
function auditSharing(books: Books): void {
  const { contract, invoices, ties, staleEnds, saw } = books;
  for (const { row, start, end, calls } of invoices) {
    const paid = contract.periodAt(start);
    const earlier = invoices.find((other) => other.end === paid.start);
    const isExact =
      paid.start === start && end <= paid.end && calls.every(({ at, staleLimit }) => at < end && !staleLimit);
    if (!isExact || earlier === undefined || earlier.row.used !== earlier.row.included) continue;
    if (ties.some((tie) => overlap(tie, paid)) || [...staleEnds].some((time) => time >= start && time < end))
      continue;
    const early = sum(earlier.calls.map(({ at, by, isReserved }) => (at >= start && !isReserved ? by : 0)));
    const highest = Math.max(...contract.plansIn(start - 1_000, end).map(allowance));
    assert(row.included <= Math.max(0, highest - early), `${row.key} shares its allowance with ${early}`);
    if (early > 0 && row.included < row.used) saw("shared allowance");
  }
}

function auditPlans({ contract, ties, saw }: Books, { row, start, end, plans }: Invoice): void {
  if (ties.some((tie) => overlap(tie, { start, end }))) return;
  const distinct = (plans: readonly Plan[]): Plan[] => plans.filter((plan, at) => plan !== plans[at - 1]);
  const bought = distinct(contract.plansIn(start, end));
  assert.equal(row.limit, allowance(bought.at(-1) ?? null), `${row.key} has its last plan's limit`);
  assert.deepEqual(plans, bought, `${row.key} names its plans`);
  if (bought.length > 1) saw("several plans in a period");
}

function auditCredit({ contract, invoices, topUps, unspentCredit, saw }: Books): void {
  const boughtBefore = (end: number): number =>
    sum(topUps.map(({ tokens, time }) => (time < end ? tokens : 0)));
  let spent = 0;
  for (const { row, end, calls } of invoices) {
    spent += row.granted;
    // A period lasts until Raftally learns of its end.
    const lastKnown = Math.max(
      end,
      ...calls.map(({ at }) => contract.periodAt(at).end),
      (listLearned(contract).find(({ anchor }) => anchor === end)?.learned.time ?? 0) + 1,
    );
    if (row.granted > 0) saw("credit spent");
    // A settlement may spend the grants that were made since its reservation.
    const isSettled = calls.some(({ isReserved }) => isReserved);
    assert(
      row.granted === 0 || isSettled || spent <= boughtBefore(lastKnown),
      `${row.key} spends no later credit`,
    );
    const laterCredit = boughtBefore(Infinity) - boughtBefore(end);
    assert(row.overage === 0 || unspentCredit <= laterCredit, `${row.key} spends credit before overage`);
  }
  assert.equal(spent + unspentCredit, boughtBefore(Infinity), "credit is spent or left");
}
