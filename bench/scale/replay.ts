/**
 * Compares the speed of a restore's replay with the speed at which three nodes wrote the log at full load.
 *
 *     node bench/scale/replay.ts --seconds 20 increments events
 */

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ProcessCluster, runProgram, startProgram } from "../../chaos/index.ts";
import { EventCluster, PATIENT, poll } from "../events/cluster.ts";
import { POLICY } from "../events/load.ts";
import { incr, PIPELINE, REDIS_CONNECTIONS, respLoad } from "../load/resp-load.ts";
import { machineOf } from "../machine.ts";
import { numberText } from "../report/format.ts";

/** A restore must replay at least this many times as fast as the nodes wrote. */
const FACTOR_MIN = 10;
const KEYS = 100_000;
const SUBJECTS = 10_000;
const CALLERS = 64;
const AMPLE = 1_000_000_000;

/** Runs a load at the leader, and returns the number of its writes. */
type Load = (cluster: ProcessCluster, seconds: number) => Promise<number>;

function increments(pipeline: number): Load {
  return async (cluster, seconds) => {
    const { redisPort } = cluster.node(await cluster.leader());
    const work = { keys: KEYS, connections: REDIS_CONNECTIONS, command: incr("replay"), pipeline };
    const signal = new AbortController().signal;
    return (await respLoad(redisPort, work, { warmupSeconds: 0, seconds, signal })).acknowledged;
  };
}

function events(connections: number, batch: number): Load {
  return async (cluster, seconds) => {
    const { load } = new EventCluster(cluster, { subjects: SUBJECTS, connections, batch });
    await load.run(Number.POSITIVE_INFINITY, AbortSignal.timeout(1_000 * seconds));
    return load.sent;
  };
}

const LOADS: Readonly<Record<string, Load>> = {
  increments: increments(1),
  pipelines: increments(PIPELINE),
  events: events(CALLERS, 1),
  lists: events(4, 100),
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: "string", default: "20" } },
});
const seconds = Number(values.seconds);
if (!(seconds > 0)) throw new Error("--seconds must be a positive number");

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

function listFiles(folder: string, pattern: RegExp): string[] {
  return readdirSync(folder).flatMap((name) => (pattern.test(name) ? join(folder, name) : []));
}

/** Returns the seconds that `raftally restore` takes, and the digest that it reaches. */
async function timeRestore(source: string, data: string): Promise<{ seconds: number; digest: number }> {
  const beganMs = performance.now();
  const printed = await runProgram([
    "restore",
    source,
    "--data",
    data,
    "--id",
    "r1",
    "--cluster-id",
    "replayed",
  ]);
  const elapsed = (performance.now() - beganMs) / 1_000;
  rmSync(data, { recursive: true });
  return { seconds: elapsed, digest: (printed as { digest: number }).digest };
}

/** Runs the load beside a schedule, and ends with a backup of the result in the file `final`. */
async function record(cluster: ProcessCluster, load: Load, folder: string, final: string): Promise<number> {
  const urls = cluster.urls.join(",");
  await cluster.client(0, PATIENT).policies.put(POLICY, { max: AMPLE, per: "month" });
  const schedule = startProgram(["backup", folder, "--every", "6h", "--url", urls]);
  try {
    await schedule.until(/verified/);
    const writes = await load(cluster, seconds);
    const { commit } = await cluster.clientOf(await cluster.leader()).status();
    const hasCaughtUp = async (): Promise<true | undefined> =>
      (await cluster.views()).every(({ applied }) => applied >= commit) || undefined;
    await poll("the followers to apply the load", hasCaughtUp);
    await cluster.run("backup", final, "--url", urls);
    return writes;
  } finally {
    schedule.child.kill("SIGTERM");
    await schedule.ended;
  }
}

async function measure(name: string, load: Load): Promise<void> {
  const cluster = await ProcessCluster.start();
  try {
    const folder = join(cluster.directory, "backups");
    const final = join(cluster.directory, "final.backup");
    const data = join(cluster.directory, "restored");
    const writes = await record(cluster, load, folder, final);
    await cluster.halt();
    const bytes = listFiles(folder, /\.log$/).reduce((sum, file) => sum + statSync(file).size, 0);
    const whole = await timeRestore(folder, data);
    const plain = await timeRestore(final, data);
    if (whole.digest !== plain.digest) throw new Error(`the replay of ${name} ends in another state`);
    const factor = seconds / (whole.seconds - plain.seconds);
    if (factor > 0 && factor < FACTOR_MIN) process.exitCode = 1;
    const times = [whole.seconds, plain.seconds, factor].map((value) => value.toFixed(1));
    print(name, numberText(writes / seconds), (bytes / writes).toFixed(1), ...times);
  } finally {
    await cluster.stop();
  }
}

const { cores, cpu } = machineOf(".");
process.stdout.write(`${seconds} s of each load, on ${cores} cores of ${cpu}.\n\n`);
print(
  "load",
  "writes per second",
  "archived bytes per write",
  "restore with the log, s",
  "restore of the result, s",
  "replay against writing",
);
print("---", ...Array<string>(5).fill("---:"));
for (const name of positionals.length === 0 ? Object.keys(LOADS) : positionals) {
  const load = LOADS[name];
  if (load === undefined) throw new Error(`there is no load ${name}, only ${Object.keys(LOADS).join(", ")}`);
  await measure(name, load);
}
