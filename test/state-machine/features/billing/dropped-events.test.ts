/** With `keepEvents` of 60 days, January drops its events on 2 April. */

import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { DEAD_CHAINS } from "../../../../src/state-machine/storage/event-log/dead-chains.ts";
import { EVENT_LOG } from "../../../../src/state-machine/storage/event-log/log-rows.ts";
import { SUBTOTALS } from "../../../../src/state-machine/storage/event-log/subtotals.ts";
import { LIMIT_STATES } from "../../../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { Account, OR_CURRENT, parseTime } from "./account.ts";

const KEPT = { keepEventsMs: 60 * DAY_MS };
const JANUARY = "p:acme:2030-01";
const IDS = ["a", "b", "c"];
const AMPLE = 1_000_000;

function startWithJanuary(settings: object = KEPT, workLimit: number = AMPLE): Account {
  const account = new Account(settings);
  account.workLimit = workLimit;
  account.on("01-20");
  for (const [at, id] of IDS.entries()) account.record(id, `01-1${at}`);
  return account;
}

describe.each([
  ["keeps up", AMPLE],
  ["has stalled", 0],
])("a period with keepEvents, while background work %s,", (_, workLimit) => {
  const start = (settings: object = KEPT): Account => startWithJanuary(settings, workLimit);

  it("drops its events at its time, and keeps their number, their sum and its invoice", () => {
    const account = start();
    expect(account.on("04-01T23:59:59.999").statement(JANUARY)).toEqual(IDS);
    account.on("04-02").restart();
    const totals = { recorded: { count: 3, amount: 3n }, dropped: 3, events: [], more: false };
    for (const page of [{}, { isNewestFirst: true }, { after: 1 }, { label: "x" }])
      expect(account.readStatement(JANUARY, page)).toMatchObject(totals);
    expect(account.readStatement(JANUARY, { id: "a" })).toMatchObject({ ...totals, state: "unknown" });
    expect(account.invoice()).toEqual(["2030-01 01-01..02-01 3/100"]);
  });

  it("refuses a dropped event with a timestamp in that period or a neighbour, even with ifClosed", () => {
    const account = start().on("04-02");
    for (const at of ["01-10", "02-02"]) expect(account.record("a", at, OR_CURRENT)).toBe("expired");
    expect(account.record("new", "03-20")).toBe("counted 2030-03");
  });

  it("refuses a late event again after the period that billed it has dropped its events", () => {
    const account = start().on("03-20");
    expect(account.record("late", "01-15", OR_CURRENT)).toBe("counted 2030-03");
    expect(account.on("04-02").record("late", "01-15", OR_CURRENT)).toBe("duplicate 2030-03");
    expect(account.on("06-01").record("late", "01-15", OR_CURRENT)).toBe("expired");
  });

  it("still moves a late event of a month that has dropped nothing, and has no such neighbour", () => {
    const account = start().on("09-10");
    expect(account.record("late", "04-15", OR_CURRENT)).toBe("counted 2030-09");
  });

  it("keeps its events for as long as a raise says, or forever after a removal", () => {
    const raised = start().on("04-01");
    raised.patchPolicy({ keepEvents: 90 * DAY_MS });
    expect(raised.on("05-01").statement(JANUARY)).toEqual(IDS);
    expect(raised.on("05-02").statement(JANUARY)).toEqual([]);
    const removed = start().on("04-01");
    removed.patchPolicy({ keepEvents: null });
    removed.on("04-03").patchPolicy({ keepEvents: 60 * DAY_MS });
    expect(removed.on("12-01").statement(JANUARY)).toEqual(IDS);
  });

  it("gets no events back by a removal of the field in the ms in which it has dropped them", () => {
    const account = start().on("04-02");
    account.patchPolicy({ keepEvents: null });
    expect(account.on("04-03").record("a", "01-10", OR_CURRENT)).toBe("expired");
    account.workLimit = AMPLE;
    expect(account.on("04-04").countRows(EVENT_LOG)).toBe(0);
  });

  it("gets no events back by a raise and apply-expiry", () => {
    const account = start().on("04-02");
    account.patchPolicy({ keepEvents: 90 * DAY_MS });
    expect(account.applyExpiry(false)).toEqual({ updated: 0, removed: 0 });
    expect(account.statement(JANUARY)).toEqual([]);
  });

  it.each([undefined, 200 * DAY_MS])(
    "needs apply-expiry if it was stored under a keepEvents of %s",
    (keepEventsMs) => {
      const account = start({ keepEventsMs });
      account.on("03-10").record("march");
      account.patchPolicy({ keepEvents: 60 * DAY_MS });
      account.on("04-10").record("april");
      for (const isDryRun of [true, false]) {
        expect(account.on("04-11").statement(JANUARY)).toEqual(IDS);
        expect(account.applyExpiry(isDryRun)).toEqual({ updated: 1, removed: 0, dropped: 1 });
      }
      expect(account.on("04-12").statement(JANUARY)).toEqual([]);
      expect(account.applyExpiry(false)).toEqual({ updated: 0, removed: 0 });
      expect(account.on("05-30").statement("p:acme:2030-03")).toEqual(["march"]);
      expect(account.on("05-31").statement("p:acme:2030-03")).toEqual([]);
    },
  );

  it("refuses a dropped event as an increment or with an inline rule after the policy is deleted", () => {
    const account = start();
    account.changePolicy({});
    account.on("04-02");
    const increment = { kind: "add", key: JANUARY, by: 1n, once: "a", event: {} } as const;
    expect(account.apply(increment)).toMatchObject({ code: "EVENT_TOO_LATE" });
    const limit = { key: JANUARY, rule: { max: 100n, algorithm: "fixed" }, cost: 1n, event: "a" } as const;
    expect(account.apply({ kind: "limit", limits: [limit] })).toMatchObject({ code: "EVENT_TOO_LATE" });
  });
});

describe("dropping events", () => {
  it("removes no more rows in an entry than its work limit allows", () => {
    const account = startWithJanuary(KEPT, 10);
    expect(["04-02", "04-03", "04-04"].map((day) => account.on(day).countRows(EVENT_LOG))).toEqual([2, 1, 0]);
  });

  it("is not started by the operation that follows a raise of expires", () => {
    const account = startWithJanuary({ keepMs: 100 * DAY_MS }).on("04-10");
    account.patchPolicy({ keepEvents: 60 * DAY_MS });
    account.apply({ kind: "applyExpiry", policy: "p", periods: [{ subject: "acme", name: "2030-01" }] });
    expect(account.on("04-11").statement(JANUARY)).toEqual(IDS);
  });

  it("leaves the subtotals until the counter expires", () => {
    const account = startWithJanuary({ ...KEPT, keepMs: 100 * DAY_MS });
    expect(account.on("04-02").countRows(SUBTOTALS)).toBe(2);
    account.workLimit = 1;
    account.on("05-12").restart();
    account.workLimit = AMPLE;
    account.on("05-13");
    expect([account.countRows(SUBTOTALS), account.countRows(DEAD_CHAINS)]).toEqual([0, 0]);
  });

  it("leaves no timer with the name of an erased subject", () => {
    const account = startWithJanuary().on("03-10");
    expect(account.countRows(LIMIT_STATES)).toBe(1);
    account.erase("acme", true);
    expect(account.countRows(LIMIT_STATES)).toBe(0);
  });
});

describe("a period whose events a wrong clock has dropped", () => {
  function startAfterReset(settings: object): Account {
    const account = startWithJanuary({ ...KEPT, ...settings }, 100).on("12-01");
    account.resetClock(parseTime("01-21"));
    account.workLimit = 0;
    return account.on("01-22");
  }

  it("refuses the events from before the clock's reset, and counts later ones", () => {
    const account = startAfterReset({});
    expect(account.record("new", "01-22")).toBe("counted 2030-01");
    for (const [at, id] of IDS.entries()) expect(account.record(id, `01-1${at}`)).toBe("expired");
    account.restart();
    expect(account.record("new", "01-22")).toBe("duplicate 2030-01");
    for (const isNewestFirst of [false, true])
      expect(account.readStatement(JANUARY, { isNewestFirst })).toMatchObject({
        dropped: 3,
        events: [{ id: "new", position: 4 }],
        more: false,
      });
  });

  it("counts no distinct ID, because it may be a dropped one", () => {
    expect(startAfterReset({ measure: "distinct" }).record("a", "01-22")).toBe("expired");
  });
});
