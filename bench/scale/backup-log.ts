/**
 * Measures what the log's copy of `raftally backup --every` costs under several loads, and how fast a restore replays it.
 *
 *     node bench/scale/backup-log.ts
 */

import { randomInt, randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { Pool } from "undici";
import { ProcessCluster, type Running, startProgram } from "../../chaos/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { installProgram, nodeFlags } from "../contenders/installed.ts";
import { httpLoad } from "../load/http.ts";
import { KEY_MARK } from "../load/http-work.ts";
import { readThreads, sumThreads } from "../pairs/side.ts";
import { numberText } from "../report/format.ts";
import { median } from "../rows/numbers.ts";

const { values } = parseArgs({
  options: { seconds: { type: "string", default: "15" }, only: { type: "string", default: "" } },
});

const SECONDS = Number(values.seconds);
const KEYS = 100_000;
const PACE = { perSecond: 1_000, intervalMs: 1 } as const;
/** A page is requested again this often, with this pause, to measure what it costs. */
const REPEATS = { count: 20, intervalMs: 50, rounds: 3 } as const;
const NODE_SHARE_MAX = 0.03;
const REPLAY_FACTOR_MIN = 10;

/** Writes for `SECONDS`, and returns the number of writes. */
type Load = (url: string, directory: string, signal: AbortSignal) => Promise<number>;

/** Each write is a request of its own, so most get their own log entry. */
function paced(request: () => { readonly path: string; readonly body: string }): Load {
  return async (url, _, signal) => {
    const pool = new Pool(url, { connections: 64 });
    const send = async (): Promise<number> => {
      const headers = { "content-type": "application/json" };
      const { statusCode, body } = await pool.request({ method: "POST", headers, ...request() });
      await body.dump();
      return statusCode === 200 ? 1 : 0;
    };
    const sent: Promise<number>[] = [];
    for (const beganMs = performance.now(); sent.length < SECONDS * PACE.perSecond;) {
      const due = Math.min(SECONDS, (performance.now() - beganMs) / 1_000) * PACE.perSecond;
      while (sent.length < due) sent.push(send().catch(() => 0));
      await sleep(PACE.intervalMs, undefined, { signal });
    }
    const succeeded = (await Promise.all(sent)).reduce((sum, one) => sum + one, 0);
    await pool.close();
    if (succeeded < 0.99 * sent.length)
      throw new Error(`only ${succeeded} of ${sent.length} writes succeeded`);
    return succeeded;
  };
}

const LOADS: Readonly<Record<string, Load>> = {
  "paced increments": paced(() => ({ path: `/v1/counters/k${randomInt(KEYS)}/increment`, body: "{}" })),
  "paced usage events": paced(() => ({
    path: "/v1/usage",
    body: JSON.stringify({ policy: "tokens", subject: `customer-${randomInt(1_000)}`, event: randomUUID() }),
  })),
  "full load of increments": async (url, directory, signal) => {
    const paths = [`/v1/counters/k${KEY_MARK}/increment`];
    const work = { urls: [url], connections: 64, method: "POST", paths, keys: KEYS, weight: 1 } as const;
    const timing = {
      warmupSeconds: 0,
      seconds: SECONDS,
      quick: false,
      generator: "sockets",
      signal,
    } as const;
    return (await httpLoad(work, { ...timing, progress: () => undefined }, directory)).acknowledged;
  },
};

/** Returns the CPU time that each process uses during `work`, in cores. */
async function measureCores(
  pids: readonly (number | undefined)[],
  work: () => Promise<unknown>,
): Promise<number[]> {
  const before = pids.map((pid) => sumThreads(readThreads(pid)));
  const beganMs = performance.now();
  await work();
  const us = (performance.now() - beganMs) * 1_000;
  return pids.map((pid, at) => (sumThreads(readThreads(pid)) - (before[at] ?? 0)) / us);
}

/**
 * Returns a node's CPU time for the page after a position, in seconds. Under load it would be lost in the noise, so the
 * idle node serves the last page repeatedly.
 */
async function measurePage(
  url: string,
  pid: number | undefined,
  after: { index: number; chain: number },
): Promise<number> {
  const node = new NodeClient(url);
  const repeat = async (action: () => Promise<unknown>): Promise<number> => {
    const before = sumThreads(readThreads(pid));
    for (let n = 0; n < REPEATS.count; n++) await Promise.all([action(), sleep(REPEATS.intervalMs)]);
    return (sumThreads(readThreads(pid)) - before) / REPEATS.count / 1e6;
  };
  const poll = async (): Promise<void> => {
    const { status, entries } = await node.backupLog({ after: after.index, chain: after.chain });
    if (status !== "ok" || entries.length === 0)
      throw new Error(`the page is ${status}, with ${entries.length} bytes`);
  };
  const costs: number[] = [];
  for (let round = 0; round < REPEATS.rounds; round++)
    costs.push((await repeat(poll)) - (await repeat(async () => undefined)));
  return median(costs);
}

async function succeed({ ended }: Running): Promise<void> {
  const { exitCode, error } = await ended;
  if (exitCode !== 0) throw new Error(error);
}

/** Returns how long a restore takes, in seconds. */
async function timeRestore(
  run: (...argv: string[]) => Running,
  source: string,
  directory: string,
): Promise<number> {
  const beganMs = performance.now();
  await succeed(
    run(
      "restore",
      source,
      "--data",
      mkdtempSync(join(directory, "r")),
      "--id",
      "r1",
      "--cluster-id",
      "restored",
      "--resume",
    ),
  );
  return (performance.now() - beganMs) / 1_000;
}

async function measure(program: string, load: Load, directory: string, signal: AbortSignal) {
  const node = nodeFlags(program);
  const run = (...argv: string[]): Running => startProgram(argv, { executable: program, node });
  const cluster = await ProcessCluster.start({ launch: () => ({ program, node }) });
  const folder = join(directory, "backups");
  const schedule = run("backup", folder, "--every", "6h", "--url", cluster.urls.join(","));
  try {
    const [backup] = await schedule.until(/\S+\.backup/);
    await cluster.client().policies.put("tokens", { max: 1e12, per: "month" });
    const { id, url } = cluster.node(await cluster.leader());
    const follower = cluster.nodes.find((one) => one.id !== id) ?? cluster.node(id);
    const pid = cluster.pid(follower.id);
    let writes = 0;
    const lastSecond = sleep((SECONDS - 1) * 1_000).then(() => new NodeClient(url).backupLog({}));
    const [followerCores = 0, scheduleCores = 0] = await measureCores([pid, schedule.child.pid], async () => {
      writes = await load(url, directory, signal);
    });
    await sleep(2_000);
    schedule.child.kill("SIGTERM");
    await succeed(schedule);
    const pageSeconds = await measurePage(follower.url, pid, await lastSecond);
    await cluster.halt();
    const logs = readdirSync(folder).filter((name) => name.endsWith(".log"));
    const bytes = logs.reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
    const replaySeconds =
      (await timeRestore(run, folder, directory)) - (await timeRestore(run, backup, directory));
    const nodeShare = pageSeconds / cluster.nodes.length / followerCores;
    return { writes, bytes, pageSeconds, nodeShare, scheduleCores, replayFactor: SECONDS / replaySeconds };
  } finally {
    schedule.child.kill("SIGKILL");
    await cluster.stop();
  }
}

const print = (cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

const root = mkdtempSync(join(tmpdir(), "raftally-backup-log-"));
const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());
try {
  const program = installProgram(fileURLToPath(new URL("../..", import.meta.url)), join(root, "program"));
  const columns = [
    "writes per second",
    "GB per day",
    "ms per page",
    "% of a follower's CPU time",
    "schedule, % of a core",
    "replay, times as fast",
  ];
  print(["load", ...columns]);
  print(["---", ...columns.map(() => "---:")]);
  for (const [name, load] of Object.entries(LOADS).filter(([one]) => one.includes(values.only))) {
    const found = await measure(program, load, mkdtempSync(join(root, "run")), interrupted.signal);
    const figures = [
      found.writes / SECONDS,
      (found.bytes / SECONDS / 1e9) * 86_400,
      found.pageSeconds * 1_000,
      found.nodeShare * 100,
      found.scheduleCores * 100,
      found.replayFactor,
    ];
    print([name, ...figures.map(numberText)]);
    const isSlow = name.startsWith("full") && found.replayFactor < REPLAY_FACTOR_MIN;
    if (found.nodeShare > NODE_SHARE_MAX || isSlow) process.exitCode = 1;
  }
} finally {
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
