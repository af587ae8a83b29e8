/**
 * An invoice job that selects periods by their closing time lists every closed period exactly once. The amount equals the
 * sum of the period's statement, and the sum of the events that the log has counted, then and at any later time.
 */

import type { Outcome, Payload } from "../../../src/counter/index.ts";
import { Violation } from "../violation.ts";
import type { Execution } from "./reference.ts";

export const INVOICE_EVENTS = ["invoices written", "invoices with several events"] as const;

/** The policy that is invoiced. Its counters never expire. */
export const BILLED = "billed";

export interface Invoice {
  readonly key: string;
  readonly used: bigint;
  /** The amounts of the statement's events. */
  readonly lines: readonly bigint[];
}

interface CountedPeriod {
  readonly end: number;
  total: bigint;
  /** The time of the first entry at which the period was closed. */
  closedBy?: number;
}

export class InvoicesHold {
  readonly #count: (event: (typeof INVOICE_EVENTS)[number]) => void;
  /** By the key of the counter. */
  readonly #periods = new Map<string, CountedPeriod>();
  readonly #invoices = new Map<string, Invoice>();
  #lateMs = Number.POSITIVE_INFINITY;
  #time = 0;
  #closedTo = 0;

  constructor(count: (event: (typeof INVOICE_EVENTS)[number]) => void) {
    this.#count = count;
  }

  /** Takes each committed entry with commands, in order. */
  applied(
    { time = 0 }: Pick<Payload, "time">,
    executions: readonly Pick<Execution, "command" | "outcome">[],
  ): void {
    this.#time = Math.max(this.#time, time);
    this.#close();
    for (const { command, outcome } of executions) {
      const { operation } = command;
      if (operation.kind === "limit") this.#book(outcome);
      if (operation.kind !== "policy" || operation.name !== BILLED || outcome.kind !== "done") continue;
      this.#lateMs = operation.settings?.lateMs ?? Number.POSITIVE_INFINITY;
      this.#close();
    }
  }

  /** Takes a complete run of the job, which has continued where the previous run ended. */
  invoiced(closedTo: number, invoices: readonly Invoice[]): void {
    this.#closedTo = closedTo;
    for (const invoice of invoices) {
      const { key, used, lines } = invoice;
      if (this.#invoices.has(key)) fail(`${key} was invoiced twice`);
      if (lines.reduce((sum, by) => sum + by, 0n) !== used)
        fail(`${key} has ${used}, and the events ${lines}`);
      this.#invoices.set(key, invoice);
      this.#count("invoices written");
      if (lines.length > 1) this.#count("invoices with several events");
    }
  }

  ended(): void {
    for (const [key, { closedBy = Number.POSITIVE_INFINITY }] of this.#periods)
      if (closedBy < this.#closedTo && !this.#invoices.has(key))
        fail(`${key} is closed, and was not invoiced`);
    for (const { key, used } of this.#invoices.values()) {
      const { total, closedBy = Number.POSITIVE_INFINITY } = this.#periods.get(key) ?? {};
      if (closedBy > this.#closedTo) fail(`${key} was invoiced before it closed`);
      if (total !== used) fail(`${key} was invoiced with ${used}, and the log has counted ${total}`);
    }
  }

  #close(): void {
    for (const period of this.#periods.values())
      if (period.end + this.#lateMs <= this.#time) period.closedBy ??= this.#time;
  }

  #book(outcome: Outcome): void {
    if (outcome.kind === "refused" || outcome.replayed) return;
    for (const part of outcome.parts ?? []) this.#book(part);
    for (const { counter = "", resetAt = 0, event } of outcome.verdicts ?? []) {
      if (!counter.startsWith(`${BILLED}:`) || event?.isDuplicate !== false) continue;
      const period = this.#periods.get(counter) ?? { end: resetAt, total: 0n };
      this.#periods.set(counter, period);
      if (period.closedBy !== undefined) fail(`${counter} has changed after it closed`);
      if (!event.isHeld) period.total += event.by ?? 0n;
    }
  }
}

function fail(text: string): never {
  throw new Violation("invoices are exact", text);
}
