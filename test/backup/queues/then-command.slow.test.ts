/** `raftally backup --every --then`, as a process of its own, against a real node. */

import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { NodeClient } from "../../../src/client/index.ts";
import { formatBackupName } from "../../../src/store/index.ts";
import { startTestNode, type TestNode } from "../../../src/testing/index.ts";
import { raftally } from "../../cli/terminal.ts";
import { until } from "../../support/until.ts";
import { countMatches, listFiles, makeFolder, SAVED, startSchedule, stopSchedule } from "../schedule-kit.ts";
import { HOUR_MS } from "../schedule-samples.ts";

let node: TestNode;
let client: NodeClient;
beforeAll(async () => {
  node = await startTestNode();
  client = new NodeClient(node.url, { token: node.token });
});
afterAll(() => node.stop());
beforeEach(() => client.endBackupSchedule());

function start(folder: string, ...flags: string[]): ReturnType<typeof startSchedule> {
  return startSchedule(folder, [node.url], "--token", node.token, ...flags);
}

/** Gives the directory backups of these ages, and returns their names. */
async function addBackups(folder: string, ...hours: number[]): Promise<string[]> {
  const file = join(makeFolder(), "backup");
  expect((await raftally(["backup", file, "--url", node.url, "--token", node.token])).exitCode).toBe(0);
  const names = hours.map((age) => formatBackupName(Date.now() - age * HOUR_MS));
  for (const name of names) copyFileSync(file, join(folder, name));
  return names;
}

function readLines(path: string): string[] {
  return existsSync(path) ? readFileSync(path, "utf8").trim().split("\n") : [];
}

async function readDue(): Promise<number | undefined> {
  const { due } = await client.backupStatus();
  return due === undefined ? undefined : Date.parse(due);
}

describe("the queue of --then", () => {
  it("retries, sends the newest backup first and last, and after a restart only what a changed command may lack", async () => {
    const folder = makeFolder();
    const list = join(makeFolder(), "list");
    const names = await addBackups(folder, 1, 2, 3);
    const command = `test -e ${list}.up && basename "$1" >> ${list}`;
    const first = start(folder, "--then", command);
    await first.until(/will be retried/);
    await until(async () => ((await readDue()) ?? Number.NaN) < Date.now(), "an overdue backup");
    writeFileSync(`${list}.up`, "");
    await until(async () => ((await readDue()) ?? 0) > Date.now() + HOUR_MS, "the next due time");
    await until(() => readLines(list).length === 4, "three backups, and the newest again");
    await stopSchedule(first);
    for (const next of [command, `${command} # edited`]) {
      const schedule = start(folder, "--then", next);
      await schedule.until(/recent backup/);
      await stopSchedule(schedule);
    }
    expect(readLines(list)).toEqual([...names, names[0], names[0]]);
  });

  it("kills the process group of a command after --timeout, although its shell then exits with 0, and retries", async () => {
    const folder = makeFolder();
    const pipe = join(makeFolder(), "pipe");
    execFileSync("mkfifo", [pipe]);
    await addBackups(folder, 1);
    const child = `trap "" TERM; exec sleep 600 > ${pipe}`;
    const command = `test -p ${pipe} || exec touch ${pipe}.sent; trap "exit 0" TERM; (${child}) & wait`;
    const schedule = start(folder, "--timeout", "1s", "--then", command);
    // The read ends when the child has died.
    await readFile(pipe);
    execFileSync("rm", [pipe]);
    await until(() => existsSync(`${pipe}.sent`), "a retry");
    expect(await stopSchedule(schedule)).toBe(0);
  });

  it("holds up no backup while the command hangs, and prunes a backup only after it is sent", async () => {
    const folder = makeFolder();
    const up = join(makeFolder(), "up");
    const command = `while [ ! -e ${up} ] && [ -e "$1" ]; do sleep 0.1; done`;
    const schedule = start(folder, "--every", "1s", "--keep", "1", "--then", command);
    await until(() => countMatches(schedule, SAVED) >= 3, "three backups");
    const unsent = listFiles(folder, ".backup");
    expect(unsent.length).toBeGreaterThanOrEqual(3);
    writeFileSync(up, "");
    await until(() => !listFiles(folder, ".backup").some((name) => unsent.includes(name)), "the pruning");
    await stopSchedule(schedule);
  });
});

describe("the start of a schedule", () => {
  it("postpones the due time if --every has become longer", async () => {
    const folder = makeFolder();
    await addBackups(folder, 2);
    await client.announceBackup("1ms");
    const schedule = start(folder, "--every", "24h");
    await until(async () => ((await readDue()) ?? 0) > Date.now() + 21 * HOUR_MS, "a later due time");
    await stopSchedule(schedule);
    expect(schedule.text()).not.toMatch(SAVED);
  });

  it("stores a due time for a first backup that never succeeds, which a restart does not postpone", async () => {
    const folder = makeFolder();
    const dues: (number | undefined)[] = [];
    for (let run = 0; run < 2; run++) {
      // Unreadable files occupy the names that the backup could get.
      for (let second = 0; second < 120; second++)
        writeFileSync(join(folder, formatBackupName(Date.now() + second * 1_000)), "");
      const schedule = start(folder);
      await schedule.until(/already exists/);
      await until(readDue, "a due time");
      await stopSchedule(schedule);
      dues.push(await readDue());
    }
    expect(dues[0]).toBeLessThanOrEqual(Date.now() + 600_000);
    expect(dues[1]).toBe(dues[0]);
  });
});
