/**
 * Measures the latency of unrelated checks while many rows fall due at once. bench/README.md lists the cases and options.
 *
 *     node bench/scale/deadlines.ts --data .build/deadlines counters holds
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ProcessCluster } from "../../chaos/index.ts";
import { checkOut, findCommit, installMissingPackages } from "../contenders/installed.ts";
import { CASES, type Case, type Timeline } from "../deadlines/cases.ts";
import type { NodeClock } from "../deadlines/clock.ts";
import { prepare, type Setup, withCluster } from "../deadlines/data-sets.ts";
import { waitForIdleDisk } from "../deadlines/idle-disk.ts";
import { type CheckResult, Checks, formatLatencies } from "../events/checks.ts";
import { numberText } from "../report/format.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    scale: { type: "string", default: "1" },
    nodes: { type: "string", default: "3" },
    seconds: { type: "string", default: "600" },
    tail: { type: "string", default: "11" },
    "no-probe": { type: "boolean" },
    prepare: { type: "boolean" },
    data: { type: "string" },
    commit: { type: "string" },
    source: { type: "string" },
  },
});

const PROBE = { intervalMs: 10, timeoutMs: 5_000 };
const WARM_UP_MS = 2_000;
/** The middleware fails open after this time. */
const WAIT_MS_MAX = 250;
const RELEASE_MS_MAX = 20_000;

interface Measured extends Timeline {
  readonly checks: readonly CheckResult[];
  readonly elections: number;
}

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

async function measure({ fill, run }: Case, cluster: ProcessCluster, clock: NodeClock): Promise<Measured> {
  const leaderUrl = cluster.node(await cluster.leader()).url;
  const readTerm = async (): Promise<number> => Math.max(...(await cluster.views()).map(({ term }) => term));
  await fill?.(leaderUrl, Number(values.scale));
  const awaitDisk = async (): Promise<void> => (values["no-probe"] ? undefined : waitForIdleDisk(root));
  await awaitDisk();
  const probe = values["no-probe"] ? undefined : new Checks(cluster.urls, undefined, PROBE);
  try {
    await probe?.collect();
    if (probe !== undefined) await sleep(WARM_UP_MS);
    await probe?.collect();
    const term = await readTerm();
    let checks: readonly CheckResult[] = [];
    const setProbe = async (state: "continue" | "pause"): Promise<void> => {
      checks = checks.concat((await probe?.collect(state)) ?? []);
    };
    const timeline = await run({
      cluster,
      clock,
      leaderUrl,
      setProbe,
      awaitDisk,
      timeoutMs: 1_000 * Number(values.seconds),
    });
    if (probe !== undefined) await sleep(1_000 * Number(values.tail));
    await setProbe("pause");
    if (cluster.crashes.length > 0) throw new Error(cluster.crashes.join("; "));
    return { ...timeline, checks, elections: (await readTerm()) - term };
  } finally {
    await probe?.stop();
  }
}

/** One stall delays many checks, so this skips the checks within a second of a longer wait. */
function formatLongest({ checks, instant }: Measured): string {
  const longest: CheckResult[] = [];
  for (const check of checks.toSorted((a, b) => b.ms - a.ms))
    if (longest.length < 3 && longest.every(({ dueAt }) => Math.abs(dueAt - check.dueAt) > 1_000))
      longest.push(check);
  return longest
    .map(({ ms, dueAt }) => `${numberText(ms)} ms at ${((dueAt - instant) / 1_000).toFixed(1)} s`)
    .join(", ");
}

function report(name: string, measured: Measured): void {
  const { checks, instant, released, done, note, elections } = measured;
  const failed = checks.filter(({ isAllowed }) => !isAllowed).length;
  const slow = checks.filter(({ ms }) => ms >= WAIT_MS_MAX).length;
  const isMet =
    failed + slow === 0 && Number.isFinite(done) && (released ?? instant) - instant <= RELEASE_MS_MAX;
  if (!isMet) process.exitCode = 1;
  const latencies = (isAfter: boolean): string =>
    checks.length === 0
      ? ""
      : formatLatencies(checks.filter(({ dueAt, ms }) => dueAt + ms >= instant === isAfter));
  const since = (time: number): string =>
    Number.isFinite(time) ? `${((time - instant) / 1_000).toFixed(1)} s` : `over ${values.seconds} s`;
  print(
    name,
    [checks.length, failed, slow].map(numberText).join(" / "),
    latencies(false),
    latencies(true),
    formatLongest(measured),
    released === undefined ? "" : since(released),
    since(done),
    [isMet ? "ok" : "FAILED", note, elections > 0 && `term +${elections}`].filter(Boolean).join("; "),
  );
}

function createSetup(scratch: string): Setup {
  let source = values.source && resolve(values.source);
  let build = source === undefined ? "tree" : `source-${basename(source)}`;
  if (values.commit !== undefined) {
    const commit = findCommit(values.commit);
    if (commit === undefined) throw new Error(`this clone has no commit ${values.commit}`);
    [source, build] = [join(scratch, "source"), commit];
    checkOut(commit, source);
    installMissingPackages(source, scratch);
  }
  const kept = resolve(values.data ?? scratch, build);
  return { scratch, kept, source, scale: Number(values.scale), nodes: Number(values.nodes) };
}

for (const option of ["scale", "nodes", "seconds", "tail"] as const)
  if (!(Number(values[option]) > 0)) throw new Error(`--${option} must be a positive number`);
const selected = (positionals.length > 0 ? positionals : Object.keys(CASES)).map((name) => {
  const found = CASES[name];
  if (found === undefined)
    throw new Error(`there is no case ${name}; choose from ${Object.keys(CASES).join(", ")}`);
  return { name, ...found };
});
const root = mkdtempSync(join(tmpdir(), "raftally-deadlines-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const setup = createSetup(root);
if (!values.prepare) {
  print(
    "case",
    `checks / failed / over ${WAIT_MS_MAX} ms`,
    "before: p50 / p99 / max ms",
    "after",
    "longest waits",
    "holds released",
    "done",
    "result",
  );
  print("---", "---:", "---:", "---:", "---", "---:", "---:", "---");
}
for (const one of selected) {
  try {
    const data = await prepare(setup, one.data);
    if (!values.prepare)
      report(one.name, await withCluster(setup, data, (cluster, clock) => measure(one, cluster, clock)));
  } catch (error) {
    process.exitCode = 1;
    print(one.name, "", "", "", "", "", "", `FAILED: ${error}`);
  }
}
