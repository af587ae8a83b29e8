import { describe, expect, it } from "vitest";
import type { Operation } from "../../src/counter/index.ts";
import { check, putPolicy } from "../counter/limiter-commands.ts";
import { BILLED, INVOICE_EVENTS, type Invoice, InvoicesHold } from "./checkers/invoices-hold.ts";
import { calm } from "./tool/features.ts";
import { World } from "./world.ts";

const KEY = `${BILLED}:x:1`;
const INVOICE: Invoice = { key: KEY, used: 3n, lines: [3n] };
const DONE = { kind: "done", results: [], replayed: false } as const;

describe("the checker of invoices", () => {
  /** Counts 3 in a period that ends at 100 and closes at 110. */
  function count(checker: InvoicesHold, time: number): void {
    const event = { isHeld: false, isDuplicate: false, by: 3n, at: 1 };
    const amounts = { capacity: 9n, used: 3n, windowMs: 100, resetAt: 100, retryAfterMs: 0 };
    const verdicts = [{ isExceeded: false, isEnforced: true, ...amounts, counter: KEY, event }];
    checker.applied({ time }, [{ command: { operation: check() }, outcome: { ...DONE, verdicts } }]);
  }

  function closedAt110(): InvoicesHold {
    const checker = new InvoicesHold(() => undefined);
    const operation: Operation = putPolicy(BILLED, { max: 9n, unit: "day", lateMs: 10 });
    checker.applied({ time: 1 }, [{ command: { operation }, outcome: DONE }]);
    count(checker, 1);
    checker.applied({ time: 110 }, []);
    return checker;
  }

  function run(closedTo: number, ...invoices: readonly Invoice[]): () => void {
    return () => {
      const checker = closedAt110();
      checker.invoiced(closedTo, invoices);
      checker.ended();
    };
  }

  it("sees a period that is missing, early or listed twice", () => {
    run(111, INVOICE)();
    expect(run(111)).toThrow("was not invoiced");
    expect(run(109, INVOICE)).toThrow("before it closed");
    expect(run(111, INVOICE, INVOICE)).toThrow("twice");
  });

  it("sees an amount that differs from the statement or from the log", () => {
    expect(run(111, { ...INVOICE, lines: [1n] })).toThrow("and the events");
    expect(run(111, { ...INVOICE, used: 1n, lines: [1n] })).toThrow("the log has counted");
  });

  it("sees a closed period that changes", () => {
    expect(() => count(closedAt110(), 111)).toThrow("after it closed");
  });

  it("gets invoices, settlements and late events from a cluster whose nodes crash", () => {
    const sizes = { nodes: 3, clients: 1, thinkMs: 100, faultyMs: 8_000, operators: 0 };
    const profile = {
      ...calm(new World(1, { length: "short" }).profile),
      ...sizes,
      billers: 2,
      crashEveryMs: 1_000,
    };
    const { coverage } = new World(1, { length: "short", profile }).run();
    const events = [
      ...INVOICE_EVENTS,
      "checks that settled a hold",
      "checks that were duplicates in a closed period",
      "checks refused by a closed period",
      "crashes",
    ] as const;
    expect(events.filter((event) => coverage[event] === 0)).toEqual([]);
  });
});
