import { expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { HOUR_MS } from "../../../../src/node/service/time-zones.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { Account, formatRows, MONTHLY, parseTime } from "./account.ts";

it("a late event and the invoice use January's higher limit if the customer's limit is lowered in February", () => {
  const account = new Account();
  account.patchOverride({ max: 1_000n });
  account.on("01-20").record("a", undefined, { cost: 900n });
  account.on("02-02").patchOverride({ max: null });
  expect(account.send({ subject: "acme", cost: 50n, at: parseTime("01-31") })).toMatchObject({
    status: "counted",
    max: 1_000n,
  });
  account.record("b");
  expect(account.on("03-05").invoice()).toEqual([
    "2030-01 01-01..02-01 950/1000",
    "2030-02 02-01..03-01 1/100",
  ]);
});

it("each period is invoiced with the limit in force just before its end, and a period that predates the policy with the policy's first limit", () => {
  const account = new Account();
  account.send({ subject: "acme", cost: 1n, at: account.time - 1 });
  account.on("01-31T23:59:59.999").patchPolicy({ max: 200n });
  account.record("a");
  account.on("02-01").patchPolicy({ max: 300n });
  expect(account.on("02-05").invoice()).toEqual([
    "2029-12 2029-12-01..01-01 1/100",
    "2030-01 01-01..02-01 1/200",
  ]);
});

it("if a billing start time (anchor) is set 3 s after it has passed, an event dated in those 3 s is billed in the period that starts there", () => {
  const account = new Account();
  account.on("01-05T10:00:03").patchOverride({ anchor: "2030-01-05T10:00:00Z" });
  account.record("a", "01-05T10:00:01");
  account.on("02-03").record("b");
  expect(account.on("02-09").invoice()).toEqual(["2030-01@05T100000 01-05T10:00..02-05T10:00 2/100"]);
});

it("after the billing day is set to a past date, a backfilled event dated after that date counts in the period that starts on it", () => {
  const account = new Account();
  account.on("01-20").patchOverride({ anchor: "2030-01-05" });
  account.record("a");
  account.record("b", "01-07");
  expect(account.on("02-09").invoice()).toEqual(["2030-01@05T000000 01-05..02-05 2/100"]);
});

it("setting a past billing day shortens the period before it, but that period still closes and expires at its original times", () => {
  const account = new Account({ keepMs: 10 * DAY_MS });
  account.on("01-20").patchOverride({ anchor: "2030-01-05" });
  expect(account.record("a", "01-03")).toBe("counted 2030-01");
  expect(account.counter("p:acme:2030-01")?.expiresAt).toBe(parseTime("02-11"));
  expect(account.on("02-04").invoice()).toEqual([]);
  expect(account.on("02-05").invoice()).toEqual(["2030-01 01-01..01-05 1/100"]);
});

it("if the billing day changes in a month with usage, that month runs to its end, and a short period then lasts until the new billing day", () => {
  const account = new Account();
  account.on("01-10").record("a");
  account.on("01-20").patchOverride({ anchor: "2030-01-20" });
  for (const day of ["01-25", "02-02", "02-21"]) account.on(day).record(day);
  expect(formatRows(account.list({ kind: "previous", time: account.time }))).toEqual([
    "2030-01@20T000000 02-01..02-20 1/100",
  ]);
  expect(account.on("03-25").invoice()).toEqual([
    "2030-01 01-01..02-01 2/100",
    "2030-01@20T000000 02-01..02-20 1/100",
    "2030-02@20T000000 02-20..03-20 1/100",
  ]);
});

it("a future-dated event is still a duplicate when it is resent after the customer's billing day has changed", () => {
  const account = new Account();
  account.on("01-31T23:58").record("a", "02-01T00:01");
  account.patchOverride({ anchor: "2030-01-15" });
  expect(account.record("a", "02-01T00:01")).toBe("duplicate 2030-02");
  account.record("b");
  expect(account.on("03-05").invoice()).toEqual([
    "2030-01@15T000000 01-15..02-01 1/100",
    "2030-02 02-01..03-01 1/100",
  ]);
});

it("a policy that is deleted and recreated with the option adopt keeps its old billing periods, their closed state and their limits", () => {
  const account = new Account();
  account.patchOverride({ anchor: "2030-01-05", max: 500n });
  account.on("01-10").record("a");
  account.on("02-10").record("b");
  const january = ["2030-01@05T000000 01-05..02-05 1/500"];
  expect(account.invoice()).toEqual(january);
  account.changePolicy({});
  account.on("02-11").changePolicy({ settings: { ...MONTHLY, max: 7n, lateMs: 9 * DAY_MS }, adopts: true });
  expect(account.record("a", "01-10")).toBe("duplicate 2030-01@05T000000");
  expect(account.record("c", "01-10")).toBe("closed");
  account.on("03-06").record("d");
  account.patchPolicy({ max: 8n });
  expect(account.on("04-11").invoice()).toEqual([
    "2030-02@05T000000 02-05..03-05 1/7",
    "2030-03 03-05..04-01 1/8",
  ]);
  expect(formatRows(account.list({ kind: "containing", time: parseTime("01-10") }))).toEqual(january);
});

it("a resent request to start a billing period is ignored after the policy is recreated with its old periods (option adopt)", () => {
  const account = new Account();
  account.on("01-20").subscribe("01-20");
  const counted = account.on("01-21").record("a");
  account.changePolicy({});
  account.changePolicy({ settings: MONTHLY, adopts: true });
  account.on("01-22").subscribe("01-20");
  expect(account.on("01-23").record("b")).toBe(counted);
});

it("invoices no period twice after a monthly policy is recreated as daily and then as monthly", () => {
  const account = new Account();
  account.on("01-10").record("a");
  expect(account.on("02-10").invoice()).toHaveLength(1);
  for (const unit of ["day", "month"] as const) {
    account.changePolicy({});
    account.changePolicy({ settings: { ...MONTHLY, unit }, adopts: true });
  }
  expect(account.on("02-11").invoice()).toEqual([]);
  expect(account.record("a", "01-10")).toBe("duplicate 2030-01");
});

it("refuses to recreate a policy with its old billing periods (option adopt) if its subjects change to IP addresses", () => {
  const account = new Account();
  account.changePolicy({});
  expect(account.changePolicy({ settings: { ...MONTHLY, subjects: "ip" }, adopts: true })).toBe(false);
});

it("a policy that is deleted and recreated without the option adopt loses its old billing periods, so a resent event counts anew", () => {
  const account = new Account({ anchor: "2030-01-05" });
  account.on("01-10").record("a");
  account.changePolicy({});
  account.apply({ kind: "delete", key: "p:acme:2030-01@05T000000" });
  account.changePolicy({ settings: MONTHLY });
  expect(account.on("01-11").countRows(PERIODS)).toBe(0);
  expect(account.record("a", "01-10")).toBe("counted 2030-01");
});

it.each([
  ["changed to", false],
  ["deleted and recreated with", true],
])(
  "does not reuse the counter key of an expired hour after a policy is %s another time zone",
  (_, isDeleted) => {
    const hourly = { ...MONTHLY, unit: "hour", lateMs: 1_000, keepMs: HOUR_MS } as const;
    const account = new Account(hourly);
    expect(account.on("01-01T09:58").record("a", "01-01T10:01")).toBe("counted 2030-01-01T10");
    if (isDeleted) account.changePolicy({});
    account.changePolicy({ settings: { ...hourly, zone: "America/Los_Angeles" }, adopts: true });
    expect(account.on("01-01T12:00").on("01-01T18:00").record("b")).toBe(
      `counted 2030-01-01T10~${account.time}`,
    );
  },
);
