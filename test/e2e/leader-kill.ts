/** Kills the leader amid increments, restarts it, and checks that each increment has counted once. */

import { expect, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";

const CALLERS = 8;
const CALLS = 75;
const TOTAL = CALLERS * CALLS;

/** @param program - the path of the `raftally` that the three nodes run. */
export async function countThroughLeaderKill(program: string): Promise<void> {
  const cluster = await ProcessCluster.start({ launch: () => ({ program }) });
  onTestFinished(() => cluster.stop());
  const client = cluster.client(0, { timeoutMs: 60_000 });
  const leader = await cluster.leader();
  const values: number[] = [];
  const count = async (): Promise<void> => {
    for (let call = 0; call < CALLS; call++) {
      values.push(Number((await client.increment("visits")).value));
      if (values.length === TOTAL / 3) await cluster.kill(leader);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, count));
  expect(cluster.isRunning(leader)).toBe(false);
  expect(values.sort((a, b) => a - b)).toEqual(Array.from({ length: TOTAL }, (_, at) => at + 1));
  await cluster.startNode(leader);
  for (const { id } of cluster.nodes)
    expect((await cluster.clientOf(id).get("visits"))?.value).toBe(BigInt(TOTAL));
}
