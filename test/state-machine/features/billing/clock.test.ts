import { expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { Account, OR_CURRENT, parseTime } from "./account.ts";

/** On 10 February, January is invoiced, and a short period is running. */
function openAccount(): Account {
  const account = new Account({ keepMs: 40 * DAY_MS });
  account.on("01-25").record("a");
  account.patchOverride({ anchor: "2030-01-20" });
  account.on("02-05").record("b");
  account.on("02-10").invoice();
  return account;
}

it("after the clock jumps ahead, expires all periods and is set back, a resent event is refused if it was invoiced, and counted if not", () => {
  const account = openAccount();
  account.on("12-01").resetClock(parseTime("02-11"));
  expect(account.record("a", "01-25", OR_CURRENT)).toBe("expired");
  expect(account.record("b", "02-05")).toBe("counted 2030-01@20T000000");
  expect(account.on("02-24").invoice()).toEqual(["2030-01@20T000000 02-01..02-20 1/100", "warning"]);
});

it("if two clock jumps into the future have erased the billing periods, the next period starts at the time that the clock is set back to", () => {
  const account = openAccount();
  account.on("09-01").on("12-01").resetClock(parseTime("02-11"));
  expect(account.record("a", "01-25", OR_CURRENT)).toBe("expired");
  account.record("c");
  expect(account.on("02-24").invoice()).toEqual([
    `2030-01@20T000000~${parseTime("02-11")} 02-11..02-20 1/100`,
    "warning",
  ]);
});

it("a customer's limit and time zone that were set while the clock was months ahead also apply to earlier months once the clock is set back", () => {
  const account = new Account();
  account.on("12-01").patchOverride({ max: 500n, zone: "Europe/Berlin" });
  account.record("a");
  account.resetClock(parseTime("01-10"));
  account.on("02-10").record("b");
  expect(account.on("03-05").invoice()).toEqual(["2030-02 01-31T23:00..02-28T23:00 1/500"]);
  expect(account.record("a", "12-01")).toBe("duplicate 2030-12");
});

it("refuses a resent late event if a clock jump has expired its deduplication ID, even though its own period's counter remains", () => {
  const account = new Account();
  account.record("a");
  account.on("02-10").patchPolicy({ expires: 90 * DAY_MS });
  expect(account.record("b", "01-10", OR_CURRENT)).toBe("counted 2030-02");
  account.on("12-01").resetClock(parseTime("03-10"));
  expect(account.record("b", "01-10", OR_CURRENT)).toBe("expired");
});

it("refuses the resent final usage of an invoiced reservation after the clock has jumped ahead, expired its period and been set back", () => {
  const account = new Account({ keepMs: 40 * DAY_MS });
  account.on("01-31T23:59").record("a", undefined, {}, DAY_MS);
  expect(account.on("02-01T00:01").record("a", "02-01T00:01")).toBe("counted 2030-01");
  expect(account.on("02-10").invoice()).toEqual(["2030-01 01-01..02-01 1/100"]);
  account.on("12-01").resetClock(parseTime("02-11"));
  expect(account.record("b", "02-01")).toBe("counted 2030-02");
  expect(account.record("a", "02-01T00:01")).toBe("expired");
});
