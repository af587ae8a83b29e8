/**
 * An invoice job that selects periods by their closing time lists every closed period exactly once. The amount equals the
 * sum of the period's statement, and the sum of the events that the log has counted, then and at any later time. Each
 * event is billed once, invoices do not overlap, and they have the bounds and limits of the model.
 */

import type { UsageRow } from "../../../src/node/service/limiter/usage-report.ts";
import {
  type EventResult,
  type Limit,
  limitKey,
  type Outcome,
  type Payload,
} from "../../../src/state-machine/index.ts";
import type { NaiveLimiter } from "../../state-machine/model/naive-limiter.ts";
import type { NaivePeriod } from "../../state-machine/model/naive-periods.ts";
import { Violation } from "../engine/violation.ts";
import type { Execution } from "./reference.ts";

export const INVOICE_EVENTS = [
  "invoices written",
  "invoices with several events",
  "invoices of stored periods",
] as const;

/** The policy that is invoiced. Its counters never expire. */
export const BILLED = "billed";

export interface Invoice extends Pick<UsageRow, "key" | "subject" | "from" | "until" | "max" | "used"> {
  /** The amounts of the statement's events. */
  readonly lines: readonly bigint[];
}

interface CountedPeriod {
  readonly end: number;
  total: bigint;
  /** The time of the first entry at which the period was closed. */
  closedBy?: number;
}

type Entry = readonly [Pick<Payload, "format" | "time">, readonly Pick<Execution, "command" | "outcome">[]];

export class InvoicesHold {
  /** The invoices of the exempt subjects. */
  readonly exempt: Invoice[] = [];
  readonly #isExempt: (subject: string) => boolean;
  readonly #count: (event: (typeof INVOICE_EVENTS)[number]) => void;
  /** By the key of the counter. */
  readonly #periods = new Map<string, CountedPeriod>();
  readonly #invoices = new Map<string, Invoice>();
  readonly #entries: Entry[] = [];
  readonly #stored = new Map<string, NaivePeriod>();
  /** The subject, ID and timestamp of each billed event. */
  readonly #billed = new Set<string>();
  #lateMs = Number.POSITIVE_INFINITY;
  #time = 0;
  #closedTo = 0;

  /** @param isExempt - selects the subjects that may be erased, whose invoices erasures-hold.ts checks. */
  constructor(
    count: (event: (typeof INVOICE_EVENTS)[number]) => void,
    isExempt: (subject: string) => boolean = () => false,
  ) {
    this.#isExempt = isExempt;
    this.#count = count;
  }

  /** Takes each committed entry with commands, in order. */
  applied(...entry: Entry): void {
    const [, executions] = entry;
    this.#entries.push(entry);
    for (const {
      command: { operation },
      outcome,
    } of executions)
      for (const { limit, counter, event } of operation.kind === "limit"
        ? this.#listCounted(operation.limits, outcome)
        : []) {
        if (event.isHeld) continue;
        const name = (at: number | undefined): string =>
          `the event ${limit.event} of ${limitKey(limit)} at ${at}`;
        if (this.#billed.has(name(limit.at)))
          throw new Violation("each event is billed once", `${name(limit.at)}, again in ${counter}`);
        this.#billed.add(name(limit.at ?? event.at)).add(name(event.at));
      }
  }

  #replay([{ time = 0 }, executions]: Entry): void {
    this.#time = Math.max(this.#time, time);
    this.#close();
    for (const { command, outcome } of executions) {
      const { operation } = command;
      if (operation.kind === "limit") this.#book(operation.limits, outcome);
      if (operation.kind !== "policy" || operation.name !== BILLED || outcome.kind !== "done") continue;
      const { lateEvents = this.#lateMs } = operation.patch ?? {
        lateEvents: operation.settings?.lateMs ?? null,
      };
      this.#lateMs = Number(lateEvents ?? Number.POSITIVE_INFINITY);
      this.#close();
    }
  }

  /** Takes a complete run of the job, which has continued where the previous run ended. */
  invoiced(closedTo: number, invoices: readonly Invoice[]): void {
    this.#closedTo = closedTo;
    this.exempt.push(...invoices.filter(({ subject }) => this.#isExempt(subject)));
    for (const invoice of invoices.filter(({ subject }) => !this.#isExempt(subject))) {
      const { key, used, lines } = invoice;
      if (this.#invoices.has(key)) fail(`${key} was invoiced twice`);
      if (lines.reduce((sum, by) => sum + by, 0n) !== used)
        fail(`${key} has ${used}, and the events ${lines}`);
      this.#invoices.set(key, invoice);
      this.#count("invoices written");
      if (lines.length > 1) this.#count("invoices with several events");
    }
  }

  /** @param model - the state after the last entry. No verdict shows from which end a cut period closes. */
  ended(model: NaiveLimiter): void {
    const policy = model.policies.get(BILLED);
    for (const period of policy?.periods.stored ?? []) this.#stored.set(period.key, period);
    for (const entry of this.#entries) this.#replay(entry);
    const invoices = [...this.#invoices.values()].filter(
      ({ key }) => this.#stored.get(key)?.isAdopted === false,
    );
    for (const { key, subject, from, until, max } of invoices) {
      const period = this.#stored.get(key);
      if (
        invoices.some(
          (other) =>
            other.key !== key && other.subject === subject && other.from < until && from < other.until,
        )
      )
        fail(`${key} overlaps another invoice`);
      if (from !== period?.from || until !== period.until) fail(`${key} has the bounds ${from} and ${until}`);
      if (max !== policy?.history.maxAt(subject, until - 1)) fail(`${key} has the limit ${max}`);
      this.#count("invoices of stored periods");
    }
    for (const [key, { closedBy = Number.POSITIVE_INFINITY }] of this.#periods)
      if (closedBy < this.#closedTo && !this.#invoices.has(key))
        fail(`${key} is closed, and was not invoiced`);
    for (const { key, used } of this.#invoices.values()) {
      const { total, closedBy = Number.POSITIVE_INFINITY } = this.#periods.get(key) ?? {};
      if (closedBy > this.#closedTo) fail(`${key} was invoiced before it closed`);
      if (total !== used) fail(`${key} was invoiced with ${used}, and the log has counted ${total}`);
    }
  }

  /** After {@link ended}: the totals of the periods that had closed before a time, by key. */
  listClosed(before: number): Map<string, bigint> {
    const closed = [...this.#periods].filter(([, { closedBy = before }]) => closedBy < before);
    return new Map(closed.map(([key, { total }]) => [key, total]));
  }

  #listCounted(limits: readonly Limit[], outcome: Outcome): ReturnType<typeof listCounted> {
    return listCounted(limits, outcome).filter(({ counter }) => !this.#isExempt(counter.split(":")[1] ?? ""));
  }

  #close(): void {
    for (const period of this.#periods.values())
      if (period.end + this.#lateMs <= this.#time) period.closedBy ??= this.#time;
  }

  #book(limits: readonly Limit[], outcome: Outcome): void {
    for (const { counter, resetAt, event } of this.#listCounted(limits, outcome)) {
      const end = this.#stored.get(counter)?.nominalUntil ?? resetAt;
      const period = this.#periods.get(counter) ?? { end, total: 0n };
      this.#periods.set(counter, period);
      if (period.closedBy !== undefined) fail(`${counter} has changed after it closed`);
      if (!event.isHeld) period.total += event.by ?? 0n;
    }
  }
}

/** The events that a check has reserved or recorded in the invoiced policy. */
function listCounted(
  limits: readonly Limit[],
  outcome: Outcome,
): { limit: Limit; counter: string; resetAt: number; event: EventResult }[] {
  if (outcome.kind === "refused" || outcome.replayed) return [];
  return limits.flatMap((limit, position) => {
    const part = outcome.parts?.[position];
    if (part !== undefined) return listCounted([limit], part);
    const { counter = "", resetAt = 0, event } = outcome.verdicts?.[position] ?? {};
    return counter.startsWith(`${BILLED}:`) && event?.isDuplicate === false
      ? [{ limit, counter, resetAt, event }]
      : [];
  });
}

function fail(text: string): never {
  throw new Violation("invoices are exact", text);
}
