import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, expect, it } from "vitest";
import { LogBacklog } from "../../../src/backup/queues/log-backlog.ts";
import { encodeFrame, LogWriter, listLogNames, listStretches } from "../../../src/store/index.ts";
import { makeFolder } from "../schedule-kit.ts";
import { logFile } from "../schedule-samples.ts";

/** A directory with one finished log file for each range of indexes. */
async function writeLog(...ranges: readonly (readonly [number, number])[]): Promise<string> {
  const folder = makeFolder();
  const writer = await LogWriter.open(folder);
  for (const [after, through] of ranges) {
    const { start, end } = logFile(after, through, through);
    await writer.append(start, encodeFrame({ ...end, digest: 0 }, new Uint8Array([1])), end);
    await writer.finish();
  }
  return folder;
}

function openBacklog(folder: string, command = "copy", backupIndex = 0): LogBacklog {
  return new LogBacklog({ folder, command, stretches: listStretches(folder), backupIndex });
}

async function sendAll(backlog: LogBacklog, command = (_path: string): void => undefined): Promise<void> {
  for (const file of backlog.listUnsent()) await backlog.send(file, async () => command(file.path));
}

function summarize(backlog: LogBacklog): { unsent: unknown[]; stretch: unknown[] } {
  const { stretch } = backlog;
  const unsent = backlog.listUnsent().map(({ end }) => end?.index);
  return { unsent, stretch: stretch === undefined ? [] : [stretch.start.index, stretch.end.index] };
}

describe("the backlog of --then-log", () => {
  it("remembers the copy's last stretch across a restart, even if the command has moved the files away", async () => {
    const folder = await writeLog([0, 10], [20, 30], [30, 40]);
    await sendAll(openBacklog(folder), rmSync);
    expect(summarize(openBacklog(folder))).toEqual({ unsent: [], stretch: [20, 40] });
  });

  it("counts a gap from the first attempt at the file after it, which may arrive although the command fails", async () => {
    const backlog = openBacklog(await writeLog([0, 10], [20, 30]));
    const sending = sendAll(backlog, (path) => expect(path).not.toContain("Z-30-"));
    await expect(sending).rejects.toThrow();
    expect(summarize(backlog)).toEqual({ unsent: [30], stretch: [20, 20] });
  });

  it("continues after the file that a schedule of 3.0.0 has recorded, and counts only the log up to there", async () => {
    const folder = await writeLog([0, 10], [10, 20], [20, 30]);
    writeFileSync(join(folder, "shipped"), `${basename(listLogNames(folder)[1]?.path ?? "")}\n`);
    expect(summarize(openBacklog(folder))).toEqual({ unsent: [30], stretch: [0, 20] });
  });

  it("sends the log since the latest backup again after the command has changed, and stores no command", async () => {
    const folder = await writeLog([0, 10], [10, 20], [20, 30]);
    await sendAll(openBacklog(folder, "copy --password hunter2"));
    expect(readFileSync(join(folder, "shipped"), "utf8")).not.toContain("hunter2");
    expect(summarize(openBacklog(folder, "copy elsewhere", 15))).toEqual({ unsent: [20, 30], stretch: [] });
  });

  it("sends everything again if its record is damaged", async () => {
    const folder = await writeLog([0, 10], [10, 20]);
    writeFileSync(join(folder, "shipped"), '{"command":');
    expect(summarize(openBacklog(folder))).toEqual({ unsent: [10, 20], stretch: [] });
  });
});
