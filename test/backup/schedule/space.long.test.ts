/** Scheduled backups of a real node whose data is on a small file system. */

import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readdirSync, renameSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, it, onTestFinished, type TestContext } from "vitest";
import { EXECUTABLE, ProcessCluster } from "../../../chaos/index.ts";
import { checkBackupSpace } from "../../../src/backup/schedule/space.ts";
import { NodeClient } from "../../../src/client/index.ts";
import { listStretches } from "../../../src/store/index.ts";
import { raftally } from "../../cli/terminal.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { requires } from "../../support/capability.ts";
import { until } from "../../support/until.ts";
import * as kit from "../schedule-kit.ts";

const MIB = 1_048_576;
const DISK_MIB = 64;
const RESERVE_MIB = 24;

function mountDisk(context: TestContext, sizeMib: number = DISK_MIB): string {
  requires(context, "tmpfs");
  const directory = temporaryDirectory();
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${sizeMib}m`, "tmpfs", directory.path]);
  onTestFinished(() => {
    execFileSync("umount", ["--lazy", directory.path]);
    directory.remove();
  });
  return directory.path;
}

function fill(disk: string, freeMib: number): void {
  const { bavail, bsize } = statfsSync(disk);
  writeFileSync(join(disk, "ballast"), Buffer.alloc(bavail * bsize - freeMib * MIB));
}

async function startNode(disk: string): Promise<string> {
  const flags = ["--new-cluster", "--disk-reserve-mb", `${RESERVE_MIB}`];
  const cluster = await ProcessCluster.start({
    size: 1,
    flags,
    launch: () => ({ data: join(disk, "data") }),
  });
  onTestFinished(() => cluster.stop());
  return cluster.node("n1").url;
}

function startSchedule(folder: string, url: string, every: string = "1s") {
  const child = spawn(process.execPath, [
    EXECUTABLE,
    "backup",
    folder,
    "--every",
    every,
    "--keep",
    "1",
    "--url",
    url,
  ]);
  const run = { child, out: "", error: "" };
  child.stdout.on("data", (chunk) => {
    run.out += chunk;
  });
  child.stderr.on("data", (chunk) => {
    run.error += chunk;
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  return run;
}

it("a schedule on the node's disk pauses at the reserve without deleting a backup, and resumes when there is room", async (context) => {
  const disk = mountDisk(context);
  const url = await startNode(disk);
  const kept = ["raftally-2020-01-01T00-00-00Z.backup", "raftally-2020-01-02T00-00-00Z.backup"];
  for (const name of kept) writeFileSync(join(disk, name), "");
  fill(disk, RESERVE_MIB - 1);
  const run = startSchedule(disk, url);
  await until(() => run.error + run.out !== "", "the first attempt");
  expect(run.error.split("\n")[0]).toBeMessage("backup: shared disk", disk, url);
  expect(readdirSync(disk).filter((name) => name.includes(".backup"))).toEqual(kept);
  rmSync(join(disk, "ballast"));
  await until(() => run.out !== "", "a backup");
});

it("a schedule that is stopped during the disk check exits with 0, and reports no other failure", async (context) => {
  const disk = mountDisk(context);
  const url = await startNode(disk);
  fill(disk, RESERVE_MIB - 1);
  const run = startSchedule(disk, url);
  // A check takes longer than --every, so the next one begins at once.
  await until(() => run.error.split("try:").length > 2, "two refusals");
  run.child.kill("SIGTERM");
  expect(await once(run.child, "close")).toEqual([0, null]);
  expect(new Set(run.error.match(/^\S.*/gm)).size).toBe(1);
});

it("a one-off backup may use the node's reserve", async (context) => {
  const disk = mountDisk(context);
  const url = await startNode(disk);
  fill(disk, RESERVE_MIB - 1);
  expect(await raftally(["backup", join(disk, "one.backup"), "--url", url])).toMatchObject({ exitCode: 0 });
});

it.for([
  ["a smaller size", 32],
  ["the size of the node's disk", DISK_MIB],
] as const)("a schedule uses a tight dedicated volume with %s", async ([, sizeMib], context) => {
  const url = await startNode(mountDisk(context));
  const volume = mountDisk(context, sizeMib);
  fill(volume, RESERVE_MIB - 1);
  const run = startSchedule(volume, url);
  await until(() => run.error + run.out !== "", "the first attempt");
  expect(run.error).toBe("");
});

it.for([
  ["refuses three copies that exceed the room above the reserve", {}, 200, false],
  ["allows three copies that fit exactly", { disk_reserve: 34 }, 200, true],
  ["allows a disk of another size with the same free space", { disk_size: 65 }, 200, true],
  ["allows a backup if the node lacks a metric", { state_used: undefined }, 200, true],
  ["allows a backup if the token may not read the metrics", {}, 403, true],
] as const)("the disk check %s", async ([, changed, status, isAllowed], context) => {
  const mib = { disk_size: DISK_MIB, disk_free: DISK_MIB, disk_reserve: 35, state_used: 10, ...changed };
  const lines = Object.entries(mib).map(([name, size]) =>
    size ? `raftally_${name}_bytes ${size * MIB}` : "",
  );
  const node = new NodeClient("http://127.0.0.1", {
    fetch: async () => new Response(lines.join("\n"), { status }),
  });
  const check = checkBackupSpace(node, mountDisk(context), context.signal);
  if (isAllowed) await expect(check).resolves.toBeUndefined();
  else await expect(check).rejects.toMatchObject({ name: "CommandFailure" });
});

/** Adds about a MiB of log that does not compress, and leaves the state as it was. */
async function growLog(url: string): Promise<void> {
  for (let n = 0; n < 24; n++) {
    const keys = Array.from({ length: 350 }, () => randomBytes(125).toString("hex"));
    const body = JSON.stringify({ operations: keys.map((key) => ({ op: "delete", key })) });
    const response = await fetch(`${url}/v1/batch`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body,
    });
    expect(response.status, await response.text()).toBe(200);
  }
}

it("a schedule survives a volume without a free byte, even at its start, and then continues without a gap", {
  timeout: 300_000,
}, async (context) => {
  const volume = mountDisk(context, 16);
  const cluster = await kit.startCluster({ size: 1 });
  const first = kit.startSchedule(volume, cluster.urls);
  await first.until(kit.SAVED);
  await kit.awaitCopy(cluster, volume);
  fill(volume, 0);
  await growLog(cluster.node("n1").url);
  await first.until(/NOT being copied/);
  first.child.kill("SIGKILL");
  await first.ended;
  const second = kit.startSchedule(volume, cluster.urls);
  await second.until(/NOT being copied/);
  rmSync(join(volume, "ballast"));
  const index = await kit.awaitCopy(cluster, volume);
  expect(await kit.stopSchedule(second)).toBe(0);
  expect([listStretches(volume).length, kit.listFiles(volume, ".backup").length]).toEqual([1, 1]);
  expect((await kit.replayAll(volume)).index).toBeGreaterThanOrEqual(index);
});

it("on a volume that is too small for the log, a schedule gives up the log for a backup, but not while the cluster is down", {
  timeout: 300_000,
}, async (context) => {
  const volume = mountDisk(context, 16);
  const cluster = await kit.startCluster({ size: 1 });
  const first = kit.startSchedule(volume, cluster.urls);
  await first.until(kit.SAVED);
  for (let mib = 0; mib < 4; mib++) await growLog(cluster.node("n1").url);
  await kit.awaitCopy(cluster, volume);
  await kit.stopSchedule(first);
  const logs = kit.listFiles(volume, ".log");
  fill(volume, 0);

  await cluster.terminate("n1");
  const second = kit.startSchedule(volume, cluster.urls, "--every", "1s");
  await until(() => kit.countMatches(second, /No node responded/) >= 2, "two failed backups");
  expect(kit.listFiles(volume, ".log")).toEqual(logs);
  await kit.stopSchedule(second);
  await cluster.startNode("n1");
  const third = kit.startSchedule(volume, cluster.urls, "--every", "1s");
  await until(() => kit.SAVED.test(third.text()), "a backup");
  expect(kit.listFiles(volume, ".log")).not.toContain(logs[0]);
  expect(kit.listFiles(volume, ".backup").length).toBeGreaterThanOrEqual(2);
});

it("on the node's disk, the log stops before the node's reserve", { timeout: 300_000 }, async (context) => {
  const disk = mountDisk(context);
  const url = await startNode(disk);
  const folder = join(disk, "backups");
  const run = startSchedule(folder, url, "6h");
  await until(() => run.out !== "", "a backup");
  fill(disk, RESERVE_MIB + 2);
  const write = (): Promise<Response> => fetch(`${url}/v1/counters/visits/increment`, { method: "POST" });
  await until(async () => {
    expect((await write()).status).toBe(200);
    await sleep(200);
    return run.error.includes("NOT being copied");
  }, "the log's copy pauses");
});

it("on a volume that is too small for all files, the log deletes its files before the last backup, and a backup deletes the surplus ones", {
  timeout: 300_000,
}, async (context) => {
  const volume = mountDisk(context, 16);
  const cluster = await kit.startCluster({ size: 1 });
  const run = async (backups: number, ...flags: string[]): Promise<void> => {
    const schedule = kit.startSchedule(volume, cluster.urls, ...flags);
    await kit.awaitCopy(cluster, volume);
    await until(() => kit.countMatches(schedule, kit.SAVED) >= backups, "the backups");
    await kit.stopSchedule(schedule);
  };
  await run(1);
  await growLog(cluster.node("n1").url);
  await run(0);
  const oldLogs = kit.listFiles(volume, ".log");
  await run(6, "--every", "1s");
  const backups = kit.listFiles(volume, ".backup");
  fill(volume, 0);
  await run(0);
  expect(kit.listFiles(volume, ".log").filter((name) => oldLogs.includes(name))).toEqual([]);
  expect(kit.listFiles(volume, ".backup")).toEqual(backups);

  // Backups expire only after a new one is saved, for which there is no room.
  for (const name of kit.listFiles(volume, ".log")) rmSync(join(volume, name));
  rmSync(join(volume, "ballast"));
  fill(volume, 3);
  const schedule = kit.startSchedule(volume, cluster.urls, "--every", "1s", "--keep", "2");
  await until(() => kit.SAVED.test(schedule.text()), "a backup");
  expect(schedule.text()).toMatch(/backups up to/);
  expect(kit.listFiles(volume, ".backup")).not.toContain(backups[0]);
});

it("on a full volume, the log gets the room of the old backups that a failing --then has not sent", {
  timeout: 300_000,
}, async (context) => {
  const volume = mountDisk(context, 16);
  const cluster = await kit.startCluster({ size: 1 });
  const flags = ["--every", "1s", "--keep", "1", "--then", "false"];
  const first = kit.startSchedule(volume, cluster.urls, ...flags);
  await until(() => kit.countMatches(first, kit.SAVED) >= 3, "three backups");
  await kit.stopSchedule(first);
  const [oldest, ...others] = kit.listFiles(volume, ".backup");
  expect(others.length).toBeGreaterThanOrEqual(2);
  // This backup is outdated even with a longer --every, which starts no backup that would make room.
  renameSync(join(volume, oldest ?? ""), join(volume, "raftally-2020-01-01T00-00-00Z.backup"));
  fill(volume, 0);
  const second = kit.startSchedule(volume, cluster.urls, "--keep", "1", "--then", "false");
  await second.until(/backups up to/);
  expect(kit.listFiles(volume, ".backup")).toEqual(others);
});
