/** The search for an event's ID, around the ends of periods. */

import { describe, expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { formatAnchor } from "../../../../src/node/service/calendar.ts";
import { HOUR_MS } from "../../../../src/node/service/time-zones.ts";
import { perOf } from "../../../../src/state-machine/index.ts";
import { expire } from "../../generators/commands.ts";
import { check, putPolicy } from "../../generators/limiter-commands.ts";
import { firstVerdict, nodeWith } from "../../kits/limiter-node.ts";
import { Account, OR_CURRENT, parseTime } from "./account.ts";

describe("a usage event that is resent with a corrected timestamp", () => {
  it.each([
    ["01-31T23:59:59.999", "02-01", "2030-01"],
    ["02-01", "01-31T23:59:59.999", "2030-02"],
    ["01-01", "02-28T23:59", "2030-01"],
    ["02-28T23:59", "01-01", "2030-02"],
  ])(
    "counts once if the timestamp moves to the adjacent month, from %s to %s",
    (first, corrected, period) => {
      const account = new Account({ lateMs: undefined }).on("03-02");
      expect(account.record("a", first)).toBe(`counted ${period}`);
      expect(account.record("a", corrected)).toBe(`duplicate ${period}`);
      expect(account.record("a", first)).toBe(`duplicate ${period}`);
    },
  );

  it("counts as a new event if the timestamp moves by two billing periods", () => {
    const account = new Account({ lateMs: undefined }).on("04-02");
    account.record("a", "03-01");
    expect(account.record("a", "01-31")).toBe("counted 2030-01");
    account.record("b", "01-31");
    expect(account.record("b", "03-01")).toBe("counted 2030-03");
  });

  it.each([
    ["refused", {}],
    ["billed in the current period", OR_CURRENT],
  ])(
    "is a duplicate even if the original or the corrected billing period is closed, with late events configured to be %s",
    (_, options) => {
      const account = new Account().on("02-02");
      account.record("january", "01-31");
      account.record("february", "02-01");
      expect(account.on("02-10").record("january", "02-01", options)).toBe("duplicate 2030-01");
      expect(account.on("05-10").record("february", "01-31", options)).toBe("duplicate 2030-02");
      expect(account.invoice()).toEqual(["2030-01 01-01..02-01 1/100", "2030-02 02-01..03-01 1/100"]);
    },
  );

  it.each([
    ["01-31", "02-01"],
    ["02-01", "01-31"],
  ])(
    "is a duplicate if the original arrived late and was billed in a later month (timestamp corrected from %s to %s)",
    (first, corrected) => {
      const account = new Account();
      expect(account.on("05-10").record("a", first, OR_CURRENT)).toBe("counted 2030-05");
      expect(account.on("09-10").record("a", corrected, OR_CURRENT)).toBe("duplicate 2030-05");
    },
  );

  it("is billed in the period of its open reservation, even if the new timestamp is in the period before", () => {
    const account = new Account();
    account.on("02-01T00:01").record("a", undefined, {}, HOUR_MS);
    expect(account.record("a", "01-31T23:59")).toBe("counted 2030-02");
    expect(account.on("03-05").invoice()).toEqual(["2030-02 02-01..03-01 1/100"]);
  });
});

/** January has the periods 01-01 to 01-20, 01-20 to 01-21, and the rest. */
function withShortPeriod(): Account {
  const account = new Account({ lateMs: undefined });
  account.on("01-19").record("before", "01-19");
  account.on("01-20").subscribe("01-20");
  account.on("01-20T12:00").record("within");
  account.on("01-21").subscribe("01-21");
  account.on("01-22").record("after", "01-22");
  return account;
}

describe("a one-day billing period between two longer periods", () => {
  it("an event of the preceding period is a duplicate if it is resent with a timestamp in the following period", () => {
    expect(withShortPeriod().record("before", "01-22")).toBe("duplicate 2030-01");
  });

  it("an event of the following period is a duplicate if it is resent with a timestamp in the preceding period", () => {
    expect(withShortPeriod().record("after", "01-19")).toBe("duplicate 2030-01@21T000000");
  });

  it("an event of the one-day period is a duplicate if it is resent with a timestamp in either adjacent period", () => {
    for (const at of ["01-01", "02-20"])
      expect(withShortPeriod().record("within", at)).toBe("duplicate 2030-01@20T000000");
  });
});

describe("usage dated exactly at the first millisecond of a billing period", () => {
  it("counts in that period and not the previous one, whether or not it is the period's first usage", () => {
    const account = new Account().on("02-02");
    account.record("a", "01-31");
    expect(account.record("b", "02-01")).toBe("counted 2030-02");
    expect(account.record("c", "02-01")).toBe("counted 2030-02");
    expect(account.record("b", "02-01")).toBe("duplicate 2030-02");
    expect(account.on("03-05").invoice()).toEqual([
      "2030-01 01-01..02-01 1/100",
      "2030-02 02-01..03-01 2/100",
    ]);
  });

  it("counts in the new period if it comes from a limit check, even if the previous period has the same start date in its name", () => {
    const account = new Account();
    account.on("01-20").subscribe("01-20");
    account.on("02-20T00:01").record("a");
    account.subscribe("02-20");
    const reply = account.on("02-20T00:01:00.001").send({ subject: "acme", cost: 1n });
    expect(reply).toMatchObject({ from: parseTime("02-20T00:01:00.001"), used: 1n });
  });

  it("is counted even after the previous period has expired or been removed", () => {
    const account = new Account({ keepMs: DAY_MS, lateMs: undefined });
    account.on("01-31").record("a");
    account.on("02-05").patchPolicy({ expires: null });
    expect(account.record("b", "02-01")).toBe("counted 2030-02");
    const idle = new Account({ keepMs: DAY_MS, lateMs: undefined });
    idle.on("01-31").record("a");
    idle.on("02-05").patchPolicy({ expires: null });
    expect(idle.on("04-05").record("b", "02-01")).toBe("counted 2030-02");
    expect(idle.record("a", "01-31T23:59:59.999")).toBe("expired");
  });
});

describe("a billing period that has expired, together with its events' deduplication IDs", () => {
  it("refuses a redelivered event dated at its start, even though an overlapping period covers that time", () => {
    const account = new Account({ lateMs: undefined });
    account.on("01-02").record("other");
    account.patchOverride({ anchor: "2030-01-05" });
    const rule = { algorithm: "fixed", max: 5n, keepMs: DAY_MS } as const;
    const per = perOf("month", "UTC", formatAnchor(parseTime("01-05"), "month"));
    const limit = { key: "p:acme", per, rule, cost: 1n, event: "a", at: parseTime("01-05") };
    account.on("01-20").applyUnguarded({ kind: "limit", limits: [limit] });
    expect(account.record("later")).toBe("counted 2030-01");
    expect(account.on("02-10").record("a", "01-05")).toBe("expired");
  });

  it("refuses a resent event that arrives exactly at the period's end, if a TTL removed the period's counter early", () => {
    const account = new Account();
    account.on("01-10").record("a", "01-10");
    account.applyUnguarded(expire("p:acme:2030-01", { afterMs: DAY_MS }));
    account.record("b");
    expect(account.on("02-01").record("a", "01-10")).toBe("expired");
  });

  it("refuses a dry run of a resent event with EVENT_TOO_LATE from the first ms of the expiry", () => {
    const node = nodeWith({ max: 5n, unit: "day", keepMs: HOUR_MS });
    const event = check({ policy: "p", subject: "x", cost: 1n, event: "a", at: node.time });
    const { resetAt = 0 } = firstVerdict(node.run(event));
    node.apply(putPolicy("p", { max: 5n, unit: "day" }));
    node.time = resetAt + HOUR_MS;
    expect(node.run(event, { isDryRun: true })).toMatchObject({ code: "EVENT_TOO_LATE" });
  });
});

describe("a billing period that a new subscription cut short, leaving one of its events dated after its new end", () => {
  /** An adopted counter has events up to 1 February, although its period ends on 5 January. */
  function withOverlap(): Account {
    const account = new Account({ lateMs: undefined });
    const rule = { algorithm: "fixed", max: 5n } as const;
    const limit = { key: "p:acme", per: "month utc", rule, cost: 1n, event: "a", at: parseTime("01-31") };
    account.on("01-05").check({ kind: "limit", limits: [limit] });
    account.subscribe("01-05");
    return account;
  }

  it("treats that event as a duplicate when it is resent with a timestamp in a later period", () => {
    expect(withOverlap().on("02-06").record("a", "02-06")).toBe("duplicate 2030-01");
  });

  it("an event of the next period is a duplicate when it is resent with a timestamp in the shortened period", () => {
    const account = withOverlap().on("01-20");
    expect(account.record("b")).toBe("counted 2030-01@05T000000");
    expect(account.record("b", "01-02")).toBe("duplicate 2030-01@05T000000");
  });
});
