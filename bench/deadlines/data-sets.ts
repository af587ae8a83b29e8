/** Loads each data set once, and starts clusters on copies of it. */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ProcessCluster } from "../../chaos/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { sourceOf } from "../contenders/installed.ts";
import { startRaftally } from "../contenders/raftally-cluster.ts";
import { poll, TIMEOUT_MS } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";
import { NodeClock } from "./clock.ts";
import { fillLoggedEvents } from "./logged-events.ts";
import {
  DEADLINE,
  type Fill,
  fillCounters,
  fillDropping,
  fillHolds,
  fillOnce,
  fillPlans,
  fillProbe,
  fillQuotas,
} from "./rows.ts";

export type DataSet = "counters" | "holds" | "plans" | "once" | "quotas" | "dropped" | "all";

const CONTENTS: Readonly<Record<DataSet, readonly Fill[]>> = {
  counters: [fillCounters],
  holds: [fillHolds],
  plans: [fillPlans],
  once: [fillOnce],
  quotas: [fillQuotas],
  dropped: [fillDropping],
  all: [fillQuotas, fillCounters, fillHolds, fillPlans, fillOnce],
};

const CLUSTER_ID = "deadlines";
const HOUR_MS = 3_600_000;

export interface Setup {
  /** The directory of the running nodes. */
  readonly scratch: string;
  /** The directory of this build's data sets. */
  readonly kept: string;
  readonly source: string | undefined;
  readonly scale: number;
  readonly nodes: number;
}

/** Waits until all nodes are voters at their current addresses, and have applied all committed entries. */
async function settle(cluster: ProcessCluster): Promise<void> {
  await poll("the cluster to settle", async () => {
    if (cluster.crashes.length > 0) throw new Error(cluster.crashes.join("; "));
    const views = await cluster.views();
    const commit = Math.max(...views.map((view) => view.commit));
    if (views.filter(({ applied }) => applied === commit).length < cluster.nodes.length) return undefined;
    const { members = [] } =
      (await cluster
        .client()
        .members()
        .catch(() => undefined)) ?? {};
    const voters = members.filter(({ id, role, peer }) => role === "voter" && peer === cluster.node(id).peer);
    return voters.length === cluster.nodes.length || undefined;
  });
}

/** Runs `use` on a copy of the data directories in `data`, or on a new cluster, on the day before the deadline. */
export async function withCluster<Result>(
  { scratch, source, nodes }: Setup,
  data: string | undefined,
  use: (cluster: ProcessCluster, clock: NodeClock) => Promise<Result>,
): Promise<Result> {
  const directory = mkdtempSync(join(scratch, "cluster-"));
  if (data !== undefined) cpSync(data, directory, { recursive: true });
  // Otherwise the nodes' first syncs would have to write the copy.
  execFileSync("sync");
  const clock = new NodeClock(directory, DEADLINE - (data === undefined ? 12 : 1) * HOUR_MS);
  const world = { fsyncMs: 0, rttMs: 0 };
  const context = { directory, world, signal: new AbortController().signal, ...(source && { source }) };
  const { cluster } = await startRaftally(context, nodes, {
    clusterId: CLUSTER_ID,
    launch: (id) => ({
      ...clock.launch(sourceOf(context)),
      flags: data === undefined && id === "n1" ? ["--new-cluster"] : [],
    }),
  });
  try {
    await settle(cluster);
    return await use(cluster, clock);
  } finally {
    await cluster.kill(...cluster.nodes.map(({ id }) => id));
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

/** A node takes a new snapshot before it responds to the request for a backup. */
export async function takeSnapshot(url: string): Promise<void> {
  await (await new NodeClient(url).backup({ timeoutMs: TIMEOUT_MS })).cancel();
}

/**
 * Returns the directory of a data set, and creates it if necessary. One node loads the rows, and the others join
 * afterwards, because a snapshot costs them less than the log.
 */
export async function prepare(setup: Setup, name: DataSet): Promise<string> {
  const { kept, scale, nodes } = setup;
  const target = join(kept, `${name}-scale-${scale}-nodes-${nodes}`);
  if (existsSync(target)) return target;
  const beganMs = performance.now();
  await withCluster({ ...setup, nodes: 1 }, undefined, async (cluster) => {
    const { url } = cluster.node("n1");
    for (const fill of [fillProbe, ...CONTENTS[name]]) await fill(url, scale);
    await takeSnapshot(url);
    // A large snapshot can take longer than `addNode` waits, and `settle` notices a node that has exited.
    await Promise.allSettled(Array.from({ length: nodes - 1 }, (_, at) => cluster.addNode(`n${at + 2}`)));
    await settle(cluster);
    await Promise.all(cluster.nodes.map(({ id }) => cluster.terminate(id)));
    mkdirSync(kept, { recursive: true });
    const partial = mkdtempSync(`${target}-partial-`);
    for (const { id } of cluster.nodes) cpSync(cluster.data(id), join(partial, id), { recursive: true });
    const directories = cluster.nodes.map(({ id }) => join(partial, id));
    if (name === "dropped") fillLoggedEvents(directories, CLUSTER_ID, scale);
    renameSync(partial, target);
  });
  process.stderr.write(`prepared ${target} in ${numberText((performance.now() - beganMs) / 1_000)} s\n`);
  return target;
}
