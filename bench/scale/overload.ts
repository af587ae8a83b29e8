/**
 * Offers the same loads to systems with the same CPUs and the same durability. bench/README.md describes the rows and options.
 *
 *     node bench/scale/overload.ts --only http,redis --out DIR
 */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { checkOut, findCommit, installMissingPackages } from "../contenders/installed.ts";
import { commitOf, doubtsOf, machineOf } from "../machine.ts";
import { type Line, writeChart } from "../overload/chart.ts";
import { type MeasuredStep, measure, type Plan } from "../overload/measure.ts";
import { ROWS, type Row } from "../overload/systems.ts";
import { formatTable, summarize } from "../overload/table.ts";
import { compilerLack } from "../programs.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", multiple: true },
    rates: { type: "string", default: "500,3000,6000,12000,19000,500" },
    rounds: { type: "string", default: "3" },
    warmup: { type: "string", default: "15" },
    seconds: { type: "string", default: "5" },
    "node-cpus": { type: "string", default: "1" },
    "generator-cpus": { type: "string", default: "0" },
    metrics: { type: "boolean", default: false },
    commit: { type: "string" },
    source: { type: "string" },
    out: { type: "string" },
  },
});

const WORLD = { fsyncMs: 0, rttMs: 0 };

interface Series {
  readonly row: Row;
  readonly version: string;
  readonly rounds: (readonly MeasuredStep[])[];
}

let printed = "";

function print(paragraph: string): void {
  printed += `${printed && "\n"}${paragraph}\n`;
  process.stdout.write(`${paragraph}\n\n`);
}

function parseCount(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${option}: "${text}" is not a positive integer`);
  return Number(text);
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

async function runRound({ row, rounds }: Series, round: number): Promise<void> {
  const directory = mkdtempSync(join(root, row.id));
  const context = {
    directory,
    world: WORLD,
    signal: new AbortController().signal,
    ...(source && { source }),
  };
  try {
    const steps = await measure(row, context, plan);
    rounds.push(steps);
    const rates = steps.map(({ served }) => numberText(served / plan.seconds));
    process.stderr.write(`${round}/${roundCount} ${row.id}: served ${rates.join(" / ")}\n`);
  } catch (error) {
    process.exitCode = 1;
    print(`FAILED: ${row.label}, round ${round}: ${error}`);
  }
}

/** The chart ends at the highest rate, because later rates measure the recovery. */
function toLine({ row, rounds }: Series): Line {
  const served = summarize(rounds, "served", plan);
  const points = plan.rates
    .slice(0, plan.rates.indexOf(Math.max(...plan.rates)) + 1)
    .flatMap((offered, at) => (served[at] === undefined ? [] : [{ offered, served: served[at] }]));
  return { label: row.label, isPeer: row.isPeer, index: ROWS.indexOf(row), points };
}

const roundCount = parseCount("rounds", values.rounds);
const plan: Plan = {
  rates: values.rates.split(",").map((rate) => parseCount("rates", rate)),
  seconds: parseCount("seconds", values.seconds),
  warmupSeconds: parseCount("warmup", values.warmup),
  nodeCpus: values["node-cpus"],
  generatorCpus: values["generator-cpus"],
  readsMetrics: values.metrics,
};
const ids = ROWS.map(({ id }) => id);
const defaults = ROWS.filter(({ isOptional }) => !isOptional).map(({ id }) => id);
const selected = (values.only?.flatMap((list) => list.split(",")) ?? defaults).map((id) => {
  const row = ROWS[ids.indexOf(id)];
  if (row === undefined) throw new Error(`there is no row ${id}; choose from ${ids.join(", ")}`);
  return row;
});
const lack = compilerLack();
if (lack !== undefined) throw new Error(`the load needs ${lack}`);
if (values.out !== undefined) mkdirSync(values.out, { recursive: true });

const root = mkdtempSync(join(tmpdir(), "raftally-overload-"));
// The exit handlers of the imported modules have killed the servers before this one runs.
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const source = findSource(root);
const machine = machineOf(root);
const build = `Raftally ${values.commit ?? values.source ?? commitOf()}`;
print(
  `# Callers on a schedule\n\n\`${["node bench/scale/overload.ts", ...process.argv.slice(2)].join(" ")}\``,
);
print(
  [`${machine.cpu}, ${machine.cores} cores, Node.js ${process.version}.`, ...doubtsOf(machine)].join(" "),
);
const all: Series[] = [];
for (const row of new Set(selected)) {
  const availability = await row.probe(WORLD);
  if (availability.available)
    all.push({ row, version: row.isPeer ? availability.version : build, rounds: [] });
  else print(`Skipped ${row.label}: ${availability.reason}`);
}
for (let round = 1; round <= roundCount; round++) for (const series of all) await runRound(series, round);
const measured = all.filter(({ rounds }) => rounds.length > 0);
for (const { row, version, rounds } of measured) {
  print(
    `## ${row.label}\n\n${version}. Calls per second, as medians with their range. Rounds: ${rounds.length}.`,
  );
  print(formatTable(rounds, plan));
}
if (values.out !== undefined) {
  writeFileSync(join(values.out, "overload.md"), printed);
  if (measured.length > 0) await writeChart(join(values.out, "overload"), measured.map(toLine));
}
