/** The smoke test of `npm test`. Unlike other tests of processes, it runs the sources, as `npm start` does. */

import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster, SOURCE_EXECUTABLE } from "../../chaos/index.ts";

const CALLERS = 8;
const CALLS = 75;
const TOTAL = CALLERS * CALLS;

it("counts each increment once on three nodes while their leader is killed", async () => {
  const cluster = await ProcessCluster.start({ launch: () => ({ program: SOURCE_EXECUTABLE }) });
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
});
