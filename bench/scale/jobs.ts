/**
 * Times the CLI's bulk jobs on three nodes, and the latency of unrelated checks meanwhile. bench/README.md lists the jobs and options.
 *
 *     node bench/scale/jobs.ts --baseline 3ebdf1ff
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ProcessCluster } from "../../chaos/index.ts";
import { output } from "../child.ts";
import { checkOut, installMissingPackages } from "../contenders/installed.ts";
import { prepare, type Setup, withCluster } from "../deadlines/data-sets.ts";
import { JOB_ROWS } from "../deadlines/rows.ts";
import { Checks } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";
import { spreadOf } from "../report/statistics.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    baseline: { type: "string" },
    scale: { type: "string", default: "1" },
    rounds: { type: "string", default: "3" },
    data: { type: "string" },
  },
});
const scale = Number(values.scale);
const rounds = Number(values.rounds);
if (!(scale >= 0.01)) throw new Error("--scale must be at least 0.01");
// Each round erases another tenth of the customers that have notices.
if (!(Number.isInteger(rounds) && rounds >= 1 && rounds <= 10)) throw new Error("--rounds must be 1 to 10");

const PROBE = { intervalMs: 10, timeoutMs: 5_000 };
const WARM_UP_MS = 500;
/** The middleware gives up a check after this time. */
const WAIT_MS_MAX = 250;
/** Release 2.0.0 erases eight subjects at a time, so more of them only make its run longer. */
const BASELINE_ERASURES_MAX = 48;

interface Build {
  readonly cluster: ProcessCluster;
  readonly isBaseline: boolean;
}

interface Run {
  readonly args: readonly string[];
  /** The output has a line for each row, and `headLines` more. */
  readonly rows: number;
  readonly headLines?: number;
  /** Checks the stored data afterwards. Without it, every run must have the same output. */
  readonly verify?: () => Promise<void>;
}

interface Sample {
  readonly rate: number;
  readonly longestMs: number;
  readonly failed: number;
}

const scaled = (count: number): number => Math.round(count * scale);

async function listCustomers({ cluster }: Build): Promise<string[]> {
  const subjects = [];
  for await (const { subject } of cluster.client(0, PATIENT).usage.list({ policy: "alerts" }))
    subjects.push(subject);
  return subjects;
}

async function planErasure(build: Build): Promise<Run> {
  const rows = Math.min(scaled(JOB_ROWS.notified / 10), build.isBaseline ? BASELINE_ERASURES_MAX : Infinity);
  const customers = await listCustomers(build);
  // A cluster keeps only the newest 100,000 notices, which belong to the last customers.
  const erased = new Set(customers.toSorted((a, b) => a.length - b.length).slice(-rows));
  const verify = async (): Promise<void> => {
    const expected = customers.filter((subject) => !erased.has(subject));
    if (`${await listCustomers(build)}` !== `${expected}`) throw new Error("the wrong customers are left");
  };
  return { args: ["erase", ...erased, "--force", "--yes"], rows, verify };
}

/** `erase` comes last, because it changes the invoices. */
const JOBS: Readonly<Record<string, (build: Build) => Promise<Run>>> = {
  usage: async () => ({
    args: ["usage", "tokens", "--closed-from", "2020-01-01T00:00:00Z"],
    rows: scaled(JOB_ROWS.invoices),
    headLines: 1,
  }),
  blocked: async () => ({
    args: ["policy", "blocked", "logins", "--json"],
    rows: scaled(JOB_ROWS.blocks) + scaled(JOB_ROWS.overrides),
  }),
  erase: planErasure,
};

const firstOutputs = new Map<string, string>();

async function measure(name: string, { cluster }: Build, run: Run): Promise<Sample> {
  const { url } = cluster.node(await cluster.leader());
  const program = join(dirname(cluster.data("n1")), "program/bin/raftally.js");
  const probe = new Checks(cluster.urls, undefined, PROBE);
  try {
    await probe.collect();
    await sleep(WARM_UP_MS);
    await probe.collect();
    const beganMs = performance.now();
    const text = await output(process.execPath, [program, ...run.args, "--url", url, "--timeout", "60s"]);
    const tookMs = performance.now() - beganMs;
    const checks = await probe.collect("pause");
    const rows = text.trimEnd().split("\n").length - (run.headLines ?? 0);
    if (rows !== run.rows) throw new Error(`${name} has printed ${rows} rows instead of ${run.rows}`);
    if (run.verify !== undefined) await run.verify();
    else if (!firstOutputs.has(name)) firstOutputs.set(name, text);
    else if (firstOutputs.get(name) !== text) throw new Error(`the outputs of ${name} differ`);
    return {
      rate: (1_000 * rows) / tookMs,
      longestMs: checks.reduce((longest, { ms }) => Math.max(longest, ms), 0),
      failed: checks.filter(({ isAllowed }) => !isAllowed).length,
    };
  } finally {
    await probe.stop();
  }
}

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

/** The builds take turns in each round. */
async function measureAll(builds: readonly Build[]): Promise<void> {
  print("job", "build", "rows", "rows/s", "ratio", "longest check, ms", "failed checks");
  print("---", "---", "---:", "---:", "---:", "---:", "---:");
  for (const [name, plan] of Object.entries(JOBS)) {
    if (positionals.length > 0 && !positionals.includes(name)) continue;
    const results = builds.map((build) => ({ build, rows: 0, samples: [] as Sample[] }));
    for (let round = 0; round < rounds; round++)
      for (const result of results) {
        const run = await plan(result.build);
        result.rows = run.rows;
        result.samples.push(await measure(name, result.build, run));
      }
    let baselineRate: number | undefined;
    for (const { build, rows, samples } of results) {
      const rate = spreadOf(samples.map((sample) => sample.rate))?.median ?? 0;
      const longestMs = Math.max(...samples.map((sample) => sample.longestMs));
      const failed = samples.reduce((sum, sample) => sum + sample.failed, 0);
      const ratio = baselineRate === undefined ? "" : (rate / baselineRate).toFixed(2);
      if (build.isBaseline) baselineRate = rate;
      else if (longestMs >= WAIT_MS_MAX || failed > 0) process.exitCode = 1;
      const label = build.isBaseline ? `${values.baseline}` : "working tree";
      print(name, label, numberText(rows), numberText(rate), ratio, numberText(longestMs), `${failed}`);
    }
  }
}

for (const name of positionals)
  if (!(name in JOBS))
    throw new Error(`there is no job ${name}; choose from ${Object.keys(JOBS).join(", ")}`);
const root = mkdtempSync(join(tmpdir(), "raftally-jobs-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const kept = resolve(values.data ?? root, values.baseline ?? "tree");
const tree: Setup = { scratch: root, kept, source: undefined, scale, nodes: 3 };
if (values.baseline === undefined)
  await withCluster(tree, await prepare(tree, "jobs"), (cluster) =>
    measureAll([{ cluster, isBaseline: false }]),
  );
else {
  const baseline = { ...tree, source: join(root, "source") };
  checkOut(values.baseline, baseline.source);
  installMissingPackages(baseline.source, root);
  // Both builds start on copies of the baseline's data, so that their outputs can be compared.
  const data = await prepare(baseline, "jobs");
  await withCluster(baseline, data, (earlier) =>
    withCluster(tree, data, (cluster) =>
      measureAll([
        { cluster: earlier, isBaseline: true },
        { cluster, isBaseline: false },
      ]),
    ),
  );
}
