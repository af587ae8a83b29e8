/** Restarts, replaces and restores nodes that hold many events. */

import { statSync } from "node:fs";
import { join } from "node:path";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { output } from "../child.ts";
import { numberText } from "../report/format.ts";
import { sampleOf, scrape } from "../rows/metrics.ts";
import { type EventCluster, PATIENT, poll, TIMEOUT_MS } from "./cluster.ts";
import type { LoneNode } from "./entries.ts";
import { AT, POLICY, type UsageEvent } from "./load.ts";
import type { Phases } from "./phases.ts";

const SAMPLE = 10_000;
const BATCH = 100;
const FRESH = "fresh";
const RESTORED = "restored";

/** Keeps waiting for a running node after `starting` has timed out. */
async function waitUntilReady(
  cluster: ProcessCluster,
  id: string,
  starting: Promise<unknown>,
): Promise<void> {
  await starting.catch(() => undefined);
  await poll(`${id} to be ready`, async () => {
    try {
      await cluster.ready(id);
      return true;
    } catch (error) {
      if (!cluster.isRunning(id)) throw error;
      return undefined;
    }
  });
}

async function catchUp(system: EventCluster, id: string): Promise<void> {
  const read = async (node: string, name: string): Promise<number> =>
    sampleOf(await scrape(system.cluster.node(node).url), name);
  const committed = await read(await system.leader(), "raftally_raft_commit_index");
  await poll(
    `${id} to catch up`,
    async () => (await read(id, "raftally_raft_applied_index")) >= committed || undefined,
  );
}

async function restart(system: EventCluster): Promise<string> {
  const { cluster } = system;
  const id = await system.leader();
  await cluster.kill(id);
  await waitUntilReady(cluster, id, cluster.startNode(id));
  await catchUp(system, id);
  return `${id} has caught up`;
}

async function replace(system: EventCluster): Promise<string> {
  const { cluster } = system;
  const leader = await system.leader();
  const followers = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
  const old = followers.find((id) => !cluster.isRunning(id)) ?? followers[0] ?? leader;
  // A smaller cluster needs the old node for its majority.
  if (cluster.nodes.length >= 3) await cluster.kill(old);
  await waitUntilReady(cluster, FRESH, cluster.addNode(FRESH, "learner"));
  await poll(`${FRESH} to become a voter`, async () => {
    await catchUp(system, FRESH);
    return await system.client.replaceMember(old, FRESH).catch((error: { readonly code?: string }) => {
      if (error.code !== "NOT_CAUGHT_UP") throw error;
      return undefined;
    });
  });
  await cluster.waitForRemoval(old);
  return `an empty node has replaced ${old}`;
}

async function redeliver(client: RaftallyClient, events: readonly UsageEvent[]): Promise<string> {
  for (let first = 0; first < events.length; first += BATCH) {
    const batch = events.slice(first, first + BATCH).map((event) => ({ ...event, policy: POLICY, at: AT }));
    const results = await client.usage.record(batch);
    for (const [index, { event, subject }] of batch.entries()) {
      const status = results[index]?.status;
      if (status !== "duplicate") throw new Error(`event ${event} of ${subject} is ${status}`);
    }
  }
  return `all ${numberText(events.length)} are duplicates`;
}

/**
 * @param directory the directory in which `startRaftally` has installed the program
 * @returns the restored node, which is stopped
 */
export async function runFaults(system: EventCluster, phases: Phases, directory: string): Promise<LoneNode> {
  const { cluster, load } = system;
  const raftally = (...args: readonly string[]): Promise<string> =>
    output(process.execPath, [join(directory, "program/bin/raftally.js"), ...args], {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
  const [file, data] = [join(directory, "events.backup"), join(directory, RESTORED)];
  await phases.underLoad("kill and restart the leader", () => restart(system));
  await phases.underLoad("replace a node", () => replace(system));
  const backedUp = load.sample(SAMPLE);
  await phases.underLoad("back up", async () => {
    await raftally(
      "backup",
      file,
      "--url",
      cluster.node(await system.leader()).url,
      "--timeout",
      `${TIMEOUT_MS}ms`,
    );
    return `${numberText(statSync(file).size / 1e6)} MB`;
  });
  const killRestored = async (): Promise<void> => {
    if (cluster.isRunning(RESTORED)) await cluster.kill(RESTORED);
  };
  const start = (): Promise<void> =>
    waitUntilReady(cluster, RESTORED, cluster.startForeignNode(RESTORED, RESTORED, data));
  process.once("exit", killRestored);
  await phases.underLoad("restore", async () => {
    await raftally("restore", file, "--data", data, "--id", RESTORED, "--cluster-id", RESTORED, "--resume");
    await start();
    return "the new node is ready";
  });
  await phases.underLoad("redeliver to the restored node", async () => {
    if (!cluster.isRunning(RESTORED)) throw new Error("the restored node is not running");
    return await redeliver(cluster.clientOf(RESTORED, PATIENT), backedUp);
  });
  await killRestored();
  const recorded = load.sample(SAMPLE);
  await phases.underLoad("redeliver to the cluster", () => redeliver(system.client, recorded));
  return { cluster, id: RESTORED, data, start };
}
