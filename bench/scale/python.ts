/**
 * Compares the CPU time that the Python package costs an application with that of an earlier commit and of Redis.
 *
 *     node bench/scale/python.ts --python .venv/bin/python --baseline 3ebdf1ff
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { freePorts } from "../../chaos/index.ts";
import { Child, listens, output } from "../child.ts";
import { startRaftally } from "../contenders/raftally-cluster.ts";
import { startRedis } from "../contenders/redis.ts";
import { numberText } from "../report/format.ts";
import { median } from "../rows/numbers.ts";

const { values } = parseArgs({
  options: {
    python: { type: "string", default: "python3" },
    baseline: { type: "string", default: "3ebdf1ff" },
    rounds: { type: "string", default: "5" },
    only: { type: "string", default: "" },
    scale: { type: "string", default: "1" },
  },
});

const TREE = join(import.meta.dirname, "../..");
const PACKAGE = "clients/python/src";
const APPLICATION = join(import.meta.dirname, "../python/application.py");
const SLICE_SECONDS = 1;
const CALLERS = 64 * Number(values.scale);
const SUBJECTS = 10_000 * Number(values.scale);

interface Load {
  readonly name: string;
  readonly title: string;
  /** The connections of a web server's visitors. Without them, the application runs its own callers. */
  readonly connections?: number;
  readonly hasRedis: boolean;
}

const LOADS: readonly Load[] = [
  { name: "fastapi", title: `FastAPI, ${CALLERS} connections`, connections: CALLERS, hasRedis: true },
  { name: "limit", title: `\`AsyncClient.limit\`, ${CALLERS} callers`, hasRedis: true },
  { name: "record", title: `\`AsyncClient.record\`, ${CALLERS} callers`, hasRedis: true },
  { name: "flask", title: "Flask, one request at a time", connections: 1, hasRedis: false },
  { name: "django", title: "Django, one request at a time", connections: 1, hasRedis: false },
];

interface Meter {
  readonly cpuUs: number;
  readonly operations: number;
}

interface Side {
  readonly limiter: "none" | "redis" | "raftally";
  readonly url: string;
  readonly child: Child;
  /** The CPU time of an operation in each round, in µs. */
  readonly costs: number[];
}

const print = (...cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

const root = mkdtempSync(join(tmpdir(), "raftally-python-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const baselineTree = join(root, "baseline");
mkdirSync(baselineTree);
const archive = execFileSync("git", ["archive", values.baseline, PACKAGE], { cwd: TREE, maxBuffer: 1e9 });
execFileSync("tar", ["-x", "-C", baselineTree], { input: archive });

const context = { directory: root, world: { fsyncMs: 0, rttMs: 0 }, signal: new AbortController().signal };
const redis = await startRedis(context, 0);
const { cluster } = await startRaftally(context, 1, { flags: ["--new-cluster"] });

async function start(load: Load, limiter: Side["limiter"], tree = TREE): Promise<Side> {
  const [port = 0] = await freePorts(1);
  const redisUrl = `redis://127.0.0.1:${redis.port}`;
  const settings = JSON.stringify({
    load: load.name,
    limiter,
    port,
    redisUrl,
    url: cluster.nodes[0]?.url,
    callers: CALLERS,
    subjects: SUBJECTS,
  });
  const env = { PYTHONPATH: join(tree, PACKAGE) };
  const child = new Child(values.python, ["-B", APPLICATION, settings], { env });
  await child.until("listening", () => listens(port));
  return { limiter, url: `http://127.0.0.1:${port}`, child, costs: [] };
}

async function get({ url, child }: Side, path: string): Promise<string> {
  const response = await fetch(url + path, { headers: { connection: "close" } });
  if (!response.ok) throw new Error(`the application has failed: ${child.said}`);
  return response.text();
}

async function readMeter(side: Side): Promise<Meter> {
  return JSON.parse(await get(side, "/meter")) as Meter;
}

async function runSlice({ connections }: Load, side: Side): Promise<number> {
  const before = await readMeter(side);
  if (connections === undefined) await get(side, `/?${SLICE_SECONDS}`);
  else {
    const report = await output("wrk", ["-t1", `-c${connections}`, `-d${SLICE_SECONDS}s`, side.url]);
    if (report.includes("Non-2xx")) throw new Error(`the application has failed: ${side.child.said}`);
    // wrk leaves its last requests open, and this one waits behind them.
    await get(side, "/");
  }
  const after = await readMeter(side);
  return (after.cpuUs - before.cpuUs) / (after.operations - before.operations);
}

async function sumCounted(): Promise<bigint> {
  return (await cluster.client().sum({ prefix: "" })).sum;
}

async function measure(load: Load): Promise<void> {
  const countedBefore = await sumCounted();
  const [current, baseline, other, bare] = await Promise.all([
    start(load, "raftally"),
    start(load, "raftally", baselineTree),
    load.hasRedis ? start(load, "redis") : undefined,
    load.connections === undefined ? undefined : start(load, "none"),
  ]);
  const sides = [bare, other, current, baseline].filter((side) => side !== undefined);
  try {
    for (const side of sides) await runSlice(load, side);
    for (let round = 0; round < Number(values.rounds); round++)
      for (const side of round % 2 === 0 ? sides : sides.toReversed())
        side.costs.push(await runSlice(load, side));
    const made = (await readMeter(current)).operations + (await readMeter(baseline)).operations;
    const counted = (await sumCounted()) - countedBefore;
    if (counted !== BigInt(made)) throw new Error(`the node has counted ${counted} of ${made} operations`);
  } finally {
    await Promise.all(sides.map(({ child }) => child.stop()));
  }
  const added = ({ costs }: Side): number[] => costs.map((cost, round) => cost - (bare?.costs[round] ?? 0));
  const formatCost = (side?: Side): string => (side ? numberText(median(added(side))) : "");
  const formatRatio = (side?: Side): string =>
    side ? median(added(side).map((cost, round) => (added(current)[round] ?? 0) / cost)).toFixed(2) : "";
  print(load.title, ...[other, baseline, current].map(formatCost), ...[other, baseline].map(formatRatio));
}

try {
  await cluster.client().policies.put("api", { max: 1_000_000_000, window: "1h" });
  await cluster.client().policies.put("tokens", { max: 1_000_000_000, per: "month" });
  const { baseline } = values;
  print("µs of CPU time", "Redis", baseline, "working tree", "against Redis", `against ${baseline}`);
  print("---", ...new Array<string>(5).fill("---:"));
  for (const load of LOADS.filter(({ name }) => new RegExp(values.only).test(name))) await measure(load);
} finally {
  await Promise.all([cluster.stop(), ...redis.children.map((child) => child.stop())]);
}
