/** Reads how much of the due work each node has left. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../../chaos/index.ts";
import { NodeClient, type RaftallyClient } from "../../src/client/index.ts";
import { CHECK_SUBJECTS } from "../events/checks.ts";
import { scrape } from "../rows/metrics.ts";
import { droppingKey, HOLD_PREFIX, OLD_PLAN, SHARED_COUNTERS } from "./rows.ts";

export async function hasHolds(client: RaftallyClient): Promise<boolean> {
  const { counters } = await client.list({
    prefix: HOLD_PREFIX,
    limit: SHARED_COUNTERS,
    consistency: "stale",
  });
  return counters.some(({ value }) => value > 0n);
}

/** True until a node has dropped the events of the data set `dropped`, and has removed their rows. */
export async function hasEventRows(client: RaftallyClient, url: string): Promise<boolean> {
  const { dropped } = await client.events(droppingKey(0), { limit: 0, consistency: "stale" });
  return dropped === undefined || (await hasWork(client, url));
}

/** Also true before the deadline, so a node that has not reached it yet does not count as done. */
export async function hasWork(client: RaftallyClient, url: string): Promise<boolean> {
  const { ends = Number.POSITIVE_INFINITY } = (await new NodeClient(url).status({ timeoutMs: 5_000 })).status;
  if (ends > CHECK_SUBJECTS.length) return true;
  if (((await client.plans.get(OLD_PLAN))?.subjects ?? 0) > 0) return true;
  // Releases before 0.7.0 lack the metric.
  return ((await scrape(url)).get("raftally_backlog_age_seconds") ?? 0) > 0;
}

/** Returns the Unix ms at which `isLeft` was false at the last node, or infinity if `until` has passed first. */
export async function waitUntilGone(
  cluster: ProcessCluster,
  isLeft: typeof hasWork,
  { pollMs, until }: { readonly pollMs: number; readonly until: number },
): Promise<number> {
  const times = cluster.nodes.map(async ({ id, url }) => {
    const client = cluster.clientOf(id, { timeoutMs: 5_000 });
    for (; Date.now() < until && cluster.crashes.length === 0; await sleep(pollMs))
      if (!(await isLeft(client, url).catch(() => true))) return Date.now();
    return Number.POSITIVE_INFINITY;
  });
  return Math.max(...(await Promise.all(times)));
}
