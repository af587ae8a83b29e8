import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../../chaos/index.ts";
import type { ChangeRecord, RaftallyClient } from "../../../src/client/index.ts";
import { until } from "../../support/until.ts";

const WRITERS = 4;
const CHANGES_BETWEEN_KILLS = 100;

/** Each call changes something, and has its own reason. */
function change(client: RaftallyClient, subject: string, number: number): Promise<unknown> {
  const options = { reason: `${subject} ${number}` };
  if (number % 4 === 0) return client.policies.override("tokens", subject, { max: number }, options);
  if (number % 4 === 1) return client.grants.put("tokens", subject, `g${number}`, { amount: 5 }, options);
  if (number % 4 === 2) return client.grants.void("tokens", subject, `g${number - 1}`, options);
  return client.subjects.update(subject, { plan: number % 8 === 3 ? "free" : "pro" }, options);
}

it("each acknowledged change has exactly one record at every node, through three kills of the leader", async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  const client = cluster.client(0, { timeoutMs: 120_000 });
  await client.policies.put("tokens", { max: 100, per: "month" });
  for (const plan of ["free", "pro"]) await client.plans.put(plan, { limits: { tokens: { max: 10 } } });
  const acknowledged: string[] = [];
  let isDone = false;
  const write = async (subject: string): Promise<void> => {
    for (let number = 0; !isDone; number++) {
      await change(client, subject, number);
      acknowledged.push(`${subject} ${number}`);
    }
  };
  const waitForChanges = (): Promise<unknown> => {
    const wanted = acknowledged.length + CHANGES_BETWEEN_KILLS;
    return until(() => acknowledged.length >= wanted, "more changes are acknowledged");
  };
  const kill = async (): Promise<void> => {
    for (let kills = 0; kills < 3; kills++) {
      await waitForChanges();
      const leader = await cluster.leader();
      await cluster.kill(leader);
      await waitForChanges();
      await cluster.startNode(leader);
    }
  };
  const writers = Array.from({ length: WRITERS }, (_, at) => write(`customer-${at}`));
  await Promise.all([...writers, kill().finally(() => (isDone = true))]);
  const histories: ChangeRecord[][] = [];
  for (const { id } of cluster.nodes)
    histories.push(await Array.fromAsync(cluster.clientOf(id, { timeoutMs: 120_000 }).changes.list()));
  const [history = [], ...others] = histories;
  expect(history.flatMap(({ reason }) => reason ?? []).sort()).toEqual(acknowledged.sort());
  expect(history).toHaveLength(acknowledged.length + 3);
  expect(others).toEqual([history, history]);
});
