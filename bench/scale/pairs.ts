/**
 * Compares the CPU time of the working tree with that of a commit. Both do the same work at the same time, so that a change of a
 * few percent shows even on a noisy machine.
 *
 *     node bench/scale/pairs.ts --baseline a6e4d072 limit usage
 *     node bench/scale/pairs.ts --baseline a6e4d072 --control limit
 *     node bench/scale/pairs.ts --baseline a6e4d072 --replay lists
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { type IncrementKind, KINDS } from "../apply/entries.ts";
import { checkOut, installMissingPackages } from "../contenders/installed.ts";
import { LOADS, type LoadName } from "../pairs/loads.ts";
import { loadNodes } from "../pairs/nodes.ts";
import { REPLAY_COLUMNS, replay } from "../pairs/replay.ts";
import { NODE_COLUMNS } from "../pairs/side.ts";
import { compareSlices, formatComparison, type Pair, type Slice, swap } from "../pairs/slices.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    baseline: { type: "string", default: "HEAD" },
    control: { type: "boolean", default: false },
    seconds: { type: "string", default: "15" },
    replay: { type: "boolean", default: false },
    slices: { type: "string", default: "20" },
    follower: { type: "boolean", default: false },
  },
});

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const known = Object.keys(values.replay ? KINDS : LOADS);
const unknown = positionals.find((name) => !known.includes(name));
if (unknown !== undefined) throw new Error(`${unknown} is not one of ${known.join(", ")}`);

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());

const root = mkdtempSync(join(tmpdir(), "raftally-pairs-"));

async function measure(name: string, sources: Pair<string>): Promise<Slice[]> {
  const directory = mkdtempSync(join(root, `${name}-`));
  const shared = { sources, directory, signal: interrupted.signal };
  const slices = values.replay
    ? await replay({
        ...shared,
        kind: name as IncrementKind,
        slices: Number(values.slices),
        isFollower: values.follower,
      })
    : await loadNodes({ ...shared, name: name as LoadName, seconds: Number(values.seconds) });
  rmSync(directory, { recursive: true });
  return slices;
}

/** A process keeps the luck of its start, such as its memory layout, so new nodes run a second time in the opposite order. */
async function measureBothWays(name: string, sources: Pair<string>): Promise<Slice[]> {
  const straight = await measure(name, sources);
  const swapped = values.replay ? [] : await measure(name, swap(sources));
  return [...straight, ...swapped.map((slice) => ({ ...slice, costs: swap(slice.costs) }))];
}

const print = (cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

try {
  const baseline = join(root, "baseline");
  checkOut(values.baseline, baseline);
  installMissingPackages(baseline, root);
  const columns: readonly string[] = values.replay ? REPLAY_COLUMNS : NODE_COLUMNS;
  print([`${values.baseline} → ${values.control ? values.baseline : "working tree"}`, ...columns]);
  print(["---", ...columns.map(() => "---")]);
  for (const name of positionals.length > 0 ? positionals : known) {
    const slices = await measureBothWays(name, [baseline, values.control ? baseline : ROOT]);
    print([name, ...columns.map((column) => formatComparison(compareSlices(slices, column)))]);
  }
} finally {
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
