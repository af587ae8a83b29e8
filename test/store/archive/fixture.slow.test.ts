import { cpSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { defined } from "../../../src/base/index.ts";
import { listStoredBackups, listStretches, readFrames } from "../../../src/store/archive/listing.ts";
import { decodeEntries } from "../../../src/store/archive/log-format.ts";
import { LogWriter } from "../../../src/store/archive/log-writer.ts";
import { replayLog } from "../../../src/store/archive/replay.ts";
import { extractBackup } from "../../../src/store/snapshots/backup-read.ts";
import { temporaryDirectory } from "../real-log.ts";

const FIXTURE = join(import.meta.dirname, "../../fixtures/archive-v3.0.0");

it.each([false, true])(
  "a schedule's directory of 3.0.0 replays to the digest that its cluster had (after a restart of the schedule: %s)",
  async (isRestarted) => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const folder = join(directory.path, "backups");
    cpSync(FIXTURE, folder, { recursive: true });
    if (isRestarted) await LogWriter.open(folder);
    const backup = defined((await listStoredBackups(folder))[0], "the fixture has a backup");
    const stretch = defined(listStretches(folder).at(-1), "the fixture has a log");
    const entries = stretch.files.flatMap((file) => readFrames(file)).flatMap(decodeEntries);
    expect(new Set(entries.map(({ kind }) => kind))).toEqual(new Set(["command", "noop", "configuration"]));
    const target = join(directory.path, "state.db");
    await extractBackup(backup.path, target);
    const state = await replayLog({ backup, stretch, index: stretch.end.index, time: undefined }, target);
    expect(state).toMatchObject({ meta: { index: 9, term: 3 }, revision: 3, digest: 2_293_160_737_426_014 });
  },
);
