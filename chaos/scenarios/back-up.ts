/** Takes backups under load. Each backup must contain every write acknowledged before it began, and must restore. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import type { Harness } from "./scenario.ts";

/** Takes a backup at each node in turn, restores it as a new cluster, and compares a backup of that cluster with it. */
export async function backUp(
  cluster: ProcessCluster,
  { load, faults, timeline, log }: Harness,
): Promise<void> {
  for (const { id, url } of cluster.nodes) {
    await sleep(500);
    const file = join(cluster.directory, `${id}.backup`);
    load.lap();
    timeline.beginStep(`back up ${id}`);
    const fault = faults.begin("back-up", [id]);
    const before = load.copyTotals();
    const began = performance.now();
    const taken = digestOf(await cluster.run("backup", file, "--url", url));
    const seconds = ((performance.now() - began) / 1_000).toFixed(1);
    const stall = Math.round(load.lap());
    const after = load.copyTotals();
    const fresh = `r-${id}`;
    const clusterId = `${fresh}-restored`;
    const data = join(cluster.directory, `${fresh}-data`);
    // The copy has no operator, and a pause would change its digest.
    await cluster.run("restore", file, "--data", data, "--id", fresh, "--cluster-id", clusterId, "--resume");
    const restored = await cluster.startForeignNode(fresh, clusterId, data);
    const client = cluster.clientOf(fresh);
    const again = join(cluster.directory, `${fresh}.backup`);
    const digest = digestOf(await cluster.run("backup", again, "--url", restored.url));
    if (digest !== taken) throw new Error(`the backup of ${id} has digest ${taken}, and restored ${digest}`);
    for (const [key, { acknowledged }] of before) {
      const value = Number((await client.get(key))?.value ?? 0n);
      const most = after.get(key)?.sent ?? 0;
      if (value < acknowledged || value > most) {
        throw new Error(`${key} is ${value} in the backup of ${id}, and not ${acknowledged} to ${most}`);
      }
    }
    await cluster.kill(fresh);
    fault.end({ effective: true, detail: `digest ${digest}` });
    log(
      `backup of ${id}: ${seconds} s, longest outage ${stall} ms; restored with the same digest, ${digest}`,
    );
  }
}

function digestOf(printed: unknown): number {
  if (typeof printed === "object" && printed !== null && "digest" in printed) return Number(printed.digest);
  throw new Error(`raftally backup printed no digest: ${JSON.stringify(printed)}`);
}
