import { expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { Account, parseTime } from "./account.ts";

const FREE = "2030-01 01-01..01-20T00:00:00.001 1/100";

it("a new subscription ends the current billing period early, which is invoiced with its old limit", () => {
  const account = new Account();
  account.on("01-10").record("a");
  account.on("01-20").subscribe("01-20");
  account.on("01-21").record("b");
  expect(account.on("01-24").invoice()).toEqual([FREE]);
  account.on("02-02").record("c");
  expect(account.on("02-24").invoice()).toEqual(["2030-01@20T000000 01-20T00:00:00.001..02-20 2/500"]);
});

it.each([
  ["that of the current period", "01-20"],
  ["before that of the current period", "01-15"],
])("ignores a request to start a new billing period if its start date is %s", (_, anchor) => {
  const account = new Account();
  account.on("01-20").subscribe("01-20");
  account.on("01-21").record("a");
  account.patchOverride({ max: 600n });
  account.on("01-22").subscribe(anchor);
  account.on("01-23").record("b");
  expect(account.on("02-24").invoice()).toEqual(["2030-01@20T000000 01-20..02-20 2/600"]);
});

it("a new subscription ends the old billing period only after its latest future-dated event, so that the old invoice includes that event", () => {
  const account = new Account();
  account.on("01-20").record("a", "01-20T00:03");
  account.record("b", "01-20T00:02");
  account.subscribe("01-20", 1n);
  expect(account.on("01-21").record("a", "01-20T00:03")).toBe("duplicate 2030-01");
  expect(account.on("01-24").invoice()).toEqual(["2030-01 01-01..01-20T00:03:00.001 2/100"]);
});

it("a second subscription with the same start date gets a separate counter (key suffix ~3) and a separate invoice", () => {
  const account = new Account();
  account.on("01-20").subscribe("01-20");
  account.on("02-20T00:01").record("a");
  account.subscribe("02-20", 900n);
  account.on("02-21").record("b");
  expect(account.on("03-24").invoice()).toEqual([
    "2030-02@20T000000 02-20..02-20T00:01:00.001 1/500",
    "2030-02@20T000000~3 02-20T00:01:00.001..03-20 1/900",
  ]);
});

it("a new subscription ends a period that was counted without the policy, and a resend of its future-dated event is still a duplicate", () => {
  const account = new Account();
  const rule = { algorithm: "fixed", max: 5n, keepMs: 14 * DAY_MS } as const;
  const limit = { key: "p:acme", per: "month utc", rule, cost: 1n, event: "a", at: parseTime("01-31") };
  account.on("01-20").applyUnguarded({ kind: "limit", limits: [limit] });
  account.applyUnguarded({ kind: "limit", limits: [{ ...limit, event: "z", cost: 0n }] });
  account.subscribe("01-20");
  expect(account.on("01-21").record("b")).toBe("counted 2030-01@20T000000");
  account.subscribe("01-21");
  expect(account.record("a", "01-31")).toBe("duplicate 2030-01");
  expect(account.on("01-24").invoice()).toEqual([FREE]);
  expect(account.on("02-15").record("z", "01-31")).toBe("expired");
});
