import { describe, expect, it } from "vitest";
import { LogHistory, type Verdict } from "../../../src/backup/schedule/log-history.ts";
import { BackupTimer } from "../../../src/backup/schedule/timer.ts";
import type { LogPage } from "../../../src/client/index.ts";
import type { LogFile, StoredBackup } from "../../../src/store/index.ts";
import {
  backup,
  EMPTIED,
  GROWN,
  HOUR_MS,
  logFile,
  manifest,
  page,
  RESTORED,
  RESTORED_AGAIN,
  SHOP,
} from "../schedule-samples.ts";

function open(backups: readonly StoredBackup[], file?: LogFile): LogHistory {
  return new LogHistory(backups, file && { start: file.start, end: file.end, files: [file] });
}

/** A backup at index 10, and the log from 5 to 20. */
function openUsual(): LogHistory {
  return open([backup(10, 1)], logFile(5, 20, 1));
}

describe("the history in a schedule's directory", () => {
  it.each<[string, LogPage, Verdict]>([
    ["has the next entries", page(30), "continues"],
    ["has a new member", page(30, GROWN), "continues"],
    ["has compacted its log", page(30, { status: "gone" }), "gap"],
    ["has skipped an entry", page(30, { skipped: 20 }), "gap"],
    ["has other entries", page(30, { status: "differs" }), "reverted"],
    [
      "is current a minute later, and lacks entries",
      page(15, { status: "behind", time: HOUR_MS + 60_000 }),
      "reverted",
    ],
    ["applies a second late", page(15, { status: "behind", time: HOUR_MS + 1_000 }), "unknown"],
    ["is behind without a leader", page(15, { status: "behind", time: 0 }), "unknown"],
    ["has not joined yet", page(0, { status: "behind", incarnations: [] }), "unknown"],
    ["restarted empty, and has compacted its new log", page(30, { ...EMPTIED, status: "gone" }), "foreign"],
    ["was restored, and continues the chain", page(30, RESTORED), "newHistory"],
  ])("judges a node that %s", (_, response, verdict) => {
    expect(openUsual().judgePage(response)).toBe(verdict);
  });

  it.each([
    ["a later index", manifest(11), "continues"],
    ["the position of the last one", manifest(10), "continues"],
    ["an earlier index", manifest(9), "reverted"],
    ["the last one's index and another chain hash", manifest(10, SHOP, 1), "reverted"],
    ["other incarnations", manifest(50, EMPTIED), "foreign"],
    ["a restored cluster at an earlier index", manifest(9, RESTORED), "newHistory"],
  ])("judges a backup with %s, even without a log", (_, next, verdict) => {
    expect(open([backup(10, 1)]).judgeBackup(next)).toBe(verdict);
  });

  it("continues the log from the last backup if it has no log, or only that of the cluster before a restore", () => {
    expect(open([backup(10, 1)]).position).toMatchObject({ ...SHOP, index: 10 });
    expect(open([backup(10, 1)]).judgePage(page(30, { skipped: 7 }))).toBe("continues");
    const restored = open([backup(10, 1), backup(12, 2, RESTORED)], logFile(5, 20, 1));
    expect([restored.position, restored.needsBackup]).toMatchObject([{ ...RESTORED, index: 12 }, false]);
  });

  it("needs a backup until one lies within the latest stretch", () => {
    const history = openUsual();
    expect(history.needsBackup).toBe(false);
    history.beginStretch(page(30));
    history.addBackup(manifest(29));
    expect(history.needsBackup).toBe(true);
    history.addBackup(manifest(30));
    expect(history.needsBackup).toBe(false);
    history.dropLog(31);
    expect(history.needsBackup).toBe(true);
    expect(open([backup(10, 1)], logFile(11, 20, 2)).needsBackup).toBe(true);
  });

  it("never returns to the cluster before a restore, but follows a second restore with the same ID", () => {
    const running = openUsual();
    running.beginStretch(page(8, RESTORED));
    for (const history of [running, open([backup(10, 1)], logFile(8, 9, 2, RESTORED))]) {
      expect(history.needsBackup).toBe(true);
      expect(history.judgePage(page(30))).toBe("foreign");
      expect(history.judgeBackup(manifest(30))).toBe("foreign");
      expect(history.judgePage(page(30, { ...RESTORED_AGAIN, status: "differs" }))).toBe("newHistory");
    }
  });
});

describe("the timer of a backup schedule", () => {
  it("doubles the delay between backups after gaps up to --every, and resets it after a regular backup", () => {
    const timer = new BackupTimer(600_000, 0);
    let nowMs = 0;
    const saveAfterGap = (): number => {
      timer.saved(nowMs, true);
      const delayMs = timer.nextMs(true) - nowMs;
      nowMs += delayMs;
      return delayMs / 1_000;
    };
    expect(Array.from({ length: 7 }, saveAfterGap)).toEqual([1, 60, 120, 240, 480, 600, 600]);
    timer.saved(nowMs, false);
    expect(timer.nextMs(false) - nowMs).toBe(600_000);
    expect(saveAfterGap()).toBe(1);
  });

  it("retries a failed backup after a minute, even if the log has a gap", () => {
    const timer = new BackupTimer(HOUR_MS, 0);
    timer.failed(5);
    expect([timer.nextMs(false), timer.nextMs(true)]).toEqual([60_005, 60_005]);
  });
});
