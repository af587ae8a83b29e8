import { expect, it } from "vitest";
import { DAY_MS } from "../../../../src/base/index.ts";
import { requires } from "../../../support/capability.ts";
import { Account, formatRows, MONTHLY, parseTime } from "./account.ts";
import { loadRelease } from "./cluster.ts";
import { UPGRADE_CASES, UpgradedHistory } from "./upgraded-history.ts";

it("keeps overlapping billing periods that release 0.4.0 created, and the events of both, after an upgrade", async (context) => {
  requires(context, "history");
  const account = new Account({}, await loadRelease());
  account.on("01-20").changeOverride("acme", { settings: { anchor: "2030-01-05" } });
  account.record("a");
  account.record("b", "01-07");
  account.upgrade();
  expect(account.record("a", "01-20")).toBe("duplicate 2030-01@05T000000");
  expect(account.record("b", "01-07")).toBe("duplicate 2030-01");
  expect(account.on("02-09").invoice()).toEqual([
    "2030-01 01-01..02-01 1/100",
    "2030-01@05T000000 01-20..02-05 1/100",
  ]);
});

it("deduplicates an event counted by 0.4.0 that is resent with a timestamp in the previous period", async (context) => {
  requires(context, "history");
  const account = new Account({}, await loadRelease());
  account.on("02-01T00:05").record("a", "02-01T00:01");
  account.upgrade();
  expect(account.record("a", "01-31T23:01")).toBe("duplicate 2030-02");
});

it("refuses a redelivered event whose counter was created by 0.4.0 and has expired since the upgrade", async (context) => {
  requires(context, "history");
  const account = new Account({ keepMs: 14 * DAY_MS }, await loadRelease());
  account.on("01-25").record("a");
  account.upgrade();
  account.patchPolicy({ expires: 400 * DAY_MS, anchor: "2030-01-20" });
  expect(account.on("02-16").record("a", "01-25")).toBe("expired");
  expect(account.record("b", "02-01")).toBe("counted 2030-01@20T000000");
  expect(account.record("a", "01-25")).toBe("expired");
  expect(account.invoice()).toEqual(["warning"]);
});

it("refuses a redelivered event whose counter expired and was recreated under 0.4.0", async (context) => {
  requires(context, "history");
  const account = new Account({ keepMs: 14 * DAY_MS, lateMs: undefined }, await loadRelease());
  account.on("01-25").record("a");
  account.on("02-20").changePolicy({ settings: { ...MONTHLY, lateMs: undefined } });
  account.record("b", "01-26");
  account.upgrade();
  expect(account.record("a", "01-25")).toBe("expired");
  expect(account.record("b", "01-26")).toBe("duplicate 2030-01");
});

it.for([
  ["before", "02-01T08:00..03-01T08:00"],
  ["after", "02-01..03-01"],
])(
  "a future-dated event of release 0.4.0 is deduplicated and invoiced once if the policy's time zone changes %s the upgrade",
  async ([when, bounds], context) => {
    requires(context, "history");
    const account = new Account({}, await loadRelease());
    account.on("01-31T23:58").record("a", "02-01T00:01");
    if (when === "after") account.upgrade();
    account.changePolicy({ settings: { ...MONTHLY, zone: "America/Los_Angeles" } });
    if (when === "before") account.upgrade();
    expect(account.on("02-02").record("a", "02-01T00:01")).toBe("duplicate 2030-02");
    expect(account.on("03-05").invoice()).toEqual([`2030-02 ${bounds} 1/100`]);
  },
);

it("periods from release 0.4.0 keep their dates and limits after an upgrade, when the policy is recreated with its old periods (option adopt)", async (context) => {
  requires(context, "history");
  const account = new Account({}, await loadRelease());
  account.changeOverride("acme", { settings: { anchor: "2030-01-05", max: 500n } });
  account.on("01-20").record("a");
  account.upgrade();
  account.on("02-06").changePolicy({});
  account.changePolicy({ settings: { ...MONTHLY, anchor: "2030-01-10" }, adopts: true });
  expect(account.record("a", "01-20")).toBe("duplicate 2030-01@05T000000");
  account.record("b");
  const listed = formatRows(account.list({ kind: "containing", time: parseTime("01-20") }));
  expect(listed).toEqual(["2030-01@05T000000 01-05..02-05 1/500"]);
  account.on("02-11").patchOverride({ max: 7n });
  expect(account.on("02-14").invoice()).toEqual([...listed, "2030-01@10T000000 02-05..02-10 1/100"]);
});

it("bills every event once in random histories that begin on release 0.4.0 and are then upgraded", async (context) => {
  requires(context, "history");
  const [release, seen] = [await loadRelease(), new Set<string>()];
  for (let seed = 1; seed <= 24; seed++) new UpgradedHistory(seed, release, (name) => seen.add(name)).run();
  expect(UPGRADE_CASES.filter((name) => !seen.has(name))).toEqual([]);
});
