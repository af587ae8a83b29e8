import { UPGRADE_CASES, UpgradedHistory } from "./upgraded-history.ts";
import { expect, it } from "vitest";
import { DAY_MS } from "../../src/service/time-zones.ts";
import { Account } from "./account.ts";
import { loadRelease } from "./cluster.ts";
import { requires } from "../support/capability.ts";

it("keeps the overlapping periods of 0.4.0, and the events of both", async (context) => {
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

it("knows that a counter of 0.4.0 may have expired without a row", async (context) => {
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

it("bills every event once in random histories that begin on 0.4.0", async (context) => {
  requires(context, "history");
  const [release, seen] = [await loadRelease(), new Set<string>()];
  for (let seed = 1; seed <= 24; seed++) new UpgradedHistory(seed, release, (name) => seen.add(name)).run();
  expect(UPGRADE_CASES.filter((name) => !seen.has(name))).toEqual([]);
});
