/**
 * Offers each system up to four times the load that it can serve. bench/README.md describes the rows and options.
 *
 *     node bench/scale/overload.ts --only http,etcd --out DIR
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { checkOut, findCommit, installMissingPackages } from "../contenders/installed.ts";
import { commitOf, doubtsOf, machineOf } from "../machine.ts";
import { type Line, writeChart } from "../overload/chart.ts";
import { CpuLimit, PERCENT_MIN } from "../overload/cpu-limit.ts";
import { type Measurement, measure, type Plan, STATUS_TIMEOUT_MS, type Step } from "../overload/measure.ts";
import { ROWS, type Row } from "../overload/systems.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", multiple: true },
    nodes: { type: "string", default: "3" },
    cpu: { type: "string", default: "20" },
    "capacity-max": { type: "string", default: "2000" },
    warmup: { type: "string", default: "8" },
    seconds: { type: "string", default: "8" },
    recovery: { type: "string", default: "10" },
    commit: { type: "string" },
    source: { type: "string" },
    out: { type: "string" },
  },
});

const WORLD = { fsyncMs: 0, rttMs: 0 };
/** A generator that begins 1% of its calls later than this has distorted the load. */
const LAG_MS_MAX = 100;

let printed = "";

function print(line: string): void {
  printed += `${line}\n`;
  process.stdout.write(`${line}\n`);
}

function formatRow(...cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`;
}

function formatHead(...cells: readonly string[]): string {
  return `\n${formatRow(...cells)}\n|---|${"---:|".repeat(cells.length - 1)}`;
}

function formatStatus(statusMs: readonly number[]): string {
  const sorted = statusMs.filter(Number.isFinite).sort((a, b) => a - b);
  const failed = statusMs.length - sorted.length;
  const times = [sorted[(sorted.length - 1) >> 1], sorted.at(-1)].flatMap((ms) => ms ?? []).map(numberText);
  return [times.join(" / "), failed > 0 && `${failed} of ${statusMs.length} failed`]
    .filter(Boolean)
    .join(", ");
}

function formatStep(id: string, { factor, served, shares, latencies, lags, statusMs }: Step): string {
  const lagMs = lags.percentile(0.99);
  return formatRow(
    id,
    `${factor}`,
    served.toFixed(2),
    ...[shares.refused, shares.timedOut, shares.failed].map((share) => `${(100 * share).toFixed(1)}%`),
    latencies.count === 0
      ? ""
      : [0.5, 0.9, 0.99].map((one) => numberText(latencies.percentile(one))).join(" / "),
    formatStatus(statusMs),
    `${numberText(lagMs)}${lagMs > LAG_MS_MAX ? " (too late)" : ""}`,
  );
}

function formatSummary(id: string, version: string, measured: Measurement): string {
  const { percent, capacity, recoverySeconds, wasted, elections, unsent } = measured;
  const notes = [version, elections > 0 && `term +${elections}`, unsent > 0 && `${unsent} calls unsent`];
  return formatRow(
    id,
    `${percent}%`,
    numberText(capacity),
    recoverySeconds === undefined ? `over ${values.recovery} s` : `${recoverySeconds.toFixed(1)} s`,
    numberText(wasted),
    notes.filter(Boolean).join("; "),
  );
}

function findSource(scratch: string): string | undefined {
  if (values.commit === undefined) return values.source && resolve(values.source);
  const commit = findCommit(values.commit);
  if (commit === undefined) throw new Error(`this clone has no commit ${values.commit}`);
  const tree = join(scratch, "source");
  checkOut(commit, tree);
  installMissingPackages(tree, scratch);
  return tree;
}

async function run(row: Row): Promise<Measurement> {
  const directory = join(root, row.id);
  mkdirSync(directory);
  const context = {
    directory,
    world: WORLD,
    signal: new AbortController().signal,
    ...(source && { source }),
  };
  const system = await row.start(context, nodes);
  try {
    limit.add(system.pids);
    return await measure(system, limit, plan);
  } finally {
    limit.set(undefined);
    await system.stop();
    limit.remove();
  }
}

for (const option of ["nodes", "capacity-max", "warmup", "seconds", "recovery"] as const)
  if (!(Number(values[option]) > 0)) throw new Error(`--${option} must be a positive number`);
if (!(Number(values.cpu) >= PERCENT_MIN)) throw new Error(`--cpu must be at least ${PERCENT_MIN} (percent)`);
const nodes = Number(values.nodes);
if (!Number.isInteger(nodes)) throw new Error("--nodes must be a whole number");
const plan: Plan = {
  percent: Number(values.cpu),
  capacityMax: Number(values["capacity-max"]),
  warmupSeconds: Number(values.warmup),
  seconds: Number(values.seconds),
  recoverySeconds: Number(values.recovery),
};
const ids = ROWS.map(({ id }) => id);
const selected = (values.only?.flatMap((list) => list.split(",")) ?? ids).map((id) => {
  const row = ROWS[ids.indexOf(id)];
  if (row === undefined) throw new Error(`there is no row ${id}; choose from ${ids.join(", ")}`);
  return row;
});
if (process.getuid?.() !== 0) throw new Error("only root can limit the CPU of the nodes");
if (values.out !== undefined) mkdirSync(values.out, { recursive: true });

const root = mkdtempSync(join(tmpdir(), "raftally-overload-"));
const limit = new CpuLimit();
// The exit handlers of the imported modules have killed the servers before this one runs.
process.on("exit", () => {
  limit.remove();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const source = findSource(root);
const machine = machineOf(root);
const build = values.commit ?? values.source ?? commitOf();
print(`# Overload\n\n\`${["node bench/scale/overload.ts", ...process.argv.slice(2)].join(" ")}\`\n`);
print(
  [`${machine.cpu}, ${machine.cores} cores, Node.js ${process.version}.`, ...doubtsOf(machine)].join(" "),
);
const status = `status: p50 / max ms, up to ${numberText(STATUS_TIMEOUT_MS)}`;
const outcomes = ["served", "refused", "timed out", "failed"];
print(formatHead("row", "offered", ...outcomes, "p50 / p90 / p99 ms", status, "generator lag: p99 ms"));
const summaries: string[] = [];
const lines: Line[] = [];
for (const row of new Set(selected)) {
  const { id, label, nodesMin = 1, isPeer = false } = row;
  const addNote = (note: string): number => summaries.push(formatRow(id, "", "", "", "", note));
  const availability = await row.probe(WORLD);
  if (!availability.available || nodes < nodesMin) {
    addNote(`skipped: ${availability.available ? `needs ${nodesMin} nodes` : availability.reason}`);
    continue;
  }
  try {
    const measured = await run(row);
    for (const step of measured.steps) print(formatStep(id, step));
    summaries.push(formatSummary(id, isPeer ? availability.version : build, measured));
    lines.push({ label, isPeer, index: ids.indexOf(id), steps: measured.steps });
  } catch (error) {
    process.exitCode = 1;
    addNote(`FAILED: ${error}`);
  }
}
print(formatHead("row", "CPU of a node", "capacity a second", "recovery", "applied in vain", "notes"));
for (const summary of summaries) print(summary);
if (values.out !== undefined) {
  writeFileSync(join(values.out, "overload.md"), printed);
  if (lines.length > 0) await writeChart(join(values.out, "overload"), lines);
}
