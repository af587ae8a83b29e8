/**
 * Measures the cost of usage events as they accumulate. bench/README.md describes the options and the columns.
 *
 *     node bench/scale/events.ts --events 1000000 --postgres
 */

import { appendFileSync, chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkOut, findCommit, installMissingPackages } from "../contenders/installed.ts";
import { leaderUrl, startRaftally } from "../contenders/raftally-cluster.ts";
import { CHECK_POLICY, Checks } from "../events/checks.ts";
import { EventCluster } from "../events/cluster.ts";
import { runEntries } from "../events/entries.ts";
import { runExpiry } from "../events/expire.ts";
import { runFaults } from "../events/faults.ts";
import { POLICY } from "../events/load.ts";
import { Phases } from "../events/phases.ts";
import { measurePostgres } from "../events/postgres.ts";
import { measureSteps } from "../events/steps.ts";
import { commitOf, doubtsOf, machineOf } from "../machine.ts";
import { numberText } from "../report/format.ts";
import type { StartContext } from "../types.ts";

const POSTGRES_EVENTS = 1_000_000;
const AMPLE = 1_000_000_000;

const { values } = parseArgs({
  options: {
    events: { type: "string", default: "1000000" },
    step: { type: "string", default: "250000" },
    minutes: { type: "string" },
    subjects: { type: "string", default: "10000" },
    connections: { type: "string", default: "4" },
    batch: { type: "string", default: "100" },
    nodes: { type: "string", default: "3" },
    "memory-mb": { type: "string" },
    commit: { type: "string" },
    out: { type: "string" },
    postgres: { type: "boolean" },
    faults: { type: "boolean" },
    "fault-rate": { type: "string" },
    entries: { type: "string" },
    expire: { type: "boolean" },
  },
});

function parseCount(name: keyof typeof values): number {
  const count = Number(values[name]);
  if (!Number.isSafeInteger(count) || count < 1) throw new Error(`--${name} must be a positive integer`);
  return count;
}

const plan = {
  events: parseCount("events"),
  step: parseCount("step"),
  untilMs: values.minutes === undefined ? Infinity : performance.now() + 60_000 * parseCount("minutes"),
  subjects: parseCount("subjects"),
  connections: parseCount("connections"),
  batch: parseCount("batch"),
  nodes: parseCount("nodes"),
};
const memory = values["memory-mb"] === undefined ? {} : { memoryMb: parseCount("memory-mb") };
const faultRate = values["fault-rate"] === undefined ? undefined : parseCount("fault-rate");
const commit = values.commit === undefined ? commitOf() : findCommit(values.commit);
if (commit === undefined) throw new Error(`this clone has no commit ${values.commit}`);

function print(line: string): void {
  process.stdout.write(`${line}\n`);
  if (values.out !== undefined) appendFileSync(values.out, `${line}\n`);
}

function printHeading(directory: string): void {
  const machine = machineOf(directory);
  const { cores, cpu, memoryGb, distribution, filesystem } = machine;
  print(`# Usage events\n\n\`${["node bench/scale/events.ts", ...process.argv.slice(2)].join(" ")}\`\n`);
  print(
    `${new Date().toISOString()}, ${cores} cores of ${cpu}, ${memoryGb} GB, ${distribution}, ${filesystem}, Node.js ${process.version}.`,
  );
  print([...doubtsOf(machine), ""].join("\n"));
}

function printRatio(name: string, rate: number | undefined, base: number | undefined): void {
  if (rate !== undefined && base !== undefined) print(`- ${name}: ${numberText(rate / base)}`);
}

function withSource(context: StartContext): StartContext {
  if (values.commit === undefined) return context;
  const source = join(context.directory, "source");
  checkOut(values.commit, source);
  installMissingPackages(source, context.directory);
  return { ...context, source };
}

function checkPeak(id: string, usedMb: number): void {
  if (memory.memoryMb === undefined || usedMb <= memory.memoryMb) return;
  print(`- FAILED: ${id} has used ${Math.ceil(usedMb)} of ${memory.memoryMb} MiB`);
  process.exitCode = 1;
}

async function measureRaftally(context: StartContext, postgresRates: readonly number[]): Promise<void> {
  const raftally = await startRaftally(context, plan.nodes, {
    launch: (id) => ({ flags: plan.nodes === 1 && id === "n1" ? ["--new-cluster"] : [] }),
  });
  const { cluster } = raftally;
  const system = new EventCluster(cluster, plan);
  await system.client.policies.put(POLICY, { max: AMPLE, per: "month" });
  await system.client.policies.put(CHECK_POLICY, { max: AMPLE, window: "1h" });
  const checks = new Checks([...new Set([await leaderUrl(raftally), ...cluster.urls])]);
  let hasThrown = false;
  try {
    print(`## Raftally ${commit}\n`);
    const rates = await measureSteps({ load: system.load, checks, read: () => system.read() }, plan, print);
    const index = Math.ceil(Math.min(plan.events, POSTGRES_EVENTS) / plan.step) - 1;
    printRatio(`rate of step ${index + 1} relative to PostgreSQL`, rates[index], postgresRates[index]);
    if (index + 1 < rates.length)
      printRatio(`rate of the last step relative to step ${index + 1}`, rates.at(-1), rates[index]);
    const phases = new Phases(system, checks, print, faultRate ?? (rates.at(-1) ?? 0) / 2);
    const restored = values.faults ? await runFaults(system, phases, context.directory) : undefined;
    await phases.run("usage report", () => system.verifyTotals());
    if (values.expire) await runExpiry(system, phases, plan.step);
    print(`- ${numberText(system.load.sent)} events in total, ${system.retries} retries`);
    if (phases.hasFailed || cluster.crashes.length > 0) process.exitCode = 1;
    for (const [id, usedMb] of system.peaksMb()) checkPeak(id, usedMb);
    if (restored === undefined || values.entries === undefined) return;
    await checks.stop();
    for (const { id } of cluster.nodes) if (cluster.isRunning(id)) await cluster.kill(id);
    checkPeak(restored.id, await runEntries(restored, parseCount("entries"), print));
    if (cluster.crashes.length > 0) process.exitCode = 1;
  } catch (error) {
    hasThrown = true;
    throw error;
  } finally {
    for (const crash of cluster.crashes) print(`- FAILED: ${crash}`);
    await checks.stop();
    await cluster.halt();
    for (const { id } of hasThrown || cluster.crashes.length > 0 ? cluster.nodes : [])
      process.stderr.write(
        `The log of ${id} ends:\n${readFileSync(cluster.log(id), "utf8").slice(-2_000)}\n`,
      );
  }
}

const directory = mkdtempSync(join(tmpdir(), "raftally-events-"));
// PostgreSQL may run as another user.
chmodSync(directory, 0o755);
process.on("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
if (values.out !== undefined) writeFileSync(values.out, "");
printHeading(directory);
const context = {
  directory,
  world: { fsyncMs: 0, rttMs: 0, ...memory },
  signal: new AbortController().signal,
};
const postgresPlan = { ...plan, events: Math.min(plan.events, POSTGRES_EVENTS) };
const postgresRates = values.postgres ? await measurePostgres(context, postgresPlan, print) : [];
await measureRaftally(withSource(context), postgresRates);
