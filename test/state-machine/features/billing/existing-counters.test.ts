import { expect, it } from "vitest";
import type { Operation } from "../../../../src/state-machine/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { Account, formatRows, MONTHLY } from "./account.ts";

/** Applies the operation while the policy is deleted, as an import before its adoption does. */
function adopt(account: Account, operation: Operation): void {
  account.changePolicy({ settings: undefined });
  account.apply(operation);
  account.changePolicy({ settings: MONTHLY });
}

it.each([
  { kind: "set", key: "p:acme:2030-01", value: 40n },
  { kind: "add", key: "p:acme:2030-01", by: 40n },
] as const)(
  "a quota counter created by a direct $kind is listed as usage, and its month is invoiced in full although the billing day changes",
  (operation) => {
    const account = new Account();
    adopt(account.on("01-10"), operation);
    account.on("01-20").patchOverride({ anchor: "2030-01-15" });
    expect(formatRows(account.list({ kind: "containing", time: account.time }))).toEqual([
      "2030-01 01-01..02-01 40/100",
    ]);
    expect(account.countRows(PERIODS)).toBe(0);
    expect(account.record("a")).toBe("counted 2030-01");
    account.on("02-02").record("b");
    expect(account.on("02-20").invoice()).toEqual([
      "2030-01 01-01..02-01 41/100",
      "2030-01@15T000000 02-01..02-15 1/100",
    ]);
  },
);

it("enforces the quota on usage that was set directly in the period's counter, and invoices later plain increments too", () => {
  const account = new Account();
  adopt(account, { kind: "set", key: "p:acme:2030-01", value: 100n });
  expect(account.send({ subject: "acme", cost: 1n }).status).toBe("exceeded");
  account.apply({ kind: "add", key: "p:acme:2030-01", by: 5n });
  expect(account.on("02-05").invoice()).toEqual(["2030-01 01-01..02-01 105/100"]);
});

it("a list of events adds to a directly set counter and to new ones, and each subject gets one period", () => {
  const account = new Account();
  adopt(account.on("01-10"), { kind: "set", key: "p:acme:2030-01", value: 40n });
  const limits = ["other", "acme", "other", "acme"].map((subject, at) => ({
    policy: "p",
    subject,
    cost: 1n,
    event: `event-${at}`,
  }));
  account.check({ kind: "limit", limits, isUsage: true });
  expect(account.on("02-05").invoice().toSorted()).toEqual([
    "2030-01 01-01..02-01 42/100",
    "p:other:2030-01 01-01..02-01 2/100",
  ]);
});
