/**
 * Measures `raftally import --subjects` and `--usage` on three nodes, and the latency of unrelated checks meanwhile.
 *
 *     node bench/scale/imports.ts --baseline 3ebdf1ff --rounds 3
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DAY_MS } from "../../src/base/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { output } from "../child.ts";
import { checkOut, installMissingPackages } from "../contenders/installed.ts";
import { leaderUrl, startRaftally } from "../contenders/raftally-cluster.ts";
import { CHECK_POLICY, Checks } from "../events/checks.ts";
import { PATIENT } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";
import { spreadOf } from "../report/statistics.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    scale: { type: "string", default: "1" },
    rounds: { type: "string", default: "1" },
    only: { type: "string", default: "subjects,usage" },
  },
});

const CUSTOMERS = Math.ceil(40_000 * Number(values.scale));
const DAYS = 5;
const TOKENS = 120;
const WAIT_MS_MAX = 250;
const POLICY = "tokens";
const PLANS = ["team", "pro"];
const STARTED_MS = Date.now();

const daysAgo = (days: number): string => new Date(STARTED_MS - days * DAY_MS).toISOString().slice(0, 10);

interface Job {
  readonly args: readonly string[];
  readonly header: string;
  /** The number of rows that each customer has in the file. */
  readonly rows: number;
  readonly format: (customer: number, row: number) => string;
  /** The usage that the job adds for each customer. */
  readonly tokens: number;
}

/** Without IDs, the import also looks for changed rows. @param last - the age of the last row, in days. */
function dailyTotals(days: number, last: number): Job {
  return {
    args: ["--usage", POLICY],
    header: "customer,date,tokens,model",
    rows: days,
    format: (customer, row) => `customer-${customer},${daysAgo(last + days - 1 - row)},${TOKENS},large`,
    tokens: days * TOKENS,
  };
}

/** The jobs run in this order on one cluster, so each finds what the earlier ones have imported. */
const JOBS: Readonly<Record<string, Job>> = {
  subjects: {
    args: ["--subjects"],
    header: "customer,plan,start_date",
    rows: 1,
    format: (customer) =>
      `customer-${customer},${PLANS[customer % PLANS.length]},${daysAgo(7 + (customer % 365))}`,
    tokens: 0,
  },
  usage: dailyTotals(DAYS, 2),
  "next-day": dailyTotals(1, 1),
};

const selected = values.only.split(",");
if (selected.some((name) => !(name in JOBS))) throw new Error(`--only takes ${Object.keys(JOBS).join(", ")}`);
const jobs = Object.entries(JOBS).filter(([name]) => selected.includes(name));

const root = mkdtempSync(join(tmpdir(), "raftally-imports-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
const toPath = (name: string): string => join(root, `${name}.csv`);

function writeFile(name: string, { header, rows, format }: Job): void {
  const lines = Array.from({ length: rows * CUSTOMERS }, (_, at) =>
    format(at % CUSTOMERS, Math.floor(at / CUSTOMERS)),
  );
  writeFileSync(toPath(name), `${header}\n${lines.join("\n")}\n`);
}

async function createRules(client: RaftallyClient): Promise<void> {
  await client.policies.put(POLICY, { max: 1_000, per: "month" });
  await client.policies.put(CHECK_POLICY, { max: 1_000_000_000, window: "1h" });
  for (const plan of PLANS) await client.plans.put(plan, { limits: { [POLICY]: { max: 100_000 } } });
}

/** @throws {Error} unless the cluster has all usage of the files. */
async function verifyUsage(client: RaftallyClient): Promise<void> {
  const expected = CUSTOMERS * jobs.reduce((sum, [, { tokens }]) => sum + tokens, 0);
  const since = new Date(STARTED_MS - (DAYS + 3) * DAY_MS);
  let found = 0;
  for await (const { used } of client.usage.list({ policy: POLICY, since })) found += Number(used);
  if (found !== expected) throw new Error(`the cluster has ${found} tokens, expected ${expected}`);
}

interface Measured {
  readonly name: string;
  /** Rows per second, from the start of the CLI to its end. */
  readonly rate: number;
  /** The longest check. Infinite if a check has failed. */
  readonly waitMs: number;
}

/** Runs the jobs on a new cluster, with the CLI and the nodes of a commit or of the working tree. */
async function measure(commit: string | undefined): Promise<Measured[]> {
  const directory = join(root, "run");
  const source = join(directory, "source");
  mkdirSync(directory);
  if (commit !== undefined) {
    checkOut(commit, source);
    installMissingPackages(source, directory);
  }
  const context = { directory, world: { fsyncMs: 0, rttMs: 0 }, signal: new AbortController().signal };
  const raftally = await startRaftally({ ...context, ...(commit && { source }) }, 3);
  const { cluster, program } = raftally;
  const measured: Measured[] = [];
  try {
    const client = cluster.client(0, PATIENT);
    await createRules(client);
    const options = ["--url", await leaderUrl(raftally), "--yes", "--json"];
    const probe = new Checks(cluster.urls, undefined, { intervalMs: 10, timeoutMs: 5_000 });
    try {
      for (const [name, { args, rows }] of jobs) {
        await probe.collect();
        const beganMs = performance.now();
        const text = await output(process.execPath, [program, "import", toPath(name), ...args, ...options]);
        const rate = (rows * CUSTOMERS * 1_000) / (performance.now() - beganMs);
        if (JSON.parse(text).imported !== rows * CUSTOMERS)
          throw new Error(`${name} has skipped rows: ${text}`);
        const checks = await probe.collect();
        const waitMs = checks.reduce(
          (most, { isAllowed, ms }) => Math.max(most, isAllowed ? ms : Infinity),
          0,
        );
        const run = { name, rate, waitMs };
        measured.push(run);
        process.stderr.write(`${commit ?? "working tree"}, ${name}: ${summarize([run])}\n`);
      }
    } finally {
      await probe.stop();
    }
    await verifyUsage(client);
    return measured;
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true, maxRetries: 5 });
  }
}

const median = (numbers: readonly number[]): number => spreadOf(numbers)?.median ?? Number.NaN;

function summarize(runs: readonly Measured[]): string {
  const rate = median(runs.map((run) => run.rate));
  return `${numberText(rate)} rows/s, longest check ${numberText(Math.max(...runs.map((run) => run.waitMs)))} ms`;
}

for (const [name, job] of jobs) writeFile(name, job);
const current: Measured[] = [];
const earlier: Measured[] = [];
for (let round = 0; round < Number(values.rounds); round++) {
  current.push(...(await measure(undefined)));
  if (values.baseline !== undefined) earlier.push(...(await measure(values.baseline)));
}
for (const [name, { rows }] of jobs) {
  const own = current.filter((run) => run.name === name);
  const baseline = earlier.filter((run) => run.name === name);
  const ratios = baseline.map(({ rate }, round) => (own[round]?.rate ?? 0) / rate);
  const comparison =
    ratios.length === 0 ? "" : `; baseline ${summarize(baseline)}; ratio ${median(ratios).toFixed(2)}`;
  process.stdout.write(`${name}, ${numberText(rows * CUSTOMERS)} rows: ${summarize(own)}${comparison}\n`);
}
if (current.some(({ waitMs }) => waitMs >= WAIT_MS_MAX)) process.exitCode = 1;
