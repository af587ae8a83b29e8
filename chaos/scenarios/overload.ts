/**
 * Slow nodes get more requests than they can serve. They must shed some, apply none of the shed requests, and recover by
 * themselves when the flood recedes. Signals slow the nodes down, because a cgroup would need root.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { FLOOD, Flood, type Route } from "../workload/flood.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const ROUTES: readonly Route[] = ["increment", "forwarded", "check", "redis"];
/** Each level raises the requests a second, and lowers the share of the time in which the nodes run. */
const RATE = { first: 50, growth: 1.35, max: 4_000 } as const;
const SHARE = { decline: 0.85, min: 0.1 } as const;
/** A pause is much shorter than an election timeout. */
const CYCLE_MS = 50;
/** The level rises each second until the node sheds, so that the flood fits the speed of the machine. */
const LEVEL_MAX = 30;
const RECEDED_LEVELS = 8;
const SHED_MIN = 200;
const SHEDDING_SECONDS = 2;
const RECOVERY_MS_MAX = 60_000;

function rateAt(level: number): number {
  return Math.round(Math.min(RATE.max, RATE.first * RATE.growth ** level));
}

/** Offers the rate of a level for a second, and slows the nodes down meanwhile. */
async function applyLevel(cluster: ProcessCluster, flood: Flood, level: number): Promise<void> {
  const pauseMs = CYCLE_MS * (1 - Math.max(SHARE.min, SHARE.decline ** Math.max(0, level)));
  const running = (): string[] => cluster.nodes.map(({ id }) => id).filter((id) => cluster.isRunning(id));
  const slow = async (): Promise<void> => {
    for (const untilMs = performance.now() + 1_000; pauseMs > 0 && performance.now() < untilMs;) {
      for (const id of running()) cluster.pause(id);
      await sleep(pauseMs);
      for (const id of running()) cluster.resume(id);
      await sleep(CYCLE_MS - pauseMs);
    }
  };
  await Promise.all([flood.offer(rateAt(level), 1), slow()]);
}

function sumSamples(metrics: string, name: string): number {
  const samples = [...metrics.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "gm"))];
  if (samples.length === 0) throw new Error(`a node has no metric ${name}`);
  return samples.reduce((sum, [, value]) => sum + Number(value), 0);
}

/** The sum of a metric over all nodes. */
async function readMetric({ urls }: ProcessCluster, name: string): Promise<number> {
  const read = async (url: string): Promise<number> => {
    const response = await fetch(`${url}/metrics`, { signal: AbortSignal.timeout(RECOVERY_MS_MAX) });
    return sumSamples(await response.text(), name);
  };
  return (await Promise.all(urls.map(read))).reduce((sum, value) => sum + value, 0);
}

/** Continues the flood until an operator has read these paths of the flooded node through another member. */
async function readDuringFlood(
  cluster: ProcessCluster,
  flood: Flood,
  level: number,
  paths: readonly string[],
): Promise<string[]> {
  const { id } = flood.node;
  const url = cluster.nodes.find((node) => node.id !== id)?.url;
  const read = async (path: string): Promise<string> => {
    const response = await fetch(`${url}${path}?node=${id}`, {
      signal: AbortSignal.timeout(RECOVERY_MS_MAX),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path} of the flooded node responded with ${text}`);
    return text;
  };
  let isReading = true;
  const reading = Promise.all(paths.map(read)).finally(() => {
    isReading = false;
  });
  const flooding = async (): Promise<void> => {
    while (isReading) await applyLevel(cluster, flood, level);
  };
  return (await Promise.all([reading, flooding()]))[0];
}

/** Returns the highest level. */
async function raiseUntilShed(cluster: ProcessCluster, flood: Flood): Promise<number> {
  let level = 0;
  while (level < LEVEL_MAX && flood.count("shed") < SHED_MIN) {
    const [metrics = ""] = await readDuringFlood(cluster, flood, ++level, ["/metrics"]);
    // An earlier burst would be served in large batches, and the node would fit its limit to them.
    if (sumSamples(metrics, "raftally_shedding") === 0) continue;
    const applied = applyLevel(cluster, flood, level);
    // The nodes are paused now. Otherwise they would serve the burst as fast as it is sent.
    flood.burst();
    await applied;
  }
  for (let second = 0; second < SHEDDING_SECONDS; second++) await applyLevel(cluster, flood, level);
  return level;
}

/** Waits until the requests of a whole second are served, and no node sheds. */
async function awaitRecovery(cluster: ProcessCluster, flood: Flood, level: number): Promise<void> {
  const countUnserved = (): number => flood.count("shed") + flood.count("unknown");
  const untilMs = performance.now() + RECOVERY_MS_MAX;
  // Otherwise the nodes would have an idle time as long as the pool's timeout.
  while (flood.hasPendingBurst) await applyLevel(cluster, flood, level);
  while (performance.now() < untilMs) {
    await flood.drain();
    const before = countUnserved();
    await applyLevel(cluster, flood, level);
    await flood.drain();
    if (countUnserved() === before && (await readMetric(cluster, "raftally_shedding")) === 0) return;
  }
  throw new Error(
    `the nodes did not recover within ${RECOVERY_MS_MAX} ms at ${rateAt(level)} requests a second`,
  );
}

async function overload(
  { cluster, harness: { faults, load, log } }: ScenarioContext,
  route: Route,
): Promise<void> {
  await waitForWrites(load, 200);
  const leader = await cluster.leader();
  const id = cluster.nodes.find((node) => (node.id === leader) !== (route === "forwarded"))?.id ?? leader;
  const flood = new Flood(route, cluster.node(id));
  const shedBefore = await readMetric(cluster, "raftally_shed_requests_total");
  const fault = faults.begin("overload", [id], { detail: route });
  try {
    // This opens the pool's connections.
    flood.burst();
    await flood.drain();
    const level = await raiseUntilShed(cluster, flood);
    await readDuringFlood(cluster, flood, level, ["/v1/cluster", "/metrics"]);
    const receded = Math.floor(Math.min(level / 2, level - RECEDED_LEVELS));
    const recededMs = performance.now();
    await awaitRecovery(cluster, flood, receded);
    const seconds = ((performance.now() - recededMs) / 1_000).toFixed(1);
    log(`${route}: recovered within ${seconds} s at ${rateAt(receded)} requests a second`);
  } finally {
    flood.close();
  }
  const reported = (await readMetric(cluster, "raftally_shed_requests_total")) - shedBefore;
  const shed = flood.count("shed");
  fault.end({
    effective: Math.min(shed, reported) >= SHED_MIN,
    detail: `${route}: ${flood.count("served")} served, ${shed} shed, ${flood.count("unknown")} unknown`,
  });
  for (const node of cluster.nodes) await flood.verify(cluster.clientOf(node.id));
}

async function overloadEachRoute(context: ScenarioContext): Promise<void> {
  await context.cluster.client().policies.put(FLOOD, { max: 10, window: "1d" });
  for (const route of ROUTES) await overload(context, route);
  await waitForWrites(context.harness.load, 300);
}

export const OVERLOAD_SCENARIO: Scenario = {
  name: "overload",
  about:
    "floods slowed nodes with increments, forwarded writes, checks and INCR until they shed; they must recover",
  requiredFaults: { overload: ROUTES.length },
  ...onNodes(overloadEachRoute),
};
