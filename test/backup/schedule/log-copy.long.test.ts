/** A backup schedule copies the log of real nodes, whatever happens to them or to itself. */

import {
  appendFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import type { ProcessCluster } from "../../../chaos/index.ts";
import { defined, MetricsText } from "../../../src/base/index.ts";
import { NodeClient } from "../../../src/client/index.ts";
import { listLogNames, listStretches } from "../../../src/store/archive/listing.ts";
import { raftally } from "../../cli/terminal.ts";
import { until } from "../../support/until.ts";
import {
  awaitCopy,
  countMatches,
  listFiles,
  makeFolder,
  OPERATOR,
  REPLAYED,
  replayAll,
  SAVED,
  startCluster,
  startSchedule,
  stopSchedule,
} from "../schedule-kit.ts";

const REFUSED = /No backup was added/;

/** Increments a few counters until the returned function is called. */
function keepWriting(cluster: ProcessCluster): () => Promise<void> {
  const client = cluster.client();
  const stop = new AbortController();
  const writing = (async () => {
    for (let n = 0; !stop.signal.aborted; n++) await client.increment(`k${n % 50}`).catch(() => undefined);
  })();
  onTestFinished(() => stop.abort());
  return async () => {
    stop.abort();
    await writing;
  };
}

/** Writes about 25 MB of log, and makes the first node compact it. A node keeps 8 MiB of its log in any case. */
async function outrunLog(cluster: ProcessCluster): Promise<void> {
  const client = cluster.client();
  const operations = Array.from({ length: 500 }, (_, n) => ({ key: `${n}`.padEnd(250, "x") }));
  for (let n = 0; n < 200; n++) {
    const init = { method: "POST", headers: { "content-type": "application/json" } };
    const response = await fetch(`${cluster.urls[0]}/v1/batch`, {
      ...init,
      body: JSON.stringify({ operations }),
    });
    expect(response.status, await response.text()).toBe(200);
  }
  await new Response(
    await new NodeClient(cluster.node("n1").url, { token: OPERATOR }).backup(),
  ).arrayBuffer();
  await client.increment("after the snapshot");
}

function readAll(folder: string): Record<string, Buffer> {
  const names = [...listFiles(folder, ".backup"), ...listFiles(folder, ".log")];
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(folder, name))]));
}

async function readFindings(cluster: ProcessCluster): Promise<string[]> {
  const { out } = await raftally(["doctor", "--token", OPERATOR, "--json", "--url", cluster.urls.join(",")]);
  return JSON.parse(out).findings.map(({ code }: { code: string }) => code);
}

describe("a backup schedule", { timeout: 600_000 }, () => {
  it("has no gap after a leader's death, a frozen node, a join, a removal and its own death, and neither has its copy", async () => {
    const cluster = await startCluster();
    const folder = makeFolder();
    const copy = makeFolder();
    const flags = ["--then", `cp "$1" ${copy}`, "--then-log", `cp "$1" ${copy}`];
    const first = startSchedule(folder, cluster.urls, ...flags);
    await first.until(SAVED);
    const stopWriting = keepWriting(cluster);
    const leader = await cluster.leader();
    await cluster.kill(leader);
    await awaitCopy(cluster, folder);
    await cluster.startNode(leader);
    cluster.pause("n3");
    await awaitCopy(cluster, folder);
    cluster.resume("n3");
    await until(() => listFiles(copy, ".backup").length > 0, "--then");
    first.child.kill("SIGKILL");
    await first.ended;
    appendFileSync(defined(listLogNames(folder).at(-1), "the open file").path, "a torn frame");

    const second = startSchedule(folder, cluster.urls, ...flags);
    await cluster.addNode("n4");
    await cluster.run("member", "remove", "n1", "--token", OPERATOR, "--url", cluster.urls.join(","));
    await cluster.waitForRemoval("n1");
    await stopWriting();
    const index = await awaitCopy(cluster, folder);
    const { error, exitCode } = await raftally(["backup", folder, "--every", "6h"]);
    expect([exitCode, error]).toEqual([1, expect.toBeMessage("backup: directory in use", folder)]);
    expect(await stopSchedule(second)).toBe(0);
    expect(listStretches(folder)).toHaveLength(1);
    expect(listFiles(folder, ".backup")).toHaveLength(1);
    const replayed = await replayAll(folder);
    expect(replayed.index).toBeGreaterThanOrEqual(index);
    expect(await replayAll(copy)).toEqual(replayed);
  });

  it("replays each backup into the next, prunes the log with the backups, and reports how much a restore would lose", async () => {
    const cluster = await startCluster({ size: 1 });
    const folder = makeFolder();
    const flags = ["--every", "2s", "--keep", "2"];
    const first = startSchedule(folder, cluster.urls, ...flags);
    await first.until(SAVED);
    await stopSchedule(first);
    const [oldest] = listFiles(folder, ".log");
    const stopWriting = keepWriting(cluster);
    const schedule = startSchedule(folder, cluster.urls, ...flags);
    await until(() => countMatches(schedule, REPLAYED) >= 3, "three self-tests");
    const node = new NodeClient(cluster.node("n1").url, { token: OPERATOR });
    const log = await until(async () => (await node.backupStatus()).log?.selfTestMs, "the report");
    expect(log).toBeGreaterThan(0);
    const examine = () => raftally(["doctor", "--token", OPERATOR, "--url", node.url]);
    await until(async () => /would lose at most \d+ s/.test((await examine()).out), "the doctor's figure");
    await stopWriting();
    await stopSchedule(schedule);
    expect(listFiles(folder, ".log")).not.toContain(oldest);
    expect(listFiles(folder, ".backup").length).toBeLessThanOrEqual(3);
    await replayAll(folder);

    const readLag = async (): Promise<number> =>
      new MetricsText(await node.metrics()).samples("raftally_backup_log_lag_seconds")[0]?.value ??
      Number.NaN;
    await node.reportBackupLog({ copiedUntil: Date.now() - 3_600_000 });
    expect(await readLag()).toBeLessThan(300);
    await cluster.terminate("n1");
    await cluster.startNode("n1");
    expect(await readLag()).toBeGreaterThanOrEqual(3_599);
    expect(await readFindings(cluster)).toContain("backup-log-behind");
    await node.endBackupSchedule();
    expect(await readLag()).toBeNaN();
  });

  it("prunes nothing and warns if a log file is damaged, and recovers with the next backup", async () => {
    const cluster = await startCluster({ size: 1 });
    const folder = makeFolder();
    const first = startSchedule(folder, cluster.urls);
    await first.until(SAVED);
    await awaitCopy(cluster, folder);
    await stopSchedule(first);
    const { path } = defined(listLogNames(folder)[0], "a log file");
    writeFileSync(path, readFileSync(path).subarray(0, -60));
    // The backup is due at once, and the next one only in six hours.
    const backup = join(folder, defined(listFiles(folder, ".backup")[0], "a backup"));
    renameSync(backup, join(folder, "raftally-2020-01-01T00-00-00Z.backup"));
    const before = Object.keys(readAll(folder));
    const second = startSchedule(folder, cluster.urls, "--keep", "1");
    await second.until(/could not be replayed/);
    await until(async () => (await readFindings(cluster)).includes("backup-self-test-failed"), "the warning");
    await stopSchedule(second);
    expect(Object.keys(readAll(folder))).toEqual(expect.arrayContaining(before));
    startSchedule(folder, cluster.urls, "--every", "1s", "--keep", "1");
    await until(() => !existsSync(path), "the pruning");
  });

  it("catches up from retained segments, but begins a new stretch with a backup once a restart has deleted them", async () => {
    const cluster = await startCluster({ size: 1 });
    const folder = makeFolder();
    const listRetained = (): string[] =>
      readdirSync(join(cluster.data("n1"), "log")).filter((name) => name.endsWith(".tmp"));
    const first = startSchedule(folder, cluster.urls);
    await first.until(SAVED);
    await stopSchedule(first);
    await outrunLog(cluster);
    await until(() => listRetained().length > 0, "a retained segment");
    const second = startSchedule(folder, cluster.urls);
    const index = await awaitCopy(cluster, folder);
    await stopSchedule(second);
    expect([listStretches(folder).length, listFiles(folder, ".backup").length]).toEqual([1, 1]);
    expect((await replayAll(folder)).index).toBeGreaterThanOrEqual(index);

    await outrunLog(cluster);
    await cluster.terminate("n1");
    expect(listRetained()).not.toEqual([]);
    await cluster.run("shrink", "--data", cluster.data("n1"));
    expect(listRetained()).toEqual([]);
    await cluster.startNode("n1");
    const third = startSchedule(folder, cluster.urls, "--keep", "1");
    await third.until(SAVED);
    await awaitCopy(cluster, folder);
    await stopSchedule(third);
    expect(third.text()).toMatch(/gap/);
    expect([listStretches(folder).length, listFiles(folder, ".backup").length]).toEqual([2, 2]);
    expect(await replayAll(folder)).toMatchObject({ counters: 502 });
  });

  it("retries --then-log in order, and skips no file", async () => {
    const cluster = await startCluster({ size: 1 });
    const folder = makeFolder();
    const scratch = makeFolder();
    const flags = ["--then-log", `test -e ${scratch}/up && basename "$1" >> ${scratch}/list`];
    const runOnce = async (whileRunning: (text: () => string) => Promise<unknown>): Promise<void> => {
      const schedule = startSchedule(folder, cluster.urls, ...flags);
      await awaitCopy(cluster, folder);
      await whileRunning(schedule.text);
      expect(await stopSchedule(schedule)).toBe(0);
    };
    await runOnce((text) => until(() => SAVED.test(text()), "a backup"));
    await runOnce(async () => undefined);
    await runOnce(async (text) => {
      await until(() => text().includes("will be retried"), "a failure");
      writeFileSync(join(scratch, "up"), "");
      await until(() => existsSync(join(scratch, "list")), "a retry");
    });
    await runOnce(async () => undefined);
    expect(listFiles(folder, ".log").length).toBeGreaterThanOrEqual(4);
    expect(readFileSync(join(scratch, "list"), "utf8").trim().split("\n")).toEqual(listFiles(folder, ".log"));
  });

  it("adds and deletes nothing if the nodes restart empty, raises the alert, and continues when their data is back", async () => {
    const cluster = await startCluster({ size: 1 });
    const folder = makeFolder();
    const saved = makeFolder();
    const flags = ["--every", "1s", "--keep", "1"];
    const first = startSchedule(folder, cluster.urls, ...flags);
    await first.until(SAVED);
    await stopSchedule(first);
    const before = readAll(folder);
    await cluster.terminate("n1");
    cpSync(cluster.data("n1"), saved, { recursive: true });
    rmSync(cluster.data("n1"), { recursive: true });
    await cluster.startNode("n1");
    const schedule = startSchedule(folder, cluster.urls, ...flags);
    await until(() => countMatches(schedule, REFUSED) >= 3, "three refusals");
    await until(async () => (await readFindings(cluster)).includes("backup-overdue"), "the warning");
    expect(readAll(folder)).toEqual(before);
    await cluster.terminate("n1");
    rmSync(cluster.data("n1"), { recursive: true });
    cpSync(saved, cluster.data("n1"), { recursive: true });
    await cluster.startNode("n1");
    await schedule.until(REPLAYED);
  });

  it("adds and deletes nothing if all nodes start from older copies, even after they have compacted their new log", async () => {
    const cluster = await startCluster();
    const folder = makeFolder();
    const saved = makeFolder();
    const ids = cluster.nodes.map(({ id }) => id);
    await cluster.kill(...ids);
    for (const id of ids) cpSync(cluster.data(id), join(saved, id), { recursive: true });
    await cluster.startAll();
    const flags = ["--every", "1s", "--keep", "1"];
    const first = startSchedule(folder, cluster.urls, ...flags);
    await first.until(SAVED);
    for (let n = 0; n < 3; n++) await awaitCopy(cluster, folder);
    await stopSchedule(first);
    const before = readAll(folder);
    await cluster.kill(...ids);
    for (const id of ids) {
      rmSync(cluster.data(id), { recursive: true });
      cpSync(join(saved, id), cluster.data(id), { recursive: true });
    }
    await cluster.startAll();
    const second = startSchedule(folder, cluster.urls, ...flags);
    await until(
      () => countMatches(second, REFUSED) >= 2 && existsSync(join(folder, "reverted")),
      "two refusals",
    );
    await until(async () => (await readFindings(cluster)).includes("backup-overdue"), "the warning");
    await stopSchedule(second);

    const stopWriting = keepWriting(cluster);
    const end = listStretches(folder).at(-1)?.end.index ?? 0;
    const node = new NodeClient(cluster.node("n1").url, { token: OPERATOR });
    await until(async () => (await node.backupLog({})).index > end + 10, "the same indexes");
    await stopWriting();
    for (const id of ids) await cluster.terminate(id);
    for (const id of ids) await cluster.run("shrink", "--data", cluster.data(id));
    await cluster.startAll();
    expect(await node.backupLog({ after: end })).toMatchObject({ status: "gone" });
    const third = startSchedule(folder, cluster.urls, ...flags);
    await until(() => countMatches(third, REFUSED) >= 6, "six refusals");
    expect(readAll(folder)).toEqual(before);
  });

  it("follows a restored cluster in the same directory, and keeps the old cluster's files", async () => {
    const old = await startCluster({ size: 1 });
    const folder = makeFolder();
    const flags = ["--every", "1s", "--keep", "1"];
    const first = startSchedule(folder, old.urls, ...flags);
    await first.until(SAVED);
    await stopSchedule(first);
    const before = readAll(folder);
    const data = join(makeFolder(), "data");
    const file = join(folder, listFiles(folder, ".backup")[0] ?? "");
    const identity = ["--data", data, "--id", "r1", "--cluster-id", "restored"];
    await old.run("restore", file, ...identity, "--resume");
    const { url } = await old.startForeignNode("r1", "restored", data);
    const second = startSchedule(folder, [url], ...flags);
    await until(() => countMatches(second, REPLAYED) >= 3, "three self-tests");
    await stopSchedule(second);
    expect(readAll(folder)).toMatchObject(before);
    const after = readAll(folder);
    await startSchedule(folder, [old.node("n1").url], ...flags).until(REFUSED);
    expect(readAll(folder)).toEqual(after);
  });
});
