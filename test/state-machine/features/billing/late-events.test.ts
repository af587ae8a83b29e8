import { expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { HOUR_MS } from "../../../../src/node/service/time-zones.ts";
import { Account, MONTHLY, OR_CURRENT } from "./account.ts";

it("bills an event that arrives after its period has closed once, in the current period, and leaves the closed period unchanged", () => {
  const account = new Account();
  expect(account.on("02-03").record("a", "01-10", OR_CURRENT)).toBe("counted 2030-01");
  expect(account.on("02-04").record("b", "01-11")).toBe("closed");
  expect(account.record("b", "01-11", OR_CURRENT)).toBe("counted 2030-02");
  for (const day of ["02-05", "03-05", "09-05"]) {
    expect(account.on(day).record("a", "01-10", OR_CURRENT)).toBe("duplicate 2030-01");
    expect(account.record("b", "01-11", OR_CURRENT)).toBe("duplicate 2030-02");
    expect(account.record("b", "01-11")).toBe("duplicate 2030-02");
  }
  expect(account.statement("p:acme:2030-01")).toEqual(["a"]);
  expect(account.invoice()).toEqual(["2030-01 01-01..02-01 1/100", "2030-02 02-01..03-01 1/100"]);
});

it("a late event that was billed in a later month is a duplicate when resent, and its own month, which had no usage, gets no invoice", () => {
  const account = new Account();
  account.on("05-10").record("a", "01-11", OR_CURRENT);
  account.patchOverride({ anchor: "2030-01-05" });
  expect(account.on("09-05").record("a", "01-11", OR_CURRENT)).toBe("duplicate 2030-05");
  expect(account.invoice()).toEqual(["2030-05 05-01..06-01 1/100"]);
});

it("refuses a resent late event once the period of its timestamp has expired, even after the policy's retention is made unlimited", () => {
  const account = new Account({ keepMs: 90 * DAY_MS });
  account.on("03-10").record("a", "01-11", OR_CURRENT);
  account.on("05-02").patchPolicy({ expires: null });
  for (const day of ["05-02", "09-01"])
    expect(account.on(day).record("a", "01-11", OR_CURRENT)).toBe("expired");
});

it("refuses a redelivered late event if the later period that billed it has expired, although its own period has not", () => {
  const account = new Account({ keepMs: 400 * DAY_MS });
  account.record("a");
  account.on("02-10").patchPolicy({ expires: 10 * DAY_MS });
  expect(account.record("b", "01-11", OR_CURRENT)).toBe("counted 2030-02");
  expect(account.on("03-20").record("b", "01-11", OR_CURRENT)).toBe("expired");
});

it("bills the final usage of a January reservation in January although it arrives in February, and refuses a resend after January expires", () => {
  const account = new Account({ keepMs: 10 * DAY_MS });
  account.on("01-31T23:59").record("a", undefined, {}, HOUR_MS);
  expect(account.on("02-01T00:01").record("a", "02-01T00:01")).toBe("counted 2030-01");
  expect(account.on("02-20").record("a", "02-01T00:01")).toBe("expired");
});

it("refuses the final usage of a reservation if its timestamp is in an expired period, and counts it if dated in the reservation's period", () => {
  const account = new Account({ keepMs: 90 * DAY_MS, lateMs: undefined });
  account.on("01-31").record("a", undefined, {}, 60 * DAY_MS);
  account.patchPolicy({ expires: DAY_MS });
  expect(account.on("03-05").record("a", "02-01")).toBe("expired");
  expect(account.record("a", "01-31")).toBe("counted 2030-01");
});

it("an event first sent without a timestamp is a duplicate when resent with a timestamp in a closed period, even months later", () => {
  const account = new Account();
  account.on("02-10").record("a");
  expect(account.record("a", "01-20", OR_CURRENT)).toBe("duplicate 2030-02");
  expect(account.on("04-10").record("a", "01-20", OR_CURRENT)).toBe("duplicate 2030-02");
});

it("refuses a redelivered event of an expired period after its policy is deleted and recreated", () => {
  const account = new Account({ keepMs: 14 * DAY_MS });
  account.on("01-10").record("a", "01-10");
  account.on("02-20").changePolicy({});
  account.changePolicy({ settings: MONTHLY });
  expect(account.record("a", "01-10", OR_CURRENT)).toBe("expired");
});

it("after a policy gets a short retention, refuses the final usage of an older reservation, but still lists its period's earlier events", () => {
  const account = new Account({ lateMs: undefined });
  account.on("01-31").record("a");
  account.record("b", undefined, {}, 60 * DAY_MS);
  account.patchPolicy({ expires: DAY_MS });
  expect(account.on("02-05").record("b", "01-31")).toBe("expired");
  expect(account.statement("p:acme:2030-01")).toEqual(["a"]);
});
