/** Starts and inspects clusters whose nodes run different releases. */

import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { checkOutRelease, type Release } from "../support/released.ts";
import { until } from "../support/until.ts";

export const SECRET = "the secret of a mixed cluster";
export const OPERATOR: string = operatorToken(SECRET);
export const NODES: readonly string[] = ["n1", "n2", "n3"];

export function programOf({ commit }: Release): string {
  const release = checkOutRelease(commit);
  return join(release, "bin/raftally.js");
}

/** @param programs by node. A node without an entry runs this program. The map is read at each start. */
export async function startMixed(
  programs: ReadonlyMap<string, string>,
  flags: readonly string[] = [],
): Promise<ProcessCluster> {
  const env = { RAFTALLY_SECRET: SECRET };
  const cluster = await ProcessCluster.start({
    flags,
    launch: (id) => {
      const program = programs.get(id);
      return program === undefined ? { env } : { env, program };
    },
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

export function operator(cluster: ProcessCluster): RaftallyClient {
  return cluster.client(0, { token: OPERATOR, timeoutMs: 60_000 });
}

async function statusOf(cluster: ProcessCluster, id: string) {
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const response = await fetch(`${cluster.node(id).url}/v1/cluster`, { headers });
  return (await response.json()) as {
    role: string;
    applied: number;
    digest: number;
    configuration: { version?: number };
  };
}

export async function makeLeader(cluster: ProcessCluster, id: string): Promise<void> {
  await until(async () => {
    if ((await statusOf(cluster, id)).role === "leader") return true;
    await operator(cluster)
      .transfer(id)
      .catch(() => undefined);
    return false;
  }, `${id} leads`);
}

export async function untilVersion(
  cluster: ProcessCluster,
  version: number,
  nodes: readonly string[] = NODES,
): Promise<void> {
  for (const id of nodes) {
    const reached = async (): Promise<boolean> =>
      (await statusOf(cluster, id)).configuration.version === version;
    await until(reached, `${id} has cluster version ${version}`);
  }
}

export async function expectEqualStates(cluster: ProcessCluster): Promise<void> {
  await until(async () => {
    const statuses = await Promise.all(NODES.map((id) => statusOf(cluster, id)));
    if (new Set(statuses.map(({ applied }) => applied)).size > 1) return false;
    expect(new Set(statuses.map(({ digest }) => digest)).size).toBe(1);
    return true;
  }, "all nodes have applied the same entries");
}
