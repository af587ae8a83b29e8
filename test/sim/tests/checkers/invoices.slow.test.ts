import { describe, expect, it } from "vitest";
import { proposePeriod } from "../../../../src/node/service/limiter/proposals.ts";
import { fixedSchedule } from "../../../../src/node/service/limiter/schedule.ts";
import { LIMITS, type Operation } from "../../../../src/state-machine/index.ts";
import { item } from "../../../state-machine/generators/commands.ts";
import { check, DAY_MS, putPolicy } from "../../../state-machine/generators/limiter-commands.ts";
import { NaiveModel } from "../../../state-machine/model/naive-model.ts";
import { BILLED, INVOICE_EVENTS, type Invoice, InvoicesHold } from "../../checkers/invoices-hold.ts";
import { World } from "../../engine/world.ts";
import { calm } from "../../tool/features.ts";

const KEY = `${BILLED}:x:1`;
const INVOICE: Invoice = { key: KEY, subject: "x", from: 0, until: 100, max: 9n, used: 3n, lines: [3n] };
const EVENT = { policy: BILLED, subject: "x", cost: 3n, event: "e", at: 1 };
const NO_PERIODS = new NaiveModel(LIMITS).limiter;
const DONE = { kind: "done", results: [], replayed: false } as const;

describe("the checker of invoices", () => {
  /** Counts 3 in a period that ends at 100 and closes at 110. */
  function count(checker: InvoicesHold, time: number, id: string = "e"): InvoicesHold {
    const event = { isHeld: false, isDuplicate: false, by: 3n, at: 1 };
    const amounts = { capacity: 9n, used: 3n, windowMs: 100, resetAt: 100, retryAfterMs: 0 };
    const verdicts = [{ isExceeded: false, isEnforced: true, ...amounts, counter: KEY, event }];
    checker.applied({ time }, [
      { command: { operation: check({ ...EVENT, event: id }) }, outcome: { ...DONE, verdicts } },
    ]);
    return checker;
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
      checker.ended(NO_PERIODS);
    };
  }

  it("detects a billing period that is not invoiced, invoiced before it closes, or invoiced twice", () => {
    run(111, INVOICE)();
    expect(run(111)).toThrow("was not invoiced");
    expect(run(109, INVOICE)).toThrow("before it closed");
    expect(run(111, INVOICE, INVOICE)).toThrow("twice");
  });

  it("detects an invoice amount that differs from its line items or from the log", () => {
    expect(run(111, { ...INVOICE, lines: [1n] })).toThrow("and the events");
    expect(run(111, { ...INVOICE, used: 1n, lines: [1n] })).toThrow("the log has counted");
  });

  it("detects usage that is added to a closed period", () => {
    expect(() => count(closedAt110(), 111, "f").ended(NO_PERIODS)).toThrow("after it closed");
  });

  it("detects a usage event that is billed twice", () => {
    expect(() => count(closedAt110(), 111)).toThrow("each event is billed once");
  });

  it.each([
    ["period overlaps the next by 1 ms", { until: DAY_MS + 1 }, "overlaps"],
    ["period ends 1 ms early", { until: DAY_MS - 1 }, "has the bounds"],
    ["limit is wrong", { max: 8n }, "has the limit"],
  ])("detects an invoice whose %s", (_, mistake, text) => {
    const [model, checker] = [new NaiveModel(LIMITS), new InvoicesHold(() => undefined)];
    const days = [1, DAY_MS].map((at) => proposePeriod({ ...fixedSchedule("day utc"), serial: 1 }, at));
    const calls = days.map((proposal) =>
      item(check({ ...EVENT, event: proposal.name, at: proposal.from, proposal })),
    );
    model.applyPayload({
      format: 5,
      elapsed: 0,
      time: 1,
      items: [item(putPolicy(BILLED, { max: 9n, unit: "day" })), ...calls],
    });
    checker.invoiced(
      0,
      days.map((day, at) => ({
        ...INVOICE,
        ...day,
        key: `${BILLED}:x:${day.name}`,
        ...(at === 0 && mistake),
      })),
    );
    expect(() => checker.ended(model.limiter)).toThrow(text);
  });

  it("passes a simulated run with crashes and an upgrade, in which invoices, finalized reservations and late events all occur", () => {
    const sizes = { nodes: 3, clients: 1, thinkMs: 100, faultyMs: 8_000, operators: 0 };
    const profile = {
      ...calm(new World(1, { length: "short" }).profile),
      ...sizes,
      billers: 2,
      upgradeMs: 2_000,
      crashEveryMs: 1_000,
    };
    const { coverage } = new World(1, { length: "short", profile }).run();
    const events = [
      ...INVOICE_EVENTS,
      "checks that settled a hold",
      "checks that were duplicates in a closed period",
      "checks refused by a closed period",
      "periods ended by newPeriod",
      "events moved to the running period",
      "events found through a referral",
      "crashes",
    ] as const;
    expect(events.filter((event) => coverage[event] === 0)).toEqual([]);
  });
});
