/** Starts Raftally for the benchmark: real processes from the real command line. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { type ClusterOptions, mergedLaunch, ProcessCluster } from "../../chaos/index.ts";
import { type RaftallyClient, Refused } from "../../src/client/index.ts";
import type { LoadResult } from "../load/closed-loop.ts";
import { slowed } from "../slow/world.ts";
import type { Check, Sample, StartContext, World } from "../types.ts";
import { installProgram, nodeFlags, sourceOf } from "./installed.ts";
import { checkMemoryLimit } from "./memory-limit.ts";

/** Time to read the sums, ms. The node may still be busy with the rest of the load. */
const SUM_MS = 30_000;

/** A running cluster, and a directory for the generator. */
export interface Raftally {
  readonly cluster: ProcessCluster;
  readonly directory: string;
  /** The installed command line, which the nodes run too. */
  readonly program: string;
}

/** All started clusters. Their nodes are killed if this process dies without stopping them. */
const clusters: Set<ProcessCluster> = new Set();

process.on("exit", () => {
  for (const cluster of clusters) {
    const running = cluster.nodes.filter(({ id }) => cluster.isRunning(id)).map(({ id }) => id);
    // It sends its signals before it waits for anything.
    cluster.kill(...running).catch(() => undefined);
    rmSync(cluster.directory, { recursive: true, force: true });
  }
});

/** @throws {Error} if a node of any running cluster has exceeded the limit */
export function checkMemory({ memoryMb }: World): void {
  if (memoryMb !== undefined) for (const cluster of clusters) checkMemoryLimit(cluster, memoryMb);
}

/** Starts a cluster with this number of nodes. */
export async function startRaftally(
  context: StartContext,
  size: number,
  options: ClusterOptions = {},
): Promise<Raftally> {
  const slow = await slowed(context.world);
  const program = installProgram(sourceOf(context), join(context.directory, "program"));
  const { memoryMb } = context.world;
  const env = memoryMb === undefined ? {} : { RAFTALLY_MEMORY_MB: `${memoryMb}` };
  const own = { program, env, node: nodeFlags(program) };
  const cluster = await ProcessCluster.start({
    size,
    ...slow,
    ...options,
    // The data lies on the measured disk; the cluster's own directory holds only the nodes' output.
    launch: (id, directory) => ({
      ...[slow.launch?.(id, directory) ?? {}, options.launch?.(id, directory) ?? {}].reduce(
        mergedLaunch,
        own,
      ),
      data: join(context.directory, id),
    }),
  });
  clusters.add(cluster);
  try {
    context.signal.throwIfAborted();
    await cluster.leader();
    return { cluster, directory: context.directory, program };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** The URL of the leader. */
export async function leaderUrl({ cluster }: Raftally): Promise<string> {
  return cluster.node(await cluster.leader()).url;
}

/** Begins the message of each error that reports a leader change. Tests retry only these errors. */
export const LEADER_CHANGED = "nothing was measured, because the leader changed";

/** The leader and its term. */
async function officeOf({ cluster }: Raftally): Promise<string> {
  const id = await cluster.leader();
  const terms = (await cluster.views()).map(({ term }) => term);
  return `${id} in term ${Math.max(...terms)}`;
}

/**
 * Puts load on a cluster, whose leader must not change: a generator may take a redirect for an acknowledgement.
 * @throws {Error} if leadership changed meanwhile
 */
export async function whileOneLeads<Result>(
  raftally: Raftally,
  work: () => Promise<Result>,
): Promise<Result> {
  const before = await officeOf(raftally);
  const result = await work();
  const after = await officeOf(raftally);
  if (after !== before) throw new Error(`${LEADER_CHANGED} from ${before} to ${after}`);
  return result;
}

/** A patient client, for requests that are not measured. */
export function patientClient({ cluster }: Raftally): RaftallyClient {
  return cluster.client(0, { timeoutMs: SUM_MS, attemptTimeoutMs: SUM_MS });
}

/**
 * The sum of the counters below a prefix, whose names go on with digits if they are many: a slow machine cannot look at a
 * million of them within one request.
 */
export async function sumBelow(raftally: Raftally, prefix: string): Promise<bigint> {
  try {
    return (await patientClient(raftally).sum({ prefix })).sum;
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "QUERY_TOO_LARGE") throw error;
    let sum = 0n;
    for (let digit = 0; digit < 10; digit++) sum += await sumBelow(raftally, `${prefix}${digit}`);
    return sum;
  }
}

/** Compares the sum of the counters below a prefix with the acknowledged increments. */
export async function sumCheck(
  raftally: Raftally,
  prefix: string,
  { acknowledged, underway }: Pick<LoadResult, "acknowledged" | "underway">,
): Promise<Check> {
  const sum = await sumBelow(raftally, prefix);
  return {
    about: `the sum of the counters below ${prefix}`,
    acknowledged: BigInt(acknowledged),
    found: sum,
    underway,
  };
}

/** The sample of a load that increments counters below a prefix. */
export async function incrementSample(raftally: Raftally, prefix: string, done: LoadResult): Promise<Sample> {
  return {
    figures: { rate: done.rate, ...done.figures },
    check: await sumCheck(raftally, prefix, done),
  };
}
