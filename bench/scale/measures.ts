/**
 * Compares the CPU time of distinct IDs and readings with that of ordinary events. Three nodes of the working tree, one for each
 * measure, take turns at the same calls.
 *
 *     node bench/scale/measures.ts
 */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SUBJECTS } from "../application/job.ts";
import { type CallName, type Measure, MeteredNode, type Subjects } from "../pairs/metered-node.ts";
import { THREAD_COLUMNS } from "../pairs/side.ts";
import { compareSlices, formatComparison, SLICE_MS, type Slice, subtractCosts } from "../pairs/slices.ts";

const { values } = parseArgs({
  options: {
    ids: { type: "string", default: "1000000" },
    seconds: { type: "string", default: "9" },
  },
});

const MEASURED_SLICES = Math.ceil((Number(values.seconds) * 1_000) / SLICE_MS);
const WARMUP_SLICES = Math.ceil(MEASURED_SLICES / 3);
const NEW_ID_CALLS = ["lists", "usage", "limit"] as const;

const MANY: Subjects = { first: 1, count: SUBJECTS };
const ONE: Subjects = { first: 0, count: 1 };

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());

const print = (cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

/**
 * Returns a slice for each of the `others`. A node's time runs through the turns of all nodes, so it includes the work that follows
 * a response, such as a flush.
 */
async function runSlice(
  sum: MeteredNode,
  others: readonly MeteredNode[],
  name: CallName,
  subjects: Subjects,
): Promise<Slice[]> {
  const sumBefore = sum.cpuTimes();
  const started = others.map((node) => ({ node, before: node.cpuTimes() }));
  let operations = 0;
  for (const endMs = performance.now() + SLICE_MS; performance.now() < endMs;) {
    interrupted.signal.throwIfAborted();
    // A sum has no known IDs, so their checks are compared with those of new events.
    operations += await sum.runRound(name === "known" ? "limit" : name, subjects);
    for (const node of others) await node.runRound(name, subjects);
  }
  const sumCosts = subtractCosts(sum.cpuTimes(), sumBefore);
  return started.map(({ node, before }) => ({
    operations,
    costs: [sumCosts, subtractCosts(node.cpuTimes(), before)],
  }));
}

/** Prints a row for each of the `others`. */
async function compare(
  sum: MeteredNode,
  others: readonly MeteredNode[],
  name: CallName,
  subjects: Subjects,
): Promise<void> {
  const measured: Slice[][] = [];
  for (let number = -WARMUP_SLICES; number < MEASURED_SLICES; number++) {
    const slices = await runSlice(sum, others, name, subjects);
    if (number >= 0) measured.push(slices);
  }
  for (const [at, node] of others.entries()) {
    const own = measured.flatMap((slices) => slices[at] ?? []);
    const sizes = [subjects.count, node.sent(subjects)].map((size) => size.toLocaleString("en"));
    const costs = THREAD_COLUMNS.map((column) => formatComparison(compareSlices(own, column)));
    print([node.measure, name, ...sizes, ...costs]);
  }
}

async function fill(node: MeteredNode): Promise<void> {
  while (node.sent(ONE) < Number(values.ids)) {
    interrupted.signal.throwIfAborted();
    await node.runRound("lists", ONE);
  }
}

const root = mkdtempSync(join(tmpdir(), "raftally-measures-"));
const nodes: MeteredNode[] = [];

async function start(measure: Measure): Promise<MeteredNode> {
  const directory = join(root, measure);
  mkdirSync(directory);
  const context = { directory, world: { fsyncMs: 0, rttMs: 0 }, signal: interrupted.signal };
  const node = await MeteredNode.start(context, measure);
  nodes.push(node);
  return node;
}

try {
  const sum = await start("sum");
  const distinct = await start("distinct");
  const peak = await start("peak");
  const titles = ["sum →", "call", "subjects", "IDs", ...THREAD_COLUMNS];
  print(titles);
  print(titles.map(() => "---"));
  for (const name of NEW_ID_CALLS) await compare(sum, [distinct, peak], name, MANY);
  await Promise.all(nodes.map(fill));
  for (const name of NEW_ID_CALLS) await compare(sum, [distinct, peak], name, ONE);
  // These come last, because afterwards the nodes have different numbers of events, and merge their indexes at different times.
  for (const subjects of [MANY, ONE]) await compare(sum, [distinct], "known", subjects);
  for (const node of nodes) await node.checkCount();
} finally {
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
