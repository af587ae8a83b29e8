import { describe, expect, it, vi } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import {
  LIMIT_STATES,
  LimitStateRows,
} from "../../../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { Account, MONTHLY, OR_CURRENT, parseTime } from "./account.ts";

it("refuses a redelivered event of an expired period, even after the policy's retention was raised", () => {
  const account = new Account({ keepMs: 30 * DAY_MS });
  account.on("01-10").record("a");
  account.on("03-03").patchPolicy({ expires: 400 * DAY_MS });
  for (const day of ["03-03", "06-01"]) {
    expect(account.on(day).record("a", "01-10")).toBe("expired");
    expect(account.record("a", "01-10", OR_CURRENT)).toBe("expired");
  }
  expect(account.record("b", "02-01", OR_CURRENT)).toBe("counted 2030-06");
});

it("the usage report warns an invoicing job that a billing period expired before it was invoiced, and does not warn again on the next run", () => {
  const account = new Account({ keepMs: 14 * DAY_MS });
  account.on("01-10").record("a");
  expect(account.on("02-01").invoice()).toEqual([]);
  account.record("b");
  expect(account.on("03-01").invoice()).toEqual(["warning"]);
  expect(account.on("03-05").invoice()).toEqual(["2030-02 02-01..03-01 1/100"]);
});

it("the usage report warns an invoicing job that a period expired before it was invoiced, even if the period's rows still await removal", () => {
  const account = new Account({ keepMs: 14 * DAY_MS });
  account.limits = { ...account.limits, expiredRemoved: 1 };
  account.record("a");
  account.on("02-05").record("b");
  account.invoice();
  expect(account.on("04-01").invoice()).toEqual(["warning"]);
});

describe.each([
  ["on disk", "flushed"],
  ["only in memory", "unflushed"],
])("a policy's usage report, while 450 expired billing periods (%s) await removal", (_where, storage) => {
  /** The 450 periods of January expire on 15 February, and that of "z", which ends on 20 January, too. */
  function openBacklog(policy: string): Account {
    const account = new Account({ keepMs: 14 * DAY_MS });
    account.changePolicy({ name: policy, settings: { ...MONTHLY, keepMs: 14 * DAY_MS } });
    for (let at = 0; at < 450; at++)
      account.check({ kind: "limit", limits: [{ policy, subject: `s${at}`, cost: 1n }] });
    account.on("01-10").record("a", undefined, { subject: "z" });
    const newPeriod = parseTime("01-20");
    account
      .on("01-20")
      .changeOverride("z", { patch: { anchor: new Date(newPeriod).toISOString() }, newPeriod });
    account.on("02-05").record("b");
    account.limits = { ...account.limits, expiredRemoved: 1 };
    if (storage === "flushed") account.flush();
    return account.on("04-01");
  }

  const isWarned = (account: Account, from: string, to: string): boolean =>
    account.list({ kind: "closed", from: parseTime(from), to: parseTime(to) }).mayHaveExpired;

  it.each([
    ["a policy that sorts earlier", "o"],
    ["the same policy", "p"],
    ["a policy that sorts later", "q"],
  ])(
    "warns of missing usage only for time ranges with an expired period, if the 450 belong to %s",
    (_, policy) => {
      const account = openBacklog(policy);
      expect(isWarned(account, "01-10", "01-22")).toBe(false);
      expect(isWarned(account, "01-22", "01-25")).toBe(true);
      expect(isWarned(account, "01-25", "02-10")).toBe(policy === "p");
      expect(isWarned(account, "01-25", "03-10")).toBe(true);
      expect(isWarned(account, "02-10", "03-01")).toBe(false);
      expect(isWarned(account, "03-10", "04-01")).toBe(false);
    },
  );

  it.each([
    ["earlier", "o"],
    ["later", "q"],
  ])(
    "reads fewer than half of the 450 expiry records if they belong to another policy whose name sorts %s",
    (_, policy) => {
      const [account, read] = [openBacklog(policy), vi.spyOn(LimitStateRows.prototype, "storedAfter")];
      isWarned(account, "01-10", "01-22");
      expect(read.mock.results.flatMap(({ value }) => value).length).toBeLessThan(210);
      read.mockRestore();
    },
  );
});

it("the usage report has no warning of lost periods if an invoicing job runs monthly, before any period expires", () => {
  const account = new Account({ keepMs: 34 * DAY_MS });
  const lines = [1, 2, 3, 4, 5, 6, 7, 8, 9].flatMap((month) => {
    account.on(`0${month}-01`).record(`e${month}`);
    return account.invoice();
  });
  expect(lines).toHaveLength(7);
  expect(lines).not.toContain("warning");
});

it("removes all rows of a billing period one period after it has expired", () => {
  const account = new Account({ keepMs: 14 * DAY_MS });
  account.on("02-10").record("a", "01-10", OR_CURRENT);
  expect(account.on("03-15").on("04-15").countRows(PERIODS)).toBeGreaterThan(0);
  expect(account.on("04-16").countRows(PERIODS)).toBe(0);
  expect(account.countRows(LIMIT_STATES)).toBe(0);
});

it("still invoices a period after its retention if the TTL of its counter was removed", () => {
  const account = new Account({ keepMs: 14 * DAY_MS });
  account.on("01-20").patchOverride({ anchor: "2030-01-05" });
  account.record("a", "01-03");
  account.applyUnguarded({ kind: "expire", key: "p:acme:2030-01", expiry: undefined });
  expect(account.on("03-01").on("09-01").invoice()).toEqual(["2030-01 01-01..01-05 1/100"]);
});

it("refuses a redelivered event after the counter of its closed period was deleted", () => {
  const account = new Account();
  account.on("01-10").record("a");
  account.on("02-10").applyUnguarded({ kind: "delete", key: "p:acme:2030-01" });
  expect(account.record("a", "01-10", OR_CURRENT)).toBe("expired");
});
