/** Each subject has one period, January, which ends on 1 February. */

import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { Account, MONTHLY, parseTime } from "./account.ts";

/** More than the change's own entry visits. */
const MANY = 400;

function open(subjects: number, days: number = 40): Account {
  const account = new Account({ keepMs: days * DAY_MS });
  account.on("01-10");
  for (let at = 0; at < subjects; at++) account.record("a", undefined, { subject: `s${at}` });
  account.limits = { ...account.limits, expiredRemoved: 80 };
  return account;
}

/** The different numbers of days for which the counters are kept. */
function keptDays(account: Account, subjects: number): number[] {
  const days = Array.from({ length: subjects }, (_, at) => {
    const { expiresAt = Infinity } = account.counter(`p:s${at}:2030-01`) ?? expect.fail("a counter is lost");
    return (expiresAt - parseTime("02-01")) / DAY_MS;
  });
  return [...new Set(days)].sort((a, b) => a - b);
}

function finish(account: Account): void {
  for (let entry = 0; entry < 100; entry++) account.advanceTo(account.time);
}

const setDays = (account: Account, days: number): void => account.patchPolicy({ expires: days * DAY_MS });

describe("a raise of expires", () => {
  it.for([400 * DAY_MS, null])("to %s reaches the first periods before a jump of the clock", (expires) => {
    const account = open(3);
    account.patchPolicy({ expires });
    expect(account.on("12-01").invoice()).toHaveLength(3);
    expect(account.record("a", "01-10", { subject: "s0" })).toMatch(/^duplicate/);
  });

  it("never shortens a period's expiry", () => {
    const account = open(1, 400);
    for (const days of [40, 60]) setDays(account, days);
    expect(keptDays(account, 1)).toEqual([400]);
  });

  it("continues in the background, also after a restart", () => {
    const account = open(MANY);
    setDays(account, 400);
    expect(keptDays(account, MANY)).toEqual([40, 400]);
    account.restart();
    finish(account);
    expect(keptDays(account, MANY)).toEqual([400]);
    account.restart();
  });

  it.for<[number, number[]]>([
    [500, [500]],
    [60, [60, 400]],
    [35, [40, 400]],
  ])("follows a change to %i days during its sweep", ([days, expected]) => {
    const account = open(MANY);
    setDays(account, 400);
    setDays(account, days);
    finish(account);
    expect(keptDays(account, MANY)).toEqual(expected);
  });

  it.for([
    ["in memory", false],
    ["on the disk", true],
  ] as const)(
    "lists the periods that are due within a day and await its sweep, with their timers %s",
    ([, flushes]) => {
      const account = open(MANY);
      if (flushes) account.flush();
      setDays(account, 400);
      expect(account.countExpiring("p")).toBe(0);
      account.on("03-12");
      if (flushes) account.flush();
      const waiting = Array.from({ length: MANY }, (_, at) => account.counter(`p:s${at}:2030-01`)).filter(
        (counter) => counter?.expiresAt === parseTime("02-01") + 40 * DAY_MS,
      );
      expect(waiting).not.toEqual([]);
      expect(account.countExpiring("p")).toBe(waiting.length);
    },
  );

  it("finishes for a deleted policy, whose counters stay", () => {
    const account = open(MANY);
    setDays(account, 400);
    account.changePolicy({});
    finish(account);
    expect(keptDays(account, MANY)).toEqual([400]);
  });

  it("ends if a new policy discards the periods", () => {
    const account = open(MANY);
    setDays(account, 400);
    account.changePolicy({});
    account.changePolicy({ settings: MONTHLY });
    finish(account);
    expect(keptDays(account, MANY)).toEqual([40, 400]);
    account.restart();
  });

  it("also comes from the adoption of a deleted policy", () => {
    const account = open(1);
    account.changePolicy({});
    account.changePolicy({ settings: { ...MONTHLY, keepMs: 400 * DAY_MS }, adopts: true });
    expect(keptDays(account, 1)).toEqual([400]);
  });
});
