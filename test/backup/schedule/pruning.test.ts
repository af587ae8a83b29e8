import { describe, expect, it } from "vitest";
import { type Inventory, listExpired, selectOwn } from "../../../src/backup/schedule/pruning.ts";
import { backup, EMPTIED, GROWN, HOUR_MS, logFile, RESTORED, SHOP } from "../schedule-samples.ts";

/** With `--every 1h --keep 2`, just after the backup of hour 3. */
function prune(
  inventory: Inventory,
  origin = SHOP,
  latestIndex = 30,
  unsent: readonly string[] = [],
): string[] {
  const now = 3 * HOUR_MS;
  const own = selectOwn(inventory, origin, now);
  return listExpired(own, { keep: 2, everyMs: HOUR_MS }, latestIndex, now, ({ path }) =>
    unsent.includes(path),
  ).map(({ path }) => path);
}

const BACKUPS = [backup(10, 1), backup(20, 2), backup(30, 3)];
const LOGS = [logFile(5, 19, 1), logFile(19, 20, 2), logFile(20, 25, 2), logFile(25, 31, 3)];

describe("the pruning of a schedule's directory", () => {
  it("deletes the surplus backup, and only the log that ends before the oldest remaining one", () => {
    expect(prune({ backups: BACKUPS, logs: LOGS })).toEqual(["backup 10", "log 19"]);
    expect(prune({ backups: BACKUPS, logs: LOGS }, GROWN)).toEqual(["backup 10", "log 19"]);
  });

  it("keeps a regular backup and its log when backups after gaps make it surplus", () => {
    const backups = [backup(20, 2), backup(26, 2.5), backup(28, 2.8), backup(30, 3)];
    expect(prune({ backups, logs: LOGS })).toEqual(["log 19"]);
  });

  it("keeps an unsent backup with its log, and an unsent log file", () => {
    expect(prune({ backups: BACKUPS, logs: LOGS }, SHOP, 30, ["backup 10"])).toEqual([]);
    expect(prune({ backups: BACKUPS, logs: LOGS }, SHOP, 30, ["log 19"])).toEqual(["backup 10"]);
  });

  it("keeps the last backups however old they are", () => {
    expect(prune({ backups: [backup(10, 0), backup(30, 3)], logs: LOGS })).toEqual([]);
  });

  it("does not count a backup that is dated in the future", () => {
    expect(prune({ backups: [backup(10, 0), backup(30, 3), backup(15, 99)], logs: LOGS })).toEqual([]);
  });

  it.each([
    ["an emptied", EMPTIED],
    ["a restored", RESTORED],
  ])("deletes nothing for %s cluster", (_, origin) => {
    expect(prune({ backups: BACKUPS, logs: LOGS }, origin, 100)).toEqual([]);
  });

  it("deletes the log before the last backup if --then has moved all backups away", () => {
    expect(prune({ backups: [], logs: LOGS })).toEqual(["log 19", "log 20", "log 25"]);
  });
});
