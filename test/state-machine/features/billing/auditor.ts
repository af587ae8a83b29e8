/**
 * Keeps a customer's own books from responses, statements and usage reports, and checks the rules of billing against them:
 *
 * 1. A subject's periods never overlap, and keep their bounds and keys.
 * 2. A new period follows the subject's calendar, cut to fit between its neighbors.
 * 3. An event counts once, and is refused only if its period is closed or has expired.
 * 4. A period that has ended keeps its limit.
 * 5. The invoice job gets each period once, or a warning.
 * 6. An erasure without `force` is refused exactly while a period is unbilled. The subject's books then start again.
 * 7. A new expiry reaches every period that has not expired, and its dry run predicts the changes.
 */

import assert from "node:assert/strict";
import type { UsageRow } from "../../../../src/node/service/limiter/usage-report.ts";
import type { Receipt, Reply, StateMachineCluster, Usage } from "./cluster.ts";
import type { Span, Timeline } from "./timeline.ts";

const NEVER = Number.POSITIVE_INFINITY;

interface Period extends Span {
  /** Empty once the subject is erased. The policy still remembers such a period if it had expired. */
  subject: string;
  until: number;
  end: number;
  /** Absent while all events of the period have counted in others. */
  key?: string;
  used: bigint;
  events: string[];
  latestAt: number;
  /** When its last event with an ID arrived. */
  recordedAt?: number;
  /** When the first of its IDs expire. */
  expiresAt: number;
  hasExpired?: boolean;
  isInvoiced?: boolean;
  /** Whether a wrong clock has expired the period. */
  wasWiped?: boolean;
  /** The end at a clock reset. Events may have timestamps up to then, even if `newPeriod` ends the period earlier. */
  untilAtReset?: number;
}

function contains({ from, until }: Pick<Span, "from" | "until">, time: number): boolean {
  return from <= time && time < until;
}

export class Auditor {
  readonly #cluster: StateMachineCluster;
  readonly #timeline: Timeline;
  readonly #saw: (name: string) => void;
  readonly #periods: Period[] = [];
  readonly #counted = new Map<string | undefined, Period>();
  readonly #billed = new Set<string | undefined>();
  readonly #erased = new Set<string>();
  readonly #holds = new Map<string | undefined, Period>();

  /** @param saw - is called with the name of each case that occurs. */
  constructor(cluster: StateMachineCluster, timeline: Timeline, saw: (name: string) => void) {
    this.#cluster = cluster;
    this.#timeline = timeline;
    this.#saw = saw;
  }

  timePassed(isWrong: boolean): void {
    const { time } = this.#cluster;
    for (const period of this.#periods) {
      if (period.expiresAt > time) continue;
      period.hasExpired = true;
      period.wasWiped ||= isWrong;
      if (!this.#hasCounter(period)) Object.assign(period, { used: 0n, events: [] });
    }
  }

  clockWasReset(): void {
    for (const period of this.#periods) period.untilAtReset = period.until;
  }

  periodEnded(subject: string): number | undefined {
    const period = this.#find(subject, this.#cluster.time);
    const cut = Math.max(this.#cluster.time, period?.latestAt ?? 0) + 1;
    if (period === undefined || cut >= period.until) return undefined;
    this.#saw(cut > this.#cluster.time + 1 ? "newPeriod after a future event" : "newPeriod");
    Object.assign(period, { until: cut, end: cut });
    return cut;
  }

  replied(usage: Usage, reply: Reply): void {
    const { time } = this.#cluster;
    const { subject, event, at = time } = usage;
    const own = this.#find(subject, at) ?? this.#predict(subject, at);
    const [first, held] = [this.#counted.get(event), this.#holds.get(event)];
    this.#saw(`${first === undefined ? "new" : "redelivered"}: ${reply.status}`);
    if (reply.status === "expired")
      return assert(
        this.#mayHaveExpired(own, at) ||
          first?.hasExpired ||
          (held && this.#hasCounter(held) && this.#mayHaveExpired(held, held.from)),
        "3: nothing has expired",
      );
    // Usage that a wrong clock has wiped before its invoice can be sent again.
    const isNew =
      first === undefined ||
      (first.wasWiped && !this.#billed.has(event) && !first.events.includes(event ?? ""));
    assert(
      isNew !== true ? reply.status === "duplicate" : reply.status !== "duplicate",
      "3: exactly the redeliveries are duplicates",
    );
    if (reply.status === "ahead") return;
    const isClosed = this.#timeline.isClosed(own, time);
    if (!("key" in reply))
      return assert(isClosed && usage.ifClosed === undefined, "3: the event has an open period");
    assert.equal(reply.max, this.#timeline.maxBefore(subject, reply.until), "4: the limit of a response");
    if (reply.status === "duplicate") return assert.equal(reply.key, first?.key);
    const running = isClosed && usage.ifClosed && (this.#find(subject, time) ?? this.#predict(subject, time));
    const expected = held?.key === reply.key ? held : running || own;
    assert(!this.#timeline.isClosed(expected, time), "5: a closed period takes no usage");
    const period = this.#checkBounds(expected, reply);
    if (reply.status === "exceeded") return assert(reply.used + usage.cost > reply.max);
    this.#book(period, reply.key);
    if (expected !== own) {
      this.#saw(expected === held ? "settled in an earlier period" : "moved to the running period");
      if (usage.at !== undefined) this.#book(own, undefined);
    }
    const dated = expected === own ? period : own;
    if (at > time) dated.latestAt = Math.max(dated.latestAt, at);
    if (reply.status === "held") return void this.#holds.set(event, period);
    period.used += usage.cost;
    if (event === undefined) return;
    period.events.push(event);
    period.recordedAt = time;
    this.#counted.set(event, period);
    this.#holds.delete(event);
  }

  runInvoiceJob(): void {
    const { closedTo, time } = this.#cluster;
    const { rows, leftOut, mayHaveExpired } = this.#cluster.runInvoiceJob();
    const open = this.#periods.filter(
      (one) => one.key !== undefined && !this.#timeline.isClosed(one, closedTo - 1),
    );
    const due = open.filter((period) => this.#timeline.isClosed(period, time - 1));
    assert.equal(leftOut, 0);
    this.#checkRows(rows, due);
    for (const period of due.filter(({ subject }) => subject !== "")) {
      assert(!period.isInvoiced, "5: a period is invoiced once");
      period.isInvoiced = this.#hasCounter(period);
      for (const event of period.events) {
        assert(!this.#billed.has(event), "3: an event is billed once");
        this.#billed.add(event);
      }
      assert(period.isInvoiced || mayHaveExpired, "5: a missing period causes a warning");
      this.#saw(period.isInvoiced ? "invoice" : "warning");
    }
    // The policy remembers the end that a period had when it expired, even if `newPeriod` has cut it since.
    const wasOpenWhenWiped = ({ wasWiped, untilAtReset: end = 0 }: Period): boolean =>
      wasWiped === true && !this.#timeline.isClosed({ end }, closedTo - 1);
    if (mayHaveExpired)
      assert(
        open.some((one) => one.hasExpired || one.wasWiped) || this.#periods.some(wasOpenWhenWiped),
        "5: a warning has a cause",
      );
  }

  /** Returns whether the subject was erased. */
  erase(subject: string, isForced: boolean): boolean {
    const { closedTo } = this.#cluster;
    const own = this.#periods.filter((period) => period.subject === subject);
    const counted = own.filter((period) => this.#hasCounter(period));
    const neverCloses = (period: Period): boolean => !this.#timeline.isClosed(period, Number.MAX_VALUE);
    const isPassed = ({ until, recordedAt = 0 }: Period): boolean =>
      until <= closedTo && recordedAt < closedTo;
    const isBilled = counted.every((one) => one.isInvoiced || (neverCloses(one) && isPassed(one)));
    const state = this.#cluster.erase(subject, isForced);
    assert.equal(state, isBilled || isForced ? "done" : "refused", "6: the result of an erasure");
    if (counted.length > 0) this.#saw(`${isForced ? "forced" : "unforced"} erasure: ${state}`);
    if (state !== "done") return false;
    assert(!own.some((period) => this.#hasCounter(period)), "6: no counter is left");
    this.#erased.add(subject);
    for (const books of [this.#counted, this.#holds])
      for (const [event, period] of books)
        if (period.subject === subject && books.delete(event)) this.#billed.delete(event);
    for (const period of own)
      if (period.hasExpired)
        Object.assign(period, { subject: "", key: period.key && "erased", isInvoiced: false });
      else this.#periods.splice(this.#periods.indexOf(period), 1);
    return true;
  }

  applyExpiry(): void {
    const { time } = this.#cluster;
    const { keepMs = NEVER } = this.#timeline.current.policy;
    const expected = { updated: 0, removed: 0 };
    const periods = this.#periods.filter((period) => !period.hasExpired || this.#hasCounter(period));
    const counted = periods.filter((period) => this.#hasCounter(period));
    for (const { key = "", end } of counted)
      if ((this.#cluster.counter(key)?.expiresAt ?? NEVER) !== end + keepMs)
        expected[end + keepMs <= time ? "removed" : "updated"]++;
    for (const isDryRun of [true, false])
      assert.deepEqual(this.#cluster.applyExpiry(isDryRun), expected, "7: the numbers of changes");
    for (const period of periods) period.expiresAt = period.end + keepMs;
    for (const { key = "", expiresAt } of counted) {
      const counter = this.#cluster.counter(key);
      assert.equal(
        counter && (counter.expiresAt ?? NEVER),
        expiresAt > time ? expiresAt : undefined,
        "7: an expiry",
      );
    }
    for (const [change, count] of Object.entries(expected)) if (count > 0) this.#saw(`new expiry: ${change}`);
  }

  checkReports(time: number): void {
    const running = this.#periods.filter((period) => contains(period, time));
    this.#checkRows(this.#cluster.list({ kind: "containing", time }).rows, running);
    const previous = this.#periods.filter(
      ({ subject, until }) =>
        until <= time && time < (this.#find(subject, until) ?? this.#predict(subject, until)).until,
    );
    // The selection depends on the bounds of the following period, which are removed some time after its expiry.
    const isCertain = ({ subject, until }: Pick<Period, "subject" | "until">): boolean =>
      !this.#periods.some((one) => one.subject === subject && one.from >= until && one.hasExpired);
    this.#checkRows(
      this.#cluster.list({ kind: "previous", time }).rows.filter(isCertain),
      previous.filter(isCertain),
    );
  }

  #checkRows(rows: readonly UsageRow[], periods: readonly Period[]): void {
    const expected = periods.filter((period) => this.#hasCounter(period));
    assert.deepEqual(rows.map(({ key }) => key).sort(), expected.map(({ key }) => key).sort());
    for (const { key, subject, from, until, used, max, isClosed } of rows) {
      const period = expected.find((one) => one.key === key) ?? assert.fail();
      assert.deepEqual([key, from, until, used], [key, period.from, period.until, period.used]);
      assert.deepEqual(this.#cluster.statement(key), period.events);
      assert.equal(isClosed, this.#timeline.isClosed(period, this.#cluster.time));
      assert.equal(max, this.#timeline.maxBefore(subject, until), "4: the limit of a row");
      if (max !== this.#timeline.maxBefore(subject, NEVER)) this.#saw("earlier limit");
    }
  }

  #checkBounds(expected: Period, { key, from, until }: Receipt): Period {
    assert.equal(until, expected.until, "1, 2: the end of a period");
    const startsAtExpired =
      expected.key === undefined &&
      from > expected.from &&
      this.#periods.some((one) => one.hasExpired && (one.untilAtReset ?? one.until) === from);
    assert(from === expected.from || startsAtExpired, "1, 2: the start of a period");
    const others = this.#periods.filter((one) => one !== expected && one.subject === expected.subject);
    assert(
      others.every((one) => one.until <= from || one.from >= until),
      "1: periods do not overlap",
    );
    assert(
      key === (expected.key ?? key) && others.every((one) => one.key !== key),
      "1: a period has its own key",
    );
    if (key.includes("~")) this.#saw("numbered key");
    if (until < expected.end) this.#saw("cut period");
    return Object.assign(expected, { from });
  }

  /** @param key - undefined if the usage has counted in another period. */
  #book(period: Period, key: string | undefined): void {
    if (!this.#periods.includes(period)) this.#periods.push(period);
    if (key !== undefined) period.key = key;
    const expiresAt = this.#cluster.counter(period.key ?? "")?.expiresAt;
    const promised = period.end + (this.#timeline.current.policy.keepMs ?? NEVER);
    if (key !== undefined && period.expiresAt === NEVER)
      assert.equal(expiresAt ?? NEVER, promised, "2: the expiry of a period");
    period.expiresAt = Math.min(period.expiresAt, expiresAt ?? promised);
  }

  #find(subject: string, time: number): Period | undefined {
    return this.#periods.find((period) => period.subject === subject && contains(period, time));
  }

  #predict(subject: string, time: number): Period {
    const span = this.#timeline.calendarPeriod(subject, time);
    const bounds = this.#periods.flatMap((one) => (one.subject === subject ? [one.from, one.until] : []));
    const from = Math.max(span.from, ...bounds.filter((bound) => bound <= time));
    const until = Math.min(span.until, ...bounds.filter((bound) => bound > time));
    return { subject, from, until, end: span.end, used: 0n, events: [], latestAt: 0, expiresAt: NEVER };
  }

  #hasCounter({ key }: Period): boolean {
    return key !== undefined && this.#cluster.counter(key) !== undefined;
  }

  #mayHaveExpired(period: Period, at: number): boolean {
    const { time } = this.#cluster;
    if (at >= time) return false;
    const expired = this.#periods.filter((one) => one.hasExpired && at < (one.untilAtReset ?? one.until));
    if (expired.some(({ subject, from }) => subject === period.subject && from <= at)) return true;
    if (this.#cluster.counter(period.key ?? "")?.expiresAt !== undefined) return false;
    if (period.end + (this.#timeline.current.policy.keepMs ?? NEVER) <= time) return true;
    // The policy does not remember whose periods it has removed. A returning subject's period can start after those, which no reply shows.
    const isUnknown =
      !this.#periods.includes(period) || (period.key === undefined && this.#erased.has(period.subject));
    return isUnknown && expired.length > 0;
  }
}
