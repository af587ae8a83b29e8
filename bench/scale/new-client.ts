/**
 * Counts the connections and the slow calls of a client that has just started, or whose leader has just moved.
 *
 *     node bench/scale/new-client.ts --baseline b2f1440d
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Child, output } from "../child.ts";
import { checkOut } from "../contenders/installed.ts";
import { startRaftally } from "../contenders/raftally-cluster.ts";
import type { Result, Settings } from "../new-client/application.ts";
import { numberText } from "../report/format.ts";
import { median } from "../rows/numbers.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    python: { type: "string" },
    starts: { type: "string", default: "5" },
    rate: { type: "string", default: "3000" },
    "python-rate": { type: "string", default: "500" },
    only: { type: "string", default: "" },
  },
});

const TREE = join(import.meta.dirname, "../..");
const APPLICATION = join(import.meta.dirname, "../new-client/application");
const DURATION_MS = 2_000;
const SLOW_MS = 250;
const FIGURES = ["connections", "calls", "slow", "slowestMs"] as const;

interface Situation {
  readonly name: string;
  readonly load: string;
  readonly busyProcesses?: number;
  /** The interpreter, if the application is written in Python. */
  readonly python?: string;
}

const { python } = values;
const PYTHON_LOADS = ["checks", "warm checks", "middleware", "warm middleware"];
const SITUATIONS: readonly Situation[] = [
  { name: "a new client's increments", load: "increments" },
  { name: "a new client's checks", load: "checks" },
  { name: "its checks, beside two busy processes", load: "checks", busyProcesses: 2 },
  { name: "a handover under 500 callers", load: "handover" },
  ...(python === undefined ? [] : PYTHON_LOADS.map((load) => ({ name: `Python: ${load}`, load, python }))),
];

const print = (...cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

const root = mkdtempSync(join(tmpdir(), "raftally-new-client-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const builds = [{ name: "working tree", source: TREE }];
if (values.baseline !== undefined) {
  checkOut(values.baseline, join(root, "baseline"));
  builds.unshift({ name: values.baseline, source: join(root, "baseline") });
}
const context = { directory: root, world: { fsyncMs: 0, rttMs: 0 }, signal: new AbortController().signal };
const { cluster } = await startRaftally(context, 3);

async function start(
  { load, busyProcesses = 0, python }: Omit<Situation, "name">,
  source: string,
): Promise<Result> {
  const leader = await cluster.leader();
  const nodes = cluster.nodes.toSorted((a, b) => Number(a.id === leader) - Number(b.id === leader));
  const urls = nodes.map(({ url }) => url);
  const rate = Number(python === undefined ? values.rate : values["python-rate"]);
  const settings = JSON.stringify({
    source,
    urls,
    load,
    rate,
    durationMs: DURATION_MS,
    slowMs: SLOW_MS,
  } satisfies Settings);
  const busy = Array.from({ length: busyProcesses }, () => new Child(process.execPath, ["-e", "for (;;);"]));
  const args = python === undefined ? [`${APPLICATION}.ts`] : ["-B", `${APPLICATION}.py`];
  const env = { PYTHONPATH: join(source, "clients/python/src") };
  try {
    return JSON.parse(await output(python ?? process.execPath, [...args, settings], { env })) as Result;
  } finally {
    await Promise.all(busy.map((child) => child.stop()));
  }
}

try {
  await cluster.client().policies.put("api", { max: 1_000_000_000, window: "1h" });
  // A node is slow in its first seconds as the leader, until its code is compiled.
  for (const { id } of cluster.nodes) {
    if ((await cluster.leader()) !== id) await cluster.client().transfer(id);
    for (const load of ["increments", "checks"]) await start({ load }, TREE);
  }
  print("situation", "client", "connections", "calls", `over ${SLOW_MS} ms`, "slowest, ms");
  print("---", "---", ...FIGURES.map(() => "---:"));
  for (const situation of SITUATIONS.filter(({ name }) => new RegExp(values.only).test(name))) {
    const runs = builds
      .filter(({ source }) => situation.python === undefined || source === TREE)
      .map((build) => ({ ...build, results: [] as Result[] }));
    for (let round = 0; round < Number(values.starts); round++)
      for (const { source, results } of runs) results.push(await start(situation, source));
    for (const { name, results } of runs)
      print(
        situation.name,
        name,
        ...FIGURES.map((figure) => numberText(median(results.map((one) => one[figure])))),
      );
  }
} finally {
  await cluster.stop();
}
